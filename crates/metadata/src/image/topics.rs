//! Topics by name and by id, and the state of their partitions.

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use uuid::Uuid;

use super::recovery::{self, Recovery};
use crate::{log_start::LogStart, loss::Loss, topic_name::collision_key};

/// The metadata remembers the ids of this many deleted topics. Each adds about 50 bytes to a
/// snapshot.
const DELETED_MAX: usize = 10_000;

/// All topics.
///
/// One map has the topics by id, another one has the ids by name. So a change of a partition does
/// not touch the names. Two more maps are derived from the topics, so that the decision about a new
/// topic reads no other topic.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TopicsImage {
    topics: OrdMap<Uuid, Arc<TopicImage>>,
    ids: OrdMap<Arc<str>, Uuid>,
    deleted: Vector<Deleted>,
    /// The names with a dot, by their collision key. Every other name is its own key.
    dotted: OrdMap<Arc<str>, Arc<str>>,
    /// A broker without replicas has no entry.
    loads: OrdMap<BrokerId, Load>,
}

/// A topic that was deleted.
#[derive(Debug, Clone)]
struct Deleted {
    id: Uuid,
    /// The last leader of each partition. A snapshot does not have them.
    leaders: Arc<[Option<BrokerId>]>,
}

impl PartialEq for Deleted {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

/// The partitions that are assigned to one broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) preferred_leaders: usize,
    pub(crate) replicas: usize,
}

impl TopicsImage {
    /// The topic of that name.
    pub fn by_name(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.ids.get(name).and_then(|id| self.topics.get(id))
    }

    /// The topic with that id.
    pub fn by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.topics.get(&id)
    }

    /// All topics in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.ids.values().filter_map(|id| self.topics.get(id))
    }

    /// All topic names, sorted.
    pub fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.ids.keys()
    }

    /// How many topics there are.
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Whether there is no topic.
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// The ids of the topics that were deleted last, oldest first. A broker that was down learns
    /// from this list which of its folders it may delete.
    pub fn deleted(&self) -> impl DoubleEndedIterator<Item = Uuid> {
        self.deleted.iter().map(|it| it.id)
    }

    /// The leaders of a topic's partitions at its deletion. Empty if the deletion came with a
    /// snapshot.
    pub fn last_leaders(&self, id: Uuid) -> &[Option<BrokerId>] {
        let deleted = self.deleted.iter().rev().find(|it| it.id == id);
        deleted.map_or(&[], |it| &it.leaders)
    }

    /// The name of the topic that has this collision key.
    pub(crate) fn by_collision_key(&self, key: &str) -> Option<&str> {
        let name = self.by_name(key).map(|topic| &topic.name);
        name.or_else(|| self.dotted.get(key)).map(|name| &**name)
    }

    pub(crate) fn load_of(&self, broker: BrokerId) -> Load {
        self.loads.get(&broker).copied().unwrap_or_default()
    }

    /// Adds a topic without partitions.
    pub(crate) fn insert(&mut self, name: Arc<str>, id: Uuid) {
        if name.contains('.') {
            self.dotted
                .insert(collision_key(&name).into(), Arc::clone(&name));
        }
        let topic = TopicImage {
            name,
            id,
            partitions: Vector::new(),
        };
        self.ids.insert(Arc::clone(&topic.name), topic.id);
        self.topics.insert(topic.id, Arc::new(topic));
    }

    pub(crate) fn remove(&mut self, id: Uuid) -> Option<Arc<TopicImage>> {
        let topic = self.topics.remove(&id)?;
        self.ids.remove(&topic.name);
        if topic.name.contains('.') {
            self.dotted.remove(collision_key(&topic.name).as_str());
        }
        for partition in &topic.partitions {
            count(&mut self.loads, &partition.replicas, -1);
        }
        if self.deleted.len() == DELETED_MAX {
            self.deleted.pop_front();
        }
        let leaders = topic.partitions.iter().map(|it| it.leader).collect();
        self.deleted.push_back(Deleted { id, leaders });
        Some(topic)
    }

    /// Replaces a partition of an existing topic, or adds the next partition. The topic is copied
    /// first if an older image still shares it.
    pub(crate) fn set_partition(&mut self, id: Uuid, index: usize, partition: PartitionImage) {
        let topic = self.topics.get_mut(&id).expect("the caller has looked");
        let partitions = &mut Arc::make_mut(topic).partitions;
        let before = partitions.get(index).map_or(&[][..], |it| &it.replicas);
        if before != partition.replicas {
            count(&mut self.loads, before, -1);
            count(&mut self.loads, &partition.replicas, 1);
        }
        if index == partitions.len() {
            partitions.push_back(partition);
        } else {
            partitions.set(index, partition);
        }
    }

    /// Compares with `older`: calls `visit(before, after)` once per topic that was created
    /// (`before` is absent), deleted (`after` is absent) or changed. Skips parts that both images
    /// share.
    pub fn diff<'a>(
        &'a self,
        older: &'a Self,
        mut visit: impl FnMut(Option<&'a Arc<TopicImage>>, Option<&'a Arc<TopicImage>>),
    ) {
        use imbl::ordmap::DiffItem;
        for item in older.topics.diff(&self.topics) {
            match item {
                DiffItem::Add(_, after) => visit(None, Some(after)),
                DiffItem::Remove(_, before) => visit(Some(before), None),
                DiffItem::Update {
                    old: (_, before),
                    new: (_, after),
                } => {
                    visit(Some(before), Some(after));
                }
            }
        }
    }
}

