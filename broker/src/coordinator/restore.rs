//! Rebuilds groups and committed offsets in memory from the records of `__consumer_offsets`.
//!
//! **Invariants:**
//! - The last record of a key wins, no matter which earlier records compaction has kept.
//! - An unreadable record is skipped and counted. The other records are still loaded.
//! - A transaction's offsets take effect when its marker is read, as they did originally.
//! - An offset from before a restore is at most the end with which its partition was restored. A
//!   higher one would skip new records.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashSet;
use odradek_coordinator::group::Now;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    group_records::{GroupValue, OffsetValue, StateKey},
    membership_records::Record,
    records::{BatchRecords, control::TransactionOutcome},
};

use super::{
    load::Load,
    offsets::{CommittedOffset, delete::forget_orphans, lowered::Lowered},
    replay::Replay,
    shard::Shard,
};

/// Puts records into a shard.
pub(super) struct Loading {
    shard: Arc<Shard>,
    now: Now,
    topics: Topics,
    broken_records: u64,
    lowered: Lowered,
}

impl Load for Shard {
    const WHAT: &'static str = "groups and offsets";
    type Loading = Loading;

    fn partition(&self) -> i32 {
        Self::partition(self)
    }

    fn begin(self: &Arc<Self>) -> Loading {
        self.state().forget_all();
        Loading {
            shard: Arc::clone(self),
            now: self.now(),
            topics: Topics::new(self.metadata().image()),
            broken_records: 0,
            lowered: Lowered::default(),
        }
    }

    fn end(self: &Arc<Self>, loading: Loading) -> u64 {
        self.loaded();
        forget_orphans(self, self.metadata());
        loading.lowered.report(self.metadata());
        loading.broken_records
    }
}

impl Replay for Loading {
    fn take(&mut self, batch: &BatchRecords, producer: Option<i64>) -> bool {
        // Take the lock once per batch, so that concurrent requests do not wait long.
        let mut state = self.shard.state();
        if !state.is_loading() {
            return false;
        }
        for record in batch {
            let log = (
                self.shard.partition(),
                record.as_ref().map_or(0, |it| it.offset),
            );
            let read = record.ok().and_then(|record| {
                let key = Bytes::copy_from_slice(record.key?);
                let value = record.value.map(Bytes::copy_from_slice);
                Some((key, value))
            });
            let restored = read.and_then(|(key, value)| match StateKey::decode(&key).ok()? {
                StateKey::Offset {
                    group,
                    topic,
                    partition,
                } => {
                    let value = value.map(|value| OffsetValue::decode(&value)).transpose();
                    let mut value: Option<CommittedOffset> = value.ok()?.map(Into::into);
                    let topic = self.topics.shared(&topic);
                    let key = (&*group, &topic, partition);
                    self.lowered
                        .apply(&self.topics.image, log, key, value.as_mut());
                    match (producer, value) {
                        (Some(producer), Some(value)) => {
                            state.restore_staged(
                                producer, &group, &topic, partition, value, self.now,
                            );
                        }
                        (_, value) => {
                            state.restore_offset(&group, &topic, partition, value, self.now);
                        }
                    }
                    Some(())
                }
                // The tombstone of a classic group says nothing about a group of another kind.
                StateKey::Group { group }
                    if value.is_none() && state.consumer_group(&group).is_ok() =>
                {
                    Some(())
                }
                StateKey::Group { group } => {
                    let value = value.map(|value| GroupValue::decode(&value)).transpose();
                    state.restore_group(&group, value.ok()?, self.now);
                    Some(())
                }
                StateKey::Unknown { .. } => {
                    // Records of streams groups are ignored, and stay in the log.
                    if let Some((kind, id, record)) = Record::decode(&key, value.as_ref()).ok()? {
                        state.restore_consumer_group(&id, kind, record, self.now);
                    }
                    Some(())
                }
            });
            if restored.is_none() {
                self.broken_records += 1;
            }
        }
        true
    }

    fn end_transaction(&mut self, producer: i64, outcome: TransactionOutcome) {
        self.shard.state().end_transaction(producer, outcome);
    }
}

/// Interns topic names, so that each name is in memory once, however many offsets use it.
struct Topics {
    image: Arc<MetadataImage>,
    /// The names of topics that no longer exist.
    others: HashSet<Arc<str>>,
}

impl Topics {
    fn new(image: Arc<MetadataImage>) -> Self {
        Self {
            image,
            others: HashSet::new(),
        }
    }

    fn shared(&mut self, name: &str) -> Arc<str> {
        if let Some(topic) = self.image.topic(name) {
            return Arc::clone(&topic.name);
        }
        Arc::clone(self.others.get_or_insert_with(name, |name| name.into()))
    }
}
