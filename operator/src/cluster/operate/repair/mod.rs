//! Repairs brokers whose node, volume or disk is gone.
//!
//! - `damage`, `diagnosis`: the kinds of damage, and their proofs
//! - `volume`, `pin`: where a volume is, and whether a pod can get there
//! - `remedy`: chooses the next step
//! - this file: checks that the step is safe, and takes it
//!
//! Invariant: a PVC is deleted only while all other brokers serve and confirm that they
//! have its records, and only after its PersistentVolume was set to `Retain`. Several brokers that
//! fail together have a common cause, which a person must look at.

mod damage;
mod diagnosis;
mod pin;
mod remedy;
mod volume;

use futures_util::future::join_all;
use kube::{
    Resource,
    api::{DeleteParams, Patch},
};
use serde_json::json;

use self::{
    damage::{Damage, renewal},
    diagnosis::diagnose,
    remedy::Remedy,
};
use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        input::StageInput,
        model::{
            activity::{Activity, Report},
            discard::DISCARD,
            obstacle::Obstacle,
            task::INCIDENT,
            validate::ValidCluster,
        },
        observe::{
            broker_admin::Orders,
            lost_quorum,
            objects::{Claim, Observed, claims, persistent_volumes, pods},
            pods::BrokerPod,
        },
        protection::VOLUME_OF,
        resources::apply::{WriteError, annotate, manager, only},
    },
    crd::cluster::KafkaCluster,
    kubernetes::events::warn,
};

/// The repair of one broker.
struct Repair<'a, B> {
    context: &'a Context<B>,
    resource: &'a KafkaCluster,
    cluster: &'a ValidCluster,
    observed: &'a Observed,
    id: usize,
    pod: &'a BrokerPod,
}

/// Takes at most one step. The report has an activity if it did: `observed` is then out of date.
pub(crate) async fn repair<B: Brokers>(input: &StageInput<'_, B>) -> Result<Report, WriteError> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
    } = *input;
    if observed.quorum().is_none() {
        return Ok(before_start(input).await);
    }
    let layout = cluster.roster.layout();
    let remedies = observed.pods.iter().map(|pod| async move {
        let claim = observed.claim(&pod.name);
        let damage = diagnose(input, pod, claim).await;
        remedy::choose(damage, pod, claim, resource.spec.repair, (context.now)())
    });
    let mut report = Report::default();
    for (pod, remedy) in observed.pods.iter().zip(join_all(remedies).await) {
        let (Some(id), Some(remedy)) = (layout.broker_of(&cluster.names, &pod.name), remedy) else {
            continue;
        };
        // A broker that leaves needs no volume, but `scale` needs its PVC.
        if !cluster.roster.stays(id) && remedy != Remedy::ForcePod {
            continue;
        }
        let repair = Repair {
            context,
            resource,
            cluster,
            observed,
            id,
            pod,
        };
        let Some(obstacle) = repair.carry_out(remedy).await? else {
            let message = "the node or the volume of a broker has failed";
            report.activity = Some(Activity::silent("Repairing", message));
            break;
        };
        report
            .obstacles
            .push(obstacle.in_pool(cluster.pool_of(&pod.name)));
    }
    Ok(report)
}

/// Only reports, because no broker can confirm that a step is safe before the cluster has started.
async fn before_start<B: Brokers>(input: &StageInput<'_, B>) -> Report {
    let pending = input
        .observed
        .pods
        .iter()
        .filter(|it| it.is_unschedulable());
    let obstacles = pending.map(|pod| async move {
        let claim = input.observed.claim(&pod.name)?;
        match diagnose(input, pod, Some(claim)).await? {
            Damage::NeedsPerson(obstacle) => Some(obstacle),
            Damage::MissingVolume => {
                let renewal = renewal(&input.cluster.names, claim);
                let why = format!(
                    "the cluster has not started. Restore the volume, or give it up: {renewal}"
                );
                Some(lost(pod, &why))
            }
            Damage::DeadNode | Damage::FailedDisk => None,
        }
    });
    Report {
        activity: None,
        obstacles: join_all(obstacles).await.into_iter().flatten().collect(),
    }
}

fn lost(pod: &BrokerPod, why: &str) -> Obstacle {
    let name = &pod.name;
    let message = format!("the volume of {name} is lost and is not replaced: {why}");
    Obstacle::permanent("VolumeLost", message)
}

/// Why the cluster cannot do without the data of a broker.
enum Objection {
    OnlyVoter,
    AnotherIsDown,
    /// The words of a broker.
    Needed(String),
    /// The failure of a request to a broker.
    Unconfirmed(String),
}

impl Objection {
    fn cause(&self) -> &str {
        match self {
            Self::OnlyVoter => "no other broker is a voter of the metadata quorum",
            Self::AnotherIsDown => "another broker is down too",
            Self::Needed(cause) | Self::Unconfirmed(cause) => cause,
        }
    }

    /// The advice for a lost volume. `renewal` has the commands that give it up.
    fn remedy(&self, renewal: &str) -> String {
        match self {
            Self::OnlyVoter => format!(
                "Restore the volume. Without it the cluster must start empty: annotate it with \
                 {DISCARD}=CLUSTER_ID, and delete all its PVCs and pods"
            ),
            Self::AnotherIsDown => {
                "Bring back the other brokers, or restore this volume".to_owned()
            }
            Self::Needed(_) => format!(
                "Restore the volume, or bring the other replicas back in sync. To give up the \
                 records that only this volume has: {renewal}"
            ),
            Self::Unconfirmed(_) => "Let the operator reach the other brokers".to_owned(),
        }
    }
}

