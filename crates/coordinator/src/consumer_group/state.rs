//! The part of a group that the log stores. A copy shares its memory with the original.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use imbl::OrdMap;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    membership_records::{GroupEpoch, MemberMetadata, TargetEpoch},
    messages::consumer_group_heartbeat::{Assignment, TopicPartitions},
};
use uuid::Uuid;

use crate::{
    assign::{Partition, Partitions},
    group::MemberId,
};

/// Names of topics.
pub(super) type Names = BTreeSet<Arc<str>>;

/// Partitions, each with the member epoch in which the member got it.
pub(super) type Held = BTreeMap<Partition, i32>;

/// See the module's documentation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) group: GroupEpoch,
    pub(super) target: TargetEpoch,
    pub(super) members: OrdMap<MemberId, Member>,
    /// For each pattern, the matching topics that one of its subscribers may describe.
    pub(super) patterns: OrdMap<String, Arc<Names>>,
    /// The topics for which a share group has a state.
    pub(super) queues: Arc<BTreeMap<Uuid, Queue>>,
}

/// A member. Each of its three parts is one record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Member {
    pub id: MemberId,
    /// Its topics are sorted, and none occurs twice.
    pub metadata: Arc<MemberMetadata>,
    pub target: Arc<Partitions>,
    pub current: Arc<Current>,
}

/// How far a member is on the way to its target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Current {
    pub epoch: i32,
    /// The epoch that the member still uses if it has missed an answer.
    pub(super) previous_epoch: i32,
    pub assigned: Held,
    /// The partitions that the member holds, and must give up.
    pub revoking: Held,
    /// Whether other members still hold partitions of its target.
    pub(super) is_waiting: bool,
}

/// A topic of a share group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Queue {
    pub(super) name: Arc<str>,
    /// The partitions that may have a state, and whether it is certain that they have one.
    pub(super) partitions: BTreeMap<i32, bool>,
}

impl State {
    /// The epochs start at 1, because a member's epoch 0 means that it joins.
    pub(super) fn new() -> Self {
        let mut state = Self::default();
        state.group.epoch = 1;
        state.target.epoch = 1;
        state
    }

    /// Whether the target assignment is behind the group epoch.
    pub(super) fn is_assigning(&self) -> bool {
        self.target.epoch < self.group.epoch
    }

    /// Whether every member has exactly its partitions of an assignment that is up to date.
    pub(super) fn is_settled(&self) -> bool {
        let mut members = self.members.values();
        !self.is_assigning() && members.all(|it| it.current.has_reached(self.target.epoch))
    }
}

impl Member {
    /// A member without a subscription and without partitions.
    pub(super) fn new(id: MemberId) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    /// Whether the member uses the classic protocol.
    pub fn is_classic(&self) -> bool {
        self.metadata.classic.is_some()
    }

    /// A classic member has chosen its session timeout. Other members have that of the group.
    pub fn session_timeout(&self, of_group: Duration) -> Duration {
        let classic = self.metadata.classic.as_ref();
        classic.map_or(of_group, |it| {
            Duration::from_millis(it.session_timeout_ms.max(0) as u64)
        })
    }

    /// How long the member may need to give up partitions.
    pub fn rebalance_timeout(&self) -> Duration {
        Duration::from_millis(self.metadata.rebalance_timeout_ms.max(0) as u64)
    }
}

impl Current {
    pub(super) fn has_reached(&self, target_epoch: i32) -> bool {
        self.epoch == target_epoch && self.revoking.is_empty() && !self.is_waiting
    }

    /// The partitions that no other member of a consumer group may get.
    pub fn held(&self) -> impl Iterator<Item = &Partition> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    /// The member epoch in which the member got a partition that it holds.
    pub(super) fn holds_since(&self, partition: &Partition) -> Option<i32> {
        self.assigned
            .get(partition)
            .or_else(|| self.revoking.get(partition))
            .copied()
    }
}

/// The form in which a subscription is stored.
pub(super) fn sorted(mut topics: Vec<String>) -> Vec<String> {
    topics.sort_unstable();
    topics.dedup();
    topics
}

/// Sorted partitions, grouped by topic id.
pub fn to_wire<'a>(partitions: impl IntoIterator<Item = &'a Partition>) -> Assignment {
    let mut topic_partitions = Vec::<TopicPartitions>::new();
    for &(topic_id, index) in partitions {
        match topic_partitions.last_mut() {
            Some(last) if last.topic_id == topic_id => last.partitions.push(index),
            _ => topic_partitions.push(TopicPartitions {
                topic_id,
                partitions: vec![index],
            }),
        }
    }
    Assignment { topic_partitions }
}

/// The reverse of [`to_wire`].
pub fn from_wire(topics: &[TopicPartitions]) -> Partitions {
    let topics = topics.iter();
    topics
        .flat_map(|it| it.partitions.iter().map(|index| (it.topic_id, *index)))
        .collect()
}

/// Sorted partitions, grouped by topic name. Deleted topics are left out.
pub fn by_name<'a>(
    image: &MetadataImage,
    partitions: impl IntoIterator<Item = &'a Partition>,
) -> BTreeMap<String, Vec<i32>> {
    let topics = to_wire(partitions).topic_partitions.into_iter();
    topics
        .filter_map(|it| {
            Some((
                image.topic_by_id(it.topic_id)?.name.to_string(),
                it.partitions,
            ))
        })
        .collect()
}
