//! The task of one connection: reads requests, writes responses, and enforces the timeouts.
//!
//! [`Connection::exchange`] is the main loop. It starts the requests that may start, then waits for
//! a response, more bytes, or a reason to close. It watches the socket also while requests are in
//! flight, so that a long poll ends when its client disconnects.
//!
//! **Invariants:** an idle connection holds no buffer, and one timer that fires once per
//! `connections.max.idle.ms`. A connection reads ahead by at most one request that must wait.

use std::{
    convert::Infallible,
    future::pending,
    io,
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use odradek_protocol::frame::FrameError;
use tokio::{
    task::coop,
    time::{Instant, sleep_until, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    api::{self, Answer, CloseConnection, Request, context::ConnectionInfo},
    error_chain::ErrorChain,
    network::{
        Network,
        frame_reader::FrameReader,
        memory_budget::Charge,
        pipeline::{Answered, Pipeline},
        response_writer::{ResponseWriter, WriteError},
        transport::Transport,
    },
    newcomers::Place,
};

/// How long in-flight requests may take after the peer has closed its side, or the broker stops.
const DRAIN_MAX: Duration = Duration::from_secs(1);

/// Far enough to stand for "never".
const NEVER: Duration = Duration::from_hours(365 * 24);

/// A connection of a client. See the module's documentation.
pub(crate) struct Connection {
    network: Arc<Network>,
    info: Arc<ConnectionInfo>,
    transport: Arc<Transport>,
    /// The slot of an unauthenticated client. `None` after login, or if no login is needed.
    place: Option<Place>,
    reader: FrameReader,
    pipeline: Pipeline,
    writer: ResponseWriter,
    /// When the last request arrived or the last response was sent.
    last_active: Instant,
    /// Set while the client is over a quota: no request is read until then (KIP-219).
    muted_until: Option<Instant>,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
enum Closed {
    #[error("the client closed it")]
    ByPeer,
    #[error("the broker stops, or the listener was removed")]
    Stopping,
    #[error("it was idle for too long")]
    Idle,
    #[error("the client took too long to log in")]
    NotLoggedIn,
    #[error("the client could not log in")]
    LoginFailed,
    #[error("a request stopped arriving, or came too slowly")]
    RequestStalled,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Request(#[from] CloseConnection),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("read from the socket: {0}")]
    Read(#[from] io::Error),
}

impl Connection {
    /// A connection that was just accepted. `place` is for a client that still has to log in.
    pub(crate) fn new(
        network: Arc<Network>,
        info: ConnectionInfo,
        transport: Transport,
        place: Option<Place>,
    ) -> Self {
        let transport = Arc::new(transport);
        let bytes_max = place.as_ref().map(|_| network.newcomer_request_bytes_max);
        Self {
            network,
            info: Arc::new(info),
            place,
            reader: FrameReader::new(bytes_max),
            pipeline: Pipeline::default(),
            writer: ResponseWriter::new(Arc::clone(&transport)),
            transport,
            last_active: Instant::now(),
            muted_until: None,
        }
    }

    /// Serves the connection until it ends, or until `closing` is cancelled.
    pub(crate) async fn serve(mut self, closing: &CancellationToken) {
        let Err(closed) = self.exchange(closing).await;
        self.transport.say_goodbye();
        self.log(&closed);
    }

    async fn exchange(&mut self, closing: &CancellationToken) -> Result<Infallible, Closed> {
        let network = Arc::clone(&self.network);
        let (resources, budget) = (&network.resources, &network.resources.budget);
        let mut stopping = pin!(closing.cancelled());
        let mut alarm = pin!(sleep_until(self.last_active + NEVER));
        loop {
            self.start_requests()?;
            let shortage = budget.shortage();
            let is_short = budget.is_short();
            let deadline = self.deadline(is_short);
            if deadline < alarm.deadline() {
                alarm.as_mut().reset(deadline);
            }
            let has_room = self.has_room();
            // A peer may have sent records with acks=0 before it closed its side. So the close of a
            // muted or busy connection counts only after everything before it was read.
            let is_watched =
                self.muted_until.is_none() && (has_room || self.pipeline.may_be_abandoned());
            tokio::select! {
                biased; // Stop first, then make room by answering before taking more in.
                () = &mut stopping => return self.drain(Closed::Stopping).await,
                answered = self.pipeline.next() => self.answer(answered?).await?,
                () = budget.no_longer_overdrawn(), if self.pipeline.waits_for_memory() => {}
                () = lost(self.place.as_ref()) => return Err(Closed::NotLoggedIn),
                () = unmuted(self.muted_until) => self.last_active = Instant::now(),
                read = self.reader.fill(&self.transport, resources, has_room),
                    if is_watched => match read? {
                    0 => return self.drain(Closed::ByPeer).await,
                    _ => self.last_active = Instant::now(),
                },
                () = &mut alarm => {
                    // The deadline may have moved since the timer was set.
                    let deadline = self.deadline(budget.is_short());
                    if deadline <= Instant::now() {
                        let amid_frame = self.reader.is_amid_frame();
                        return Err(if amid_frame { Closed::RequestStalled } else { Closed::Idle });
                    }
                    alarm.as_mut().reset(deadline);
                }
                // A memory shortage shortens the deadline of an arriving frame.
                () = shortage, if !is_short && self.reader.is_amid_frame() => {}
            }
            // A burst of small requests must not starve other tasks.
            coop::consume_budget().await;
        }
    }

    /// Starts the requests that have arrived, as many as may run concurrently.
    fn start_requests(&mut self) -> Result<(), Closed> {
        loop {
            let overdrawn = self.network.resources.budget.is_overdrawn();
            self.pipeline.start(overdrawn, |request| {
                let answer = api::start(&self.network.services, &self.info, request)?;
                Ok(match request.structure_bytes() {
                    0 => answer,
                    bytes => charged(answer, self.network.resources.budget.charge(bytes)),
                })
            })?;
            let has_waiting = &self.info.has_waiting_request;
            has_waiting.store(self.pipeline.has_waiting(), Ordering::Relaxed);
            // A request that has begun to arrive is read to its end, to free its memory.
            let is_amid_frame = self.reader.is_amid_frame();
            self.muted_until = self.info.mute.until().filter(|_| !is_amid_frame);
            if self.muted_until.is_some() || !self.has_room() {
                return Ok(());
            }
            let Some(frame) = self.reader.take_frame(&self.network.resources)? else {
                return Ok(());
            };
            let request = match &self.info.sasl {
                Some(sasl) if sasl.expects_bare_message() => Request::bare_sasl(frame.bytes),
                _ => Request::parse(&frame.bytes)?,
            };
            self.network
                .services
                .metrics
                .request(request.api_key())
                .received();
            self.pipeline.push(request, frame.turn);
        }
    }

    /// Sends a response, together with the following responses that are ready.
    async fn answer(&mut self, first: Answered) -> Result<(), Closed> {
        let mut next = Some(Ok(first));
        while let Some(answered) = next {
            let Answered {
                api_key,
                began,
                response,
                turn,
            } = answered?;
            let metrics = &self.network.services.metrics;
            metrics.request(api_key).answered(began.elapsed());
            if let Some(response) = response {
                for error in &response.frame.errors {
                    metrics.error(api_key, *error);
                }
                self.writer.queue(response, turn, &self.network.resources)?;
            }
            next = self.pipeline.next_if_ready();
        }
        self.writer.flush(&self.network.resources).await?;
        self.last_active = Instant::now();
        if let Some(sasl) = &self.info.sasl {
            if sasl.has_failed() {
                return Err(Closed::LoginFailed);
            }
            if self.place.is_some() && self.info.is_known() {
                self.place = None;
                self.reader.allow_all();
            }
        }
        Ok(())
    }

    /// Briefly waits for the in-flight requests that still matter, responds, and closes.
    ///
    /// A peer that closed its side may still read, so it gets its responses. But waiting fetches
    /// are dropped, because most such peers are gone.
    async fn drain(&mut self, closed: Closed) -> Result<Infallible, Closed> {
        let deadline = Instant::now() + DRAIN_MAX;
        while !self.pipeline.may_be_abandoned() {
            let Ok(answered) = timeout_at(deadline, self.pipeline.next()).await else {
                break;
            };
            self.answer(answered?).await?;
            if matches!(closed, Closed::ByPeer) {
                self.start_requests()?;
            }
        }
        Err(closed)
    }

    /// One connection may have half of the memory budget in flight.
    fn has_room(&self) -> bool {
        self.pipeline
            .has_room(self.network.resources.budget.bytes_max() / 2)
    }

    /// The time at which the connection times out: as idle, or because its request has stalled.
    fn deadline(&self, memory_is_short: bool) -> Instant {
        let idle_timeout = if let Some(pace) = self.reader.pace() {
            return pace.deadline(self.network.resources.stall_timeout, memory_is_short);
        } else if self.pipeline.is_empty() && !self.reader.is_amid_frame() {
            self.network.idle_timeout
        } else {
            None
        };
        self.muted_until.unwrap_or(self.last_active) + idle_timeout.unwrap_or(NEVER)
    }

    fn log(&self, closed: &Closed) {
        let (peer, connection) = (self.info.peer, self.info.id);
        match closed {
            Closed::Write(error) if error.is_peer_gone() => {
                tracing::debug!(%peer, connection, "the client left before its answer");
            }
            Closed::Frame(_)
            | Closed::Request(_)
            | Closed::RequestStalled
            | Closed::NotLoggedIn
            | Closed::Write(_) => {
                let closed = ErrorChain(closed);
                if let Some(left_out) = self.network.complaints.permit() {
                    tracing::warn!(%peer, connection, "closed a connection: {closed}{left_out}");
                }
            }
            _ => tracing::debug!(%peer, connection, "connection ended: {closed}"),
        }
    }
}

/// Waits until an unauthenticated client must be disconnected. Never resolves after login.
async fn lost(place: Option<&Place>) {
    match place {
        Some(place) => place.lost().await,
        None => pending().await,
    }
}

/// Waits until a muted connection may be read again. Never resolves if it is not muted.
async fn unmuted(muted_until: Option<Instant>) {
    match muted_until {
        Some(until) => sleep_until(until).await,
        None => pending().await,
    }
}

/// Holds the charge on the memory budget until the response is ready.
fn charged(answer: Answer, charge: Charge) -> Answer {
    Box::pin(async move {
        let response = answer.await;
        drop(charge);
        response
    })
}
