//! The events of a leader: the beginning of its epoch, appends, the fetches of its followers, and
//! changes of the in-sync set.
//!
//! **Invariant:** an append is acknowledged in the leader epoch that accepted it, or never: after a
//! change of leader its records may be truncated.

use std::{iter, time::Duration};

use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use tokio::time::Instant;

use super::{Effect, ReplicaState, Role};
use crate::{
    follower::{FollowerIdentity, FollowerLog},
    leader::{FollowerRefused, IsrAnswer, Leader},
    log::LogFacts,
};

/// A proposed in-sync set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct IsrProposal {
    /// The epoch of the leader that proposes.
    pub leader_epoch: LeaderEpoch,
    /// The proposal is valid only in this partition epoch.
    pub partition_epoch: PartitionEpoch,
    /// The leader first.
    pub in_sync: Vec<FollowerIdentity>,
    /// Whether the proposed set is smaller than the current one.
    pub is_shrinking: bool,
}

impl ReplicaState {
    /// The knowledge about the followers, if this replica leads.
    pub const fn leading(&self) -> Option<&Leader> {
        match &self.role {
            Role::Leader(leader) | Role::Mirroring(leader, _) => Some(leader),
            _ => None,
        }
    }

    /// The leader epoch, if this replica leads.
    pub fn leads_in(&self) -> Option<LeaderEpoch> {
        self.leading().map(|_| self.leader_epoch)
    }

    /// The leader epoch, if this replica is elected but must first copy the bucket.
    pub fn restores_in(&self) -> Option<LeaderEpoch> {
        matches!(self.role, Role::Restoring(_)).then_some(self.leader_epoch)
    }

    /// The work of earlier epochs on the log is done. Returns the epoch that the log has to note,
    /// if this replica leads and has not [begun](Self::epoch_began) yet.
    pub fn epoch_to_begin(&mut self, log: &impl LogFacts) -> Option<LeaderEpoch> {
        let leader = self.leading().filter(|it| it.epoch_start().is_none())?;
        // That work may have shortened the log.
        if self.in_bucket.holds(log) {
            self.role = Role::Restoring(leader.clone());
        }
        self.leads_in()
    }

    /// The log has noted that `epoch` begins at `offset`.
    pub fn epoch_began(&mut self, epoch: LeaderEpoch, offset: i64) {
        if let Some(leader) = self.leading_in(epoch) {
            leader.epoch_begins_at(offset);
        }
    }

    /// Tries again to begin the epoch, if the log could not note it.
    pub fn begin_again(&mut self) {
        if self.leading().is_some_and(|it| it.epoch_start().is_none()) {
            self.effects.push(Effect::BeginEpoch(self.leader_epoch));
        }
    }

    /// Whether a replica that restores in `epoch` may give up the offsets from `first` on, which
    /// the bucket has lost. Another replica may have them, so it first lets the controller compare
    /// the logs, and must be elected again.
    pub fn may_give_up(&mut self, epoch: LeaderEpoch, first: i64) -> bool {
        let Role::Restoring(leader) = &self.role else {
            return false;
        };
        if self.leader_epoch == epoch && 1 < leader.replicas() && !self.has_asked_others {
            self.role = Role::Disputing;
            self.has_asked_others = true;
            self.effects.push(Effect::Dispute(first));
        }
        self.restores_in() == Some(epoch)
    }

    /// Lets a replica that restores in `epoch` lead, if its log is complete. Returns whether it
    /// did.
    pub fn restored(&mut self, epoch: LeaderEpoch, log: &impl LogFacts) -> bool {
        match &self.role {
            Role::Restoring(leader) if self.leader_epoch == epoch && !self.in_bucket.holds(log) => {
                self.role = Role::leader(leader.clone(), self.access);
                self.has_asked_others = false;
                self.effects.push(Effect::BeginEpoch(epoch));
                self.settle();
                true
            }
            _ => false,
        }
    }

    /// An append is finished, and the log ends at `log_end`. The writer wakes the readers.
    pub fn appended(&mut self, log_end: i64, now: Instant) {
        if let Role::Leader(leader) | Role::Mirroring(leader, _) = &mut self.role
            && self.log_end < log_end
        {
            leader.outgrows(self.log_end, now);
            if let Some(relay) = &mut self.relay
                && relay.appended(self.log_end..log_end, now)
            {
                self.effects.push(Effect::Upload);
            }
        }
        self.log_end = log_end;
        self.commit();
    }

    /// The records from this offset on wait for a sync, which their acknowledgement needs.
    /// Followers may copy them meanwhile. Report this before their append, and in any role.
    pub fn awaits_sync_from(&mut self, offset: Option<i64>) {
        self.unsynced_from = offset;
        if self.commit() {
            self.effects.push(Effect::WakeReaders);
        }
    }

    /// The offset below which this replica's own disk allows acknowledgements; `i64::MAX` if no
    /// record [waits for a sync](Self::awaits_sync_from).
    pub fn synced_end(&self) -> i64 {
        self.unsynced_from.unwrap_or(i64::MAX)
    }

