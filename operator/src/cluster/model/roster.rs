//! The nodes that have pods: those of the specification, and those that have not left yet. Pure.
//!
//! Invariant: the nodes of an id range are its lowest ids, so no StatefulSet has a gap.

use std::collections::BTreeSet;

use super::{
    names::Names,
    pools::{Pools, Roles},
    zones::Layout,
};
use crate::crd::pool::IdRange;

/// A broker or a controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Its `node.id`.
    pub id: usize,
    /// The name of its pod.
    pub pod: String,
    /// The name of its StatefulSet.
    pub set: String,
    /// The name of its pool.
    pub pool: String,
    /// The zone in which it is: its `broker.rack`.
    pub zone: Option<String>,
    /// The roles of its pool.
    pub roles: Roles,
    /// Whether the specification asks for it.
    pub stays: bool,
}

/// The nodes of one pool in one zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSet {
    /// The name of the StatefulSet.
    pub name: String,
    /// The range of its ids, with the name of its pool.
    pub range: IdRange,
    /// The zone in which its nodes should be.
    pub zone: Option<String>,
    /// The roles of its pool.
    pub roles: Roles,
    /// Number of pods.
    pub replicas: usize,
}

/// The nodes of a cluster, and their StatefulSets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Roster {
    layout: Layout,
    nodes: Vec<Node>,
    sets: Vec<NodeSet>,
}

impl Roster {
    /// The nodes that `pools` ask for, and the `kept` ones.
    pub fn new(names: &Names, layout: Layout, pools: &Pools, kept: &BTreeSet<usize>) -> Self {
        let mut nodes = Vec::new();
        let mut sets = Vec::new();
        for range in layout.ranges() {
            let roles = match pools.get(&range.pool).map(|it| it.roles) {
                _ if range.controller_only => Roles::Controller,
                Some(Roles::Broker) => Roles::Broker,
                _ => Roles::Combined,
            };
            let stays = |id| layout.stays(pools, id);
            let wanted = range.ids().take_while(|id| stays(*id));
            let last = wanted.chain(kept.range(range.ids()).copied()).max();
            let ids = range.first_id..last.map_or(range.first_id, |id| id + 1);
            nodes.extend(ids.map(|id| Node {
                id,
                pod: range.pod(names, id),
                set: range.set(names, id),
                pool: range.pool.clone(),
                zone: layout.zone_of(id).map(str::to_owned),
                roles,
                stays: stays(id),
            }));
            for id in range.first_ids() {
                let name = range.set(names, id);
                sets.push(NodeSet {
                    replicas: nodes.iter().filter(|it| it.set == name).count(),
                    range: range.clone(),
                    zone: layout.target_of(id).map(str::to_owned),
                    roles,
                    name,
                });
            }
        }
        sets.sort_by(|one, other| one.name.cmp(&other.name));
        Self {
            layout,
            nodes,
            sets,
        }
    }

    /// The nodes of a new cluster. Pools without specified zones get `zones`.
    pub fn of_new(names: &Names, pools: &Pools, zones: &[String]) -> Self {
        Self::new(names, Layout::of_new(pools, zones), pools, &BTreeSet::new())
    }

    /// The ids and zones of all StatefulSets, also for nodes that have left.
    pub const fn layout(&self) -> &Layout {
        &self.layout
    }

    /// All nodes, by ascending id.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// All StatefulSets of the layout by name, including empty ones.
    pub fn sets(&self) -> &[NodeSet] {
        &self.sets
    }

    /// The nodes with the role `broker`.
    pub fn brokers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|it| it.roles.is_broker())
    }

    /// Whether a node lacks the role `broker`.
    pub fn has_controller_only(&self) -> bool {
        self.nodes.iter().any(|it| !it.roles.is_broker())
    }

    /// The ids of the brokers that may get replicas.
    pub fn staying_brokers(&self) -> BTreeSet<i32> {
        let staying = self.brokers().filter(|it| it.stays);
        staying.map(|it| it.id as i32).collect()
    }

    /// The node with this id.
    pub fn get(&self, id: usize) -> Option<&Node> {
        self.nodes.iter().find(|it| it.id == id)
    }

    /// The node whose pod has this name.
    pub fn of_pod(&self, pod: &str) -> Option<&Node> {
        self.nodes.iter().find(|it| it.pod == pod)
    }

    /// Whether the specification asks for this node.
    pub fn stays(&self, id: usize) -> bool {
        self.get(id).is_some_and(|it| it.stays)
    }
}

#[cfg(test)]
#[path = "roster_tests.rs"]
mod tests;
