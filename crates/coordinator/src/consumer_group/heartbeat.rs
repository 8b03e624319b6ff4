//! ConsumerGroupHeartbeat and ShareGroupHeartbeat: members join, stay and leave.

use std::{sync::Arc, time::Duration};

use odradek_protocol::membership_records::MemberMetadata;

use super::{
    AWAY, ConsumerGroup, Context, JOIN, Kind, LEAVE, SUBSCRIPTION_BYTES_MAX,
    state::{Member, sorted},
    subscription::Matches,
};
use crate::{
    assign::Partitions,
    group::{GroupError, MemberId},
    history::What,
};

/// The heartbeat interval of a member that waits for partitions, which nobody reads meanwhile.
/// librdkafka also uses it as the timeout of the request, and drops all slower answers.
const WAITING_INTERVAL: Duration = Duration::from_secs(2);

/// The longest member id, instance id or rack, in bytes.
const ID_BYTES_MAX: usize = 1024;

/// A heartbeat as the group sees it. `None` means unchanged.
#[derive(Debug, Clone, Default)]
pub struct Heartbeat {
    pub member_id: MemberId,
    pub epoch: i32,
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub connection: u64,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: Option<i32>,
    pub topics: Option<Vec<String>>,
    /// Empty for no pattern.
    pub pattern: Option<String>,
    pub assignor: Option<String>,
    /// The partitions that the member reads.
    pub owned: Option<Partitions>,
    /// See [`ConsumerGroup::outdated_pattern`].
    pub matches: Option<Matches>,
}

/// The answer to a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatAnswer {
    pub epoch: i32,
    pub interval: Duration,
    /// `None` if the member knows its partitions.
    pub assignment: Option<Partitions>,
}

impl Heartbeat {
    /// The checks that do not depend on the group.
    pub fn check(&self, kind: Kind) -> Result<(), GroupError> {
        let ids = [
            Some(&*self.member_id),
            self.instance_id.as_deref(),
            self.rack_id.as_deref(),
        ];
        let ids = || ids.iter().flatten();
        let bytes: usize = self.topics.iter().flatten().map(|it| it.len() + 1).sum();
        let mistake = match (self.epoch, kind) {
            _ if ids().any(|it| it.trim().is_empty()) => {
                "the member id, instance id or rack is empty"
            }
            _ if ids().any(|it| ID_BYTES_MAX < it.len()) => {
                "the member id, instance id or rack is longer than 1024 bytes"
            }
            _ if SUBSCRIPTION_BYTES_MAX < bytes => "the list of topics is longer than 512 KiB",
            (..AWAY, _) => "the member epoch is invalid",
            (AWAY, _) if self.instance_id.is_none() => "the member epoch -2 needs an instance id",
            (JOIN, Kind::Share) if bytes == 0 => "a member that joins must name its topics",
            (JOIN, Kind::Consumer) if !self.is_full(kind) => {
                "a member that joins must send its subscription, timeout and partitions"
            }
            (JOIN, _) if self.owned.iter().any(|it| !it.is_empty()) => {
                "a member that joins must not own partitions"
            }
            _ => return Ok(()),
        };
        Err(GroupError::InvalidRequest(mistake))
    }

    /// Clients send all fields when they join, and after a request has failed.
    fn is_full(&self, kind: Kind) -> bool {
        let has_subscription = self.topics.is_some() || self.pattern.is_some();
        let has_rest = self.rebalance_timeout_ms.is_some() && self.owned.is_some();
        has_subscription && (kind == Kind::Share || has_rest)
    }

    /// The member's metadata after this heartbeat.
    fn update(self, known: &Arc<MemberMetadata>) -> Arc<MemberMetadata> {
        let is_silent = [&self.rack_id, &self.pattern, &self.assignor]
            .iter()
            .all(|it| it.is_none())
            && self.topics.is_none()
            && self.rebalance_timeout_ms.is_none();
        let old = match self.epoch {
            JOIN => MemberMetadata {
                instance_id: self.instance_id,
                ..MemberMetadata::default()
            },
            _ if is_silent && self.client_host == known.client_host => return Arc::clone(known),
            _ => MemberMetadata::clone(known),
        };
        Arc::new(MemberMetadata {
            instance_id: old.instance_id,
            rack_id: self.rack_id.or(old.rack_id),
            client_id: self.client_id,
            client_host: self.client_host,
            topics: self.topics.map_or(old.topics, sorted),
            pattern: self.pattern.or(old.pattern).filter(|it| !it.is_empty()),
            rebalance_timeout_ms: self
                .rebalance_timeout_ms
                .unwrap_or(old.rebalance_timeout_ms),
            assignor: self.assignor.or(old.assignor),
            classic: None,
        })
    }
}

