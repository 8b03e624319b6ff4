//! The listeners of a cluster, their addresses, and the protection of the traffic between brokers.
//! Pure. Brokers read these settings when they start, so they are part of
//! [`Startup`](super::pod_revision::Startup).

use std::{collections::BTreeMap, mem::take};

use odradek_client::Address;
use serde::{Deserialize, Serialize};

use super::{
    endpoint::Endpoint,
    names::{ADMIN_PORT, CLIENT_PORT, CONTROLLER_PORT, Names, OTHER_CONTROLLER_PORT},
};
use crate::crd::{
    cluster::KafkaClusterSpec,
    console::{Console, SchemaRegistry},
    security::{Authentication, Authorization, Certificates, Listener, ListenerType},
    services::ServiceOptions,
};

/// A listener whose port the brokers use themselves has this much higher a port in the pods.
const TAKEN_PORT_OFFSET: i32 = 10_000;

/// The default port of an ingress controller, a Gateway or a router.
const ROUTED_PORT: i32 = 443;

/// How much brokers use TLS among themselves. Brokers of neighbouring stages can work together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TlsStage {
    /// Brokers accept and use only plaintext.
    Off,
    /// Brokers accept both, and use plaintext.
    Accepted,
    /// Brokers accept both, and use TLS.
    Used,
    /// Brokers accept and use only TLS.
    Required,
}

/// How brokers are reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Network {
    /// TLS between brokers.
    pub stage: TlsStage,
    /// The listeners for clients; never empty.
    pub listeners: Vec<Listener>,
    /// Whether ACLs are enforced.
    pub authorization: Authorization,
    /// The addresses of load balancers and Routes, by the name of their Service.
    pub addresses: BTreeMap<String, String>,
    /// The node ports that Kubernetes has chosen, by the name of their Service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_ports: BTreeMap<String, i32>,
    /// The brokers of the cluster, if a listener has settings for single brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brokers: Option<Vec<usize>>,
    /// Whether the quorum has [`OTHER_CONTROLLER_PORT`]. This never changes in a cluster's life.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_controller_port: bool,
    /// The certificates that brokers trust for an identity provider, by the name of the listener.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub provider_authorities: BTreeMap<String, String>,
    /// `None` if the brokers serve no console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<ServedConsole>,
    /// Whether listeners check the certificates of KafkaUsers against the operator's CRLs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revocation: bool,
}

/// A web console that has a listener.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServedConsole {
    /// The name of the listener to which it connects.
    pub listener: String,
    /// Whether it refuses all changes.
    pub read_only: bool,
    /// `spec.console.schemaRegistry`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_registry: Option<SchemaRegistry>,
    /// `None` if it listens only on loopback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<PublicConsole>,
}

/// A web console behind an Ingress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicConsole {
    /// `spec.console.publicUrl`.
    pub url: String,
    /// Whether its listener has no login.
    pub anonymous: bool,
}

impl ServedConsole {
    /// `None` if no listener fits. The console cannot show the certificate of a person, and pods
    /// do not always reach external addresses.
    fn choose(console: &Console, listeners: &[Listener]) -> Option<Self> {
        let fitting = listeners.iter().filter(|it| {
            let is_wanted = console
                .listener
                .as_ref()
                .is_none_or(|name| *name == it.name);
            is_wanted && it.authentication != Authentication::Tls
        });
        let chosen = fitting.min_by_key(|it| {
            (
                it.type_ != ListenerType::Internal,
                it.authentication == Authentication::None,
            )
        })?;
        // During a migration to TLS the only listener has no login, so the console stays private.
        let anonymous = chosen.authentication == Authentication::None;
        let may_be_public = !anonymous || console.anonymous == Some(true);
        let url = console.public_url.clone().filter(|_| may_be_public);
        Some(Self {
            public: url.map(|url| PublicConsole { url, anonymous }),
            listener: chosen.name.clone(),
            read_only: console.read_only,
            schema_registry: console.schema_registry.clone(),
        })
    }
}

