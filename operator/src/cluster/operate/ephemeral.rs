//! The work for nodes whose data has ended with their last pod.

use std::collections::BTreeSet;

use kube::Resource;
use odradek_client::Error;

use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::{roster::Node, task::Task},
    },
    kubernetes::events::warn_of_all,
};

/// An ephemeral node that has not got back its replicas or its vote. The restart of another one
/// could delete the last copy. The nodes with a `wrong_role` get a vote only after their restart.
pub(super) fn recovering<'a, B>(
    input: &StageInput<'a, B>,
    wrong_role: &BTreeSet<usize>,
) -> Option<&'a Node> {
    let StageInput {
        cluster, observed, ..
    } = *input;
    let copying = cluster.roster.nodes().iter();
    let copying = copying.filter(|it| it.stays && observed.task(&it.pod) == Some(Task::Rebuild));
    let joining = cluster
        .voters
        .missing(&cluster.roster)
        .filter(|it| !wrong_role.contains(&it.id));
    copying
        .chain(joining)
        .find(|it| observed.is_ephemeral(&it.pod))
}

/// Holds unclean elections for the partitions that have lost their records with ephemeral pods.
/// All their replicas must serve, so nothing is left to wait for.
pub(super) async fn revive_partitions<B: Brokers>(input: &StageInput<'_, B>) -> Result<(), Error> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
    } = *input;
    let mut serving = BTreeSet::new();
    let mut emptied = BTreeSet::new();
    for pod in observed
        .pods
        .iter()
        .filter(|it| it.ready && observed.is_ephemeral(&it.name))
    {
        let id = cluster.roster.of_pod(&pod.name).map(|it| it.id as i32);
        serving.extend(id);
        emptied.extend(id.filter(|_| observed.task(&pod.name) == Some(Task::Rebuild)));
    }
    if emptied.is_empty() {
        return Ok(());
    }
    let bootstrap = cluster.names.bootstrap_host();
    let existing = context.brokers.read(&bootstrap, &[]).await?;
    let lost = existing.partitions().filter(|(at, it)| {
        // A moving partition has more replicas than are listed.
        let may_have_claim = existing.moving.contains(at) && !cluster.pools.are_ephemeral();
        it.leader.is_none()
            && !may_have_claim
            && it
                .replicas
                .iter()
                .all(|id| serving.contains(id) && existing.brokers.contains_key(id))
            && it.replicas.iter().any(|id| emptied.contains(id))
    });
    let lost: BTreeSet<_> = lost.map(|(at, _)| at).collect();
    if lost.is_empty() {
        return Ok(());
    }
    let names: Vec<_> = lost.iter().map(ToString::to_string).collect();
    context.brokers.elect_unclean(&bootstrap, lost).await?;
    let fact = "partitions continue without the records of ephemeral pods";
    warn_of_all(
        &context.recorder,
        &resource.object_ref(&()),
        "EphemeralDataLost",
        fact,
        &names,
    )
    .await;
    Ok(())
}
