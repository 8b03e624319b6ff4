//! Makes the status of a KafkaConnect. Pure.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::{error::Hindrance, names::group_id, workers::Workers};
use crate::crd::{
    conditions::{Progress, READY, conditions},
    connect::{KafkaConnect, KafkaConnectStatus},
};

/// Kubernetes creates a pod at once, unless a quota or a policy refuses it.
const MISSING_MAX: SignedDuration = SignedDuration::from_mins(1);

const MISSING: &str = "WaitingForPods";
const REFUSED: &str = "PodsNotCreated";

/// The status, and whether the operator is at work. `failure` is that of the objects.
pub(super) fn status(
    connect: &KafkaConnect,
    workers: &Workers,
    failure: Option<Hindrance>,
    now: Timestamp,
) -> (KafkaConnectStatus, bool) {
    let earlier = connect.status.clone().unwrap_or_default();
    let generation = connect.metadata.generation;
    let serving = workers.serving().count();
    let of_workers = workers.present.iter().filter_map(|it| it.hindrance.clone());
    let all = (failure.into_iter().chain(of_workers)).chain(unfinished(&earlier, workers, now));
    let all = all.map(|it| it.progress(&connect.metadata, now));
    let progress = Progress::gravest(all).unwrap_or_else(|| Progress::Done {
        reason: "WorkersReady",
        message: format!("{serving} of {serving} workers serve"),
    });
    let is_busy = matches!(progress, Progress::Underway { .. });
    let status = KafkaConnectStatus {
        observed_generation: generation,
        ready_replicas: i32::try_from(serving).unwrap_or(i32::MAX),
        group_id: Some(group_id(connect)),
        conditions: conditions(&earlier.conditions, progress.findings(), generation, now),
    };
    (status, is_busy)
}

fn unfinished(
    earlier: &KafkaConnectStatus,
    workers: &Workers,
    now: Timestamp,
) -> Option<Hindrance> {
    if let Some(pod) = workers.missing.first() {
        let ready = earlier.conditions.iter().find(|it| it.type_ == READY);
        let has_lasted = ready.is_some_and(|it| {
            let since = it.last_transition_time.parse();
            let is_late = since.is_ok_and(|since| MISSING_MAX < now.duration_since(since));
            it.reason == REFUSED || it.reason == MISSING && is_late
        });
        let message = format!("Kubernetes has not created the pod {pod}");
        if !has_lasted {
            return Some(Hindrance::temporary(MISSING, message));
        }
        let message = format!("{message}: the events of its StatefulSet say why");
        return Some(Hindrance::permanent(REFUSED, message));
    }
    let outdated = workers.present.iter().filter(|it| !it.is_current).count();
    (0 < outdated).then(|| {
        let message = format!("{outdated} workers must restart, each when all tasks are assigned");
        Hindrance::temporary("Rolling", message)
    })
}
