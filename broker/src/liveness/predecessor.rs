//! Finds out whether the process that last registered with a node id may still be alive.
//!
//! The directory id of a newcomer proves nothing, because its folder may be a copy. So the
//! controller asks the registered process (docs/design/replication.md#clones-of-a-broker).
//!
//! **Invariants:**
//! - A process that answers is never replaced.
//! - A silent process is replaced after a limited time, unless its connection for heartbeats is
//!   open and its machine accepts connections.

use std::time::Duration;

use odradek_connection::Address;
use odradek_metadata::{BrokerImage, decide::registration::Registration};
use odradek_protocol::messages::peer_hello::{CONTROLLER, PROBE};
use tokio::time::timeout;

use super::probe::{ProbeResult, probe};
use crate::peer::dial::Dialler;

/// The time for an answer while a restart waits. A broker without a vote that restarts at its old
/// address needs all of this time, because its port is open, and does not answer yet.
const QUICK_ANSWER_MAX: Duration = Duration::from_millis(200);

/// The time for an answer from the old address of a broker that has moved.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// The time for an answer from an old address that accepts connections. A paused process may be
/// there, or another program that will never answer. Shorter than the time limit of a registration.
const LATE_ANSWER_MAX: Duration = Duration::from_secs(10);

/// Whether the process may be alive, for a controller that has no way to ask it.
pub(super) fn may_live_unasked(
    registered: &BrokerImage,
    newcomer: &Registration,
    is_connected: bool,
) -> bool {
    let has_stayed = newcomer.broker.endpoints.iter().any(|new| {
        let mut old = registered.endpoints.iter();
        old.any(|old| *old.host == new.host && old.port == new.port)
    });
    if has_stayed && registered.incarnation_id == newcomer.broker.incarnation_id {
        // The process itself asks again, for example because its listeners have changed.
        return false;
    }
    is_connected && !registered.fenced
}

/// The controller's knowledge of the last process.
#[derive(Debug)]
pub(super) struct LastProcess<'a> {
    pub(super) registered: &'a BrokerImage,
    /// Its address for other brokers.
    pub(super) address: Address,
    /// Its address for other controllers, if it votes. A starting process answers there at once.
    pub(super) voter_address: Option<Address>,
    /// Whether its connection for heartbeats is open. It stays open if the machine loses power.
    pub(super) is_connected: bool,
    /// Whether one of its last heartbeats has arrived.
    pub(super) was_just_heard: bool,
}

impl LastProcess<'_> {
    /// Whether the process may be alive, although a newcomer advertises the same address.
    pub(super) async fn may_live_at_same_address(&self, dialler: &Dialler) -> bool {
        if self.registered.fenced {
            return false;
        }
        let answer = self.ask_quickly(dialler).await;
        answer.unwrap_or(self.is_connected && self.was_just_heard)
    }

    /// Whether the process may be alive, while a newcomer advertises another address.
    pub(super) async fn may_live_at_old_address(&self, dialler: &Dialler) -> bool {
        if let Some(lives) = self.ask(dialler, &self.address, PROBE, ANSWER_MAX).await {
            return lives;
        }
        // The old address may be another name for the port of the newcomer.
        if let Some(lives) = self.ask_quickly(dialler).await {
            return lives;
        }
        if self.registered.in_controlled_shutdown {
            return false;
        }
        if !self.registered.fenced {
            // The session timeout decides.
            return true;
        }
        if !dialler.is_accepted(&self.address, ANSWER_MAX).await {
            return false;
        }
        self.is_connected
            || self
                .ask(dialler, &self.address, PROBE, LATE_ANSWER_MAX)
                .await
                == Some(true)
    }

    async fn ask_quickly(&self, dialler: &Dialler) -> Option<bool> {
        let (address, purpose) = match &self.voter_address {
            Some(address) => (address, CONTROLLER),
            None => (&self.address, PROBE),
        };
        self.ask(dialler, address, purpose, QUICK_ANSWER_MAX).await
    }

    /// Whether the process is at `address`; `None` if there is no result `within` this time.
    async fn ask(
        &self,
        dialler: &Dialler,
        address: &Address,
        purpose: i8,
        within: Duration,
    ) -> Option<bool> {
        let asked = probe(dialler, address, purpose, self.registered);
        Some(timeout(within, asked).await.ok()? == ProbeResult::Lives)
    }
}
