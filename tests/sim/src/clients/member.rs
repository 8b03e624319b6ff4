//! The only member of a group. It joins once, commits increasing offsets for some time, and then
//! only sends heartbeats.
//!
//! The member must never have to rejoin, even if the coordinator moves. At the end each committed
//! offset must be the last acknowledged one, or one that was sent and got no response.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::{
        find_coordinator::FindCoordinatorRequest,
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupRequestProtocol},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment},
    },
};

use super::{Client, World, decode, encode};
use crate::{
    faults::Event,
    history::{PARTITIONS, Standing},
    invariants::Start,
};

const FIND_VERSION: i16 = 3;
const JOIN_VERSION: i16 = 7;
const SYNC_VERSION: i16 = 5;
const HEARTBEAT_VERSION: i16 = 4;
const COMMIT_VERSION: i16 = 8;
const FETCH_VERSION: i16 = 7;

/// Longer than a run.
const SESSION_TIMEOUT_MS: i32 = 600_000;

/// See the module's documentation.
#[derive(Debug)]
#[allow(clippy::struct_field_names)]
pub(crate) struct Member {
    group: String,
    /// The time at which the member stops committing.
    retires_ms: u64,
    /// The host of the coordinator, according to the last FindCoordinator response.
    coordinator: Option<usize>,
    /// The coordinator is on another host, and `destination` has not reported that yet.
    is_leaving: bool,
    asked: Option<Asked>,
    /// The id that the coordinator gave to this member.
    member_id: String,
    generation: i32,
    /// Whether the member has its assignment for `generation`.
    is_assigned: bool,
    /// The commits for each partition of the first topic.
    positions: Vec<Position>,
    /// Whether the coordinator returned the correct offsets at the end.
    has_told: bool,
}

/// The member's knowledge of one committed offset.
#[derive(Debug, Default, Clone)]
struct Position {
    /// The last acknowledged offset; -1 before the first.
    acknowledged: i64,
    /// The last offset sent.
    sent: i64,
    open: Vec<OpenCommit>,
}

/// A commit without a response. It takes effect if it arrived after the acknowledged commit.
#[derive(Debug, Clone, Copy)]
struct OpenCommit {
    position: i64,
    to: Option<Start>,
    /// The process that received this commit was already dead when the last commit was sent.
    is_over: bool,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    Coordinator,
    Join,
    Assignment,
    Heartbeat,
    Commit { partition: usize, position: i64 },
    Positions,
}

impl Member {
    /// A member of a group of its own, which commits until `retires_ms`.
    pub(crate) fn new(group: String, retires_ms: u64) -> Self {
        let position = Position {
            acknowledged: -1,
            ..Position::default()
        };
        Self {
            group,
            retires_ms,
            coordinator: None,
            is_leaving: false,
            asked: None,
            member_id: String::new(),
            generation: -1,
            is_assigned: false,
            positions: vec![position; PARTITIONS as usize],
            has_told: false,
        }
    }

    #[allow(clippy::unnecessary_wraps, clippy::unused_self)]
    fn instance(&self) -> Option<String> {
        Some("the only one".to_owned())
    }

