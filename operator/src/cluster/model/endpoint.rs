//! One address of a listener, with the settings that the specification gives to it. Pure.

use std::collections::BTreeMap;

use super::names::Names;
use crate::crd::{
    scalar::Scalar,
    security::{Listener, ListenerType},
    services::{BrokerOverride, ServiceOverride},
};

/// The placeholder for a broker's id in host names and annotations.
pub const BROKER: &str = "{broker}";

/// The variable of a broker's container with the IP address of its node.
pub(crate) const NODE_IP_VARIABLE: &str = "ODRADEK_NODE_IP";

/// One address of a listener.
#[derive(Debug, Clone, Copy)]
pub struct Endpoint<'a> {
    /// The listener.
    pub listener: &'a Listener,
    /// The broker behind the address; `None` for `bootstrap.servers`.
    pub broker: Option<usize>,
    /// `broker`, or else the first broker of the cluster.
    any_broker: usize,
}

impl<'a> Endpoint<'a> {
    /// The address of one broker.
    pub fn of_broker(listener: &'a Listener, id: usize) -> Self {
        Self {
            listener,
            broker: Some(id),
            any_broker: id,
        }
    }

    /// The address that leads to any of these brokers.
    pub fn bootstrap(listener: &'a Listener, brokers: &[usize]) -> Self {
        Self {
            listener,
            broker: None,
            any_broker: brokers.first().copied().unwrap_or(0),
        }
    }

    /// The name of its own Service and route; `None` for an internal listener.
    pub fn service(self, names: &Names) -> Option<String> {
        let name = format!("{}-{}", names.bootstrap(), self.listener.name);
        match (self.listener.type_, self.broker) {
            (ListenerType::Internal, _) => None,
            (_, None) => Some(name),
            (_, Some(broker)) => Some(format!("{name}-{broker}")),
        }
    }

    /// The settings that only its Service has.
    pub fn service_override(self) -> Option<&'a ServiceOverride> {
        match self.broker {
            Some(id) => Some(&self.listener.broker(id)?.service),
            None => Some(&self.listener.bootstrap.as_ref()?.service),
        }
    }

    /// The entry of its broker in the listener's `brokers`.
    pub fn broker_override(self) -> Option<&'a BrokerOverride> {
        self.listener.broker(self.broker?)
    }

    /// The port on the nodes, if the specification names it.
    pub fn node_port(self) -> Option<i32> {
        let offset = self.broker.map_or(0, |broker| broker as i32 + 1);
        let own = self.service_override().and_then(|it| it.node_port);
        own.or_else(|| Some(self.listener.node_port? + offset))
    }

    /// Whether Kubernetes chooses its node port.
    pub fn awaits_node_port(self) -> bool {
        self.listener.type_ == ListenerType::NodePort && self.node_port().is_none()
    }

    /// Labels or annotations, with the broker's id or the word `bootstrap` in their values.
    pub fn fill(self, specified: &BTreeMap<String, Scalar>) -> BTreeMap<String, String> {
        let broker = self.broker.map(|id| id.to_string());
        let broker = broker.as_deref().unwrap_or("bootstrap");
        let fill = |value: &Scalar| value.to_string().replace(BROKER, broker);
        let filled = specified.iter().map(|(key, it)| (key.clone(), fill(it)));
        filled.collect()
    }

    /// The host, if the specification names it.
    pub fn specified_host(self) -> Option<String> {
        let listener = self.listener;
        let id = self.any_broker;
        let own = listener
            .broker(id)
            .and_then(|it| it.advertised_host.as_ref());
        let template = own.or(listener.advertised_host.as_ref());
        let of_broker = template.map(|it| it.replace(BROKER, &id.to_string()));
        match (self.broker, &listener.bootstrap_host) {
            (Some(_), _) => of_broker,
            (None, Some(host)) => Some(host.clone()),
            // Every node has every node port, so the host of any broker will do.
            (None, None) => of_broker.filter(|_| listener.type_ == ListenerType::NodePort),
        }
    }

    /// Whether clients dial the node of a pod. A broker learns that address when it starts.
    pub fn is_at_node_ip(self) -> bool {
        self.listener.type_ == ListenerType::NodePort && self.specified_host().is_none()
    }
}
