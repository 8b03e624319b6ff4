//! The disk pool: a few operating system threads on which every blocking storage call is made.
//!
//! Clients share `num.io.threads` threads:
//!
//! - [`DiskPool::spawn`] is for appends. It never waits. Its callers limit their own jobs.
//! - [`DiskPool::run`] is for work that a client's request caused, such as a lookup in an index or
//!   a cold read. At most *threads - 1* such jobs are queued or running; further callers wait as
//!   futures, in the order in which they came, and cost no thread. So however many clients read
//!   old data, one thread is always left for appends.
//!
//! All other work has threads that clients cannot occupy:
//!
//! - Each kind of [`Work`] has a queue with one thread. The queue starts more threads while jobs
//!   wait, and they end when they are idle.
//! - [`DiskPool::clean`] is for compaction, which may take minutes and sleeps on purpose. It has
//!   threads of its own too.
//! - [`DiskPool::next_fetcher`] gives a thread to the tasks that copy one leader.
//!
//! **Bound:** a queue holds at most one job for each local partition, follower or background task.
//!
//! **Invariant:** an accepted job runs to its end, even if its caller no longer waits or the pool
//! is stopping.
//!
//! The pool knows nothing about logs, and only starts jobs first in, first out. A caller that needs
//! one writer at a time must ensure that itself.

use std::{
    collections::VecDeque,
    io,
    num::NonZeroUsize,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    thread::JoinHandle,
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

pub(crate) use super::job_queue::{JobLost, catch_panic};
use super::{fetcher_thread::FetcherThread, job_queue::JobQueue};
use crate::{
    diagnostics::gauge::Gauge,
    machine::threads::{self, Threads},
};

/// Work that must not wait for clients, nor for work of another kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    /// Appends of followers, and reads for followers and coordinators.
    Replication,
    /// The syncs of the journal, one at a time.
    Journal,
    /// Syncs of segments that acknowledgements wait for.
    Sync,
    /// A small sync that measures the disk, and so must wait for no other job.
    Probe,
    /// Role changes, transaction markers, and the writes of coordinators.
    Priority,
    /// Checkpoint files, and other short work on the log directory.
    Checkpoint,
    /// Flushing and closing logs.
    Flush,
    /// Opening, truncating and deleting logs, retention, and the first append to a log.
    Upkeep,
    /// Reads of requests that the page cache probably serves. A wrong guess delays no append.
    Cached,
    /// Reads of certificates, CRLs and keys. They are on another volume, which may hang.
    Credentials,
}

impl Work {
    const ALL: [Self; 10] = [
        Self::Replication,
        Self::Journal,
        Self::Sync,
        Self::Probe,
        Self::Priority,
        Self::Checkpoint,
        Self::Flush,
        Self::Upkeep,
        Self::Cached,
        Self::Credentials,
    ];

    const fn thread_name(self) -> &'static str {
        match self {
            Self::Replication => "disk-replica",
            Self::Journal => "disk-journal",
            Self::Sync => "disk-sync",
            Self::Probe => "disk-probe",
            Self::Priority => "disk-priority",
            Self::Checkpoint => "disk-checkpoint",
            Self::Flush => "disk-flush",
            Self::Upkeep => "disk-upkeep",
            Self::Cached => "disk-cached",
            Self::Credentials => "disk-keys",
        }
    }
}

/// The threads that may block, and their queues. See the module's documentation.
#[derive(Debug)]
pub(crate) struct DiskPool {
    jobs: Arc<JobQueue>,
    /// In the order of [`Work::ALL`].
    reserved: [Arc<JobQueue>; Work::ALL.len()],
    io_threads: usize,
    flushes_max: AtomicUsize,
    cleaning: Arc<JobQueue>,
    /// One permit for each request's job that may be queued or running.
    request_permits: Arc<Semaphore>,
    /// The jobs that wait for such a permit, and the number that have got one.
    requests_waiting: AtomicUsize,
    requests_started: AtomicU64,
    /// One more, for a job that only reads memory.
    cached_permit: Arc<Semaphore>,
    source: Threads,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// The fetcher threads in the order of their next use. `None` before a thread is started.
    fetchers: Mutex<VecDeque<(usize, Option<FetcherThread>)>>,
    closed: CancellationToken,
}

