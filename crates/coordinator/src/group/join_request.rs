//! The JoinGroup request, from which a group creates and updates a member.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

use super::{MemberId, RequestId};

/// A JoinGroup as the group sees it.
#[derive(Debug, Clone)]
pub struct JoinRequest {
    pub id: RequestId,
    /// Empty if the member has no id yet.
    pub member_id: String,
    /// A fresh id for the member, in case it needs one. It has never been used.
    pub new_member_id: MemberId,
    pub instance_id: Option<Arc<str>>,
    pub client_id: String,
    /// The client's IP address, with a slash in front.
    pub client_host: String,
    pub session_timeout: Duration,
    pub rebalance_timeout: Duration,
    pub protocol_type: String,
    /// The protocols that the member supports, the preferred one first.
    pub protocols: Vec<Protocol>,
    /// The member's reason for joining (KIP-800).
    pub reason: Option<String>,
    /// Whether a new dynamic member must join a second time, with its id (KIP-394, from version 4).
    pub needs_member_id: bool,
    /// Whether the leader can be told to skip the assignment (KIP-814, from version 9).
    pub can_skip_assignment: bool,
}

impl JoinRequest {
    /// An estimate of the memory that the member adds to its group.
    pub fn memory_bytes(&self) -> usize {
        let protocols = self
            .protocols
            .iter()
            .map(|it| it.name.len() + it.metadata.len());
        super::MEMBER_BYTES + self.client_id.len() + protocols.sum::<usize>()
    }
}

/// A partition assignment protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Protocol {
    pub name: String,
    /// The member's metadata for this protocol. Opaque to the broker.
    pub metadata: Bytes,
}
