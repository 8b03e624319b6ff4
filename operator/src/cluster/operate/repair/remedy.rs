//! Chooses the remedy for a damage. Pure.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::damage::Damage;
use crate::{
    cluster::{
        model::{obstacle::Obstacle, task::Incident},
        observe::{objects::Claim, pods::BrokerPod},
    },
    crd::upkeep::Repair,
};

/// A disk that fails again within this time counts as lost.
const RELAPSE: SignedDuration = SignedDuration::from_hours(24);

/// The next step for one broker.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Remedy<'a> {
    /// Remove the pod without waiting for its kubelet.
    ForcePod,
    /// Delete a pod whose PVC is deleted, so that the StatefulSet creates both again.
    RenewPod,
    /// Write the incident to the PVC, or erase it.
    Record(&'a Claim, Option<Incident>),
    /// Wait until this time, because the volume may come back.
    Wait(Timestamp),
    /// Replace the pod, which mounts the volume again.
    Remount,
    /// Give the broker an empty volume.
    ReplaceVolume(&'a Claim),
    /// Tell a person.
    Report(Obstacle),
}

/// `None` if there is nothing to do.
pub(super) fn choose<'a>(
    damage: Option<Damage>,
    pod: &BrokerPod,
    claim: Option<&'a Claim>,
    settings: Repair,
    now: Timestamp,
) -> Option<Remedy<'a>> {
    if damage == Some(Damage::DeadNode) {
        return Some(Remedy::ForcePod);
    }
    let Some(claim) = claim else {
        return damage.map(|damage| match damage {
            Damage::NeedsPerson(obstacle) => Remedy::Report(obstacle),
            _ => Remedy::RenewPod,
        });
    };
    Some(match (damage, &claim.incident) {
        (Some(Damage::MissingVolume), Some(Incident::Missing { since })) => {
            let due = *since + SignedDuration::from_secs(settings.after_seconds.into());
            if now < due {
                Remedy::Wait(due)
            } else {
                Remedy::ReplaceVolume(claim)
            }
        }
        (Some(Damage::MissingVolume), _) => {
            Remedy::Record(claim, Some(Incident::Missing { since: now }))
        }
        (Some(Damage::FailedDisk), Some(Incident::DiskFailed { since, pod: first }))
            if now < *since + RELAPSE =>
        {
            if *first == pod.uid {
                Remedy::Remount
            } else {
                Remedy::ReplaceVolume(claim)
            }
        }
        (Some(Damage::FailedDisk), _) => {
            let pod = pod.uid.clone();
            Remedy::Record(claim, Some(Incident::DiskFailed { since: now, pod }))
        }
        (_, Some(Incident::Missing { .. })) => Remedy::Record(claim, None),
        (Some(Damage::NeedsPerson(obstacle)), _) => Remedy::Report(obstacle),
        _ => return None,
    })
}