impl DiskPool {
    /// Starts `threads` threads named `disk-0`, `disk-1`, …, and one for each kind of [`Work`].
    pub(crate) fn start(threads: NonZeroUsize, source: Threads) -> io::Result<Arc<Self>> {
        let pool = Arc::new(Self {
            jobs: Arc::default(),
            reserved: Work::ALL.map(|work| JobQueue::named(work.thread_name())),
            io_threads: threads.get(),
            flushes_max: AtomicUsize::new(1),
            cleaning: Arc::default(),
            request_permits: Arc::new(Semaphore::new(threads.get().saturating_sub(1).max(1))),
            requests_waiting: AtomicUsize::new(0),
            requests_started: AtomicU64::new(0),
            cached_permit: Arc::new(Semaphore::new(1)),
            source,
            threads: Mutex::default(),
            fetchers: Mutex::new((0..threads.get()).map(|number| (number, None)).collect()),
            closed: CancellationToken::new(),
        });
        for number in 0..threads.get() {
            pool.start_thread(format!("disk-{number}"), &pool.jobs)?;
        }
        // The simulation starts no task on demand, but needs jobs that overtake each other.
        let permanent = if pool.has_real_threads() { 1 } else { 3 };
        for queue in &pool.reserved {
            for _ in 0..permanent {
                pool.start_thread(queue.name().to_owned(), queue)?;
            }
        }
        pool.allow_flushes(threads.get());
        Ok(pool)
    }

    /// Sets how many logs are flushed at a time.
    pub(crate) fn allow_flushes(&self, flushes_max: usize) {
        self.flushes_max
            .store(flushes_max.max(1), Ordering::Relaxed);
        if self.has_real_threads() {
            for work in Work::ALL {
                self.queue(work).allow_extra(self.threads_max(work) - 1);
            }
        }
    }

    /// How many jobs of a kind can run at a time. A caller with many jobs submits only so many at
    /// once, so that other callers get their turn.
    pub(crate) fn threads_max(&self, work: Work) -> usize {
        let flushes_max = self.flushes_max.load(Ordering::Relaxed);
        match work {
            // With three replicas, a broker copies twice as much as its clients write.
            Work::Replication => 2 * self.io_threads,
            Work::Priority => self.io_threads,
            Work::Checkpoint => 4,
            Work::Flush | Work::Sync => flushes_max,
            Work::Upkeep => self.io_threads.max(flushes_max),
            Work::Journal | Work::Probe | Work::Cached | Work::Credentials => 1,
        }
    }

    /// Adds `threads` threads named `clean-0`, `clean-1`, …, for [`clean`](Self::clean).
    pub(crate) fn start_cleaning(&self, threads: usize) -> io::Result<()> {
        (0..threads)
            .try_for_each(|number| self.start_thread(format!("clean-{number}"), &self.cleaning))
    }

    /// Returns the threads `fetcher-0`, `fetcher-1`, … in turn, and starts each at its first use.
    /// There are at most as many as threads for jobs.
    pub(crate) fn next_fetcher(&self) -> io::Result<FetcherThread> {
        let mut fetchers = self.fetchers.lock();
        fetchers.rotate_left(1);
        let (number, slot) = fetchers.back_mut().expect("there is at least one thread");
        if let Some(fetcher) = slot {
            return Ok(fetcher.clone());
        }
        let name = format!("fetcher-{number}");
        let stop = self.closed.clone();
        let (fetcher, thread) = FetcherThread::start(name, self.source.clone(), stop)?;
        self.threads.lock().extend(thread);
        Ok(slot.insert(fetcher).clone())
    }

