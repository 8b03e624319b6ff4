//! An index of the topics in the backup, from which a topic restore chooses. It finds the last
//! *restore point* of each topic: the newest checkpoint (metadata snapshot in the bucket) that has
//! it. It also chooses among topics that had the same name.
//!
//! A checkpoint never changes, so the catalog reads each once and keeps one entry for each topic.
//! It also reads [endings](odradek_tier::formats::ending), the objects that leaders write when a
//! topic is deleted. They add the records after the last checkpoint, and the topics that no
//! checkpoint has.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use odradek_metadata::{MetadataImage, decide::Refusal, image::TopicImage};
use odradek_protocol::{
    ErrorCode,
    messages::topic_restore::{BackupTopic, TopicSelector},
    uuid_text,
};
use odradek_tier::{
    bucket::Bucket,
    formats::ending::{self, Ending},
    names::CheckpointName,
    restore_points::format_time,
    store::StoreError,
};
use uuid::Uuid;

/// The most checkpoints that are downloaded at the same time.
const READS_MAX: usize = 4;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    /// The checkpoints that were read, with their times.
    read: BTreeMap<CheckpointName, i64>,
    topics: BTreeMap<Uuid, (CheckpointName, BackupTopic)>,
    ended: BTreeMap<Uuid, EndedTopic>,
    /// The base of the last sweep. A topic that was deleted before it has expired.
    swept_to: Option<CheckpointName>,
    /// The last deleted topic for whose ending a lookup has waited.
    pub(super) awaited: Option<Uuid>,
}

/// A deleted topic, as its endings describe it.
#[derive(Debug)]
struct EndedTopic {
    /// The newest checkpoint at the deletion.
    newest: CheckpointName,
    topic: BackupTopic,
    /// Whether each partition has its ending.
    is_complete: bool,
}

impl EndedTopic {
    fn of(topic_id: Uuid, endings: &[Ending]) -> Option<Self> {
        let last = ending::topic_of(endings)?;
        let (offsets, is_complete) = ending::offsets(endings);
        let name = last.name.clone();
        let partitions = last.partitions;
        Some(Self {
            newest: CheckpointName {
                generation: last.generation,
                sequence: last.checkpoint,
            },
            topic: BackupTopic {
                name,
                topic_id,
                partitions,
                offsets,
                ..BackupTopic::default()
            },
            is_complete,
        })
    }
}

impl Catalog {
    /// Reads the new checkpoints that `image` knows. A later one may have topics that would look
    /// deleted. Keeps its progress if it is cancelled.
    pub(super) async fn refresh(
        &mut self,
        bucket: &Bucket,
        image: &MetadataImage,
    ) -> Result<(), StoreError> {
        let newest = image.tier.bucket().map(|it| (it.generation, it.checkpoint));
        self.swept_to = image.tier.bucket().map(|it| CheckpointName {
            generation: it.generation,
            sequence: it.swept_to,
        });
        let mut names: BTreeSet<_> = bucket.checkpoints().await?.iter().map(|it| it.0).collect();
        names.retain(|it| Some((it.generation, it.sequence)) <= newest);
        self.read.retain(|it, _| names.contains(it));
        self.read_new(bucket, &names).await?;
        // An older checkpoint may have a topic whose last checkpoint is gone.
        let gone = self.topics.extract_if(.., |_, it| !names.contains(&it.0));
        let gone = gone.map(|(_, (name, _))| name).max();
        self.read.retain(|it, _| gone < Some(*it));
        self.read_new(bucket, &names).await?;
        self.read_endings(bucket, image).await
    }

    async fn read_endings(
        &mut self,
        bucket: &Bucket,
        image: &MetadataImage,
    ) -> Result<(), StoreError> {
        let mut ids = bucket.topic_ids().await?;
        ids.retain(|it| image.topic_by_id(*it).is_none());
        self.ended.retain(|id, _| ids.contains(id));
        ids.retain(|it| !self.has_all_endings(*it));
        let generation = |id| self.topics.get(&id).map_or(0, |it| it.0.generation);
        let ids: Vec<_> = ids.into_iter().map(|id| (id, generation(id))).collect();
        let reads = stream::iter(ids)
            .map(|(id, generation)| async move { (id, bucket.endings(id, generation).await) });
        let mut reads = reads.buffered(READS_MAX);
        while let Some((id, endings)) = reads.next().await {
            self.ended
                .extend(EndedTopic::of(id, &endings?).map(|it| (id, it)));
        }
        Ok(())
    }

    /// Whether no further ending can add records to this deleted topic.
    pub(super) fn has_all_endings(&self, id: Uuid) -> bool {
        self.ended.get(&id).is_some_and(|it| it.is_complete)
    }

    /// Each topic with the checkpoint from which its restore begins.
    fn all(&self) -> BTreeMap<Uuid, (CheckpointName, BackupTopic)> {
        let mut all = self.topics.clone();
        for (id, ended) in &self.ended {
            let before = self.read.range(..=ended.newest).next_back();
            // The ending is a topic's youngest object, so it outlives the records.
            let has_expired = self.swept_to.is_some_and(|base| {
                base.generation == ended.newest.generation && ended.newest < base
            });
            let first = self.read.first_key_value().filter(|_| !has_expired);
            if let Some(known) = all.get_mut(id) {
                known.1.offsets = known.1.offsets.max(ended.topic.offsets);
            } else if let Some((&name, &time_ms)) = before.or(first) {
                all.insert(
                    *id,
                    (
                        name,
                        BackupTopic {
                            time_ms,
                            ..ended.topic.clone()
                        },
                    ),
                );
            }
        }
        all
    }

