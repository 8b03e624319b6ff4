//! Checks that new volumes can be created in the specified zones and with the specified class. No
//! StatefulSet and no volume changes before that is certain. Only reads.

use std::collections::BTreeSet;

use kube::Client;
use serde_json::Value;

use crate::{
    cluster::{
        model::{
            obstacle::Obstacle,
            pools::{MAIN, Pool},
            roster::Roster,
            validate::ValidCluster,
            zones::{Layout, REPLACE_VOLUMES},
        },
        observe::{
            nodes::{ZoneNodes, zone_nodes},
            objects::Observed,
            storage_class::{self, Lookup},
        },
        resources::{
            recreate::class_of,
            relocation::{self, Volume},
        },
    },
    crd::pool::IdRange,
};

/// The reason in the status if a volume has to be replaced, and a person must act first.
pub(super) const CANNOT_REPLACE: &str = "CannotReplaceVolume";

/// The remedy for a request that the operator may not make.
pub(super) const PERMISSIONS: &str =
    "The operator needs the chart's values nodes.read and volumes.replace";

/// The layout for the next writes, with changed zones if nothing speaks against them. `None` for a
/// new cluster.
pub(crate) async fn next_layout(
    client: &Client,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Option<Layout> {
    let present = relocation::target(cluster, observed)?;
    if cluster.pools.used().all(|it| present.fits(it)) {
        return Some(present);
    }
    Some(
        check(client, cluster, observed, &present)
            .await
            .unwrap_or(present),
    )
}

/// A StatefulSet of this pool that would give new PVCs another class than the specified one.
pub(super) fn with_other_class<'a>(
    cluster: &ValidCluster,
    observed: &'a Observed,
    layout: &Layout,
    pool: &Pool,
) -> Option<(&'a String, &'a Value)> {
    observed.sets.iter().find(|(name, set)| {
        let range = layout.range_of_pod(&cluster.names, &format!("{name}-0"));
        range.is_some_and(|it| it.pool == pool.name)
            && class_of(set) != pool.storage.class.as_deref()
    })
}

/// The volumes in use that differ from the specification, if the brokers should be in `layout`.
pub(super) fn outdated<'a>(
    cluster: &ValidCluster,
    observed: &'a Observed,
    layout: &Layout,
) -> Vec<Volume<'a>> {
    let mut volumes = relocation::volumes(cluster, observed, layout);
    volumes.retain(|it| layout.stays(&cluster.pools, it.broker) && it.is_outdated());
    volumes
}

/// The specified layout, or why the cluster must stay as it is. Makes no request if the cluster
/// matches its specification.
pub(super) async fn check(
    client: &Client,
    cluster: &ValidCluster,
    observed: &Observed,
    present: &Layout,
) -> Result<Layout, Obstacle> {
    if !relocation::may_replace(cluster, observed) {
        return Err(retained(cluster, observed, present));
    }
    let is_moved =
        |id| relocation::pool_of(cluster, present, id).is_some_and(|it| !present.fits(it));
    let layout = relocation::actual(cluster, observed, present, is_moved).moved_to(&cluster.pools);
    let outdated: Vec<_> = outdated(cluster, observed, &layout)
        .iter()
        .map(|it| it.broker)
        .collect();
    for pool in cluster.pools.all() {
        let ranges = layout.ranges().iter().filter(|it| it.pool == pool.name);
        let is_new = |id: &usize| outdated.contains(id) || present.range_of(*id).is_none();
        let new: Vec<_> = ranges.flat_map(IdRange::ids).filter(is_new).collect();
        let zones: BTreeSet<_> = new.iter().filter_map(|id| layout.target_of(*id)).collect();
        for zone in zones {
            check_zone(client, pool, zone)
                .await
                .map_err(|it| it.in_pool(pool))?;
        }
        let needs_claims = !new.is_empty() && !pool.storage.ephemeral;
        if needs_claims || with_other_class(cluster, observed, &layout, pool).is_some() {
            let class = pool.storage.class.as_deref();
            let zones = layout.zones_of(&pool.name);
            check_class(client, class, &zones)
                .await
                .map_err(|it| it.in_pool(pool))?;
        }
    }
    check_voters(cluster, &layout, &outdated)?;
    Ok(layout)
}

