//! Says what has happened to a PV, and which labels, reclaim policy and `claimRef` it needs. Pure.

use super::volume::Volume;
use crate::{
    brokers::Quorum,
    cluster::{
        model::{
            discard,
            pools::{MAIN, Pools},
            task::Task,
            zones::Layout,
        },
        observe::objects::{Claim, Observed},
    },
    crd::{
        cluster::{DeletionPolicy, KafkaCluster},
        pool::IdRange,
    },
};

/// The relation of a PV to its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State<'a> {
    /// Its PVC is not deleted.
    InUse(&'a Claim),
    /// Its PVC is deleted, and goes with the pod.
    Terminating(&'a Claim),
    /// Its PVC is gone, and the broker has not joined with another volume.
    Unclaimed,
    /// A person or the operator has given it up, or Kubernetes already deletes it.
    Abandoned,
    /// It has no records of this cluster.
    Foreign,
}

impl State<'_> {
    pub(super) fn is_endangered(self) -> bool {
        matches!(self, Self::Terminating(_) | Self::Unclaimed)
    }
}

/// The cluster id. A new KafkaCluster has none, so it ignores the deleted PVCs of its predecessor.
pub(super) fn cluster_id(resource: &KafkaCluster, observed: &Observed) -> Option<String> {
    let of_claims = observed.quorum().map(|it| it.cluster_id);
    of_claims.or_else(|| resource.status.as_ref()?.cluster_id.clone())
}

/// Whether a pool has `retainPersistentVolumes`. Its records are useless without the others.
pub(super) fn retains_in_advance(resource: &KafkaCluster) -> bool {
    Pools::of(&resource.spec)
        .all()
        .any(|it| it.storage.retain_persistent_volumes == Some(true))
}

/// Whether the PV of a PVC is retained because nobody has asked for anything else.
pub(super) fn retains_by_default(resource: &KafkaCluster, claim: &Claim) -> bool {
    let pools = Pools::of(&resource.spec);
    let pool = claim.range().map(|it| it.pool);
    let own = &pools.get_or_main(pool.as_deref().unwrap_or(MAIN)).storage;
    let specified = own.retain_persistent_volumes;
    resource.spec.deletion_policy == DeletionPolicy::Retain
        && specified.or(resource.spec.storage.retain_persistent_volumes) != Some(false)
}

/// The id ranges that outlive StatefulSets and PVCs: those of the specified pools in the status,
/// and those on the cluster's PVs.
pub(super) fn last_ranges(
    volumes: &[Volume],
    resource: &KafkaCluster,
    observed: &Observed,
) -> Vec<IdRange> {
    let started = resource
        .status
        .as_ref()
        .filter(|it| it.cluster_id.is_some());
    let shown = started.map(|it| Layout::of_status(it).ranges().to_vec());
    let mut ranges = shown.unwrap_or_default();
    let pools = Pools::of(&resource.spec);
    ranges.retain(|it| pools.get(&it.pool).is_some());
    let endangered = volumes
        .iter()
        .filter(|it| of(it, resource, observed).is_endangered());
    let ours = available(volumes, resource, observed)
        .into_iter()
        .chain(endangered);
    ranges.extend(ours.filter_map(|it| it.range.clone()));
    ranges
}

/// Whether the other brokers have taken over the records.
pub(super) fn is_retired(claim: &Claim) -> bool {
    matches!(claim.task, Some(Task::Release | Task::Left))
}