    async fn read_new(
        &mut self,
        bucket: &Bucket,
        names: &BTreeSet<CheckpointName>,
    ) -> Result<(), StoreError> {
        let new: Vec<_> = names
            .iter()
            .filter(|it| !self.read.contains_key(it))
            .copied()
            .collect();
        let reads =
            stream::iter(new).map(|name| async move { (name, bucket.checkpoint(name).await) });
        let mut reads = reads.buffered(READS_MAX);
        while let Some((name, read)) = reads.next().await {
            let (checkpoint, image) = match read {
                Err(error) if error.is_loss() => continue,
                read => read?,
            };
            for topic in image.topics.iter() {
                if self.topics.get(&topic.id).is_none_or(|it| it.0 < name)
                    && let Some(found) = describe(&image, topic, checkpoint.created_ms)
                {
                    self.topics.insert(topic.id, (name, found));
                }
            }
            self.read.insert(name, checkpoint.created_ms);
        }
        Ok(())
    }

    /// The topics that `image` lacks, the newest first.
    pub(super) fn deleted(&self, image: &MetadataImage) -> Vec<BackupTopic> {
        let all = self.all().into_values().map(|it| it.1);
        let mut deleted: Vec<_> = all
            .filter(|it| image.topic_by_id(it.topic_id).is_none())
            .collect();
        deleted.sort_by_key(|it| std::cmp::Reverse(it.time_ms));
        deleted
    }

    /// The last restore point of a topic. A client may have auto-created the name again, so a
    /// deleted topic goes before the `existing` one, and an empty topic comes last. Does not guess
    /// among the others.
    pub(super) fn choose(
        &self,
        wanted: &TopicSelector,
        existing: Option<Uuid>,
    ) -> Result<Option<(CheckpointName, BackupTopic)>, Refusal> {
        let rank = |it: &BackupTopic| (0 < it.offsets, Some(it.topic_id) != existing);
        let mut found: Vec<_> = self
            .all()
            .into_values()
            .filter(|it| selects(wanted, &it.1))
            .collect();
        let best = found.iter().map(|it| rank(&it.1)).max();
        found.retain(|it| Some(rank(&it.1)) == best);
        if found.len() < 2 {
            return Ok(found.pop());
        }
        found.sort_by_key(|it| it.0);
        let each = found.iter().map(|(_, it)| {
            let id = uuid_text::encode(it.topic_id);
            let time = format_time(it.time_ms);
            format!("{id} ({} offsets at {time})", it.offsets)
        });
        let each = each.collect::<Vec<_>>().join(", ");
        let message = format!("Several deleted topics had this name. Choose a topic id: {each}.");
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    }
}

pub(super) fn selects(wanted: &TopicSelector, topic: &BackupTopic) -> bool {
    wanted.name == topic.name && (wanted.topic_id.is_nil() || wanted.topic_id == topic.topic_id)
}

/// A topic of a restore point, without its configs. `None` if it cannot be a source: it is
/// internal, or its own restore had not copied all records.
pub(super) fn describe(
    image: &MetadataImage,
    topic: &TopicImage,
    time_ms: i64,
) -> Option<BackupTopic> {
    let partitions = topic.partitions.len() as i32;
    let pointers = || (0..partitions).filter_map(|index| image.tier.pointer(topic.id, index));
    (!topic.is_internal() && !pointers().any(|it| it.is_copying())).then(|| BackupTopic {
        name: topic.name.to_string(),
        topic_id: topic.id,
        time_ms,
        partitions,
        offsets: pointers().map(|it| it.backup_end() - it.start).sum(),
        configs: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ending_that_has_outlived_its_records_lists_no_topic() {
        let point = |sequence| CheckpointName {
            generation: 1,
            sequence,
        };
        let ended = EndedTopic {
            newest: point(4),
            topic: BackupTopic::default(),
            is_complete: true,
        };
        let mut catalog = Catalog::default();
        catalog.ended.insert(Uuid::from_u128(1), ended);
        catalog.read.insert(point(5), 0);
        for (base, listed) in [(4, 1), (5, 0)] {
            catalog.swept_to = Some(point(base));
            assert_eq!(catalog.all().len(), listed);
        }
    }

    /// Topic `n` has `offsets[n - 1]`, and its last restore point is `n`. Id 0 is none.
    fn choose(offsets: &[i64], wanted: u128, existing: u128) -> Result<Option<i64>, ErrorCode> {
        let mut catalog = Catalog::default();
        for (sequence, &offsets) in (1..).zip(offsets) {
            let point = CheckpointName {
                generation: 1,
                sequence,
            };
            let topic_id = Uuid::from_u128(point.sequence as u128);
            let topic = BackupTopic {
                topic_id,
                offsets,
                ..Default::default()
            };
            catalog.topics.insert(topic_id, (point, topic));
        }
        let wanted = TopicSelector {
            topic_id: Uuid::from_u128(wanted),
            ..Default::default()
        };
        let chosen = catalog.choose(&wanted, Some(Uuid::from_u128(existing)));
        Ok(chosen.map_err(|it| it.code)?.map(|it| it.0.sequence))
    }

    #[test]
    fn an_auto_created_topic_never_hides_the_deleted_one() {
        assert_eq!(choose(&[100, 3], 0, 2), Ok(Some(1)));
        assert_eq!(choose(&[100, 0], 0, 0), Ok(Some(1)));
        assert_eq!(choose(&[100, 3], 0, 0), Err(ErrorCode::InvalidRequest));
        assert_eq!(choose(&[100, 3], 2, 0), Ok(Some(2)));
        assert_eq!(choose(&[100], 0, 1), Ok(Some(1)));
        assert_eq!(choose(&[100], 9, 0), Ok(None));
    }
}
