//! The one step from the running listeners towards the wanted ones. Pure.
//!
//! Services, routes, the NetworkPolicy, the status and the Secrets of users are built from a
//! [`Transition`], and never from the specification. Its rules are these:
//!
//! 1. Each address stays while a pod or a template has it, and exists before one gets it.
//! 2. No new client may connect while a broker lacks the wanted login or ACLs.
//! 3. A listener never changes its type in the roll that changes its protection.
//! 4. Clients are told the listeners that most brokers serve.
//!
//! - [`running`]: the input
//! - `protection`: compares two versions of a listener, and chooses the next roll
//! - `claim`: the versions that need one Service
//! - [`entrance`], [`route`]: the Service of one address, and its routes
//! - [`gate`]: one port of the NetworkPolicy
//! - `occupied`: addresses that cannot move
//! - `published`: the listeners that clients are told

mod claim;
pub mod entrance;
pub mod gate;
mod occupied;
mod protection;
mod published;
pub mod route;
pub mod running;

use std::collections::{BTreeMap, BTreeSet};

use self::{
    entrance::Entrance,
    gate::Gate,
    running::{Allocated, Running},
};
use super::{names::Names, network::Network, obstacle::Obstacle};
use crate::{crd::security::ListenerType, credentials::served::Served};

/// The listeners and the brokers that the specification asks for.
#[derive(Debug, Clone, Copy)]
pub struct Wanted<'a> {
    /// The names of the cluster's objects.
    pub names: &'a Names,
    /// The listeners, without the addresses that Kubernetes chooses.
    pub network: &'a Network,
    /// The specified brokers, and those that are being removed.
    pub members: &'a [usize],
    /// Also the brokers of which only a volume is left.
    pub brokers: &'a [usize],
}

/// How a cluster is reached until the next reconciliation.
#[derive(Debug, Clone, PartialEq)]
pub struct Transition {
    /// The listeners for brokers that start now.
    pub roll_to: Network,
    /// The listeners that a broker has, or may return with.
    pub running: Vec<Network>,
    /// The Services of the listeners, with their routes.
    pub entrances: Vec<Entrance>,
    /// The ports of the pods.
    pub gates: Vec<Gate>,
    /// The listeners that clients are told.
    pub served: Served,
    /// The addresses that Kubernetes has chosen.
    pub allocated: Allocated,
    /// The new brokers that get no pod yet. They would start with listeners that are going.
    pub waiting: BTreeSet<usize>,
    /// Whether the roll would enforce ACLs that are not stored yet.
    pub awaits_acls: bool,
    /// Why the brokers keep their listeners.
    pub obstacle: Option<Obstacle>,
    /// Whether the brokers have the wanted listeners, and clients are told so.
    pub is_final: bool,
}

/// Takes the next step.
pub fn next(running: &Running, wanted: Wanted<'_>) -> Transition {
    let exposure = &running.exposure;
    let complete = |it: &Network| exposure.complete(wanted.names, it, wanted.brokers);
    let networks: Vec<_> = running.networks().iter().map(complete).collect();
    let obstacle = occupied::check(running, &networks, wanted);
    let detour = match obstacle {
        Some(_) => networks.first().cloned(),
        None => protection::detour(&networks, wanted.network),
    };
    let roll_to = complete(detour.as_ref().unwrap_or(wanted.network));
    let step = StepInput {
        running,
        networks: &networks,
        roll_to: &roll_to,
        wanted,
    };
    let waiting = step.waiting_brokers(detour.is_some());
    let allocated = step.allocated();
    let served = published::served(&step, &allocated);
    let enforces = |it: &Network| it.authorization.enabled;
    Transition {
        entrances: entrance::all(&step, &waiting),
        gates: gate::all(&step),
        awaits_acls: running.lacks_acls && enforces(&roll_to) && !networks.iter().any(enforces),
        is_final: detour.is_none() && published::is_final(&step, &allocated, &served),
        roll_to,
        running: networks,
        served,
        allocated,
        waiting,
        obstacle,
    }
}

impl Transition {
    /// The running listeners, and then the next ones.
    pub fn networks(&self) -> impl Iterator<Item = &Network> {
        self.running.iter().chain([&self.roll_to])
    }

    /// The ports of Services that only running listeners have, each with the name of its port in
    /// the pods.
    pub fn retiring_ports(&self) -> BTreeMap<i32, String> {
        let newest_last = self.running.iter().rev();
        let mut ports: BTreeMap<_, _> = newest_last
            .flat_map(|network| {
                let listeners = network.listeners.iter();
                listeners.map(|it| (it.port, network.port_name(it)))
            })
            .collect();
        ports.retain(|port, _| self.roll_to.listeners.iter().all(|it| it.port != *port));
        ports
    }
}

/// The input of all parts of a step.
struct StepInput<'a> {
    running: &'a Running,
    /// The networks of `running`, with the addresses that Kubernetes has now.
    networks: &'a [Network],
    roll_to: &'a Network,
    wanted: Wanted<'a>,
}

impl StepInput<'_> {
    /// The running networks, and then the next one.
    fn all(&self) -> impl Iterator<Item = &Network> {
        self.networks.iter().chain([self.roll_to])
    }

    /// The listeners that most ready brokers have. The older ones win a tie, so a canary alone
    /// changes nothing for clients.
    fn prevailing(&self) -> Option<&Network> {
        let votes = |at: usize| {
            let brokers = self.running.brokers().values();
            let brokers = brokers.filter(|it| it.network == at);
            (
                brokers.clone().filter(|it| it.is_ready).count(),
                brokers.count(),
            )
        };
        let at = (0..self.networks.len()).max_by_key(|at| votes(*at))?;
        self.networks.get(at)
    }

    fn waiting_brokers(&self, is_detour: bool) -> BTreeSet<usize> {
        let wanted = self.wanted.network;
        let is_going = |network: &Network| {
            let mut listeners = network.listeners.iter();
            listeners.any(|it| {
                let has_services = it.type_ != ListenerType::Internal;
                let lacks_acls = wanted.authorization.enabled && !network.authorization.enabled;
                has_services && (lacks_acls || wanted.alike(network, it).is_none())
            })
        };
        let must_wait = is_detour || self.networks.iter().any(is_going);
        let brokers = self.wanted.brokers.iter().copied();
        let new = brokers.filter(|id| !self.running.brokers().contains_key(id));
        new.filter(|_| must_wait).collect()
    }

    fn allocated(&self) -> Allocated {
        let earlier = &self.running.exposure.allocated;
        let endpoints = self.roll_to.endpoints(self.wanted.brokers);
        let node_ports = endpoints
            .filter(|it| it.awaits_node_port())
            .filter_map(|it| {
                let name = it.service(self.wanted.names)?;
                let port = self.roll_to.node_ports.get(&name);
                let port = *port.or_else(|| earlier.node_ports.get(&name))?;
                Some((name, port))
            });
        let mut allocated = Allocated {
            node_ports: node_ports.collect(),
            ..Allocated::default()
        };
        if self.all().any(Network::may_use_node_ips) {
            allocated.note_nodes(earlier, self.running.brokers());
        }
        allocated
    }
}
