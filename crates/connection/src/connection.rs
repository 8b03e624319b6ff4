//! Sends requests on one socket, and gives each its response.
//!
//! A connection has two tasks: one writes requests in order, the other reads responses. Handles are
//! clones; the socket closes when the last one is dropped.
//!
//! If a response does not come in time, the whole connection is closed. Responses come in order, so
//! the next ones would not come either, and a late response could be taken for another one.
//! Between brokers, a time limit measures silence: it begins again whenever bytes move.
//!
//! After a response with a throttle time, no request is written until that time is over, and the
//! time limits of waiting requests begin again at its end (KIP-219).

use std::{
    marker::PhantomData,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI32, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use odradek_protocol::{
    ApiKey, Decoder, Message, RequestHeader, ResponseHeader, frame, request::Request,
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until, timeout_at},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    address::Address,
    budget::{Account, ResponseBudget},
    error::{CallError, LoginError, Lost},
    frames::FrameReader,
    in_flight::{InFlight, Waiter},
    login::Login,
    network::Network,
    security::{Caller, Security, log_in_with},
    versions::{Expected, ServedVersions},
    watchdog::{Activity, Watchdog},
};

/// The most requests that are queued for the writer. Senders wait while the queue is full.
const OUTGOING_MAX: usize = 16;

/// The largest buffer that is kept for the next request: twice the default `max.request.size`.
const SPARE_BYTES_MAX: usize = 2 * 1024 * 1024;

/// How a connection is made and used.
#[derive(Debug, Clone)]
pub struct ConnectionOptions {
    /// `client.id`: the client's name in the broker's logs.
    pub client_id: String,
    /// `socket.connection.setup.timeout.ms`: for connecting, and again for the handshake.
    pub connect_timeout: Duration,
    /// `request.timeout.ms`: for requests that have no timeout of their own.
    pub request_timeout: Duration,
    /// The largest response that is accepted, in bytes.
    pub answer_bytes_max: usize,
    /// Whether this side is a broker of the same cluster. If so, it may use the inter-broker APIs,
    /// which brokers do not advertise.
    pub between_brokers: bool,
    /// The network to connect through.
    pub network: Network,
    /// The broker that should answer, if known. Brokers before Kafka 4.4 do not check it.
    pub expected: Option<Expected>,
    /// Encryption and login.
    pub security: Security,
}

impl Default for ConnectionOptions {
    fn default() -> Self {
        Self {
            client_id: String::new(),
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            // Enough for the largest default fetch response, plus one batch above the limit.
            answer_bytes_max: 128 * 1024 * 1024,
            between_brokers: false,
            network: Network::System,
            expected: None,
            security: Security::default(),
        }
    }
}

impl ConnectionOptions {
    /// The default options with this `client.id`.
    pub fn named(client_id: impl Into<String>) -> Self {
        Self {
            client_id: client_id.into(),
            ..Self::default()
        }
    }
}

/// A connection to a broker whose API versions are known. Clones share the connection.
#[derive(Debug, Clone)]
pub struct Connection {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    address: Address,
    client_id: String,
    request_timeout: Duration,
    /// Between brokers, the throttle time of a fetch applies to single partitions.
    between_brokers: bool,
    measures_silence: AtomicBool,
    versions: ServedVersions,
    outgoing: mpsc::Sender<Outgoing>,
    in_flight: Arc<InFlight>,
    next_correlation_id: AtomicI32,
    spare: Arc<SpareBuffer>,
    /// When the login must be renewed, if ever.
    usable_until: Mutex<Option<Instant>>,
    /// Ends both tasks.
    closed: CancellationToken,
    _close_with_the_last_handle: DropGuard,
}

/// The buffer of the last written request, kept for the next one. Allocating memory for a large
/// request costs more than filling it.
#[derive(Debug, Default)]
struct SpareBuffer(Mutex<Vec<u8>>);

impl SpareBuffer {
    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut *self.0.lock())
    }

    fn put(&self, buffer: Vec<u8>) {
        if buffer.capacity() <= SPARE_BYTES_MAX {
            *self.0.lock() = buffer;
        }
    }
}

/// A request on its way to the socket.
#[derive(Debug)]
struct Outgoing {
    frame: Vec<u8>,
    waiter: Option<Waiter>,
    /// Notified when the frame is written to the socket.
    written: Option<oneshot::Sender<()>>,
}

/// A response that has not arrived yet. If this is dropped, the response is discarded.
#[derive(Debug)]
#[must_use]
pub struct PendingAnswer<R> {
    pending: PendingFrame,
    response: PhantomData<fn() -> R>,
}

