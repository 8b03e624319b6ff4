//! Adds and removes voters of the metadata quorum, one in each reconciliation.
//!
//! All new voters are added first. The old ones then go, the active controller last, so that a move
//! causes one election. `bootstrap` removes the old vote of a node that has lost its disk.

use odradek_client::{Address, Error, ErrorCode, parse_uuid};

use crate::{
    brokers::{Brokers, Voter, waits_for_unfencing},
    cluster::{
        Context,
        input::StageInput,
        model::{names::Names, obstacle::Obstacle, roster::Node},
        observe::{addresses::admin_address, objects::Observed, pods::BrokerPod},
        resources::plan::startup,
    },
};

pub(super) const MOVING: &str = "MovingQuorum";

/// The result of one step, with the words for the status.
enum VoterStep {
    Settled,
    Added(String),
    Removed(String),
    Waiting(String),
}

/// Adds or removes one voter, if needed. Returns an obstacle if the operator must look again.
pub(crate) async fn balance<B: Brokers>(input: &StageInput<'_, B>) -> Option<Obstacle> {
    if !input.observed.pods.iter().any(BrokerPod::serves_clients) {
        return None;
    }
    // Without pools, votes change only in a scaling, and the status describes that.
    let is_move = !input.cluster.roster.layout().is_plain();
    if !input.cluster.voters.are_confirmed() {
        let message = "cannot read the voters of the metadata quorum";
        return is_move.then(|| Obstacle::temporary("QuorumUnreachable", message));
    }
    let reason = if is_move { MOVING } else { "WaitingForBrokers" };
    match change(input).await {
        Ok(VoterStep::Settled) => None,
        Ok(VoterStep::Added(it) | VoterStep::Waiting(it)) => {
            is_move.then(|| Obstacle::temporary(reason, it))
        }
        // No event announces that the broker's file needs another role now.
        Ok(VoterStep::Removed(it)) => Some(Obstacle::temporary(reason, it)),
        Err(error) => Some(refusal(&error, reason)),
    }
}

/// The obstacle for a change of the voters that has failed. It has the reason `wait` if the next
/// attempt can succeed.
pub(super) fn refusal(error: &Error, wait: &'static str) -> Obstacle {
    let message = format!("cannot change the voters of the metadata quorum: {error}");
    let remedy = match error.code() {
        Some(ErrorCode::UnsupportedVersion) => "Set spec.image to a newer image",
        Some(ErrorCode::ClusterAuthorizationFailed) => {
            "Remove the ACL that denies the operator's request, or use spec.authorization"
        }
        _ => return Obstacle::temporary(wait, message),
    };
    Obstacle::permanent("VotersRefused", format!("{message}. {remedy}"))
}

async fn change<B: Brokers>(input: &StageInput<'_, B>) -> Result<VoterStep, Error> {
    let roster = &input.cluster.roster;
    let voters = &input.cluster.voters;
    let missing: Vec<_> = voters.missing(roster).collect();
    for node in &missing {
        if add(input, node).await? {
            return Ok(VoterStep::Added(format!(
                "{} is a new voter of the metadata quorum",
                node.pod
            )));
        }
    }
    match missing.first() {
        Some(node) => Ok(VoterStep::Waiting(format!(
            "waiting until {} can vote",
            node.pod
        ))),
        None => remove_surplus(input).await,
    }
}

/// Gives a node a vote. Returns `false` if it cannot vote yet.
async fn add<B: Brokers>(input: &StageInput<'_, B>, node: &Node) -> Result<bool, Error> {
    let StageInput {
        context,
        cluster,
        observed,
        ..
    } = *input;
    let names = &cluster.names;
    let brokers = &context.brokers;
    // A controller-only node is ready when it has caught up. A new broker needs its vote for that.
    if !node.roles.is_broker() && !is_ready(observed, node) {
        return Ok(false);
    }
    let Some(address) = lasting_address(context, observed, &node.pod).await else {
        return Ok(false);
    };
    // A broker can vote only if it knows its cluster and runs as a controller. A roll gives it that
    // role by a restart.
    let membership = brokers.membership(&address).await.ok();
    let membership = membership.filter(|it| it.quorum.is_some() && !it.is_broker_only);
    let directory_id = membership.and_then(|it| parse_uuid(&it.directory_id));
    let (Some(directory_id), Ok(id)) = (directory_id, i32::try_from(node.id)) else {
        return Ok(false);
    };
    let port = startup(cluster, observed).network().controller_port();
    let address = Address::new(names.host(&node.pod), port);
    brokers
        .add_voter(&names.bootstrap_host(), Voter { id, directory_id }, address)
        .await?;
    tracing::info!(pod = node.pod, "added a voter to the metadata quorum");
    Ok(true)
}

