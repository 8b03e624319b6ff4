//! The listeners that the status and the Secrets of users name. Pure.

use std::collections::BTreeSet;

use odradek_client::Address;

use super::{StepInput, running::Allocated};
use crate::{
    cluster::model::{endpoint::Endpoint, network::Network},
    crd::security::{Authentication, Listener},
    credentials::served::{Served, ServedListener},
};

/// The most nodes in a `bootstrap.servers`.
const BOOTSTRAP_NODES_MAX: usize = 3;

pub(super) fn served(step: &StepInput<'_>, allocated: &Allocated) -> Served {
    let wanted = step.wanted.network;
    let enforces = |it: &Network| it.authorization.enabled;
    let mut all = step.all().chain([wanted]).flat_map(|it| &it.listeners);
    let prevailing = step.prevailing();
    Served {
        listeners: prevailing.map_or_default(|it| listeners(step, allocated, it)),
        all_enforce_acls: match step.networks {
            [] => enforces(wanted),
            networks => networks.iter().all(enforces),
        },
        any_enforces_acls: step.networks.iter().any(enforces),
        has_open_listener: all.any(|it| it.authentication == Authentication::None),
    }
}

/// Whether no broker has other listeners than the next ones, and clients are told these.
pub(super) fn is_final(step: &StepInput<'_>, allocated: &Allocated, served: &Served) -> bool {
    let next = listeners(step, allocated, step.roll_to);
    let told = |it: &ServedListener| (it.listener.name.clone(), it.bootstrap_servers.clone());
    step.networks.is_empty()
        || step
            .networks
            .iter()
            .all(|it| step.roll_to.has_listeners_of(it))
            && served.listeners.iter().map(told).eq(next.iter().map(told))
}

fn listeners(
    step: &StepInput<'_>,
    allocated: &Allocated,
    network: &Network,
) -> Vec<ServedListener> {
    let shared = step.wanted.names.listeners_certificate();
    let served = |listener: &Listener| {
        let mut all = step.all().chain([step.wanted.network]);
        let has_it = |it: &Network| {
            let other = it.listener(&listener.name);
            other.is_some_and(|other| is_same_for_clients(listener, other))
        };
        let mut specified = listener.clone();
        // The Secret of an own CA is not a listener's own.
        specified.certificate_secret.take_if(|it| *it == shared);
        ServedListener {
            listener: specified,
            bootstrap_servers: bootstrap_servers(step, allocated, network, listener),
            is_settled: all.all(has_it),
        }
    };
    network.listeners.iter().map(served).collect()
}

fn is_same_for_clients(one: &Listener, other: &Listener) -> bool {
    let address = |it: &Listener| (it.type_, it.port, it.node_port);
    let login = |it: &Listener| (it.tls, it.authentication, it.trusts_cluster_authority());
    address(one) == address(other) && login(one) == login(other)
}

fn bootstrap_servers(
    step: &StepInput<'_>,
    allocated: &Allocated,
    network: &Network,
    listener: &Listener,
) -> Option<String> {
    let names = step.wanted.names;
    let endpoint = Endpoint::bootstrap(listener, step.wanted.members);
    if !endpoint.is_at_node_ip() {
        return Some(network.address(names, endpoint)?.to_string());
    }
    let port = network.port(names, endpoint)?;
    let nodes = BTreeSet::from_iter(allocated.nodes()).into_iter();
    let servers = nodes.map(|it| Address::new(it.as_str(), port).to_string());
    let servers: Vec<_> = servers.take(BOOTSTRAP_NODES_MAX).collect();
    (!servers.is_empty()).then(|| servers.join(","))
}
