//! The listeners that brokers have, and the ways to them that exist in Kubernetes. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyIngressRule;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::model::{names::Names, network::Network},
    crd::security::ListenerType,
};

/// The certificate names at most this many nodes that brokers have left.
const FORMER_NODES_MAX: usize = 32;

/// A cluster as it is.
#[derive(Debug, Clone, Default)]
pub struct Running {
    networks: Vec<Network>,
    brokers: BTreeMap<usize, Broker>,
    /// The ways to their ports.
    pub exposure: Exposure,
    /// Whether KafkaUsers may have ACLs that the brokers have not stored.
    pub lacks_acls: bool,
}

/// A broker that has a pod, or gets it back.
#[derive(Debug, Clone)]
pub(super) struct Broker {
    /// The position of its listeners in [`Running::networks`].
    pub(super) network: usize,
    pub(super) is_ready: bool,
    node: Option<String>,
}

impl Running {
    /// Adds the listeners of a pod or a template, the newest first. Returns their position.
    ///
    /// A pod does not show the changes that needed no restart. So newer listeners stand in for its
    /// own, as far as its broker cannot tell them apart.
    pub fn add(&mut self, network: &Network) -> usize {
        let mut known = self.networks.iter();
        if let Some(at) = known.position(|it| !it.needs_restart_of(network)) {
            return at;
        }
        let mut added = network.clone();
        for listener in &mut added.listeners {
            let mut known = self.networks.iter();
            if let Some(newer) = known.find_map(|it| it.alike(network, listener)) {
                listener.bootstrap_host.clone_from(&newer.bootstrap_host);
                listener.bootstrap.clone_from(&newer.bootstrap);
            }
        }
        self.networks.push(added);
        self.networks.len() - 1
    }

    /// Adds a broker with the IP address of its node.
    pub fn add_broker(&mut self, id: usize, network: &Network, is_ready: bool, node: Option<&str>) {
        let broker = Broker {
            network: self.add(network),
            is_ready,
            node: node.map(str::to_owned),
        };
        self.brokers.insert(id, broker);
    }

    /// The different networks, the newest first.
    pub fn networks(&self) -> &[Network] {
        &self.networks
    }

    pub(super) const fn brokers(&self) -> &BTreeMap<usize, Broker> {
        &self.brokers
    }
}

/// The existing Services, routes and NetworkPolicy. Only they tell who may connect, because that
/// changes without a restart.
#[derive(Debug, Clone, Default)]
pub struct Exposure {
    /// The Services, by name.
    pub services: BTreeMap<String, LiveService>,
    /// The host of each TLSRoute and Route, by its type and name.
    pub hosts: BTreeMap<(ListenerType, String), String>,
    /// The rules of the NetworkPolicy, if there is one.
    pub rules: Option<Vec<NetworkPolicyIngressRule>>,
    /// The addresses at the last reconciliation, also of a deleted cluster of this name.
    pub allocated: Allocated,
}

/// An existing Service.
#[derive(Debug, Clone)]
pub struct LiveService {
    /// Its type.
    pub reach: Reach,
    /// The host of its load balancer.
    pub address: Option<String>,
    /// Its node ports, by its own ports.
    pub node_ports: BTreeMap<i32, i32>,
    /// The networks that its load balancer admits. Empty for all.
    pub source_ranges: Vec<String>,
}

impl LiveService {
    pub(super) fn has_node_port(&self, port: i32) -> bool {
        self.node_ports.values().any(|it| *it == port)
    }
}

/// The type of a Service. Each also has the addresses of the types before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Only inside Kubernetes.
    ClusterIp,
    /// Also at each node.
    NodePort,
    /// Also at a load balancer.
    LoadBalancer,
}

impl Reach {
    /// The type of a listener's Services.
    pub const fn of(type_: ListenerType) -> Self {
        match type_ {
            ListenerType::LoadBalancer => Self::LoadBalancer,
            ListenerType::NodePort => Self::NodePort,
            _ => Self::ClusterIp,
        }
    }

    /// Reads `spec.type` of a Service.
    pub fn parse(type_: Option<&str>) -> Self {
        let mut outside = [Self::NodePort, Self::LoadBalancer].into_iter();
        let found = outside.find(|it| type_ == Some(it.text()));
        found.unwrap_or(Self::ClusterIp)
    }

    /// The value of `spec.type`.
    pub const fn text(self) -> &'static str {
        match self {
            Self::ClusterIp => "ClusterIP",
            Self::NodePort => "NodePort",
            Self::LoadBalancer => "LoadBalancer",
        }
    }
}

impl Exposure {
    /// Adds the hosts and the node ports that the listeners leave to Kubernetes.
    pub(super) fn complete(&self, names: &Names, network: &Network, brokers: &[usize]) -> Network {
        let mut completed = network.clone();
        for endpoint in network.endpoints(brokers) {
            let Some(name) = endpoint.service(names) else {
                continue;
            };
            let listener = endpoint.listener;
            let service = self.services.get(&name);
            if let Some(service) = service.filter(|_| endpoint.awaits_node_port()) {
                let known = [&network.node_ports, &self.allocated.node_ports];
                let known = known.into_iter().filter_map(|it| it.get(&name));
                let own = service.node_ports.get(&listener.port);
                let mut candidates = known.chain(own).chain(service.node_ports.values());
                let port = candidates.find(|it| service.has_node_port(**it));
                completed
                    .node_ports
                    .extend(port.map(|it| (name.clone(), *it)));
            }
            let host = match (listener.type_, endpoint.specified_host()) {
                (ListenerType::LoadBalancer, None) => service.and_then(|it| it.address.as_ref()),
                (ListenerType::Route, None) => self.hosts.get(&(listener.type_, name.clone())),
                _ => None,
            };
            completed
                .addresses
                .extend(host.map(|it| (name, it.clone())));
        }
        completed
    }
}

/// The addresses that Kubernetes has chosen and clients know. They outlive Services and pods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Allocated {
    /// By the name of their Service.
    pub(super) node_ports: BTreeMap<String, i32>,
    /// The IP address of each broker's last node, if clients dial nodes.
    pub(super) nodes: BTreeMap<usize, String>,
    /// The nodes that brokers have left, the latest first. Each still has every node port.
    pub(super) former_nodes: Vec<String>,
}

impl Allocated {
    /// The nodes of the brokers.
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        self.nodes.values()
    }

    /// All nodes that clients may dial.
    pub fn known_nodes(&self) -> impl Iterator<Item = &String> {
        self.nodes().chain(&self.former_nodes)
    }

    pub(super) fn note_nodes(&mut self, earlier: &Self, brokers: &BTreeMap<usize, Broker>) {
        for (id, broker) in brokers {
            let node = broker.node.as_ref().or_else(|| earlier.nodes.get(id));
            self.nodes.extend(node.map(|it| (*id, it.clone())));
        }
        for node in earlier.known_nodes() {
            if self.known_nodes().all(|it| it != node) {
                self.former_nodes.push(node.clone());
            }
        }
        self.former_nodes.truncate(FORMER_NODES_MAX);
    }
}
