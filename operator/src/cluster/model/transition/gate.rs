//! The clients of one port of the pods. The NetworkPolicy is the same for all brokers, so a port
//! opens only when all of them protect it. Pure.

use k8s_openapi::{
    api::networking::v1::{NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{StepInput, protection::Version};
use crate::crd::security::Listener;

/// One port of the pods.
#[derive(Debug, Clone, PartialEq)]
pub struct Gate {
    /// Its number.
    pub port: i32,
    /// The listener that says who should reach it. Without one, the present clients stay.
    pub listener: Option<Listener>,
    /// Its present clients. `None` without a NetworkPolicy.
    pub present: Option<Clients>,
    /// Whether it may admit new clients.
    pub may_open: bool,
    /// Whether it may refuse present clients.
    pub may_close: bool,
}

/// The sources that a NetworkPolicy admits to a port.
#[derive(Debug, Clone, PartialEq)]
pub enum Clients {
    /// Also those outside Kubernetes.
    Everybody,
    /// Only these.
    Only(Vec<NetworkPolicyPeer>),
}

impl Clients {
    /// Whether `other` surely admits all of these.
    pub fn is_within(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Everybody) => true,
            (Self::Everybody, Self::Only(_)) => false,
            (Self::Only(own), Self::Only(others)) => own.iter().all(|it| others.contains(it)),
        }
    }

    /// The rule without ports is for brokers and the operator, and does not count.
    fn of(rules: &[NetworkPolicyIngressRule], port: i32) -> Self {
        let has_port = |range: &NetworkPolicyPort| match range.port {
            Some(IntOrString::Int(first)) => {
                (first..=range.end_port.unwrap_or(first)).contains(&port)
            }
            _ => false,
        };
        let mut peers = Vec::new();
        for rule in rules
            .iter()
            .filter(|it| it.ports.iter().flatten().any(has_port))
        {
            let Some(sources) = &rule.from else {
                return Self::Everybody;
            };
            peers.extend_from_slice(sources);
        }
        Self::Only(peers)
    }
}

/// The ports of the next listeners, and then those that only running ones have.
pub(super) fn all(step: &StepInput<'_>) -> Vec<Gate> {
    let mut gates = Vec::<Gate>::new();
    let networks = [step.roll_to].into_iter().chain(step.networks);
    for port in networks.flat_map(Version::all).map(Version::pod_port) {
        if gates.iter().all(|it| it.port != port) {
            gates.push(gate(step, port));
        }
    }
    gates
}

fn gate(step: &StepInput<'_>, port: i32) -> Gate {
    let is_here = |it: &Version<'_>| it.pod_port() == port;
    let versions = || step.all().flat_map(Version::all).filter(is_here);
    let next = Version::all(step.roll_to).find(is_here);
    let wanted = Version::all(step.wanted.network).find(is_here);
    let lacking = versions().find(|it| wanted.is_none_or(|wanted| it.lacks(wanted)));
    // The clients of an old address stay, unless the wanted listener names its own, or they would
    // meet less protection.
    let has_old_clients = wanted.is_none_or(|wanted| {
        wanted.listener.network_policy_peers.is_empty()
            && versions().any(|it| it.moves_to(wanted))
            && !versions().any(|it| next.is_some_and(|next| it.exceeds(next)))
    });
    let rules = step.running.exposure.rules.as_ref();
    let listener = if rules.is_some() {
        wanted
    } else {
        lacking.or(wanted)
    };
    Gate {
        port,
        listener: listener.map(|it| it.listener.clone()),
        present: rules.map(|it| Clients::of(it, port)),
        may_open: lacking.is_none(),
        may_close: !has_old_clients,
    }
}