    fn join(&self) -> Bytes {
        let protocol = JoinGroupRequestProtocol {
            name: "range".to_owned(),
            metadata: Bytes::new(),
        };
        let request = JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: SESSION_TIMEOUT_MS,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance(),
            protocol_type: "consumer".to_owned(),
            protocols: vec![protocol],
            ..Default::default()
        };
        encode(&request, JOIN_VERSION)
    }

    fn ask_for_assignment(&self) -> Bytes {
        let assignment = SyncGroupRequestAssignment {
            member_id: self.member_id.clone(),
            assignment: Bytes::from_static(b"everything"),
        };
        let request = SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance(),
            assignments: vec![assignment],
            ..Default::default()
        };
        encode(&request, SYNC_VERSION)
    }

    fn heartbeat(&self) -> Bytes {
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance(),
        };
        encode(&request, HEARTBEAT_VERSION)
    }

    /// Commits the next offset of a random partition.
    fn commit(&mut self, world: &mut World) -> (Asked, Bytes) {
        let partition = world.random.usize(..self.positions.len());
        let state = &mut self.positions[partition];
        for open in &mut state.open {
            open.is_over |= !open.to.is_some_and(|to| world.lives(to));
        }
        state.sent += 1;
        let position = state.sent;
        state.open.push(OpenCommit {
            position,
            to: world.process(),
            is_over: false,
        });
        let request = OffsetCommitRequest {
            group_id: self.group.clone(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance(),
            topics: vec![OffsetCommitRequestTopic {
                name: world.history.topics[0].name.to_owned(),
                partitions: vec![OffsetCommitRequestPartition {
                    partition_index: partition as i32,
                    committed_offset: position,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let asked = Asked::Commit {
            partition,
            position,
        };
        (asked, encode(&request, COMMIT_VERSION))
    }

    fn ask_for_positions(&self, world: &World) -> Bytes {
        let topic = OffsetFetchRequestTopic {
            name: world.history.topics[0].name.to_owned(),
            partition_indexes: (0..PARTITIONS).collect(),
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            group_id: self.group.clone(),
            topics: Some(vec![topic]),
            ..Default::default()
        };
        encode(&request, FETCH_VERSION)
    }

    /// Handles an error code from the coordinator.
    fn hear(&mut self, code: ErrorCode, world: &World) -> Result<(), String> {
        match code {
            ErrorCode::None | ErrorCode::CoordinatorLoadInProgress => {}
            // A deposed coordinator may not know this member. At the end the coordinator must.
            ErrorCode::UnknownMemberId
            | ErrorCode::IllegalGeneration
            | ErrorCode::RebalanceInProgress
            | ErrorCode::FencedInstanceId
                if world.unread.is_some() =>
            {
                let group = &self.group;
                return Err(format!("{group} has not kept its member: {code}"));
            }
            _ => self.coordinator = None,
        }
        Ok(())
    }

    fn hear_positions(&mut self, answer: &Bytes, world: &World) -> Result<(), String> {
        let response = decode::<OffsetFetchRequest>(answer, FETCH_VERSION)?;
        if response.error_code != ErrorCode::None {
            return self.hear(response.error_code, world);
        }
        let topics = response.topics.into_iter();
        for told in topics.flat_map(|topic| topic.partitions) {
            let partition = told.partition_index;
            let known = &self.positions[partition as usize];
            let told = told.committed_offset;
            let mut open = known.open.iter();
            if told != known.acknowledged && !open.any(|commit| commit.position == told) {
                return Err(format!(
                    "{} has the committed offset {told} in partition {partition}, which does not \
                     match {known:?}",
                    self.group
                ));
            }
        }
        self.has_told = true;
        Ok(())
    }
}

impl Client for Member {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        let is_due = world.random.u32(..30) == 0 || world.unread.is_some();
        if self.asked.is_some() || !is_due || world.history.topics[0].standing != Standing::Present
        {
            return None;
        }
        let (asked, request) = if self.coordinator != Some(world.asked) {
            let request = FindCoordinatorRequest {
                key: self.group.clone(),
                ..Default::default()
            };
            (Asked::Coordinator, encode(&request, FIND_VERSION))
        } else if self.generation < 0 {
            (Asked::Join, self.join())
        } else if !self.is_assigned {
            (Asked::Assignment, self.ask_for_assignment())
        } else if world.unread.is_some() && !self.has_told {
            (Asked::Positions, self.ask_for_positions(world))
        } else if world.now_ms < self.retires_ms && world.random.bool() {
            self.commit(world)
        } else {
            (Asked::Heartbeat, self.heartbeat())
        };
        self.asked = Some(asked);
        Some(request)
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        match self.asked.take().ok_or("nothing was asked")? {
            Asked::Coordinator => {
                let response = decode::<FindCoordinatorRequest>(answer, FIND_VERSION)?;
                if response.error_code == ErrorCode::None {
                    let coordinator = usize::try_from(response.node_id - 1).ok();
                    if self.is_assigned && self.coordinator != coordinator {
                        world.count(Event::NewCoordinator);
                    }
                    self.coordinator = coordinator;
                    self.is_leaving = coordinator != Some(world.asked);
                }
            }
            Asked::Join => {
                let response = decode::<JoinGroupRequest>(answer, JOIN_VERSION)?;
                match response.error_code {
                    ErrorCode::None => {
                        self.generation = response.generation_id;
                        self.member_id = response.member_id;
                    }
                    ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => {
                        self.member_id.clear();
                    }
                    code => self.hear(code, world)?,
                }
            }
            Asked::Assignment => {
                let response = decode::<SyncGroupRequest>(answer, SYNC_VERSION)?;
                self.is_assigned = response.error_code == ErrorCode::None;
                if !self.is_assigned {
                    // This generation of the group may not be in any log.
                    self.generation = -1;
                    self.coordinator = None;
                }
            }
            Asked::Heartbeat => {
                let response = decode::<HeartbeatRequest>(answer, HEARTBEAT_VERSION)?;
                self.hear(response.error_code, world)?;
                let is_kept = response.error_code == ErrorCode::None && self.has_told;
                if is_kept && world.unproven.remove(&self.group) {
                    world.count(Event::KeptGroup);
                }
            }
            Asked::Commit {
                partition,
                position,
            } => {
                let response = decode::<OffsetCommitRequest>(answer, COMMIT_VERSION)?;
                let partitions = response.topics.first().map(|topic| &topic.partitions);
                let committed = partitions.and_then(|partitions| partitions.first());
                let committed = committed.ok_or("the partition is missing in the answer")?;
                if committed.error_code == ErrorCode::None {
                    let known = &mut self.positions[partition];
                    known.acknowledged = position;
                    let may_come = |it: &OpenCommit| !it.is_over && it.position != position;
                    known.open.retain(may_come);
                }
                self.hear(committed.error_code, world)?;
            }
            Asked::Positions => self.hear_positions(answer, world)?,
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }

    fn destination(&mut self) -> Option<usize> {
        let is_leaving = std::mem::take(&mut self.is_leaving);
        self.coordinator.filter(|_| is_leaving)
    }
}
