//! A group with its surroundings: topics, a clock, timers, and a log that can fail.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use bytes::Bytes;
use odradek_config::group::Timing;
use odradek_metadata::{
    MetadataImage,
    records::{PartitionRecord, TopicRecord},
};
use odradek_protocol::{
    consumer_protocol::{Assignment, Subscription, TopicPartitions},
    membership_records::Record,
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{ConsumerGroup, Context, Heartbeat, HeartbeatAnswer, Kind, by_name, classic::by_id};
use crate::{
    assign::{Assignor, Partitions},
    group::{
        CONSUMER, Effect, GroupError, JoinRequest, MemberId, Now, Protocol, RequestId, SyncRequest,
        Timer,
    },
    history::Rebalance,
};

pub(super) const SESSION: Duration = Duration::from_secs(45);
pub(super) const REBALANCE: Duration = Duration::from_mins(1);

/// The id of the topic `a`.
pub(super) const A: Uuid = Uuid::from_u128(1);

pub(super) struct World {
    pub(super) group: ConsumerGroup,
    pub(super) image: MetadataImage,
    pub(super) now: Instant,
    pub(super) history: Vec<Rebalance>,
    /// The records of the write in flight.
    pub(super) in_flight: Option<Vec<Record>>,
    log: Vec<(Bytes, Option<Bytes>)>,
    rings: Vec<(Instant, MemberId)>,
}

impl World {
    /// The topic `a` has four partitions.
    pub(super) fn new(kind: Kind) -> Self {
        let mut world = Self {
            group: ConsumerGroup::new("g".into(), kind),
            image: MetadataImage::default(),
            now: Instant::now(),
            history: Vec::new(),
            in_flight: None,
            log: Vec::new(),
            rings: Vec::new(),
        };
        (0..4).for_each(|_| world.add_partition("a"));
        world
    }

    /// Creates the topic if it does not exist.
    pub(super) fn add_partition(&mut self, name: &str) {
        let image = &mut self.image;
        image.applied_index += 1;
        if image.topic(name).is_none() {
            let name = name.to_owned();
            let topic_id = Uuid::from_u128(image.applied_index.into());
            image
                .apply(TopicRecord { name, topic_id }.into(), 0)
                .unwrap();
        }
        let topic = image.topic(name).unwrap();
        let partition = PartitionRecord {
            topic_id: topic.id,
            partition: topic.partitions.len() as i32,
            replicas: vec![0],
            directories: vec![Uuid::nil()],
            isr: vec![0],
            ..Default::default()
        };
        image.apply(partition.into(), 0).unwrap();
    }

    /// Applies an event as a shard does. A write stays in flight.
    pub(super) fn on<T>(
        &mut self,
        event: impl FnOnce(&mut ConsumerGroup, &mut Context<'_>) -> T,
    ) -> T {
        let mut cx = Context {
            image: &self.image,
            timing: Timing {
                heartbeat_interval: Duration::from_secs(5),
                session_timeout: SESSION,
                assignment_interval: Duration::from_secs(1),
            },
            members_max: 20,
            assignor: match self.group.kind {
                Kind::Consumer => Assignor::Uniform,
                Kind::Share => Assignor::Simple,
            },
            now: Now {
                instant: self.now,
                wall_ms: 7,
            },
            effects: Vec::new(),
        };
        let outcome = event(&mut self.group, &mut cx);
        for effect in cx.effects {
            match effect {
                Effect::Ring(Timer::Member(id), at) => self.rings.push((at, id)),
                Effect::Rebalanced(rebalance) => self.history.push(*rebalance),
                other => panic!("{other:?}"),
            }
        }
        if self.group.is_void() {
            self.group = ConsumerGroup::new("g".into(), self.group.kind);
        } else if let Some(write) = self.group.begin_write() {
            assert!(self.in_flight.replace(write.records).is_none());
        }
        outcome
    }

    pub(super) fn end_write(&mut self, is_stored: bool) {
        let Some(records) = self.in_flight.take() else {
            return;
        };
        if is_stored {
            self.log.extend(
                records
                    .iter()
                    .map(|it| it.encode(self.group.kind, "g").unwrap()),
            );
        }
        self.on(|group, cx| group.end_write(is_stored, cx));
    }

    pub(super) fn store(&mut self) {
        while self.in_flight.is_some() {
            self.end_write(true);
        }
    }

    pub(super) fn wait(&mut self, time: Duration) {
        self.now += time;
        while let Some(due) = self.rings.iter().position(|(at, _)| *at <= self.now) {
            let (_, id) = self.rings.remove(due);
            self.on(|group, cx| group.on_ring(&id, cx));
        }
    }

    /// A new coordinator loads the log. `is_compacted` decides about each record with a successor.
    pub(super) fn fail_over(&mut self, mut is_compacted: impl FnMut() -> bool) {
        let mut keys = std::collections::BTreeSet::new();
        self.log.reverse();
        self.log
            .retain(|(key, _)| keys.insert(key.to_vec()) || !is_compacted());
        self.log.reverse();
        self.group = ConsumerGroup::new("g".into(), self.group.kind);
        self.in_flight = None;
        self.rings = Vec::new();
        for (key, value) in &self.log {
            self.group
                .restore(Record::decode(key, value.as_ref()).unwrap().unwrap().2);
        }
        if !self.log.is_empty() {
            self.on(ConsumerGroup::resume);
        }
    }

    /// Sends a heartbeat after the assignment interval, and stores its changes.
    pub(super) fn send(&mut self, request: Heartbeat) -> Result<HeartbeatAnswer, GroupError> {
        self.wait(Duration::from_secs(1));
        request.check(self.group.kind)?;
        let answer = self.on(|group, cx| group.heartbeat(request, cx));
        self.store();
        answer
    }

    /// The JoinGroup and the SyncGroup of a classic member that reads `a`.
    pub(super) fn rejoin(
        &mut self,
        id: &str,
        owned: &Partitions,
    ) -> Result<(i32, Partitions), GroupError> {
        let owned = by_name(&self.image, owned).into_iter();
        let subscription = Subscription {
            topics: vec!["a".to_owned()],
            owned_partitions: owned
                .map(|(topic, partitions)| TopicPartitions { topic, partitions })
                .collect(),
            ..Default::default()
        };
        let join = JoinRequest {
            id: RequestId(0),
            member_id: id.to_owned(),
            new_member_id: id.into(),
            instance_id: None,
            client_id: String::new(),
            client_host: String::new(),
            session_timeout: SESSION,
            rebalance_timeout: REBALANCE,
            protocol_type: CONSUMER.to_owned(),
            protocols: vec![Protocol {
                name: "range".to_owned(),
                metadata: subscription.encode().unwrap(),
            }],
            reason: None,
            needs_member_id: true,
            can_skip_assignment: true,
        };
        let generation = self
            .on(|it, cx| it.join(join, cx))
            .map_err(|it| it.error)?
            .generation;
        let sync = SyncRequest {
            id: RequestId(0),
            member_id: id.to_owned(),
            instance_id: None,
            generation,
            protocol_type: None,
            protocol: None,
            assignments: Vec::new(),
        };
        let assignment = Assignment::decode(&self.on(|it, cx| it.sync(&sync, cx))?.assignment);
        Ok((
            generation,
            by_id(&self.image, &assignment.unwrap().assigned_partitions),
        ))
    }
}

/// A full heartbeat of a member that reads `a`, and owns these partitions of it.
pub(super) fn beat(id: &str, epoch: i32, owned: &[i32]) -> Heartbeat {
    Heartbeat {
        member_id: id.into(),
        epoch,
        rebalance_timeout_ms: Some(REBALANCE.as_millis() as i32),
        topics: Some(vec!["a".to_owned()]),
        owned: Some(owned.iter().map(|it| (A, *it)).collect()),
        ..Heartbeat::default()
    }
}
