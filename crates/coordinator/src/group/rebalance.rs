//! Rebalances: the change to the next generation, and its timeouts.
//!
//! `PreparingRebalance` ends when all members have joined, or when the longest rebalance timeout of
//! any member expires. Dynamic members that have not joined by then are removed. In a group that
//! was empty it lasts `group.initial.rebalance.delay.ms`, and longer while new members keep
//! joining.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    Effect, Effects, Group, GroupError, GroupState, MemberId, Now, Storing, Subscriptions, Timer,
    What, alarm::Ring, members_in_words, ring, stored::record_of,
};
use crate::history::{Rebalance, RebalanceOutcome};

/// The initial rebalance delay. It lets the first members of an empty group join in one rebalance.
#[derive(Debug)]
pub(super) struct Gathering {
    /// How much longer the delay may be extended.
    remaining: Duration,
    /// The current delay.
    delay: Duration,
    /// Whether a member has joined since the current delay began.
    pub(super) member_added: bool,
}

/// Data about the rebalance in progress, for its history record.
#[derive(Debug)]
pub(super) struct Rebalancing {
    reason: String,
    began: Now,
    /// When the join phase ended.
    joined: Option<Instant>,
}

impl Group {
    /// Begins a rebalance. If one is in progress, checks whether its join phase can end.
    pub(super) fn rebalance_or_go_on(&mut self, reason: String, now: Now, effects: &mut Effects) {
        if self.state == GroupState::PreparingRebalance {
            self.complete_join_if_all_are_here(now, effects);
        } else {
            self.prepare_rebalance(reason, now, effects);
        }
    }

    /// Begins a rebalance. Members learn about it from their heartbeat responses.
    pub(super) fn prepare_rebalance(&mut self, reason: String, now: Now, effects: &mut Effects) {
        debug_assert_ne!(self.state, GroupState::PreparingRebalance);
        if self.state == GroupState::CompletingRebalance {
            self.answer_all_syncs(&Err(GroupError::RebalanceInProgress), now, effects);
            self.finish_record(RebalanceOutcome::Interrupted, now, effects);
        }
        self.rebalancing = Some(Rebalancing {
            reason,
            began: now,
            joined: None,
        });
        self.phase_alarm.clear();
        let was_empty = self.state == GroupState::Empty;
        self.set_state(GroupState::PreparingRebalance, now);
        if was_empty {
            let delay = self.settings.initial_rebalance_delay;
            self.gathering = Some(Gathering {
                remaining: self.roster.rebalance_timeout().saturating_sub(delay),
                delay,
                member_added: false,
            });
            self.ring_phase_in(delay, now, effects);
        } else if self.all_are_here() {
            self.complete_join(now, effects);
        } else {
            self.ring_phase_in(self.roster.rebalance_timeout(), now, effects);
        }
    }

    /// Whether all members have joined, and no member id is pending.
    fn all_are_here(&self) -> bool {
        self.roster.joining() == self.roster.len() && self.invited.is_empty()
    }

    /// Ends the join phase if all members have joined. The initial rebalance delay is never cut
    /// short.
    pub(super) fn complete_join_if_all_are_here(&mut self, now: Now, effects: &mut Effects) {
        if self.state == GroupState::PreparingRebalance
            && self.gathering.is_none()
            && self.all_are_here()
        {
            self.complete_join(now, effects);
        }
    }

    fn ring_phase_in(&mut self, delay: Duration, now: Now, effects: &mut Effects) {
        let at = self.phase_alarm.set(now.instant + delay);
        ring(effects, Timer::Phase, at);
    }

    pub(super) fn on_phase_ring(&mut self, now: Now, effects: &mut Effects) {
        match self.phase_alarm.rang(now.instant) {
            Ring::Idle => {}
            Ring::Later(at) => effects.push(Effect::Ring(Timer::Phase, at)),
            Ring::Due => match self.state {
                GroupState::PreparingRebalance => self.join_time_is_over(now, effects),
                GroupState::CompletingRebalance | GroupState::Stable => {
                    self.sync_time_is_over(now, effects);
                }
                GroupState::Empty => {}
            },
        }
    }

    fn join_time_is_over(&mut self, now: Now, effects: &mut Effects) {
        if let Some(gathering) = &mut self.gathering
            && gathering.member_added
            && !gathering.remaining.is_zero()
        {
            let delay = self
                .settings
                .initial_rebalance_delay
                .min(gathering.remaining);
            gathering.remaining = gathering.remaining.saturating_sub(gathering.delay);
            gathering.delay = delay;
            gathering.member_added = false;
            self.ring_phase_in(delay, now, effects);
            return;
        }
        self.complete_join(now, effects);
    }

