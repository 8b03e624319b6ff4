//! The one timer for all waits of a session's fetches.
//!
//! A new timer takes the runtime's lock twice, and costs two system calls if it is the earliest.
//! This one stays set when its fetch ends. It usually fires too early for a later fetch, and is
//! only then set again.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::time::{Instant, Sleep, sleep_until};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    /// Is ready from `deadline` on.
    pub(super) fn poll_until(&mut self, deadline: Instant, context: &mut Context<'_>) -> Poll<()> {
        let sleep = self
            .0
            .get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if sleep.deadline() < deadline {
            ready!(sleep.as_mut().poll(context));
        }
        if sleep.deadline() != deadline {
            sleep.as_mut().reset(deadline);
        }
        sleep.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, time::Duration};

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_at_its_own_deadline_whatever_the_last_one_was() {
        let mut timer = Timer::default();
        for times in [[20, 500], [500, 20], [20, 20], [500, 0]] {
            let [abandoned, wanted] = times.map(Duration::from_millis);
            let deadline = Instant::now() + abandoned;
            let first = poll_fn(|it| timer.poll_until(deadline, it));
            assert!(timeout(Duration::from_millis(5), first).await.is_err());
            let deadline = Instant::now() + wanted;
            poll_fn(|it| timer.poll_until(deadline, it)).await;
            assert_eq!(Instant::now(), deadline);
        }
    }
}
