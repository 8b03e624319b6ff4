//! Starts an ephemeral cluster anew after it has lost the majority of its voters for good.
//!
//! Invariant: no node has a PVC. At least half of the voters report new, empty log directories, and
//! each other voter confirms that these nodes have votes. Silence proves nothing. Nor does the
//! reported leader, because a leader without a majority goes on naming itself.

use kube::Resource;

use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        observe::{
            addresses::{Waiting, admin_address},
            objects::Claim,
        },
        resources::{
            apply::{WriteError, apply},
            write::Write,
        },
    },
    kubernetes::events::warn,
};

/// Replaces the pods that remember a lost quorum. Returns a wait unless the quorum may be alive.
pub(super) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
) -> Result<Option<Waiting>, WriteError> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
    } = *input;
    let is_ephemeral =
        cluster.pools.are_ephemeral() && observed.claims.iter().all(Claim::is_ephemeral);
    if !is_ephemeral || observed.pods.iter().all(|it| it.ready) {
        return Ok(None);
    }
    if is_lost(input).await != Some(true) {
        return Ok(None);
    }
    let message =
        "the metadata quorum is lost with its pods, so the cluster starts empty".to_owned();
    warn(
        &context.recorder,
        &resource.object_ref(&()),
        "EphemeralDataLost",
        &message,
    )
    .await;
    let members = observed.claims.iter().filter(|it| it.quorum.is_some());
    let writes = members.map(|it| Write::ReplacePod {
        name: it.pod.clone(),
        uid: it.uid.clone(),
    });
    apply(&context.client, &cluster.names, &writes.collect::<Vec<_>>()).await?;
    let since = (context.now)();
    Ok(Some(Waiting { since, message }))
}

/// Whether the voters that have their data are no majority. `None` unless all voters answer.
async fn is_lost<B: Brokers>(input: &StageInput<'_, B>) -> Option<bool> {
    let brokers = &input.context.brokers;
    let voters = input.cluster.voters.present();
    let quorum = input.observed.quorum()?;
    let mut empty = Vec::new();
    let mut survivors = Vec::new();
    for id in voters {
        let name = &input.cluster.roster.get(*id)?.pod;
        let mut pods = input.observed.pods.iter();
        let pod = pods.find(|it| it.name == *name && !it.terminating)?;
        let address = pod.running_since.and_then(|_| admin_address(pod))?;
        let membership = brokers.membership(&address).await.ok()?;
        if membership.quorum.is_some() {
            survivors.push(address);
        } else if !quorum.voters.contains(&membership.directory_id) {
            empty.push(*id);
        }
    }
    let needed = (voters.len() - empty.len()).max(1);
    if empty.len() < needed {
        return Some(false);
    }
    // A node that is about to get its first vote is empty too.
    for address in &survivors {
        let mut lost = 0;
        for id in &empty {
            lost += usize::from(brokers.is_voter(address, *id).await.ok()?);
        }
        if lost < needed {
            return Some(false);
        }
    }
    Some(true)
}
