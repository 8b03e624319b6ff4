//! A semaphore that serves the newest caller first.
//!
//! Clients give a handshake up after some seconds. In the order of arrival, a long queue would
//! serve only clients that have left or are about to, and so it would never shrink.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Turns(Arc<Mutex<Queue>>);

#[derive(Debug)]
struct Queue {
    free: usize,
    /// The newest last. Empty while a turn is free.
    waiting: VecDeque<oneshot::Sender<Turn>>,
}

/// Dropping it passes the turn on.
#[derive(Debug)]
pub(crate) struct Turn(Option<Arc<Mutex<Queue>>>);

impl Turns {
    pub(crate) fn new(at_once: usize) -> Self {
        Self(Arc::new(Mutex::new(Queue {
            free: at_once,
            waiting: VecDeque::new(),
        })))
    }

    /// Waits for a turn. Cancellation safe.
    pub(crate) async fn take(&self) -> Turn {
        let (sender, turn) = oneshot::channel();
        {
            let mut queue = self.0.lock();
            if let Some(free) = queue.free.checked_sub(1) {
                queue.free = free;
                return Turn(Some(Arc::clone(&self.0)));
            }
            // The oldest callers time out first, and no turn may reach them for long.
            while queue.waiting.pop_front_if(|it| it.is_closed()).is_some() {}
            queue.waiting.push_back(sender);
        }
        turn.await.expect("the queue drops no caller that waits")
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let Some(shared) = self.0.take() else {
            return;
        };
        loop {
            let mut queue = shared.lock();
            let Some(newest) = queue.waiting.pop_back() else {
                queue.free += 1;
                return;
            };
            drop(queue);
            match newest.send(Self(Some(Arc::clone(&shared)))) {
                Ok(()) => return,
                Err(mut unwanted) => unwanted.0 = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn the_newest_caller_that_still_waits_gets_the_turn() {
        let turns = Turns::new(1);
        let first = turns.take().now_or_never().unwrap();
        let [mut old, mut new, gone] = [(); 3].map(|()| {
            let mut waiting = Box::pin(turns.take());
            assert!((&mut waiting).now_or_never().is_none());
            waiting
        });
        drop((gone, first));
        assert!((&mut old).now_or_never().is_none());
        drop((&mut new).now_or_never().unwrap());
        // A caller that leaves with an unseen turn passes it on.
        drop(old);
        let last = turns.take().now_or_never();
        assert!(last.is_some() && turns.take().now_or_never().is_none());
    }
}
