//! Asks the quorum for its voters, and stores them in the PVCs.
//!
//! Invariant: the PVCs name a node before it gets a vote. So a cluster that is deleted and
//! applied again starts all its voters as controllers, also in the middle of a move.

use std::collections::BTreeSet;

use serde_json::json;

use super::membership::MOVING;
use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        input::StageInput,
        model::{
            obstacle::Obstacle,
            task::Task,
            validate::ValidCluster,
            voters::{self, Voters, Votes},
        },
        observe::{
            objects::Observed,
            pods::BrokerPod,
            votes::{self, VOTERS},
        },
        resources::apply::{WriteError, annotate, assign},
    },
};

/// The present and the wanted voters of the cluster's roster.
pub(crate) async fn survey<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Voters {
    let quorum = observed.quorum();
    // The initial voters do not depend on which pod appears first.
    let pods = observed.pods.iter().filter(|_| quorum.is_some());
    let mut known = Votes {
        initial: quorum.iter().flat_map(voters::initial).collect(),
        stored: votes::stored(&cluster.names, observed),
        started: pods
            .filter_map(|it| Some(cluster.roster.of_pod(&it.name)?.id))
            .collect(),
        reported: None,
    };
    if quorum.is_some() && observed.pods.iter().any(BrokerPod::serves_clients) {
        match context
            .brokers
            .voters(&cluster.names.bootstrap_host())
            .await
        {
            Ok(all) => known.reported = all.iter().map(|it| usize::try_from(it.id).ok()).collect(),
            Err(error) => tracing::debug!(%error, "cannot read the voters of the metadata quorum"),
        }
    }
    Voters::new(&cluster.roster, known)
}

/// Brings the PVCs up to date. Returns a wait if they must be read again before a vote changes.
pub(super) async fn store<B>(input: &StageInput<'_, B>) -> Result<Option<Obstacle>, WriteError> {
    let StageInput {
        context,
        cluster,
        observed,
        ..
    } = *input;
    let claims = || votes::carriers(observed);
    let is_needed =
        !cluster.roster.layout().is_plain() || claims().any(|it| votes::of_claim(it).is_some());
    if !is_needed || !cluster.voters.are_confirmed() {
        return Ok(None);
    }
    let ids: BTreeSet<_> = cluster.voters.iter().collect();
    let outdated: Vec<_> = claims()
        .filter(|it| votes::of_claim(it).as_ref() != Some(&ids))
        .collect();
    if outdated.is_empty() {
        return retire(input).await;
    }
    let annotations = json!({ VOTERS: json!(ids).to_string() });
    for claim in outdated {
        annotate(&context.client, &cluster.names, claim, &annotations).await?;
    }
    let is_moving = cluster.voters.present() != cluster.voters.wanted();
    let reason = if is_moving {
        MOVING
    } else {
        "WaitingForBrokers"
    };
    let message = "storing the voters in the PVCs";
    Ok(Some(Obstacle::temporary(reason, message)))
}

/// Lets the pods of removed controllers end once they have no vote, and calls back those that stay.
async fn retire<B>(input: &StageInput<'_, B>) -> Result<Option<Obstacle>, WriteError> {
    let StageInput {
        context,
        cluster,
        observed,
        ..
    } = *input;
    // The old controllers stop only when the move is complete, so that a revert is quick.
    let is_moving = cluster.voters.surplus(&cluster.roster).next().is_some();
    let mut wait = None;
    for node in cluster
        .roster
        .nodes()
        .iter()
        .filter(|it| !it.roles.is_broker())
    {
        let Some(claim) = observed.claim(&node.pod) else {
            continue;
        };
        let is_needed = node.stays || cluster.voters.may_vote(node.id);
        let (task, verb) = match (is_needed, claim.task == Some(Task::Left)) {
            (true, true) => (None, "joins"),
            (false, false) if !is_moving => (Some(Task::Left), "leaves"),
            _ => continue,
        };
        assign(&context.client, &cluster.names, claim, task).await?;
        wait = Some(Obstacle::temporary(
            MOVING,
            format!("{} {verb} the cluster", node.pod),
        ));
    }
    Ok(wait)
}
