//! Whether the disk hangs, and the jobs other than appends that can show it.
//!
//! `background::stall_watch` decides. A broker without producers writes only when it creates,
//! configures or deletes a log. The page cache takes the appends of a light load, so there only the
//! checkpoint files reach the disk.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct HungDisk {
    is_hung: AtomicBool,
    jobs: Mutex<Jobs>,
}

#[derive(Debug, Default)]
struct Jobs {
    unfinished: usize,
    /// When the last job ended, or the first one began. `None` without unfinished jobs.
    progress_at: Option<Instant>,
}

/// A short job on the disk. It ends when it is dropped.
pub(super) struct WatchedJob(Arc<HungDisk>);

impl HungDisk {
    /// Whether no write has made progress for `replica.lag.time.max.ms`.
    pub(crate) fn is_hung(&self) -> bool {
        self.is_hung.load(Relaxed)
    }

    pub(super) fn set(&self, is_hung: bool) {
        self.is_hung.store(is_hung, Relaxed);
    }

    pub(super) fn begin_job(self: &Arc<Self>) -> WatchedJob {
        let mut jobs = self.jobs.lock();
        jobs.unfinished += 1;
        jobs.progress_at.get_or_insert_with(Instant::now);
        WatchedJob(Arc::clone(self))
    }

    /// The time of the jobs' last progress; `None` if there is no job.
    pub(super) fn stuck_since(&self) -> Option<Instant> {
        self.jobs.lock().progress_at
    }
}

impl Drop for WatchedJob {
    fn drop(&mut self) {
        let mut jobs = self.0.jobs.lock();
        jobs.unfinished -= 1;
        jobs.progress_at = (0 < jobs.unfinished).then(Instant::now);
    }
}
