//! Writes the status, and says when to reconcile again.

use std::time::Duration;

use kube::{Resource, ResourceExt, api::ListParams, runtime::controller::Action};
use serde_json::json;
use tokio::time::timeout;

use super::{
    conditions::{self, StatusInput},
    elections, failures, losses,
    outcome::PassOutcome,
    patience,
    relay::{self, RELAY_BUCKET_USABLE},
    settings, stalls,
    tiering::Tiering,
    unready,
};
use crate::{
    brokers::Brokers,
    cluster::{
        Context, ReconcileError,
        model::{names::Names, obstacle::Obstacle},
        observe::{objects, pods::BrokerPod},
        tls::security::Security,
    },
    crd::cluster::{KafkaCluster, KafkaClusterStatus},
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{
        events::{announce, warn, warn_distinctly},
        status::apply_status,
    },
};

/// The time until the next reconciliation, if the cluster waits for a change that causes no event.
const SOON: Duration = Duration::from_secs(1);
/// The time until the next reconciliation of a cluster that changes, in case an event is lost.
const UNDERWAY: Duration = Duration::from_secs(30);
/// The time until the next reconciliation of a cluster that does not change.
const SETTLED: Duration = Duration::from_mins(10);
/// The time limit for counting the pods after a failure, which this very request may have caused.
const COUNT_MAX: Duration = Duration::from_secs(5);

/// Writes the status of a paused cluster.
pub(crate) async fn paused<B: Brokers>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    security: &Security,
) -> Result<Action, ReconcileError> {
    let tiering = Tiering::enquire(context, input, &PassOutcome::default()).await;
    let stalls = stalls::findings(&stalls::enquire(context, input.observed).await);
    let status = tiering.describe(input, conditions::paused(input, stalls));
    let status = security.describe(status);
    write_status(context, input.cluster, status).await?;
    Ok(Action::requeue(
        SETTLED.min(security.due_in).min(tiering.due_in()),
    ))
}

/// Asks why brokers or partitions do not serve, and writes the status for this outcome.
pub(crate) async fn outcome<B: Brokers>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    security: &Security,
    mut outcome: PassOutcome,
) -> Result<Action, ReconcileError> {
    let of_write = outcome.failed_write.iter().map(failures::of_write);
    outcome.obstacles.splice(..0, of_write);
    outcome.obstacles.extend(outcome.features.obstacle.take());
    let earlier = input
        .cluster
        .status
        .as_ref()
        .map_or(&[][..], |it| &it.conditions);
    let (leaderless, holdups, lost) = tokio::join!(
        elections::leaderless(context, input.observed),
        stalls::enquire(context, input.observed),
        losses::enquire(context, input.observed, earlier)
    );
    if let Some(warnings) = &mut outcome.warnings {
        warnings.extend(settings::warning(input.cluster, &holdups));
    }
    let partitions = leaderless.as_deref().unwrap_or_default();
    outcome.obstacles.extend(elections::obstacle(partitions));
    let leaders = leaderless.as_deref().map(elections::finding);
    let relay = relay::finding(input.cluster, &holdups);
    let has_relay = relay.is_some();
    let reported = leaders.into_iter().chain(stalls::findings(&holdups));
    let reported = reported.chain(lost).chain(relay);
    let waiting = outcome.quorum.waiting.as_ref();
    let tiering = Tiering::enquire(context, input, &outcome).await;
    let mut reasons = Vec::from_iter(tiering.obstacle());
    reasons.extend(unready::enquire(context, input, waiting).await);
    let mut status = tiering.describe(
        input,
        conditions::status(input, &outcome, &reasons, reported),
    );
    status
        .conditions
        .retain(|it| has_relay || it.type_ != RELAY_BUCKET_USABLE);
    let deadline = patience::next_deadline(&status.waits, input.now);
    let status = security.describe(status);
    write_status(context, input.cluster, status).await?;
    let pause = pause(input, &outcome, partitions.is_empty());
    let of_upkeep = outcome.upkeep.and_then(|it| it.due_in).unwrap_or(SETTLED);
    let pause = pause
        .min(security.due_in)
        .min(tiering.due_in())
        .min(of_upkeep);
    match (outcome.failed_write, waiting) {
        (Some(error), None) => Err(ReconcileError::Plan(error)),
        // A new cluster continues to form even if a write has failed.
        _ => Ok(Action::requeue(deadline.map_or(pause, |it| it.min(pause)))),
    }
}

