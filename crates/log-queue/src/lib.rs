//! The way of a server's log lines to standard error: the queue of `tracing-appender`.
//!
//! **Invariant:** only [`close`] waits for the reader of standard error. If that reader is stuck,
//! new lines are dropped and counted.

use std::{
    fs::File,
    io::{self, Write as _},
    os::fd::AsFd as _,
    sync::{LazyLock, mpsc},
    thread,
    time::Duration,
};

use parking_lot::Mutex;
pub use tracing_appender::non_blocking::NonBlocking as LogQueue;
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};

const LINES_MAX: usize = 8192;
const CLOSE_TIME_MAX: Duration = Duration::from_secs(2);

/// Globals, as standard error and the subscriber of `tracing` are.
static WORKER: Mutex<Option<WorkerGuard>> = Mutex::new(None);
static QUEUE: LazyLock<LogQueue> = LazyLock::new(|| {
    let builder = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX);
    let (queue, worker) = builder.thread_name("log").finish(unlocked_stderr());
    *WORKER.lock() = Some(worker);
    queue
});

/// A blocked write must not hold the lock of `Stderr`, which a panic needs.
fn unlocked_stderr() -> File {
    let copy = io::stderr().as_fd().try_clone_to_owned();
    File::from(copy.expect("a process that starts has a free descriptor"))
}

/// The writer for a `tracing` subscriber. Each write must have a whole line.
pub fn queue() -> LogQueue {
    QUEUE.clone()
}

/// Calls [`close`] when `main` ends, also by a panic.
#[derive(Debug)]
pub struct FlushAtExit;

impl Drop for FlushAtExit {
    fn drop(&mut self) {
        close();
    }
}

/// Queues the reason why the program ends, without the format of the log.
pub fn write_last_words(text: &str) {
    let _ = queue().write_all(format!("{text}\n").as_bytes());
}

/// Gives the queued lines a moment to be written. No later line is.
pub fn close() {
    let Some(worker) = WORKER.lock().take() else {
        return;
    };
    let (alive, ended) = mpsc::channel::<()>();
    // With a full queue, the guard prints to standard output, which may be stuck too.
    let _ = thread::Builder::new().spawn(move || drop((worker, alive)));
    let _ = ended.recv_timeout(CLOSE_TIME_MAX);
}

/// The number of lines that were dropped since the start of the process.
pub fn dropped() -> u64 {
    QUEUE.error_counter().dropped_lines() as u64
}
