//! Completes the specified listeners with the ports and addresses that the cluster already has.
//! Pure.

use std::collections::BTreeSet;

use crate::{
    cluster::{
        model::{
            names::{Names, OTHER_CONTROLLER_PORT},
            network::Network,
            pools::Pools,
            roster::{Node, Roster},
        },
        observe::objects::Observed,
    },
    crd::cluster::KafkaClusterSpec,
};

/// The ids of the nodes that serve clients, ascending. Controller-only nodes are in no list.
#[derive(Debug, Clone)]
pub(super) struct BrokerIds {
    /// All that may need addresses, including those of which only a volume is left.
    pub(super) all: Vec<usize>,
    /// The specified ones, those of added zones, and those that are being removed.
    pub(super) members: Vec<usize>,
    /// The brokers that the specification asks for.
    pub(super) specified: Vec<usize>,
    /// The brokers that have a pod, or get one from their StatefulSet.
    pub(super) started: Vec<usize>,
}

impl BrokerIds {
    pub(super) fn new(names: &Names, spec: &KafkaClusterSpec, observed: &Observed) -> Self {
        let pools = Pools::of(spec);
        let roster = observed.roster(names, &pools);
        let kept = roster.nodes().iter().map(|it| it.id).collect();
        let layout = roster.layout().clone().moved_to(&pools);
        let with_new_zones = Roster::new(names, layout, &pools, &kept);
        let ids = |keep: &dyn Fn(&Node) -> bool| {
            roster
                .brokers()
                .filter(|it| keep(it))
                .map(|it| it.id)
                .collect()
        };
        let has_started = |node: &Node| {
            let set = observed.sets.get(&node.set);
            let replicas = set
                .and_then(|it| it["spec"]["replicas"].as_u64())
                .unwrap_or(0);
            (0..replicas).any(|ordinal| node.pod == format!("{}-{ordinal}", node.set))
                || observed.pods.iter().any(|it| it.name == node.pod)
        };
        Self {
            all: observed.broker_ids(names, spec).into_iter().collect(),
            members: with_new_zones.brokers().map(|it| it.id).collect(),
            specified: ids(&|it| it.stays),
            started: ids(&has_started),
        }
    }

    /// Leaves out the new brokers that need no address yet.
    pub(super) fn without(mut self, waiting: &BTreeSet<usize>) -> Self {
        self.all.retain(|id| !waiting.contains(id));
        self.specified.retain(|id| !waiting.contains(id));
        self
    }
}

/// The volumes store the addresses of the voters, so only a new cluster chooses their port.
pub(super) fn keep_controller_port(
    network: &mut Network,
    running: &[Network],
    observed: &Observed,
) {
    let port = format!(":{OTHER_CONTROLLER_PORT}:");
    let stored = observed.quorum().map(|it| it.voters.contains(&port));
    if let Some(is_other) = stored.or_else(|| Some(running.first()?.has_other_controller_port)) {
        network.has_other_controller_port = is_other;
    }
}

/// A broker that is being removed serves clients until it is empty. So it keeps its entry in
/// `brokers`, even if the same edit has removed that entry.
pub(super) fn keep_overrides(network: &mut Network, running: &[Network], brokers: &BrokerIds) {
    let leaving = brokers
        .members
        .iter()
        .filter(|id| !brokers.specified.contains(id));
    for &id in leaving {
        for listener in network
            .listeners
            .iter_mut()
            .filter(|it| it.broker(id).is_none())
        {
            let mut earlier = running.iter().flat_map(|it| &it.listeners);
            let earlier = earlier.find(|it| it.name == listener.name && it.type_ == listener.type_);
            listener
                .brokers
                .extend(earlier.and_then(|it| it.broker(id)).cloned());
        }
    }
    let has_overrides = network.listeners.iter().any(|it| !it.brokers.is_empty());
    network.brokers = has_overrides.then(|| brokers.members.clone());
}
