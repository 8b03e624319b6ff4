//! A member of a consumer group (KIP-848). It commits and fetches offsets, and is slow to give up
//! partitions. Among the faults it also leaves, or falls silent for about a session.
//!
//! A deposed coordinator can answer from its old state. So the member drops an answer if the
//! coordinator has changed since the request, except for the answer to a commit.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::{
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
    },
};
use uuid::Uuid;

use super::{Client, World, decode, encode};
use crate::{faults::Event, history::PartitionIncarnation, invariants::consumer_group::Membership};

/// Fewer than the partitions, so each member gets one.
pub(crate) const MEMBERS: usize = 3;

const GROUP: &str = "consumers";
const HEARTBEAT_VERSION: i16 = 1;
const OFFSETS_VERSION: i16 = 9;

/// `group.consumer.session.timeout.ms`, less a millisecond for rounding.
const SESSION_MS: u64 = 2499;

/// Longer than a run.
const REBALANCE_TIMEOUT_MS: i32 = 600_000;

/// The member epoch of a member's last heartbeat.
const LEAVE: i32 = -1;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Consumer {
    number: usize,
    /// Part of the member id, so that a late request cannot remove the next member.
    departures: u32,
    silent_until_ms: u64,
    asked: Option<Asked>,
    /// The coordinator at the time of the last request.
    coordinator: Option<(usize, i32)>,
    destination: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    Heartbeat {
        sent_ms: u64,
    },
    Leave,
    Commit {
        place: PartitionIncarnation,
        offset: i64,
        has_other_owner: bool,
    },
    Offset {
        place: PartitionIncarnation,
        before: Option<i64>,
    },
}

impl Consumer {
    pub(crate) fn new(number: usize) -> Self {
        Self {
            number,
            ..Self::default()
        }
    }

    fn id(&self) -> String {
        format!("consumer-{}-{}", self.number, self.departures)
    }

