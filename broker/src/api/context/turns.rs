//! Makes requests of one connection do their work one at a time, although several are in flight.

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The queue of turns of one connection.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// Closes when the newest turn ends.
    last: Mutex<Option<oneshot::Receiver<()>>>,
}

/// The turn of one request, which ends when this is dropped.
#[derive(Debug)]
pub(in crate::api) struct Turn {
    /// Closes when the previous turn ends. `None` if it has already ended.
    before: Option<oneshot::Receiver<()>>,
    _done: oneshot::Sender<()>,
}

impl Turns {
    /// Takes a turn after all earlier turns.
    pub(in crate::api) fn take(&self) -> Turn {
        let (done, next) = oneshot::channel();
        let before = self.last.lock().replace(next);
        // Nothing is ever sent. A turn ends by dropping its sender.
        let is_waiting = |it: &mut oneshot::Receiver<()>| {
            matches!(it.try_recv(), Err(oneshot::error::TryRecvError::Empty))
        };
        let before = before.and_then(|mut before| is_waiting(&mut before).then_some(before));
        Turn {
            before,
            _done: done,
        }
    }
}

impl Turn {
    /// Whether no earlier turn has to be waited for.
    pub(in crate::api) fn has_come(&self) -> bool {
        self.before.is_none()
    }

    /// Waits until the previous turn has ended.
    pub(in crate::api) async fn comes(&mut self) {
        if let Some(before) = self.before.take() {
            let _ = before.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn requests_have_their_turn_one_after_the_other() {
        let turns = Turns::default();
        let first = turns.take();
        assert!(first.has_come());
        let mut second = turns.take();
        assert!(!second.has_come());
        drop(first);
        second.comes().await;
        assert!(second.has_come());
        drop(second);
        assert!(turns.take().has_come());
    }
}