/// Adds the replicas of one partition to the loads of their brokers, or subtracts them.
fn count(loads: &mut OrdMap<BrokerId, Load>, replicas: &[BrokerId], change: isize) {
    for (place, broker) in replicas.iter().enumerate() {
        let load = loads.entry(*broker).or_default();
        load.replicas = load.replicas.saturating_add_signed(change);
        if place == 0 {
            load.preferred_leaders = load.preferred_leaders.saturating_add_signed(change);
        }
        if load.replicas == 0 {
            loads.remove(broker);
        }
    }
}

/// One topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicImage {
    /// Its name, unique at any one time.
    pub name: Arc<str>,
    /// Its id, never used again after the topic is deleted (KIP-516).
    pub id: Uuid,
    /// Partition 0 first, no holes.
    pub partitions: Vector<PartitionImage>,
}

impl TopicImage {
    /// The partition with that index.
    pub fn partition(&self, index: i32) -> Option<&PartitionImage> {
        usize::try_from(index)
            .ok()
            .and_then(|index| self.partitions.get(index))
    }

    /// The highest replication factor among the partitions.
    pub fn replication_factor(&self) -> usize {
        let factors = self
            .partitions
            .iter()
            .map(PartitionImage::replication_factor);
        factors.max().unwrap_or(1)
    }

    /// Whether this is an internal topic, which subscriptions to `*` do not include.
    pub fn is_internal(&self) -> bool {
        crate::topic_name::is_internal(&self.name)
    }
}

/// The state of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionImage {
    /// Assigned brokers, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// Log directory of each replica, in the order of `replicas` (KIP-858).
    pub directories: Vec<Uuid>,
    /// The members of `replicas` that are in sync.
    pub isr: Vec<BrokerId>,
    /// Eligible leader replicas: members of `replicas` that are not in sync and still have every
    /// committed record, because nothing is committed while too few are in sync (KIP-966).
    pub elr: Vec<BrokerId>,
    /// The leader; `None` when no eligible replica is alive.
    pub leader: Option<BrokerId>,
    /// The last leader; `None` while there is a leader.
    pub last_known_leader: Option<BrokerId>,
    /// Kafka's leader recovery state: the leader may lack committed records (unclean election), and
    /// has not sent an AlterPartition since.
    pub is_recovering: bool,
    /// Goes up by one with each change of leader, and when replicas are removed.
    pub leader_epoch: LeaderEpoch,
    /// Goes up by one with each change of this state.
    pub partition_epoch: PartitionEpoch,
    /// The old and the new replicas, while the partition moves to other brokers.
    pub moving: Option<Box<Move>>,
    /// `None` for a healthy partition. Read it with [`recovery`](Self::recovery).
    pub recovery: Option<Box<Recovery>>,
    /// The oldest first.
    pub losses: Vec<Loss>,
    /// The records that a leader has deleted.
    pub log_start: LogStart,
}

