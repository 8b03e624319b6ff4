//! Threads for blocking work. Everything that may wait for a disk runs on them.
//!
//! - [`pool`]: a few named threads, and the kinds of work that they run.
//! - `job_queue`: the queue from which these threads take jobs.
//!
//! Nothing outside this module starts a thread to call storage, and nothing on a runtime worker
//! calls storage where it may touch a file.

mod job_queue;
pub(crate) mod pool;

pub(crate) use pool::DiskPool;
