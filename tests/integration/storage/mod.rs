//! The logs of one broker on its disk: flushes, crashes, recovery, retention and compaction.

mod compaction;
mod crash;
mod durability;
mod empty_batches;
mod full_disk;
pub(crate) mod recovery;
pub(crate) mod retention;
pub(crate) mod trace;
mod xfs;
