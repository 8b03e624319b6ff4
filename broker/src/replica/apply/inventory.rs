//! Compares the log directory with the metadata when the broker starts.
//!
//! **Invariants:**
//! - A directory that the metadata does not know (a stray) is renamed, not removed, so that an
//!   operator can decide. The exception is a replica that has moved away: see [`is_spare`].
//!   [`strays`] deletes the renamed directories of deleted topics.
//! - The metadata must contain the registration of this start of the broker. Older metadata may
//!   lack topics that this broker has.
//!
//! Every function here blocks and runs on the disk pool.

use std::collections::BTreeSet;

use odradek_metadata::{MetadataImage, epoch_skip::may_have_forgotten};
use odradek_protocol::{BrokerId, TopicPartition};
use odradek_storage::{
    checkpoint::{EpochEntry, PartitionMetadata, read_epochs},
    leader_epoch,
    log_dir::{LogDir, LogDirError, PartitionDir},
    retention::PendingDeletion,
};
use uuid::Uuid;

use super::{
    local_log::{SetAsideError, delete_unopened, rename_to_stray, set_aside, sync_renames},
    strays,
};
use crate::replica::log_dirs::Logs;

/// The incarnation of this broker, as registered in the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Incarnation {
    pub(crate) node_id: BrokerId,
    /// Random, and new for each start, unless the previous process never opened its logs.
    pub(crate) id: Uuid,
}

/// The contents of the log directory at the start.
#[derive(Debug)]
pub(in crate::replica) struct Inventory {
    /// The epoch in which this start of the broker is registered.
    pub(in crate::replica) broker_epoch: u64,
    /// Partitions of this broker that have a log already. Entries of the checkpoint files are valid
    /// only for these partitions.
    pub(in crate::replica) known: BTreeSet<TopicPartition>,
    /// The folders that [`put_away`] renames or deletes.
    pub(in crate::replica) unwanted: Vec<PartitionDir>,
}

/// Rewrites each corrupt `partition.metadata` that still shows its topic. A file that was cut short
/// proves little, so it is rewritten only if there is no other replica to copy.
pub(in crate::replica) fn restore_topic_ids(
    log_dir: &LogDir,
    image: &MetadataImage,
) -> Result<(), LogDirError> {
    for found in log_dir.partitions()? {
        let PartitionDir::Live(partition) = found else {
            continue;
        };
        let Some(topic) = image.topic(&partition.topic) else {
            continue;
        };
        let is_alone = topic
            .partition(partition.partition)
            .is_some_and(|it| it.replicas.len() == 1);
        let right = PartitionMetadata { topic_id: topic.id };
        let path = log_dir.partition_path(&partition);
        // Opening the log reports an error.
        if right
            .restore(&**log_dir.disk(), &path, is_alone)
            .unwrap_or(false)
        {
            tracing::warn!(%partition, "partition.metadata was corrupt, and is rebuilt");
        }
    }
    Ok(())
}

/// Lists the directory. Changes nothing.
pub(in crate::replica) fn take_inventory(
    log_dir: &LogDir,
    image: &MetadataImage,
    me: Incarnation,
) -> Result<Inventory, InventoryError> {
    let registered = image.brokers.get(&me.node_id);
    let Some(registered) = registered.filter(|broker| broker.incarnation_id == me.id) else {
        return Err(InventoryError::OldMetadata);
    };
    let mut known = BTreeSet::new();
    let mut unwanted = Vec::new();
    for found in log_dir.partitions()? {
        let PartitionDir::Live(partition) = &found else {
            unwanted.push(found);
            continue;
        };
        match claim(log_dir, partition, image, me.node_id) {
            Claim::Stray => unwanted.push(found),
            Claim::Known => {
                known.insert(partition.clone());
            }
            Claim::Unfinished => {}
        }
    }
    Ok(Inventory {
        broker_epoch: registered.broker_epoch,
        known,
        unwanted,
    })
}

