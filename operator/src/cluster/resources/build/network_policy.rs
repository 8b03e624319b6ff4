//! The NetworkPolicy of a cluster.

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
        NetworkPolicySpec,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::meta::{brokers, matching, one};
use crate::{
    cluster::model::{
        names::{ADMIN_PORT, CONSOLE_PORT},
        network::Network,
        validate::ValidCluster,
    },
    kubernetes::manifest::{Kind, Manifest},
};

/// Everybody reaches the ports for clients and a public console; only brokers and operators reach
/// the others. The kubelet's probes are never stopped by a policy.
pub(super) fn network_policy(cluster: &ValidCluster, network: &Network) -> Manifest {
    let port = |number| NetworkPolicyPort {
        port: Some(IntOrString::Int(number)),
        protocol: Some("TCP".to_owned()),
        end_port: None,
    };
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
    let ports = network.listeners.iter().map(|it| port(it.port));
    let console = network.public_console().map(|_| port(CONSOLE_PORT.into()));
    let mut rules = vec![
        rule(None, Some(ports.chain(console).collect())),
        rule(Some(vec![peers, operator]), None),
    ];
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