/// The part of a [`PendingAnswer`] that is the same for all APIs, and so is compiled only once.
#[derive(Debug)]
struct PendingFrame {
    connection: Connection,
    answer: oneshot::Receiver<Bytes>,
    header: SentHeader,
    sent_at: Instant,
    after: Duration,
}

#[derive(Debug, Clone, Copy)]
struct SentHeader {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
}

impl Connection {
    pub(crate) fn start<R, W>(
        address: &Address,
        options: &ConnectionOptions,
        (versions, usable_until): (ServedVersions, Option<Instant>),
        (reader, writer): (FrameReader<R>, W),
        budget: Option<&Arc<ResponseBudget>>,
    ) -> Self
    where
        R: AsyncRead + Send + Unpin + 'static,
        W: AsyncWrite + Send + Unpin + 'static,
    {
        let (outgoing, queue) = mpsc::channel(OUTGOING_MAX);
        let in_flight = Arc::new(InFlight::default());
        let closed = CancellationToken::new();
        let spare = Arc::<SpareBuffer>::default();
        let sent = (queue, Arc::clone(&spare));
        tokio::spawn(write(writer, sent, Arc::clone(&in_flight), closed.clone()));
        let account = budget.map(Account::open);
        tokio::spawn(read(
            reader,
            account,
            Arc::clone(&in_flight),
            closed.clone(),
        ));
        Self {
            shared: Arc::new(Shared {
                address: address.clone(),
                client_id: options.client_id.clone(),
                request_timeout: options.request_timeout,
                between_brokers: options.between_brokers,
                measures_silence: options.between_brokers.into(),
                versions,
                outgoing,
                in_flight,
                next_correlation_id: AtomicI32::new(0),
                spare,
                usable_until: Mutex::new(usable_until),
                _close_with_the_last_handle: closed.clone().drop_guard(),
                closed,
            }),
        }
    }

    /// The broker's address.
    pub fn address(&self) -> &Address {
        &self.shared.address
    }

    /// The broker's API versions.
    pub fn versions(&self) -> &ServedVersions {
        &self.shared.versions
    }

    /// The version in which requests of this kind are sent.
    pub fn version_of<R: Request>(&self) -> Result<i16, CallError> {
        self.shared
            .versions
            .highest_common(R::KEY, R::SENT)
            .ok_or_else(|| CallError::Unserved {
                address: self.shared.address.clone(),
                api: R::KEY,
                ours: R::SENT,
            })
    }

    /// The reason why no more requests should be sent, if any. Requests in flight may still get
    /// their responses.
    pub fn lost(&self) -> Option<Lost> {
        let is_over = |until: Instant| until <= Instant::now();
        let login = self
            .shared
            .usable_until
            .lock()
            .filter(|until| is_over(*until));
        let lost = self.shared.in_flight.lost();
        lost.or_else(|| login.map(|_| Lost::LoginEnds))
    }

    /// Logs in again on this connection (KIP-368), after [`Lost::LoginEnds`]. No other request may
    /// be sent meanwhile.
    pub async fn renew_login(&self, login: &Login) -> Result<(), LoginError> {
        // A login that is cancelled half way leaves the connection unusable.
        let unfinished = self.shared.closed.clone().drop_guard();
        let usable_until = log_in_with(login, self).await?;
        *self.shared.usable_until.lock() = usable_until;
        unfinished.disarm();
        Ok(())
    }

    /// Closes the connection for all clones. Requests in flight fail.
    pub fn close(&self) {
        self.lose(Lost::ClosedHere);
    }

    /// From now on a time limit begins again whenever bytes move, as it does between brokers.
    pub fn measure_silence(&self) {
        self.shared.measures_silence.store(true, Ordering::Relaxed);
    }

    /// When bytes of a response last arrived.
    pub fn heard_at(&self) -> Option<Instant> {
        self.shared.in_flight.read_at()
    }

    /// Starts a [`Watchdog`], which ends with the connection. `ask` must not use this connection.
    pub fn watch<F>(&self, watchdog: Watchdog, ask: impl Fn() -> F + Send + 'static)
    where
        F: Future<Output = Activity> + Send + 'static,
    {
        let in_flight = Arc::clone(&self.shared.in_flight);
        let closed = self.shared.closed.clone();
        tokio::spawn(async move {
            if let Some(reason) = closed
                .run_until_cancelled(watchdog.run(&in_flight, ask))
                .await
            {
                in_flight.lose(reason);
                closed.cancel();
            }
        });
    }

    /// Sends a request and waits for its response.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, CallError> {
        self.call_within(request, self.shared.request_timeout).await
    }