/// A reassignment of a partition to other brokers (KIP-455). During the reassignment, `replicas`
/// has both the old and the new replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The replicas before, preferred leader first.
    pub from: Vec<BrokerId>,
    /// The replicas afterwards, preferred leader first.
    pub to: Vec<BrokerId>,
}

impl PartitionImage {
    /// The facts about the replicas since the partition had no replica in sync.
    pub fn recovery(&self) -> &Recovery {
        self.recovery.as_deref().unwrap_or(&recovery::NONE)
    }

    /// The last loss after which offsets were given to other records.
    pub fn last_lost_end(&self) -> Option<&Loss> {
        self.losses.iter().rfind(|it| it.reuses_offsets())
    }

    /// The first offset that losses after this leader epoch have given to other records. A
    /// position from that epoch must go back there.
    pub fn first_reused_after(&self, epoch: i32) -> Option<i64> {
        let reusing = self
            .losses
            .iter()
            .filter(|it| it.reuses_offsets() && it.is_settled());
        let later = reusing.filter(|it| epoch < it.leader_epoch);
        later.map(|it| it.first_offset).min()
    }

    /// The replicas after the current move, if any, preferred leader first.
    pub fn replicas_to_be(&self) -> &[BrokerId] {
        let moving = self.moving.as_deref();
        moving.map_or(&self.replicas, |moving| &moving.to)
    }

    /// The replication factor. During a reassignment, it is the number of replicas before the
    /// reassignment.
    pub fn replication_factor(&self) -> usize {
        let moving = self.moving.as_deref();
        moving.map_or(&self.replicas, |moving| &moving.from).len()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn on(replicas: &[i32]) -> PartitionImage {
        PartitionImage {
            replicas: BrokerId::list_from_wire(replicas),
            directories: Vec::new(),
            isr: Vec::new(),
            elr: Vec::new(),
            leader: None,
            last_known_leader: None,
            is_recovering: false,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            moving: None,
            recovery: None,
            losses: Vec::new(),
            log_start: LogStart::default(),
        }
    }

    #[test]
    fn a_collision_key_is_taken_only_while_its_topic_exists() {
        let mut topics = TopicsImage::default();
        let id = Uuid::from_u128(1);
        for name in ["a.b.c", "a_b.c", "a_b_c"] {
            topics.insert(name.into(), id);
            assert_eq!(topics.by_collision_key("a_b_c"), Some(name));
            topics.remove(id);
            assert_eq!(topics.by_collision_key("a_b_c"), None);
        }
    }

    proptest! {
        #[test]
        fn the_loads_equal_a_count_of_all_partitions(
            changes in prop::collection::vec((0..4_usize, prop::collection::vec(0..4, 0..4)), 0..30)
        ) {
            let mut topics = TopicsImage::default();
            let id = Uuid::from_u128(1);
            topics.insert("t".into(), id);
            for (index, replicas) in changes {
                let index = index.min(topics.topics[&id].partitions.len());
                topics.set_partition(id, index, on(&replicas));
            }
            for broker in (0..4).map(BrokerId) {
                let all = || topics.topics[&id].partitions.iter().map(|it| &it.replicas);
                let counted = Load {
                    preferred_leaders: all().filter(|it| it.first() == Some(&broker)).count(),
                    replicas: all().flatten().filter(|it| **it == broker).count(),
                };
                prop_assert_eq!(topics.load_of(broker), counted);
            }
            topics.remove(id);
            prop_assert!(topics.loads.is_empty());
        }
    }
}
