//! The open connections for heartbeats. One that breaks is the first sign of a dead broker.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::peer::identity::PeerIdentity;

/// The connections on which brokers send their heartbeats.
#[derive(Debug, Default)]
pub(super) struct LifeLines {
    /// The incarnation id of the broker, for each open connection.
    open: Mutex<Vec<Uuid>>,
    /// Brokers whose connection broke, and that must be probed.
    pub(super) lost: Mutex<Vec<PeerIdentity>>,
    pub(super) any_lost: Notify,
}

impl LifeLines {
    /// Registers a connection on which `broker` sends its heartbeats.
    pub(super) fn open(self: &Arc<Self>, broker: PeerIdentity) -> LifeLine {
        self.open.lock().push(broker.incarnation_id);
        let all = Arc::clone(self);
        LifeLine { broker, all }
    }

    pub(super) fn holds(&self, incarnation_id: Uuid) -> bool {
        self.open.lock().contains(&incarnation_id)
    }
}

/// Represents one connection on which a broker sends its heartbeats. Drop it when the connection
/// ends.
#[derive(Debug)]
pub(crate) struct LifeLine {
    broker: PeerIdentity,
    all: Arc<LifeLines>,
}

impl Drop for LifeLine {
    fn drop(&mut self) {
        let mut open = self.all.open.lock();
        if let Some(place) = open.iter().position(|id| *id == self.broker.incarnation_id) {
            open.swap_remove(place);
        }
        drop(open);
        self.all.lost.lock().push(self.broker.clone());
        self.all.any_lost.notify_one();
    }
}
