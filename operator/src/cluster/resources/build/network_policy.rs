//! The NetworkPolicy of a cluster.

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
        NetworkPolicySpec,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};
use serde_json::{Value, json};

use super::meta::{brokers, matching, one};
use crate::{
    cluster::model::{
        firewall::{Firewall, is_unguarded},
        names::{ADMIN_PORT, CONSOLE_PORT, REPLICATION_PORT},
        network::Network,
        transition::gate::{Clients, Gate},
        validate::ValidCluster,
    },
    crd::{pod::Open, security::Listener},
    kubernetes::manifest::{Kind, Manifest},
};

/// Brokers and operators reach all ports, and `cluster.firewall` says what others reach. The
/// kubelet's probes are never stopped by a policy. A cluster without a firewall has a policy only
/// while a gate must stay closed.
pub(crate) fn network_policy(cluster: &ValidCluster, gates: &[Gate]) -> Option<Manifest> {
    let network = &cluster.transition.roll_to;
    let is_closed = |it: &Gate| !it.may_open && matches!(it.present, Some(Clients::Only(_)));
    let firewall = match &cluster.firewall {
        Firewall::Off | Firewall::BrokerPorts if gates.iter().any(is_closed) => {
            &Firewall::AllButListeners
        }
        Firewall::Off => return None,
        firewall => firewall,
    };
    let peers = NetworkPolicyPeer {
        pod_selector: Some(brokers(&cluster.names)),
        ..NetworkPolicyPeer::default()
    };
    let operator = NetworkPolicyPeer {
        pod_selector: Some(matching(one("app.kubernetes.io/name", "odradek-operator"))),
        ..namespace(&cluster.operator_namespace)
    };
    let mut admitted = Vec::<(Clients, Vec<NetworkPolicyPort>)>::new();
    let console = network
        .public_console()
        .map(|_| (Clients::Everybody, CONSOLE_PORT.into()));
    let of_gates = gates.iter().map(|it| (clients(it, firewall), it.port));
    for (clients, number) in of_gates.chain(console) {
        match admitted.iter_mut().find(|it| it.0 == clients) {
            Some((_, ports)) => ports.push(port(number)),
            None => admitted.push((clients, vec![port(number)])),
        }
    }
    let rule = |from, ports| NetworkPolicyIngressRule { from, ports };
    let mut rules = vec![rule(Some(vec![peers, operator]), None)];
    if *firewall == Firewall::BrokerPorts {
        rules.push(rule(None, Some(all_but_broker_ports(network))));
    }
    for (clients, ports) in admitted {
        match clients {
            Clients::Everybody => rules.insert(0, rule(None, Some(ports))),
            Clients::Only(peers) if peers.is_empty() => {}
            Clients::Only(peers) => rules.push(rule(Some(peers), Some(ports))),
        }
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
    Some(Manifest::of(
        Kind::NetworkPolicy,
        &name,
        &cluster.origin,
        &policy,
    ))
}

/// The clients of a gate's listener, as far as the gate may open and close for them.
fn clients(gate: &Gate, firewall: &Firewall) -> Clients {
    let wanted = gate.listener.as_ref().map(|it| of_listener(it, firewall));
    match (wanted, gate.present.clone()) {
        (None, None) => Clients::Only(Vec::new()),
        (Some(clients), None) | (None, Some(clients)) => clients,
        (Some(wanted), Some(present)) => {
            let opens = !wanted.is_within(&present);
            match (wanted, present) {
                (_, present) if opens && !gate.may_open => present,
                (wanted, _) if gate.may_close => wanted,
                (Clients::Only(mut wanted), Clients::Only(mut peers)) => {
                    wanted.retain(|it| !peers.contains(it));
                    peers.extend(wanted);
                    Clients::Only(peers)
                }
                _ => Clients::Everybody,
            }
        }
    }
}

fn of_listener(listener: &Listener, firewall: &Firewall) -> Clients {
    match (&listener.network_policy_peers[..], firewall) {
        ([], Firewall::Namespaces(names)) if is_unguarded(listener) => {
            Clients::Only(names.iter().map(namespace).collect())
        }
        ([], _) => Clients::Everybody,
        (peers, _) => Clients::Only(peers.iter().filter_map(peer).collect()),
    }
}

fn namespace(name: impl Into<String>) -> NetworkPolicyPeer {
    NetworkPolicyPeer {
        namespace_selector: Some(matching(one("kubernetes.io/metadata.name", name))),
        ..NetworkPolicyPeer::default()
    }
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
