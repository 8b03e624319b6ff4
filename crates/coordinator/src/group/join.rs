//! JoinGroup: which members are admitted, and the effects of a join.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

use super::{
    Effect, Effects, Group, GroupError, GroupState, JoinRequest, MemberId, Now, Protocol,
    RequestId, Settings, Storing, Timer, What, change, member,
    member::Member,
    ring,
    stored::record_of,
    subscriptions::{PartitionCounts, Subscriptions},
};

/// How long a new member's first JoinGroup may wait. The member cannot send heartbeats before it
/// gets the response, so this timeout is the only liveness check. Kafka uses the same value.
const NEW_MEMBER_TIMEOUT: Duration = Duration::from_mins(5);

/// The response to a JoinGroup.
pub type JoinAnswer = Result<Joined, JoinRefusal>;

/// The generation that a member is in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    pub generation: i32,
    pub protocol_type: String,
    pub protocol: String,
    pub leader: MemberId,
    pub member_id: MemberId,
    /// Tells the leader to skip the assignment.
    pub skip_assignment: bool,
    /// All members in the leader's response. Empty for the other members.
    pub members: Vec<JoinedMember>,
}

/// A member's entry in the leader's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinedMember {
    pub member_id: MemberId,
    pub instance_id: Option<Arc<str>>,
    pub metadata: Bytes,
}

/// Why a JoinGroup was refused.
#[derive(Debug, Clone)]
pub struct JoinRefusal {
    pub error: GroupError,
    /// The id that the member should use; empty for none.
    pub member_id: MemberId,
}

/// A static member that rejoined with a new member id while the group was stable.
#[derive(Debug)]
pub struct StaticReturn {
    request: RequestId,
    generation: i32,
    can_skip_assignment: bool,
    member_id: MemberId,
    /// The previous leader id, sent to clients that cannot skip the assignment. If such a client
    /// saw itself as leader, it would assign, and the group would be stuck with a leader that
    /// expects members.
    former_leader: Option<MemberId>,
    /// The member's previous state, to restore if the change cannot be stored.
    former: Former,
}

#[derive(Debug)]
struct Former {
    id: MemberId,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    protocols: Vec<Protocol>,
}

impl Settings {
    /// The checks of a JoinGroup that do not depend on its group.
    pub fn check(&self, request: &JoinRequest) -> Result<(), JoinRefusal> {
        if self.session_timeout.contains(&request.session_timeout) {
            Ok(())
        } else {
            Err(refusal(
                GroupError::InvalidSessionTimeout,
                &request.member_id,
            ))
        }
    }
}

fn refusal(error: GroupError, member_id: &str) -> JoinRefusal {
    let member_id = member_id.into();
    JoinRefusal { error, member_id }
}

impl Group {
    /// A member joins, or joins again.
    pub fn join(
        &mut self,
        request: JoinRequest,
        partitions: PartitionCounts<'_>,
        now: Now,
        effects: &mut Effects,
    ) {
        let id = request.id;
        if let Err(refusal) = self.try_join(request, partitions, now, effects) {
            effects.push(Effect::Join(id, Err(refusal)));
        }
    }

    fn try_join(
        &mut self,
        mut request: JoinRequest,
        partitions: PartitionCounts<'_>,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), JoinRefusal> {
        member::drop_repetition(&mut request.protocols);
        let refused = |error| refusal(error, &request.member_id);
        if !self.has_room_for(&request.member_id) {
            self.turn_away(&request.member_id, now, effects);
            return Err(refusal(GroupError::Full, ""));
        }
        if !self.goes_together_with(&request) {
            let is_doubtful =
                self.knows_only_elected && self.protocol_type() == Some(&request.protocol_type);
            if !is_doubtful {
                return Err(refused(GroupError::InconsistentProtocol));
            }
            let reason = "a new coordinator asks the members for their assignors".to_owned();
            self.rebalance_or_go_on(reason, now, effects);
            return Err(refused(GroupError::Loading));
        }
        if request.member_id.is_empty() {
            return self.join_without_id(request, partitions, now, effects);
        }
        let invited =
            request.instance_id.is_none() && self.invited.contains_key(&*request.member_id);
        if invited {
            let id = MemberId::from(&*request.member_id);
            self.add(&id, request, now, effects);
            return Ok(());
        }
        self.check_member(&request.member_id, request.instance_id.as_deref())
            .map_err(refused)?;
        self.join_again(request, now, effects)
    }

