//! Sends the messages of the metadata quorum to other voters.
//!
//! There is one connection for each voter and lane. It is opened when it is needed, and again after
//! it breaks, the voter has moved, or another node has answered. All of this runs on the quorum's
//! own runtime, so load from clients cannot delay a heartbeat.
//!
//! **Invariant:** a connection attempt outlives the message that began it. A TLS handshake and a
//! login may take longer than the time limit of a vote.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_connection::Address;
use odradek_protocol::{ErrorCode, messages::peer_hello};
use odradek_quorum::{Lane, PeerRequest, PeerResponse, ReplicaKey, Transport, TransportError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{
    dial::{DialError, Dialler, PeerConnection},
    quorum_messages::{decode_response, encode_request},
};
use crate::telemetry::log_limiter::LogLimiter;

/// The longest silence. The quorum sets a shorter time limit for each small message.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct QuorumTransport {
    dialler: Dialler,
    connections: Mutex<HashMap<(ReplicaKey, Lane), Attempt>>,
    /// Limits the log lines about voters that refuse this one.
    complaints: Arc<LogLimiter>,
}

/// The last attempt to connect to one voter for one lane.
#[derive(Debug)]
struct Attempt {
    address: Bytes,
    /// `None` while the task connects.
    outcome: watch::Receiver<Option<Result<PeerConnection, Arc<DialError>>>>,
    _task: AbortOnDropHandle<()>,
}

impl Attempt {
    /// Whether the attempt is still running, or its connection is open, and leads to that node at
    /// `address`. Another node answers if it has got the last IP address of that name.
    fn is_usable(&self, to: ReplicaKey, address: &Bytes) -> bool {
        match &*self.outcome.borrow() {
            _ if self.address != *address => false,
            None => true,
            Some(Ok(peer)) => peer.node_id.0 == to.node_id && peer.connection.lost().is_none(),
            Some(Err(_)) => false,
        }
    }
}

impl QuorumTransport {
    /// Connects to other voters through `dialler`.
    pub(crate) fn new(dialler: Dialler) -> Self {
        Self {
            dialler,
            connections: Mutex::default(),
            complaints: Arc::default(),
        }
    }

    /// Waits for the connection to a voter. Cancellation safe: the attempt goes on.
    async fn connection(
        &self,
        to: ReplicaKey,
        address: &Bytes,
        lane: Lane,
    ) -> Result<PeerConnection, io::Error> {
        let mut outcome = {
            let mut connections = self.connections.lock();
            if !connections
                .get(&(to, lane))
                .is_some_and(|it| it.is_usable(to, address))
            {
                connections.insert((to, lane), self.connect(address)?);
            }
            connections[&(to, lane)].outcome.clone()
        };
        let outcome = outcome.wait_for(Option::is_some).await;
        let outcome = outcome.ok().and_then(|outcome| outcome.clone());
        outcome
            .ok_or(io::ErrorKind::Interrupted)?
            .map_err(io::Error::other)
    }

    /// Opens a connection for one question. An older connection may lead to a process that has
    /// lost the address.
    async fn connect_once(&self, address: &Bytes) -> io::Result<PeerConnection> {
        let address = parse(address)?;
        let purpose = peer_hello::QUORUM;
        let dialled = self.dialler.dial(None, &address, purpose, REQUEST_TIMEOUT);
        dialled.await.map_err(|error| match error {
            DialError::Refused {
                code: ErrorCode::DuplicateBrokerRegistration,
                ..
            } => io::ErrorKind::AlreadyExists.into(),
            error => {
                complain(&self.complaints, &error);
                let kind = if is_refusal(&error) {
                    io::ErrorKind::PermissionDenied
                } else {
                    io::ErrorKind::Other
                };
                io::Error::new(kind, error)
            }
        })
    }

    fn connect(&self, text: &Bytes) -> io::Result<Attempt> {
        let address = parse(text)?;
        let dialler = self.dialler.clone();
        let complaints = Arc::clone(&self.complaints);
        let (sender, outcome) = watch::channel(None);
        let task = tokio::spawn(async move {
            let dialled = dialler
                .dial(None, &address, peer_hello::QUORUM, REQUEST_TIMEOUT)
                .await;
            if let Err(error) = &dialled {
                complain(&complaints, error);
            }
            sender.send_replace(Some(dialled.map_err(Arc::new)));
        });
        Ok(Attempt {
            address: text.clone(),
            outcome,
            _task: AbortOnDropHandle::new(task),
        })
    }
}

fn parse(address: &Bytes) -> io::Result<Address> {
    let address = std::str::from_utf8(address).ok();
    let address = address.and_then(|address| address.parse().ok());
    address.ok_or_else(|| io::ErrorKind::InvalidInput.into())
}

fn complain(complaints: &LogLimiter, error: &DialError) {
    if is_refusal(error)
        && let Some(left_out) = complaints.permit()
    {
        tracing::warn!("{error}{left_out}");
    }
}

/// Whether an operator must act: the cluster id, a certificate or a password is wrong.
fn is_refusal(error: &DialError) -> bool {
    match error {
        DialError::Refused { .. } => true,
        DialError::Connect(error) => !error.retriable(),
        DialError::Introduce(_) => false,
    }
}

impl Transport for QuorumTransport {
    const DETECTS_SILENCE: bool = true;

    async fn send(
        &self,
        address: &Bytes,
        lane: Lane,
        request: PeerRequest,
    ) -> Result<PeerResponse, TransportError> {
        let to = request.to;
        let unreachable = |source| TransportError::Unreachable { to, source };
        let peer = match lane {
            Lane::Discovery => self.connect_once(address).await,
            _ => self.connection(to, address, lane).await,
        };
        let peer = peer.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => TransportError::Duplicate,
            _ => unreachable(error),
        })?;
        let answer = peer.connection.call(&encode_request(request)).await;
        let answer = answer.map_err(|error| unreachable(io::Error::other(error)))?;
        decode_response(&answer).map_err(|error| unreachable(io::Error::other(error)))
    }
}
