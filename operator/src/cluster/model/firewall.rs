//! How much the NetworkPolicy of a cluster closes. Pure.

use std::collections::BTreeSet;

use super::metadata::is_dns_label;
use crate::crd::{
    cluster::KafkaClusterSpec,
    namespace_pattern::NamespacePattern,
    security::{Authentication, Listener, ListenerType},
};

/// Each variant closes more than the one before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Firewall {
    /// The cluster has no NetworkPolicy.
    Off,
    /// Only the ports for replication and for the quorum are closed.
    BrokerPorts,
    /// All ports but the listeners and a public console are closed.
    AllButListeners,
    /// The [unguarded](is_unguarded) listeners also admit only these namespaces.
    Namespaces(BTreeSet<String>),
}

impl Firewall {
    /// The firewall of a new cluster in the namespace `home`. A NetworkPolicy cannot select
    /// namespaces by a prefix, so those of such patterns are missing.
    pub fn of_new(spec: &KafkaClusterSpec, home: &str) -> Self {
        if spec.network_policy == Some(false) {
            return Self::Off;
        }
        if patterns(spec).any(|it| it.0 == "*") {
            return Self::AllButListeners;
        }
        let names = patterns(spec).map(|it| it.0.as_str());
        let names = names.filter(|it| is_dns_label(it));
        Self::Namespaces(names.chain([home]).map(str::to_owned).collect())
    }
}

/// The entries of `allowedNamespaces`.
pub fn patterns(spec: &KafkaClusterSpec) -> impl Iterator<Item = &NamespacePattern> {
    let allowed = spec.allowed_namespaces.iter();
    allowed.flat_map(|it| it.topics.iter().chain(&it.users))
}

/// Whether a listener has no login, and nobody has said who may reach it. A type for clients
/// outside Kubernetes says so, and a policy cannot tell those clients from pods.
pub fn is_unguarded(listener: &Listener) -> bool {
    listener.authentication == Authentication::None
        && listener.network_policy_peers.is_empty()
        && matches!(
            listener.type_,
            ListenerType::Internal | ListenerType::ClusterIp
        )
}