    /// Ends the join phase, and begins the next generation.
    fn complete_join(&mut self, now: Now, effects: &mut Effects) {
        self.phase_alarm.clear();
        self.remove_absent(effects);
        if !self.roster.is_empty() && !self.has_leader_here() {
            // Only static members are left, and none has joined yet. They stay in the group until
            // their sessions time out.
            self.ring_phase_in(self.roster.rebalance_timeout(), now, effects);
            return;
        }
        self.gathering = None;
        self.knows_only_elected = false;
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        if let Some(rebalancing) = &mut self.rebalancing {
            rebalancing.joined = Some(now.instant);
        }
        if self.roster.is_empty() {
            self.become_empty(now, effects);
        } else {
            self.begin_generation(now, effects);
        }
    }

    /// Removes dynamic members that have not joined in time. Static members stay: that is the
    /// purpose of static membership.
    fn remove_absent(&mut self, effects: &mut Effects) {
        let absent = self
            .roster
            .ids_where(|member| member.waiting_join.is_none() && member.instance_id.is_none());
        for id in absent {
            let why = "did not join again within the rebalance timeout";
            self.remove(&id, What::Died, why, effects);
        }
    }

    /// Makes sure that the leader is a member that has joined. Returns false if no member has
    /// joined.
    fn has_leader_here(&mut self) -> bool {
        let leader = self.leader.as_deref().and_then(|id| self.roster.get(id));
        if leader.is_some_and(|leader| leader.waiting_join.is_some()) {
            return true;
        }
        let mut members = self.roster.iter();
        let Some(here) = members.find(|member| member.waiting_join.is_some()) else {
            return false;
        };
        self.leader = Some(Arc::clone(&here.id));
        true
    }

    fn become_empty(&mut self, now: Now, effects: &mut Effects) {
        self.leader = None;
        self.protocol = None;
        self.subscriptions = Subscriptions::none();
        self.set_state(GroupState::Empty, now);
        self.finish_record(RebalanceOutcome::Empty, now, effects);
        let record = Box::new(record_of(self, None));
        effects.push(Effect::Store(record, Storing::Emptiness));
    }

    fn begin_generation(&mut self, now: Now, effects: &mut Effects) {
        self.protocol = self.roster.elect_protocol();
        self.subscriptions = self.find_subscriptions();
        self.set_state(GroupState::CompletingRebalance, now);
        for id in self.roster.ids_where(|_| true) {
            self.roster.set_must_sync(&id, true);
            if let Some(request) = self.roster.take_join(&id) {
                effects.push(Effect::Join(request, Ok(self.joined(&id, false))));
            }
            if let Some(member) = self.roster.get_mut(&id) {
                member.is_new = false;
            }
            self.expect(&id, now, effects);
        }
        self.ring_phase_in(self.roster.rebalance_timeout(), now, effects);
    }

    /// The members' subscriptions, if they are consumers.
    pub(super) fn find_subscriptions(&self) -> Subscriptions {
        match &self.protocol {
            _ if self.protocol_type() != Some(super::CONSUMER) => Subscriptions::Unknown,
            Some(protocol) => {
                Subscriptions::of(self.roster.iter().map(|member| member.metadata(protocol)))
            }
            None if self.roster.is_empty() => Subscriptions::none(),
            None => Subscriptions::Unknown,
        }
    }

    /// Removes members that got their JoinGroup response but never sent SyncGroup.
    fn sync_time_is_over(&mut self, now: Now, effects: &mut Effects) {
        let silent = self.roster.ids_where(|member| member.must_sync);
        if silent.is_empty() {
            return;
        }
        for id in &silent {
            let why = "did not ask for its assignment within the rebalance timeout";
            self.remove(id, What::Died, why, effects);
        }
        let reason = format!("{} did not sync in time", members_in_words(silent.len()));
        self.prepare_rebalance(reason, now, effects);
    }

    /// Notes a member's SyncGroup. The sync timeout ends when all members have sent one.
    pub(super) fn has_synced(&mut self, id: &MemberId) {
        self.roster.set_must_sync(id, false);
        let waits_for_syncs = matches!(
            self.state,
            GroupState::CompletingRebalance | GroupState::Stable
        );
        if waits_for_syncs && self.roster.all_synced() {
            self.phase_alarm.clear();
        }
    }

    /// Completes the history record of the current rebalance.
    pub(super) fn finish_record(
        &mut self,
        outcome: RebalanceOutcome,
        now: Now,
        effects: &mut Effects,
    ) {
        let Some(rebalancing) = self.rebalancing.take() else {
            return;
        };
        let Rebalancing {
            mut reason,
            began,
            joined,
        } = rebalancing;
        crate::history::cut(&mut reason);
        let joined = joined.unwrap_or(now.instant);
        effects.push(Effect::Rebalanced(Box::new(Rebalance {
            began_ms: began.wall_ms,
            reason,
            changes: std::mem::take(&mut self.changes),
            outcome,
            generation: self.generation,
            members: self.roster.len(),
            leader: self.leader.clone(),
            protocol: self.protocol.clone(),
            joining_ms: (joined - began.instant).as_millis() as u64,
            assigning_ms: (now.instant - joined).as_millis() as u64,
        })));
    }
}