impl Default for Network {
    /// One listener for clients and brokers, without any protection.
    fn default() -> Self {
        let listener = Listener {
            name: "plaintext".to_owned(),
            port: CLIENT_PORT.into(),
            ..Listener::default()
        };
        Self {
            stage: TlsStage::Off,
            listeners: vec![listener],
            authorization: Authorization::default(),
            addresses: BTreeMap::new(),
            node_ports: BTreeMap::new(),
            brokers: None,
            has_other_controller_port: false,
            provider_authorities: BTreeMap::new(),
            console: None,
            revocation: false,
        }
    }
}

impl Network {
    /// The settings of a specification at one stage. Listeners and authorization wait for the last
    /// stage: until then brokers may need the default listener, and are anonymous there.
    pub fn new(spec: &KafkaClusterSpec, stage: TlsStage) -> Self {
        let mut network = Self {
            stage,
            ..Self::default()
        };
        if stage == TlsStage::Required {
            network.authorization = spec.authorization.clone();
            if !spec.listeners.is_empty() {
                network.listeners.clone_from(&spec.listeners);
            }
        }
        network.revocation = spec.certificates.revocation != Some(false)
            && network.listeners.iter().any(Listener::may_revoke);
        let is_taken = |port: u16| spec.listeners.iter().any(|it| it.port == i32::from(port));
        network.has_other_controller_port =
            is_taken(CONTROLLER_PORT) && !is_taken(OTHER_CONTROLLER_PORT);
        let console = spec.console.as_ref().filter(|it| it.enabled);
        network.console = console.and_then(|it| ServedConsole::choose(it, &network.listeners));
        network
    }

    /// Sets `certificate_secret` of the listeners whose certificate comes from cert-manager or from
    /// an own CA. For a broker these Secrets are like any other.
    pub fn name_certificate_secrets(&mut self, names: &Names, certificates: &Certificates) {
        for listener in &mut self.listeners {
            if listener.certificate_issuer.is_some() {
                listener.certificate_secret = Some(names.issued_certificate(&listener.name));
            } else if listener.is_issued_here() && certificates.authority_secret.is_some() {
                listener.certificate_secret = Some(names.listeners_certificate());
            }
        }
    }

    /// Whether a broker that was started with `running` must restart. The order of the listeners,
    /// and the addresses of added brokers, need no restart.
    pub fn needs_restart_of(&self, running: &Self) -> bool {
        self.stage != running.stage
            || self.provider_authorities != running.provider_authorities
            || self.console != running.console
            || self.revocation != running.revocation
            || self.has_other_controller_port != running.has_other_controller_port
            || has_changed_entry(&self.addresses, &running.addresses)
            || has_changed_entry(&self.node_ports, &running.node_ports)
            || !self.has_listeners_of(running)
    }

    /// Whether brokers cannot tell the listeners and the authorization of both apart.
    pub fn has_listeners_of(&self, other: &Self) -> bool {
        let mut listeners = other.listeners.iter();
        self.authorization == other.authorization
            && self.listeners.len() == other.listeners.len()
            && listeners.all(|it| self.alike(other, it).is_some())
    }

    /// The listener with this name.
    pub fn listener(&self, name: &str) -> Option<&Listener> {
        self.listeners.iter().find(|it| it.name == name)
    }

    /// The own version of a listener of `other`, if it differs only in settings of Services, routes
    /// and Certificates.
    pub fn alike(&self, other: &Self, listener: &Listener) -> Option<&Listener> {
        let for_brokers = |listener: &Listener| Listener {
            bootstrap_host: None,
            source_ranges: Vec::new(),
            service_annotations: BTreeMap::new(),
            certificate_issuer: None,
            ingress_class: None,
            gateways: Vec::new(),
            route_annotations: BTreeMap::new(),
            labels: BTreeMap::new(),
            network_policy_peers: Vec::new(),
            services: ServiceOptions::default(),
            bootstrap: None,
            brokers: Vec::new(),
            ..listener.clone()
        };
        let own = self.listener(&listener.name)?;
        let is_alike = own == listener
            || for_brokers(own) == for_brokers(listener)
                && !self.moves_a_broker(own, other, listener);
        is_alike.then_some(own)
    }

