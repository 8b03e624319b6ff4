//! Member liveness: heartbeats, commits, LeaveGroup and session timeouts.

use std::{sync::Arc, time::Duration};

use super::{
    Effect, Effects, Group, GroupError, GroupState, JoinRefusal, MemberId, Now, Timer, What,
    alarm::Ring, change, members_in_words, ring,
};

/// The member identity and generation that a request claims.
#[derive(Debug, Clone, Copy)]
pub struct Claim<'a> {
    pub member_id: &'a str,
    pub instance_id: Option<&'a str>,
    /// Negative if the client commits without being a member.
    pub generation: i32,
}

impl Claim<'_> {
    /// Whether the request has no member id, no instance id and no generation.
    pub fn is_nobody(&self) -> bool {
        self.generation < 0 && self.member_id.is_empty() && self.instance_id.is_none()
    }
}

/// A member that leaves, or that an operator removes.
#[derive(Debug, Clone, Copy)]
pub struct Leaver<'a> {
    /// Empty if only the instance id identifies the member.
    pub member_id: &'a str,
    pub instance_id: Option<&'a str>,
    /// The reason for leaving (KIP-800).
    pub reason: Option<&'a str>,
}

impl Group {
    /// Checks that the member is in the group, and that no other member has taken its instance id.
    pub(super) fn check_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(), GroupError> {
        if let Some(instance_id) = instance_id {
            let known = self.roster.by_instance(instance_id);
            let known = known.ok_or(GroupError::UnknownMember)?;
            if **known != *member_id {
                return Err(GroupError::FencedInstance);
            }
        }
        match self.roster.get(member_id) {
            Some(_) => Ok(()),
            None => Err(GroupError::UnknownMember),
        }
    }

