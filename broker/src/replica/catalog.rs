//! The table of all partitions, by topic name and by topic id.
//!
//! The table makes no decisions. [`apply`](super::apply) changes it, and requests read it.

use std::sync::Arc;

use hashbrown::HashMap;
use odradek_protocol::LeaderEpoch;
use uuid::Uuid;

use super::partition::{Partition, stored::StoredOffsets};

/// Why a partition cannot be served here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PartitionError {
    /// There is no such topic, or it has no partition with this number.
    #[error("unknown topic or partition")]
    UnknownTopicOrPartition,
    /// No topic has that id.
    #[error("unknown topic id")]
    UnknownTopicId,
    /// Another broker leads the partition, or this broker does not lead it yet.
    #[error("not the partition's leader")]
    NotLeader,
    /// The partition's log cannot be used. The admin port shows the reason.
    #[error("the partition's log is offline")]
    StorageOffline,
}

/// All topics of the cluster, with the state of their partitions on this broker.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    by_name: HashMap<Arc<str>, Topic>,
    names: HashMap<Uuid, Arc<str>>,
}

#[derive(Debug)]
struct Topic {
    id: Uuid,
    /// By partition index.
    slots: Vec<Slot>,
}

/// The state of one partition on this broker.
#[derive(Debug, Clone)]
pub(crate) enum Slot {
    /// This broker has a replica with an open log.
    Online(Arc<Partition>),
    /// This broker has a replica, but cannot open its log.
    Offline(Arc<OfflinePartition>),
    /// This broker has no replica, or its log is not open yet.
    NotHere,
}

/// How far the broker may go to open a corrupt log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Leniency {
    Strict,
    /// No other replica can lead in its place, so it may open with corrupt batches.
    Salvage,
    /// A person has accepted a loss, so it may also end at its corruption.
    Loss,
}

/// A partition whose log cannot be opened.
#[derive(Debug)]
pub(crate) struct OfflinePartition {
    /// The reason, as a sentence for the operator.
    pub(crate) reason: String,
    /// Whether the disk was full. The log is opened when there is space again.
    pub(super) needs_space: bool,
    /// Whether the disk has lost or changed data of the log.
    pub(super) is_damaged: bool,
    /// A corrupt log is tried again when more than this is allowed.
    pub(super) tried_with: Leniency,
    /// Whether the log ends below the leader's local log start offset, so that it has no record to
    /// add.
    pub(super) is_behind_leader: bool,
    /// The last leader epoch in which the log was open; `None` if it was not open since the start.
    /// The leader of that epoch still counts the fetches of this replica.
    pub(super) open_in: Option<LeaderEpoch>,
    /// The partition's offsets from the checkpoint files. The offsets must stay in these files
    /// while the log is offline.
    pub(super) stored: StoredOffsets,
}

impl Catalog {
    /// The partition, if this broker leads it.
    pub(super) fn partition(
        &self,
        topic: &str,
        index: i32,
    ) -> Result<Arc<Partition>, PartitionError> {
        let unknown = PartitionError::UnknownTopicOrPartition;
        let topic = self.by_name.get(topic).ok_or(unknown)?;
        let index = usize::try_from(index).map_err(|_| unknown)?;
        match topic.slots.get(index).ok_or(unknown)? {
            Slot::Online(partition) if partition.is_leader() => Ok(Arc::clone(partition)),
            Slot::Offline(_) => Err(PartitionError::StorageOffline),
            Slot::Online(_) | Slot::NotHere => Err(PartitionError::NotLeader),
        }
    }

    /// The partition, if its log is open. This broker need not be the leader.
    pub(super) fn replica(
        &self,
        topic: &str,
        index: i32,
    ) -> Result<Arc<Partition>, PartitionError> {
        match self.open(topic, index) {
            Some(partition) => Ok(partition),
            // `partition` returns the error for a log that is not open.
            None => self.partition(topic, index),
        }
    }

    /// The partition, if its log is open here. This broker need not be the leader.
    pub(super) fn open(&self, topic: &str, index: i32) -> Option<Arc<Partition>> {
        let slots = &self.by_name.get(topic)?.slots;
        match slots.get(usize::try_from(index).ok()?)? {
            Slot::Online(partition) => Some(Arc::clone(partition)),
            Slot::Offline(_) | Slot::NotHere => None,
        }
    }

    /// The state of one partition.
    pub(super) fn slot(&self, topic: &str, index: i32) -> Option<Slot> {
        let slots = &self.by_name.get(topic)?.slots;
        slots.get(usize::try_from(index).ok()?).cloned()
    }

    /// The partitions of that topic whose log cannot be opened.
    pub(super) fn offline_of(&self, topic: &str) -> Vec<i32> {
        let slots = self.by_name.get(topic).map(|topic| &topic.slots);
        let numbered = (0..).zip(slots.into_iter().flatten());
        let offline = numbered.filter(|(_, slot)| matches!(slot, Slot::Offline(_)));
        offline.map(|(index, _)| index).collect()
    }

    /// The name of the topic with that id.
    pub(super) fn name(&self, topic_id: Uuid) -> Option<&Arc<str>> {
        self.names.get(&topic_id)
    }

    /// The state of every partition, with its topic's name and its index.
    pub(super) fn slots(&self) -> impl Iterator<Item = (&Arc<str>, i32, &Slot)> {
        self.by_name.iter().flat_map(|(name, topic)| {
            (0..)
                .zip(&topic.slots)
                .map(move |(index, slot)| (name, index, slot))
        })
    }

    /// Adds a topic, or more partitions to a topic. New partitions are [`Slot::NotHere`].
    pub(super) fn add_topic(&mut self, name: &Arc<str>, id: Uuid, partitions: usize) {
        self.names.insert(id, Arc::clone(name));
        let topic = self
            .by_name
            .entry(Arc::clone(name))
            .or_insert_with(|| Topic {
                id,
                slots: Vec::new(),
            });
        topic.slots.resize(partitions, Slot::NotHere);
    }

    /// Removes the topic. Returns the state of its partitions, with their indexes.
    pub(super) fn remove_topic(&mut self, name: &str) -> Vec<(i32, Slot)> {
        let Some(topic) = self.by_name.remove(name) else {
            return Vec::new();
        };
        self.names.remove(&topic.id);
        (0..).zip(topic.slots).collect()
    }

    /// Changes the state of one partition, and returns the old one. If the topic was deleted
    /// meanwhile, returns `slot` as an error.
    pub(super) fn replace(&mut self, topic_id: Uuid, index: i32, slot: Slot) -> Result<Slot, Slot> {
        let name = self.names.get(&topic_id);
        let topic = name.and_then(|name| self.by_name.get_mut(name));
        let index = usize::try_from(index).ok();
        match topic.and_then(|topic| topic.slots.get_mut(index?)) {
            Some(place) => Ok(std::mem::replace(place, slot)),
            None => Err(slot),
        }
    }
}
