//! Tells a wait from a dead end where only time can. Pure.
//!
//! One rule: a temporary obstacle or an activity whose reason is in `LIMITS` is noted in
//! `status.waits`. If it lasts without a break for its limit, the cluster is `Stalled`, and the
//! message names the remedy. The operator goes on trying. A new specification gets new patience.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

use crate::{
    cluster::model::obstacle::Obstacle,
    crd::{cluster::KafkaCluster, conditions::TIME, upkeep::Wait},
};

/// How long one kind of wait may last.
struct Limit {
    reason: &'static str,
    minutes: u64,
    meanwhile: Meanwhile,
    remedy: &'static str,
}

/// How the conditions show a wait that is within its limit.
enum Meanwhile {
    Shown,
    /// With this reason, because its own would alarm people too early.
    ShownAs(&'static str),
    /// Not at all, because another part of the status describes it.
    Hidden,
}

const REACH_BROKERS: &str = "Let the operator reach the brokers and their admin ports: look at the \
                             NetworkPolicies, and at the logs of the operator and the brokers";

/// Kubernetes' cluster autoscaler gives a new node 15 minutes. Waits that may only be the effect of
/// another one have a longer limit, so that the status names the cause.
const LIMITS: &[Limit] = &[
    Limit {
        reason: "ReconcileFailed",
        minutes: 2,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the log of the operator, and at the API server and its admission webhooks",
    },
    Limit {
        reason: "RestoreBlocked",
        minutes: 2,
        meanwhile: Meanwhile::ShownAs("Restoring"),
        remedy: "Correct spec.bucket, spec.restore or the Secret with the keys, or repair the \
                 store. The restore then goes on by itself",
    },
    Limit {
        reason: "ZoneWithoutNodes",
        minutes: 15,
        meanwhile: Meanwhile::ShownAs("WaitingForNodes"),
        remedy: "Add a node to this zone. If the zone is lost, set spec.zones to zones that have \
                 nodes: the operator then moves the broker",
    },
    Limit {
        reason: "PodUnschedulable",
        minutes: 15,
        meanwhile: Meanwhile::ShownAs("WaitingForNodes"),
        remedy: "Add a node that fits, or change spec.resources or spec.pod, or these fields of \
                 the pod's pool. If the zone of the pod is lost, change spec.zones",
    },
    Limit {
        reason: "VolumeNotProvisioned",
        minutes: 15,
        meanwhile: Meanwhile::ShownAs("WaitingForBrokers"),
        remedy: "Repair the provisioner of the StorageClass, or change spec.storage",
    },
    Limit {
        reason: "RebindingVolumes",
        minutes: 15,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the Events of the PVC and the pod, and at the claimRef of the PV, which \
                 must have no uid",
    },
    Limit {
        reason: "GrowingVolumes",
        minutes: 30,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the Events of the PVCs. If the volumes cannot grow, lower \
                 spec.storage.size, at most to status.storageSize",
    },
    Limit {
        reason: "GrowingFileSystems",
        minutes: 5,
        meanwhile: Meanwhile::Shown,
        remedy: "This storage driver needs new pods for that: set spec.restartAt to the present \
                 time, and the brokers restart one at a time",
    },
    Limit {
        reason: "WaitingForLoadBalancer",
        minutes: 15,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the Events of the Service. If this Kubernetes has no load balancers, give \
                 the listener another type",
    },
    Limit {
        reason: "WaitingForRouter",
        minutes: 5,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the IngressControllers: one of them must select the Route by its labels \
                 and its namespace",
    },
    Limit {
        reason: "WaitingForGateway",
        minutes: 5,
        meanwhile: Meanwhile::Shown,
        remedy: "Correct the name and the namespace in the listener's gateways, or look at the \
                 Gateway's controller",
    },
    Limit {
        reason: "WaitingForCertificate",
        minutes: 15,
        meanwhile: Meanwhile::Shown,
        remedy: "Create the Secret, or correct its name in the KafkaCluster. If cert-manager \
                 issues it, look at the status of its Certificate",
    },
    Limit {
        reason: "WaitingForAcls",
        minutes: 5,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the status of the KafkaUsers, and at the log of the operator",
    },
    Limit {
        reason: "Deleting",
        minutes: 15,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the finalizers of the object, and at the controllers that remove them",
    },
    Limit {
        reason: "BrokerNotReady",
        minutes: 20,
        meanwhile: Meanwhile::Hidden,
        remedy: "Look at the Events and the log of the pod, at its node, and at the network \
                 between the brokers",
    },
    Limit {
        reason: "ChangingConfig",
        minutes: 20,
        meanwhile: Meanwhile::Shown,
        remedy: "Correct spec.config, or let the operator reach the brokers",
    },
    Limit {
        reason: "MoveRefused",
        minutes: 20,
        meanwhile: Meanwhile::Shown,
        remedy: "Remove the cause, or revert the change of the specification",
    },
    Limit {
        reason: "FinalizeRefused",
        minutes: 20,
        meanwhile: Meanwhile::Hidden,
        remedy: "Upgrade or unregister the broker that the controller names, or set \
                 spec.upgrade.finalize to false",
    },
    Limit {
        reason: "QuorumUnreachable",
        minutes: 30,
        meanwhile: Meanwhile::Shown,
        remedy: "Bring back a majority of the voters, and let the operator reach the brokers",
    },
    Limit {
        reason: "MovingQuorum",
        minutes: 30,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the logs of the new voters and of the active controller, or revert the \
                 change of spec.pools",
    },
    Limit {
        reason: "BrokersUnreachable",
        minutes: 30,
        meanwhile: Meanwhile::Hidden,
        remedy: REACH_BROKERS,
    },
    Limit {
        reason: "RemovalUnanswered",
        minutes: 30,
        meanwhile: Meanwhile::ShownAs("RemovingBrokers"),
        remedy: REACH_BROKERS,
    },
    Limit {
        reason: "RollBlocked",
        minutes: 30,
        meanwhile: Meanwhile::Hidden,
        remedy: "Look at the logs of the brokers, at kafka-topics.sh --describe \
                 --under-replicated-partitions, and at the PodDisruptionBudget",
    },
    Limit {
        reason: "ReplacementBlocked",
        minutes: 30,
        meanwhile: Meanwhile::Hidden,
        remedy: "Look at the logs of the brokers, at kafka-topics.sh --describe \
                 --under-replicated-partitions, and at the PodDisruptionBudget. Or revert the \
                 change of spec.zones or spec.storage.class",
    },
    Limit {
        reason: "RecreatingStatefulSet",
        minutes: 15,
        meanwhile: Meanwhile::Shown,
        remedy: "Look at the finalizers of the StatefulSet, and at Kubernetes' controller manager",
    },
    Limit {
        reason: "RolloutPaused",
        minutes: 60,
        meanwhile: Meanwhile::Hidden,
        remedy: "Set spec.rollout.paused to false, or revert the change",
    },
];

fn limit(reason: &str) -> Option<&'static Limit> {
    LIMITS.iter().find(|limit| limit.reason == reason)
}

