//! The routes to one Service: a way from each host that a broker has or may get. Pure.
//!
//! An Ingress has all hosts, because a controller may refuse a host in two of them. A Gateway or a
//! router accepts a route as a whole, so each further host gets a route of its own.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    claim::{Claim, Claims},
    running::Exposure,
};
use crate::crd::security::{Listener, ListenerType};

/// An Ingress, a TLSRoute or an OpenShift Route.
#[derive(Debug, Clone, PartialEq)]
pub struct Route {
    /// Its name. Outside a change of hosts, that is the name of its Service.
    pub name: String,
    /// The version of the listener that gives it its kind and its settings.
    pub listener: Listener,
    /// Its hosts, each with the port of the Service. Empty if OpenShift chooses the host.
    pub hosts: BTreeMap<String, i32>,
    /// Whether an existing route keeps its settings, and changes only its hosts and ports.
    pub is_held: bool,
}

pub(super) fn all(claims: &Claims<'_>, exposure: &Exposure) -> Vec<Route> {
    let types: BTreeSet<_> = claims.all.iter().map(Claim::type_).collect();
    let routed = types.into_iter().filter(|it| it.is_routed());
    let routes = routed.filter_map(|it| of_type(claims, it, exposure));
    routes.flatten().collect()
}

fn of_type(claims: &Claims<'_>, type_: ListenerType, exposure: &Exposure) -> Option<Vec<Route>> {
    let (listener, is_held) = claims.settings(|it| it == type_)?;
    let route = |name, hosts| Route {
        name,
        listener: listener.clone(),
        hosts,
        is_held,
    };
    let service = &claims.name;
    let mut versions = Vec::from_iter(claims.all.iter().filter(|it| it.type_() == type_));
    versions.sort_by_key(|it| (it.is_followed, it.is_next));
    let hosts = versions
        .iter()
        .map(|it| (it.endpoint.specified_host(), it.version.listener.port));
    let is_generated = type_ == ListenerType::Route && hosts.clone().any(|it| it.0.is_none());
    let mut hosts: BTreeMap<_, _> = hosts
        .filter_map(|(host, port)| Some((host?, port)))
        .collect();
    if type_ == ListenerType::Ingress {
        return (!hosts.is_empty()).then(|| vec![route(service.clone(), hosts)]);
    }
    let live = exposure.hosts.get(&(type_, service.clone()));
    let kept = live.and_then(|it| hosts.remove_entry(it));
    let main = if is_generated {
        BTreeMap::new()
    } else {
        [kept.or_else(|| hosts.pop_first())?].into()
    };
    let others = hosts.into_iter();
    let others = others.map(|it| route(format!("{service}-{:08x}", hash(&it.0)), [it].into()));
    Some(others.chain([route(service.clone(), main)]).collect())
}

/// FNV-1a, which is the same in every build.
fn hash(text: &str) -> u32 {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    text.bytes().fold(0x811c_9dc5, step)
}
