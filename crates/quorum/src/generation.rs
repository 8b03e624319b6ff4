//! Each [recovery](crate::recovery) of the quorum begins a new generation of epochs and indexes.

/// Kafka's protocol has 31 bits for the epoch, which leaves room for 127 recoveries.
pub(crate) const EPOCHS_PER_GENERATION: u64 = 1 << 24;

/// More entries than the survivor of a lost quorum can have missed.
pub(crate) const INDEXES_SKIPPED: u64 = 1 << 32;

/// The number of recoveries before an epoch.
pub const fn generation(epoch: u64) -> u64 {
    epoch / EPOCHS_PER_GENERATION
}
