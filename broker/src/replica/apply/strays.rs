//! Deletes the folders that were set aside (`-stray`), when their topic is known to be deleted.
//!
//! **Invariant:** a folder is deleted only if the metadata lists its topic id as deleted. The
//! absence of a topic proves nothing: the metadata may be behind, restored from a backup or new,
//! and the folder may come from another cluster.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use odradek_metadata::{ConfigMap, MetadataImage};
use odradek_protocol::TopicPartition;
use odradek_storage::{
    checkpoint::PartitionMetadata,
    log_dir::{LogDir, PartitionDir},
    retention::PendingDeletion,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{log_dirs::Logs, replicas::Replicas},
};

/// Looks at the strays at the start and after each deletion of a topic, until `shutdown`.
pub(in crate::replica) async fn run(
    replicas: &Arc<Replicas>,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    shutdown: &CancellationToken,
) {
    let mut last_deleted = None;
    images.mark_changed();
    loop {
        tokio::select! {
            biased; // Shutdown first.
            () = shutdown.cancelled() => return,
            changed = images.changed() => if changed.is_err() { return },
        }
        let image = Arc::clone(&images.borrow_and_update());
        let newest = image.topics.deleted().next_back();
        if std::mem::replace(&mut last_deleted, newest) != newest {
            replicas.blocking(move |it| sweep(it, &image)).await;
        }
    }
}

/// Deletes the strays of deleted topics. Like the files of any deleted log, their files are removed
/// after `log.segment.delete.delay.ms`. Blocks.
fn sweep(replicas: &Replicas, image: &MetadataImage) {
    let logs = &replicas.logs;
    let folders = logs.dir.partitions().unwrap_or_else(|error| {
        tracing::warn!(error = %ErrorChain(&error), "cannot look for folders of deleted topics");
        Vec::new()
    });
    let mut paths = Vec::new();
    for folder in folders {
        if let PartitionDir::Stray(name) = folder
            && let Some(partition) = PartitionDir::partition_of_stray(&name)
            && is_of_deleted_topic(&logs.dir, &logs.dir.path().join(&name), image)
        {
            tracing::info!(name, "deleting a folder of a deleted topic");
            paths.extend(delete(logs, &name, &partition));
        }
    }
    if !paths.is_empty() {
        let defaults = &replicas.live_config.now().topic_defaults;
        let delay_ms = defaults.log_config(&ConfigMap::new()).file_delete_delay_ms;
        replicas.deletions.add(PendingDeletion {
            due_ms: replicas.now_ms().saturating_add_unsigned(delay_ms),
            paths,
            bytes: 0,
        });
    }
}

/// Whether the metadata proves that the topic of this folder was deleted. Blocks.
pub(super) fn is_of_deleted_topic(log_dir: &LogDir, folder: &Path, image: &MetadataImage) -> bool {
    let stored = PartitionMetadata::read(&**log_dir.disk(), folder);
    matches!(stored, Ok(Some(it)) if image.topics.deleted().any(|id| id == it.topic_id))
}

/// Gives a stray the name of a deleted log, so that a start can finish an interrupted removal.
/// Returns the new path. After a failure the next start tries again.
pub(super) fn delete(logs: &Logs, name: &str, partition: &TopicPartition) -> Option<PathBuf> {
    let folder = logs.dir.path();
    let to = folder.join(PartitionDir::deleted_name(partition, logs.random.uuid()));
    if let Err(error) = logs.dir.disk().rename(&folder.join(name), &to) {
        tracing::warn!(name, %error, "cannot delete a folder that was set aside");
        return None;
    }
    Some(to)
}

/// Whether the other replicas may have evicted records of this partition.
pub(super) fn needs_objects(image: &MetadataImage, topic_id: Uuid, index: i32) -> bool {
    image
        .tier
        .pointer(topic_id, index)
        .is_some_and(|it| it.history().is_some())
}