    /// Like `call`, with its own timeout. For requests that wait at the broker.
    pub async fn call_within<R: Request>(
        &self,
        request: &R,
        timeout: Duration,
    ) -> Result<R::Response, CallError> {
        let version = self.version_of::<R>()?;
        let encoded = self.encode(request, version)?;
        self.decode(&self.exchange(encoded, timeout).await?, version)
    }

    /// Like [`call`](Self::call), but uses at most `version_max`. Higher versions may be only for
    /// brokers, or may select another protocol.
    pub async fn call_up_to<R: Request>(
        &self,
        version_max: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        let version = self.version_of::<R>()?.min(version_max);
        let timeout = self.shared.request_timeout;
        let encoded = self.encode(request, version)?;
        self.decode(&self.exchange(encoded, timeout).await?, version)
    }

    /// Queues a request after the earlier ones, and does not wait for its response. It waits only
    /// while the queue to the socket is full.
    ///
    /// Cancellation safe: a cancelled call does not send the request.
    pub async fn send<R: Request>(
        &self,
        request: &R,
        timeout: Duration,
    ) -> Result<PendingAnswer<R::Response>, CallError> {
        let encoded = self.encode(request, self.version_of::<R>()?)?;
        Ok(PendingAnswer {
            pending: self.send_frame(encoded, timeout).await?,
            response: PhantomData,
        })
    }

    async fn exchange(
        &self,
        encoded: (SentHeader, Vec<u8>),
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        self.send_frame(encoded, timeout).await?.wait().await
    }

    async fn send_frame(
        &self,
        (header, frame): (SentHeader, Vec<u8>),
        timeout: Duration,
    ) -> Result<PendingFrame, CallError> {
        let (answer, receiver) = oneshot::channel();
        let waiter = Waiter {
            correlation_id: header.correlation_id,
            undelivered_bytes: frame.len(),
            answer,
        };
        self.enqueue(Outgoing {
            frame,
            waiter: Some(waiter),
            written: None,
        })
        .await?;
        Ok(PendingFrame {
            connection: self.clone(),
            answer: receiver,
            header,
            sent_at: Instant::now(),
            after: timeout,
        })
    }

    /// Sends a request that the broker does not answer: a produce with acks=0. Returns when the
    /// request is in the socket, so that a close afterwards does not drop it.
    pub async fn send_unanswered<R: Request>(&self, request: &R) -> Result<(), CallError> {
        let version = self.version_of::<R>()?;
        let (_, frame) = self.encode(request, version)?;
        let (written, is_written) = oneshot::channel();
        self.enqueue(Outgoing {
            frame,
            waiter: None,
            written: Some(written),
        })
        .await?;
        is_written.await.map_err(|_| self.lost_error())
    }

    fn next_correlation_id(&self) -> i32 {
        self.shared
            .next_correlation_id
            .fetch_add(1, Ordering::Relaxed)
    }

    fn encode<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<(SentHeader, Vec<u8>), CallError> {
        let header = RequestHeader {
            api_key: R::KEY,
            api_version: version,
            correlation_id: self.next_correlation_id(),
            client_id: Some(self.shared.client_id.clone()),
        };
        let sent = SentHeader {
            api: R::KEY,
            version,
            correlation_id: header.correlation_id,
        };
        match frame::encode_request_into(self.shared.spare.take(), &header, request) {
            Ok(frame) => {
                debug_assert!(frame.gaps.is_empty(), "requests hold all their bytes");
                Ok((sent, frame.bytes))
            }
            Err(source) => Err(CallError::Encode {
                api: R::KEY,
                source,
            }),
        }
    }

    fn decode<R: Message>(&self, frame: &Bytes, version: i16) -> Result<R, CallError> {
        let mut decoder = Decoder::new(frame);
        let decoded = match ResponseHeader::decode(&mut decoder, R::KEY, version) {
            Ok(_) => <R as Message>::decode(&mut decoder, version),
            Err(error) => Err(error),
        };
        match decoded {
            Ok(mut response) => {
                self.throttle(response.throttle_time_ms_mut().copied());
                Ok(response)
            }
            Err(error) => {
                // After a malformed response, the connection is not used again.
                self.lose(Lost::Decode(error));
                Err(self.lost_error())
            }
        }
    }

