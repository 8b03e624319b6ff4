//! The Service of one address of a listener. It serves each version of that listener that a broker
//! has or may get, so a pod can start with any of them while no operator runs. Pure.
//!
//! The exception is a node port or a host that two versions share, with different ports in the
//! pods. It follows its broker.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{
    StepInput,
    claim::{Claim, Claims},
    protection::Version,
    route::{self, Route},
    running::{LiveService, Reach},
};
use crate::{
    cluster::model::endpoint::Endpoint,
    crd::security::{Listener, ListenerType},
};

/// One Service of a listener.
#[derive(Debug, Clone, PartialEq)]
pub struct Entrance {
    /// The name of the Service.
    pub name: String,
    /// The broker behind it; `None` for `bootstrap.servers`.
    pub broker: Option<usize>,
    /// Whether that broker is ready. It may be, although its StatefulSet has given it up.
    pub is_in_use: bool,
    /// The version of the listener that gives it its type and its settings.
    pub listener: Listener,
    /// Its ports.
    pub ports: Vec<Port>,
    /// `Some` if the Service exists, and keeps its type and its settings.
    pub hold: Option<Hold>,
    /// The routes that lead to it.
    pub routes: Vec<Route>,
}

/// The changes of a held Service, besides its ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// The wanted source ranges, if they admit no new client.
    pub source_ranges: Option<Vec<String>>,
    /// Whether Kubernetes must choose a node port for brokers to advertise.
    pub needs_node_port: bool,
}

/// One port of a Service.
#[derive(Debug, Clone, PartialEq)]
pub struct Port {
    /// Its number in the Service.
    pub number: i32,
    /// The port in the pods.
    pub target: IntOrString,
    /// Its node port, if that is known.
    pub node_port: Option<i32>,
    /// Whether the specification names that node port. Otherwise another one would do.
    pub is_specified: bool,
    /// Whether a route leads to it.
    pub is_routed: bool,
}

impl Entrance {
    /// Its address in a version of its listener.
    pub fn endpoint<'a>(&self, listener: &'a Listener) -> Endpoint<'a> {
        match self.broker {
            Some(id) => Endpoint::of_broker(listener, id),
            None => Endpoint::bootstrap(listener, &[]),
        }
    }
}

/// The entrances of all brokers but the `waiting` ones.
pub(super) fn all(step: &StepInput<'_>, waiting: &BTreeSet<usize>) -> Vec<Entrance> {
    let brokers = step.running.brokers();
    let prevailing = step.prevailing();
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for network in step.all() {
        let is_next = std::ptr::eq(network, step.roll_to);
        for endpoint in network.endpoints(step.wanted.brokers) {
            let followed = match endpoint.broker.map(|id| (id, brokers.get(&id))) {
                None => prevailing,
                Some((_, Some(broker))) => step.networks.get(broker.network),
                Some((id, None)) if is_next && !waiting.contains(&id) => None,
                Some(_) => continue,
            };
            let listener = endpoint.listener;
            let claim = Claim {
                version: Version { network, listener },
                endpoint,
                is_next,
                is_followed: followed.is_some_and(|it| std::ptr::eq(it, network)),
            };
            if let Some(name) = endpoint.service(step.wanted.names) {
                by_name.entry(name).or_default().push(claim);
            }
        }
    }
    let entrances = by_name.into_iter().filter_map(|(name, all)| {
        let listener = &all.first()?.version.listener.name;
        let wanted = Version::all(step.wanted.network).find(|it| it.listener.name == *listener);
        entrance(step, &Claims { name, all, wanted })
    });
    entrances.collect()
}

fn entrance(step: &StepInput<'_>, claims: &Claims<'_>) -> Option<Entrance> {
    let reach = claims.all.iter().map(|it| Reach::of(it.type_())).max()?;
    let (listener, is_held) =
        claims.settings(|it| it != ListenerType::Internal && Reach::of(it) == reach)?;
    let live = step.running.exposure.services.get(&claims.name);
    let held = live.filter(|it| is_held && reach <= it.reach);
    let keeps_node_ports = match held {
        Some(live) => live.reach != Reach::ClusterIp,
        None => {
            reach != Reach::ClusterIp
                && listener.services.allocate_load_balancer_node_ports != Some(false)
        }
    };
    let slots = slots(step, claims, live, keeps_node_ports);
    let is_dialed = |slot: &Slot<'_>| {
        slot.claims
            .iter()
            .any(|it| it.type_() == ListenerType::NodePort)
    };
    let hold = held.map(|live| Hold {
        source_ranges: claims.wanted.and_then(|it| narrowed(live, it.listener)),
        needs_node_port: slots
            .iter()
            .any(|it| it.node_port.is_none() && is_dialed(it)),
    });
    let broker = claims.all.first()?.endpoint.broker;
    let running = broker.and_then(|id| step.running.brokers().get(&id));
    Some(Entrance {
        name: claims.name.clone(),
        broker,
        is_in_use: running.is_some_and(|it| it.is_ready),
        listener: listener.clone(),
        ports: slots.iter().filter_map(|it| it.port(step)).collect(),
        hold,
        routes: route::all(claims, &step.running.exposure),
    })
}

