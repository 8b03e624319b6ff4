//! The leader's work for its followers: it tracks the ends of their logs, and proposes changes of
//! the in-sync set.
//!
//! Nothing here blocks.

use std::{sync::Arc, time::Duration};

use odradek_protocol::{BrokerId, LeaderEpoch};
use odradek_replication::{
    follower::{FollowerIdentity, FollowerLog},
    leader::{FollowerRefused, IsrAnswer},
};
use tokio::time::Instant;

use super::{
    Partition,
    copy_limit::Limited,
    role::{IsrProposal, ReplicaCounts},
};

impl Partition {
    /// Notes a follower's fetch from the end of its log. The caller has checked in `epoch` that
    /// both logs agree. Releases the requests whose records are now committed. Returns whether
    /// commits wait for this follower.
    pub(crate) fn follower_fetched(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        follower: FollowerIdentity,
        log: FollowerLog,
    ) -> Result<bool, FollowerRefused> {
        let before = self.low_watermark();
        let now = Instant::now();
        let progress = self.standing.follower_fetched(epoch, follower, log, now)?;
        // A late fetch of the follower's other session may have overwritten a newer offset. The
        // session with that offset must then count it again.
        if progress.has_committed || progress.went_back || before < self.low_watermark() {
            self.watchers.notify();
        }
        if progress.should_join {
            self.look_at_isr();
        }
        if progress.is_stuck {
            self.examine(log.end);
        }
        Ok(progress.is_awaited)
    }

    /// Decides whether a follower must start again at the leader's log start. This is needed if the
    /// follower's log is empty and starts at a higher offset than the leader's log. An empty log
    /// has no epoch to compare, and after an unclean election this log may have new records below
    /// the follower's start. An electable follower never starts again, because its log end must not
    /// go back.
    pub(crate) fn send_back(&self, follower: FollowerIdentity, log: FollowerLog) -> bool {
        log.start == log.end
            && self.local_start().0 < log.start
            && self.standing.send_back(follower.broker)
    }

    /// Notes that the last fetch of a follower got no records because of a throttle or a full
    /// response.
    pub(crate) fn held_back(&self, follower: FollowerIdentity) {
        self.standing.held_back(follower.broker);
    }

    /// The time of the writer's last progress; `None` while the writer has no work.
    pub(crate) fn stuck_since(&self) -> Option<Instant> {
        let queues = [&self.queue, &self.priority_queue];
        queues.iter().filter_map(|it| it.stuck_since()).min()
    }

    /// Sets the replication throttles that apply to this partition.
    pub(in crate::replica) fn limit_copies(&self, limited: Limited) {
        *self.limited.lock() = limited;
    }

    /// How long the throttle delays records for a follower that lacks committed records.
    pub(crate) fn pause_of_sending(&self) -> Duration {
        if self.limited.lock().sent {
            self.services.copy_limits.sent.pause(Instant::now())
        } else {
            Duration::ZERO
        }
    }

    /// Counts bytes that were sent to a lagging follower, for the throttle.
    pub(crate) fn sends(&self, bytes: u32) {
        if self.limited.lock().sent {
            let limit = &self.services.copy_limits.sent;
            limit.spend(u64::from(bytes), Instant::now());
        }
    }

    /// Asks for a check of the in-sync set.
    pub(crate) fn look_at_isr(self: &Arc<Self>) {
        self.add_to(&self.services.isr_due);
    }

    /// The in-sync set that the leader proposes; `None` if the current one is right. A follower
    /// that has lacked records for longer than `lag_max` must leave.
    pub(crate) fn propose_isr(&self, lag_max: Duration) -> Option<IsrProposal> {
        let before = self.high_watermark();
        let proposal = self.standing.propose_isr(Instant::now(), lag_max);
        self.tell_if_committed(before);
        proposal
    }

    /// Applies the controller's answer to a proposal.
    pub(crate) fn isr_answered(&self, proposal: &IsrProposal, answer: IsrAnswer) {
        let before = self.high_watermark();
        self.standing.isr_answered(proposal, answer);
        self.tell_if_committed(before);
    }

    /// The numbers of replicas; `None` while this replica does not lead.
    pub(crate) fn replica_counts(&self) -> Option<ReplicaCounts> {
        self.standing.replica_counts()
    }

    /// The replica on one of `brokers` from which a consumer can continue to read at `offset`, if
    /// there is one.
    pub(crate) fn nearest(&self, brokers: &[BrokerId], offset: i64) -> Option<BrokerId> {
        if brokers.is_empty() {
            return None;
        }
        self.standing.nearest(brokers, offset)
    }

    /// The lowest local start of all live replicas; `None` while this replica does not lead.
    pub(crate) fn low_watermark(&self) -> Option<i64> {
        self.standing.low_watermark(self.local_start().0)
    }

    /// Compaction keeps the tombstones and markers at or above this offset, because a follower is
    /// about to copy them. This only saves work: a follower that misses one is copied again.
    pub(crate) fn purgeable_below(&self) -> i64 {
        let purged_to = self.view.purge_point().offset;
        self.standing.purgeable_below(purged_to, Instant::now())
    }

    /// Whether fewer replicas are in sync than `min.insync.replicas` demands, so that nothing is
    /// committed.
    pub(crate) fn is_under_min_isr(&self) -> bool {
        self.replica_counts()
            .is_some_and(|counts| counts.is_under_min)
    }

    /// Whether followers may compare their logs with this one. True when the log has noted the
    /// leader epoch of this replica, because then no truncation of an earlier epoch is left to do.
    pub(crate) fn may_be_followed(&self) -> bool {
        self.standing.has_begun()
    }

    /// Whether the high watermark covers everything that earlier leaders may have committed. Until
    /// then, this high watermark may be lower than one that consumers have seen (KIP-207).
    pub(crate) fn has_caught_up(&self) -> bool {
        self.standing.has_caught_up()
    }

    /// Whether this replica leads with a log that may be from an old snapshot. A record that is
    /// missing here may then be committed on another replica.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.standing.is_unconfirmed()
    }

    fn tell_if_committed(&self, before: i64) {
        if before < self.high_watermark() {
            self.watchers.notify();
        }
    }
}
