//! One member of a group.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use hashbrown::HashSet;

use super::{JoinRequest, MemberId, Protocol, RequestId, alarm::Alarm};

/// A member: its identity, its protocols and its waiting requests.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: MemberId,
    /// The group instance id of a static member (KIP-345).
    pub(super) instance_id: Option<Arc<str>>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) session_timeout: Duration,
    pub(super) rebalance_timeout: Duration,
    /// The assignment protocols that it supports, the preferred one first. No name occurs twice.
    pub(super) protocols: Vec<Protocol>,
    /// Its assignment from the last complete generation.
    pub(super) assignment: Bytes,
    /// True until its first generation. Until then it does not know its id and cannot send
    /// heartbeats.
    pub(super) is_new: bool,
    /// Rings when the session times out.
    pub(super) session: Alarm,
    /// Its waiting JoinGroup. Only the roster changes this field, because it keeps a count.
    pub(super) waiting_join: Option<RequestId>,
    /// Its waiting SyncGroup.
    pub(super) waiting_sync: Option<RequestId>,
    /// True if it got the JoinGroup response and has not sent SyncGroup yet. Only the roster
    /// changes this field, because it keeps a count.
    pub(super) must_sync: bool,
}

impl Member {
    /// A new member without waiting requests.
    pub(super) fn new(id: MemberId, request: JoinRequest) -> Self {
        Self {
            id,
            instance_id: request.instance_id,
            client_id: request.client_id,
            client_host: request.client_host,
            session_timeout: request.session_timeout,
            rebalance_timeout: request.rebalance_timeout,
            protocols: request.protocols,
            assignment: Bytes::new(),
            is_new: true,
            session: Alarm::default(),
            waiting_join: None,
            waiting_sync: None,
            must_sync: false,
        }
    }

    /// Its metadata for this protocol. Empty if it does not support the protocol.
    pub(super) fn metadata(&self, protocol: &str) -> Bytes {
        let known = self.protocols.iter().find(|known| known.name == protocol);
        known.map_or_default(|known| known.metadata.clone())
    }

    /// Whether it has exactly these protocols, with the same metadata and order.
    pub(super) fn knows_exactly(&self, protocols: &[Protocol]) -> bool {
        self.protocols == protocols
    }

    /// Whether this member may be silent, because its request waits here.
    pub(super) fn is_kept_waiting(&self) -> bool {
        !self.is_new && (self.waiting_join.is_some() || self.waiting_sync.is_some())
    }
}

/// Removes protocols with a duplicate name, and keeps the first one.
pub fn drop_repetition(protocols: &mut Vec<Protocol>) {
    let mut names = HashSet::new();
    protocols.retain(|protocol| names.insert(protocol.name.clone()));
}
