//! Moves one member a step towards its target assignment.
//!
//! A member of a consumer group first gives up partitions, in its old epoch. Then it enters the
//! target's epoch, and gets each partition when the last owner has given it up. A member of a share
//! group gets its target at once.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    ConsumerGroup, Context, Kind,
    state::{Current, Held, Member},
};
use crate::{assign::Partitions, group::GroupError};

impl ConsumerGroup {
    /// Returns the member after the step. `claimed` and `owned` are the epoch and the partitions
    /// that the member says it has.
    pub(super) fn reconcile(
        &mut self,
        id: &str,
        claimed: i32,
        owned: Option<&Partitions>,
        cx: &Context<'_>,
    ) -> Result<Member, GroupError> {
        let mut member = self.find(id, None)?.clone();
        if let Some(mut next) = self.next_step(&member, owned, cx) {
            if next.epoch != member.current.epoch {
                next.previous_epoch = claimed;
            }
            member.current = Arc::new(next);
            self.put(member.clone());
        }
        Ok(member)
    }

    fn next_step(
        &self,
        member: &Member,
        owned: Option<&Partitions>,
        cx: &Context<'_>,
    ) -> Option<Current> {
        let current = &member.current;
        let epoch = self.state.target.epoch;
        let is_exclusive = self.kind == Kind::Consumer;
        let may_still_read = |held: &Held| {
            is_exclusive
                && held
                    .keys()
                    .any(|it| owned.is_none_or(|owned| owned.contains(it)))
        };
        let is_at_rest = current.has_reached(epoch) && !self.state.is_assigning();
        if is_at_rest || may_still_read(&current.revoking) {
            return None;
        }
        let target = self.valid_target(member, cx);
        let held = current.assigned.clone().into_iter();
        let (assigned, revoking): (Held, Held) = held.partition(|(it, _)| target.contains(it));
        let mut next = Current {
            assigned,
            revoking,
            is_waiting: false,
            ..**current
        };
        if may_still_read(&next.revoking) {
            return Some(next);
        }
        next.revoking.clear();
        next.epoch = epoch;
        for partition in target {
            let is_of_other = current.holds_since(&partition).is_none()
                && self.index.held.contains_key(&partition);
            if is_exclusive && is_of_other {
                next.is_waiting = true;
            } else {
                next.assigned.entry(partition).or_insert(epoch);
            }
        }
        Some(next)
    }

    /// The member's target. An outdated target may have topics that the member no longer reads.
    fn valid_target(&self, member: &Member, cx: &Context<'_>) -> Partitions {
        let mut target = Partitions::clone(&member.target);
        if self.state.is_assigning() {
            let topics = self
                .topics_of(member)
                .filter_map(|name| cx.image.topic(name));
            let ids: BTreeSet<_> = topics.map(|it| it.id).collect();
            target.retain(|(id, _)| ids.contains(id));
        }
        target
    }

    /// Whether the member has a step to take. For a classic member each step is a rebalance, so it
    /// waits until all of its new partitions are free.
    pub(super) fn must_rejoin(&self, member: &Member) -> bool {
        let current = &member.current;
        let is_free = |it| current.assigned.contains_key(it) || !self.index.held.contains_key(it);
        current.epoch < self.state.target.epoch
            || !current.revoking.is_empty()
            || current.is_waiting && member.target.iter().all(is_free)
    }
}