    /// Whether `group.max.size` allows this member. In `PreparingRebalance` only members that have
    /// rejoined count. So after the limit is lowered, the members that rejoin last are removed. In
    /// later states all members count.
    fn has_room_for(&self, member_id: &str) -> bool {
        let max = self.settings.members_max;
        let member = self.roster.get(member_id);
        match self.state {
            GroupState::Empty => true,
            GroupState::PreparingRebalance => {
                member.is_some_and(|member| member.waiting_join.is_some())
                    || self.roster.joining() < max
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                member.is_some() || self.roster.len() < max
            }
        }
    }

    fn turn_away(&mut self, member_id: &str, now: Now, effects: &mut Effects) {
        let invited = self.invited.remove(member_id).is_some();
        let removed = self.remove(member_id, What::Left, "the group is full", effects);
        if invited || removed {
            self.complete_join_if_all_are_here(now, effects);
        }
    }

    fn goes_together_with(&self, request: &JoinRequest) -> bool {
        if self.state == GroupState::Empty {
            return !request.protocol_type.is_empty() && !request.protocols.is_empty();
        }
        self.protocol_type() == Some(&request.protocol_type)
            && self.roster.all_know_one_of(&request.protocols)
    }

    fn join_without_id(
        &mut self,
        request: JoinRequest,
        partitions: PartitionCounts<'_>,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), JoinRefusal> {
        let id = Arc::clone(&request.new_member_id);
        let known_as = |instance_id: &Arc<str>| self.roster.by_instance(instance_id).cloned();
        match request.instance_id.as_ref().map(known_as) {
            None if request.needs_member_id => {
                let alarm = self.invited.entry(Arc::clone(&id)).or_default();
                let at = alarm.set(now.instant + request.session_timeout);
                ring(effects, Timer::Member(Arc::clone(&id)), at);
                return Err(refusal(GroupError::MemberIdRequired, &id));
            }
            None | Some(None) => self.add(&id, request, now, effects),
            Some(Some(former)) => {
                self.return_static(&former, id, &request, partitions, now, effects);
            }
        }
        Ok(())
    }

