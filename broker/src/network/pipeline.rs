//! The in-flight requests of one connection: decides when each starts, and orders the responses.
//!
//! Kafka serves one request of a connection at a time. This broker does too, except for Produce:
//! consecutive Produce requests run concurrently, so that each need not wait until the previous one
//! is stored. A request's records enter the partitions' queues when it starts, so the records keep
//! the order of the requests.
//!
//! **Invariants:** responses have the order of the requests. A request other than Produce runs
//! alone: it starts after all earlier requests are answered, and later requests wait for its
//! response. At most one request waits to start, and while it waits no more are accepted.

use std::{
    collections::VecDeque,
    future::poll_fn,
    task::{Context, Poll, Waker},
};

use odradek_protocol::ApiKey;
use tokio::time::Instant;

use crate::{
    api::{Answer, CloseConnection, EncodedResponse, Kind, Request},
    network::memory_budget::Turn,
};

/// The maximum in-flight requests per connection. Most producers send five, some twenty.
const REQUESTS_MAX: usize = 64;

/// The queue. See the module's documentation.
#[derive(Default)]
pub(crate) struct Pipeline {
    under_way: VecDeque<UnderWay>,
    /// The request that waits to start.
    waiting: Option<(Request, Option<Turn>)>,
    /// The bytes of the in-flight requests.
    bytes: usize,
}

struct UnderWay {
    answer: Answer,
    api_key: ApiKey,
    began: Instant,
    bytes: usize,
    turn: Option<Turn>,
    kind: Kind,
}

/// The next response to send. `response` is `None` if the request expects no response.
pub(crate) struct Answered {
    pub(crate) api_key: ApiKey,
    /// When the request was started.
    pub(crate) began: Instant,
    pub(crate) response: Option<EncodedResponse>,
    pub(crate) turn: Option<Turn>,
}

impl Pipeline {
    /// Whether another request may be pushed. `bytes_max` limits the bytes in flight, but one
    /// request is always allowed.
    pub(crate) fn has_room(&self, bytes_max: usize) -> bool {
        self.waiting.is_none()
            && self.under_way.len() < REQUESTS_MAX
            && (self.under_way.is_empty() || self.bytes < bytes_max)
    }

    /// Adds the next request. Call it only while there is room; then call `start`.
    pub(crate) fn push(&mut self, request: Request, turn: Option<Turn>) {
        debug_assert!(
            self.waiting.is_none(),
            "requests are handed in one at a time"
        );
        self.waiting = Some((request, turn));
    }

    /// Starts the waiting request if it may start. If `memory_is_overdrawn`, only a request that
    /// holds a turn may start.
    pub(crate) fn start(
        &mut self,
        memory_is_overdrawn: bool,
        start: impl FnOnce(&Request) -> Result<Answer, CloseConnection>,
    ) -> Result<(), CloseConnection> {
        let Some((request, turn)) = self.waiting.take() else {
            return Ok(());
        };
        if !self.may_start(request.kind()) || (memory_is_overdrawn && turn.is_none()) {
            self.waiting = Some((request, turn));
            return Ok(());
        }
        let (api_key, bytes, kind) = (request.api_key(), request.bytes(), request.kind());
        let (began, answer) = (Instant::now(), start(&request)?);
        self.bytes += bytes;
        // A membership request waits for other clients, whose requests may need the turn to be
        // read.
        let turn = turn.filter(|_| kind != Kind::Membership);
        self.under_way.push_back(UnderWay {
            answer,
            api_key,
            began,
            bytes,
            turn,
            kind,
        });
        Ok(())
    }

    /// Whether a request waits to start.
    pub(crate) fn has_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// Whether the waiting request waits only for memory.
    pub(crate) fn waits_for_memory(&self) -> bool {
        self.waiting
            .as_ref()
            .is_some_and(|(request, _)| self.may_start(request.kind()))
    }

    /// Whether no request is in flight.
    pub(crate) fn is_empty(&self) -> bool {
        self.under_way.is_empty()
    }

    /// Whether the oldest in-flight request, if any, may be dropped when the peer disconnects.
    pub(crate) fn may_be_abandoned(&self) -> bool {
        self.under_way
            .front()
            .is_none_or(|next| matches!(next.kind, Kind::Fetch | Kind::Membership))
    }

    /// Waits for the next response. Never resolves if no request is in flight. Cancellation safe.
    pub(crate) async fn next(&mut self) -> Result<Answered, CloseConnection> {
        poll_fn(|context| self.poll_next(context)).await
    }

    /// The next response, if it is ready.
    pub(crate) fn next_if_ready(&mut self) -> Option<Result<Answered, CloseConnection>> {
        // The caller waits in `next` afterwards, which registers a real waker.
        match self.poll_next(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(answered) => Some(answered),
            Poll::Pending => None,
        }
    }

    /// Polls only the first request. The later ones still make progress, because other tasks do the
    /// work that they wait for.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Answered, CloseConnection>> {
        let Some(next) = self.under_way.front_mut() else {
            return Poll::Pending;
        };
        let Poll::Ready(response) = next.answer.as_mut().poll(context) else {
            return Poll::Pending;
        };
        let (api_key, began, turn) = (next.api_key, next.began, next.turn.take());
        self.bytes -= next.bytes;
        self.under_way.pop_front();
        let answered = |response| Answered {
            api_key,
            began,
            response,
            turn,
        };
        Poll::Ready(response.map(answered))
    }

    fn may_start(&self, kind: Kind) -> bool {
        match self.under_way.front() {
            None => true,
            // A request other than Produce runs alone, so it is enough to check the first.
            Some(front) => front.kind == Kind::Produce && kind == Kind::Produce,
        }
    }
}

#[cfg(test)]
#[path = "pipeline_tests.rs"]
mod tests;
