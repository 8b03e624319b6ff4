//! The way of a server's log lines to standard error: a bounded queue, and one thread that writes.
//!
//! **Invariant:** only [`flush`] waits for the reader of standard error. If that reader is stuck,
//! the oldest lines are dropped and counted, and errors last.

mod pending;

use std::{
    fs::File,
    io::{self, Write},
    os::fd::AsFd,
    sync::Once,
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use pending::PendingLines;

/// The target of the line about dropped lines.
pub const TARGET: &str = "log_queue";

/// A flush ends if the reader takes no line for this long.
const SILENCE_MAX: Duration = Duration::from_secs(2);
const FLUSH_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause before the next write to a full pipe that another program has made non-blocking.
const RETRY_AFTER: Duration = Duration::from_millis(5);

/// Globals, as standard error and the subscriber of `tracing` are.
static PENDING: Mutex<PendingLines> = Mutex::new(PendingLines::new());
static QUEUED: Condvar = Condvar::new();
static WRITTEN: Condvar = Condvar::new();

/// Gives the lines of a `tracing` subscriber to the queue.
#[derive(Debug, Clone, Copy, Default)]
pub struct LogQueue {
    is_error: bool,
}

impl MakeWriter<'_> for LogQueue {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        *self
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self {
        let is_error = *metadata.level() == Level::ERROR;
        Self { is_error }
    }
}

impl Write for LogQueue {
    /// Each call must have a whole line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        push(line.to_vec(), self.is_error);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Calls [`flush`] when `main` ends, also by a panic.
#[derive(Debug)]
pub struct FlushAtExit;

impl Drop for FlushAtExit {
    fn drop(&mut self) {
        flush();
    }
}

/// Queues the reason why the program ends, without the format of the log.
pub fn write_last_words(text: &str) {
    push(format!("{text}\n").into_bytes(), true);
}

/// Waits until the queued lines are written, as long as the reader takes some.
pub fn flush() {
    let began = Instant::now();
    let mut pending = PENDING.lock();
    while !pending.is_idle() && began.elapsed() < FLUSH_TIME_MAX {
        if WRITTEN.wait_for(&mut pending, SILENCE_MAX).timed_out() {
            return;
        }
    }
}

/// The number of lines that were dropped since the start of the process.
pub fn dropped() -> u64 {
    PENDING.lock().dropped()
}

fn push(line: Vec<u8>, is_error: bool) {
    static WRITER: Once = Once::new();
    WRITER.call_once(|| {
        // Without a thread the lines stay in the queue. There is no place to report that.
        let _ = thread::Builder::new().name("log".into()).spawn(write_lines);
    });
    PENDING.lock().push(line, is_error);
    QUEUED.notify_one();
}

fn write_lines() {
    // A blocked write must not hold the lock of `Stderr`.
    let mut output = io::stderr().as_fd().try_clone_to_owned().map(File::from);
    loop {
        let line = next_line();
        let written = match &mut output {
            Ok(file) => write_line(file, &line),
            Err(_) => write_line(&mut io::stderr(), &line),
        };
        let gap = written.is_ok().then(|| PENDING.lock().take_gap());
        if let Some(count @ 1..) = gap {
            tracing::warn!(
                target: TARGET,
                "{count} log lines were dropped, because the reader of standard error was stuck \
                 or too slow"
            );
        }
        PENDING.lock().finish(written.is_ok());
        WRITTEN.notify_all();
    }
}

fn next_line() -> Vec<u8> {
    let mut pending = PENDING.lock();
    loop {
        match pending.begin() {
            Some(line) => return line,
            None => QUEUED.wait(&mut pending),
        }
    }
}

/// One write for each line, so that the audit log can share the pipe.
fn write_line(output: &mut impl Write, mut rest: &[u8]) -> io::Result<()> {
    while !rest.is_empty() {
        match output.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => rest = &rest[written..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(RETRY_AFTER),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