/// The waits of a cluster at one moment.
#[derive(Debug, Default)]
pub struct CurrentWaits {
    /// The next `status.waits`.
    pub waits: Vec<Wait>,
    /// The first wait that has lasted too long, with its remedy.
    pub overdue: Option<Obstacle>,
}

/// The waits in the status that belong to the present specification.
pub fn noted(cluster: &KafkaCluster) -> &[Wait] {
    let status = cluster.status.as_ref();
    let status = status.filter(|it| it.observed_generation == cluster.metadata.generation);
    status.map_or(&[], |status| &status.waits)
}

/// Compares the present obstacles, the most important first, with the waits that were `noted`.
pub fn judge<'a>(
    noted: &[Wait],
    obstacles: impl IntoIterator<Item = &'a Obstacle>,
    now: Timestamp,
) -> CurrentWaits {
    let mut verdict = CurrentWaits::default();
    for obstacle in obstacles.into_iter().filter(|it| it.passes) {
        let is_same = |wait: &&Wait| wait.reason == obstacle.reason;
        let (Some(limit), None) = (limit(obstacle.reason), verdict.waits.iter().find(is_same))
        else {
            continue;
        };
        let wait = noted.iter().find(is_same).cloned().unwrap_or_else(|| Wait {
            reason: obstacle.reason.to_owned(),
            since: now.strftime(TIME).to_string(),
        });
        if verdict.overdue.is_none() && time_left(&wait, now) == Some(Duration::ZERO) {
            let message = format!(
                "{}. This has lasted for more than {} minutes. {}",
                obstacle.message.trim_end_matches('.'),
                limit.minutes,
                limit.remedy
            );
            verdict.overdue = Some(Obstacle::permanent(limit.reason, message));
        }
        verdict.waits.push(wait);
    }
    verdict
}

/// The obstacle as the conditions show it until it is overdue.
pub fn meanwhile(obstacle: &Obstacle) -> Option<Obstacle> {
    let limit = limit(obstacle.reason).filter(|_| obstacle.passes);
    match limit.map(|it| &it.meanwhile) {
        None | Some(Meanwhile::Shown) => Some(obstacle.clone()),
        Some(Meanwhile::ShownAs(reason)) => Some(Obstacle::temporary(reason, &obstacle.message)),
        Some(Meanwhile::Hidden) => None,
    }
}

/// The time until the next wait is overdue.
pub fn next_deadline(waits: &[Wait], now: Timestamp) -> Option<Duration> {
    let left = waits.iter().filter_map(|wait| time_left(wait, now));
    left.filter(|left| !left.is_zero()).min()
}

fn time_left(wait: &Wait, now: Timestamp) -> Option<Duration> {
    let age = now.duration_since(wait.since.parse().ok()?);
    let age = Duration::try_from(age).unwrap_or_default();
    Some(Duration::from_mins(limit(&wait.reason)?.minutes).saturating_sub(age))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Timestamp {
        Timestamp::UNIX_EPOCH + Duration::from_secs(second)
    }

    #[test]
    fn every_limited_wait_stalls_at_its_deadline_and_names_its_remedy() {
        for limit in LIMITS {
            let obstacles = [Obstacle::temporary(limit.reason, "why")];
            let end = limit.minutes * 60;
            let waits = judge(&[], &obstacles, at(0)).waits;
            let early = judge(&waits, &obstacles, at(end - 1));
            assert_eq!((&early.waits, early.overdue), (&waits, None));
            assert_eq!(
                next_deadline(&waits, at(end - 1)),
                Some(Duration::from_secs(1))
            );
            let overdue = judge(&waits, &obstacles, at(end)).overdue.unwrap();
            assert!(!overdue.passes && overdue.message.ends_with(limit.remedy));
            assert_eq!(next_deadline(&waits, at(end)), None);
            assert!(judge(&waits, &[], at(end)).waits.is_empty());
        }
    }

    #[test]
    fn the_manual_has_every_limit() {
        let manual = include_str!("../../../../docs/reference/status.md");
        for limit in LIMITS {
            let row = format!("| `{}` | {} |", limit.reason, limit.minutes);
            assert!(manual.contains(&row), "status.md lacks the row {row}");
        }
    }
}