impl<B: Brokers> Repair<'_, B> {
    /// Takes the step, or returns why it must wait.
    async fn carry_out(&self, remedy: Remedy<'_>) -> Result<Option<Obstacle>, WriteError> {
        let name = &self.pod.name;
        let this_pod = only(&self.pod.uid);
        match remedy {
            Remedy::ForcePod => {
                self.delete_pod(&this_pod.grace_period(0)).await?;
                let note = format!("removed {name}: its node is deleted or out of service");
                self.warn("PodForceDeleted", &note).await;
            }
            Remedy::RenewPod => self.delete_pod(&this_pod).await?,
            Remedy::Record(claim, incident) => {
                let annotations = json!({ INCIDENT: incident.map(|it| json!(it).to_string()) });
                annotate(
                    &self.context.client,
                    &self.cluster.names,
                    claim,
                    &annotations,
                )
                .await?;
            }
            Remedy::Wait(due) => {
                let message =
                    format!("the volume of {name} is missing, and will count as lost at {due:.0}");
                return Ok(Some(Obstacle::temporary("VolumeMissing", message)));
            }
            Remedy::Report(obstacle) => return Ok(Some(obstacle)),
            Remedy::Remount => {
                if let Some(objection) = self.objection().await {
                    let message = format!(
                        "the disk of {name} has failed, and {}. Check the disk, and delete the \
                         pod {name}, so that Kubernetes mounts its volume again",
                        objection.cause()
                    );
                    return Ok(Some(Obstacle::permanent("BrokerFailed", message)));
                }
                self.delete_pod(&this_pod).await?;
                let note = format!("restarting {name}: its disk has failed");
                self.warn("DiskFailed", &note).await;
            }
            Remedy::ReplaceVolume(claim) => {
                if let Some(why) = self.release(claim).await? {
                    return Ok(Some(lost(self.pod, &why)));
                }
                let volume = claim.volume.as_deref().unwrap_or_default();
                let note = format!("{name} gets a new volume in place of {volume}");
                self.warn("VolumeReleased", &note).await;
                self.delete_pod(&this_pod).await?;
            }
        }
        Ok(None)
    }

    async fn objection(&self) -> Option<Objection> {
        if self.cluster.voters.is_only(self.id) {
            return Some(Objection::OnlyVoter);
        }
        let orders = Orders::new(self.context, self.cluster, self.observed);
        if !orders.all_serve_beside(self.id) {
            return Some(Objection::AnotherIsDown);
        }
        match orders.need_of_volume(self.id).await {
            Ok(need) => need.map(Objection::Needed),
            Err(failure) => Some(Objection::Unconfirmed(failure.message)),
        }
    }

    /// Gives up a PVC, or says why not and what a person can do.
    async fn release(&self, claim: &Claim) -> Result<Option<String>, WriteError> {
        let renewal = renewal(&self.cluster.names, claim);
        if let Some(it) = self.objection().await {
            let more = match it {
                Objection::AnotherIsDown if self.cluster.voters.has_no_vote(self.id) => {
                    format!(". To give up this volume: {renewal}")
                }
                Objection::AnotherIsDown => lost_quorum::advice(self.cluster, self.observed),
                _ => String::new(),
            };
            let cause = it.cause();
            let remedy = it.remedy(&renewal);
            return Ok(Some(format!("{cause}. {remedy}{more}")));
        }
        if !self.resource.spec.repair.replace_volumes {
            return Ok(Some(format!(
                "spec.repair.replaceVolumes is false. The other brokers have its records. Set \
                 that field to true, or run: {renewal}"
            )));
        }
        let Err(error) = self.retain_and_delete(claim).await else {
            return Ok(None);
        };
        match error.source.as_ref() {
            kube::Error::Api(status) if status.is_forbidden() => Ok(Some(format!(
                "the operator may not {}. The other brokers have its records. Set the chart's \
                 values nodes.read and volumes.replace to true, or run: {renewal}",
                error.action
            ))),
            _ => Err(error),
        }
    }

    async fn retain_and_delete(&self, claim: &Claim) -> Result<(), WriteError> {
        let client = &self.context.client;
        let failed = |action, source| WriteError {
            action,
            source: Box::new(source),
        };
        if let (Some(volume), false) = (&claim.volume, claim.is_lost) {
            let retain = json!({
                "metadata": { "labels": { VOLUME_OF: null } },
                "spec": { "persistentVolumeReclaimPolicy": "Retain" },
            });
            let retained = persistent_volumes(client)
                .patch(volume, &manager(), &Patch::Merge(retain))
                .await;
            retained.map_err(|it| failed(format!("retain PersistentVolume {volume}"), it))?;
        }
        let name = &claim.name;
        let deleted = claims(client, &self.cluster.names)
            .delete(name, &only(&claim.uid))
            .await;
        deleted.map_err(|it| failed(format!("delete PersistentVolumeClaim {name}"), it))?;
        Ok(())
    }

    async fn delete_pod(&self, parameters: &DeleteParams) -> Result<(), WriteError> {
        let name = &self.pod.name;
        let api = pods(&self.context.client, &self.cluster.names);
        match api.delete(name, parameters).await {
            Ok(_) => Ok(()),
            // The pod is gone, or a new pod has its name.
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
            Err(source) => Err(WriteError {
                action: format!("delete Pod {name}"),
                source: Box::new(source),
            }),
        }
    }

    async fn warn(&self, reason: &str, note: &str) {
        tracing::warn!(namespace = self.cluster.names.namespace(), "{note}");
        warn(
            &self.context.recorder,
            &self.resource.object_ref(&()),
            reason,
            note,
        )
        .await;
    }
}
