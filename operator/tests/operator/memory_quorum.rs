//! The metadata quorum of the brokers in memory.
//!
//! In a cluster with pools, a node keeps the roles that its pod began with, and its cluster as long
//! as its volume. In other clusters, tests set the voters and the memberships themselves.

use std::collections::BTreeMap;

use odradek_client::Uuid;
use odradek_operator::{
    brokers::{Membership, Quorum, Voter},
    cluster::model::voters,
};
use serde_json::Value;

use super::{api_server::ApiServer, brokers::MemoryBrokers};

#[derive(Clone, Default)]
pub(crate) struct Nodes {
    has_pools: bool,
    by_id: BTreeMap<usize, Node>,
}

#[derive(Clone, Default)]
struct Node {
    address: String,
    pod_uid: Value,
    claim_uid: Value,
    roles: String,
    quorum: Option<Quorum>,
}

impl Nodes {
    /// `process.roles` of a node's last pod.
    pub(crate) fn roles(&self, id: usize) -> &str {
        &self.by_id[&id].roles
    }

    /// Whether the volume of a node belongs to a cluster.
    pub(crate) fn is_formatted(&self, id: usize) -> bool {
        self.by_id.get(&id).is_some_and(|it| it.quorum.is_some())
    }
}

fn voter(id: usize) -> Voter {
    Voter {
        id: id as i32,
        directory_id: Uuid::from_u128(1),
    }
}

impl MemoryBrokers {
    /// Notices new pods and volumes.
    pub(crate) fn follow_pods(&self, server: &ApiServer) {
        let mut nodes = self.nodes.lock();
        let clusters = server.select(|path| path.ends_with("/kafkaclusters/demo"));
        let mut has_pools = clusters.values().any(|it| it["spec"]["pools"].is_array());
        for (id, configured) in server.configured_nodes() {
            has_pools |= 100 <= id;
            let metadata = &configured.pod["metadata"];
            let status = &configured.pod["status"];
            let (Some(name), Some(ip)) = (metadata["name"].as_str(), status["podIP"].as_str())
            else {
                continue;
            };
            let claim = format!("/api/v1/namespaces/default/persistentvolumeclaims/data-{name}");
            let claim = server
                .get(&claim)
                .map_or_else(|| metadata.clone(), |mut it| it["metadata"].take());
            let node = nodes.by_id.entry(id).or_default();
            if node.pod_uid != metadata["uid"] {
                node.pod_uid = metadata["uid"].clone();
                node.address = format!("{ip}:9644");
                node.roles = configured
                    .config
                    .get("process.roles")
                    .cloned()
                    .unwrap_or_default();
                if node.claim_uid != claim["uid"] {
                    node.claim_uid = claim["uid"].clone();
                    node.quorum = None;
                }
            }
            // Pods in memory become ready by themselves.
            if node.quorum.is_none() && status["conditions"][0]["status"] == "True" {
                let text = claim["annotations"]["kafka.odradek.io/quorum"].as_str();
                node.quorum = text.and_then(|it| serde_json::from_str(it).ok());
            }
        }
        nodes.has_pools |= has_pools;
        let mut present = self.voters.lock();
        if nodes.has_pools && present.is_empty() {
            let first = nodes.by_id.values().find_map(|it| it.quorum.as_ref());
            present.extend(first.into_iter().flat_map(voters::initial).map(voter));
        }
    }

    pub(crate) fn membership_at(&self, address: &str) -> Membership {
        let nodes = self.nodes.lock();
        let found = nodes.by_id.iter().find(|it| it.1.address == address);
        let roles = found
            .filter(|it| nodes.has_pools || *it.0 != 1)
            .map(|it| it.1.roles.as_str());
        let of_volume = found
            .filter(|_| nodes.has_pools)
            .and_then(|it| it.1.quorum.clone());
        // The digits of the address make a valid UUID in Kafka's text form.
        let digits = address.replace(['.', ':'], "");
        Membership {
            directory_id: format!("{digits:A>21}A"),
            is_broker_only: roles == Some("broker")
                || *self.second_is_broker_only.lock() && address.contains(".1:"),
            quorum: self.known.lock().get(address).cloned().or(of_volume),
        }
    }

    pub(crate) fn format(&self, address: &str, quorum: &Quorum) {
        self.told.lock().push(quorum.clone());
        if let Some(node) = self
            .nodes
            .lock()
            .by_id
            .values_mut()
            .find(|it| it.address == address)
        {
            node.quorum = Some(quorum.clone());
        }
    }

    /// The controller takes the vote of a leaving broker, unless it is the last one.
    pub(crate) fn take_vote(&self, id: usize) {
        let nodes = self.nodes.lock();
        let mut present = self.voters.lock();
        if nodes.has_pools && 1 < present.len() {
            present.retain(|it| it.id != id as i32);
        }
    }
}
