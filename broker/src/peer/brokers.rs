//! Connections to other brokers, at the addresses that the metadata has for them.
//!
//! There is one connection for each broker and *lane*. It is opened on demand, and again after it
//! broke. Requests on one connection are answered in order, so requests that must not wait for each
//! other use different lanes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_connection::{Address, Connection};
use odradek_metadata::MetadataImage;
use odradek_protocol::BrokerId;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, watch};
use uuid::Uuid;

use super::{
    dial::{Dialler, PeerConnection},
    directory,
};
use crate::diagnostics::error_chain::ErrorChain;

/// Another broker did not answer: it could not be reached, or the connection was lost meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unreachable(pub(crate) String);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct BrokerConnections<L> {
    dialler: Dialler,
    /// The name of the listener that brokers use among themselves.
    listener: String,
    images: watch::Receiver<Arc<MetadataImage>>,
    /// The purpose of the connections, see [`odradek_protocol::messages::peer_hello`].
    purpose: i8,
    request_timeout: Duration,
    slots: Mutex<BTreeMap<(BrokerId, L), Slot>>,
}

/// Locked while connecting, so that other callers wait for the same connection.
type Slot = Arc<AsyncMutex<Option<PeerConnection>>>;

impl<L: Copy + Ord> BrokerConnections<L> {
    /// Starts without connections. `request_timeout` applies to each request.
    pub(crate) fn new(
        dialler: Dialler,
        listener: String,
        images: watch::Receiver<Arc<MetadataImage>>,
        purpose: i8,
        request_timeout: Duration,
    ) -> Self {
        Self {
            dialler,
            listener,
            images,
            purpose,
            request_timeout,
            slots: Mutex::default(),
        }
    }

    /// A connection to that broker.
    pub(crate) async fn to(&self, broker: BrokerId, lane: L) -> Result<Connection, Unreachable> {
        let (address, incarnation) = self.place(broker).ok_or_else(|| {
            let listener = &self.listener;
            Unreachable(format!(
                "broker {broker} has no address for listener {listener}"
            ))
        })?;
        let slot = Arc::clone(self.slots.lock().entry((broker, lane)).or_default());
        let mut known = slot.lock().await;
        // An earlier process of that broker may still run, reachable only on our old connection.
        if let Some(known) = &*known
            && known.incarnation_id == incarnation
            && known.connection.lost().is_none()
        {
            return Ok(known.connection.clone());
        }
        let purpose = self.purpose;
        let timeout = self.request_timeout;
        let dialled = self.dialler.dial(None, &address, purpose, timeout).await;
        let peer = dialled.map_err(|error| Unreachable(ErrorChain(&error).to_string()))?;
        if (peer.node_id, peer.incarnation_id) != (broker, incarnation) {
            let found = peer.node_id;
            return Err(Unreachable(format!(
                "another process answers at {address}: broker {found}"
            )));
        }
        let connection = peer.connection.clone();
        *known = Some(peer);
        Ok(connection)
    }

    /// The broker's address and incarnation id.
    fn place(&self, broker: BrokerId) -> Option<(Address, Uuid)> {
        let image = self.images.borrow();
        let broker = image.brokers.get(&broker)?;
        let address = directory::address_of(broker, &self.listener)?;
        Some((address, broker.incarnation_id))
    }
}
