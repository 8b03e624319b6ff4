//! The time during which the broker reads no new request from a connection (KIP-219).

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The longest wait. A muted connection keeps its socket, even if its client has gone or the quota
/// was removed.
pub(super) const WAIT_MAX: Duration = Duration::from_mins(10);

/// The end of one connection's wait.
#[derive(Debug, Default)]
pub(crate) struct Mute(Mutex<Option<Instant>>);

impl Mute {
    /// Mutes the connection for `wait` from now. Waits do not add up: the latest end wins.
    pub(crate) fn extend(&self, wait: Duration) {
        let mut until = self.0.lock();
        *until = (*until).max(Some(Instant::now() + wait.min(WAIT_MAX)));
    }

    /// The end of the wait; `None` if the connection is not muted.
    pub(crate) fn until(&self) -> Option<Instant> {
        self.0.lock().filter(|until| Instant::now() < *until)
    }

    /// The rest of the wait, rounded up: the `throttle_time_ms` of a response that is sent now.
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        let rest = self.until().map(|until| until - Instant::now());
        rest.unwrap_or_default().as_micros().div_ceil(1000) as i32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_longest_wait_counts() {
        let mute = Mute::default();
        for seconds in [2, 5, 3] {
            mute.extend(Duration::from_secs(seconds));
        }
        assert_eq!(mute.throttle_time_ms(), 5000);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!((mute.until(), mute.throttle_time_ms()), (None, 0));
        mute.extend(Duration::MAX);
        assert_eq!(mute.throttle_time_ms(), 600_000);
    }
}
