//! Waits for the brokers that start with a new volume, and then ends their tasks.

use kube::Resource;

use super::reassignments::unanswered;
use crate::{
    brokers::{Brokers, Order},
    cluster::{
        input::StageInput,
        model::{
            activity::{Activity, Report},
            obstacle::Obstacle,
            task::Task,
        },
        observe::{broker_admin::Orders, objects::Claim},
        resources::apply::{WriteError, assign},
    },
    kubernetes::events::tell,
};

/// Waits until brokers with new volumes have copied their replicas. Moves no partition.
pub(super) async fn step<B: Brokers>(input: &StageInput<'_, B>) -> Result<Report, WriteError> {
    let mut report = Report::default();
    for claim in input.observed.claims.iter().rev() {
        let node = input.cluster.roster.of_pod(&claim.pod);
        if let Some(node) = node.filter(|it| it.stays && it.roles.is_broker())
            && claim.has_volume
            && claim.task == Some(Task::Rebuild)
        {
            report.add(one(input, node.id, claim).await?);
        }
    }
    Ok(report)
}

async fn one<B: Brokers>(
    input: &StageInput<'_, B>,
    id: usize,
    claim: &Claim,
) -> Result<Report, WriteError> {
    let name = &claim.pod;
    let context = input.context;
    let orders = Orders::new(context, input.cluster, input.observed);
    let activity = |message| Activity::silent("ReplacingVolume", message);
    let report = |message| Report::from(activity(message));
    let mut pods = input.observed.pods.iter();
    if !pods.any(|pod| pod.ready && pod.name == *name) {
        return Ok(report(format!("{name} starts with its new volume")));
    }
    let mut copying = report(format!(
        "{name} is copying its partitions to its new volume"
    ));
    match orders.recovery(id).await {
        Ok(Some(recovery)) if !recovery.is_done => {
            copying
                .obstacles
                .extend(lost_records(input, id, claim).await);
        }
        Ok(_) => {
            // The broker may have lost its volume while it was drained for a restart.
            if orders.give(id, Order::Undrain).await.is_ok()
                && assign(&context.client, &input.cluster.names, claim, None).await?
            {
                let note = format!("all replicas on {name} are in sync");
                tell(
                    &context.recorder,
                    &input.resource.object_ref(&()),
                    "VolumeReplaced",
                    &note,
                )
                .await;
            }
        }
        Err(silence) => {
            return Ok(unanswered(activity(format!(
                "cannot ask about {name}: {silence}"
            ))));
        }
    }
    Ok(copying)
}

/// The obstacle if a partition had its only replica on the lost volume of this broker.
async fn lost_records<B: Brokers>(
    input: &StageInput<'_, B>,
    id: usize,
    claim: &Claim,
) -> Option<Obstacle> {
    let bootstrap = input.cluster.names.bootstrap_host();
    let existing = input.context.brokers.read(&bootstrap, &[]).await.ok()?;
    let mut lost = existing
        .partitions()
        .filter(|(_, it)| it.leader.is_none() && it.replicas == [id as i32]);
    let (at, _) = lost.next()?;
    let more = match lost.count() {
        0 => String::new(),
        more => format!(". The same holds for {more} more: odradek leaderless lists them"),
    };
    let message = format!(
        "{at} had its only replica on the lost volume of {}. Restore the old volume, or delete \
         the topic, or continue with an empty partition: kafka-leader-election.sh \
         --election-type unclean --topic {} --partition {}{more}",
        claim.pod, at.topic, at.partition
    );
    Some(Obstacle::permanent("VolumeLost", message))
}
