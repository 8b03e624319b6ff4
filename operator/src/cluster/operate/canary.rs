//! Watches the first broker with new settings, and stores the phase of the rollout.
//!
//! The canary passes when it has been ready, in sync and free of stalls for
//! `spec.rollout.canarySeconds`, counted from the return of its leaderships.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::Patch;
use serde_json::json;

use super::{restart::Restart, restart_order::Broker};
use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::rollout::{Phase, ROLLOUT, RolloutState},
        observe::{addresses::admin_address, objects::api, pods::BrokerPod},
        resources::{
            apply::{WriteError, manager},
            recreate::failed,
            rollout,
        },
    },
    kubernetes::manifest::Kind,
};

/// A broker that is not ready this long after its start may need the new settings.
const START_MAX: SignedDuration = SignedDuration::from_mins(2);

/// Moves the rollout to this phase. Does nothing before the plan has stored `state`.
pub(super) async fn enter<B>(
    input: &StageInput<'_, B>,
    state: &RolloutState,
    phase: Phase,
) -> Result<(), WriteError> {
    let stored = rollout::stored(input.observed);
    let Some((set, stored)) = stored.filter(|(_, it)| it == state && it.phase != phase) else {
        return Ok(());
    };
    let text = json!(RolloutState { phase, ..stored }).to_string();
    let patch = Patch::Merge(json!({ "metadata": { "annotations": { ROLLOUT: text } } }));
    let sets = api(
        &input.context.client,
        &input.cluster.names,
        Kind::StatefulSet,
    );
    let written = sets.patch(set, &manager(), &patch).await;
    written
        .map(drop)
        .map_err(failed(format!("write StatefulSet {set}")))
}

/// Takes the next step with a canary that is ready. Returns the status message.
pub(super) async fn soak<B: Brokers>(
    input: &StageInput<'_, B>,
    state: &RolloutState,
    restart: &Restart<'_, B>,
    canary: &Broker<'_>,
) -> Result<String, WriteError> {
    let name = &canary.name;
    let seconds = input.resource.spec.rollout.canary_seconds;
    let address = canary.pod.and_then(admin_address).unwrap_or_default();
    let holdups = input.context.brokers.holdups(&address).await;
    let awaited = match holdups.unwrap_or_default().stalls.iter().flatten().next() {
        Some(stall) => Some(format!("the canary {name} stalls: {}", stall.message)),
        None => restart.awaited_by(canary).await,
    };
    if let Some(awaited) = awaited {
        enter(input, state, Phase::Pending).await?;
        return Ok(awaited);
    }
    let ready_since = canary.pod.and_then(|it| it.ready_since);
    let phase = after_serving(&state.phase, ready_since, seconds, (input.context.now)());
    enter(input, state, phase).await?;
    Ok(format!("the canary {name} must serve for {seconds} s"))
}

/// The next phase for a canary that serves now.
fn after_serving(phase: &Phase, ready: Option<Timestamp>, seconds: i32, now: Timestamp) -> Phase {
    let since = match *phase {
        Phase::Soaking { since, ready_since } if Some(ready_since) == ready => since,
        _ => now,
    };
    let is_short = now.duration_since(since).as_secs() < i64::from(seconds);
    let ready = ready.filter(|_| is_short);
    ready.map_or(Phase::Promoted, |ready_since| Phase::Soaking {
        since,
        ready_since,
    })
}

/// Whether a broker is on its way back after an eviction or a crash.
pub(super) fn is_returning(pod: &BrokerPod, now: Timestamp) -> bool {
    let crashed = pod.failover.as_ref().and_then(|it| it.time.parse().ok());
    let since = pod.created.max(crashed);
    !pod.ready && pod.stuck.is_none() && since.is_some_and(|it| now.duration_since(it) < START_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_canary_must_serve_without_a_break() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let next = |phase, ready, now| after_serving(phase, Some(at(ready)), 30, at(now));
        let soaking = next(&Phase::Pending, 0, 100);
        assert_ne!(soaking, Phase::Promoted);
        assert_eq!(next(&soaking, 0, 129), soaking);
        assert_eq!(next(&soaking, 0, 130), Phase::Promoted);
        assert_eq!(next(&soaking, 110, 130), next(&Phase::Pending, 110, 130));
    }
}