pub(super) fn of<'a>(
    volume: &Volume,
    resource: &KafkaCluster,
    observed: &'a Observed,
) -> State<'a> {
    let present = observed.claim(&volume.pod);
    if let Some(claim) = present.filter(|it| volume.is_of(it)) {
        return State::InUse(claim);
    }
    let id = cluster_id(resource, observed);
    let is_ours = |quorum: &Quorum| id.as_ref() == Some(&quorum.cluster_id);
    let serves = observed
        .pods
        .iter()
        .any(|it| it.name == volume.pod && it.ready);
    let deleted = observed.deleted_claims.iter().find(|it| volume.is_of(it));
    let quorum = deleted
        .and_then(|it| it.quorum.as_ref())
        .or(volume.quorum.as_ref());
    // A broker of the first operator serves without a quorum.
    if !quorum.map_or_else(|| serves && deleted.is_some(), is_ours) {
        return State::Foreign;
    }
    if id
        .iter()
        .chain([&volume.name])
        .any(|it| discard::lists(resource, it))
    {
        return State::Abandoned;
    }
    if let Some(claim) = deleted {
        // A repair removes the label before it deletes the PVC.
        let is_repaired = claim.incident.is_some() && volume.quorum.is_none() && !serves;
        if is_repaired || is_retired(claim) {
            return State::Abandoned;
        }
        return State::Terminating(claim);
    }
    let is_replaced =
        present.is_some_and(|it| it.has_volume && (it.quorum.is_some() || it.has_source));
    let is_reclaimed = volume.is_released && (!volume.is_retained || volume.is_terminating);
    if is_replaced || is_reclaimed {
        return State::Abandoned;
    }
    State::Unclaimed
}

/// The PVs that were saved for a new KafkaCluster, as long as none of its PVCs has one of them.
pub(super) fn awaited<'a>(
    volumes: impl Iterator<Item = &'a Volume>,
    resource: &KafkaCluster,
    observed: &Observed,
) -> Vec<&'a Volume> {
    let is_wanted = |it: &&Volume| {
        it.quorum.as_ref().is_some_and(|quorum| {
            !discard::lists(resource, &quorum.cluster_id) && !discard::lists(resource, &it.name)
        })
    };
    let mut saved: Vec<_> = volumes.filter(is_wanted).collect();
    let is_in_use = |it: &&Volume| observed.claims.iter().any(|claim| it.is_of(claim));
    let is_new = cluster_id(resource, observed).is_none() && !saved.iter().any(is_in_use);
    let is_left = |it: &Volume| it.is_retained_in_advance && it.is_retained && it.is_released;
    saved.retain(|it| is_new && !it.is_terminating && (it.is_reserved() || is_left(it)));
    saved
}

/// The PVs whose records the cluster has, or gets with its next PVCs. All have the same cluster id.
pub(super) fn available<'a>(
    volumes: &'a [Volume],
    resource: &KafkaCluster,
    observed: &Observed,
) -> Vec<&'a Volume> {
    let is_available = |it: &&Volume| match of(it, resource, observed) {
        // A PVC can name a PV that it never gets.
        State::InUse(claim) | State::Terminating(claim) => {
            it.is_bound_to(claim) || it.is_reserved()
        }
        State::Unclaimed => it.is_reserved(),
        State::Abandoned | State::Foreign => false,
    };
    let mut found: Vec<_> = volumes.iter().filter(is_available).collect();
    found.extend(awaited(volumes.iter(), resource, observed));
    let id = found.iter().find_map(|it| it.cluster_id());
    found.retain(|it| id.is_some() && it.cluster_id() == id);
    found
}

/// The PV with the labels and the reclaim policy for its state.
pub(super) fn protected(volume: &Volume, state: State<'_>, resource: &KafkaCluster) -> Volume {
    let mut wanted = volume.clone();
    match state {
        State::InUse(claim) if is_retired(claim) => {
            wanted.quorum = None;
            // The PV of a replaced volume stays, but a broker that has left has no records.
            if claim.task == Some(Task::Left) {
                wanted.end_default();
            }
        }
        State::InUse(claim) if claim.quorum.is_some() => {
            wanted.quorum.clone_from(&claim.quorum);
            let is_rebound = volume.is_bound_to(claim)
                && !volume.is_retained_for_outage()
                && !volume.is_retained_by_default()
                && volume
                    .retained_for
                    .as_ref()
                    .is_some_and(|it| *it != claim.uid);
            if retains_in_advance(resource) {
                wanted.is_retained = true;
                wanted.retained_for = None;
                wanted.is_retained_in_advance = true;
            } else if volume.is_terminating {
                wanted.retain(&claim.uid);
            } else if retains_by_default(resource, claim) {
                wanted.retain_by_default(is_rebound);
            } else if is_rebound && resource.spec.deletion_policy == DeletionPolicy::Delete {
                wanted.is_retained = false;
                wanted.retained_for = None;
            } else {
                wanted.end_default();
            }
        }
        State::Terminating(claim) => {
            wanted.quorum = claim.quorum.clone().or(wanted.quorum);
            wanted.retain(&claim.uid);
        }
        State::Abandoned => {
            wanted.quorum = None;
            // Any UID that no PVC has ends the reservation.
            wanted
                .claim_uid
                .get_or_insert_with(|| "discarded".to_owned());
        }
        State::InUse(_) | State::Unclaimed | State::Foreign => {}
    }
    wanted
}

