//! Tells the controller where the logs of this broker end, so that it can elect the most complete
//! replica (KIP-966).
//!
//! A replica reports its log while its partition has no leader, and when it disputes its leader.
//! The metadata shows whether a report has arrived.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_metadata::{MetadataImage, PartitionImage, decide::leaderless::asks_for_log};
use odradek_protocol::messages::alter_partition::{
    AlterPartitionRequest, PartitionRequest, RECOVERED, SYNCED, TopicRequest,
};
use odradek_replication::ReplicaState;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{
    endpoints::ControllerEndpoint,
    session::{Key, pause},
};
use crate::replica::{catalog::Slot, replicas::Replicas};

/// The longest pause between two looks at a waiting partition. Its log may be opened meanwhile, or
/// go offline.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The most reports in one request, which becomes one entry of the metadata log.
const REPORTS_MAX: usize = 1000;

/// Sends reports until `shutdown`.
pub(super) async fn run(
    replicas: &Arc<Replicas>,
    controller: &dyn ControllerEndpoint,
    images: &watch::Receiver<Arc<MetadataImage>>,
    shutdown: &CancellationToken,
) {
    let report = async {
        let mut images = images.clone();
        let mut known = Arc::<MetadataImage>::default();
        let mut waiting = BTreeSet::<Key>::new();
        let mut looks = 0;
        let disputes = &replicas.services.disputes;
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            image.topics.diff(&known.topics, |_, topic| {
                let Some(topic) = topic else { return };
                let partitions = (0..).zip(&topic.partitions);
                let leaderless = partitions.filter(|(_, it)| it.leader.is_none());
                waiting.extend(leaderless.map(|(index, _)| (topic.id, index)));
            });
            waiting.extend(disputes.take().iter().map(|it| (it.topic_id, it.index)));
            waiting.retain(|key| waits(replicas, &image, *key));
            send(replicas, controller, &image, &waiting).await;
            known = image;
            looks = u32::saturating_add(looks, 1);
            tokio::select! {
                biased; // The simulation must be repeatable.
                Ok(()) = images.changed() => looks = 0,
                () = disputes.has_work() => looks = 0,
                () = sleep(pause(looks, PAUSE_MAX)), if !waiting.is_empty() => {}
            }
        }
    };
    tokio::select! {
        biased; // Shutdown first.
        () = shutdown.cancelled() => {}
        () = report => {}
    }
}

/// The metadata of a partition, and its state on this broker.
fn find<'a>(
    replicas: &Replicas,
    image: &'a MetadataImage,
    (topic_id, index): Key,
) -> Option<(&'a PartitionImage, Option<Slot>)> {
    let topic = image.topic_by_id(topic_id)?;
    let catalog = replicas.catalog.read();
    // The catalog may still have a deleted topic of the same name.
    let slot = catalog
        .name(topic_id)
        .and_then(|it| catalog.slot(it, index));
    Some((topic.partition(index)?, slot))
}

/// Whether an election may need the log of this broker.
fn waits(replicas: &Replicas, image: &MetadataImage, key: Key) -> bool {
    let me = replicas.config.node_id;
    find(replicas, image, key).is_some_and(|(partition, slot)| {
        let is_disputed =
            matches!(slot, Some(Slot::Online(it)) if it.state(ReplicaState::disputes).is_some());
        let has_others = partition.replicas.contains(&me) && 1 < partition.replicas.len();
        has_others && (partition.leader.is_none() || is_disputed)
    })
}

/// Sends the reports that `image` lacks. After an error, the next look sends them again.
async fn send(
    replicas: &Arc<Replicas>,
    controller: &dyn ControllerEndpoint,
    image: &Arc<MetadataImage>,
    waiting: &BTreeSet<Key>,
) {
    if waiting.is_empty() {
        return;
    }
    let image = Arc::clone(image);
    let waiting = waiting.clone();
    let reports = replicas.blocking(move |replicas| {
        let reports = waiting.into_iter();
        let reports = reports.filter_map(|key| Some((key.0, report(replicas, &image, key)?)));
        reports.collect::<Vec<_>>()
    });
    for reports in reports.await.unwrap_or_default().chunks(REPORTS_MAX) {
        let mut topics = BTreeMap::<Uuid, Vec<PartitionRequest>>::new();
        for (topic_id, report) in reports {
            topics.entry(*topic_id).or_default().push(report.clone());
        }
        let topics = topics.into_iter();
        let topics = topics.map(|(topic_id, partitions)| TopicRequest {
            topic_id,
            partitions,
        });
        let request = AlterPartitionRequest {
            broker_id: replicas.config.node_id.0,
            broker_epoch: replicas.broker_epoch(),
            topics: topics.collect(),
        };
        if let Err(error) = controller.alter_partitions(request).await {
            return tracing::debug!(%error, "could not report logs to the controller");
        }
    }
}

/// The report for one partition, if the controller needs one that it does not have. Blocks.
fn report(replicas: &Replicas, image: &MetadataImage, key: Key) -> Option<PartitionRequest> {
    let me = replicas.config.node_id;
    let broker_epoch = replicas.broker_epoch();
    let (partition, slot) = find(replicas, image, key)?;
    let epoch = partition.leader_epoch;
    let is_asked = asks_for_log(partition, me);
    let (log, is_synced) = match slot? {
        Slot::Online(open) if is_asked || open.state(ReplicaState::disputes) == Some(epoch) => (
            open.log_summary(epoch)?,
            open.state(ReplicaState::is_synced),
        ),
        Slot::Offline(offline) if is_asked => (offline.stored.unreadable_log(), false),
        Slot::Online(_) | Slot::Offline(_) | Slot::NotHere => return None,
    };
    let known = partition
        .recovery()
        .log_of(me, broker_epoch.cast_unsigned());
    (known != Some(&log)).then(|| PartitionRequest {
        partition_index: key.1,
        leader_epoch: epoch.0,
        partition_epoch: partition.partition_epoch.0,
        log,
        leader_recovery_state: if is_synced { SYNCED } else { RECOVERED },
        ..Default::default()
    })
}