    /// Takes the addresses of the brokers that were added since from `newer`.
    pub fn add_brokers_of(&mut self, newer: &Self) {
        self.addresses = newer
            .addresses
            .clone()
            .into_iter()
            .chain(take(&mut self.addresses))
            .collect();
        self.node_ports = newer
            .node_ports
            .clone()
            .into_iter()
            .chain(take(&mut self.node_ports))
            .collect();
        let Some(known) = &mut self.brokers else {
            return;
        };
        for &id in newer.brokers.iter().flatten() {
            if known.contains(&id) {
                continue;
            }
            known.push(id);
            for listener in &mut self.listeners {
                let same = newer.listeners.iter().filter(|it| it.name == listener.name);
                let entry = same
                    .flat_map(|it| &it.brokers)
                    .find(|it| it.broker == id as i32);
                if let Some(entry) = entry {
                    listener.brokers.retain(|it| it.broker != entry.broker);
                    listener.brokers.push(entry.clone());
                }
            }
        }
    }

    /// Whether an entry of `brokers` gives another address to a broker that both networks have.
    fn moves_a_broker(&self, new: &Listener, running: &Self, old: &Listener) -> bool {
        let address = |listener, id| {
            let endpoint = Endpoint::of_broker(listener, id);
            let port = endpoint.broker_override().and_then(|it| it.advertised_port);
            (
                endpoint.specified_host(),
                port.or_else(|| endpoint.node_port()),
            )
        };
        let known = || self.brokers.iter().chain(&running.brokers);
        let mut common = known()
            .flatten()
            .filter(|id| known().all(|it| it.contains(id)));
        common.any(|&id| address(new, id) != address(old, id))
    }

    /// The port of the metadata quorum.
    pub fn controller_port(&self) -> u16 {
        if self.has_other_controller_port {
            OTHER_CONTROLLER_PORT
        } else {
            CONTROLLER_PORT
        }
    }

    /// The port of a listener for clients in the pods. Its Services always have `listener.port`.
    pub fn pod_port(&self, listener: &Listener) -> i32 {
        let taken = [self.controller_port(), ADMIN_PORT].map(i32::from);
        if taken.contains(&listener.port) {
            listener.port + TAKEN_PORT_OFFSET
        } else {
            listener.port
        }
    }

    /// The name of that port. It contains the protection, so a Service that names it never leads to
    /// a pod on which the same port is open to everybody.
    pub fn port_name(&self, listener: &Listener) -> String {
        Self::name_of_port(listener, self.pod_port(listener))
    }

    /// The same for any `port`, such as that of the controllers.
    pub fn name_of_port(listener: &Listener, port: i32) -> String {
        let protection = match (listener.authentication, listener.tls) {
            (Authentication::None, false) => "plain",
            (Authentication::None, true) => "tls",
            (Authentication::Scram, false) => "scram",
            (Authentication::Scram, true) => "scram-tls",
            (Authentication::Oauth, false) => "oauth",
            (Authentication::Oauth, true) => "oauth-tls",
            (Authentication::Tls, _) => "mtls",
        };
        format!("{protection}-{port}")
    }

    /// The node port that an endpoint has. `None` until Kubernetes has chosen it.
    pub fn node_port(&self, names: &Names, endpoint: Endpoint<'_>) -> Option<i32> {
        if !endpoint.awaits_node_port() {
            return endpoint.node_port();
        }
        self.node_ports.get(&endpoint.service(names)?).copied()
    }

    /// `None` unless other pods may reach the console.
    pub fn public_console(&self) -> Option<&PublicConsole> {
        self.console.as_ref()?.public.as_ref()
    }