    fn heartbeat(&self, world: &mut World) -> (Asked, Bytes) {
        let own = &mut world.group.members[self.number];
        if world.is_healing || world.random.u32(..4) == 0 {
            own.owned.clone_from(&own.assigned);
        }
        let member_epoch = own.epoch;
        let owned = own.owned.iter().copied().collect::<Vec<_>>();
        let owned = owned.chunk_by(|one, other| one.topic == other.topic);
        let owned = owned.map(|places| TopicPartitions {
            topic_id: topic_id(places[0], world),
            partitions: places.iter().map(|it| it.partition).collect(),
        });
        let topics = world.history.topics.iter().map(|it| it.name.to_owned());
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id(),
            member_epoch,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            subscribed_topic_names: Some(topics.collect()),
            topic_partitions: Some(owned.collect()),
            ..Default::default()
        };
        let sent_ms = world.now_ms;
        (
            Asked::Heartbeat { sent_ms },
            encode(&request, HEARTBEAT_VERSION),
        )
    }

    fn leave(&mut self, world: &mut World) -> (Asked, Bytes) {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id(),
            member_epoch: LEAVE,
            ..Default::default()
        };
        world.group.members[self.number] = Membership::default();
        self.departures += 1;
        self.silent_until_ms = world.now_ms + world.random.u64(..1000);
        (Asked::Leave, encode(&request, HEARTBEAT_VERSION))
    }

    fn commit(&self, place: PartitionIncarnation, world: &mut World) -> (Asked, Bytes) {
        let offset = world.group.commits(place).send();
        let request = OffsetCommitRequest {
            group_id: GROUP.to_owned(),
            generation_id_or_member_epoch: world.group.members[self.number].epoch,
            member_id: self.id(),
            topics: vec![OffsetCommitRequestTopic {
                name: world.history.name(place).to_owned(),
                partitions: vec![OffsetCommitRequestPartition {
                    partition_index: place.partition,
                    committed_offset: offset,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut owners = world.group.owners(place, world.now_ms);
        let has_other_owner = owners.any(|it| it != self.number);
        let asked = Asked::Commit {
            place,
            offset,
            has_other_owner,
        };
        (asked, encode(&request, OFFSETS_VERSION))
    }

    fn ask_for_offset(&self, place: PartitionIncarnation, world: &mut World) -> (Asked, Bytes) {
        let request = OffsetFetchRequest {
            groups: vec![OffsetFetchRequestGroup {
                group_id: GROUP.to_owned(),
                member_id: Some(self.id()),
                member_epoch: world.group.members[self.number].epoch,
                topics: Some(vec![OffsetFetchRequestTopic {
                    name: world.history.name(place).to_owned(),
                    partition_indexes: vec![place.partition],
                    ..Default::default()
                }]),
            }],
            ..Default::default()
        };
        let before = world.group.commits(place).acknowledged;
        (
            Asked::Offset { place, before },
            encode(&request, OFFSETS_VERSION),
        )
    }

    fn hear_heartbeat(
        &self,
        answer: &Bytes,
        sent_ms: u64,
        world: &mut World,
    ) -> Result<(), String> {
        let response = decode::<ConsumerGroupHeartbeatRequest>(answer, HEARTBEAT_VERSION)?;
        let assigned = response.assignment.map(|assignment| {
            let is_assigned = |place: &PartitionIncarnation| {
                let id = topic_id(*place, world);
                let mut topics = assignment.topic_partitions.iter();
                topics.any(|it| it.topic_id == id && it.partitions.contains(&place.partition))
            };
            world
                .history
                .places()
                .into_iter()
                .filter(is_assigned)
                .collect()
        });
        let own = &mut world.group.members[self.number];
        match response.error_code {
            ErrorCode::None => {
                own.assigned = assigned.ok_or("a full heartbeat gets no assignment")?;
                own.owned.extend(&own.assigned);
                own.epoch = response.member_epoch;
                own.until_ms = sent_ms + SESSION_MS;
                for _ in 0..world.group.check_owner(self.number, world.now_ms)? {
                    world.count(Event::HandOver);
                }
            }
            code @ (ErrorCode::UnknownMemberId
            | ErrorCode::FencedMemberEpoch
            | ErrorCode::GroupIdNotFound) => {
                if world.now_ms < own.until_ms {
                    return Err(format!(
                        "{} gets {code} within its session: {own:?}",
                        self.id()
                    ));
                }
                *own = Membership::default();
                world.count(Event::FencedMember);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Client for Consumer {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        let is_silent = world.now_ms < self.silent_until_ms && !world.is_healing;
        let pause_ms = if world.unread.is_some() { 10 } else { 50 };
        if self.asked.is_some() || is_silent || world.random.u32(..pause_ms) > 0 {
            return None;
        }
        self.coordinator = world.coordinator_of(GROUP);
        let (host, _) = self.coordinator?;
        if host != world.asked {
            self.destination = Some(host);
            return None;
        }
        let place = world
            .random
            .choice(&world.group.members[self.number].owned)
            .copied();
        let (asked, request) = match (world.random.u32(..100), place) {
            (0, Some(_)) if !world.is_healing => {
                self.silent_until_ms = world.now_ms + world.random.u64(2000..4000);
                return None;
            }
            (1..4, Some(_)) if !world.is_healing => self.leave(world),
            (4..25, Some(place)) if !world.is_healing => self.commit(place, world),
            (..45, Some(place)) => self.ask_for_offset(place, world),
            _ => self.heartbeat(world),
        };
        self.asked = Some(asked);
        Some(request)
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let is_current = self.coordinator == world.coordinator_of(GROUP);
        match self.asked.take().ok_or("nothing was asked")? {
            Asked::Heartbeat { sent_ms } if is_current => {
                self.hear_heartbeat(answer, sent_ms, world)?;
            }
            Asked::Commit {
                place,
                offset,
                has_other_owner,
            } => {
                let response = decode::<OffsetCommitRequest>(answer, OFFSETS_VERSION)?;
                let commits = world.group.commits(place);
                match response.topics[0].partitions[0].error_code {
                    ErrorCode::None if has_other_owner => {
                        return Err(format!("{} commits {place:?} of another member", self.id()));
                    }
                    ErrorCode::None => commits.acknowledge(offset),
                    ErrorCode::UnknownMemberId | ErrorCode::StaleMemberEpoch => {
                        commits.refuse(offset);
                    }
                    _ => {}
                }
            }
            Asked::Offset { place, before } if is_current => {
                let response = decode::<OffsetFetchRequest>(answer, OFFSETS_VERSION)?;
                let groups = response
                    .groups
                    .iter()
                    .filter(|it| !it.error_code.is_error());
                let told = groups.flat_map(|it| &it.topics[0].partitions);
                for told in told.filter(|it| !it.error_code.is_error()) {
                    let commits = world.group.commits(place);
                    commits.check(told.committed_offset, before)?;
                    commits.is_proven = world.unread.is_some();
                    if before.is_some() {
                        world.count(Event::FetchedOffset);
                    }
                }
            }
            Asked::Heartbeat { .. } | Asked::Offset { .. } | Asked::Leave => {}
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}

fn topic_id(place: PartitionIncarnation, world: &World) -> Uuid {
    let topic = world.metadata.topic(world.history.name(place));
    topic.map_or_else(Uuid::nil, |it| it.id)
}
