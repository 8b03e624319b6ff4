//! The NetworkPolicy of a cluster.

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
        NetworkPolicySpec,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};
use serde_json::{Value, json};

use super::meta::{brokers, matching, one, unless_empty};
use crate::{
    cluster::model::{
        firewall::{Firewall, is_unguarded},
        names::{ADMIN_PORT, CONSOLE_PORT, REPLICATION_PORT},
        network::Network,
        validate::ValidCluster,
    },
    crd::pod::Open,
    kubernetes::manifest::{Kind, Manifest},
};

/// Brokers and operators reach all ports, and `cluster.firewall` says what others reach. The
/// kubelet's probes are never stopped by a policy.
pub(super) fn network_policy(cluster: &ValidCluster, network: &Network) -> Manifest {
    let namespace = |name: &String| NetworkPolicyPeer {
        namespace_selector: Some(matching(one("kubernetes.io/metadata.name", name))),
        ..NetworkPolicyPeer::default()
    };
    let peers = NetworkPolicyPeer {
        pod_selector: Some(brokers(&cluster.names)),
        ..NetworkPolicyPeer::default()
    };
    let operator = NetworkPolicyPeer {
        pod_selector: Some(matching(one("app.kubernetes.io/name", "odradek-operator"))),
        ..namespace(&cluster.operator_namespace)
    };
    let rule = |from, ports| NetworkPolicyIngressRule { from, ports };
    let listeners = network.listeners.iter();
    let (mut open, limited): (Vec<_>, Vec<_>) =
        listeners.partition(|it| it.network_policy_peers.is_empty());
    let neighbours = match &cluster.firewall {
        Firewall::Namespaces(names) => {
            let unguarded = open.extract_if(.., |it| is_unguarded(it));
            let ports = unless_empty(unguarded.map(|it| port(network.pod_port(it))).collect());
            ports.map(|it| rule(Some(names.iter().map(namespace).collect()), Some(it)))
        }
        Firewall::BrokerPorts => Some(rule(None, Some(all_but_broker_ports(network)))),
        Firewall::AllButListeners | Firewall::Off => None,
    };
    let ports = open.iter().map(|it| port(network.pod_port(it)));
    let console = network.public_console().map(|_| port(CONSOLE_PORT.into()));
    // A rule without ports would open all of them.
    let ports = unless_empty(ports.chain(console).collect::<Vec<_>>());
    let mut rules = Vec::from_iter(ports.map(|it| rule(None, Some(it))));
    rules.push(rule(Some(vec![peers, operator]), None));
    rules.extend(neighbours);
    for listener in limited {
        let clients: Option<Vec<_>> = listener.network_policy_peers.iter().map(peer).collect();
        let ports = vec![port(network.pod_port(listener))];
        rules.extend(clients.map(|it| rule(Some(it), Some(ports))));
    }
    let scrapers: Vec<_> = cluster.metrics.namespaces.iter().map(namespace).collect();
    // A rule without sources would admit everybody.
    if !scrapers.is_empty() {
        rules.push(rule(Some(scrapers), Some(vec![port(ADMIN_PORT.into())])));
    }
    let policy = NetworkPolicy {
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(brokers(&cluster.names)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(rules),
            egress: None,
        }),
        ..NetworkPolicy::default()
    };
    let name = cluster.names.brokers();
    Manifest::of(Kind::NetworkPolicy, &name, &cluster.origin, &policy)
}

fn port(number: i32) -> NetworkPolicyPort {
    NetworkPolicyPort {
        port: Some(IntOrString::Int(number)),
        protocol: Some("TCP".to_owned()),
        end_port: None,
    }
}

/// Sidecars may serve on any port. The admin port is also named by itself, like the listeners,
/// because a network plugin may ignore the end of a range.
fn all_but_broker_ports(network: &Network) -> Vec<NetworkPolicyPort> {
    let mut closed = [REPLICATION_PORT, network.controller_port()].map(i32::from);
    closed.sort_unstable();
    let [low, high] = closed;
    let ranges = [
        (1, low - 1),
        (low + 1, high - 1),
        (high + 1, u16::MAX.into()),
    ];
    let ranges = ranges.into_iter().filter(|(first, last)| first <= last);
    let ranges = ranges.map(|(first, last)| NetworkPolicyPort {
        end_port: Some(last),
        ..port(first)
    });
    let others = ["UDP", "SCTP"].map(|it| NetworkPolicyPort {
        protocol: Some(it.to_owned()),
        ..NetworkPolicyPort::default()
    });
    ranges
        .chain([port(ADMIN_PORT.into())])
        .chain(others)
        .collect()
}

/// A specified peer as the API server stores it, because rules are compared exactly.
fn peer(specified: &Open) -> Option<NetworkPolicyPeer> {
    let mut peer = specified.0.clone();
    // An empty selector itself stays: it selects everything.
    peer.values_mut().for_each(drop_empty_members);
    serde_json::from_value(peer.into()).ok()
}

fn drop_empty_members(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, it| *it != json!({}) && *it != json!([]));
            members.values_mut().for_each(drop_empty_members);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_empty_members),
        _ => {}
    }
}