async fn remove_surplus<B: Brokers>(input: &StageInput<'_, B>) -> Result<VoterStep, Error> {
    let StageInput {
        context,
        cluster,
        observed,
        ..
    } = *input;
    let roster = &cluster.roster;
    let voters = &cluster.voters;
    let surplus: Vec<_> = voters.surplus(roster).collect();
    let Some(first) = surplus.first().copied() else {
        return Ok(VoterStep::Settled);
    };
    let wait = |node: &Node| {
        Ok(VoterStep::Waiting(format!(
            "waiting until the voter {} is ready",
            node.pod
        )))
    };
    let is_absent =
        |it: &&Node| it.stays && voters.wanted().contains(&it.id) && !is_ready(observed, it);
    if let Some(absent) = roster.nodes().iter().find(is_absent) {
        return wait(absent);
    }
    let leader = active_controller(&context.brokers, observed).await;
    // With an image from before controller pools, a broker that loses its vote while it is away
    // gets no metadata when it is back.
    let rejoins = roster.has_controller_only();
    let removable = surplus
        .iter()
        .filter(|it| rejoins || !it.stays || is_ready(observed, it));
    let Some(next) = removable.min_by_key(|it| (is_ready(observed, it), Some(it.id) == leader))
    else {
        return wait(first);
    };
    remove_vote(&context.brokers, &cluster.names, next.id).await?;
    Ok(VoterStep::Removed(format!(
        "{} was removed from the voters of the metadata quorum",
        next.pod
    )))
}

/// Removes the vote of a node, if it has one.
pub(super) async fn remove_vote(
    brokers: &impl Brokers,
    names: &Names,
    id: usize,
) -> Result<(), Error> {
    let bootstrap = names.bootstrap_host();
    for voter in brokers.voters(&bootstrap).await? {
        if usize::try_from(voter.id) == Ok(id) {
            brokers.remove_voter(&bootstrap, voter).await?;
            tracing::info!(node = id, "removed a voter from the metadata quorum");
        }
    }
    Ok(())
}

/// The active controller, if a node knows it. It decides only the order of safe steps.
pub(crate) async fn active_controller(
    brokers: &impl Brokers,
    observed: &Observed,
) -> Option<usize> {
    let address = observed
        .pods
        .iter()
        .filter(|it| it.ready)
        .find_map(admin_address)?;
    brokers.controller(&address).await.ok().flatten()
}

pub(super) fn is_ready(observed: &Observed, node: &Node) -> bool {
    observed
        .pods
        .iter()
        .any(|it| it.ready && it.name == node.pod)
}

/// The admin address of a running pod. `None` also if the broker may be unregistered: `scale`
/// restarts such a broker, and the restart of a new voter could stop the quorum.
async fn lasting_address<B: Brokers>(
    context: &Context<B>,
    observed: &Observed,
    name: &str,
) -> Option<String> {
    let pod = observed.pods.iter().find(|pod| pod.name == name);
    let pod = pod.filter(|pod| pod.running_since.is_some() && !pod.terminating)?;
    let address = admin_address(pod)?;
    if observed.may_have_left(name)
        && (pod.ready || waits_for_unfencing(&context.brokers, &address).await)
    {
        return None;
    }
    Some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_change_waits_unless_only_a_person_can_help() {
        let passes = |code| {
            let what = "add a voter".to_owned();
            let message = None;
            refusal(
                &Error::Refused {
                    what,
                    code,
                    message,
                },
                "WaitingForBrokers",
            )
            .passes
        };
        assert!(passes(ErrorCode::RequestTimedOut));
        assert!(!passes(ErrorCode::UnsupportedVersion));
        assert!(!passes(ErrorCode::ClusterAuthorizationFailed));
    }
}