    /// Whether an append of `epoch` that ends at `end` is committed; `None` if this replica will
    /// never know.
    pub fn has_committed(&self, epoch: LeaderEpoch, end: i64) -> Option<bool> {
        (self.leads_in() == Some(epoch)).then_some(end <= self.high_watermark)
    }

    /// A follower has fetched from the end of its log, which agreed with this log in `epoch`.
    /// Returns whether commits wait for this follower.
    pub fn follower_fetched(
        &mut self,
        epoch: LeaderEpoch,
        follower: FollowerIdentity,
        copy: FollowerLog,
        now: Instant,
    ) -> Result<bool, FollowerRefused> {
        let uncommitted = self.uncommitted();
        let complete_at = self.relay.as_ref().and_then(|it| it.complete_at(copy.end));
        let leader = self.leading_in(epoch).ok_or(FollowerRefused::EpochOver)?;
        // A late fetch of the follower's other session may overwrite a newer offset. The session
        // with that offset must then count it again.
        let went_back = leader.knows_more_of(follower.broker, copy.end);
        let low_watermark = leader.low_watermark(i64::MAX);
        let was_awaited = leader.waits_for(follower.broker);
        let should_join = leader.follower_fetched(follower, copy, uncommitted, now)?;
        if let Some(at) = complete_at {
            leader.was_complete_at(follower.broker, at);
        }
        let has_deleted = low_watermark < leader.low_watermark(i64::MAX);
        let is_awaited = leader.waits_for(follower.broker);
        if leader.is_stuck(follower.broker) {
            self.effects.push(Effect::Examine(copy.end));
        }
        if self.commit() || went_back || has_deleted {
            self.effects.push(Effect::WakeReaders);
        }
        if should_join || is_awaited && !was_awaited {
            self.effects.push(Effect::CheckIsr);
        }
        Ok(is_awaited)
    }

    /// Decides whether a follower must start again at the leader's log start, because its log is
    /// empty and starts higher. An empty log has no epoch to compare, and after an unclean election
    /// this log may have new records below the follower's start. An electable follower never starts
    /// again, because its log end must not go back.
    pub fn send_back(
        &mut self,
        follower: BrokerId,
        copy: FollowerLog,
        log: &impl LogFacts,
    ) -> bool {
        copy.start == copy.end
            && log.local_start() < copy.start
            && self
                .leading_in(self.leader_epoch)
                .is_some_and(|it| it.send_back(follower))
    }

    /// The last fetch of a follower got no records, because of a throttle or a full response.
    pub fn held_back(&mut self, follower: BrokerId) {
        if let Role::Leader(leader) | Role::Mirroring(leader, _) = &mut self.role {
            leader.held_back(follower);
        }
    }

    /// A planned election must not choose a follower that lacks records below `end`.
    pub fn drop_followers_below(&mut self, end: i64) {
        let high_watermark = self.uncommitted().start;
        if let Some(leader) = self.leading_in(self.leader_epoch) {
            leader.drop_followers_below(end, high_watermark);
            self.effects.push(Effect::CheckIsr);
        }
    }

    /// Whether a reassignment removes this replica.
    pub const fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    /// Whether the next proposal may end a reassignment that replaces this leader.
    pub fn may_end_own_move(&self) -> bool {
        let high_watermark = self.uncommitted().start;
        self.is_leaving
            && self
                .leading()
                .is_some_and(|it| it.admits_follower(high_watermark))
    }

    /// The in-sync set to send to the controller; `None` if the current set is right, or the leader
    /// waits for the metadata. An unanswered proposal is returned again. A follower that has lacked
    /// records for longer than `lag_max` must leave.
    pub fn propose_isr(&mut self, now: Instant, lag_max: Duration) -> Option<IsrProposal> {
        let uncommitted = self.uncommitted();
        let leader = self.leading_in(self.leader_epoch)?;
        let wanted = leader.propose(uncommitted, now, lag_max);
        let in_sync = leader.in_sync();
        if self.commit() {
            self.effects.push(Effect::WakeReaders);
        }
        let me = FollowerIdentity {
            broker: self.me,
            broker_epoch: None,
        };
        wanted.map(|followers| IsrProposal {
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            is_shrinking: 1 + followers.len() < in_sync,
            in_sync: iter::once(me).chain(followers).collect(),
        })
    }

    /// Applies the controller's answer, unless newer metadata has arrived before it.
    pub fn isr_answered(&mut self, proposal: &IsrProposal, answer: IsrAnswer) {
        if self.partition_epoch == proposal.partition_epoch
            && let Some(leader) = self.leading_in(proposal.leader_epoch)
        {
            leader.answered(answer);
        }
        if self.commit() {
            self.effects.push(Effect::WakeReaders);
        }
    }

    fn leading_in(&mut self, epoch: LeaderEpoch) -> Option<&mut Leader> {
        match &mut self.role {
            Role::Leader(leader) | Role::Mirroring(leader, _) if self.leader_epoch == epoch => {
                Some(leader)
            }
            _ => None,
        }
    }
}
