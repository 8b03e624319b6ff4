//! Who begins a cluster's metadata quorum: decided once, and remembered beside the volumes.
//!
//! New brokers wait. Once all of them answer, their data folders are known, and the operator writes
//! cluster id and voters to the volume claims before it tells any broker. If the operator is
//! killed, the next one reads this list and sends it to the remaining brokers. A cluster that is
//! deleted and applied again finds both beside its records.
//!
//! Two operators may decide at the same time: one that was frozen does not know that it leads no
//! more. Both write to the first claim first, in the version that they have read. The API server
//! refuses the second, which then reads what the first one wrote.

use serde_json::json;

use super::{
    Context,
    apply::{WriteError, annotate},
    contact::{Waiting, admin_address},
    layout::ZONES,
    names::CONTROLLER_PORT,
    observe::{Observed, QUORUM},
    plan,
    pods::BrokerPod,
    task::{TASK, Task},
    validate::ValidCluster,
    voters::Voters,
};
use crate::brokers::{Brokers, Quorum};

/// How far the brokers of a cluster have come to know each other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Founding {
    /// The quorum, once it is decided.
    pub quorum: Option<Quorum>,
    /// What no event will tell of.
    pub waiting: Option<Waiting>,
}

/// Decides on the quorum if that is still to do, and remembers it beside every volume.
pub async fn found<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<Founding, WriteError> {
    let mut founding = Founding {
        quorum: observed.quorum(),
        waiting: None,
    };
    if founding.quorum.is_none() {
        founding = decide(context, cluster, observed).await;
    }
    let Some(quorum) = &founding.quorum else {
        return Ok(founding);
    };
    if !remember(context, cluster, observed, quorum).await? {
        let message = "the volume claims have just changed".to_owned();
        let since = (context.now)();
        return Ok(Founding {
            quorum: observed.quorum(),
            waiting: Some(Waiting { since, message }),
        });
    }
    Ok(founding)
}

/// Asks every broker that shall vote for its data folder. One that belongs to a cluster already
/// decides for all.
async fn decide<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Founding {
    let Some(layout) = plan::layout(observed) else {
        return Founding::default();
    };
    let names = &cluster.names;
    let mut voters = Vec::new();
    let founders = Voters::of_new(cluster.replicas).iter().count();
    for (id, name) in layout.pods(names, founders).into_iter().enumerate() {
        // One that is about to go may belong to an earlier cluster of this name.
        let is_member = |pod: &&BrokerPod| pod.name == name && !pod.terminating;
        let pod = observed.pods.iter().find(is_member);
        let pod = pod.filter(|pod| !pod.is_standalone());
        // Without its claim, nobody could remember what this broker is told.
        let pod = pod.filter(|pod| observed.claims.iter().any(|claim| claim.pod == pod.name));
        let running = pod.and_then(|pod| Some((pod, pod.running_since?, admin_address(pod)?)));
        let Some((pod, since, address)) = running else {
            // Its next step is an event.
            return Founding::default();
        };
        let membership = match context.brokers.membership(&address).await {
            Ok(membership) => membership,
            Err(error) => {
                return Founding {
                    quorum: None,
                    waiting: Some(Waiting::silent(pod, since, &error)),
                };
            }
        };
        if membership.quorum.is_some() {
            return Founding {
                quorum: membership.quorum,
                waiting: None,
            };
        }
        let directory = membership.directory_id;
        voters.push(format!(
            "{id}@{}:{CONTROLLER_PORT}:{directory}",
            names.host(&name)
        ));
    }
    let quorum = Quorum {
        cluster_id: (context.new_cluster_id)(),
        voters: voters.join(","),
    };
    Founding {
        quorum: Some(quorum),
        waiting: None,
    }
}

/// Writes the quorum to the claims that have none. Returns whether all of them have one: a claim
/// that somebody else has written meanwhile has to be read again first.
async fn remember<B>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
    quorum: &Quorum,
) -> Result<bool, WriteError> {
    let text = json!(quorum).to_string();
    // A claim that waited for its volume since an earlier cluster may name other zones.
    let zones = plan::layout(observed).unwrap_or_default().annotation();
    let mut annotations = json!({ QUORUM: text, ZONES: zones });
    if observed.quorum().is_some() {
        // The cluster has worked without this broker.
        annotations[TASK] = json!(Task::Fill);
    }
    for claim in observed.claims.iter().filter(|it| it.quorum.is_none()) {
        if !annotate(&context.client, &cluster.names, claim, &annotations).await? {
            return Ok(false);
        }
    }
    Ok(true)
}
