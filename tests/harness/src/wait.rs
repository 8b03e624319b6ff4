//! Waits for a condition with a deadline, so that tests need no fixed sleeps.

use std::{
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// How long a condition may take on a busy machine before the test fails.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// Calls `condition` every few milliseconds until it returns a value.
///
/// # Panics
/// When [`PATIENCE`] is over; the message names `what`.
pub fn until<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        let waited = begin.elapsed();
        assert!(waited < PATIENCE, "waited {PATIENCE:?} in vain for: {what}");
        pause_after(waited);
    }
}

/// Like [`until`], with errors instead of panics. `what` is the condition as a sentence.
pub fn try_until(
    what: &str,
    limit: Duration,
    mut is_met: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    while !is_met()? {
        let waited = begin.elapsed();
        anyhow::ensure!(waited < limit, "waited {limit:?} until {what}");
        pause_after(waited);
    }
    Ok(())
}

/// The pauses grow from 1 ms to 10 ms. So a short wait is measured exactly, and a long wait takes
/// little CPU time from the brokers.
fn pause_after(waited: Duration) {
    thread::sleep((waited / 50).clamp(Duration::from_millis(1), Duration::from_millis(10)));
}

/// Runs `work` on another thread. Returns `None` if it panics or takes longer than `limit`; the
/// thread is then left running.
pub fn at_most<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || drop(sender.send(work())));
    receiver.recv_timeout(limit).ok()
}
