//! The end of a deleted topic: the records that no checkpoint has.
//!
//! A deleted topic has no pointers, so its last leaders cannot commit an upload. Each writes
//! tails, and then one such list of them.

use odradek_metadata::{
    EntryId, MetadataImage,
    records::{PartitionRecord, Record},
    tier_records::{Pointer, TailMark, TailRecord},
};
use odradek_protocol::{
    message,
    messages::alter_tier::{TailChunk, TailObject},
};
use uuid::Uuid;

message! {
    /// See the module's documentation.
    pub struct Ending {
        /// The partitions that the writer has led.
        pub partitions: Vec<PartitionEnd>;
        /// In the order of their offsets.
        pub tails: Vec<LastTail>;
    }

    /// One partition at its deletion.
    pub struct PartitionEnd {
        /// The partition's number.
        pub partition: i32;
        /// Its high watermark.
        pub end: i64;
    }

    /// A tail that the metadata does not name.
    pub struct LastTail {
        /// The object.
        pub object: TailObject;
        /// Its chunks.
        pub chunks: Vec<TailChunk>;
    }
}

/// The partitions that the topic got after its last restore point. A restore places them anew.
fn added_partitions(
    image: &MetadataImage,
    topic_id: Uuid,
    endings: &[Ending],
) -> Vec<PartitionRecord> {
    let partitions = image.topic_by_id(topic_id).map(|it| &it.partitions);
    let Some((count, first)) = partitions.and_then(|it| Some((it.len() as i32, it.iter().next()?)))
    else {
        return Vec::new();
    };
    let ends = endings.iter().flat_map(|it| &it.partitions);
    let last = ends.map(|it| it.partition).max().unwrap_or(0);
    let replicas: Vec<_> = first.replicas.iter().map(|it| it.0).collect();
    let added = |partition| PartitionRecord {
        topic_id,
        partition,
        replicas: replicas.clone(),
        directories: first.directories.clone(),
        isr: replicas.clone(),
        leader: -1,
        ..PartitionRecord::default()
    };
    (count..=last).map(added).collect()
}

/// The last restore point of a topic, continued up to the topic's deletion. Records that are known
/// to be missing keep their offsets. Also returns the partitions whose end is not known.
pub fn continued(
    image: &MetadataImage,
    topic_id: Uuid,
    endings: &[Ending],
) -> (MetadataImage, Vec<i32>) {
    let mut image = image.clone();
    let apply = |image: &MetadataImage, record: Record| {
        let after = image.after_entry(EntryId::default(), vec![record]);
        after.unwrap_or_else(|_| image.clone())
    };
    for added in added_partitions(&image, topic_id, endings) {
        image = apply(&image, added.into());
    }
    for tail in endings.iter().flat_map(|it| &it.tails) {
        let mut chunks = tail.chunks.clone();
        chunks.retain(|it| {
            let end = image
                .tier
                .pointer_or_new(topic_id, it.partition)
                .backup_end();
            it.topic_id == topic_id && end < it.end
        });
        let (number, object) = (image.tier.next_tail(), tail.object.clone());
        image = apply(
            &image,
            TailRecord {
                number,
                object,
                chunks,
            }
            .into(),
        );
    }
    let mut unknown = Vec::new();
    let count = image
        .topic_by_id(topic_id)
        .map_or(0, |it| it.partitions.len());
    for partition in 0..count as i32 {
        let ends = endings.iter().flat_map(|it| &it.partitions);
        let Some(end) = ends
            .filter(|it| it.partition == partition)
            .map(|it| it.end)
            .max()
        else {
            unknown.push(partition);
            continue;
        };
        let mut pointer: Pointer = image.tier.pointer_or_new(topic_id, partition);
        if pointer.backup_end() < end {
            // No tail has these offsets, so the restore reports them as lost.
            let last_epoch = pointer.backup_epoch();
            let first_tail = pointer
                .tails
                .pop()
                .map_or_else(|| image.tier.next_tail(), |it| it.first_tail);
            pointer.tails.push(TailMark {
                first_tail,
                end,
                last_epoch,
            });
            image = apply(&image, pointer.into());
        }
    }
    (image, unknown)
}
