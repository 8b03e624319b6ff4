//! The format of an *ending*: the object that lists the last records of a deleted topic, which no
//! checkpoint (metadata snapshot in the bucket) has.
//!
//! A deleted topic is gone from the metadata, so its last leaders cannot commit an upload. Each
//! writes the records into [tails](super::tail), and then one ending that lists them. For a
//! restore, [`continued`] adds the endings to the metadata of a checkpoint.

use std::collections::BTreeSet;

use odradek_metadata::{
    ConfigResource, EntryId, MetadataImage,
    decide::tier::pointers::raise_start,
    records::{ConfigRecord, PartitionRecord, Record, RemoveTopicRecord, TopicRecord},
    tier_records::{Pointer, Progress, TailMark, TailRecord},
};
use odradek_protocol::{
    message,
    messages::{
        alter_tier::{TailChunk, TailObject},
        topic_restore::TopicConfig,
    },
};
use uuid::Uuid;

/// A time in the far future, to which clock skew can be added without an overflow.
const FOR_EVER_MS: i64 = i64::MAX / 2;

message! {
    /// See the module's documentation.
    pub struct Ending {
        /// The partitions that the writer has led.
        pub partitions: Vec<PartitionEnd>;
        /// In the order of their offsets.
        pub tails: Vec<LastTail>;
        /// The topic itself, which may be younger than the last checkpoint.
        pub topic: LastTopic, tag 0 in 0..;
    }

    /// A topic at its deletion.
    pub struct LastTopic {
        /// Empty if the writer has not described the topic.
        pub name: String;
        /// The number of its partitions.
        pub partitions: i32;
        /// The replicas of its first partition.
        pub replicas: Vec<i32>;
        /// Its own configs.
        pub configs: Vec<TopicConfig>;
        /// The generation of the newest checkpoint at that time.
        pub generation: i32;
        /// The sequence of that checkpoint.
        pub checkpoint: i64;
    }

    /// One partition at its deletion.
    pub struct PartitionEnd {
        /// The partition's number.
        pub partition: i32;
        /// Its log end offset.
        pub end: i64;
        /// Its log start offset.
        pub start: i64, tag 0 in 0..;
        /// Its leader epoch.
        pub leader_epoch: i32, tag 1 in 0..;
        /// Whether the tails begin at `start`, and replace all that a checkpoint has.
        pub is_whole: bool, tag 2 in 0..;
    }

    /// A tail that the metadata does not name.
    pub struct LastTail {
        /// The object.
        pub object: TailObject;
        /// Its chunks.
        pub chunks: Vec<TailChunk>;
    }
}

/// The topic, if an ending describes it.
pub fn topic_of(endings: &[Ending]) -> Option<&LastTopic> {
    endings
        .iter()
        .map(|it| &it.topic)
        .find(|it| !it.name.is_empty())
}

/// The ending that decides about a partition. A deposed leader may have written one too.
fn last_end(endings: &[Ending], partition: i32) -> Option<(&Ending, &PartitionEnd)> {
    let ends = endings
        .iter()
        .flat_map(|ending| ending.partitions.iter().map(move |it| (ending, it)));
    ends.filter(|it| it.1.partition == partition)
        .max_by_key(|it| (it.1.leader_epoch, it.1.end))
}

/// The number of offsets that the topic had, and whether that counts all its partitions.
pub fn offsets(endings: &[Ending]) -> (i64, bool) {
    let count = topic_of(endings).map_or(0, |it| it.partitions);
    let ends: Vec<_> = (0..count).filter_map(|it| last_end(endings, it)).collect();
    (
        ends.iter().map(|it| it.1.end - it.1.start).sum(),
        0 < count && ends.len() == count as usize,
    )
}

/// Whether an ending can continue the topic from `image`: it is there, with its own objects.
pub fn can_continue(image: &MetadataImage, topic_id: Uuid) -> bool {
    image.topic_by_id(topic_id).is_some_and(|topic| {
        let mut all =
            (0..topic.partitions.len() as i32).filter_map(|it| image.tier.pointer(topic_id, it));
        !all.any(|it| it.is_copying())
    })
}

fn apply(image: &mut MetadataImage, record: impl Into<Record>) {
    if let Ok(after) = image.after_entry(EntryId::default(), vec![record.into()]) {
        *image = after;
    }
}

