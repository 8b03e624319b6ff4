//! Labels the PVs of a cluster, and returns those of deleted PVCs to their brokers.
//!
//! One deleted PVC is a request for an empty volume, if the other brokers have its records.

use futures_util::future::join_all;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Resource;
use odradek_admin_api::restart_safety::RestartSafety;
use serde_json::json;

use super::{
    advice,
    guard::{self, Deleted},
    outage,
    state::{self, State},
    volume::{self, Volume},
};
use crate::{
    brokers::Brokers,
    cluster::{
        Context, ReconcileError,
        model::{names::Names, obstacle::Obstacle, zones::Layout},
        observe::{
            addresses::admin_address,
            objects::{Claim, Observed, QUORUM, claims},
            pods::BrokerPod,
            votes,
        },
        resources::{
            apply::{WriteError, annotate, apply, only},
            recreate::{failed, unless_changed},
            write::Write,
        },
    },
    crd::{cluster::KafkaCluster, warnings::Warning},
    kubernetes::events::warn_about,
};

/// A StatefulSet replaces a pod within this time, unless a quota or a webhook refuses it.
const POD_GAP_MAX: SignedDuration = SignedDuration::from_secs(5);

/// The result of the stage.
#[derive(Debug, Default)]
pub(crate) struct Protection {
    pub(crate) obstacles: Vec<Obstacle>,
    pub(crate) warning: Option<Warning>,
    /// Whether a broker waits for its PV. No broker may join with an empty volume meanwhile.
    pub(crate) is_rebinding: bool,
}

/// Takes the next step. Completes `observed` with what deleted PVCs knew of the cluster.
pub(crate) async fn step<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    names: &Names,
    observed: &mut Observed,
) -> Result<Protection, ReconcileError> {
    let volumes = volume::read(&context.client, names, observed).await;
    let volumes = volumes.map_err(ReconcileError::read)?.into_iter();
    let mut volumes: Vec<_> = volumes
        .map(|it| (state::of(&it, resource, observed), it))
        .collect();
    let stage = Stage {
        layout: observed.layout().unwrap_or_default(),
        is_outage: outage::is_outage(names, observed, &observed.pods),
        context,
        resource,
        names,
        observed,
    };
    if volumes.iter().any(|(state, it)| {
        state.is_endangered() || !it.is_retained && it.version.is_some() && stage.is_exposed(*state)
    }) {
        // The KafkaCluster was read before its PVCs, which may be following it.
        let deleted = Deleted::read(&context.client, names, observed, (context.now)()).await;
        if !matches!(deleted.map_err(ReconcileError::read)?, Deleted::Nothing(_)) {
            return Ok(Protection::default());
        }
    }
    for (state, volume) in &mut volumes {
        stage.protect(volume, *state).await?;
    }
    stage.end_outage(&mut volumes).await?;
    stage.reserve(&mut volumes).await?;
    let protection = stage.recover(&volumes).await?;
    volumes.retain(|(state, _)| state.is_endangered());
    let pods: Vec<_> = volumes.into_iter().map(|(_, it)| it.pod).collect();
    let terminating = observed.deleted_claims.iter();
    let terminating = terminating.filter(|it| it.quorum.is_some() && pods.contains(&it.pod));
    observed.claims.extend(terminating.cloned());
    observed.endangered = pods;
    Ok(protection)
}

struct Stage<'a, B> {
    context: &'a Context<B>,
    resource: &'a KafkaCluster,
    names: &'a Names,
    observed: &'a Observed,
    layout: Layout,
    is_outage: bool,
}

