//! Gives brokers new volumes after a change of `spec.zones` or `spec.storage.class`, one broker at
//! a time. Each reconciliation takes one step.
//!
//! - `destination`: checks the new zones and the new class
//! - `verdict`: decides whether the cluster can do without a volume, or partitions must move first
//! - `gate`: keeps the broker stopped for the last check
//! - `claims`: the writes to PVCs
//! - `broker`: the steps for one broker, until its PVC is deleted
//! - this file: prepares the StatefulSets, and chooses the next broker
//!
//! The broker then starts with an empty volume, as after a repair: `quorum` lets it join, and
//! `rebuild` waits until it has copied its replicas.
//!
//! Invariant: a PVC with a volume is deleted only while its broker is stopped, after every
//! serving broker has learnt of that stop and has then confirmed that each partition has enough
//! in-sync replicas elsewhere and that the quorum holds. Its PersistentVolume is retained.

mod broker;
mod claims;
mod destination;
pub(crate) mod gate;
mod verdict;

use serde_json::Value;

use self::broker::Replacement;
pub(crate) use self::destination::next_layout;
use super::preflight::{self, Scope};
use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::{
            activity::{Activity, Report},
            obstacle::Obstacle,
            pools::Pool,
            task::Task,
            validate::ValidCluster,
            zones::Layout,
        },
        observe::objects::Observed,
        resources::{
            apply::{WriteError, refused},
            plan::is_settled,
            recreate::{self, RECREATING},
            relocation::{self, Volume},
        },
    },
};

const CHANGING: &str = "ChangingVolumes";

/// The result of [`resume`].
#[derive(Debug)]
pub(crate) enum Resumed<'a> {
    /// No other work on the brokers may be done in this reconciliation.
    Busy(Report),
    /// Other work may be done, and no replacement may begin.
    Waiting(Report),
    /// Other work may be done. Then [`begin`] may begin with one of these volumes.
    Due(Due<'a>),
}

/// The volumes that have to be replaced.
#[derive(Debug)]
pub(crate) struct Due<'a> {
    layout: Layout,
    volumes: Vec<Volume<'a>>,
}

/// Continues the replacement of a volume, or prepares the StatefulSets for the first one.
pub(crate) async fn resume<'a, B: Brokers>(
    input: &StageInput<'a, B>,
) -> Result<Resumed<'a>, WriteError> {
    let client = &input.context.client;
    let cluster = input.cluster;
    let observed = input.observed;
    let layout = relocation::target(cluster, observed);
    let Some(layout) = layout.filter(|_| !observed.sets.is_empty()) else {
        return Ok(Resumed::Waiting(Report::default()));
    };
    if keep_gates(input).await?
        || claims::record_ids(client, &cluster.names, observed, &layout).await?
        || claims::record_zones(client, &cluster.names, observed, &layout).await?
    {
        return Ok(busy("the StatefulSets or the PVCs have just changed"));
    }
    let checked = destination::check(client, cluster, observed, &layout).await;
    let other_class = cluster.pools.all().find_map(|pool| {
        Some((
            pool,
            destination::with_other_class(cluster, observed, &layout, pool)?,
        ))
    });
    let has_zones = checked
        .as_ref()
        .is_ok_and(|it| it.ranges() == layout.ranges());
    let is_prepared = has_zones && other_class.is_none();
    let due = Due {
        volumes: destination::outdated(cluster, observed, &layout),
        layout,
    };
    if let Some(volume) = begun(cluster, observed, &due.layout) {
        let is_due = is_prepared && due.volumes.iter().any(|it| it.broker == volume.broker);
        return Replacement::new(input, &due, &volume).resume(is_due).await;
    }
    if let Err(obstacle) = checked {
        return Ok(Resumed::Waiting(stalled(obstacle)));
    }
    match prepare(input, other_class).await {
        Ok(Some(activity)) => Ok(Resumed::Busy(activity.into())),
        Ok(None) if is_prepared => Ok(Resumed::Due(due)),
        Ok(None) => {
            let message = "waiting until the StatefulSets have the new zones";
            Ok(Resumed::Waiting(watched(message.to_owned())))
        }
        Err(error) => Ok(Resumed::Waiting(stalled(forbidden(error)?))),
    }
}