/// Volumes that would be replaced until the turn of the only voter are better left alone.
fn check_voters(
    cluster: &ValidCluster,
    layout: &Layout,
    outdated: &[usize],
) -> Result<(), Obstacle> {
    let roster = Roster::new(
        &cluster.names,
        layout.clone(),
        &cluster.pools,
        &BTreeSet::new(),
    );
    let (brokers, controllers): (Vec<_>, Vec<_>) =
        roster.nodes().iter().partition(|it| it.roles.is_broker());
    let candidates = if controllers.is_empty() {
        brokers
    } else {
        controllers
    };
    match candidates[..] {
        [voter] | [voter, _] if outdated.contains(&voter.id) => {
            let message = format!(
                "{} needs a new volume, and has the only copy of the metadata: set spec.replicas \
                 to 3, and lower it again when the cluster is ready",
                voter.pod
            );
            let pool = cluster.pools.get_or_main(&voter.pool);
            Err(Obstacle::permanent(CANNOT_REPLACE, message).in_pool(pool))
        }
        _ => Ok(()),
    }
}

async fn check_zone(client: &Client, pool: &Pool, zone: &str) -> Result<(), Obstacle> {
    let problem = match zone_nodes(client, &pool.pod, zone).await {
        ZoneNodes::Usable => return Ok(()),
        ZoneNodes::Unavailable => "all its nodes are cordoned or not ready",
        ZoneNodes::None => "it has no node that spec.pod allows",
        ZoneNodes::Unknown => {
            let message = format!("cannot read the nodes of the zone {zone}. {PERMISSIONS}");
            return Err(Obstacle::permanent(CANNOT_REPLACE, message));
        }
    };
    let message = format!(
        "a broker needs a new volume in the zone {zone}, but {problem}: add a node there, or name \
         another zone in spec.zones. The brokers keep their volumes"
    );
    Err(Obstacle::permanent("ZoneWithoutNodes", message))
}

async fn check_class(
    client: &Client,
    name: Option<&str>,
    zones: &[String],
) -> Result<(), Obstacle> {
    let message = match (storage_class::read(client, name).await, name) {
        (Lookup::Found(class), _) => return class.objection(zones).map_or(Ok(()), Err),
        (Lookup::Unknown, _) => {
            let message = format!("cannot read the StorageClass for new volumes. {PERMISSIONS}");
            return Err(Obstacle::permanent(CANNOT_REPLACE, message));
        }
        (Lookup::Missing, Some(name)) => format!(
            "there is no StorageClass {name}: create it, or correct spec.storage.class. The \
             brokers keep their volumes"
        ),
        (Lookup::Missing, None) => "Kubernetes has no default StorageClass for new volumes: set \
                                    spec.storage.class. The brokers keep their volumes"
            .to_owned(),
    };
    Err(Obstacle::permanent("NoStorageClass", message))
}

/// The obstacle of a cluster that was applied over volumes that differ from its specification.
fn retained(cluster: &ValidCluster, observed: &Observed, present: &Layout) -> Obstacle {
    let outdated = outdated(cluster, observed, present);
    let other_class = outdated.iter().find(|it| it.has_wrong_class);
    let of_volume = |it: &Volume<'_>| relocation::pool_of(cluster, present, it.broker);
    let pool = other_class
        .and_then(of_volume)
        .or_else(|| cluster.pools.used().find(|it| !present.fits(it)))
        .or_else(|| outdated.first().and_then(of_volume))
        .unwrap_or_else(|| cluster.pools.get_or_main(MAIN));
    let (reason, field, value) = if let Some(volume) = other_class {
        let class = volume.claim.class.clone();
        ("StorageClassDiffers", "storage.class", class)
    } else {
        let zones = Some(present.zones_of(&pool.name)).filter(|zones| !zones.is_empty());
        let zones = zones.map(|zones| format!("[{}]", zones.join(", ")));
        ("ZonesDiffer", "zones", zones)
    };
    let keep = match value {
        Some(value) => format!("set spec.{field} to {value}"),
        None => format!("remove spec.{field}"),
    };
    let name = cluster.names.cluster();
    let namespace = cluster.names.namespace();
    let message = format!(
        "the retained volumes differ from spec.{field}, and the brokers continue to use them. To \
         keep them, {keep}. To replace them one at a time: kubectl annotate --namespace \
         {namespace} kafkacluster {name} {REPLACE_VOLUMES}=true"
    );
    Obstacle::permanent(reason, message).in_pool(pool)
}
