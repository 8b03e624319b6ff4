//! The offsets of one group: the committed ones, and the commits in flight to the log.
//!
//! This code is pure: it uses no clock and no log. A commit begins when its record is enqueued, and
//! ends when the log has stored or refused it. In between, a reader sees the previous committed
//! offset, and a deletion of the group's offsets also deletes the pending one.
//!
//! - [`staged`]: offsets that wait for the end of a transaction
//! - [`origin`]: how the offsets from the source of a mirror differ from the others
//! - [`position`]: where a group goes on after a loss or a forced promotion
//!
//! The offsets are in sorted vectors, not maps: most groups have few offsets, there may be 100 000
//! groups, and a commit replaces an existing entry.

pub(super) mod origin;
pub(super) mod position;
mod staged;

use std::sync::Arc;

use odradek_protocol::{
    EncodeError, LeaderEpoch, TopicPartition,
    group_records::{OffsetValue, StateKey},
};
use uuid::Uuid;

use self::{origin::Origin, staged::StagedOffset};
use super::state_log::StateRecord;

/// A committed offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CommittedOffset {
    /// The offset of the next record to read.
    pub(crate) offset: i64,
    /// The leader epoch of the last record read, if the client sent it (KIP-320).
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    /// The client's metadata for the offset. May be empty.
    pub(crate) metadata: Box<str>,
    /// When it was committed, in ms since the Unix epoch.
    pub(crate) commit_timestamp_ms: i64,
    /// A fixed expiry time, if a client from before KIP-211 set one. It replaces the group's
    /// retention.
    pub(crate) expire_timestamp_ms: Option<i64>,
    /// The topic's id, or zero if the writer of the record did not know it.
    pub(crate) topic_id: Uuid,
    pub(crate) origin: Origin,
    /// The leader epoch of the last loss that was known at the commit, or 0.
    pub(crate) loss_epoch: i32,
}

/// The offsets of one group. See the module's documentation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct GroupOffsets {
    /// Sorted by name.
    topics: Vec<TopicOffsets>,
    /// The offsets of open transactions, in log order. Each also counts as a commit in flight.
    staged: Vec<StagedOffset>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct TopicOffsets {
    topic: Arc<str>,
    /// Sorted by partition; never empty.
    partitions: Vec<PartitionOffset>,
}

/// **Invariant:** the entry has a committed offset or a commit in flight.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PartitionOffset {
    partition: i32,
    /// The number of commits in flight to the log.
    in_flight: u32,
    committed: Option<CommittedOffset>,
}

impl GroupOffsets {
    /// The committed offset of a partition.
    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<&CommittedOffset> {
        self.lookup(topic, partition)?.committed.as_ref()
    }