/// Whether the UID in the `claimRef` is of a deleted PVC. The PVCs were read before the PV, so an
/// unknown UID may be of the next PVC, which would lose its volume for good.
pub(super) fn may_reserve(volume: &Volume, state: State<'_>, observed: &Observed) -> bool {
    let is_of_deleted = match state {
        State::Terminating(claim) => volume.is_bound_to(claim),
        // The phase lags behind a reservation, which must not be decided a second time.
        State::Unclaimed => volume.is_released && !volume.is_reserved(),
        _ => false,
    };
    is_of_deleted && volume.is_retained && !observed.claims.iter().any(|it| volume.is_bound_to(it))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn resource(id: &str, discarded: &str) -> KafkaCluster {
        let document = json!({
            "metadata": { "annotations": { discard::DISCARD: discarded } },
            "spec": { "storage": { "size": "1Gi" }, "deletionPolicy": "Delete" },
            "status": { "clusterId": id },
        });
        serde_json::from_value(document).unwrap()
    }

    fn pair() -> (Volume, Claim) {
        let quorum = Some(Quorum {
            cluster_id: "c".into(),
            voters: String::new(),
        });
        let claim = Claim {
            uid: "old".into(),
            volume: Some("pv".into()),
            quorum: quorum.clone(),
            ..Claim::default()
        };
        let volume = Volume {
            name: "pv".into(),
            claim_uid: Some("old".into()),
            quorum,
            ..Volume::default()
        };
        (volume, claim)
    }

    #[test]
    fn a_deleted_pvc_is_an_accident_unless_it_is_given_up_or_of_another_cluster() {
        for (id, discarded, task, is_accident) in [
            ("c", "", None, true),
            ("c", "true,pv2", Some(Task::Leave), true),
            ("c", "pv2, pv", None, false),
            ("c", "c", None, false),
            ("c", "", Some(Task::Left), false),
            ("c", "", Some(Task::Release), false),
            ("next", "", None, false),
        ] {
            let (volume, claim) = pair();
            let resource = resource(id, discarded);
            let observed = Observed {
                deleted_claims: vec![Claim { task, ..claim }],
                ..Observed::default()
            };
            let wanted = protected(&volume, of(&volume, &resource, &observed), &resource);
            assert_eq!(wanted.is_retained, is_accident, "{id} {discarded} {task:?}");
        }
    }

    #[test]
    fn an_outdated_read_of_a_pvc_neither_ends_the_retention_nor_unbinds_the_next_pvc() {
        let (mut volume, old) = pair();
        let resource = resource("c", "");
        let observed = Observed::default();
        volume.retain(&old.uid);
        assert!(protected(&volume, State::InUse(&old), &resource).is_retained);
        assert!(may_reserve(&volume, State::Terminating(&old), &observed));
        volume.claim_uid = Some("new".into());
        assert!(!may_reserve(&volume, State::Terminating(&old), &observed));
        assert!(!may_reserve(&volume, State::Unclaimed, &observed));
        let new = Claim {
            uid: "new".into(),
            ..old
        };
        assert!(!protected(&volume, State::InUse(&new), &resource).is_retained);
    }
}
