//! Listeners: their bind addresses, advertised addresses and roles.
//!
//! These are Kafka's rules, which involve six keys. Every listener has a name. A map gives each
//! name a security protocol. Some names belong to the controllers. One of the other listeners
//! carries the traffic between brokers. A client gets the advertised address of the listener that
//! it connected to. Clients cannot connect to an address that means "every interface", so such a
//! listener also needs an advertised address.

use std::{collections::BTreeMap, fmt};

use super::{problem::Problem, security_protocol::SecurityProtocol, settings::Settings};

/// The keys that add and remove listeners while the broker runs. Each broker has its own values.
pub(crate) const DYNAMIC_KEYS: [&str; 3] = [
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
];

/// A host and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// A name, an IPv4 or an IPv6 address (without brackets); empty for every interface.
    pub host: String,
    /// `0` for any free port.
    pub port: u16,
}

impl fmt::Display for Address {
    /// `host:port`, with brackets around IPv6, as it is written in a configuration.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// One listener for clients and brokers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener {
    /// Its name, in capitals.
    pub name: String,
    /// Where it listens.
    pub bind: Address,
    /// The address that clients connect to. Port `0` stands for the port that was bound.
    pub advertised: Address,
    /// How it is protected.
    pub protocol: SecurityProtocol,
}

impl Listener {
    /// The advertised address, with port `0` replaced by `bound_port`.
    pub fn advertised_on(&self, bound_port: u16) -> Address {
        let port = if self.advertised.port == 0 {
            bound_port
        } else {
            self.advertised.port
        };
        Address {
            host: self.advertised.host.clone(),
            port,
        }
    }
}

/// The listeners of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listeners {
    /// The listeners for clients. Never empty.
    pub open: Vec<Listener>,
    /// The controller listener, if `listeners` has it.
    pub controller: Option<Listener>,
    /// The name and protocol of the controller listener, even if this node has none.
    pub of_controllers: (String, SecurityProtocol),
    /// The name of the inter-broker listener.
    pub inter_broker: String,
}

impl Listeners {
    /// Whether the listener with this name is for clients, and not for controllers. This
    /// includes the listeners that were added while the broker runs.
    pub fn is_for_clients(&self, name: &str) -> bool {
        self.controller.as_ref().is_none_or(|it| it.name != name)
    }

    /// Whether `other` has the same controller listener and inter-broker listener.
    pub(super) fn is_same_for_peers(&self, other: &Self) -> bool {
        let mut of_brokers = self.open.iter().filter(|it| it.name == self.inter_broker);
        self.controller == other.controller
            && self.of_controllers == other.of_controllers
            && self.inter_broker == other.inter_broker
            && of_brokers.all(|it| other.open.contains(it))
    }
}

impl Address {
    /// Reads `host:port` or `[ipv6]:port`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let bare = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'));
        let legal = |c: char| c.is_ascii_alphanumeric() || "-._%:".contains(c);
        let host = match bare {
            Some(host) if host.contains(':') => host,
            None if !host.contains(':') => host,
            _ => return None,
        };
        let port = port.parse().ok()?;
        host.chars().all(legal).then(|| Self {
            host: host.to_owned(),
            port,
        })
    }

    /// Whether the host is a wildcard address.
    fn is_every_interface(&self) -> bool {
        matches!(
            self.host.as_str(),
            "" | "0.0.0.0" | "::" | "0:0:0:0:0:0:0:0"
        )
    }
}

