//! The task of one connection: reads requests, writes responses, and enforces the timeouts.
//!
//! [`Connection::exchange`] is the main loop. It starts the requests that may start, then waits for
//! a response, more bytes, or a reason to close. It watches the socket also while requests are in
//! flight, so that a long poll ends when its client disconnects.
//!
//! **Invariants:** an idle connection holds no buffer, and one timer that fires once per
//! `connections.max.idle.ms`. Once its peer has shown to be a broker, a connection uses the memory
//! of brokers, and their threads as soon as there are many clients.

use std::{
    future::pending,
    io,
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::future::OptionFuture;
use odradek_protocol::frame::FrameError;
use tokio::{
    runtime::Handle,
    task::coop,
    time::{Instant, sleep, sleep_until, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    api::{
        self, CloseConnection, EncodedResponse, ProduceWait, Request,
        context::{ConnectionInfo, passwords::Revocation},
    },
    authentication::newcomers::LoginSlot,
    diagnostics::error_chain::ErrorChain,
    network::{
        Network, Resources,
        budgets::FREE_RESPONSE_BYTES,
        connection_limits::{Admission, Limit},
        frame_reader::{FrameReader, Input},
        pipeline::{Answered, Pipeline},
        response_writer::{ResponseWriter, WriteError},
        revocation::ClientChain,
        transport::Transport,
    },
};

/// How long in-flight requests may take after the peer has closed its side, or the broker stops.
const DRAIN_MAX: Duration = Duration::from_secs(1);

/// A fetch that holds memory waits only this long for records while others wait for that memory.
const POLL_TURN: Duration = Duration::from_millis(200);

/// Far enough to stand for "never".
const NEVER: Duration = Duration::from_hours(365 * 24);

/// A connection of a client. See the module's documentation.
pub(crate) struct Connection {
    network: Arc<Network>,
    info: Arc<ConnectionInfo>,
    transport: Arc<Transport>,
    /// The slot of an unauthenticated client. `None` after login, or if no login is needed.
    place: Option<LoginSlot>,
    admission: Admission,
    /// Whether the connection runs on the threads for brokers.
    has_moved: bool,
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
    #[error("the broker stops, the listener was removed, or the certificate was revoked")]
    Stopping,
    #[error("it was idle for too long")]
    Idle,
    #[error("the client took too long to log in")]
    NotLoggedIn,
    #[error("{} is reached", .0.name)]
    OverLimit(Limit),
    #[error("the client could not log in")]
    LoginFailed,
    #[error(transparent)]
    Revoked(Revocation),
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
        place: Option<LoginSlot>,
        admission: Admission,
    ) -> Self {
        if let Some(bytes) = network.unsent_bytes_max() {
            transport.limit_unsent(bytes);
        }
        let transport = Arc::new(transport);
        let bytes_max = place.as_ref().map(|_| network.newcomer_request_bytes_max);
        Self {
            network,
            info: Arc::new(info),
            place,
            admission,
            has_moved: false,
            reader: FrameReader::new(bytes_max),
            pipeline: Pipeline::default(),
            writer: ResponseWriter::new(Arc::clone(&transport)),
            transport,
            last_active: Instant::now(),
            muted_until: None,
        }
    }

    /// Serves the connection until it ends, or until `closing` is cancelled.
    pub(crate) async fn serve(mut self: Box<Self>, closing: CancellationToken) {
        let threads = match self.exchange(&closing).await {
            Ok(threads) => threads,
            Err(closed) => return self.close(&closed),
        };
        let moved = threads.spawn(async move {
            match self.move_here() {
                Ok(mut moved) => {
                    let ended = moved.exchange(&closing).await;
                    moved.close(&ended.expect_err("a connection moves only once"));
                }
                Err(error) => tracing::warn!("move a connection of a broker: {error}"),
            }
        });
        // The runtime has reported a panic already.
        let _ = moved.await;
    }

    /// Like `serve`, but also ends when a certificate of `chain` is revoked.
    pub(crate) async fn serve_mtls(
        self: Box<Self>,
        chain: ClientChain,
        closing: CancellationToken,
    ) {
        let network = Arc::clone(&self.network);
        let peer = self.info.peer;
        let listener = Arc::clone(&self.info.listener);
        // Dropping `serving` would not end a connection that has moved to other threads.
        let closing = closing.child_token();
        let mut serving = pin!(self.serve(closing.clone()));
        let refused = tokio::select! {
            biased; // A revoked client is not read from again.
            refused = chain.revoked() => refused,
            () = &mut serving => return,
        };
        closing.cancel();
        network.services.metrics.crls.connection_closed(&listener);
        tracing::warn!(%peer, listener = &*listener, "closed a connection: {refused}");
        serving.await;
    }

    /// Moves an idle connection to the current runtime.
    fn move_here(self) -> io::Result<Self> {
        drop(self.writer);
        let transport = Arc::into_inner(self.transport).ok_or(io::ErrorKind::ResourceBusy)?;
        let transport = Arc::new(transport.move_here()?);
        Ok(Self {
            writer: ResponseWriter::new(Arc::clone(&transport)),
            transport,
            has_moved: true,
            ..self
        })
    }

    /// Runs until the connection ends, or has to go on in the runtime that it returns.
    async fn exchange(&mut self, closing: &CancellationToken) -> Result<Handle, Closed> {
        let network = Arc::clone(&self.network);
        let mut stopping = pin!(closing.cancelled());
        let mut stale = pin!(network.services.staleness.becomes_stale());
        let info = Arc::clone(&self.info);
        let mut revoked = info
            .sasl
            .is_some()
            .then(|| Box::pin(info.revoked(&network.services)));
        let mut alarm = pin!(sleep_until(self.last_active + NEVER));
        loop {
            let is_broker = matches!(self.admission, Admission::Broker);
            if is_broker
                && !self.has_moved
                && self.pipeline.is_empty()
                && let Some(threads) = network.threads_for_brokers()
            {
                return Ok(threads.clone());
            }
            let resources = if is_broker {
                &network.brokers
            } else {
                &network.clients
            };
            if let Err(closed) = self.start_requests(resources) {
                // A producer without idempotence would send the unanswered records again.
                return self.drain(resources).await.and(Err(closed));
            }
            let deadline = self.deadline(resources);
            if deadline < alarm.deadline() {
                alarm.as_mut().reset(deadline);
            }
            // A peer may have sent records with acks=0 before it closed its side. So the close of a
            // muted or busy connection counts only after everything before it was read.
            let is_watched = self.muted_until.is_none()
                && (!self.reader.is_behind() || self.pipeline.may_be_abandoned());
            let revocation = OptionFuture::from(revoked.as_mut());
            let is_polling = self.pipeline.has_large_fetch();
            tokio::select! {
                biased; // Stop first, then make room by answering before taking more in.
                () = &mut stopping => return self.drain(resources).await.and(Err(Closed::Stopping)),
                Some(why) = revocation => return Err(Closed::Revoked(why)),
                answered = self.pipeline.next() => self.answer(answered?, resources).await?,
                () = turn_ends(resources), if is_polling => self.info.end_poll.notify_waiters(),
                () = lost(self.place.as_ref()) => return Err(Closed::NotLoggedIn),
                limit = self.admission.expired() => return Err(Closed::OverLimit(limit)),
                () = unmuted(self.muted_until) => self.last_active = Instant::now(),
                input = self.reader.fill(&self.transport, resources), if is_watched => {
                    if input? == Input::Ended {
                        return self.drain(resources).await.and(Err(Closed::ByPeer));
                    }
                    self.last_active = Instant::now();
                }
                // A request that waits for a commit or for other members would wait in vain.
                () = &mut stale, if !is_broker => return Err(CloseConnection::StaleMetadata.into()),
                () = &mut alarm => {
                    // The deadline may have moved since the timer was set.
                    let deadline = self.deadline(resources);
                    if deadline <= Instant::now() {
                        let amid_frame = self.reader.is_amid_frame();
                        return Err(if amid_frame { Closed::RequestStalled } else { Closed::Idle });
                    }
                    alarm.as_mut().reset(deadline);
                }
            }
            // A burst of small requests must not starve other tasks.
            coop::consume_budget().await;
        }
    }

    /// Starts the requests that have arrived, as many as may run concurrently.
    fn start_requests(&mut self, resources: &Resources) -> Result<(), Closed> {
        let services = &self.network.services;
        let budgets = &resources.budgets;
        loop {
            // A request that has begun to arrive is read to its end, to free its memory.
            let is_amid_frame = self.reader.is_amid_frame();
            self.muted_until = self.info.mute.until().filter(|_| !is_amid_frame);
            if self.muted_until.is_some() {
                return Ok(());
            }
            let may_start = |kind| self.pipeline.may_start(kind, budgets);
            // The head shows only the first topic, so the previous request counts too.
            let wait = |head: &[u8]| {
                if self.info.waits_for_disk.load(Ordering::Relaxed) {
                    ProduceWait::SlowDisk
                } else if resources.budgets.produce.has_plenty() {
                    ProduceWait::Nothing
                } else {
                    api::produce_wait(head, &services.replicas)
                }
            };
            let frame = self.reader.take_frame(resources, may_start, wait)?;
            let has_waiting = &self.info.has_waiting_request;
            has_waiting.store(self.reader.is_behind(), Ordering::Relaxed);
            let Some(frame) = frame else {
                return Ok(());
            };
            let queued_ms = frame.queued.as_millis() as u64;
            self.info.queued_ms.store(queued_ms, Ordering::Relaxed);
            let request = match &self.info.sasl {
                Some(sasl) if sasl.expects_bare_message() => Request::bare_sasl(frame.bytes),
                _ => Request::parse(&frame.bytes)?,
            };
            if let Admission::Probation(_, limit) = self.admission
                && !request.may_introduce_broker()
            {
                return Err(Closed::OverLimit(limit));
            }
            services.metrics.request(request.api()).received();
            let start = |request: &_| api::start(services, &self.info, request);
            self.pipeline
                .start(request, frame.reservation, budgets, start)?;
        }
    }

    /// Sends a response, together with the following responses that are ready.
    async fn answer(&mut self, first: Answered, resources: &Resources) -> Result<(), Closed> {
        let mut next = Some(Ok(first));
        while let Some(answered) = next {
            let Answered {
                api_key,
                began,
                mut response,
                reservation,
                repeatable,
            } = answered?;
            if let Some(large) = response.take_if(|it| FREE_RESPONSE_BYTES < it.frame.bytes.len()) {
                response = Box::pin(self.reserve_for(large, repeatable, resources)).await?;
            }
            let metrics = &self.network.services.metrics;
            metrics.request(api_key).answered(began.elapsed());
            if let Some(mut reservation) = reservation {
                // The work is done. A slow reader must not keep its memory.
                reservation.shrink_to(response.as_ref().map_or(0, EncodedResponse::memory_bytes));
                self.writer.hold(reservation);
            }
            if let Some(response) = response {
                for error in &response.frame.errors {
                    metrics.error(api_key, *error);
                }
                self.writer.queue(response)?;
            }
            next = self.pipeline.next_if_ready();
        }
        self.writer
            .flush(resources, self.reader.holds_up_others())
            .await?;
        if self.info.broker.get().is_some() && !matches!(self.admission, Admission::Broker) {
            self.admission = Admission::Broker;
            self.transport.limit_unsent(0);
        }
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

    /// Reserves the memory of a large response. If that needs a wait, the response is dropped, and
    /// built again afterwards. A response that cannot be built again is only counted: the size of
    /// its request, its session or its group bounds it.
    async fn reserve_for(
        &mut self,
        response: EncodedResponse,
        repeatable: Option<Request>,
        resources: &Resources,
    ) -> Result<Option<EncodedResponse>, Closed> {
        let budget = &resources.budgets.responses;
        let bytes = response.frame.bytes.len();
        let Some(request) = repeatable else {
            self.writer.hold(budget.charge(bytes));
            return Ok(Some(response));
        };
        let priority = self.writer.priority(bytes);
        if let Some(reservation) = budget.try_reserve(bytes, priority) {
            self.writer.hold(reservation);
            return Ok(Some(response));
        }
        drop(response);
        let reserving = Arc::clone(budget).reserve(bytes, priority);
        let reserved = self.network.stopping.run_until_cancelled(reserving).await;
        self.writer.hold(reserved.ok_or(Closed::Stopping)?);
        Ok(api::start(&self.network.services, &self.info, &request)?.await?)
    }

    /// Briefly waits for the in-flight requests that still matter, and responds.
    ///
    /// A peer that closed its side may still read, so it gets its responses. But waiting fetches
    /// are dropped, because most such peers are gone.
    async fn drain(&mut self, resources: &Resources) -> Result<(), Closed> {
        let deadline = Instant::now() + DRAIN_MAX;
        while !self.pipeline.may_be_abandoned() {
            let Ok(answered) = timeout_at(deadline, self.pipeline.next()).await else {
                break;
            };
            self.answer(answered?, resources).await?;
        }
        Ok(())
    }

    /// The time at which the connection times out: as idle, or because its request has stalled.
    fn deadline(&self, resources: &Resources) -> Instant {
        let idle_timeout = if let Some(pace) = self.reader.pace() {
            let others_wait = self.reader.holds_up_others();
            return pace.deadline(Instant::now(), resources.stall_timeout, others_wait);
        } else if self.pipeline.is_empty() && !self.reader.is_amid_frame() {
            self.network.idle_timeout
        } else {
            None
        };
        self.muted_until.unwrap_or(self.last_active) + idle_timeout.unwrap_or(NEVER)
    }

    fn close(&self, closed: &Closed) {
        self.transport.say_goodbye();
        let peer = self.info.peer;
        let connection = self.info.id;
        match closed {
            Closed::OverLimit(limit) => self.network.refuse(peer, *limit),
            Closed::Revoked(why) => {
                let principal = self.info.principal();
                tracing::info!(%peer, %principal, "closed a connection: {why}");
            }
            Closed::Write(error) if error.is_peer_gone() => {
                tracing::debug!(%peer, connection, "the client left before its answer");
            }
            // Each failover of a coordinator causes these.
            Closed::Request(CloseConnection::OldConnection(reason)) => {
                tracing::debug!(%peer, connection, "closed a connection: {reason}");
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
async fn lost(place: Option<&LoginSlot>) {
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

/// Waits until a large fetch has had its turn, and others wait for its memory. Cancellation safe.
async fn turn_ends(resources: &Resources) {
    sleep(POLL_TURN).await;
    while resources.budgets.requests.waiting() == 0 {
        sleep(POLL_TURN).await;
    }
}