    /// Runs `job` on the pool and resolves to its result.
    ///
    /// Waits for its turn without holding a thread, see the module's documentation. If the future
    /// is dropped before its turn, the job never runs. If it is dropped later, the job runs and its
    /// result is lost.
    pub(crate) async fn run<T, F>(&self, job: F) -> Result<T, JobLost>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.run_request(false, job).await
    }

    /// Like [`run`](Self::run). A job whose data `is_cached` rarely blocks, so it may pass the
    /// jobs that wait for the disk, on a thread of its own.
    pub(crate) async fn run_request<T, F>(&self, is_cached: bool, job: F) -> Result<T, JobLost>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (permit, queue) = self.permit(is_cached).await.ok_or(JobLost)?;
        let done = Self::submit_to(queue, move || {
            let result = job();
            drop(permit);
            result
        });
        done.await.map_err(|_| JobLost)
    }

    /// Puts `job` at the end of the queue and returns at once.
    ///
    /// The caller bounds how many of its jobs are outstanding. Once the pool is stopping, the job
    /// is dropped unrun.
    pub(crate) fn spawn<F>(&self, job: F)
    where
        F: FnOnce() + Send + 'static,
    {
        self.jobs.push(Box::new(job));
    }

    /// Like [`spawn`](Self::spawn), on the threads for `work`.
    pub(crate) fn spawn_as(&self, work: Work, job: impl FnOnce() + Send + 'static) {
        self.queue(work).push(Box::new(job));
    }

    /// Like [`spawn_as`](Self::spawn_as), but returns a receiver for the result. The receiver fails
    /// when the pool is stopping or the job panicked.
    pub(crate) fn submit_as<T, F>(&self, work: Work, job: F) -> oneshot::Receiver<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        Self::submit_to(self.queue(work), job)
    }

    /// Runs a read like [`run`](Self::run), but a read for a broker waits for no client.
    pub(crate) async fn read<T, F>(&self, is_for_broker: bool, job: F) -> Result<T, JobLost>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        if is_for_broker {
            self.submit(job).await.map_err(|_| JobLost)
        } else {
            self.run(job).await
        }
    }

    /// [Submits](Self::submit_as) `job` as [`Work::Replication`].
    pub(crate) fn submit<T, F>(&self, job: F) -> oneshot::Receiver<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.submit_as(Work::Replication, job)
    }

    /// [Submits](Self::submit_as) `job` as [`Work::Upkeep`].
    pub(crate) fn upkeep<T, F>(&self, job: F) -> oneshot::Receiver<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.submit_as(Work::Upkeep, job)
    }

    /// Runs `job` on a compaction thread. The receiver fails like the one from
    /// [`submit`](Self::submit).
    pub(crate) fn clean<T, F>(&self, job: F) -> oneshot::Receiver<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        Self::submit_to(&self.cleaning, job)
    }

    /// The number of jobs of clients that wait for a thread.
    pub(crate) fn queued(&self) -> usize {
        self.jobs.len()
    }

    /// The number of jobs of one kind that wait for a thread.
    pub(crate) fn queued_as(&self, work: Work) -> usize {
        self.queue(work).len()
    }

    /// The number of jobs that have left the queue of [`queued`](Self::queued).
    pub(crate) fn started(&self) -> u64 {
        self.jobs.started()
    }

    /// The jobs of [`run`](Self::run) that wait for their turn, and those that have had it.
    pub(crate) fn requests(&self) -> (usize, u64) {
        let waiting = self.requests_waiting.load(Ordering::Relaxed);
        (waiting, self.requests_started.load(Ordering::Relaxed))
    }

    /// The values for `/metrics`.
    pub(crate) fn gauges(&self) -> [Gauge; 1] {
        [Gauge {
            name: "odradek_disk_jobs_queued",
            help: "Jobs that wait for a thread of the disk pool",
            value: (self.queued()
                + self.requests().0
                + self.queued_as(Work::Replication)
                + self.queued_as(Work::Priority)) as u64,
        }]
    }

    /// Refuses new jobs, finishes the queued ones and waits for the threads to end.
    ///
    /// Blocks; call it where blocking is allowed, and never from a job of this pool.
    pub(crate) fn stop(&self) {
        self.close();
        for thread in self.threads.lock().drain(..) {
            // The thread catches its jobs' panics, so the result can be ignored.
            let _ = thread.join();
        }
        for queue in &self.reserved {
            queue.join_extra();
        }
    }

    async fn permit(&self, is_cached: bool) -> Option<(OwnedSemaphorePermit, &Arc<JobQueue>)> {
        struct Waiting<'a>(&'a AtomicUsize);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::Relaxed);
            }
        }
        self.requests_waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.requests_waiting);
        tokio::select! {
            biased; // The simulation must be repeatable.
            permit = Arc::clone(&self.request_permits).acquire_owned() => {
                self.requests_started.fetch_add(1, Ordering::Relaxed);
                Some((permit.ok()?, &self.jobs))
            }
            permit = Arc::clone(&self.cached_permit).acquire_owned(), if is_cached => {
                Some((permit.ok()?, self.queue(Work::Cached)))
            }
        }
    }

    fn queue(&self, work: Work) -> &Arc<JobQueue> {
        &self.reserved[work as usize]
    }

    /// `false` in the simulation, where a job must not sleep.
    pub(crate) const fn has_real_threads(&self) -> bool {
        matches!(self.source, Threads::System)
    }

    fn submit_to<T, F>(queue: &Arc<JobQueue>, job: F) -> oneshot::Receiver<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        queue.push(Box::new(move || {
            // The caller may have stopped waiting. The job runs anyway.
            let _ = sender.send(job());
        }));
        receiver
    }

    fn start_thread(&self, name: String, queue: &Arc<JobQueue>) -> io::Result<()> {
        let queue = Arc::clone(queue);
        match &self.source {
            Threads::System => {
                let thread = threads::spawn(name, move || queue.work())?;
                self.threads.lock().push(thread);
            }
            #[cfg(feature = "simulation")]
            Threads::Tasks { logs, flushes, .. } => {
                let is_for_flushes = Arc::ptr_eq(&queue, self.queue(Work::Flush));
                let delays = if is_for_flushes { flushes } else { logs }.clone();
                tokio::spawn(async move { queue.work_as_task(delays).await });
            }
        }
        Ok(())
    }

    fn close(&self) {
        self.closed.cancel();
        self.request_permits.close();
        self.jobs.close();
        for queue in &self.reserved {
            queue.close();
        }
        self.cleaning.close();
    }
}

