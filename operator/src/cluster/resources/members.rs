//! Decides which nodes have pods, and which StatefulSets exist. Pure.
//!
//! Invariant: a node with a volume keeps its pod until its PVC says that it has left, also if its
//! whole pool is gone from the specification.

use std::collections::BTreeSet;

use super::{relocation, write::Write};
use crate::{
    cluster::{
        model::{
            obstacle::Obstacle,
            roster::{NodeSet, Roster},
            task::Task,
            validate::ValidCluster,
            zones::Layout,
        },
        observe::objects::Observed,
    },
    kubernetes::manifest::Kind,
};

/// The nodes of the specification, those that have not left yet, and the `held` ones.
pub(crate) fn roster(
    cluster: &ValidCluster,
    observed: &Observed,
    layout: Layout,
    mut held: BTreeSet<usize>,
) -> Roster {
    held.extend(with_records(cluster, observed, &layout));
    let layout = relocation::with_volumes(cluster, observed, layout);
    Roster::new(&cluster.names, layout, &cluster.pools, &held)
}

/// The nodes whose volumes the cluster may need.
fn with_records(cluster: &ValidCluster, observed: &Observed, layout: &Layout) -> BTreeSet<usize> {
    let members = observed.volumes();
    let members = members.filter(|claim| claim.task != Some(Task::Left));
    let pods = members.map(|claim| &claim.pod).chain(&observed.endangered);
    let ids = pods.filter_map(|pod| layout.broker_of(&cluster.names, pod));
    ids.collect()
}

/// The obstacle for a new KafkaCluster that has fewer nodes than its retained volumes need.
pub(super) fn shortage(cluster: &ValidCluster, observed: &Observed) -> Option<Obstacle> {
    let layout = observed.layout()?;
    let members = with_records(cluster, observed, &layout);
    let message = layout.ranges().iter().find_map(|range| {
        let name = &range.pool;
        // After more zones, the nodes of older ranges may be surplus with an unchanged size.
        let of_pool = layout.ranges().iter().filter(|it| it.pool == *name);
        let newest = of_pool.max_by_key(|it| (it.first_set, it.zones.len()))?;
        let needed = members
            .range(newest.ids())
            .filter_map(|id| layout.rank(*id))
            .max()?;
        let Some(pool) = cluster.pools.get(name) else {
            return Some(format!(
                "the retained volumes include {needed} of the pool {name}: add it to spec.pools, \
                 and remove it when the cluster is ready"
            ));
        };
        (pool.replicas < needed).then(|| {
            pool.localize(&format!(
                "the retained volumes belong to {needed} nodes: set spec.replicas to {needed}, and \
                 lower it when the cluster is ready"
            ))
        })
    })?;
    let message = format!(
        "{message}. To start without the records, delete the KafkaCluster and all its PVCs"
    );
    Some(Obstacle::permanent("TooFewReplicas", message))
}

/// Whether a StatefulSet is written. That of an emptied zone stays, for the nodes that may return.
pub(super) fn is_wanted(cluster: &ValidCluster, observed: &Observed, set: &NodeSet) -> bool {
    let range = &set.range;
    // An added zone may have no node yet, and only a StatefulSet can store its ids.
    let stores_range = set.name == range.set(&cluster.names, range.first_id)
        && cluster.pools.used().any(|it| it.name == range.pool)
        && !is_retired(cluster, set);
    let exists = observed.sets.contains_key(&set.name);
    0 < set.replicas || stores_range || exists && deletion(cluster, observed, set).is_none()
}

/// Whether no value of `replicas` would give a StatefulSet a node.
fn is_retired(cluster: &ValidCluster, set: &NodeSet) -> bool {
    cluster.pools.get(&set.range.pool).is_none()
        || cluster.roster.layout().rank(set.range.first_id).is_none()
}

/// The deletion of a retired StatefulSet whose pods are gone. It owns no PVC.
pub(super) fn deletion(
    cluster: &ValidCluster,
    observed: &Observed,
    set: &NodeSet,
) -> Option<Write> {
    let existing = observed.sets.get(&set.name)?;
    let uid = existing["metadata"]["uid"].as_str()?;
    let mut pods = observed
        .pods
        .iter()
        .filter_map(|it| it.name.rsplit_once('-'));
    let is_empty =
        set.replicas == 0 && existing["spec"]["replicas"] == 0 && pods.all(|it| it.0 != set.name);
    (is_empty && is_retired(cluster, set)).then(|| Write::Delete {
        kind: Kind::StatefulSet,
        name: set.name.clone(),
        uid: uid.to_owned(),
    })
}