    fn throttle(&self, time_ms: Option<i32>) {
        if !self.shared.between_brokers
            && let Some(time_ms @ 1..) = time_ms
        {
            let until = Instant::now() + Duration::from_millis(time_ms as u64);
            self.shared.in_flight.throttle(until);
        }
    }

    async fn enqueue(&self, outgoing: Outgoing) -> Result<(), CallError> {
        let sent = self.shared.outgoing.send(outgoing).await;
        sent.map_err(|_| self.lost_error())
    }

    fn lose(&self, reason: Lost) {
        self.shared.in_flight.lose(reason);
        self.shared.closed.cancel();
    }

    fn lost_error(&self) -> CallError {
        CallError::Lost {
            address: self.shared.address.clone(),
            reason: self.lost().unwrap_or(Lost::ClosedHere),
        }
    }
}

impl<R: Message> PendingAnswer<R> {
    /// Waits for the response.
    pub async fn wait(mut self) -> Result<R, CallError> {
        let frame = self.pending.wait().await?;
        let version = self.pending.header.version;
        self.pending.connection.decode(&frame, version)
    }
}

impl PendingFrame {
    async fn wait(&mut self) -> Result<Bytes, CallError> {
        let connection = &self.connection;
        let mut since = self.sent_at;
        loop {
            if let Ok(frame) = timeout_at(since + self.after, &mut self.answer).await {
                return frame.map_err(|_| connection.lost_error());
            }
            let in_flight = &connection.shared.in_flight;
            let measures_silence = connection.shared.measures_silence.load(Ordering::Relaxed);
            let silent_since = in_flight.silent_since().filter(|_| measures_silence);
            let restart = silent_since.max(in_flight.throttled_until());
            match restart {
                Some(until) if since < until => since = until,
                _ => break,
            }
        }
        connection.lose(Lost::TimedOut {
            api: self.header.api,
            after: self.after,
        });
        Err(connection.lost_error())
    }
}

impl Caller for &Connection {
    async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Lost> {
        Connection::call(self, request)
            .await
            .map_err(|error| match error {
                CallError::Lost { reason, .. } => reason,
                other => std::io::Error::other(other).into(),
            })
    }
}

/// Writes the queued requests until the connection is lost.
async fn write(
    mut stream: impl AsyncWrite + Unpin,
    (mut queue, spare): (mpsc::Receiver<Outgoing>, Arc<SpareBuffer>),
    in_flight: Arc<InFlight>,
    closed: CancellationToken,
) {
    let writing = async {
        while let Some(outgoing) = queue.recv().await {
            if let Some(until) = in_flight.throttled_until()
                && Instant::now() < until
            {
                sleep_until(until).await;
            }
            // Register before the write, because the response may arrive right after the last byte.
            if let Some(waiter) = outgoing.waiter {
                in_flight.push(waiter);
            }
            let mut rest = outgoing.frame.as_slice();
            while !rest.is_empty() {
                if stream.write_buf(&mut rest).await? == 0 {
                    return Err(std::io::ErrorKind::WriteZero.into());
                }
                in_flight.note_write();
            }
            // TLS may keep some bytes in its buffer.
            stream.flush().await?;
            spare.put(outgoing.frame);
            if let Some(written) = outgoing.written {
                // The sender may have stopped waiting.
                let _ = written.send(());
            }
        }
        Ok::<_, std::io::Error>(())
    };
    let reason = tokio::select! {
        () = closed.cancelled() => Lost::ClosedHere,
        result = writing => result.err().map_or(Lost::ClosedHere, Lost::from),
    };
    in_flight.lose(reason);
    closed.cancel();
}

/// Reads responses and passes them to the waiters, until the connection is lost.
async fn read(
    mut reader: FrameReader<impl AsyncRead + Unpin>,
    mut account: Option<Account>,
    in_flight: Arc<InFlight>,
    closed: CancellationToken,
) {
    let reading = async {
        loop {
            let frame = match &mut account {
                Some(account) => account.read(&mut reader, &in_flight).await?,
                None => reader.next_with(|| in_flight.note_read()).await?,
            };
            // The correlation id comes first in every version of the header.
            let correlation_id = Decoder::new(&frame).read_i32()?;
            in_flight.answer(correlation_id, frame)?;
        }
    };
    let reason = tokio::select! {
        () = closed.cancelled() => Lost::ClosedHere,
        Err::<std::convert::Infallible, Lost>(reason) = reading => reason,
    };
    tracing::debug!(%reason, "connection lost");
    in_flight.lose(reason);
    closed.cancel();
}

#[cfg(test)]
#[path = "connection_tests.rs"]
mod tests;
