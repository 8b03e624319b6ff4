//! The identity that brokers send to each other.

use std::sync::Arc;

use odradek_protocol::{BrokerId, messages::peer_hello::PeerHelloRequest};
use uuid::Uuid;

/// Identifies a broker, its log directory, and this start of its process.
#[expect(clippy::struct_field_names, reason = "Kafka's names")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerIdentity {
    /// The cluster's id, from `meta.properties`.
    pub(crate) cluster_id: Arc<str>,
    /// `node.id`.
    pub(crate) node_id: BrokerId,
    /// The `directory.id` of its first log directory.
    pub(crate) directory_id: Uuid,
    /// Random, and new for each start, unless the previous process never opened its logs.
    pub(crate) incarnation_id: Uuid,
}

impl PeerIdentity {
    /// The first request on a connection for `purpose`.
    pub(crate) fn hello(&self, purpose: i8) -> PeerHelloRequest {
        PeerHelloRequest {
            cluster_id: self.cluster_id.to_string(),
            node_id: self.node_id.0,
            directory_id: self.directory_id,
            incarnation_id: self.incarnation_id,
            purpose,
            ..Default::default()
        }
    }

    /// Reads the identity from the first request of another broker.
    pub(crate) fn of(hello: &PeerHelloRequest) -> Self {
        Self {
            cluster_id: hello.cluster_id.as_str().into(),
            node_id: BrokerId(hello.node_id),
            directory_id: hello.directory_id,
            incarnation_id: hello.incarnation_id,
        }
    }
}
