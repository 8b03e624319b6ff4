//! The presence of members: the checks of ids, the timeouts, and the removal.

use std::sync::Arc;

use tokio::time::Instant;

use super::{
    ConsumerGroup, Context,
    state::{Member, Names},
};
use crate::{
    group::{
        Effect, GroupError, MemberId, Timer,
        alarm::{Alarm, Ring},
    },
    history::What,
};

/// The facts about a member that only the current coordinator knows.
#[derive(Debug, Default)]
pub(super) struct Presence {
    /// Rings at the end of the session, or at the deadline of the duty.
    alarm: Alarm,
    /// The deadline of a step that the member must take, and that step in words.
    duty: Option<(Instant, &'static str)>,
    /// The connection of its last heartbeat.
    pub(super) connection: Option<u64>,
    /// The metadata against which the member's pattern was matched.
    pub(super) matched_index: Option<u64>,
    /// The matching topics that the member may not describe.
    pub(super) hidden: Names,
}

impl ConsumerGroup {
    pub(super) fn by_instance(&self, instance_id: Option<&str>) -> Option<&Member> {
        self.state
            .members
            .get(self.index.by_instance.get(instance_id?)?)
    }

    /// The member with this id, unless another member has taken its instance id.
    pub(super) fn find(&self, id: &str, instance_id: Option<&str>) -> Result<&Member, GroupError> {
        let member = match instance_id {
            Some(_) => self.by_instance(instance_id),
            None => self.state.members.get(id),
        };
        match member {
            Some(member) if *member.id == *id => Ok(member),
            Some(_) => Err(GroupError::FencedInstance),
            None => Err(GroupError::UnknownMember),
        }
    }

    /// Restarts the member's session. A `duty` must be done within the rebalance timeout, which
    /// runs from the first such call until [`Self::excuse`].
    pub(super) fn expect(
        &mut self,
        member: &Member,
        duty: Option<&'static str>,
        cx: &mut Context<'_>,
    ) {
        let presence = self.presences.entry(Arc::clone(&member.id)).or_default();
        let duty = duty.map(|duty| (cx.now.instant + member.rebalance_timeout(), duty));
        presence.duty = presence.duty.or(duty);
        let session_end = cx.now.instant + member.session_timeout(cx.timing.session_timeout);
        let deadline = presence
            .duty
            .map_or(session_end, |(at, _)| at.min(session_end));
        if let Some(at) = presence.alarm.set(deadline) {
            cx.effects
                .push(Effect::Ring(Timer::Member(Arc::clone(&member.id)), at));
        }
    }

    /// Gives each member a session, after the state was replaced. Running timeouts go on.
    pub(super) fn expect_all(&mut self, cx: &mut Context<'_>) {
        let members = self.state.members.clone();
        self.presences.retain(|id, it| {
            it.connection = None;
            it.matched_index = None;
            members.contains_key(id) && it.alarm.rings_after(cx.now.instant)
        });
        for member in members.values() {
            if !self.presences.contains_key(&member.id) {
                self.expect(member, None, cx);
            }
        }
    }

    /// Ends the member's duty. [`Self::expect`] has to follow.
    pub(super) fn excuse(&mut self, id: &str) {
        if let Some(presence) = self.presences.get_mut(id) {
            presence.duty = None;
        }
    }

    /// Handles a member's timer. A late or repeated call does no harm.
    pub fn on_ring(&mut self, id: &MemberId, cx: &mut Context<'_>) {
        let (Some(presence), Some(member)) = (
            self.presences.get_mut(id),
            self.state.members.get(id).cloned(),
        ) else {
            return;
        };
        match presence.alarm.rang(cx.now.instant) {
            Ring::Idle => {}
            Ring::Later(at) => cx
                .effects
                .push(Effect::Ring(Timer::Member(Arc::clone(id)), at)),
            Ring::Due => {
                let (step, timeout) = match presence.duty {
                    Some((at, duty)) if at <= cx.now.instant => (duty, member.rebalance_timeout()),
                    _ => (
                        "send a heartbeat",
                        member.session_timeout(cx.timing.session_timeout),
                    ),
                };
                let why = format!("it did not {step} within {} ms", timeout.as_millis());
                self.remove(&member, What::Died, &why, cx);
            }
        }
    }

    /// Removes a member. Its partitions are free at once.
    pub(super) fn remove(&mut self, member: &Member, what: What, why: &str, cx: &mut Context<'_>) {
        let verb = if what == What::Died { "died" } else { "left" };
        self.raise_epoch(format!("member {} {verb}: {why}", member.id), cx);
        self.take(&member.id);
        self.progress.note(what, member, why);
        if self.is_empty() {
            // No heartbeat will come to do this.
            self.update_target(cx);
        }
    }
}