/// Writes the status of a cluster for which no stage may run.
pub(crate) async fn held<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    pods: &[BrokerPod],
    obstacle: &Obstacle,
) -> Result<Action, ReconcileError> {
    let status = conditions::failed(cluster, Some(pods), obstacle, (context.now)());
    write_status(context, cluster, status).await?;
    Ok(Action::requeue(if obstacle.passes {
        SOON
    } else {
        UNDERWAY
    }))
}

/// Writes the status after an error of any stage. It depends on no stage: it counts the pods anew.
pub(crate) async fn failure<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    names: &Names,
    error: &ReconcileError,
) {
    if matches!(error, ReconcileError::Plan(_)) {
        return;
    }
    let pods = timeout(COUNT_MAX, pods(context, names))
        .await
        .ok()
        .flatten();
    let obstacle = failures::obstacle(error);
    let status = conditions::failed(cluster, pods.as_deref(), &obstacle, (context.now)());
    if let Err(error) = write_status(context, cluster, status).await {
        tracing::warn!(
            cluster = names.cluster(),
            namespace = names.namespace(),
            "{error}"
        );
    }
}

async fn pods<B>(context: &Context<B>, names: &Names) -> Option<Vec<BrokerPod>> {
    let ours = ListParams::default().labels(&names.selector_text());
    let pods = objects::pods(&context.client, names)
        .list(&ours)
        .await
        .ok()?;
    pods.into_iter()
        .filter(|pod| names.is_pod(&pod.name_any()))
        .map(|pod| BrokerPod::new(pod).ok())
        .collect()
}

/// The time until the next reconciliation, unless an event comes first.
fn pause(input: &StatusInput<'_>, outcome: &PassOutcome, has_leaders: bool) -> Duration {
    let StatusInput { observed, now, .. } = *input;
    if let Some(waiting) = &outcome.quorum.waiting {
        return waiting.pause(now).clamp(SOON, UNDERWAY);
    }
    let mut shown = outcome.obstacles.iter().filter_map(patience::meanwhile);
    let must_poll = shown.any(|obstacle| obstacle.passes)
        || outcome.main_activity().is_some_and(|activity| activity.is_silent)
        // A starting broker may wait to become a voter, and that causes no event.
        || observed.pods.iter().any(|pod| pod.is_starting(now));
    let is_settled = !outcome.has_written
        && outcome.replicas == observed.ready()
        && outcome.main_activity().is_none()
        // The remedy may cause no event.
        && outcome.obstacles.is_empty()
        && has_leaders;
    match (must_poll, is_settled) {
        (true, _) => SOON,
        (false, false) => UNDERWAY,
        (false, true) => outcome.features.due.map_or(SETTLED, |due| {
            due.duration_since(now).unsigned_abs().clamp(SOON, SETTLED)
        }),
    }
}

/// Writes the status if it has changed.
async fn write_status<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    mut status: KafkaClusterStatus,
) -> Result<(), ReconcileError> {
    let earlier = cluster.status.as_ref().map_or(&[][..], |it| &it.conditions);
    failures::keep_wording(earlier, &mut status.conditions);
    if cluster.status.as_ref() == Some(&status) {
        return Ok(());
    }
    // The reconciliation of the topics owns this field.
    status.budgets.clear();
    match apply_status(&context.client, cluster, FIELD_MANAGER, json!(status)).await {
        Ok(true) => {
            let reference = cluster.object_ref(&());
            announce(&context.recorder, &reference, earlier, &status.conditions).await;
            if let Some(lost) = losses::news(earlier, &status.conditions) {
                warn_distinctly(&context.recorder, &reference, &lost.reason, &lost.message).await;
            }
            for (reason, note) in conditions::warnings(cluster.status.as_ref(), &status) {
                warn(&context.recorder, &reference, reason, &note).await;
            }
            Ok(())
        }
        Ok(false) => Ok(()),
        Err(error) => Err(ReconcileError::Status(Box::new(error))),
    }
}
