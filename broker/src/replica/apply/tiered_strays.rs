//! The logs that were set aside, and wait until the bucket has shown their tiered records.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering},
};

use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::TopicPartition;
use odradek_storage::{
    checkpoint::PartitionMetadata, log_dir::PartitionDir, retention::PendingDeletion,
};

use super::{inventory::is_spare, strays::delete};
use crate::replica::replicas::Replicas;

/// A log of a tiered partition that was set aside.
#[derive(Debug)]
pub(crate) struct TieredStray {
    name: String,
    partition: TopicPartition,
    pub(crate) pointer: Arc<Pointer>,
    /// The tiered offsets that it may have.
    pub(crate) offsets: Range<i64>,
    /// Whether the replicas have all its other records.
    pub(crate) is_spare: bool,
}

/// Lists the directory only while there may be such logs.
pub(crate) async fn tiered_strays(
    replicas: &Arc<Replicas>,
    image: Arc<MetadataImage>,
) -> Vec<TieredStray> {
    if !replicas.has_tiered_strays.swap(false, Ordering::Relaxed) {
        return Vec::new();
    }
    let list = move |replicas: &Replicas| {
        let folders = replicas.logs.dir.partitions().ok()?.into_iter();
        let strays = folders.filter_map(|folder| match folder {
            PartitionDir::Stray(name) => TieredStray::of(replicas, &image, name),
            _ => None,
        });
        Some(strays.collect::<Vec<_>>())
    };
    let found = replicas.blocking(list).await.flatten();
    let may_be_left = found.as_ref().is_none_or(|it| !it.is_empty());
    replicas
        .has_tiered_strays
        .fetch_or(may_be_left, Ordering::Relaxed);
    found.unwrap_or_default()
}

impl TieredStray {
    /// Blocks.
    fn of(replicas: &Replicas, image: &MetadataImage, name: String) -> Option<Self> {
        let dir = &replicas.logs.dir;
        let partition = PartitionDir::partition_of_stray(&name)?;
        let path = dir.path().join(&name);
        let topic_id = PartitionMetadata::read(&**dir.disk(), &path)
            .ok()??
            .topic_id;
        let pointer = image.tier.pointer(topic_id, partition.partition)?;
        let files = dir.disk().list(&path).ok()?;
        let bases = files
            .iter()
            .filter_map(|it| it.name.strip_suffix(".log")?.parse::<i64>().ok());
        let first = bases.min().unwrap_or(i64::MAX);
        (0 < pointer.tiered_end).then(|| Self {
            is_spare: is_spare(
                dir,
                &name,
                partition.partition,
                image,
                replicas.config.node_id,
            ),
            offsets: first.max(pointer.start)..pointer.tiered_end,
            pointer: Arc::clone(pointer),
            name,
            partition,
        })
    }

    /// The broker has just seen the objects of its offsets.
    pub(crate) async fn delete(self, replicas: &Arc<Replicas>) {
        tracing::info!(
            name = self.name,
            "deleting a log whose records the bucket has"
        );
        let deleted = replicas.blocking(move |it| delete(&it.logs, &self.name, &self.partition));
        let paths = deleted.await.flatten().into_iter().collect();
        replicas.deletions.add(PendingDeletion {
            due_ms: replicas.now_ms(),
            paths,
            bytes: 0,
        });
    }
}
