//! The trait that sends messages to other voters.

use std::{future::Future, io};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use thiserror::Error;

use crate::{
    message::{PeerRequest, PeerResponse},
    state_file::ReplicaKey,
};

/// Groups of messages that must not wait for each other. If a connection answers in order, use one
/// connection for each lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Heartbeats, votes and hand-overs. They are small and urgent.
    Heartbeat,
    /// Entries.
    Replication,
    /// Snapshots. They are large.
    Snapshot,
    /// Questions who answers at an address. They are rare, and each needs a new connection.
    Discovery,
}

/// A message got no response. It may still have arrived.
#[derive(Debug, Error)]
pub enum TransportError {
    /// There is no connection, or it broke.
    #[error("reach voter {to}")]
    Unreachable {
        /// The receiver.
        to: ReplicaKey,
        /// The I/O error.
        source: io::Error,
    },
    /// Another process with the node id of the sender answers at the address.
    #[error("another process has the node id of this voter")]
    Duplicate,
}

/// Sends messages to other voters.
///
/// Called on the quorum's own runtime, with several calls at the same time. The quorum drops a call
/// after a time limit. Then the transport must not use a late answer for a later message.
pub trait Transport: Send + Sync + 'static {
    /// Whether a call fails by itself when its bytes stop moving. Then a large message may take
    /// any time.
    const DETECTS_SILENCE: bool = false;

    /// Sends `request` to the voter `request.to` and returns its response. `address` may
    /// change between two calls for the same voter.
    fn send(
        &self,
        address: &Bytes,
        lane: Lane,
        request: PeerRequest,
    ) -> impl Future<Output = Result<PeerResponse, TransportError>> + Send;
}

/// A [`Transport`] as a trait object. The Raft library is generic over its network, so with a type
/// parameter each user of this crate would compile that library again.
pub(crate) trait DynTransport: Send + Sync {
    fn detects_silence(&self) -> bool;

    fn send_boxed<'a>(
        &'a self,
        address: &'a Bytes,
        lane: Lane,
        request: PeerRequest,
    ) -> BoxFuture<'a, Result<PeerResponse, TransportError>>;
}

impl<T: Transport> DynTransport for T {
    fn detects_silence(&self) -> bool {
        T::DETECTS_SILENCE
    }

    fn send_boxed<'a>(
        &'a self,
        address: &'a Bytes,
        lane: Lane,
        request: PeerRequest,
    ) -> BoxFuture<'a, Result<PeerResponse, TransportError>> {
        Box::pin(self.send(address, lane, request))
    }
}

/// The transport of a single voter, which never sends anything.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPeers;

impl Transport for NoPeers {
    async fn send(
        &self,
        _address: &Bytes,
        _lane: Lane,
        request: PeerRequest,
    ) -> Result<PeerResponse, TransportError> {
        Err(TransportError::Unreachable {
            to: request.to,
            source: io::ErrorKind::Unsupported.into(),
        })
    }
}
