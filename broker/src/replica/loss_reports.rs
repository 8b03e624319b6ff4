//! Settles the [losses](odradek_metadata::loss) of the partitions that this broker leads, and sends
//! those that its replicas have found.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use odradek_metadata::{
    MetadataImage, PartitionImage,
    loss::{Cause, Loss, LossChange, LossStep},
};
use odradek_replication::ReplicaState;
use tokio::time::sleep;
use uuid::Uuid;

use super::{partition::Partition, replicas::Replicas};
use crate::{diagnostics::error_chain::ErrorChain, metadata::MetadataHandle};

/// The pauses between two looks at a partition whose leader epoch has not begun.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];

/// The most changes in one request, which becomes one entry of the metadata log.
const CHANGES_MAX: usize = 500;

/// Runs until it is dropped. The logs must be open.
pub(crate) async fn report_losses(replicas: Arc<Replicas>, metadata: MetadataHandle) {
    let mut images = metadata.watch();
    let mut known = Arc::<MetadataImage>::default();
    let mut waiting = BTreeSet::<(Uuid, i32)>::new();
    let mut found = Vec::new();
    let me = Some(replicas.config.node_id);
    let mut pause = PAUSES[0];
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        image.topics.diff(&known.topics, |_, topic| {
            let Some(topic) = topic else { return };
            let led = (0..)
                .zip(&topic.partitions)
                .filter(|(_, it)| it.leader == me);
            let unsettled = led.filter(|(_, it)| unsettled(it).next().is_some());
            waiting.extend(unsettled.map(|(index, _)| (topic.id, index)));
        });
        waiting.extend(replicas.services.found_losses.take_short());
        let mut verdicts = Vec::new();
        waiting.retain(|key| look(&replicas, &image, *key, &mut verdicts));
        found.extend(replicas.services.found_losses.take());
        let settled = send(&metadata, &verdicts).await;
        for change in &verdicts[..settled] {
            is_reported(&replicas, change);
        }
        found.drain(..send(&metadata, &found).await);
        known = image;
        tokio::select! {
            biased; // The simulation must be repeatable.
            Ok(()) = images.changed() => pause = PAUSES[0],
            () = replicas.services.found_losses.added() => {}
            () = sleep(pause), if !(waiting.is_empty() && found.is_empty()) => {
                pause = PAUSES[1].min(2 * pause);
            }
        }
    }
}

fn unsettled(partition: &PartitionImage) -> impl Iterator<Item = &Loss> {
    partition.losses.iter().filter(|it| !it.is_settled())
}

/// Adds the verdicts that this broker can give now. Returns whether it may have to give one later.
fn look(
    replicas: &Replicas,
    image: &MetadataImage,
    (topic_id, index): (Uuid, i32),
    verdicts: &mut Vec<LossChange>,
) -> bool {
    let Some(partition) = image
        .topic_by_id(topic_id)
        .and_then(|it| it.partition(index))
    else {
        return false;
    };
    let replica = replicas.replica_by_id(topic_id, index).ok();
    let mut pending: Vec<_> = unsettled(partition).cloned().collect();
    // The only replica is elected without a report, also if its log is too short.
    let is_unannounced = pending.is_empty()
        && partition.replicas.len() == 1
        && replica
            .as_ref()
            .is_some_and(|it| it.state(ReplicaState::has_lost_end));
    pending.extend(is_unannounced.then(|| Loss {
        leader_epoch: partition.leader_epoch.0,
        ..Loss::default()
    }));
    if let Some(replica) = replica.as_ref().filter(|_| !pending.is_empty()) {
        // A full disk may have kept the epoch from beginning, and no append may come.
        replica.update(ReplicaState::begin_again);
    }
    for pending in &pending {
        let verdict = replica
            .as_ref()
            .and_then(|it| verdict(replicas, it, pending));
        verdicts.extend(verdict.map(|(step, loss)| LossChange {
            topic_id,
            partition: index,
            step: if is_unannounced && step == LossStep::Settle {
                LossStep::Found
            } else {
                step
            },
            loss,
        }));
    }
    is_unannounced || !pending.is_empty() && partition.leader == Some(replicas.config.node_id)
}

fn verdict(replicas: &Replicas, replica: &Partition, pending: &Loss) -> Option<(LossStep, Loss)> {
    let name = replica.identity().name();
    let has_rebooted = replicas.log_dir().has_lost_page_cache(&name);
    let (step, loss) = replica.state(|it| it.settle_loss(pending, has_rebooted, replica.view()))?;
    let time_ms = replicas.now_ms();
    Some((step, Loss { time_ms, ..loss }))
}

fn is_reported(replicas: &Replicas, change: &LossChange) {
    let Ok(replica) = replicas.replica_by_id(change.topic_id, change.partition) else {
        return;
    };
    replica.update(ReplicaState::loss_is_reported);
    if change.step != LossStep::Withdraw {
        tracing::warn!(partition = %replica.identity(), "{}", change.loss);
        // Metadata that has gone back in time has forgotten the last uploads.
        if let Some(offsets) = replica.tier().forgotten() {
            replica.has_lost(Cause::Corruption, offsets);
        }
    }
}

/// Returns how many of the first changes are committed.
async fn send(metadata: &MetadataHandle, changes: &[LossChange]) -> usize {
    let mut sent = 0;
    for changes in changes.chunks(CHANGES_MAX) {
        if let Err(error) = metadata.change_losses(changes.to_vec()).await {
            tracing::debug!(error = %ErrorChain(&error), "cannot report lost records yet");
            break;
        }
        sent += changes.len();
    }
    sent
}
