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
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(
            Instant::now() < deadline,
            "waited {PATIENCE:?} in vain for: {what}"
        );
        thread::sleep(Duration::from_millis(2));
    }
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