    /// Adds a member that was not in the group before.
    fn add(&mut self, id: &MemberId, request: JoinRequest, now: Now, effects: &mut Effects) {
        if self.roster.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
        }
        if let Some(gathering) = &mut self.gathering {
            gathering.member_added = true;
        }
        self.invited.remove(id);
        self.leader.get_or_insert_with(|| Arc::clone(id));
        let request_id = request.id;
        let why = why(&request);
        let member = Member::new(Arc::clone(id), request);
        self.changes.push(change(What::Joined, &member, &why));
        self.roster.insert(member);
        self.roster.wait_join(id, request_id);
        self.expect_within(NEW_MEMBER_TIMEOUT, id, now, effects);
        self.rebalance_or_go_on(format!("member {id} joined"), now, effects);
    }

    /// Handles a JoinGroup from a member that is already in the group.
    fn join_again(
        &mut self,
        request: JoinRequest,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), JoinRefusal> {
        let id = MemberId::from(&*request.member_id);
        let leads = self.is_leader(&id);
        let unchanged = self
            .roster
            .get(&id)
            .is_some_and(|member| member.knows_exactly(&request.protocols));
        match self.state {
            GroupState::PreparingRebalance => self.update(&id, request, now, effects),
            // The response to its first JoinGroup may have been lost.
            GroupState::CompletingRebalance if unchanged => {
                self.answer_join_now(&id, request.id, effects);
            }
            // An unchanged follower needs no rebalance. A leader rejoins to trigger one, because it
            // has noticed a change.
            GroupState::Stable if unchanged && !leads => {
                self.answer_join_now(&id, request.id, effects);
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                let reason = if unchanged {
                    format!("leader {id} joined again: {}", why(&request))
                } else {
                    format!("member {id} has new metadata: {}", why(&request))
                };
                if let Some(member) = self.roster.get(&id) {
                    self.changes
                        .push(change(What::Changed, member, &why(&request)));
                }
                self.update(&id, request, now, effects);
                self.rebalance_or_go_on(reason, now, effects);
            }
            // Cannot happen: the member was found in the group, so the group is not empty.
            GroupState::Empty => return Err(refusal(GroupError::UnknownMember, &id)),
        }
        Ok(())
    }

    /// Updates the member from its request, and lets it wait for the next generation.
    fn update(&mut self, id: &MemberId, request: JoinRequest, now: Now, effects: &mut Effects) {
        if let Some(member) = self.roster.get_mut(id) {
            member.session_timeout = request.session_timeout;
            member.rebalance_timeout = request.rebalance_timeout;
            member.client_id = request.client_id;
            member.client_host = request.client_host;
        }
        self.roster.set_protocols(id, request.protocols);
        self.wait_join(id, request.id, effects);
        self.complete_join_if_all_are_here(now, effects);
    }

    /// Parks the member's JoinGroup. An earlier waiting one gets an error: the client must have
    /// abandoned it, or it would not have sent another.
    fn wait_join(&mut self, id: &str, request: RequestId, effects: &mut Effects) {
        if let Some(former) = self.roster.wait_join(id, request) {
            let given_up = refusal(GroupError::RebalanceInProgress, id);
            effects.push(Effect::Join(former, Err(given_up)));
        }
    }

    /// Responds at once with the current generation.
    fn answer_join_now(&mut self, id: &MemberId, request: RequestId, effects: &mut Effects) {
        effects.push(Effect::Join(request, Ok(self.joined(id, false))));
    }

    /// This member's JoinGroup response for the current generation.
    pub(super) fn joined(&self, id: &MemberId, skip_assignment: bool) -> Joined {
        let protocol = self.protocol.clone().unwrap_or_default();
        let mut members = Vec::new();
        if self.is_leader(id) {
            members.extend(self.roster.iter().map(|member| JoinedMember {
                member_id: Arc::clone(&member.id),
                instance_id: member.instance_id.clone(),
                metadata: member.metadata(&protocol),
            }));
        }
        Joined {
            generation: self.generation,
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol,
            leader: self.leader.clone().unwrap_or_else(|| "".into()),
            member_id: Arc::clone(id),
            skip_assignment,
            members,
        }
    }

    /// Handles a static member that has lost its member id, usually in a restart. It replaces the
    /// old member with the same instance id, which is fenced. A stable group does not rebalance if
    /// its elected protocol and the member's topics stay the same, and each partition has a reader.
    /// A leader notices only the partitions that are added while it runs.
    fn return_static(
        &mut self,
        former: &MemberId,
        id: MemberId,
        request: &JoinRequest,
        partitions: PartitionCounts<'_>,
        now: Now,
        effects: &mut Effects,
    ) {
        let former_leader = self.leader.clone();
        let Some(former) = self.replace(former, &id, request, effects) else {
            return;
        };
        self.expect(&id, now, effects);
        self.wait_join(&id, request.id, effects);
        match self.state {
            GroupState::Stable
                if self.roster.elect_protocol() == self.protocol
                    && self.has_same_topics(&former.protocols, &request.protocols)
                    && (!self.is_leader(&id) || self.unassigned(partitions).is_empty()) =>
            {
                let back = Box::new(StaticReturn {
                    request: request.id,
                    generation: self.generation,
                    can_skip_assignment: request.can_skip_assignment,
                    member_id: id,
                    former_leader,
                    former,
                });
                let record = Box::new(record_of(self, None));
                effects.push(Effect::Store(record, Storing::StaticMember(back)));
            }
            // Rebalance, because a leader that is still assigning may use the old member id.
            GroupState::Stable | GroupState::CompletingRebalance => {
                let why = format!("static member {id} came back: {}", why(request));
                self.prepare_rebalance(why, now, effects);
            }
            GroupState::PreparingRebalance | GroupState::Empty => {
                self.complete_join_if_all_are_here(now, effects);
            }
        }
    }

    /// Compares the subscriptions of a consumer. The rest of its metadata differs at each start.
    fn has_same_topics(&self, one: &[Protocol], other: &[Protocol]) -> bool {
        let topics = |protocols: &[Protocol]| {
            let elected = protocols
                .iter()
                .filter(|it| Some(&it.name) == self.protocol.as_ref());
            Subscriptions::of(elected.map(|it| it.metadata.clone()))
        };
        self.protocol_type() != Some(super::CONSUMER) || topics(one) == topics(other)
    }

    /// Replaces a static member's old entry with a new one, and fences the old member id.
    fn replace(
        &mut self,
        former: &MemberId,
        id: &MemberId,
        request: &JoinRequest,
        effects: &mut Effects,
    ) -> Option<Former> {
        let removed = self.roster.remove(former)?;
        fence(&removed, effects);
        if self.is_leader(former) {
            self.leader = Some(Arc::clone(id));
        }
        let was = Former {
            id: Arc::clone(former),
            session_timeout: removed.session_timeout,
            rebalance_timeout: removed.rebalance_timeout,
            protocols: removed.protocols,
        };
        let mut member = Member::new(Arc::clone(id), request.clone());
        // Its normal session timeout applies from now on, as it did for the old member.
        member.is_new = false;
        member.assignment = removed.assignment;
        self.changes
            .push(change(What::Replaced, &member, &why(request)));
        self.roster.insert(member);
        Some(was)
    }

    /// Completes a static member's rejoin after its record was stored, or failed to be stored.
    pub(super) fn on_static_return_stored(
        &mut self,
        back: StaticReturn,
        outcome: Result<(), GroupError>,
        now: Now,
        effects: &mut Effects,
    ) {
        let id = &back.member_id;
        let waits = self
            .roster
            .get(id)
            .is_some_and(|member| member.waiting_join == Some(back.request));
        // If the member was replaced or removed, it already got a response. If a rebalance has
        // begun, it gets its response with the next generation.
        if !waits || self.state != GroupState::Stable || self.generation != back.generation {
            return;
        }
        self.roster.take_join(id);
        let answer = match outcome {
            Ok(()) if back.can_skip_assignment => Ok(self.joined(id, self.is_leader(id))),
            Ok(()) => Ok(Joined {
                leader: back.former_leader.unwrap_or_else(|| "".into()),
                members: Vec::new(),
                ..self.joined(id, false)
            }),
            Err(error) => Err(refusal(error, "")),
        };
        if answer.is_err() {
            self.undo_return(id, back.former, now, effects);
        } else {
            let id = Arc::clone(id);
            self.expect(&id, now, effects);
        }
        effects.push(Effect::Join(back.request, answer));
    }

    /// Restores the old static member, because memory must match the log.
    fn undo_return(&mut self, id: &MemberId, former: Former, now: Now, effects: &mut Effects) {
        let Some(mut member) = self.roster.remove(id) else {
            return;
        };
        if self.is_leader(id) {
            self.leader = Some(Arc::clone(&former.id));
        }
        let id = Arc::clone(&former.id);
        member.id = former.id;
        member.session_timeout = former.session_timeout;
        member.rebalance_timeout = former.rebalance_timeout;
        member.protocols = former.protocols;
        member.session = super::Alarm::default();
        self.roster.insert(member);
        self.expect(&id, now, effects);
    }
}

/// Fails the waiting requests of a replaced static member with `FencedInstance`.
fn fence(former: &Member, effects: &mut Effects) {
    if let Some(request) = former.waiting_join {
        let fenced = refusal(GroupError::FencedInstance, &former.id);
        effects.push(Effect::Join(request, Err(fenced)));
    }
    if let Some(request) = former.waiting_sync {
        effects.push(Effect::Sync(request, Err(GroupError::FencedInstance)));
    }
}

/// The reason that the member gave for joining.
fn why(request: &JoinRequest) -> String {
    let reason = request
        .reason
        .as_deref()
        .filter(|reason| !reason.is_empty());
    reason.unwrap_or("no reason given").to_owned()
}
