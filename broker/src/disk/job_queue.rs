//! A first-in, first-out queue of jobs, and the loop of the threads that run them.
//!
//! The thread that ran last is woken first, because its memory is still in the caches.
//! So the other threads stay idle, and a queue that has grown can shrink again.

use std::{
    collections::VecDeque,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread::{self, JoinHandle, Thread},
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};

use crate::machine::threads;

/// An extra thread ends after this time without a job.
const KEEP_ALIVE: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 5 });

/// A unit of blocking work.
pub(super) type Job = Box<dyn FnOnce() + Send + 'static>;

/// The pool is stopping, or the job panicked: there is no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("disk pool has stopped or the job failed")]
pub(crate) struct JobLost;

/// See the module's documentation.
#[derive(Default)]
pub(super) struct JobQueue {
    /// The name of the extra threads.
    name: &'static str,
    state: Mutex<State>,
    /// Wakes the tasks that replace threads in a simulation.
    #[cfg(feature = "simulation")]
    bell: tokio::sync::Notify,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    /// The sleeping threads, the latest last. With none asleep a push needs no system call.
    idle: Vec<Thread>,
    /// A thread was woken and has not taken a job yet. It wakes the next thread if more jobs
    /// remain, so a burst of short jobs does not wake one thread per job.
    waking: bool,
    closed: bool,
    /// The number of threads that were started on demand, and still take jobs.
    extra: usize,
    extra_max: usize,
    extra_handles: Vec<JoinHandle<()>>,
    /// The jobs that threads have taken.
    started: u64,
}

impl JobQueue {
    /// A queue without threads.
    pub(super) fn named(name: &'static str) -> Arc<Self> {
        Arc::new(Self {
            name,
            ..Self::default()
        })
    }

    pub(super) const fn name(&self) -> &'static str {
        self.name
    }

    /// Lets the queue start up to `threads` extra threads while all others are busy.
    pub(super) fn allow_extra(&self, threads: usize) {
        self.state.lock().extra_max = threads;
    }

    #[cfg(test)]
    pub(super) fn extra(&self) -> usize {
        self.state.lock().extra
    }

    /// Waits for the extra threads of a closed queue.
    pub(super) fn join_extra(&self) {
        let threads = std::mem::take(&mut self.state.lock().extra_handles);
        for thread in threads {
            // The thread catches its jobs' panics, so the result can be ignored.
            let _ = thread.join();
        }
    }

    /// Puts a job at the end; a closed queue drops it.
    pub(super) fn push(self: &Arc<Self>, job: Job) {
        let mut state = self.state.lock();
        if state.closed {
            return;
        }
        state.jobs.push_back(job);
        self.wake_if_needed(state);
        #[cfg(feature = "simulation")]
        self.bell.notify_one();
    }

    /// The loop of one thread. It runs jobs, sleeps while the queue is empty, and ends when the
    /// queue is closed and empty.
    pub(super) fn work(self: &Arc<Self>) {
        while let Some(job) = self.next(None) {
            let _ = catch_panic(job);
        }
    }

    /// The loop of a simulated thread. It waits as long as `delays` says, and then runs the job in
    /// one step.
    #[cfg(feature = "simulation")]
    pub(super) async fn work_as_task(&self, delays: odradek_quorum::simulation::Delays) {
        let _worker = SimulatedWorker(self);
        loop {
            let rung = self.bell.notified();
            let (job, closed) = {
                let mut state = self.state.lock();
                (state.jobs.pop_front(), state.closed)
            };
            if let Some(job) = job {
                tokio::time::sleep(delays.next()).await;
                let _ = catch_panic(job);
            } else if closed {
                return;
            } else {
                rung.await;
            }
        }
    }

    /// The number of jobs that wait for a thread.
    pub(super) fn len(&self) -> usize {
        self.state.lock().jobs.len()
    }

    pub(super) fn started(&self) -> u64 {
        self.state.lock().started
    }

    /// Refuses new jobs. The threads end when the queued jobs are done.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.idle.drain(..).for_each(|thread| thread.unpark());
        drop(state);
        #[cfg(feature = "simulation")]
        self.bell.notify_waiters();
    }

    /// The oldest job; `None` once the queue is closed and empty. An extra thread also gets
    /// `None` after it was idle for `keep_alive`.
    fn next(self: &Arc<Self>, keep_alive: Option<Duration>) -> Option<Job> {
        let mut state = self.state.lock();
        loop {
            if let Some(job) = state.jobs.pop_front() {
                state.started += 1;
                self.wake_if_needed(state);
                return Some(job);
            }
            if state.closed {
                return None;
            }
            let me = thread::current().id();
            state.idle.push(thread::current());
            let deadline = keep_alive.map(|it| Instant::now() + it);
            // `park` may return without a reason.
            while state.idle.iter().rev().any(|thread| thread.id() == me) {
                match deadline.map(|it| it.saturating_duration_since(Instant::now())) {
                    None => MutexGuard::unlocked(&mut state, thread::park),
                    Some(Duration::ZERO) => {
                        state.idle.retain(|thread| thread.id() != me);
                        state.extra -= 1;
                        return None;
                    }
                    Some(left) => MutexGuard::unlocked(&mut state, || thread::park_timeout(left)),
                }
            }
            state.waking = false;
        }
    }

    /// Releases the lock. Wakes or starts a thread if jobs are queued and no thread is on its way
    /// to them.
    fn wake_if_needed(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if state.jobs.is_empty() || state.waking {
            return;
        }
        if let Some(thread) = state.idle.pop() {
            state.waking = true;
            drop(state);
            thread.unpark();
        } else if state.extra < state.extra_max && !state.closed {
            let queue = Arc::clone(self);
            let work = move || {
                queue.state.lock().waking = false;
                while let Some(job) = queue.next(Some(KEEP_ALIVE)) {
                    let _ = catch_panic(job);
                }
            };
            // If the system has no thread left, the permanent threads run the job.
            if let Ok(thread) = threads::spawn(self.name.to_owned(), work) {
                state.waking = true;
                state.extra += 1;
                state.extra_handles.retain(|it| !it.is_finished());
                state.extra_handles.push(thread);
            }
        }
    }
}

/// Drops the queued jobs when a simulated process dies. They hold partitions, which hold the pool,
/// so nothing else would free them.
#[cfg(feature = "simulation")]
struct SimulatedWorker<'a>(&'a JobQueue);

#[cfg(feature = "simulation")]
impl Drop for SimulatedWorker<'_> {
    fn drop(&mut self) {
        self.0.close();
        let abandoned = std::mem::take(&mut self.0.state.lock().jobs);
        drop(abandoned);
    }
}

/// Runs a job, and logs its panic.
pub(crate) fn catch_panic<T>(job: impl FnOnce() -> T) -> Result<T, JobLost> {
    catch_unwind(AssertUnwindSafe(job)).map_err(|_| {
        tracing::error!("a job on a disk thread panicked; the thread goes on");
        JobLost
    })
}

impl fmt::Debug for JobQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobQueue").finish_non_exhaustive()
    }
}
