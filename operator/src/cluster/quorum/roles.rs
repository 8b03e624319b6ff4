//! Finds the brokers that must restart to gain or to lose the role `controller`.
//!
//! Invariant: a broker that serves never restarts to lose the role.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::roster::Node,
        observe::{addresses::admin_address, votes::starts_as_controller},
    },
};

/// The ids of the brokers that cannot do their work with the role that they run with.
pub(crate) async fn outdated<B: Brokers>(input: &StageInput<'_, B>) -> BTreeSet<usize> {
    let answers = input
        .cluster
        .roster
        .brokers()
        .map(|node| with_wrong_role(input, node));
    join_all(answers).await.into_iter().flatten().collect()
}

async fn with_wrong_role<B: Brokers>(input: &StageInput<'_, B>, node: &Node) -> Option<usize> {
    let StageInput {
        context,
        cluster,
        observed,
        ..
    } = *input;
    let roster = &cluster.roster;
    let voters = &cluster.voters;
    let pod = observed.pods.iter().find(|it| it.name == node.pod)?;
    let needs_role = starts_as_controller(&cluster.names, observed, &node.pod)?;
    let is_due = if pod.ready {
        // A quorum that is about to shrink is not worth a restart.
        let gets_vote =
            3 <= roster.staying_brokers().len() || voters.surplus(roster).next().is_some();
        needs_role
            && gets_vote
            && node.stays
            && voters.wanted().contains(&node.id)
            && roster.nodes().len().min(3) <= observed.ready()
    } else {
        // Without pools, only a broker that has never voted can lack the role.
        let may_be_missed = !roster.layout().is_plain() && voters.may_vote(node.id);
        (!needs_role || may_be_missed) && pod.running_since.is_some() && !pod.is_on_silent_node()
    };
    let address = admin_address(pod).filter(|_| is_due)?;
    let has_role = !context
        .brokers
        .membership(&address)
        .await
        .ok()?
        .is_broker_only;
    if has_role == needs_role {
        return None;
    }
    let is_held_up = pod.ready
        || context
            .brokers
            .readiness(&address)
            .await
            .ok()?
            .starts_with("starting");
    is_held_up.then_some(node.id)
}
