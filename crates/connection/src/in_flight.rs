//! The queue of requests that wait for a response.
//!
//! A broker answers the requests of one connection in order, so a queue is enough. The correlation
//! id only checks this.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

use crate::error::Lost;

/// The buffers of kernels and proxies take up to this much of a request at once. The sender sees no
/// progress while they drain.
const BUFFERED_BYTES_MAX: usize = 4 << 20;

/// The slowest rate at which these buffers are assumed to drain.
const DRAINED_BYTES_PER_MS: usize = 64;

/// A caller that waits for a response.
#[derive(Debug)]
pub(crate) struct Waiter {
    pub(crate) correlation_id: i32,
    /// The bytes of the request that may not have reached the broker yet.
    pub(crate) undelivered_bytes: usize,
    /// Receives the whole response frame. It is dropped when the connection is lost.
    pub(crate) answer: oneshot::Sender<Bytes>,
}

/// The requests that were sent and not answered.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    state: Mutex<State>,
    pushed: Notify,
}

#[derive(Debug, Default)]
struct State {
    waiting: VecDeque<Waiter>,
    /// Why the connection was lost, if it was.
    lost: Option<Lost>,
    /// The end of the last throttle time that the broker has reported.
    throttled_until: Option<Instant>,
    /// When bytes of the oldest request or of a response last moved. `None` while this side does
    /// not read.
    progress_at: Option<Instant>,
    /// When bytes of a response last arrived.
    read_at: Option<Instant>,
}

impl InFlight {
    /// Adds a waiter to the queue. If the connection is lost, the waiter is dropped at once.
    pub(crate) fn push(&self, waiter: Waiter) {
        let mut state = self.state.lock();
        if state.lost.is_none() {
            if state.waiting.is_empty() {
                state.progress_at = Some(Instant::now());
            }
            state.waiting.push_back(waiter);
            self.pushed.notify_one();
        }
    }

    /// Notes that the socket has taken bytes. Later requests prove nothing: they only fill the
    /// buffer of a dead connection.
    pub(crate) fn note_write(&self) {
        let mut state = self.state.lock();
        if state.waiting.len() == 1 {
            state.progress_at = state.progress_at.map(|_| Instant::now());
        }
    }

    /// Notes that bytes of a response have arrived.
    pub(crate) fn note_read(&self) {
        let mut state = self.state.lock();
        state.progress_at = Some(Instant::now());
        state.read_at = state.progress_at;
        if let Some(oldest) = state.waiting.front_mut() {
            oldest.undelivered_bytes = 0;
        }
    }

    /// When bytes of a response last arrived.
    pub(crate) fn read_at(&self) -> Option<Instant> {
        self.state.lock().read_at
    }

    /// Notes that this side stops reading, until [`Self::note_read`].
    pub(crate) fn pause(&self) {
        self.state.lock().progress_at = None;
    }

    /// Since when the broker owes bytes and sends none. The time may be in the future. `None` if
    /// no request waits.
    pub(crate) fn silent_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        let buffered = state
            .waiting
            .front()?
            .undelivered_bytes
            .min(BUFFERED_BYTES_MAX);
        let draining = Duration::from_millis((buffered / DRAINED_BYTES_PER_MS) as u64);
        Some(state.progress_at.unwrap_or_else(Instant::now) + draining)
    }

    /// Waits until the broker has been silent for `time`, and returns since when. May be cancelled.
    pub(crate) async fn silent_for(&self, time: Duration) -> Instant {
        loop {
            let now = Instant::now();
            match self.silent_since() {
                Some(since) if since + time <= now => return since,
                Some(since) => tokio::time::sleep_until(since.min(now) + time).await,
                None => self.pushed.notified().await,
            }
        }
    }

    /// Passes a response to the first waiter in the queue.
    pub(crate) fn answer(&self, correlation_id: i32, frame: Bytes) -> Result<(), Lost> {
        let waiter = self.state.lock().waiting.pop_front();
        match waiter {
            Some(waiter) if waiter.correlation_id == correlation_id => {
                // The caller may have stopped waiting.
                let _ = waiter.answer.send(frame);
                Ok(())
            }
            other => Err(Lost::Correlation {
                expected: other.map(|waiter| waiter.correlation_id),
                found: correlation_id,
            }),
        }
    }

    /// Notes that the broker reads no request before `until`, because of a quota.
    pub(crate) fn throttle(&self, until: Instant) {
        let mut state = self.state.lock();
        state.throttled_until = state.throttled_until.max(Some(until));
    }

    /// The end of the last throttle time, which may have passed.
    pub(crate) fn throttled_until(&self) -> Option<Instant> {
        self.state.lock().throttled_until
    }

    /// Marks the connection as lost, and drops all waiters. Only the first reason is kept.
    pub(crate) fn lose(&self, reason: Lost) {
        let mut state = self.state.lock();
        state.lost.get_or_insert(reason);
        state.waiting.clear();
    }

    /// Why the connection was lost, if it was.
    pub(crate) fn lost(&self) -> Option<Lost> {
        self.state.lock().lost.clone()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn waiter(correlation_id: i32) -> (Waiter, oneshot::Receiver<Bytes>) {
        let (answer, receiver) = oneshot::channel();
        let waiter = Waiter {
            correlation_id,
            undelivered_bytes: 0,
            answer,
        };
        (waiter, receiver)
    }

    #[test]
    fn answers_go_to_those_who_asked_in_their_order() {
        let in_flight = InFlight::default();
        let (first, mut first_answer) = waiter(1);
        let (second, second_answer) = waiter(2);
        in_flight.push(first);
        in_flight.push(second);
        drop(second_answer);
        in_flight.answer(1, Bytes::from_static(b"one")).unwrap();
        in_flight.answer(2, Bytes::new()).unwrap();
        assert_eq!(first_answer.try_recv().unwrap(), "one");
    }

    #[test]
    fn an_answer_that_nobody_waits_for_is_an_error() {
        let in_flight = InFlight::default();
        assert!(in_flight.answer(1, Bytes::new()).is_err());
        let (first, _answer) = waiter(1);
        in_flight.push(first);
        assert!(in_flight.answer(2, Bytes::new()).is_err());
    }

    #[test]
    fn who_comes_after_the_loss_is_told_at_once() {
        let in_flight = InFlight::default();
        in_flight.lose(Lost::ClosedByPeer);
        in_flight.lose(Lost::ClosedHere);
        let (late, mut answer) = waiter(1);
        in_flight.push(late);
        assert!(answer.try_recv().is_err());
        assert!(matches!(in_flight.lost(), Some(Lost::ClosedByPeer)));
    }
}
