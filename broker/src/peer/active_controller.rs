//! Sends requests to the active controller, on whichever broker it is now.
//!
//! The active controller is the leader of the metadata quorum, which has the addresses of its
//! members. Requests are never repeated here: only the caller knows whether that is safe.

use std::time::Duration;

use odradek_connection::{Address, CallError};
use odradek_protocol::{BrokerId, messages::peer_hello::LIFECYCLE, request::Request};
use odradek_quorum::{QuorumStatus, ReplicaKey};
use tokio::{sync::Mutex, time::sleep};

use super::{
    dial::{DialError, Dialler, PeerConnection},
    directory,
    known_quorum::KnownQuorum,
};

/// How long a controller may still answer after another one has replaced it.
const LAST_ANSWER_MAX: Duration = Duration::from_secs(2);

/// Finds the active controller and keeps one connection to it. See the module's documentation.
#[derive(Debug)]
pub(crate) struct ActiveController {
    dialler: Dialler,
    quorum: KnownQuorum,
    /// The purpose of the connection, see [`odradek_protocol::messages::peer_hello`].
    purpose: i8,
    request_timeout: Duration,
    /// Locked while connecting, so that other callers wait for the same connection.
    connected: Mutex<Option<(ReplicaKey, PeerConnection)>>,
}

/// Why there is no answer from the active controller.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AskError {
    /// There is no active controller, or this broker does not know it.
    #[error("the cluster has no active controller at the moment")]
    Nobody,
    /// The controller cannot be reached. It has not received the request.
    #[error("reach the active controller")]
    Dial(#[from] DialError),
    /// The controller did not answer. It may have carried out the request.
    #[error("ask the active controller")]
    Call(#[from] CallError),
    /// The controller was replaced, and did not answer. It may have carried out the request.
    #[error("the controller was replaced before it answered")]
    Replaced,
}

impl AskError {
    /// Whether the controller surely has not carried out the request.
    pub(crate) fn is_harmless(&self) -> bool {
        !matches!(self, Self::Call(_) | Self::Replaced)
    }
}

impl ActiveController {
    /// Connects to the controller through `dialler`.
    pub(crate) fn new(
        dialler: Dialler,
        quorum: KnownQuorum,
        purpose: i8,
        request_timeout: Duration,
    ) -> Self {
        Self {
            dialler,
            quorum,
            purpose,
            request_timeout,
            connected: Mutex::default(),
        }
    }

    /// Sends the request once. May be cancelled.
    pub(crate) async fn ask<R: Request>(&self, request: &R) -> Result<R::Response, AskError> {
        let (leader, peer) = self.connection().await?;
        // A controller that hangs neither answers nor closes the connection.
        let given_up = async {
            self.replacement_of(Some(leader)).await;
            // The next controller already counts the time without a heartbeat.
            if self.purpose != LIFECYCLE {
                sleep(LAST_ANSWER_MAX).await;
            }
        };
        tokio::select! {
            biased; // The answer first.
            answer = peer.connection.call(request) => Ok(answer?),
            () = given_up => Err(AskError::Replaced),
        }
    }

    /// Waits until there is another active controller, or `at_most` has passed. Use it before a
    /// retry.
    pub(crate) async fn wait_for_another(&self, at_most: Duration) {
        let _ = tokio::time::timeout(at_most, self.replaced()).await;
    }

    /// Resolves when another controller replaces the current one. May be cancelled.
    pub(crate) async fn replaced(&self) {
        self.replacement_of(self.quorum.status().leader).await;
    }

    async fn replacement_of(&self, present: Option<ReplicaKey>) {
        let changed = self
            .quorum
            .wait_for(|status| status.leader.is_some() && status.leader != present);
        if changed.await.is_none() {
            std::future::pending::<()>().await;
        }
    }

    async fn connection(&self) -> Result<(ReplicaKey, PeerConnection), AskError> {
        let status = self.quorum.status();
        let (leader, address) = leader(&status).ok_or(AskError::Nobody)?;
        let mut connected = self.connected.lock().await;
        if let Some((key, peer)) = &*connected
            && *key == leader
            && peer.connection.lost().is_none()
        {
            return Ok((leader, peer.clone()));
        }
        let to = Some(BrokerId(leader.node_id));
        let timeout = self.request_timeout;
        let dialled = self.dialler.dial(to, &address, self.purpose, timeout);
        // The same controller may come back at another address, and the old one may be silent.
        let moved = self.quorum.wait_for(|now| {
            let is_elsewhere = self::leader(now).is_some_and(|it| it.1 != address);
            is_elsewhere || now.leader.is_some() && now.epoch != status.epoch
        });
        let peer = tokio::select! {
            biased; // A caller may have waited for the lock since an earlier controller.
            Some(_) = moved => return Err(AskError::Nobody),
            peer = dialled => peer?,
        };
        *connected = Some((leader, peer.clone()));
        Ok((leader, peer))
    }
}

/// The leader of the quorum and its address.
fn leader(status: &QuorumStatus) -> Option<(ReplicaKey, Address)> {
    let leader = status.leader?;
    let member = status.members.iter().find(|member| member.key == leader)?;
    Some((leader, directory::address_of_member(member)?))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::messages::{alter_tier::AlterTierRequest, peer_hello::CONTROLLER};
    use odradek_quorum::Member;
    use tokio::{net::TcpListener, sync::watch, time::timeout};
    use uuid::Uuid;

    use super::*;
    use crate::metadata::test_support::dialler;

    const fn key(node_id: i32) -> ReplicaKey {
        let directory_id = Uuid::from_u128(1);
        ReplicaKey {
            node_id,
            directory_id,
        }
    }

    fn led_from(address: &str, epoch: u64) -> QuorumStatus {
        let member = Member {
            key: key(1),
            address: address.to_owned().into(),
            is_voter: true,
            log_end: None,
            last_contact: None,
        };
        QuorumStatus {
            leader: Some(member.key),
            epoch,
            active_epoch: None,
            log_end: 0,
            high_watermark: 0,
            applied_end: 0,
            members: vec![member],
        }
    }

    #[tokio::test]
    async fn a_silent_dial_ends_when_the_same_controller_moves_or_is_elected_again() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = silent.local_addr().unwrap().to_string();
        for next in [led_from("127.0.0.1:1", 1), led_from(&address, 2)] {
            let (teller, status) = watch::channel(led_from(&address, 1));
            let me = key(2);
            let patience = Duration::from_hours(1);
            let dialler = Dialler {
                setup_timeout: patience,
                ..dialler(me)
            };
            let quorum = KnownQuorum::Told { me, status };
            let controller = ActiveController::new(dialler, quorum, CONTROLLER, patience);
            let request = AlterTierRequest::default();
            let ask = timeout(Duration::from_mins(1), controller.ask(&request));
            let change = async {
                let accepted = silent.accept().await.unwrap();
                teller.send_replace(next);
                accepted
            };
            let (answer, _accepted) = tokio::join!(ask, change);
            assert!(matches!(answer, Ok(Err(AskError::Nobody))), "{answer:?}");
        }
    }
}
