//! One group: the classic protocol as a pure state machine.
//!
//! ```text
//!             first join                  all joined, or time is up
//!   Empty ----------------> Preparing --------------------------> Completing
//!     ^                     Rebalance <--------------------------  Rebalance
//!     |                     |      ^    somebody comes or goes          |
//!     +---------------------+      +----------- Stable <----------------+
//!        everybody has gone     somebody comes or goes    the leader has assigned
//! ```
//!
//! The input is an event and its time: a request, a timer that rings, or a finished append. The
//! output is [`Effects`]: responses to send, records to append, and timers to set. This code does
//! not read a clock, do I/O, take a lock or use random numbers.
//!
//! - [`join_request`]: the JoinGroup request.
//! - [`join`]: JoinGroup: which members are admitted, and the effects of a join.
//! - [`rebalance`]: the change to the next generation, and its timeouts.
//! - [`sync`]: SyncGroup: the leader's assignment, stored and handed out.
//! - [`presence`]: heartbeats, commits, LeaveGroup and session timeouts.
//! - [`stored`]: the group as its record in `__consumer_offsets`.
//! - [`view`]: the group as others see it.
//! - [`roster`], [`member`], [`subscriptions`], [`alarm`]: the parts of a group.
//!
//! **Invariants:**
//! - Every waiting request gets a response, at the latest when a timeout of the group expires.
//! - A member has at most one waiting JoinGroup and one waiting SyncGroup. A later request replaces
//!   the earlier one, which gets a response.
//! - While the group is stable, every member's assignment belongs to the current generation, and is
//!   stored in the log.

pub mod alarm;
pub mod error;
mod join;
mod join_request;
mod member;
mod presence;
mod rebalance;
mod roster;
#[cfg(test)]
mod simulation;
mod stored;
mod subscriptions;
mod sync;
#[cfg(test)]
mod test_support;
mod view;

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_protocol::group_records::GroupValue;
use tokio::time::Instant;

use crate::history::{Change, Changes, Rebalance, What, members_in_words};
use alarm::Alarm;
pub use error::{GroupError, WriteFailure};
pub use join::{JoinAnswer, JoinRefusal, Joined, JoinedMember};
pub use join_request::{JoinRequest, Protocol};
use member::Member;
pub use member::drop_repetition;
pub use presence::{Claim, Leaver};
use roster::Roster;
use subscriptions::Subscriptions;
pub use subscriptions::{CONSUMER, PartitionCounts};
pub use sync::{SyncAnswer, SyncRequest, Synced};
pub use view::{GroupView, MemberView};

/// The id by which the coordinator knows a member.
pub type MemberId = Arc<str>;

/// When something happened, on both clocks.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    /// For deadlines and durations.
    pub instant: Instant,
    /// Milliseconds since 1970, for times that are stored or shown.
    pub wall_ms: i64,
}

/// The broker's settings for groups.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `group.min.session.timeout.ms` and `group.max.session.timeout.ms`.
    pub session_timeout: RangeInclusive<Duration>,
    /// `group.max.size`.
    pub members_max: usize,
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
}

/// The state of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum GroupState {
    /// No members; perhaps committed offsets.
    Empty,
    /// Waits for its members to join the next generation.
    PreparingRebalance,
    /// All members have joined. The group waits for the leader's assignment.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
}

/// Identifies a request that waits for its response. Unique while the request waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// The timers of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Timer {
    /// A member's session may have timed out.
    Member(MemberId),
    /// The join phase or the sync phase may have timed out.
    Phase,
}

/// An action that the caller must perform after an event. The order of effects must be kept.
#[derive(Debug)]
pub enum Effect {
    /// Answer a JoinGroup.
    Join(RequestId, JoinAnswer),
    /// Answer a SyncGroup.
    Sync(RequestId, SyncAnswer),
    /// Append the group's record, and call [`Group::on_stored`] with the result.
    Store(Box<GroupValue>, Storing),
    /// Call [`Group::on_ring`] at that time.
    Ring(Timer, Instant),
    /// Report a finished rebalance in the history and the log.
    Rebalanced(Box<Rebalance>),
}

/// See [`Effect`].
pub type Effects = Vec<Effect>;

/// The step that continues when the group's record is stored.
#[derive(Debug)]
pub enum Storing {
    /// The group became empty. No step waits for this record.
    Emptiness,
    /// A generation becomes stable with these assignments.
    Assignment {
        generation: i32,
        assignments: BTreeMap<MemberId, Bytes>,
    },
    /// A static member has rejoined and needs no rebalance.
    StaticMember(Box<join::StaticReturn>),
}

/// An estimate of the memory of a member without its subscription and its assignment.
pub const MEMBER_BYTES: usize = 1024;

/// The time from which the age of a committed offset is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetsAge {
    /// From when the group became empty, in milliseconds since 1970, or from when the offset was
    /// committed if that is later.
    SinceEmpty(i64),
    /// From when the offset was committed, unless a member is subscribed to its topic.
    SinceCommit,
    /// Offsets do not age: the group is in use.
    Never,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Group {
    id: Arc<str>,
    settings: Arc<Settings>,
    state: GroupState,
    /// When the group entered this state, in milliseconds since 1970. Old records do not have it.
    since_ms: Option<i64>,
    /// Goes up by one with each rebalance. 0 before the first.
    generation: i32,
    /// The protocol type of the first member. Members of another type are refused.
    protocol_type: Option<String>,
    /// The assignment protocol of this generation.
    protocol: Option<String>,
    /// The members come from the group's record, which has none of their other protocols.
    knows_only_elected: bool,
    leader: Option<MemberId>,
    roster: Roster,
    /// Pending member ids: given to clients that have not rejoined with them yet (KIP-394).
    invited: BTreeMap<MemberId, Alarm>,
    /// The timeout of the join phase or the sync phase.
    phase_alarm: Alarm,
    /// Set during the initial rebalance delay of a group that was empty.
    gathering: Option<rebalance::Gathering>,
    subscriptions: Subscriptions,
    /// The membership changes since the last generation.
    changes: Changes,
    /// The rebalance in progress.
    rebalancing: Option<rebalance::Rebalancing>,
}