/// Begins to replace the next volume. `is_idle` says that no roll and no scaling is under way. A
/// broker in a lost zone does not wait for them, because they wait for that broker.
pub(crate) async fn begin<B: Brokers>(
    input: &StageInput<'_, B>,
    due: &Due<'_>,
    is_idle: bool,
) -> Result<Report, WriteError> {
    let is_lost = |volume: &&Volume<'_>| broker::is_lost(volume, input.observed);
    // A voter joins only while all other brokers serve, so the voters of a lost zone come last.
    let lost = due
        .volumes
        .iter()
        .filter(is_lost)
        .max_by_key(|it| (!input.cluster.voters.contains(it.broker), it.broker));
    let serving = due.volumes.iter().max_by_key(|it| it.broker);
    if let Some(volume) = serving.filter(|_| is_idle && lost.is_none())
        && let Err(obstacle) = preflight::check(input, &volume.claim.pod, Scope::Creation).await
    {
        return Ok(stalled(obstacle));
    }
    match lost.or_else(|| serving.filter(|_| is_idle)) {
        Some(volume) => Replacement::new(input, due, volume).begin().await,
        None => Ok(Report::default()),
    }
}

/// The volume whose replacement has begun, if any.
fn begun<'a>(cluster: &ValidCluster, observed: &'a Observed, at: &Layout) -> Option<Volume<'a>> {
    let mut volumes = relocation::volumes(cluster, observed, at).into_iter();
    volumes.find(|it| matches!(it.claim.task, Some(Task::Replace | Task::Release)))
}

/// Holds the broker with the task [`Task::Release`]. Other held pods start as soon as their
/// template leads them to the right zone. Returns whether anything was written.
async fn keep_gates<B>(input: &StageInput<'_, B>) -> Result<bool, WriteError> {
    let observed = input.observed;
    let names = &input.cluster.names;
    let mut claims = observed.claims.iter();
    let held = claims.find(|claim| claim.task == Some(Task::Release));
    let may_start = |name: &str, set: &Value| {
        let zones = relocation::zones_of_set(&input.cluster.roster, observed, name);
        relocation::is_confined(set, &zones)
    };
    let held = held.map(|claim| claim.pod.as_str());
    gate::keep(&input.context.client, names, observed, held, may_start).await
}

/// Makes sure that each new PVC has the specified class. Returns an activity if it has written.
async fn prepare<B>(
    input: &StageInput<'_, B>,
    other_class: Option<(&Pool, (&String, &Value))>,
) -> Result<Option<Activity>, WriteError> {
    let client = &input.context.client;
    let cluster = input.cluster;
    if let Some((pool, (name, set))) = other_class {
        if is_settled(set) {
            recreate::begin(client, &cluster.names, (name, set), &pool.storage).await?;
        }
        let message = format!("the StatefulSet {name} gets a new class; its pods keep running");
        return Ok(Some(Activity::silent(RECREATING, message)));
    }
    let renewed = claims::renew_empty(client, cluster, input.observed).await?;
    Ok(renewed.map(|claim| {
        let message = format!("{claim} has no volume yet, and is created with the new class");
        Activity::silent(CHANGING, message)
    }))
}

fn busy(message: &str) -> Resumed<'static> {
    Resumed::Busy(Activity::silent(CHANGING, message).into())
}

/// A wait that ends with a change of a Kubernetes object.
fn watched(message: String) -> Report {
    let activity = Activity::silent(CHANGING, message);
    Report::from(Activity {
        is_silent: false,
        ..activity
    })
}

/// The activity makes the operator look again: a new node, class or replica causes no event.
fn stalled(obstacle: Obstacle) -> Report {
    let mut report = watched(obstacle.message.clone());
    report.obstacles.push(obstacle);
    report
}

/// The obstacle for a write that the API server will refuse again.
fn forbidden(error: WriteError) -> Result<Obstacle, WriteError> {
    let refusal = refused(&error).ok_or(error)?;
    let message = format!("{}. {}", refusal.message, destination::PERMISSIONS);
    Ok(Obstacle::permanent(destination::CANNOT_REPLACE, message))
}