    /// Handles a heartbeat. An error tells the member to rejoin.
    pub fn heartbeat(
        &mut self,
        claim: Claim<'_>,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), GroupError> {
        self.check_member(claim.member_id, claim.instance_id)?;
        if claim.generation != self.generation {
            return Err(GroupError::IllegalGeneration);
        }
        self.expect(claim.member_id, now, effects);
        match self.state {
            GroupState::PreparingRebalance => Err(GroupError::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// Checks that this client may commit offsets. A member's commit also counts as a heartbeat.
    pub fn validate_commit(
        &mut self,
        claim: Claim<'_>,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), GroupError> {
        let Claim {
            member_id,
            instance_id,
            generation,
        } = claim;
        let is_empty = self.state == GroupState::Empty;
        // An operator, or a consumer with manual assignment, may commit only while the group is
        // empty.
        if generation < 0 && is_empty {
            return Ok(());
        }
        if claim.is_nobody() {
            return Err(GroupError::UnknownMember);
        }
        self.check_member(member_id, instance_id)?;
        if generation != self.generation {
            return Err(GroupError::IllegalGeneration);
        }
        // The member has rejoined, so it has given up its old partitions and has no new ones yet.
        if self.state == GroupState::CompletingRebalance {
            return Err(GroupError::RebalanceInProgress);
        }
        self.expect(member_id, now, effects);
        Ok(())
    }

    /// Removes members. Returns one result for each.
    pub fn leave(
        &mut self,
        leavers: &[Leaver<'_>],
        now: Now,
        effects: &mut Effects,
    ) -> Vec<Result<(), GroupError>> {
        let left: Vec<_> = leavers
            .iter()
            .map(|leaver| self.leave_one(*leaver, effects))
            .collect();
        let count = left.iter().filter(|left| left.is_ok()).count();
        if 0 < count {
            self.after_departure(format!("{} left", members_in_words(count)), now, effects);
        }
        left
    }

    /// Removes the static member for which a rebalance waits, because it has come back with the
    /// consumer protocol. Its group converts only after that rebalance.
    pub fn stop_waiting_for(&mut self, instance_id: &str, now: Now, effects: &mut Effects) {
        let member = self.roster.by_instance(instance_id);
        let member = member.and_then(|id| self.roster.get(id));
        let is_absent =
            member.is_some_and(|it| it.waiting_join.is_none() && it.waiting_sync.is_none());
        if self.state != GroupState::Stable && is_absent {
            let leaver = Leaver {
                member_id: "",
                instance_id: Some(instance_id),
                reason: Some("it has returned with the consumer protocol"),
            };
            self.leave(&[leaver], now, effects);
        }
    }

    fn leave_one(&mut self, leaver: Leaver<'_>, effects: &mut Effects) -> Result<(), GroupError> {
        let Leaver {
            member_id,
            instance_id,
            reason,
        } = leaver;
        if self.invited.remove(member_id).is_some() {
            return Ok(());
        }
        // An operator removes a static member by its instance id alone.
        let id = if member_id.is_empty() {
            let known = instance_id.and_then(|id| self.roster.by_instance(id));
            known.cloned().ok_or(GroupError::UnknownMember)?
        } else {
            self.check_member(member_id, instance_id)?;
            member_id.into()
        };
        let why = reason.filter(|reason| !reason.is_empty());
        self.remove(&id, What::Left, why.unwrap_or("no reason given"), effects);
        Ok(())
    }

    /// Removes a member, and fails its waiting requests. Returns false if there is no such member.
    pub(super) fn remove(
        &mut self,
        id: &str,
        what: What,
        why: &str,
        effects: &mut Effects,
    ) -> bool {
        let Some(member) = self.roster.remove(id) else {
            return false;
        };
        if let Some(request) = member.waiting_join {
            let gone = JoinRefusal {
                error: GroupError::UnknownMember,
                member_id: "".into(),
            };
            effects.push(Effect::Join(request, Err(gone)));
        }
        if let Some(request) = member.waiting_sync {
            effects.push(Effect::Sync(request, Err(GroupError::UnknownMember)));
        }
        if self.is_leader(id) {
            let next = self.roster.iter().next();
            self.leader = next.map(|member| Arc::clone(&member.id));
        }
        self.changes.push(change(what, &member, why));
        true
    }

    /// Starts or continues a rebalance after members have gone.
    fn after_departure(&mut self, reason: String, now: Now, effects: &mut Effects) {
        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => {
                self.prepare_rebalance(reason, now, effects);
            }
            GroupState::PreparingRebalance => self.complete_join_if_all_are_here(now, effects),
            GroupState::Empty => {}
        }
    }

    /// Restarts the member's session timeout.
    pub(super) fn expect(&mut self, id: &str, now: Now, effects: &mut Effects) {
        if let Some(member) = self.roster.get(id) {
            self.expect_within(member.session_timeout, id, now, effects);
        }
    }

    pub(super) fn expect_within(
        &mut self,
        timeout: Duration,
        id: &str,
        now: Now,
        effects: &mut Effects,
    ) {
        if let Some(member) = self.roster.get_mut(id) {
            let at = member.session.set(now.instant + timeout);
            ring(effects, Timer::Member(Arc::clone(&member.id)), at);
        }
    }

    pub(super) fn on_member_ring(&mut self, id: &MemberId, now: Now, effects: &mut Effects) {
        let invited = self.invited.get_mut(id);
        let session = self.roster.get_mut(id).map(|member| &mut member.session);
        let Some(alarm) = invited.or(session) else {
            return;
        };
        match alarm.rang(now.instant) {
            Ring::Idle => {}
            Ring::Later(at) => effects.push(Effect::Ring(Timer::Member(Arc::clone(id)), at)),
            Ring::Due => self.session_is_over(id, now, effects),
        }
    }

    fn session_is_over(&mut self, id: &MemberId, now: Now, effects: &mut Effects) {
        if self.invited.remove(id).is_some() {
            self.complete_join_if_all_are_here(now, effects);
            return;
        }
        let Some(member) = self.roster.get(id) else {
            return;
        };
        // Its session timeout restarts when its request gets a response.
        if member.is_kept_waiting() {
            return;
        }
        let why = if member.is_new {
            "its first JoinGroup request timed out".to_owned()
        } else {
            format!("no heartbeat for {} ms", member.session_timeout.as_millis())
        };
        self.remove(id, What::Died, &why, effects);
        self.after_departure(format!("member {id} died: {why}"), now, effects);
    }
}