fn narrowed(live: &LiveService, wanted: &Listener) -> Option<Vec<String>> {
    let ranges = &wanted.source_ranges;
    let is_admitted = |it| live.source_ranges.is_empty() || live.source_ranges.contains(it);
    let is_narrower = !ranges.is_empty() && ranges.iter().all(is_admitted);
    (live.reach == Reach::LoadBalancer && is_narrower).then(|| ranges.clone())
}

/// A port of the Service, with the versions that share it.
struct Slot<'a> {
    number: i32,
    node_port: Option<i32>,
    claims: Vec<Claim<'a>>,
}

/// Clients of a node port never see its number in the Service, so these versions come last, and
/// take a free number.
fn slots<'a>(
    step: &StepInput<'_>,
    claims: &Claims<'a>,
    live: Option<&LiveService>,
    keeps_node_ports: bool,
) -> Vec<Slot<'a>> {
    let mut ordered = claims.all.clone();
    ordered.sort_by_key(|it| (it.type_() == ListenerType::NodePort, !it.is_next));
    let mut slots = Vec::<Slot<'_>>::new();
    for claim in ordered {
        let number = claim.version.listener.port;
        let at_number = slots.iter().position(|it| it.number == number);
        let (node_port, shared) = if claim.type_() != ListenerType::NodePort {
            let present = live.filter(|_| keeps_node_ports);
            (
                present.and_then(|it| it.node_ports.get(&number).copied()),
                at_number,
            )
        } else if let Some(port) = node_port(step, &claims.name, claim, live) {
            // Somebody else may have a port that the Service has lost.
            if !claim.is_next && live.is_some_and(|it| !it.has_node_port(port)) {
                continue;
            }
            let at_port = slots.iter().position(|it| it.node_port == Some(port));
            (
                Some(port),
                at_port.or_else(|| at_number.filter(|at| slots[*at].node_port.is_none())),
            )
        } else {
            (None, at_number)
        };
        let at = shared.unwrap_or_else(|| {
            let mut free = [number].into_iter().chain(node_port.unwrap_or(number)..);
            let free = free.find(|it| slots.iter().all(|slot| slot.number != *it));
            slots.push(Slot {
                number: free.unwrap_or(number),
                node_port: None,
                claims: Vec::new(),
            });
            slots.len() - 1
        });
        slots[at].node_port = slots[at].node_port.or(node_port);
        slots[at].claims.push(claim);
    }
    slots.sort_by_key(|it| it.number);
    slots
}

/// The node port of a version. A missing Service asks for the one that it had.
fn node_port(
    step: &StepInput<'_>,
    name: &str,
    claim: Claim<'_>,
    live: Option<&LiveService>,
) -> Option<i32> {
    let is_free = |port: &i32| {
        let mut endpoints = step.roll_to.endpoints(step.wanted.members);
        live.is_none() && endpoints.all(|it| it.node_port() != Some(*port))
    };
    let last = step.running.exposure.allocated.node_ports.get(name);
    let own = claim
        .version
        .network
        .node_port(step.wanted.names, claim.endpoint);
    own.or_else(|| last.copied().filter(is_free))
}

impl Slot<'_> {
    /// A target by name leads only to pods with that protection. The number leads to all versions.
    fn port(&self, step: &StepInput<'_>) -> Option<Port> {
        let followed = self.claims.iter().min_by_key(|it| !it.is_followed)?.version;
        let name = |it: Version<'_>| it.network.port_name(it.listener);
        let is_at_port = |it: &Version<'_>| it.pod_port() == followed.pod_port();
        let mut versions = self.claims.iter().map(|it| it.version).filter(is_at_port);
        let mut neighbours = step.all().flat_map(Version::all).filter(is_at_port);
        let target = if versions.any(|it| name(it) != name(followed))
            && neighbours.all(|it| it.listener.name == followed.listener.name)
        {
            IntOrString::Int(followed.pod_port())
        } else {
            IntOrString::String(name(followed))
        };
        let mut claims = self.claims.iter();
        Some(Port {
            number: self.number,
            target,
            node_port: self.node_port,
            is_specified: claims.any(|it| it.is_next && it.endpoint.node_port().is_some()),
            is_routed: self.claims.iter().any(|it| it.type_().is_routed()),
        })
    }
}
