//! This node's role in the metadata quorum: it votes, or it follows the voters.
//!
//! As in Kafka, `process.roles` decides the role. A broker that does not vote needs the addresses
//! of controllers, and has no controller listener itself.

use std::{collections::BTreeMap, net::Ipv4Addr};

use odradek_protocol::BrokerId;

use crate::{
    listeners::{Address, Listeners},
    problem::Problem,
    settings::Settings,
};

const ROLES: &str = "process.roles";
const SERVERS: &str = "controller.quorum.bootstrap.servers";
const VOTERS: &str = "controller.quorum.voters";

/// This node's role in the metadata quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuorumRole {
    /// The only voter. It creates a new cluster, unless its log directory was formatted for another
    /// one.
    Alone,
    /// One of several voters. It never creates a cluster by itself.
    WithPeers,
    /// Not a voter (`process.roles=broker`). It follows the controllers at these addresses. The
    /// list is never empty.
    Follower(Vec<Address>),
}

/// Applies the rules. The role is meaningless if a problem was added.
pub(super) fn resolve(
    settings: &Settings,
    node_id: BrokerId,
    listeners: Option<&Listeners>,
    problems: &mut Vec<Problem>,
) -> QuorumRole {
    let has_role = |role: &str| settings.list(ROLES).any(|written| written == role);
    if !has_role("broker") && !has_role("controller") {
        problems.push(settings.problem(
            ROLES,
            "this node has no role".to_owned(),
            "write broker, controller, or both",
        ));
    }
    // The newer key is used if both are there.
    let key = [SERVERS, VOTERS]
        .into_iter()
        .find(|key| settings.list(key).next().is_some());
    if !has_role("controller") {
        return follow(settings, key, node_id, listeners, problems);
    }
    let names_others = |key: &&str| {
        let has_listener = listeners.is_some_and(|it| it.controller.is_some());
        let is_me = |controller: &str| is_this_node(controller, node_id, listeners);
        // Without a listener, this node cannot tell which of several local addresses is its own.
        !settings.list(key).all(is_me) || (!has_listener && 1 < settings.list(key).count())
    };
    let Some(key) = [SERVERS, VOTERS].into_iter().find(names_others) else {
        return QuorumRole::Alone;
    };
    if listeners.is_some_and(|listeners| listeners.controller.is_none()) {
        problems.push(settings.problem(
            key,
            "the other controllers cannot reach this node".to_owned(),
            "add a controller listener, for example CONTROLLER://host:9093 in listeners",
        ));
    }
    QuorumRole::WithPeers
}

/// Whether a controller, written as `host:port` or `id@host:port`, is this node. In case of doubt
/// the answer is no: a node that wrongly believes it is the only controller creates a new cluster.
fn is_this_node(controller: &str, node_id: BrokerId, listeners: Option<&Listeners>) -> bool {
    if let Some((id, _)) = controller.split_once('@') {
        return id == node_id.to_string();
    }
    let Some(address) = Address::parse(controller) else {
        return false;
    };
    let is_here = matches!(&*address.host, "localhost" | "127.0.0.1" | "::1");
    let Some(mine) = listeners.and_then(|listeners| listeners.controller.as_ref()) else {
        return is_here;
    };
    // A node that listens on 127.0.0.2 shares its machine with the node on 127.0.0.1.
    let bound = mine.bind.host.parse::<Ipv4Addr>();
    let is_beside = bound.is_ok_and(|ip| ip.is_loopback() && ip != Ipv4Addr::LOCALHOST);
    let is_here = is_here && !is_beside;
    [&mine.bind, &mine.advertised]
        .into_iter()
        .any(|it| it.port == address.port && (is_here || it.host == address.host))
}

/// The address of each voter in `controller.quorum.voters`, by its node id.
pub fn voters(settings: &Settings) -> BTreeMap<i32, String> {
    let voters = settings.list(VOTERS).filter_map(|text| {
        let (id, address) = text.split_once('@')?;
        Some((id.parse().ok()?, Address::parse(address)?.to_string()))
    });
    voters.collect()
}

/// The addresses of all controllers that the configuration names.
pub fn controllers(settings: &Settings) -> Vec<Address> {
    let named = settings.list(SERVERS).chain(settings.list(VOTERS));
    let addresses = named.map(|text| text.split_once('@').map_or(text, |(_, address)| address));
    addresses.filter_map(Address::parse).collect()
}

/// Resolves the role of a broker that does not vote. `key` is the key that lists the controllers.
fn follow(
    settings: &Settings,
    key: Option<&str>,
    node_id: BrokerId,
    listeners: Option<&Listeners>,
    problems: &mut Vec<Problem>,
) -> QuorumRole {
    let Some(key) = key else {
        problems.push(settings.problem(
            ROLES,
            "this broker does not vote, and no controller address is configured".to_owned(),
            "set controller.quorum.bootstrap.servers to the addresses of the controller listeners",
        ));
        return QuorumRole::Alone;
    };
    if let Some(listener) = listeners.and_then(|listeners| listeners.controller.as_ref()) {
        problems.push(settings.problem(
            "listeners",
            format!(
                "{} is for controllers, but this node is not a controller",
                listener.name
            ),
            "remove it from listeners",
        ));
    }
    let mut addresses = Vec::new();
    for text in settings.list(key) {
        let (id, address) = match text.split_once('@') {
            Some((id, address)) if key == VOTERS => (id, address),
            _ => ("", text),
        };
        if id == node_id.to_string() {
            problems.push(settings.problem(
                key,
                format!("node {id} is listed as a voter, but does not have the controller role"),
                "write process.roles=broker,controller, or remove the node from this list",
            ));
        }
        match Address::parse(address) {
            Some(address) => addresses.push(address),
            None => problems.push(settings.problem(
                key,
                format!("\"{text}\" is not the address of a controller"),
                if key == VOTERS {
                    "write it as id@host:port"
                } else {
                    "write it as host:port"
                },
            )),
        }
    }
    QuorumRole::Follower(addresses)
}
