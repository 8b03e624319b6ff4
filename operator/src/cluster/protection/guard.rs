//! Retains PVs in the seconds between a deletion and the end of the pods.
//!
//! A reconciliation would be too late: it may be waiting for a broker, and a deleted KafkaCluster
//! has none. Invariant: the guard never lets a PV go, so it may run beside a reconciliation. It
//! deletes only the objects that `deletion` has recorded.

use std::time::Duration;

use k8s_openapi::{api::core::v1::ObjectReference, jiff::Timestamp};
use kube::{Client, Resource};
use tokio::time::{Instant, sleep};

use super::{
    deletion, outage,
    state::{self, State},
    volume::{self, Volume},
};
use crate::{
    cluster::{
        Context, ReconcileError,
        context::Lifetime,
        model::names::Names,
        observe::{
            objects::{self, Claim, Observed},
            resource,
        },
        resources::{apply::WriteError, deletion_policy::remove_owners},
    },
    crd::cluster::{DeletionPolicy, KafkaCluster},
    kubernetes::{definition::Definition, events::warn_about, strimzi},
};

/// The watch reports a deletion within this time, unless it is broken.
const WATCH_LAG_MAX: Duration = Duration::from_millis(500);

/// The object whose deletion endangers the PVCs.
#[derive(Debug)]
pub(super) enum Deleted {
    Nothing(Box<KafkaCluster>),
    /// The KafkaCluster, so that its `deletionPolicy` applies.
    Cluster,
    Namespace,
    Crd,
}

impl Deleted {
    pub(super) async fn read(
        client: &Client,
        names: &Names,
        observed: &Observed,
        now: Timestamp,
    ) -> kube::Result<Self> {
        match objects::namespaces(client).get(names.namespace()).await {
            Ok(it) if it.metadata.deletion_timestamp.is_some() => return Ok(Self::Namespace),
            Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => {}
            other => drop(other?),
        }
        match resource::read(client, names).await {
            Ok(Some(parsed)) => return Ok(Self::Nothing(Box::new(parsed.resource))),
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            other => drop(other?),
        }
        let is_removed = match Definition::read::<KafkaCluster>(client).await? {
            Definition::Removed => true,
            // `kubectl replace --force` creates the CRD again at once.
            Definition::Installed(since) => since.is_some_and(|since| {
                let mut claims = observed.claims.iter().chain(&observed.deleted_claims);
                now.duration_since(since.0).as_mins() < 1
                    && claims.any(|it| it.created.is_some_and(|it| it < since.0))
            }),
        };
        Ok(if is_removed { Self::Crd } else { Self::Cluster })
    }

    /// The object for Events. A terminating namespace takes none.
    fn reference(&self, names: &Names) -> ObjectReference {
        match self {
            Self::Nothing(resource) => resource.object_ref(&()),
            Self::Namespace => reference("Namespace", names.namespace()),
            Self::Cluster | Self::Crd => deletion::deleted_cluster(names),
        }
    }
}

pub(super) fn reference(kind: &str, name: &str) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some(kind.to_owned()),
        name: Some(name.to_owned()),
        ..ObjectReference::default()
    }
}

/// Retains the PVs that nobody meant to lose, and publishes an Event for each of `deleted_claims`.
pub(crate) async fn guard<B>(
    context: &Context<B>,
    names: &Names,
    deleted_claims: &[ObjectReference],
) -> Result<(), ReconcileError> {
    let client = &context.client;
    let read = async {
        let observed = objects::observe_claims(client, names).await?;
        let deleted = Deleted::read(client, names, &observed, (context.now)());
        let volumes = volume::read(client, names, &observed);
        let is_outage = outage::read(client, names, &observed);
        let rest = tokio::try_join!(deleted, volumes, is_outage)?;
        let policy = match rest.0 {
            Deleted::Namespace => last_policy(context, names).await?,
            _ => None,
        };
        Ok((observed, rest, policy))
    };
    let (observed, rest, policy) = read.await.map_err(ReconcileError::read)?;
    let (deleted, mut volumes, is_outage) = rest;
    let regarding = deleted.reference(names);
    // All PVs are retained first, because a reservation can fail with a conflict.
    let mut to_reserve = Vec::new();
    let mut late = Vec::new();
    for volume in &mut volumes {
        let was_retained = volume.is_retained;
        let (wanted, reserves) = decide(volume, &deleted, policy, &observed, is_outage);
        update(context, names, &regarding, volume, wanted).await?;
        late.extend((!was_retained && volume.is_released).then(|| volume.name.clone()));
        to_reserve.extend((reserves && volume.is_retained).then_some(volume));
    }
    for volume in to_reserve {
        let mut wanted = volume.clone();
        wanted.reserve();
        volume.update(client, names, wanted).await?;
    }
    if matches!(deleted, Deleted::Crd) {
        // The garbage collector may have missed these, and would delete them when the CRD returns.
        for mut claim in observed.claims {
            remove_owners(client, names, &mut claim).await?;
        }
    }
    for claim in deleted_claims {
        let name = claim.name.as_deref().unwrap_or_default();
        let note = format!("the PVC {name} is deleted; {}", fate(name, &volumes, &late));
        warn_about(
            &context.recorder,
            &regarding,
            claim.clone(),
            "PvcDeleted",
            &note,
        )
        .await;
    }
    if matches!(deleted, Deleted::Cluster) {
        deletion::resume(context, names).await?;
    }
    Ok(())
}

