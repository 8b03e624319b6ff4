//! How long a Metadata response waits for the successor of a lost leader
//! (docs/design/replication.md#metadata-responses-during-a-failover).

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

/// How long after the loss a response may wait. That is enough to elect a controller first.
const WAIT_MAX: Duration = Duration::from_millis(600);

/// The limit if another request is queued behind the response. That is enough if the controller is
/// alive.
const BLOCKING_MAX: Duration = Duration::from_millis(50);

/// The time between two checks for such a request. A flag is cheaper than a notification.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Waits for `elected`, but not for too long after `lost_at`. `is_blocking` tells whether another
/// request of the connection waits.
pub(in crate::api) async fn wait(elected: impl Future, lost_at: Instant, is_blocking: &AtomicBool) {
    let too_long = async {
        let mut next = lost_at + BLOCKING_MAX;
        while Instant::now() < lost_at + WAIT_MAX {
            sleep_until(next).await;
            if is_blocking.load(Ordering::Relaxed) {
                return;
            }
            next = Instant::now() + CHECK_INTERVAL;
        }
    };
    tokio::select! {
        biased; // After an old loss, `elected` is not even checked.
        () = too_long => {}
        _ = elected => {}
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Returns the length of the wait in milliseconds, if the election ends at `elected_ms` and
    /// another request arrives at `blocking_ms`.
    async fn waited(elected_ms: u64, blocking_ms: u64) -> u128 {
        let lost_at = Instant::now();
        let is_blocking = AtomicBool::new(false);
        let request = async {
            sleep(Duration::from_millis(blocking_ms)).await;
            is_blocking.store(true, Ordering::Relaxed);
        };
        let response = async {
            let elected = sleep(Duration::from_millis(elected_ms));
            wait(elected, lost_at, &is_blocking).await;
            lost_at.elapsed().as_millis()
        };
        tokio::join!(request, response).1
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_waits_for_the_election_but_not_for_ever() {
        assert_eq!(waited(350, 9000).await, 350);
        assert_eq!(waited(9000, 9000).await, 600);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_holds_up_other_requests_only_for_a_quick_election() {
        assert_eq!(waited(30, 1).await, 30);
        assert_eq!(waited(350, 1).await, 50);
        assert_eq!(waited(350, 202).await, 205);
    }
}
