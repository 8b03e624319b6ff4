//! Finds an address that would have to be in two places during a roll. Pure.

use std::collections::BTreeMap;

use super::{Wanted, running::Running};
use crate::cluster::model::{endpoint::Endpoint, network::Network, obstacle::Obstacle};

/// Refuses a node port that another Service has, and a host that leads elsewhere through another
/// Service. A broker advertises its address until it restarts.
pub(super) fn check(
    running: &Running,
    networks: &[Network],
    wanted: Wanted<'_>,
) -> Option<Obstacle> {
    let names = wanted.names;
    // Each address with its Service, and with the port of a pod if two Services may share it.
    let claim = |network: &Network, endpoint: Endpoint<'_>| {
        let service = endpoint.service(names)?;
        if let Some(port) = network.node_port(names, endpoint) {
            return Some((format!("the node port {port}"), (service, None)));
        }
        let listener = endpoint.listener;
        let host = network
            .host(names, endpoint)
            .filter(|_| listener.type_.is_routed())?;
        let end = (endpoint.broker, network.pod_port(listener));
        Some((format!("the host {host}"), (service, Some(end))))
    };
    let endpoints = wanted.network.endpoints(wanted.members);
    let needed: BTreeMap<_, _> = endpoints
        .filter_map(|it| claim(wanted.network, it))
        .collect();
    let started = Vec::from_iter(running.brokers().keys().copied());
    let mut held = networks.iter().flat_map(|network| {
        let endpoints = network.endpoints(&started);
        endpoints.filter_map(move |it| claim(network, it))
    });
    held.find_map(|(address, (holder, old_end))| {
        let (service, end) = needed.get(&address)?;
        if *service == holder || end.is_some() && *end == old_end {
            return None;
        }
        let message = format!(
            "the Service {service} cannot get {address} while the Service {holder} has it: first \
             move the listener to hosts or ports that are free"
        );
        Some(Obstacle::permanent("UnsafeListenerChange", message))
    })
}
