//! The in-flight requests of one connection: decides when each starts, and orders the responses.
//!
//! Kafka serves one request of a connection at a time. This broker does too, except for Produce:
//! consecutive Produce requests run concurrently, so that each need not wait until the previous one
//! is stored. A request's records enter the partitions' queues when it starts, so the records keep
//! the order of the requests.
//!
//! **Invariants:** responses have the order of the requests. A request other than Produce runs
//! alone: it starts after all earlier requests are answered, and later requests wait for its
//! response.

use std::{
    collections::VecDeque,
    future::poll_fn,
    task::{Context, Poll, Waker},
};

use odradek_protocol::ApiKey;
use tokio::time::Instant;

use crate::{
    api::{Answer, CloseConnection, EncodedResponse, Kind, Request},
    network::{budgets::Budgets, memory_budget::Reservation},
};

/// The maximum in-flight requests per connection. Most producers send five, some twenty.
const REQUESTS_MAX: usize = 64;

/// A connection may have this many bytes in flight, or a 32nd of a large budget.
const BYTES_IN_FLIGHT: usize = 8 << 20;

/// While a Produce request waits for its commit, it keeps some state for each partition. Its size
/// is an estimate of that state, up to this size.
const STATE_BYTES_MAX: usize = 16 << 10;

/// The queue. See the module's documentation.
#[derive(Default)]
pub(crate) struct Pipeline {
    under_way: VecDeque<UnderWay>,
    /// The bytes of the in-flight requests.
    bytes: usize,
}

struct UnderWay {
    answer: Answer,
    api_key: ApiKey,
    began: Instant,
    bytes: usize,
    kind: Kind,
    reservation: Option<Reservation>,
    repeatable: Option<Request>,
}

/// The next response to send. `response` is `None` if the request expects no response.
pub(crate) struct Answered {
    pub(crate) api_key: ApiKey,
    /// When the request was started.
    pub(crate) began: Instant,
    pub(crate) response: Option<EncodedResponse>,
    /// To be kept until the response is sent.
    pub(crate) reservation: Option<Reservation>,
    /// The request, if it [can run again](Request::is_repeatable).
    pub(crate) repeatable: Option<Request>,
}

impl Pipeline {
    /// Whether a request of this kind may start now. The first request always may.
    pub(crate) fn may_start(&self, kind: Kind, budgets: &Budgets) -> bool {
        // A request other than Produce runs alone, so it is enough to check the first.
        self.under_way.front().is_none_or(|front| {
            (front.kind, kind) == (Kind::Produce, Kind::Produce)
                && self.under_way.len() < REQUESTS_MAX
                && self.bytes < BYTES_IN_FLIGHT.max(budgets.produce.bytes_max() / 32)
                && !budgets.read_ahead.is_used_up()
        })
    }

    /// Starts a request to which [`Pipeline::may_start`] has agreed.
    pub(crate) fn start(
        &mut self,
        request: Request,
        mut reservation: Option<Reservation>,
        budgets: &Budgets,
        start: impl FnOnce(&Request) -> Result<Answer, CloseConnection>,
    ) -> Result<(), CloseConnection> {
        let api_key = request.api();
        let bytes = request.bytes();
        let kind = request.kind();
        let began = Instant::now();
        let answer = start(&request)?;
        if !self.is_empty() {
            reservation = Some(
                budgets
                    .read_ahead
                    .charge(bytes.clamp(1024, STATE_BYTES_MAX)),
            );
        }
        self.bytes += bytes;
        self.under_way.push_back(UnderWay {
            answer,
            api_key,
            began,
            bytes,
            kind,
            reservation,
            repeatable: request.is_repeatable().then_some(request),
        });
        Ok(())
    }

    /// Whether a fetch is in flight that has reserved memory.
    pub(crate) fn has_large_fetch(&self) -> bool {
        self.under_way
            .front()
            .is_some_and(|it| it.kind == Kind::Fetch && it.reservation.is_some())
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
        let done = self.under_way.pop_front().expect("it was just polled");
        self.bytes -= done.bytes;
        Poll::Ready(response.map(|response| Answered {
            api_key: done.api_key,
            began: done.began,
            response,
            reservation: done.reservation,
            repeatable: done.repeatable,
        }))
    }
}

#[cfg(test)]
#[path = "pipeline_tests.rs"]
mod tests;