    /// The endpoints of all listeners: one for each broker, and one for `bootstrap.servers`.
    pub fn endpoints<'a>(&'a self, brokers: &'a [usize]) -> impl Iterator<Item = Endpoint<'a>> {
        self.listeners.iter().flat_map(move |listener| {
            let single = brokers
                .iter()
                .map(move |id| Endpoint::of_broker(listener, *id));
            [Endpoint::bootstrap(listener, brokers)]
                .into_iter()
                .chain(single)
        })
    }

    /// The host that clients dial. `None` if that is a pod or its node, or if a load balancer or a
    /// Route has no address yet.
    pub fn host(&self, names: &Names, endpoint: Endpoint<'_>) -> Option<String> {
        endpoint
            .specified_host()
            .or_else(|| match endpoint.service(names) {
                None => endpoint.broker.is_none().then(|| names.bootstrap_host()),
                Some(service) if endpoint.listener.type_ == ListenerType::ClusterIp => {
                    Some(format!("{service}.{}.svc", names.namespace()))
                }
                // During a rollout, the map may have the address of the listener's next type.
                Some(_) if endpoint.listener.type_ == ListenerType::NodePort => None,
                Some(service) => self.addresses.get(&service).cloned(),
            })
    }

    /// The port that clients dial. `None` until Kubernetes has chosen a node port.
    pub fn port(&self, names: &Names, endpoint: Endpoint<'_>) -> Option<u16> {
        let listener = endpoint.listener;
        let own = endpoint.broker_override().and_then(|it| it.advertised_port);
        let port = match (own.or_else(|| endpoint.node_port()), listener.type_) {
            (Some(port), _) => port,
            (None, ListenerType::NodePort) => self.node_port(names, endpoint)?,
            (None, ListenerType::Internal) if endpoint.broker.is_some() => self.pod_port(listener),
            (None, type_) if type_.is_routed() => listener.advertised_port.unwrap_or(ROUTED_PORT),
            (None, _) => listener.port,
        };
        u16::try_from(port).ok()
    }

    /// Both [`Self::host`] and [`Self::port`].
    pub fn address(&self, names: &Names, endpoint: Endpoint<'_>) -> Option<Address> {
        Some(Address::new(
            self.host(names, endpoint)?,
            self.port(names, endpoint)?,
        ))
    }

    /// The endpoints that wait for the address of a load balancer, a Route or a node port.
    pub fn without_address<'a>(
        &'a self,
        names: &'a Names,
        brokers: &'a [usize],
    ) -> impl Iterator<Item = Endpoint<'a>> {
        self.endpoints(brokers).filter(|&endpoint| {
            let needs_host = endpoint.service(names).is_some() && !endpoint.is_at_node_ip();
            needs_host && self.host(names, endpoint).is_none()
                || self.port(names, endpoint).is_none()
        })
    }

    /// Whether a broker may advertise the IP address of its node.
    pub fn may_use_node_ips(&self) -> bool {
        let mut listeners = self.listeners.iter();
        listeners.any(|it| it.type_ == ListenerType::NodePort && it.advertised_host.is_none())
    }
}

/// Whether a key of both maps has two values.
fn has_changed_entry<T: PartialEq>(new: &BTreeMap<String, T>, old: &BTreeMap<String, T>) -> bool {
    new.iter()
        .any(|(key, value)| old.get(key).is_some_and(|it| it != value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_settings_get_the_address_of_an_added_broker_and_keep_their_own() {
        let with_ports = |ports: &[(&str, i32)]| Network {
            node_ports: ports.iter().map(|it| (it.0.to_owned(), it.1)).collect(),
            ..Network::default()
        };
        let mut stable = with_ports(&[("out-0", 30_000)]);
        stable.add_brokers_of(&with_ports(&[("out-0", 31_000), ("out-1", 31_001)]));
        assert_eq!(stable, with_ports(&[("out-0", 30_000), ("out-1", 31_001)]));
    }
}
