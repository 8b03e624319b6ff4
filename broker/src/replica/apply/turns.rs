//! Gives many jobs to the disk pool, a few at a time.
//!
//! The pool runs its jobs in order. If the jobs for thousands of logs were queued at once, appends
//! and the beginning of a leader epoch would wait for all of them.

use std::sync::Arc;

use tokio::sync::{Semaphore, oneshot};

use crate::disk::DiskPool;

/// See the module's documentation.
pub(super) struct Turns<'a> {
    pool: &'a Arc<DiskPool>,
    free: Arc<Semaphore>,
}

impl<'a> Turns<'a> {
    /// At most `jobs_max` jobs are in the pool at a time.
    pub(super) fn new(pool: &'a Arc<DiskPool>, jobs_max: usize) -> Self {
        let free = Arc::new(Semaphore::new(jobs_max));
        Self { pool, free }
    }

    /// Waits for a turn, and gives `job` to the pool. The receiver fails if the broker is stopping.
    pub(super) async fn submit<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let turn = Arc::clone(&self.free).acquire_owned().await;
        self.pool.submit(move || {
            let _turn = turn;
            job()
        })
    }
}
