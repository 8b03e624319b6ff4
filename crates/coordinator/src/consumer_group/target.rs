//! The group epoch, and the target assignment that follows it.

use std::{
    cmp::Reverse,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use odradek_metadata::MetadataImage;
use odradek_protocol::{BrokerId, membership_records::TargetEpoch};

use super::{ConsumerGroup, Context, Kind};
use crate::assign::{Assignor, Racks, Subscriber, Topic};

impl ConsumerGroup {
    /// Notes that the target assignment is outdated.
    pub(super) fn raise_epoch(&mut self, reason: String, cx: &mut Context<'_>) {
        self.begin_rebalance(reason, cx);
        self.seen_index = None;
        let epoch = &mut self.edit().group.epoch;
        *epoch = epoch.saturating_add(1);
    }

    /// Follows changes of the topics, and runs the assignor if that is due.
    pub(super) fn update_target(&mut self, cx: &mut Context<'_>) {
        let rests = |at| cx.now.instant < at + cx.timing.assignment_interval;
        // The interval lets a crowd join in one assignment. A single member need not wait.
        let may_assign = self.state.members.len() <= 1 || !self.assigned_at.is_some_and(rests);
        if !may_assign {
            return;
        }
        if self.seen_index != Some(cx.image.applied_index) {
            self.follow_topics(cx);
        }
        if self.state.is_assigning() {
            self.assign(cx);
        }
    }

    fn follow_topics(&mut self, cx: &mut Context<'_>) {
        self.drop_unused_patterns();
        if self.kind == Kind::Share {
            self.update_queues(cx.image);
        }
        // Another program may hash differently. That costs one assignment, which moves nothing.
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let hash = hasher.hash_one(self.topics(cx.image).1) as i64;
        if hash != self.state.group.metadata_hash {
            self.edit().group.metadata_hash = hash;
            if !self.state.is_assigning() {
                self.raise_epoch(
                    "the partitions of the subscribed topics changed".to_owned(),
                    cx,
                );
            }
        }
        self.seen_index = Some(cx.image.applied_index);
    }

    /// The subscribed topics that exist: their sorted names, and their partitions.
    fn topics<'a>(&self, image: &'a MetadataImage) -> (Vec<&'a str>, Vec<Topic<'a>>) {
        // A share consumer always reads from the leader.
        let uses_racks = self.kind == Kind::Consumer && !self.index.racks.is_empty();
        let racks = |replicas: &[BrokerId]| {
            let replicas = replicas.iter().filter(|_| uses_racks);
            let mut racks: Racks<'a> = replicas
                .filter_map(|id| image.brokers.get(id)?.rack.as_deref())
                .collect();
            racks.sort_unstable();
            racks
        };
        let topics = self
            .subscribed()
            .into_iter()
            .filter_map(|name| image.topic(name));
        let topics = topics.map(|topic| {
            let partitions = (0..)
                .zip(&topic.partitions)
                .filter(|(index, _)| self.kind == Kind::Consumer || self.is_ready(topic.id, *index))
                .map(|(index, partition)| (index, racks(&partition.replicas)));
            (
                &*topic.name,
                Topic {
                    id: topic.id,
                    partitions: partitions.collect(),
                },
            )
        });
        topics.unzip()
    }

    /// The assignor that most members prefer.
    pub(super) fn assignor(&self, cx: &Context<'_>) -> Assignor {
        let votes = self.index.assignors.iter();
        let votes =
            votes.filter_map(|(name, votes)| Some((Reverse(votes), Assignor::named(name)?)));
        votes.min().map_or(cx.assignor, |(_, assignor)| assignor)
    }

    fn assign(&mut self, cx: &mut Context<'_>) {
        let (names, topics) = self.topics(cx.image);
        let mut members: Vec<_> = self.state.members.values().cloned().collect();
        // With `range`, a static member keeps its place when it gets a new member id.
        members.sort_by_cached_key(|it| {
            (
                it.metadata.instance_id.is_none(),
                it.metadata.instance_id.clone(),
            )
        });
        let subscribers = members.iter().map(|member| Subscriber {
            rack: member.metadata.rack_id.as_deref(),
            topics: self
                .topics_of(member)
                .filter_map(|it| names.binary_search(&it).ok())
                .collect(),
            previous: &member.target,
        });
        let targets = self
            .assignor(cx)
            .assign(&topics, &subscribers.collect::<Vec<_>>());
        for (mut member, target) in members.into_iter().zip(targets) {
            member.target = Arc::new(target);
            self.put(member);
        }
        self.edit().target = TargetEpoch {
            epoch: self.state.group.epoch,
            timestamp_ms: cx.now.wall_ms,
        };
        self.assigned_at = Some(cx.now.instant);
    }
}
