//! The listeners of a cluster, their addresses, and the protection of the traffic between brokers.
//! Pure. Brokers read these settings when they start, so they are part of
//! [`Startup`](super::pod_revision::Startup).

use std::collections::BTreeMap;

use odradek_client::Address;
use serde::{Deserialize, Serialize};

use super::names::{CLIENT_PORT, Names};
use crate::crd::{
    cluster::KafkaClusterSpec,
    console::{Console, SchemaRegistry},
    scalar::Scalar,
    security::{Authentication, Authorization, Certificates, Listener, ListenerType},
};

/// The placeholder for a broker's id in host names and annotations.
pub const BROKER: &str = "{broker}";

/// The default port of an ingress controller or a Gateway.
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
    /// The addresses of load balancers, by the name of their Service.
    pub addresses: BTreeMap<String, String>,
    /// The certificates that brokers trust for an identity provider, by the name of the listener.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub provider_authorities: BTreeMap<String, String>,
    /// `None` if the brokers serve no console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<ServedConsole>,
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
            provider_authorities: BTreeMap::new(),
            console: None,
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
        let console = spec.console.as_ref().filter(|it| it.enabled);
        network.console = console.and_then(|it| ServedConsole::choose(it, &network.listeners));
        network
    }

    /// Sets `certificate_secret` of the listeners whose certificate comes from cert-manager or from
    /// an own authority. For a broker these Secrets are like any other.
    pub fn name_certificate_secrets(&mut self, names: &Names, certificates: &Certificates) {
        for listener in &mut self.listeners {
            if listener.certificate_issuer.is_some() {
                listener.certificate_secret = Some(names.issued_certificate(&listener.name));
            } else if listener.is_issued_here() && certificates.authority_secret.is_some() {
                listener.certificate_secret = Some(names.listeners_certificate());
            }
        }
    }

    /// Whether a broker that was started with `running` must restart. Settings of Services, routes
    /// and Certificates, and the addresses of added brokers, need no restart.
    pub fn needs_restart_of(&self, running: &Self) -> bool {
        let for_brokers = |listener: &Listener| Listener {
            bootstrap_host: None,
            source_ranges: Vec::new(),
            service_annotations: BTreeMap::new(),
            certificate_issuer: None,
            ingress_class: None,
            gateways: Vec::new(),
            route_annotations: BTreeMap::new(),
            ..listener.clone()
        };
        let has_moved = |(service, address): (&String, &String)| {
            let earlier = running.addresses.get(service);
            earlier.is_some_and(|earlier| earlier != address)
        };
        let listeners = self.listeners.iter().map(for_brokers);
        self.stage != running.stage
            || self.authorization != running.authorization
            || self.provider_authorities != running.provider_authorities
            || self.console != running.console
            || listeners.ne(running.listeners.iter().map(for_brokers))
            || self.addresses.iter().any(has_moved)
    }

    /// `None` unless other pods may reach the console.
    pub fn public_console(&self) -> Option<&PublicConsole> {
        self.console.as_ref()?.public.as_ref()
    }

    /// The endpoints of all listeners: one for each broker, and one for `bootstrap.servers`.
    pub fn endpoints(&self, brokers: usize) -> impl Iterator<Item = Endpoint<'_>> {
        self.listeners.iter().flat_map(move |listener| {
            let brokers = [None].into_iter().chain((0..brokers).map(Some));
            brokers.map(move |broker| Endpoint { listener, broker })
        })
    }

    /// The address that clients dial. `None` if that is the host name of a pod, or if a load
    /// balancer has no address yet.
    pub fn address(&self, names: &Names, endpoint: Endpoint<'_>) -> Option<Address> {
        let listener = endpoint.listener;
        let host = match (endpoint.specified_host(), listener.type_, endpoint.broker) {
            (Some(host), ..) => host,
            (None, ListenerType::Internal, None) => names.bootstrap_host(),
            (None, ..) => self.addresses.get(&endpoint.service(names)?)?.clone(),
        };
        let port = if listener.type_.is_routed() {
            listener.advertised_port.unwrap_or(ROUTED_PORT)
        } else {
            endpoint.node_port().unwrap_or(listener.port)
        };
        Some(Address::new(host, u16::try_from(port).ok()?))
    }

    /// The endpoints whose load balancers have no address yet.
    pub fn without_address<'a>(
        &'a self,
        names: &'a Names,
        brokers: usize,
    ) -> impl Iterator<Item = Endpoint<'a>> {
        self.endpoints(brokers).filter(|endpoint| {
            endpoint.service(names).is_some() && self.address(names, *endpoint).is_none()
        })
    }
}

/// One address of a listener.
#[derive(Debug, Clone, Copy)]
pub struct Endpoint<'a> {
    /// The listener.
    pub listener: &'a Listener,
    /// The broker behind the address; `None` for `bootstrap.servers`.
    pub broker: Option<usize>,
}

impl Endpoint<'_> {
    /// The name of the Service for clients outside Kubernetes; `None` for an internal listener.
    pub fn service(self, names: &Names) -> Option<String> {
        let name = format!("{}-{}", names.bootstrap(), self.listener.name);
        match (self.listener.type_, self.broker) {
            (ListenerType::Internal, _) => None,
            (_, None) => Some(name),
            (_, Some(broker)) => Some(format!("{name}-{broker}")),
        }
    }

    /// The port on the nodes, if the listener has the type `nodePort`.
    pub fn node_port(self) -> Option<i32> {
        let offset = self.broker.map_or(0, |broker| broker as i32 + 1);
        Some(self.listener.node_port? + offset)
    }

    /// The specified annotations, with the broker's id or the word `bootstrap` in their values.
    pub fn annotations(self, specified: &BTreeMap<String, Scalar>) -> BTreeMap<String, String> {
        let broker = self.broker.map(|id| id.to_string());
        let broker = broker.as_deref().unwrap_or("bootstrap");
        let fill = |value: &Scalar| value.to_string().replace(BROKER, broker);
        let filled = specified.iter().map(|(key, it)| (key.clone(), fill(it)));
        filled.collect()
    }

    /// The host, if the specification names it.
    pub fn specified_host(self) -> Option<String> {
        let listener = self.listener;
        let of_broker = |broker: usize| {
            let template = listener.advertised_host.as_ref()?;
            Some(template.replace(BROKER, &broker.to_string()))
        };
        match (self.broker, &listener.bootstrap_host) {
            (Some(broker), _) => of_broker(broker),
            (None, Some(host)) => Some(host.clone()),
            // Every node has every node port, so the host of any broker will do.
            (None, None) => of_broker(0).filter(|_| listener.type_ == ListenerType::NodePort),
        }
    }
}