/// Gives `image` the topic with its last configs. It replaces an earlier topic of the same name.
fn describe(image: &mut MetadataImage, topic_id: Uuid, topic: &LastTopic) {
    let name = topic.name.clone();
    if !can_continue(image, topic_id) {
        if let Some(topic_id) = image.topic(&name).map(|it| it.id) {
            apply(image, RemoveTopicRecord { topic_id });
        }
        apply(
            image,
            TopicRecord {
                name: name.clone(),
                topic_id,
            },
        );
    }
    let removed: Vec<_> = image
        .configs
        .of_topic(&name)
        .keys()
        .map(|it| (it.to_string(), None))
        .collect();
    let set = topic
        .configs
        .iter()
        .map(|it| (it.name.clone(), Some(it.value.clone())));
    let resource_type = ConfigResource::topic(name.as_str()).kind.code();
    for (key, value) in removed.into_iter().chain(set) {
        apply(
            image,
            ConfigRecord {
                resource_type,
                resource_name: name.clone(),
                key,
                value,
            },
        );
    }
}

/// Adds the partitions that the topic got after its last restore point. A restore places them anew.
fn add_partitions(image: &mut MetadataImage, topic_id: Uuid, endings: &[Ending]) {
    let Some(known) = image.topic_by_id(topic_id).map(|it| &it.partitions) else {
        return;
    };
    let topic = topic_of(endings).cloned().unwrap_or_default();
    let first = known.iter().next();
    let replicas = first.map_or(topic.replicas, |it| {
        it.replicas.iter().map(|it| it.0).collect()
    });
    let ends = endings.iter().flat_map(|it| &it.partitions);
    let count = ends
        .map(|it| it.partition + 1)
        .fold(topic.partitions, i32::max);
    for partition in known.len() as i32..count {
        let added = PartitionRecord {
            topic_id,
            partition,
            replicas: replicas.clone(),
            directories: vec![Uuid::nil(); replicas.len()],
            isr: replicas.clone(),
            leader: -1,
            leader_epoch: last_end(endings, partition).map_or(0, |it| it.1.leader_epoch),
            ..PartitionRecord::default()
        };
        apply(image, added);
    }
}

/// Names the tails of each partition's last ending.
fn add_tails(image: &mut MetadataImage, topic_id: Uuid, endings: &[Ending]) {
    for ending in endings {
        let decides =
            |partition| last_end(endings, partition).is_some_and(|it| std::ptr::eq(it.0, ending));
        let own: BTreeSet<_> = ending
            .partitions
            .iter()
            .map(|it| it.partition)
            .filter(|it| decides(*it))
            .collect();
        for it in ending
            .partitions
            .iter()
            .filter(|it| own.contains(&it.partition))
        {
            let partition = it.partition;
            let mut pointer = image.tier.pointer_or_new(topic_id, partition);
            if it.is_whole {
                pointer = Pointer {
                    topic_id,
                    partition,
                    ..Pointer::default()
                };
            }
            raise_start(&mut pointer, it.start);
            // No later record exists, so a marker that the backup lacks was deleted.
            pointer.progress.state = Progress::BEHIND;
            pointer.progress.complete_ms = FOR_EVER_MS;
            apply(image, pointer);
        }
        for tail in &ending.tails {
            let mut chunks = tail.chunks.clone();
            chunks.retain(|it| {
                let end = image
                    .tier
                    .pointer_or_new(topic_id, it.partition)
                    .backup_end();
                it.topic_id == topic_id && own.contains(&it.partition) && end < it.end
            });
            // Readers take the chunks from the tail's own index, which has the refused ones too.
            if chunks.is_empty() {
                continue;
            }
            let number = image.tier.next_tail();
            let object = tail.object.clone();
            apply(
                image,
                TailRecord {
                    number,
                    object,
                    chunks,
                },
            );
        }
    }
}

/// A restore point, continued up to the deletion of a topic. Records that are known to be missing
/// keep their offsets. Also returns the partitions whose end is not known.
pub fn continued(
    image: &MetadataImage,
    topic_id: Uuid,
    endings: &[Ending],
) -> (MetadataImage, Vec<i32>) {
    let mut image = image.clone();
    if let Some(topic) = topic_of(endings) {
        describe(&mut image, topic_id, topic);
    }
    add_partitions(&mut image, topic_id, endings);
    add_tails(&mut image, topic_id, endings);
    let mut unknown = Vec::new();
    let count = image
        .topic_by_id(topic_id)
        .map_or(0, |it| it.partitions.len());
    for partition in 0..count as i32 {
        let Some((_, &PartitionEnd { end, .. })) = last_end(endings, partition) else {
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
            apply(&mut image, pointer);
        }
    }
    (image, unknown)
}
