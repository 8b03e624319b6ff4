//! Threads for blocking work. Everything that may wait for a disk runs on them.
//!
//! - [`pool`]: a few named threads, and the kinds of work that they run.
//! - `job_queue`: the queue from which these threads take jobs.
//! - `fetcher_thread`: a thread that copies partitions, and writes them itself.
//!
//! Nothing outside this module starts a thread to call storage, and nothing on a network thread
//! calls storage where it may touch a file.

mod fetcher_thread;
mod job_queue;
pub(crate) mod pool;

pub(crate) use fetcher_thread::FetcherThread;
pub(crate) use pool::{DiskPool, Work};

/// One thread appends to the partitions of a message for this long. Then other threads help.
pub(crate) const SERIAL_TIME_MAX: std::time::Duration = std::time::Duration::from_millis(2);