impl Group {
    /// A group without members, generations or offsets.
    pub fn new(id: Arc<str>, settings: &Arc<Settings>, now: Now) -> Self {
        Self {
            id,
            settings: Arc::clone(settings),
            state: GroupState::Empty,
            since_ms: Some(now.wall_ms),
            generation: 0,
            protocol_type: None,
            protocol: None,
            knows_only_elected: false,
            leader: None,
            roster: Roster::default(),
            invited: BTreeMap::new(),
            phase_alarm: Alarm::default(),
            gathering: None,
            subscriptions: Subscriptions::none(),
            changes: Changes::default(),
            rebalancing: None,
        }
    }

    /// The group id.
    pub fn id(&self) -> &Arc<str> {
        &self.id
    }

    /// The group's current state.
    pub fn state(&self) -> GroupState {
        self.state
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        self.state == GroupState::Empty
    }

    /// The members' protocol type, such as `consumer` or `connect`. `None` if the group never had
    /// members.
    pub fn protocol_type(&self) -> Option<&str> {
        self.protocol_type.as_deref()
    }

    /// Whether its members are consumers, whose subscriptions can be read.
    pub fn is_of_consumers(&self) -> bool {
        self.protocol_type() == Some(CONSUMER)
    }

    /// Whether the group can be dropped without loss: it has no members, no pending member ids, and
    /// no record in the log.
    pub fn is_blank(&self) -> bool {
        self.state == GroupState::Empty
            && self.generation == 0
            && self.protocol_type.is_none()
            && self.invited.is_empty()
    }

    /// Whether the group has no members and no pending member ids.
    pub fn is_deserted(&self) -> bool {
        self.state == GroupState::Empty && self.invited.is_empty()
    }

    /// Whether a member may be subscribed to the topic, so that its offsets must stay.
    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        self.is_of_consumers() && self.subscriptions.may_contain(topic)
    }

    /// The partitions that a stable group of consumers subscribes to, and that no member has.
    pub fn unassigned(&self, partitions: PartitionCounts<'_>) -> Vec<(String, i32)> {
        let is_stable = self.state == GroupState::Stable && self.is_of_consumers();
        let Some(protocol) = self.protocol.as_ref().filter(|_| is_stable) else {
            return Vec::new();
        };
        let metadata = self.roster.iter().map(|it| it.metadata(protocol));
        let assignments = self.roster.iter().map(|it| &it.assignment);
        subscriptions::uncovered(metadata, assignments, partitions).unwrap_or_default()
    }

    /// An estimate of the memory that the members take.
    pub fn memory_bytes(&self) -> usize {
        let members = self.roster.iter().map(|it| {
            let protocols = it
                .protocols
                .iter()
                .map(|it| it.name.len() + it.metadata.len());
            MEMBER_BYTES + it.client_id.len() + protocols.sum::<usize>() + it.assignment.len()
        });
        let invited = self.invited.keys().map(|id| MEMBER_BYTES + id.len());
        members.chain(invited).sum::<usize>() + self.subscriptions.memory_bytes()
    }

    /// The time from which the age of the group's offsets is measured.
    pub fn offsets_age(&self) -> OffsetsAge {
        match (&self.protocol_type, self.state) {
            (None, _) => OffsetsAge::SinceCommit,
            (Some(_), GroupState::Empty) => self
                .since_ms
                .map_or(OffsetsAge::SinceCommit, OffsetsAge::SinceEmpty),
            (Some(kind), GroupState::Stable)
                if kind == CONSUMER && self.subscriptions != Subscriptions::Unknown =>
            {
                OffsetsAge::SinceCommit
            }
            _ => OffsetsAge::Never,
        }
    }

    /// Handles a timer that was set by [`Effect::Ring`]. A late or repeated call does no harm.
    pub fn on_ring(&mut self, timer: &Timer, now: Now, effects: &mut Effects) {
        match timer {
            Timer::Member(id) => self.on_member_ring(id, now, effects),
            Timer::Phase => self.on_phase_ring(now, effects),
        }
    }

    /// Whether this member is the leader.
    fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    fn set_state(&mut self, state: GroupState, now: Now) {
        self.state = state;
        self.since_ms = Some(now.wall_ms);
    }
}

impl GroupState {
    /// Kafka's name for the state.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// Describes a membership change for the record of the next rebalance.
fn change(what: What, member: &Member, why: &str) -> Change {
    Change {
        what,
        member_id: Arc::clone(&member.id),
        instance_id: member.instance_id.clone(),
        client_host: member.client_host.clone(),
        why: why.to_owned(),
    }
}

/// Adds an [`Effect::Ring`] if the alarm needs one.
fn ring(effects: &mut Effects, timer: Timer, at: Option<Instant>) {
    if let Some(at) = at {
        effects.push(Effect::Ring(timer, at));
    }
}

#[cfg(test)]
mod tests;
