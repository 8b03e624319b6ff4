//! The partitions of an internal topic that this broker leads, each with its coordinator state.
//!
//! Groups and transactional ids belong to a partition by their name, and the partition's leader
//! coordinates them.
//!
//! **Invariant:** a shard lives as long as one leader epoch of its partition. In another epoch the
//! log may hold more than the shard knows.

use std::{collections::BTreeMap, sync::Arc};

use odradek_metadata::MetadataImage;
use odradek_protocol::{BrokerId, LeaderEpoch, TopicPartition};
use parking_lot::RwLock;
use uuid::Uuid;

use super::state_log::StateLog;

/// The coordinator state of one partition.
pub(super) trait StateShard {
    /// The log that stores the shard's changes.
    fn log(&self) -> &StateLog;

    /// Ends the shard and fails its waiting requests. Called when the log failed to load, or this
    /// broker no longer leads the partition.
    fn gone(&self);

    /// Whether [`gone`](Self::gone) was called.
    fn is_gone(&self) -> bool;
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Shards<S> {
    topic: &'static str,
    state: RwLock<State<S>>,
}

#[derive(Debug)]
struct State<S> {
    /// The index of the last metadata entry that the shards reflect.
    applied_index: u64,
    /// The id of the shards' topic. A recreated topic has a new id.
    topic_id: Uuid,
    /// The topic's partition count, including partitions on other brokers.
    count: i32,
    by_partition: BTreeMap<i32, Arc<S>>,
}

impl<S: StateShard> Shards<S> {
    /// Creates an empty set of shards for that topic.
    pub(super) fn new(topic: &'static str) -> Self {
        let state = State {
            applied_index: 0,
            topic_id: Uuid::nil(),
            count: 0,
            by_partition: BTreeMap::new(),
        };
        Self {
            topic,
            state: RwLock::new(state),
        }
    }

    /// Keeps one shard for each partition that `me` leads, and drops the others. The logs must be
    /// open. Returns the shards that `new` has created; the caller must load them. Does nothing if
    /// a newer image was already applied.
    pub(super) fn follow(
        &self,
        image: &MetadataImage,
        me: BrokerId,
        new: impl Fn(i32, LeaderEpoch) -> Arc<S>,
    ) -> Vec<Arc<S>> {
        let topic = image.topic(self.topic);
        let topic_id = topic.map_or(Uuid::nil(), |topic| topic.id);
        let partitions = topic.map(|topic| &topic.partitions);
        let led: BTreeMap<_, _> = (0..)
            .zip(partitions.into_iter().flatten())
            .filter(|(_, partition)| partition.leader == Some(me))
            .map(|(index, partition)| (index, partition.leader_epoch))
            .collect();
        let mut state = self.state.write();
        if image.applied_index < state.applied_index {
            // Several tasks call this, and this one is late. A shard that is dropped and recreated
            // in the same epoch would miss the appends in flight.
            return Vec::new();
        }
        state.applied_index = image.applied_index;
        let is_same_topic = state.topic_id == topic_id;
        state.by_partition.retain(|index, known| {
            let stays = is_same_topic && led.get(index) == Some(&known.log().epoch());
            if !stays {
                known.gone();
            }
            stays && !known.is_gone()
        });
        state.topic_id = topic_id;
        state.count = partitions.map_or(0, |partitions| partitions.len() as i32);
        let mut made = Vec::new();
        for (index, epoch) in led {
            state.by_partition.entry(index).or_insert_with(|| {
                let shard = new(index, epoch);
                made.push(Arc::clone(&shard));
                shard
            });
        }
        made
    }

    /// The shard for that name, loaded or not. `None` if this broker does not have it.
    pub(super) fn shard_of(&self, name: &str) -> Option<Arc<S>> {
        let state = self.state.read();
        let partition = partition_of(name, state.count)?;
        state.by_partition.get(&partition).cloned()
    }

    /// The shard of that partition.
    pub(super) fn of_partition(&self, partition: i32) -> Option<Arc<S>> {
        self.state.read().by_partition.get(&partition).cloned()
    }

    /// All shards on this broker.
    pub(super) fn all(&self) -> Vec<Arc<S>> {
        self.state.read().by_partition.values().cloned().collect()
    }

    /// Ends and drops all shards.
    pub(super) fn give_up(&self) {
        let given_up = std::mem::take(&mut self.state.write().by_partition);
        for shard in given_up.values() {
            shard.gone();
        }
    }
}

/// The partition of `topic` for a group id or transactional id, according to the image.
pub(super) fn place_of(image: &MetadataImage, topic: &str, name: &str) -> Option<TopicPartition> {
    let topic = image.topic(topic)?;
    let partition = partition_of(name, topic.partitions.len() as i32)?;
    Some(TopicPartition::new(Arc::clone(&topic.name), partition))
}

/// The coordinator of a group id or transactional id: the leader of its partition.
pub(super) fn broker_of(image: &MetadataImage, topic: &str, name: &str) -> Option<BrokerId> {
    let TopicPartition { topic, partition } = place_of(image, topic, name)?;
    image.topic(&topic)?.partition(partition)?.leader
}

/// Maps a name to one of `count` partitions, by the absolute value of Java's string hash. `None` if
/// `count` is 0.
fn partition_of(name: &str, count: i32) -> Option<i32> {
    let hash = name.encode_utf16().fold(0_i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    });
    // `i32::MIN` has no absolute value. Kafka uses zero.
    hash.checked_abs().unwrap_or(0).checked_rem(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_belong_to_the_partitions_where_kafka_looks_for_them() {
        for (group, hash) in [
            ("", 0),
            ("a", 97),
            ("group", 98_629_247),
            ("polygenelubricants", 0),
        ] {
            assert_eq!(partition_of(group, 50), Some(hash % 50), "{group}");
        }
        assert_eq!(partition_of("a", 0), None);
    }
}