impl ConsumerGroup {
    /// Handles a heartbeat that has passed [`Heartbeat::check`]. A refusal changes nothing.
    pub fn heartbeat(
        &mut self,
        mut request: Heartbeat,
        cx: &mut Context<'_>,
    ) -> Result<HeartbeatAnswer, GroupError> {
        let claimed = request.epoch;
        let is_full = request.is_full(self.kind);
        let connection = request.connection;
        let mut member = match claimed {
            JOIN => self.admit_heartbeat(&request, cx)?,
            ..JOIN => return self.leave(&request, cx),
            _ => self.check_epoch(&request)?,
        };
        let id = Arc::clone(&member.id);
        let before = Arc::clone(&member.current);
        let owned = request.owned.take();
        let matches = request.matches.take();
        member.metadata = request.update(&member.metadata);
        self.subscribe(member, cx);
        if let Some(matches) = matches {
            self.note_matches(&id, matches, cx);
        }
        self.update_target(cx);
        let member = self.reconcile(&id, claimed, owned.as_ref(), cx)?;
        let current = &member.current;
        if current.revoking != before.revoking || current.revoking.is_empty() {
            self.excuse(&id);
        }
        self.expect(
            &member,
            (!current.revoking.is_empty()).then_some("give up partitions"),
            cx,
        );
        // The last answer may have been lost with its connection.
        let presence = self.presences.entry(id).or_default();
        let has_reconnected = presence.connection.replace(connection) != Some(connection);
        let is_news = is_full
            || has_reconnected
            || claimed != before.epoch
            || current.assigned != before.assigned;
        let is_idle = current.assigned.is_empty();
        let waits =
            current.is_waiting || is_idle && (self.state.is_assigning() || self.has_unready());
        let usual = cx.timing.heartbeat_interval;
        Ok(HeartbeatAnswer {
            epoch: current.epoch,
            interval: if waits {
                usual.min(WAITING_INTERVAL)
            } else {
                usual
            },
            assignment: is_news.then(|| current.assigned.keys().copied().collect()),
        })
    }

    fn admit_heartbeat(
        &mut self,
        request: &Heartbeat,
        cx: &mut Context<'_>,
    ) -> Result<Member, GroupError> {
        let instance_id = request.instance_id.as_deref();
        let is_in_use = |it: &Member| {
            it.id != request.member_id && it.current.epoch != AWAY && !it.is_classic()
        };
        if self.by_instance(instance_id).is_some_and(is_in_use) {
            return Err(GroupError::UnreleasedInstance);
        }
        self.admit(&request.member_id, instance_id, cx)
    }

    /// The member that joins with these ids. A static member inherits from its predecessor.
    pub(super) fn admit(
        &mut self,
        id: &MemberId,
        instance_id: Option<&str>,
        cx: &mut Context<'_>,
    ) -> Result<Member, GroupError> {
        let known = self.state.members.get(id);
        match (self.by_instance(instance_id), known) {
            _ if self.is_administered() => Err(GroupError::Busy),
            (Some(former), Some(_)) if former.id != *id => Err(GroupError::FencedInstance),
            (_, Some(known)) => Ok(known.clone()),
            (Some(former), None) => {
                let mut member = former.clone();
                self.take(&std::mem::replace(&mut member.id, Arc::clone(id)));
                self.progress
                    .note(What::Replaced, &member, "a static member came back");
                self.put(member.clone());
                Ok(member)
            }
            (None, None) if cx.members_max <= self.state.members.len() => Err(GroupError::Full),
            (None, None) => Ok(Member::new(Arc::clone(id))),
        }
    }

    fn check_epoch(&self, request: &Heartbeat) -> Result<Member, GroupError> {
        let member = self.find(&request.member_id, request.instance_id.as_deref())?;
        let current = &member.current;
        let holds = |owned: &Partitions| owned.iter().all(|it| current.holds_since(it).is_some());
        let has_missed_answer = || {
            (request.epoch == current.previous_epoch && request.epoch < current.epoch)
                && (self.kind == Kind::Share || request.owned.as_ref().is_some_and(holds))
        };
        if member.is_classic() {
            Err(GroupError::UnknownMember)
        } else if request.epoch == current.epoch || has_missed_answer() {
            Ok(member.clone())
        } else {
            Err(GroupError::FencedEpoch)
        }
    }

    fn leave(
        &mut self,
        request: &Heartbeat,
        cx: &mut Context<'_>,
    ) -> Result<HeartbeatAnswer, GroupError> {
        let mut member = self
            .find(&request.member_id, request.instance_id.as_deref())?
            .clone();
        if request.epoch == LEAVE || member.is_classic() {
            self.remove(&member, What::Left, "it sent its last heartbeat", cx);
        } else {
            // Its partitions wait for its successor, until the session ends.
            let current = Arc::make_mut(&mut member.current);
            current.epoch = AWAY;
            current.revoking.clear();
            self.excuse(&member.id);
            self.expect(&member, None, cx);
            self.put(member);
        }
        Ok(HeartbeatAnswer {
            epoch: request.epoch,
            interval: Duration::ZERO,
            assignment: None,
        })
    }
}
