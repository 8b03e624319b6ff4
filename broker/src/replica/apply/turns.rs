//! Gives many jobs to the disk pool, a few at a time.
//!
//! The pool runs its jobs in order. If the jobs for thousands of logs were queued at once,
//! truncations and retention would wait for all of them.

use std::sync::Arc;

use tokio::sync::{Semaphore, oneshot};

use super::Applier;
use crate::{
    disk::{DiskPool, Work},
    replica::hung_disk::HungDisk,
};

impl Applier {
    /// Turns for jobs that mostly wait for syncs.
    pub(super) fn turns(&self) -> Turns<'_> {
        let pool = &self.replicas.services.pool;
        let set = self.replicas.live_config.now().storage.creation_threads;
        Turns {
            watch: Some(&self.replicas.hung_disk),
            ..Turns::new(pool, set.unwrap_or_else(|| pool.threads_max(Work::Upkeep)))
        }
    }

    /// Turns for jobs that may read much: `num.recovery.threads.per.data.dir` at a time.
    pub(super) fn recovery_turns(&self) -> Turns<'_> {
        let threads = self.replicas.live_config.now().storage.recovery_threads;
        Turns::new(&self.replicas.services.pool, threads)
    }
}

/// See the module's documentation.
pub(super) struct Turns<'a> {
    pool: &'a Arc<DiskPool>,
    free: Arc<Semaphore>,
    /// Only for short jobs. The recovery of a large log may take minutes on a healthy disk.
    watch: Option<&'a Arc<HungDisk>>,
}

impl<'a> Turns<'a> {
    /// At most `jobs_max` jobs are in the pool at a time.
    fn new(pool: &'a Arc<DiskPool>, jobs_max: usize) -> Self {
        let free = Arc::new(Semaphore::new(jobs_max));
        let watch = None;
        Self { pool, free, watch }
    }

    /// Waits for a turn, and gives `job` to the pool. The receiver fails if the broker is stopping.
    pub(super) async fn submit<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let turn = Arc::clone(&self.free).acquire_owned().await;
        let watch = self.watch.cloned();
        self.pool.upkeep(move || {
            let _turn = turn;
            let _watched = watch.map(|it| it.begin_job());
            job()
        })
    }
}