impl Drop for DiskPool {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::{
        sync::{Barrier, mpsc},
        time::Duration,
    };

    use odradek_logged_errors::{ErrorCheck, allow};

    use super::*;

    fn pool(threads: usize) -> Arc<DiskPool> {
        DiskPool::start(NonZeroUsize::new(threads).unwrap(), Threads::System).unwrap()
    }

    #[tokio::test]
    async fn a_job_returns_its_result() {
        let _errors = ErrorCheck::begin();
        assert_eq!(pool(2).run(|| 6 * 7).await, Ok(42));
    }

    #[tokio::test]
    async fn a_panicking_job_loses_its_result_and_the_thread_survives() {
        let _errors = ErrorCheck::begin();
        allow("a job on a disk thread panicked");
        let pool = pool(1);
        assert_eq!(
            pool.run(|| panic!("as the test wants")).await,
            Err::<(), _>(JobLost)
        );
        assert_eq!(pool.run(|| 1).await, Ok(1));
    }

    #[tokio::test]
    async fn stopping_finishes_what_was_queued_and_refuses_what_comes_later() {
        let _errors = ErrorCheck::begin();
        let pool = pool(1);
        let done = Arc::new(AtomicUsize::new(0));
        for _ in 0..100 {
            let done = Arc::clone(&done);
            pool.spawn(move || {
                done.fetch_add(1, Ordering::SeqCst);
            });
        }
        pool.stop();
        assert_eq!(done.load(Ordering::SeqCst), 100);
        assert_eq!(pool.run(|| ()).await, Err(JobLost));
    }

    #[tokio::test]
    async fn upkeep_that_takes_long_holds_up_nobody() {
        let _errors = ErrorCheck::begin();
        let pool = pool(1);
        let (release, blocked) = mpsc::channel::<()>();
        let upkeep = pool.upkeep(move || blocked.recv().is_err());
        assert_eq!(pool.run(|| 1).await, Ok(1));
        drop(release);
        assert_eq!(upkeep.await, Ok(true));
    }

    #[tokio::test]
    async fn no_kind_of_work_waits_for_clients_or_for_a_busy_other_kind() {
        let _errors = ErrorCheck::begin();
        let pool = pool(1);
        let (_release, blocked) = mpsc::channel::<()>();
        let blocked = Arc::new(Mutex::new(blocked));
        let block = move || _ = blocked.lock().recv();
        pool.spawn(block.clone());
        assert_eq!(pool.read(true, || 1).await, Ok(1));
        for work in Work::ALL {
            assert_eq!(pool.submit_as(work, || 1).await, Ok(1));
            for _ in 0..10 {
                pool.spawn_as(work, block.clone());
            }
        }
    }

    #[tokio::test]
    async fn reads_that_are_taken_for_cached_leave_a_thread_for_appends() {
        use futures_util::FutureExt as _;

        let _errors = ErrorCheck::begin();
        let pool = pool(2);
        let (_release, blocked) = mpsc::channel::<()>();
        let blocked = Arc::new(Mutex::new(blocked));
        let block = move || _ = blocked.lock().recv();
        for _ in 0..2 {
            assert!(
                pool.run_request(true, block.clone())
                    .now_or_never()
                    .is_none()
            );
        }
        assert_eq!(pool.submit(|| 1).await, Ok(1));
    }

    #[tokio::test]
    async fn extra_threads_start_on_demand_and_end_when_idle() {
        let _errors = ErrorCheck::begin();
        let pool = pool(1);
        pool.allow_flushes(8);
        let together = Arc::new(Barrier::new(8));
        let meet = move || _ = together.wait();
        let jobs: Vec<_> = (0..32)
            .map(|_| pool.submit_as(Work::Flush, meet.clone()))
            .collect();
        let all = async {
            for job in jobs {
                job.await.unwrap();
            }
            assert!(pool.queue(Work::Flush).extra() < 8);
            while 0 < pool.queue(Work::Flush).extra() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(1), all)
            .await
            .unwrap();
    }

    #[tokio::test]
    async fn requests_that_block_leave_a_thread_for_appends() {
        let _errors = ErrorCheck::begin();
        let pool = pool(2);
        let (release, blocked) = mpsc::channel::<()>();
        let blocked = Arc::new(Mutex::new(blocked));
        let mut readers = Vec::new();
        for _ in 0..4 {
            let pool = Arc::clone(&pool);
            let blocked = Arc::clone(&blocked);
            readers.push(tokio::spawn(async move {
                pool.run(move || blocked.lock().recv().is_err()).await
            }));
        }
        tokio::task::yield_now().await;
        let (sender, receiver) = oneshot::channel();
        pool.spawn(move || sender.send(()).unwrap());
        receiver.await.unwrap();
        drop(release);
        for reader in readers {
            assert_eq!(reader.await.unwrap(), Ok(true));
        }
    }
}
