//! Chooses the initial voters of a cluster's metadata quorum once, and stores them in the volume
//! PVCs.
//!
//! New brokers wait. Once all of them answer, their log directories are known, and the operator
//! writes cluster id and voters to the PVCs before it tells any broker. If the operator is
//! killed, the next one reads this list and sends it to the remaining brokers. A cluster that is
//! deleted and applied again finds both beside its records.
//!
//! Two operators may decide at the same time: a frozen operator does not know that it is no longer
//! the leader. Both write to the first PVC first, with the version that they have read. The API
//! server refuses the second write, and that operator then reads the first decision.

use serde_json::json;

use crate::{
    brokers::{Brokers, Quorum},
    cluster::{
        Context,
        model::{
            discard,
            names::Names,
            obstacle::Obstacle,
            task::{TASK, Task},
            validate::ValidCluster,
            voters::Voters,
        },
        observe::{
            addresses::{Waiting, admin_address},
            objects::{Observed, QUORUM},
            pods::BrokerPod,
            votes::starts_as_controller,
        },
        resources::{
            apply::{WriteError, annotate, apply},
            plan::startup,
            restore,
            write::Write,
        },
    },
    crd::cluster::KafkaCluster,
};

/// The progress of forming a cluster's quorum.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuorumState {
    /// The quorum, once it is decided.
    pub quorum: Option<Quorum>,
    /// An awaited change that causes no Kubernetes event.
    pub waiting: Option<Waiting>,
    /// Why empty brokers do not form a new cluster.
    pub refusal: Option<Obstacle>,
}

/// Decides on the quorum if there is none yet, and stores it in every PVC.
pub async fn establish<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<QuorumState, WriteError> {
    let mut state = QuorumState {
        quorum: observed.quorum(),
        waiting: None,
        refusal: None,
    };
    if state.quorum.is_none() {
        restart_without_role(context, cluster, observed).await?;
        state = decide(context, resource, cluster, observed).await;
    }
    let Some(quorum) = &state.quorum else {
        return Ok(state);
    };
    if !remember(context, cluster, observed, quorum).await? {
        let message = "the PVCs have just changed".to_owned();
        let since = (context.now)();
        return Ok(QuorumState {
            quorum: observed.quorum(),
            waiting: Some(Waiting { since, message }),
            refusal: None,
        });
    }
    Ok(state)
}

/// Replaces the pods of empty brokers that were started for another choice of voters.
async fn restart_without_role<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<(), WriteError> {
    for pod in &observed.pods {
        if pod.running_since.is_some()
            && !pod.ready
            && !pod.terminating
            && starts_as_controller(&cluster.names, observed, &pod.name) == Some(true)
            && let Some(address) = admin_address(pod)
            && let Ok(membership) = context.brokers.membership(&address).await
            && membership.is_broker_only
            && membership.quorum.is_none()
        {
            let name = pod.name.clone();
            let uid = pod.uid.clone();
            apply(
                &context.client,
                &cluster.names,
                &[Write::ReplacePod { name, uid }],
            )
            .await?;
        }
    }
    Ok(())
}

/// Asks every future voter for its directory id. If one already belongs to a cluster, its quorum is
/// used for all.
async fn decide<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
) -> QuorumState {
    // With its cluster id, such a broker would restore the wrong backup, or serve without any.
    let wanted = startup(cluster, observed);
    let mut pods = observed.pods.iter();
    if pods.any(|pod| restore::differs(pod, &wanted)) {
        return QuorumState::default();
    }
    let names = &cluster.names;
    let mut voters = Vec::new();
    let roster = &cluster.roster;
    let port = wanted.network().controller_port();
    let initial = Voters::of_new(roster);
    for node in initial.iter().filter_map(|id| roster.get(id)) {
        let id = node.id;
        let name = node.pod.as_str();
        // A terminating pod may belong to an earlier cluster of this name.
        let is_member = |pod: &&BrokerPod| pod.name == name && !pod.terminating;
        let pod = observed.pods.iter().find(is_member);
        // Without a PVC, the decision for this broker could not be stored.
        let pod = pod.filter(|pod| observed.claims.iter().any(|claim| claim.pod == pod.name));
        let running = pod.and_then(|pod| Some((pod, pod.running_since?, admin_address(pod)?)));
        let Some((pod, since, address)) = running else {
            // No polling is needed: the next change of the pod causes an event.
            return QuorumState::default();
        };
        let membership = match context.brokers.membership(&address).await {
            Ok(membership) => membership,
            Err(error) => {
                return QuorumState {
                    quorum: None,
                    waiting: Some(Waiting::silent(pod, since, &error)),
                    refusal: None,
                };
            }
        };
        if membership.quorum.is_some() {
            return QuorumState {
                quorum: membership.quorum,
                ..QuorumState::default()
            };
        }
        if membership.is_broker_only {
            return QuorumState::default();
        }
        let directory = membership.directory_id;
        voters.push(format!("{id}@{}:{port}:{directory}", names.host(name)));
    }
    if let refusal @ Some(_) = refuse_reset(resource, names)
        && !cluster.pools.are_ephemeral()
    {
        return QuorumState {
            refusal,
            ..QuorumState::default()
        };
    }
    let quorum = Quorum {
        cluster_id: (context.new_cluster_id)(),
        voters: voters.join(","),
    };
    QuorumState {
        quorum: Some(quorum),
        waiting: None,
        refusal: None,
    }
}

/// A cluster that has started before begins anew only if a person has given up its volumes.
fn refuse_reset(resource: &KafkaCluster, names: &Names) -> Option<Obstacle> {
    let id = resource.status.as_ref()?.cluster_id.as_ref()?;
    let message = format!(
        "the volumes of the cluster {id} are gone, and the brokers wait on empty ones. If the old \
         PVs exist, clear the uid in each claimRef, then delete the new PVCs and the pods. \
         Otherwise restore a backup, or start empty: {}",
        discard::command(names, id)
    );
    (!discard::lists(resource, id)).then(|| Obstacle::permanent("AllVolumesLost", message))
}

/// Writes the quorum to the PVCs that have none. Returns whether all PVCs have one now. A PVC
/// that has changed since it was read must be read again first.
async fn remember<B>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
    quorum: &Quorum,
) -> Result<bool, WriteError> {
    let text = json!(quorum).to_string();
    let layout = observed.layout().unwrap_or_default();
    for claim in observed.claims.iter().filter(|it| it.quorum.is_none()) {
        // A PVC that waited for its volume since an earlier cluster may name other zones.
        let mut annotations = layout.claim_annotations(&cluster.names, &claim.pod);
        annotations[QUORUM] = text.as_str().into();
        let range = layout.range_of_pod(&cluster.names, &claim.pod);
        if observed.quorum().is_some() && range.is_none_or(|it| !it.controller_only) {
            // The cluster already exists, so this broker is a new one.
            annotations[TASK] = json!(Task::Fill);
        }
        if !annotate(&context.client, &cluster.names, claim, &annotations).await? {
            return Ok(false);
        }
    }
    Ok(true)
}
