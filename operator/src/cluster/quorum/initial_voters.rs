//! Chooses the initial voters of a cluster's metadata quorum once, and stores them in the volume
//! claims.
//!
//! New brokers wait. Once all of them answer, their data folders are known, and the operator writes
//! cluster id and voters to the volume claims before it tells any broker. If the operator is
//! killed, the next one reads this list and sends it to the remaining brokers. A cluster that is
//! deleted and applied again finds both beside its records.
//!
//! Two operators may decide at the same time: a frozen operator does not know that it is no longer
//! the leader. Both write to the first claim first, with the version that they have read. The API
//! server refuses the second write, and that operator then reads the first decision.

use serde_json::json;

use crate::{
    brokers::{Brokers, Quorum},
    cluster::{
        Context,
        model::{
            discard,
            names::{CONTROLLER_PORT, Names},
            obstacle::Obstacle,
            task::{TASK, Task},
            validate::ValidCluster,
            voters::Voters,
            zones::ZONES,
        },
        observe::{
            addresses::{Waiting, admin_address},
            objects::{Observed, QUORUM},
            pods::BrokerPod,
        },
        resources::{
            apply::{WriteError, annotate},
            plan::startup,
            restore,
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

/// Decides on the quorum if there is none yet, and stores it in every volume claim.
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
        state = decide(context, resource, cluster, observed).await;
    }
    let Some(quorum) = &state.quorum else {
        return Ok(state);
    };
    if !remember(context, cluster, observed, quorum).await? {
        let message = "the volume claims have just changed".to_owned();
        let since = (context.now)();
        return Ok(QuorumState {
            quorum: observed.quorum(),
            waiting: Some(Waiting { since, message }),
            refusal: None,
        });
    }
    Ok(state)
}

/// Asks every future voter for its directory id. If one already belongs to a cluster, its quorum is
/// used for all.
async fn decide<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
) -> QuorumState {
    let Some(layout) = observed.layout() else {
        return QuorumState::default();
    };
    // With its cluster id, such a broker would restore the wrong backup, or serve without any.
    let wanted = startup(cluster, observed);
    let mut pods = observed.pods.iter();
    if pods.any(|pod| restore::differs(pod, &wanted)) {
        return QuorumState::default();
    }
    let names = &cluster.names;
    let mut voters = Vec::new();
    let initial = Voters::of_new(cluster.replicas).iter().count();
    for (id, name) in layout.pods(names, initial).into_iter().enumerate() {
        // A terminating pod may belong to an earlier cluster of this name.
        let is_member = |pod: &&BrokerPod| pod.name == name && !pod.terminating;
        let pod = observed.pods.iter().find(is_member);
        let pod = pod.filter(|pod| !pod.is_standalone());
        // Without a claim, the decision for this broker could not be stored.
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
                waiting: None,
                refusal: None,
            };
        }
        let directory = membership.directory_id;
        voters.push(format!(
            "{id}@{}:{CONTROLLER_PORT}:{directory}",
            names.host(&name)
        ));
    }
    if let refusal @ Some(_) = refuse_reset(resource, names) {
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

/// Writes the quorum to the claims that have none. Returns whether all claims have one now. A claim
/// that has changed since it was read must be read again first.
async fn remember<B>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
    quorum: &Quorum,
) -> Result<bool, WriteError> {
    let text = json!(quorum).to_string();
    // A claim that waited for its volume since an earlier cluster may name other zones.
    let zones = observed.layout().unwrap_or_default().annotation();
    let mut annotations = json!({ QUORUM: text, ZONES: zones });
    if observed.quorum().is_some() {
        // The cluster already exists, so this broker is a new one.
        annotations[TASK] = json!(Task::Fill);
    }
    for claim in observed.claims.iter().filter(|it| it.quorum.is_none()) {
        if !annotate(&context.client, &cluster.names, claim, &annotations).await? {
            return Ok(false);
        }
    }
    Ok(true)
}