    /// Every committed offset, sorted by topic and partition.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, i32, &CommittedOffset)> {
        self.topics.iter().flat_map(|topic| {
            topic.partitions.iter().filter_map(|entry| {
                let committed = entry.committed.as_ref()?;
                Some((&topic.topic, entry.partition, committed))
            })
        })
    }

    /// The number of partitions with a committed offset or a commit in flight.
    pub(crate) fn entries(&self) -> usize {
        self.topics.iter().map(|topic| topic.partitions.len()).sum()
    }

    /// Whether there is no committed offset and no commit in flight.
    pub(crate) fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// Whether this partition has a commit in flight.
    pub(crate) fn is_in_flight(&self, topic: &str, partition: i32) -> bool {
        self.lookup(topic, partition)
            .is_some_and(|entry| 0 < entry.in_flight)
    }

    /// Whether this partition has a committed offset or a commit in flight.
    pub(crate) fn is_known(&self, topic: &str, partition: i32) -> bool {
        self.lookup(topic, partition).is_some()
    }

    /// Notes a commit in flight. [`end_commit`](Self::end_commit) has to follow.
    pub(crate) fn begin_commit(&mut self, topic: &Arc<str>, partition: i32) {
        self.entry(topic, partition).in_flight += 1;
    }

    /// Ends a commit. `committed` is `None` if the log did not store it.
    pub(crate) fn end_commit(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        committed: Option<CommittedOffset>,
    ) {
        if committed.is_some() {
            self.replace_staged(topic, partition);
        }
        self.settle(topic, partition, committed);
    }

    fn settle(&mut self, topic: &Arc<str>, partition: i32, committed: Option<CommittedOffset>) {
        let entry = self.entry(topic, partition);
        entry.in_flight = entry.in_flight.saturating_sub(1);
        if committed.is_some() {
            entry.committed = committed;
        }
        self.tidy(topic, partition);
    }

    /// Sets an offset during a replay of the log, when no commit is in flight.
    pub(crate) fn set(&mut self, topic: &Arc<str>, partition: i32, committed: CommittedOffset) {
        self.replace_staged(topic, partition);
        self.entry(topic, partition).committed = Some(committed);
    }

    /// Removes a committed offset. Returns whether there was one.
    pub(crate) fn remove(&mut self, topic: &str, partition: i32) -> bool {
        self.replace_staged(topic, partition);
        let Ok(at) = self.find(topic) else {
            return false;
        };
        let Some(found) = self.topics.get_mut(at) else {
            return false;
        };
        let Ok(at) = found.find(partition) else {
            return false;
        };
        let removed = found
            .partitions
            .get_mut(at)
            .and_then(|entry| entry.committed.take());
        self.tidy(topic, partition);
        removed.is_some()
    }

    /// The partitions with a committed offset or a commit in flight.
    pub(crate) fn known(&self) -> impl Iterator<Item = TopicPartition> {
        self.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|entry| TopicPartition::new(Arc::clone(&topic.topic), entry.partition))
        })
    }

    /// The tombstones that delete all offsets, including those in flight.
    pub(crate) fn tombstones(&self, group: &str) -> Result<Vec<StateRecord>, EncodeError> {
        self.known()
            .map(|at| tombstone(group, &at.topic, at.partition))
            .collect()
    }

    fn lookup(&self, topic: &str, partition: i32) -> Option<&PartitionOffset> {
        let topic = self.topics.get(self.find(topic).ok()?)?;
        topic.partitions.get(topic.find(partition).ok()?)
    }

    fn find(&self, topic: &str) -> Result<usize, usize> {
        self.topics
            .binary_search_by(|other| (*other.topic).cmp(topic))
    }

    /// The entry of a partition. Creates it if it is missing.
    fn entry(&mut self, topic: &Arc<str>, partition: i32) -> &mut PartitionOffset {
        let at = self.find(topic).unwrap_or_else(|at| {
            if self.topics.is_empty() {
                // Most groups read one topic.
                self.topics.reserve_exact(1);
            }
            self.topics.insert(
                at,
                TopicOffsets {
                    topic: Arc::clone(topic),
                    partitions: Vec::with_capacity(1),
                },
            );
            at
        });
        let partitions = &mut self.topics[at].partitions;
        let at = partitions
            .binary_search_by_key(&partition, |entry| entry.partition)
            .unwrap_or_else(|at| {
                partitions.insert(
                    at,
                    PartitionOffset {
                        partition,
                        in_flight: 0,
                        committed: None,
                    },
                );
                at
            });
        &mut partitions[at]
    }

    /// Removes an entry that holds nothing any more.
    fn tidy(&mut self, topic: &str, partition: i32) {
        let Ok(topic_at) = self.find(topic) else {
            return;
        };
        let topic = &mut self.topics[topic_at];
        if let Ok(at) = topic.find(partition)
            && topic.partitions[at].is_void()
        {
            topic.partitions.remove(at);
            if topic.partitions.is_empty() {
                self.topics.remove(topic_at);
            }
        }
    }
}

impl TopicOffsets {
    fn find(&self, partition: i32) -> Result<usize, usize> {
        self.partitions
            .binary_search_by_key(&partition, |entry| entry.partition)
    }
}

impl PartitionOffset {
    fn is_void(&self) -> bool {
        self.in_flight == 0 && self.committed.is_none()
    }
}

impl CommittedOffset {
    /// Converts the offset to its record value.
    pub(crate) fn to_value(&self) -> OffsetValue {
        OffsetValue {
            offset: self.offset,
            leader_epoch: LeaderEpoch::to_wire(self.leader_epoch),
            metadata: self.metadata.to_string(),
            commit_timestamp_ms: self.commit_timestamp_ms,
            expire_timestamp_ms: self.expire_timestamp_ms.unwrap_or(-1),
            topic_id: self.topic_id,
            mirror_origin: self.origin.to_wire(),
            loss_epoch: self.loss_epoch,
        }
    }
}

impl From<OffsetValue> for CommittedOffset {
    fn from(value: OffsetValue) -> Self {
        Self {
            offset: value.offset,
            leader_epoch: LeaderEpoch::from_wire(value.leader_epoch),
            metadata: value.metadata.into_boxed_str(),
            commit_timestamp_ms: value.commit_timestamp_ms,
            expire_timestamp_ms: (0 <= value.expire_timestamp_ms)
                .then_some(value.expire_timestamp_ms),
            topic_id: value.topic_id,
            origin: Origin::from_wire(value.mirror_origin),
            loss_epoch: value.loss_epoch,
        }
    }
}

/// The record that deletes a committed offset from the log.
pub(crate) fn tombstone(
    group: &str,
    topic: &str,
    partition: i32,
) -> Result<StateRecord, EncodeError> {
    Ok(StateRecord {
        key: StateKey::offset(group, topic, partition).encode()?,
        value: None,
    })
}

#[cfg(test)]
#[path = "mod_tests.rs"]
mod tests;
