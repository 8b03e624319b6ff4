//! A first-in, first-out queue of jobs, and the loop of the threads that run them.

use std::{
    collections::VecDeque,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
};

use parking_lot::{Condvar, Mutex};

/// A unit of blocking work.
pub(super) type Job = Box<dyn FnOnce() + Send + 'static>;

/// See the module's documentation.
#[derive(Default)]
pub(super) struct JobQueue {
    state: Mutex<State>,
    /// Signalled when a job arrives while a thread sleeps, and on closing.
    work: Condvar,
    /// Wakes the tasks that replace threads in a simulation.
    #[cfg(feature = "simulation")]
    bell: tokio::sync::Notify,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    /// Threads asleep on [`JobQueue::work`]. With none asleep a push needs no system call.
    idle: usize,
    /// A thread was woken and has not taken a job yet. It wakes the next thread if more jobs
    /// remain, so a burst of short jobs does not wake one thread per job.
    waking: bool,
    closed: bool,
}

impl JobQueue {
    /// Puts a job at the end; a closed queue drops it.
    pub(super) fn push(&self, job: Job) {
        let mut state = self.state.lock();
        if state.closed {
            return;
        }
        state.jobs.push_back(job);
        let wake = state.should_wake();
        drop(state);
        if wake {
            self.work.notify_one();
        }
        #[cfg(feature = "simulation")]
        self.bell.notify_one();
    }

    /// The loop of one thread. It runs jobs, sleeps while the queue is empty, and ends when the
    /// queue is closed and empty.
    pub(super) fn work(&self) {
        while let Some(job) = self.next() {
            run(job);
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
                run(job);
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

    /// Refuses new jobs. The threads end when the queued jobs are done.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.work.notify_all();
        #[cfg(feature = "simulation")]
        self.bell.notify_waiters();
    }

    /// The oldest job; `None` once the queue is closed and empty.
    fn next(&self) -> Option<Job> {
        let mut state = self.state.lock();
        loop {
            if let Some(job) = state.jobs.pop_front() {
                let wake = !state.jobs.is_empty() && state.should_wake();
                drop(state);
                if wake {
                    self.work.notify_one();
                }
                return Some(job);
            }
            if state.closed {
                return None;
            }
            state.idle += 1;
            self.work.wait(&mut state);
            state.idle -= 1;
            state.waking = false;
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

fn run(job: Job) {
    if catch_unwind(AssertUnwindSafe(job)).is_err() {
        tracing::error!("a job on a disk thread panicked; the thread goes on");
    }
}

impl State {
    /// Whether the caller must wake a thread for the queued jobs.
    fn should_wake(&mut self) -> bool {
        let wake = 0 < self.idle && !self.waking;
        self.waking |= wake;
        wake
    }
}

impl fmt::Debug for JobQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobQueue").finish_non_exhaustive()
    }
}