impl<B: Brokers> Stage<'_, B> {
    /// Whether a PV needs `Retain` before anybody deletes its PVC. Only a pod with a node holds
    /// its PVC. A pod may be pending or missing for days, and people then delete the PVC.
    fn is_exposed(&self, state: State<'_>) -> bool {
        let State::InUse(claim) = state else {
            return false;
        };
        let is_pending = self
            .pod(&claim.pod)
            .is_some_and(BrokerPod::is_unschedulable);
        let mut pods = self.observed.pods.iter();
        let is_held = pods.any(|it| it.name == claim.pod && it.node.is_some());
        outage::has_data(claim) && (self.is_outage || is_pending || !is_held && self.has_waited())
    }

    /// Whether the cluster has waited for longer than a restart leaves a PVC without a pod.
    fn has_waited(&self) -> bool {
        let waits = self.resource.status.iter().flat_map(|it| &it.waits);
        let mut times = waits.filter_map(|it| it.since.parse::<Timestamp>().ok());
        self.resource.spec.paused || times.any(|it| it + POD_GAP_MAX <= (self.context.now)())
    }

    async fn protect(&self, volume: &mut Volume, state: State<'_>) -> Result<(), WriteError> {
        let mut wanted = state::protected(volume, state, self.resource);
        if matches!(state, State::InUse(it) if it.quorum.is_some()) {
            let range = self.layout.range_of_pod(self.names, &volume.pod);
            wanted.range = range.filter(|_| !self.layout.is_plain()).cloned();
        }
        if self.is_exposed(state) {
            wanted.retain_for_outage();
        }
        let regarding = self.resource.object_ref(&());
        let has_changed =
            guard::update(self.context, self.names, &regarding, volume, wanted).await?;
        if has_changed && state == State::Abandoned {
            let fate = if volume.is_retained {
                "is given up; its disk stays until you delete it"
            } else {
                "is deleted with its records"
            };
            self.warn("VolumeReleased", volume, fate).await;
        }
        Ok(())
    }

    /// Gives PVs their reclaim policy back when their brokers serve again.
    async fn end_outage(&self, volumes: &mut [(State<'_>, Volume)]) -> Result<(), ReconcileError> {
        let client = &self.context.client;
        let names = self.names;
        for (state, volume) in volumes {
            // The pods are read again, because the PV may be retained for a newer outage.
            if volume.is_retained_for_outage()
                && matches!(state, State::InUse(it) if !state::is_retired(it))
                && self.pod(&volume.pod).is_some_and(|it| it.ready)
                && !self.is_outage
                && !outage::read(client, names, self.observed)
                    .await
                    .map_err(ReconcileError::read)?
            {
                let mut wanted = volume.clone();
                wanted.is_retained = false;
                wanted.retained_for = None;
                volume.update(client, names, wanted).await?;
            }
        }
        Ok(())
    }

    /// Reserves the endangered PVs, or lets a single one be replaced.
    async fn reserve(&self, volumes: &mut [(State<'_>, Volume)]) -> Result<(), WriteError> {
        let is_single = volumes.iter().filter(|(it, _)| it.is_endangered()).count() == 1;
        let awaited = self.awaited(volumes).into_iter();
        let awaited: Vec<_> = awaited.map(|it| it.name.clone()).collect();
        for (state, volume) in volumes {
            let is_awaited = awaited.contains(&volume.name);
            if !is_awaited && !state::may_reserve(volume, *state, self.observed) {
                continue;
            }
            if is_awaited || !is_single || !self.is_replicated(&volume.pod).await {
                let mut wanted = volume.clone();
                wanted.reserve();
                volume
                    .update(&self.context.client, self.names, wanted)
                    .await?;
            } else if *state == State::Unclaimed {
                *state = State::Abandoned;
                self.protect(volume, *state).await?;
            }
        }
        Ok(())
    }

    fn awaited<'a>(&self, volumes: &'a [(State<'_>, Volume)]) -> Vec<&'a Volume> {
        let all = volumes.iter().map(|(_, it)| it);
        state::awaited(all, self.resource, self.observed)
    }

    async fn recover(&self, volumes: &[(State<'_>, Volume)]) -> Result<Protection, WriteError> {
        let mut rebinding = Vec::new();
        let mut terminating = Vec::new();
        let mut deleted = Vec::new();
        for (state, volume) in volumes {
            match state {
                State::InUse(_) | State::Terminating(_) if volume.is_terminating => {
                    deleted.push(volume);
                }
                State::Terminating(_) => terminating.push(volume),
                State::Unclaimed => rebinding.push(self.rebind(volume).await?),
                State::InUse(claim) => rebinding.extend(self.adopt(volume, claim).await?),
                State::Abandoned | State::Foreign => {}
            }
        }
        if self.observed.claims.iter().any(|it| it.has_volume) {
            rebinding.extend(advice::passed_over(self.names, &self.awaited(volumes)));
        }
        let is_rebinding = !rebinding.is_empty();
        let mut obstacles = rebinding;
        obstacles.extend(advice::deleted_volumes(&deleted));
        let running = terminating.iter().filter_map(|it| self.pod(&it.pod));
        if let Some(next) = running.min_by_key(|it| it.ready) {
            let may_stop = !next.ready || self.may_stop(&next.name).await;
            obstacles.push(advice::terminating(
                self.names,
                &terminating,
                may_stop.then_some(&next.name),
            ));
            // No event says that a broker has caught up, so a temporary obstacle makes us poll.
            terminating.retain(|_| !may_stop);
        }
        obstacles.extend(terminating.first().map(|it| advice::rebinding(it)));
        let mut exposed = volumes.iter().filter(|(state, it)| {
            let wanted = state::protected(it, *state, self.resource);
            !it.is_retained && wanted.is_retained && wanted.is_retained_in_advance
        });
        let mut warning = None;
        if state::retains_in_advance(self.resource) {
            obstacles.extend(exposed.next().map(|(_, it)| advice::cannot_retain(it)));
        } else if exposed.any(|(_, it)| it.is_hidden || it.version.is_some()) {
            warning = Some(advice::not_retained());
        }
        Ok(Protection {
            obstacles,
            warning,
            is_rebinding,
        })
    }

    /// Removes a PVC that got a new volume before the old one was reserved, and then its pod.
    async fn rebind(&self, volume: &Volume) -> Result<Obstacle, WriteError> {
        let client = &self.context.client;
        let names = self.names;
        let stalled = |remedy| Ok(advice::cannot_rebind(names, volume, remedy));
        let pod = self.pod(&volume.pod);
        if let Some(claim) = self.observed.claim(&volume.pod).filter(|it| it.has_volume) {
            if !volume.fits(claim) {
                return stalled(
                    "Give the old PV the size and the VolumeAttributesClass of the PVC",
                );
            }
            if self.resource.spec.paused || !self.resource.spec.repair.replace_volumes {
                return stalled(
                    "With spec.paused or without spec.repair.replaceVolumes, the \
                                operator deletes nothing. Check that the new volume is empty",
                );
            }
            if pod.is_some_and(|it| it.ready) {
                return stalled("Check that the records on the new volume are not needed");
            }
            if volume.is_reserved() && self.is_empty(claim).await {
                let deleted = claims(client, names)
                    .delete(&claim.name, &only(&claim.uid))
                    .await;
                let action = format!("delete PersistentVolumeClaim {}", claim.name);
                unless_changed(deleted.map(drop)).map_err(failed(action))?;
            }
        } else if let Some(pod) = pod.filter(|it| !it.ready && !self.resource.spec.paused)
            && self
                .observed
                .deleted_claims
                .iter()
                .any(|it| it.pod == pod.name)
        {
            let name = pod.name.clone();
            let uid = pod.uid.clone();
            apply(client, names, &[Write::ReplacePod { name, uid }]).await?;
        }
        Ok(advice::rebinding(volume))
    }

    /// A broker stores nothing before its PVC has the quorum. A PV that is not named after the UID
    /// of its PVC may be older, and then only the broker knows.
    async fn is_empty(&self, claim: &Claim) -> bool {
        if claim
            .volume
            .as_ref()
            .is_some_and(|it| it.ends_with(&claim.uid))
        {
            return true;
        }
        let Some(address) = self.pod(&claim.pod).and_then(admin_address) else {
            return false;
        };
        let membership = self.context.brokers.membership(&address).await;
        membership.is_ok_and(|it| it.quorum.is_none())
    }

    /// Copies the quorum to the next PVC of a PV, so that its broker does not count as a new one.
    async fn adopt(&self, volume: &Volume, claim: &Claim) -> Result<Option<Obstacle>, WriteError> {
        let id = state::cluster_id(self.resource, self.observed);
        let quorum = volume
            .quorum
            .as_ref()
            .filter(|it| id.as_ref() == Some(&it.cluster_id));
        let (Some(quorum), None) = (quorum, &claim.quorum) else {
            return Ok(None);
        };
        let mut annotations = self.layout.claim_annotations(self.names, &claim.pod);
        annotations[QUORUM] = json!(quorum).to_string().into();
        if annotate(&self.context.client, self.names, claim, &annotations).await? {
            self.warn(
                "VolumeRebound",
                volume,
                "has a new PVC, and all its records",
            )
            .await;
        }
        Ok(Some(advice::rebinding(volume)))
    }

    /// Whether at least half of the nodes confirm that others have the data of this one.
    async fn is_replicated(&self, pod: &str) -> bool {
        let replicas = self.observed.replicas().max(1);
        let answers = self.ask_others(pod).await;
        let voters = votes::stored(self.names, self.observed);
        // Brokers stay ready without a quorum, so they cannot vouch for a controller's volume.
        let others = self
            .observed
            .pods
            .iter()
            .filter(|it| it.ready && it.name != pod);
        let voting =
            others.filter(|it| self.broker(&it.name).is_some_and(|id| voters.contains(&id)));
        voters.len() < 2 * voting.count()
            && self.has_serving_peers(pod)
            && replicas <= 2 * answers.len()
            && answers
                .iter()
                .all(|it| it.offline.is_empty() && it.single_replica.is_empty())
    }

    /// Whether at least half of the brokers serve beside this one. Controllers have no records.
    fn has_serving_peers(&self, pod: &str) -> bool {
        let is_broker = |id: &usize| {
            self.layout
                .range_of(*id)
                .is_none_or(|it| !it.controller_only)
        };
        let nodes = self.observed.nodes_in_sets(self.names, &self.layout);
        let pods = self.observed.pods.iter();
        let serving = pods.filter(|it| it.serves_clients() && it.name != pod);
        self.broker(pod).is_some_and(|id| !is_broker(&id))
            || nodes.into_iter().filter(is_broker).count() <= 2 * serving.count()
    }

    async fn may_stop(&self, pod: &str) -> bool {
        let replicas = self.observed.replicas();
        let answers = self.ask_others(pod).await;
        replicas <= answers.len() + 1
            && (votes::stored(self.names, self.observed).len() < 3
                || answers.iter().all(|it| !it.too_few_voters))
            && answers
                .iter()
                .all(|it| it.offline.is_empty() && it.under_min_isr.is_empty())
    }

    async fn ask_others(&self, pod: &str) -> Vec<RestartSafety> {
        let others = self
            .observed
            .pods
            .iter()
            .filter(|it| it.ready && it.name != pod);
        let answers = others.map(|other| async move {
            let address = admin_address(other)?;
            let broker = self.broker(pod)?;
            self.context
                .brokers
                .restart_safety(&address, broker)
                .await
                .ok()
        });
        join_all(answers).await.into_iter().flatten().collect()
    }

    fn broker(&self, pod: &str) -> Option<usize> {
        self.observed.layout()?.broker_of(self.names, pod)
    }

    fn pod(&self, name: &str) -> Option<&BrokerPod> {
        self.observed
            .pods
            .iter()
            .find(|it| it.name == name && !it.terminating)
    }

    async fn warn(&self, reason: &str, volume: &Volume, fate: &str) {
        let note = format!("the PV {} of {} {fate}", volume.name, volume.pod);
        let object = guard::reference("PersistentVolume", &volume.name);
        let regarding = self.resource.object_ref(&());
        warn_about(&self.context.recorder, &regarding, object, reason, &note).await;
    }
}
