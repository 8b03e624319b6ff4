//! Listeners: their bind addresses, advertised addresses and roles.
//!
//! These are Kafka's rules, which involve six keys. Every listener has a name. A map gives each
//! name a security protocol. Some names belong to the controllers. One of the other listeners
//! carries the traffic between brokers. A client gets the advertised address of the listener that
//! it connected to. Clients cannot connect to an address that means "every interface", so such a
//! listener advertises the name of this machine. Only `0.0.0.0` is refused, as in Kafka.

use std::{collections::BTreeMap, fmt, net::IpAddr};

use crate::{
    problem::{Problem, Warning, place},
    roles,
    security_protocol::SecurityProtocol,
    settings::Settings,
};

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
    /// The listeners for clients. Empty exactly on a controller-only node.
    pub open: Vec<Listener>,
    /// The controller listener, if `listeners` has it.
    pub controller: Option<Listener>,
    /// The name and protocol of the controller listener, even if this node has none.
    pub of_controllers: (String, SecurityProtocol),
    /// The name of the inter-broker listener. Empty on a controller-only node that cannot use it.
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
    /// Reads `host:port`. As in Kafka, `NAME://` may come first, and any host may have brackets.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.split_once("://").map_or(text, |(_, rest)| rest);
        let (host, port) = text.rsplit_once(':')?;
        let bare = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'));
        let host = bare.unwrap_or(host);
        let legal = |c: char| c.is_ascii_alphanumeric() || "-._%:".contains(c);
        let port = port.parse().ok()?;
        host.chars().all(legal).then(|| Self {
            host: host.to_owned(),
            port,
        })
    }

    /// Whether the host is a wildcard address.
    fn is_every_interface(&self) -> bool {
        let ip = self.host.parse::<IpAddr>();
        self.host.is_empty() || ip.is_ok_and(|ip| ip.is_unspecified())
    }

    /// Whether only this machine can reach the address.
    pub fn is_loopback(&self) -> bool {
        let ip = self.host.parse::<IpAddr>();
        self.host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
    }
}

/// The one host that Kafka refuses to advertise.
const UNROUTABLE: &str = "0.0.0.0";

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

    let mut open = Vec::new();
    let mut controller = None;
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
        let is_of_controllers = controllers.contains(name);
        if advertised.is_empty() && bind.host == UNROUTABLE && !is_of_controllers {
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
            advertised: reachable(settings, bind, told.map(|it| &it.1), is_of_controllers),
            protocol: protocol.unwrap_or(SecurityProtocol::Plaintext),
        };
        if is_of_controllers {
            // Kafka also uses the first controller listener.
            controller.get_or_insert(listener);
        } else {
            open.push(listener);
        }
    }
    check_advertised(settings, &bound, &advertised, &controllers, problems);
    if problems.len() == before {
        problems.extend(role_problem(settings, &open, controller.as_ref()));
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

/// A broker needs a listener for clients. As in Kafka, a controller-only node must have none.
fn role_problem(
    settings: &Settings,
    open: &[Listener],
    controller: Option<&Listener>,
) -> Option<Problem> {
    let (what, remedy) = if roles::is_controller_only(settings) {
        (controller.is_none() || !open.is_empty()).then_some((
            "a node with process.roles=controller has a controller listener, and no other",
            "write listeners=CONTROLLER://host:9093, or process.roles=broker,controller",
        ))?
    } else {
        open.is_empty().then_some((
            "there is no listener for clients",
            "add one, for example listeners=PLAINTEXT://127.0.0.1:9092",
        ))?
    };
    Some(settings.problem("listeners", what.to_owned(), remedy))
}

/// The address at which others reach a listener. `told` is its part of `advertised.listeners`.
fn reachable(
    settings: &Settings,
    bind: &Address,
    told: Option<&Address>,
    is_of_controllers: bool,
) -> Address {
    let address = told.unwrap_or(bind);
    if !address.is_every_interface() {
        return address.clone();
    }
    if is_of_controllers && let Some(address) = own_voter_address(settings) {
        return address;
    }
    // The name of the machine does not lead to a listener on loopback.
    let host = if bind.is_loopback() {
        &bind.host
    } else {
        &settings.host_name
    };
    Address {
        host: host.clone(),
        port: address.port,
    }
}

/// The address of this node in `controller.quorum.voters`.
fn own_voter_address(settings: &Settings) -> Option<Address> {
    let is_old = 0 <= settings.number::<i32>("broker.id");
    let me: i32 = settings.number(if is_old { "broker.id" } else { "node.id" });
    let voters = settings.list("controller.quorum.voters");
    let mut voters = voters.filter_map(|voter| voter.split_once('@'));
    let (_, address) = voters.find(|(id, _)| id.parse() == Ok(me))?;
    Address::parse(address).filter(|address| !address.is_every_interface())
}

/// A warning for each controller listener after the first. Kafka opens all of them.
pub(super) fn unopened(settings: &Settings, listeners: &Listeners) -> Vec<Warning> {
    let is_open = |name: &str| {
        let mut all = listeners.open.iter().chain(&listeners.controller);
        all.any(|listener| listener.name == name)
    };
    let written = endpoints(settings, "listeners", &mut Vec::new()).into_iter();
    let warnings = written
        .filter(|(name, _)| !is_open(name))
        .map(|(name, _)| Warning {
            place: place(settings.origin("listeners"), "listeners"),
            what: format!("{name} is not opened, because a node has only one controller listener"),
        });
    warnings.collect()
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

/// The protocol of each listener name.
pub(super) fn protocols(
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
    // As in Kafka, controller listeners need no map while no listener is protected.
    let is_protected = |text: &str| {
        let name = text.split(':').next().unwrap_or_default();
        let protocol = SecurityProtocol::named(&name.to_ascii_uppercase());
        protocol.is_some_and(|protocol| protocol != SecurityProtocol::Plaintext)
    };
    if !settings.is_written(KEY) && !settings.list("listeners").any(is_protected) {
        for name in settings.list("controller.listener.names") {
            let name = name.to_ascii_uppercase();
            protocols.entry(name).or_insert(SecurityProtocol::Plaintext);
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
    controllers: &[String],
    problems: &mut Vec<Problem>,
) {
    const KEY: &str = "advertised.listeners";
    for (name, address) in advertised {
        if address.host == UNROUTABLE {
            problems.push(settings.problem(
                KEY,
                format!("{name}://{address} is not an address that clients can connect to"),
                "use the host name or IP address at which clients reach this machine",
            ));
        }
        if !bound.iter().any(|(other, _)| other == name) && !controllers.contains(name) {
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
    if roles::is_controller_only(settings) {
        let key = if settings.is_written(PROTOCOL) {
            PROTOCOL
        } else {
            NAME
        };
        return Some(settings.text(key).unwrap_or_default().to_ascii_uppercase());
    }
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
    // Kafka takes the listener that has the name of the protocol. A file keeps the released rule:
    // another choice would stop replication during an upgrade.
    let is_variable = matches!(
        settings.origin("listeners"),
        crate::raw::Origin::Variable(_)
    );
    let mut speakers = open.iter().filter(speaks);
    let named = speakers
        .clone()
        .find(|it| is_variable && Some(&*it.name) == protocol);
    let found = named.or_else(|| speakers.next());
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