/// The policy of a KafkaCluster that may be gone; `None` if this operator has not seen it go.
async fn last_policy<B>(
    context: &Context<B>,
    names: &Names,
) -> kube::Result<Option<DeletionPolicy>> {
    let client = &context.client;
    let stored = resource::clusters(client, names)
        .get_opt(names.cluster())
        .await?;
    if let Some(stored) = stored {
        let cluster = resource::parse(stored).resource;
        return strimzi::deletion_policy(client, &cluster).await.map(Some);
    }
    let deadline = Instant::now() + WATCH_LAG_MAX;
    loop {
        match context.lifetimes.get(names) {
            Some(Lifetime::Ending(last) | Lifetime::Ended(last, _)) => {
                return strimzi::deletion_policy(client, &last).await.map(Some);
            }
            Some(Lifetime::Reconciled(_)) if Instant::now() < deadline => {
                sleep(WATCH_LAG_MAX / 50).await;
            }
            _ => return Ok(None),
        }
    }
}

/// Says what becomes of the records of a deleted PVC. The `late` PVs were released before they
/// were retained, so their provisioner may be deleting them.
fn fate(claim: &str, volumes: &[Volume], late: &[String]) -> String {
    let pod = claim.strip_prefix("data-");
    let known = volumes.iter().filter(|it| it.version.is_some());
    let known: Vec<_> = known.filter(|it| Some(&*it.pod) == pod).collect();
    match known[..] {
        [only] if only.is_retained && late.contains(&only.name) => format!(
            "its records may be lost, because the PV {} was released before it was retained",
            only.name
        ),
        [only] if only.is_retained => format!("its records stay on the PV {}", only.name),
        [only] => format!("its records are deleted with the PV {}", only.name),
        _ => "its records go unless its PV is retained".to_owned(),
    }
}

/// The PV as it must be now, and whether to reserve it for a KafkaCluster that is applied again.
fn decide(
    volume: &Volume,
    deleted: &Deleted,
    policy: Option<DeletionPolicy>,
    observed: &Observed,
    is_outage: bool,
) -> (Volume, bool) {
    let needs_it =
        |it: &&Claim| volume.is_bound_to(it) && it.quorum.is_some() && !state::is_retired(it);
    let terminating = observed.deleted_claims.iter().find(needs_it);
    let claim = terminating.or_else(|| observed.claims.iter().find(needs_it));
    let mut wanted = volume.clone();
    // Without the KafkaCluster, only an owner shows `deletionPolicy: Delete`.
    let deletes =
        |it: &Claim| policy.map_or_else(|| it.owner().is_some(), |it| it == DeletionPolicy::Delete);
    match (deleted, claim.map(deletes)) {
        (Deleted::Nothing(resource), _) => match state::of(volume, resource, observed) {
            state @ State::Terminating(_) => (state::protected(volume, state, resource), false),
            State::InUse(_) if is_outage && claim.is_some() => {
                wanted.retain_for_outage();
                (wanted, false)
            }
            _ => (wanted, false),
        },
        (Deleted::Namespace, Some(false)) | (Deleted::Crd, Some(true)) => {
            wanted.retain(terminating.map_or("none", |it| &it.uid));
            (
                wanted,
                terminating.is_some() || matches!(deleted, Deleted::Namespace),
            )
        }
        _ => (wanted, false),
    }
}

/// Writes a PV, with an Event if that saves it. Returns whether it has changed.
pub(super) async fn update<B>(
    context: &Context<B>,
    names: &Names,
    regarding: &ObjectReference,
    volume: &mut Volume,
    wanted: Volume,
) -> Result<bool, WriteError> {
    let is_saved = |it: &Volume| it.is_retained && !it.is_retained_for_outage();
    let is_accident = wanted.retained_for.is_some() && !wanted.is_retained_by_default();
    let saves = !is_saved(volume) && is_saved(&wanted) && is_accident;
    let has_changed = volume.update(&context.client, names, wanted).await?;
    if has_changed && saves {
        let Volume { name, pod, .. } = volume;
        let note =
            format!("set the PV {name} to Retain: a deletion endangers the records of {pod}");
        tracing::warn!(namespace = names.namespace(), "{note}");
        let object = reference("PersistentVolume", name);
        warn_about(
            &context.recorder,
            regarding,
            object,
            "VolumeRetained",
            &note,
        )
        .await;
    }
    Ok(has_changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pv_that_was_retained_in_time_promises_its_records() {
        let volumes = [Volume {
            name: "pv".to_owned(),
            pod: "a".to_owned(),
            is_retained: true,
            version: Some("1".to_owned()),
            ..Volume::default()
        }];
        assert!(fate("data-a", &volumes, &[]).contains("stay"));
        assert!(fate("data-a", &volumes, &["pv".to_owned()]).contains("may be lost"));
    }
}