/// Renames strays. Deletes a stray instead if [`is_spare`] allows that. Returns the files of
/// deleted logs, to be removed now.
///
/// The caller must first remove the entries of these folders from the checkpoint files. Otherwise,
/// after a crash, an entry without a folder would look like the loss of a log.
pub(in crate::replica) fn put_away(
    logs: &Logs,
    unwanted: Vec<PartitionDir>,
    image: &MetadataImage,
    me: BrokerId,
    now_ms: i64,
) -> Result<PendingDeletion, InventoryError> {
    let may_go = |name: &str, partition: &TopicPartition| {
        is_spare(&logs.dir, name, partition.partition, image, me)
    };
    let is_deleted = |partition: &TopicPartition| {
        strays::is_of_deleted_topic(&logs.dir, &logs.dir.partition_path(partition), image)
    };
    let renames = unwanted
        .iter()
        .any(|it| matches!(it, PartitionDir::Live(_)));
    let mut paths = Vec::new();
    for folder in unwanted {
        match folder {
            PartitionDir::Deleted(name) => paths.push(logs.dir.path().join(name)),
            PartitionDir::Live(partition) if may_go(&partition.to_string(), &partition) => {
                let deleted = delete_unopened(logs, &partition, now_ms)?;
                paths.extend(deleted.into_iter().flat_map(|it| it.paths));
            }
            // No operator has to act, so there is no warning.
            PartitionDir::Live(partition) if is_deleted(&partition) => {
                rename_to_stray(logs, &partition)?;
            }
            PartitionDir::Live(partition) => set_aside(logs, &partition)?,
            PartitionDir::Stray(name) => {
                let is_tiered = |it: &TopicPartition| {
                    image
                        .topic(&it.topic)
                        .is_some_and(|topic| strays::needs_objects(image, topic.id, it.partition))
                };
                let spare = PartitionDir::partition_of_stray(&name)
                    .filter(|it| may_go(&name, it) && !is_tiered(it));
                paths.extend(spare.and_then(|it| strays::delete(logs, &name, &it)));
            }
        }
    }
    if renames {
        sync_renames(logs)?;
    }
    Ok(PendingDeletion {
        due_ms: now_ms,
        paths,
        bytes: 0,
    })
}

/// Whether other brokers have every committed record of the stray in the directory `name`. The
/// topic id must match, another broker must lead, and all other replicas must be in sync. A leader
/// from which only this replica copies may be corrupt, so it is not enough. A stray from before a
/// loss of records, or from before a recovery of the quorum, may have records that no replica has.
pub(super) fn is_spare(
    log_dir: &LogDir,
    name: &str,
    index: i32,
    image: &MetadataImage,
    me: BrokerId,
) -> bool {
    let disk = &**log_dir.disk();
    let path = log_dir.path().join(name);
    let stored = PartitionMetadata::read(disk, &path);
    let topic = stored
        .ok()
        .flatten()
        .and_then(|it| image.topic_by_id(it.topic_id));
    let Some(partition) = topic.and_then(|it| it.partition(index)) else {
        return false;
    };
    let Ok(epochs) = read_epochs(disk, &path.join(leader_epoch::FILE_NAME)) else {
        return false;
    };
    let may_have_more = |last: &EpochEntry| {
        let loss = partition.last_lost_end();
        loss.is_some_and(|it| last.epoch.0 < it.leader_epoch)
            || may_have_forgotten(partition.leader_epoch, last.epoch)
    };
    let mut others = partition.replicas.iter().filter(|id| **id != me);
    partition.leader.is_some_and(|leader| leader != me)
        && !partition.is_recovering
        && (1 < partition.isr.len() || !partition.replicas.contains(&me))
        && others.all(|id| partition.isr.contains(id))
        && !epochs.last().is_some_and(may_have_more)
}

/// Why the log directory could not be compared with the metadata.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InventoryError {
    /// The metadata is from before this start of the broker.
    #[error("the metadata does not contain the registration of this broker")]
    OldMetadata,
    /// The directory cannot be listed.
    #[error(transparent)]
    List(#[from] LogDirError),
    /// A stray cannot be renamed.
    #[error(transparent)]
    SetAside(#[from] SetAsideError),
}

/// Whether a directory belongs to a partition of this broker.
enum Claim {
    /// The cluster knows no such partition on this broker.
    Stray,
    /// A partition of this broker, created but never used.
    Unfinished,
    /// A partition of this broker.
    Known,
}

fn claim(
    log_dir: &LogDir,
    partition: &TopicPartition,
    image: &MetadataImage,
    node_id: BrokerId,
) -> Claim {
    let Some(topic) = image.topic(&partition.topic) else {
        return Claim::Stray;
    };
    let assigned = topic
        .partition(partition.partition)
        .is_some_and(|assigned| assigned.replicas.contains(&node_id));
    if !assigned {
        return Claim::Stray;
    }
    let path = log_dir.partition_path(partition);
    match PartitionMetadata::read(&**log_dir.disk(), &path) {
        Ok(Some(metadata)) if metadata.topic_id != topic.id => Claim::Stray,
        Ok(None) => Claim::Unfinished,
        // A file that cannot be read proves nothing; opening the log will report the error.
        Ok(Some(_)) | Err(_) => Claim::Known,
    }
}