/// Applies the rules. `None` exactly when a problem was added.
pub(super) fn resolve(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Listeners> {
    let before = problems.len();
    let bound = endpoints(settings, "listeners", problems);
    let advertised = endpoints(settings, "advertised.listeners", problems);
    let controllers: Vec<_> = settings
        .list("controller.listener.names")
        .map(str::to_ascii_uppercase)
        .collect();
    let protocols = protocols(settings, problems);
    check_ports(settings, &bound, problems);

    let (mut open, mut controller) = (Vec::new(), None);
    for (name, bind) in &bound {
        let protocol = protocols.get(name).copied();
        if protocol.is_none() {
            problems.push(settings.problem(
                "listeners",
                format!("the listener {name} has no security protocol"),
                &format!("add {name}:PLAINTEXT to listener.security.protocol.map"),
            ));
        }
        let told = advertised.iter().find(|(other, _)| other == name);
        if told.is_none() && bind.is_every_interface() {
            problems.push(settings.problem(
                "listeners",
                format!("{name}://{bind} listens on every interface and has no advertised address"),
                &format!(
                    "add advertised.listeners={name}://<host clients use>:{}",
                    bind.port
                ),
            ));
        }
        let listener = Listener {
            name: name.clone(),
            bind: bind.clone(),
            advertised: told.map_or(bind, |(_, address)| address).clone(),
            protocol: protocol.unwrap_or(SecurityProtocol::Plaintext),
        };
        if controllers.contains(name) {
            // Kafka also uses the first controller listener.
            controller.get_or_insert(listener);
        } else {
            open.push(listener);
        }
    }
    check_advertised(settings, &bound, &advertised, problems);
    if open.is_empty() && problems.len() == before {
        problems.push(settings.problem(
            "listeners",
            "there is no listener for clients".to_owned(),
            "add one, for example listeners=PLAINTEXT://127.0.0.1:9092",
        ));
    }
    if problems.len() > before {
        return None;
    }
    let inter_broker = inter_broker(settings, &open, problems);
    let of_controllers = controller.as_ref().map_or_else(
        || elsewhere(&controllers, &protocols),
        |listener| (listener.name.clone(), listener.protocol),
    );
    (problems.len() == before).then_some(Listeners {
        open,
        controller,
        of_controllers,
        inter_broker: inter_broker?,
    })
}

/// The name and protocol of the controller listener on other nodes.
fn elsewhere(
    controllers: &[String],
    protocols: &BTreeMap<String, SecurityProtocol>,
) -> (String, SecurityProtocol) {
    let name = controllers.first().cloned().unwrap_or_default();
    let protocol = protocols.get(&name).copied();
    (name, protocol.unwrap_or(SecurityProtocol::Plaintext))
}

/// Reads a list of `NAME://host:port`.
fn endpoints(
    settings: &Settings,
    key: &str,
    problems: &mut Vec<Problem>,
) -> Vec<(String, Address)> {
    let mut found: Vec<(String, Address)> = Vec::new();
    for text in settings.list(key) {
        let parsed = text.split_once("://").and_then(|(name, address)| {
            let name = name.to_ascii_uppercase();
            (!name.is_empty()).then_some((name, Address::parse(address)?))
        });
        let Some((name, address)) = parsed else {
            problems.push(settings.problem(
                key,
                format!("\"{text}\" is not a listener"),
                "write it as NAME://host:port, for example PLAINTEXT://127.0.0.1:9092",
            ));
            continue;
        };
        if found.iter().any(|(other, _)| *other == name) {
            problems.push(settings.problem(
                key,
                format!("the listener name {name} is listed twice"),
                "give each listener its own name and map it in listener.security.protocol.map",
            ));
        }
        found.push((name, address));
    }
    found
}

fn protocols(
    settings: &Settings,
    problems: &mut Vec<Problem>,
) -> BTreeMap<String, SecurityProtocol> {
    const KEY: &str = "listener.security.protocol.map";
    let mut protocols = BTreeMap::new();
    for text in settings.list(KEY) {
        let mapped = text.split_once(':').and_then(|(name, protocol)| {
            let protocol = SecurityProtocol::named(&protocol.trim().to_ascii_uppercase())?;
            let name = name.trim().to_ascii_uppercase();
            (!name.is_empty()).then_some((name, protocol))
        });
        match mapped {
            Some((name, protocol)) => drop(protocols.insert(name, protocol)),
            None => problems.push(settings.problem(
                KEY,
                format!("\"{text}\" does not map a listener name to a security protocol"),
                "write it as NAME:PROTOCOL with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
            )),
        }
    }
    protocols
}

/// Two listeners may share a port only when one is an IPv4 and one an IPv6 address, as in Kafka.
fn check_ports(settings: &Settings, bound: &[(String, Address)], problems: &mut Vec<Problem>) {
    for (index, (name, address)) in bound.iter().enumerate() {
        let rival = bound.iter().take(index).find(|(_, other)| {
            other.port == address.port
                && other.port != 0
                && other.host.contains(':') == address.host.contains(':')
        });
        if let Some((other, _)) = rival {
            problems.push(settings.problem(
                "listeners",
                format!("{other} and {name} both use port {}", address.port),
                "give each listener a port of its own",
            ));
        }
    }
}

fn check_advertised(
    settings: &Settings,
    bound: &[(String, Address)],
    advertised: &[(String, Address)],
    problems: &mut Vec<Problem>,
) {
    const KEY: &str = "advertised.listeners";
    for (name, address) in advertised {
        if address.is_every_interface() {
            problems.push(settings.problem(
                KEY,
                format!("{name}://{address} is not an address that clients can connect to"),
                "use the host name or IP address at which clients reach this machine",
            ));
        }
        if !bound.iter().any(|(other, _)| other == name) {
            problems.push(settings.problem(
                KEY,
                format!("there is no listener named {name}"),
                &format!("add {name}://host:port to listeners, or remove it from {KEY}"),
            ));
        }
    }
}

fn inter_broker(
    settings: &Settings,
    open: &[Listener],
    problems: &mut Vec<Problem>,
) -> Option<String> {
    const NAME: &str = "inter.broker.listener.name";
    const PROTOCOL: &str = "security.inter.broker.protocol";
    if let Some(name) = settings.text(NAME).map(str::to_ascii_uppercase) {
        if settings.is_written(PROTOCOL) {
            problems.push(settings.problem(
                PROTOCOL,
                format!("it cannot be set together with {NAME}"),
                "keep only one of the two",
            ));
        }
        if open.iter().all(|listener| listener.name != name) {
            problems.push(settings.problem(
                NAME,
                format!("{name} is not a listener of this broker"),
                "use a name that is in listeners and not in controller.listener.names",
            ));
        }
        return Some(name);
    }
    let protocol = settings.text(PROTOCOL);
    let speaks = |listener: &&Listener| Some(listener.protocol.name()) == protocol;
    let found = open.iter().find(speaks);
    if found.is_none() {
        problems.push(settings.problem(
            PROTOCOL,
            format!(
                "no listener uses the protocol {}",
                protocol.unwrap_or_default()
            ),
            &format!("set {NAME} to the listener for connections between brokers"),
        ));
    }
    found.map(|listener| listener.name.clone())
}
