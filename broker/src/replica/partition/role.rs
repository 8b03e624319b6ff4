//! The role of this replica (leader or follower), its leader epoch and its high watermark, in one
//! value.
//!
//! The metadata decides the role. A new role is applied in memory and at once, without waiting for
//! a disk. The partition's writer checks the role before and after each write to the log.
//!
//! **Invariants:**
//! - The leader epoch never goes back. Within one epoch, the leader's high watermark never goes
//!   back.
//! - An append is acknowledged in the leader epoch that accepted it, or never: after a change of
//!   leader its records may be truncated.
//! - A follower's high watermark is the leader's high watermark, but at most the follower's log
//!   end. Only a truncation lowers this value. A lower high watermark from a new leader does not
//!   lower it.
//!
//! Lock order: first the log, then this value (ADR 20).

use std::{
    ops::Range,
    sync::atomic::{AtomicI64, Ordering},
    time::Duration,
};

use odradek_protocol::{BrokerId, LeaderEpoch, Offset, PartitionEpoch};
use odradek_replication::{
    follower::{FollowerIdentity, FollowerLog},
    leader::{FollowerRefused, IsrAnswer, Leader, RequiredAcks},
};
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::Instant};

use super::{append_queue::AppendError, assignment::Assignment, high_watermark::HighWatermark};

/// The leader that a replica follows, and the leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Following {
    pub(crate) leader: BrokerId,
    pub(crate) epoch: LeaderEpoch,
}

/// Whether this replica leads or follows, and in which leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RoleInEpoch {
    Leader(LeaderEpoch),
    /// Also while the partition has no leader.
    Follower(LeaderEpoch),
}

/// A proposed in-sync set, and the partition epoch for which it is valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IsrProposal {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) partition_epoch: PartitionEpoch,
    /// The leader first.
    pub(crate) in_sync: Vec<FollowerIdentity>,
    /// Whether the proposed set is smaller than the current one.
    pub(crate) is_shrinking: bool,
}

/// The numbers of replicas of a partition, for metrics and the admin port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplicaCounts {
    /// All replicas.
    pub(crate) replicas: usize,
    /// Replicas that should be in sync: all, except those on brokers to which the partition is
    /// moving.
    pub(crate) due: usize,
    /// Replicas that are in sync.
    pub(crate) in_sync: usize,
    /// Whether fewer replicas are in sync than `min.insync.replicas`.
    pub(crate) is_under_min: bool,
}

/// The effect of a follower's fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent of each other"
)]
pub(super) struct Progress {
    pub(super) has_committed: bool,
    /// Whether the follower has shown a longer log before.
    pub(super) went_back: bool,
    /// Whether the follower should be proposed for the in-sync set.
    pub(super) should_join: bool,
    /// Whether the follower fetches the same records again and again.
    pub(super) is_stuck: bool,
    /// Whether commits wait for this follower.
    pub(super) is_awaited: bool,
}

/// The effect of a new assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// Nothing: the assignment is known already, or outdated.
    Nothing,
    /// The in-sync set, the replicas, or `min.insync.replicas`.
    Replicas,
    /// A new leader epoch began.
    Epoch,
}

/// The role of one replica. See the module's documentation.
#[derive(Debug)]
pub(super) struct Standing {
    me: BrokerId,
    state: Mutex<State>,
    /// A copy of the high watermark, for readers without the lock. Changed under `state`.
    high_watermark: AtomicI64,
    /// The leader epoch times 2, plus 1 if this replica leads. Changed under `state`.
    epoch_and_role: AtomicI64,
}

#[derive(Debug)]
struct State {
    leader: Option<BrokerId>,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
    role: Role,
    /// The role that this replica gets when its log has the records of the bucket.
    held: Option<Box<Leader>>,
    high_watermark: HighWatermark,
    /// The log end, without unfinished appends.
    log_end: i64,
    /// Whether the high watermark may never move again, because of a failure.
    is_frozen: bool,
    /// Whether the replica is deleted, moved away or closed. No follower fetches from it any more.
    has_ended: bool,
    /// The leader's high watermark in its last response, while this replica follows.
    leader_high_watermark: i64,
    knows_commits: bool,
}

#[derive(Debug)]
enum Role {
    Leader(Leader),
    Follower,
}

impl Role {
    fn new(me: BrokerId, assignment: &Assignment, now: Instant) -> Self {
        if assignment.leader == Some(me) {
            let Assignment {
                others,
                min_in_sync,
                ..
            } = assignment;
            Self::Leader(Leader::new(others, *min_in_sync, now))
        } else {
            Self::Follower
        }
    }
}

impl State {
    /// Makes a leader a follower of nobody, until [`Standing::release`].
    fn hold(&mut self) {
        if let Role::Leader(leader) = std::mem::replace(&mut self.role, Role::Follower) {
            self.held = Some(Box::new(leader));
        }
    }
}

impl Standing {
    /// The role of the replica on broker `me`. `uncommitted` reaches from the high watermark in
    /// the checkpoint file to the log end. With `is_held` the replica does not lead yet.
    pub(super) fn new(
        me: BrokerId,
        assignment: &Assignment,
        is_held: bool,
        uncommitted: Range<i64>,
        now: Instant,
    ) -> Self {
        let (high_watermark, log_end) = (uncommitted.start, uncommitted.end);
        let standing = Self {
            me,
            state: Mutex::new(State {
                leader: assignment.leader,
                leader_epoch: assignment.leader_epoch,
                partition_epoch: assignment.partition_epoch,
                role: Role::new(me, assignment, now),
                held: None,
                high_watermark: HighWatermark::new(high_watermark),
                log_end,
                is_frozen: false,
                has_ended: false,
                leader_high_watermark: 0,
                knows_commits: false,
            }),
            high_watermark: AtomicI64::new(high_watermark),
            epoch_and_role: AtomicI64::new(0),
        };
        if is_held {
            standing.state.lock().hold();
        }
        standing.commit(&mut standing.state.lock());
        standing
    }

    /// Applies an assignment, unless a newer one is known. With `is_held` the replica does not lead
    /// a new epoch yet.
    pub(super) fn assign(&self, assignment: &Assignment, is_held: bool, now: Instant) -> Change {
        let state = &mut *self.state.lock();
        if assignment.partition_epoch < state.partition_epoch
            || assignment.leader_epoch < state.leader_epoch
        {
            return Change::Nothing;
        }
        let is_newer = state.partition_epoch < assignment.partition_epoch;
        state.partition_epoch = assignment.partition_epoch;
        let change = if state.leader_epoch < assignment.leader_epoch {
            let uncommitted = state.high_watermark.get()..state.log_end;
            state.knows_commits = state.leader_epoch.next() == assignment.leader_epoch
                && matches!(&state.role, Role::Leader(it) if it.has_caught_up(uncommitted));
            state.leader = assignment.leader;
            state.leader_epoch = assignment.leader_epoch;
            state.high_watermark.abandon_waiters();
            state.leader_high_watermark = 0;
            state.role = Role::new(self.me, assignment, now);
            state.held = None;
            if is_held {
                state.hold();
            }
            Change::Epoch
        } else {
            if let Some(leader) = &mut state.held {
                leader.update(&assignment.others, assignment.min_in_sync, now);
            }
            if let Role::Leader(leader) = &mut state.role {
                leader.update(&assignment.others, assignment.min_in_sync, now);
                if is_newer {
                    leader.forget_proposal();
                }
            }
            Change::Replicas
        };
        self.commit(state);
        change
    }

    /// Holds a leader whose epoch has not begun.
    pub(super) fn hold(&self, epoch: LeaderEpoch) {
        let state = &mut *self.state.lock();
        if state.leader_epoch == epoch {
            state.hold();
            self.commit(state);
        }
    }

    /// The leader epoch, if this replica is held.
    pub(super) fn held_in(&self) -> Option<LeaderEpoch> {
        let state = self.state.lock();
        state.held.as_ref().map(|_| state.leader_epoch)
    }

    /// Makes a replica that is held in `epoch` the leader. Returns whether it was held.
    pub(super) fn release(&self, epoch: LeaderEpoch) -> bool {
        let state = &mut *self.state.lock();
        let is_current = state.leader_epoch == epoch;
        let Some(leader) = state.held.take_if(|_| is_current) else {
            return false;
        };
        state.role = Role::Leader(*leader);
        self.commit(state);
        true
    }

    /// The role and the leader epoch, both from the same moment.
    pub(super) fn role(&self) -> RoleInEpoch {
        let published = self.epoch_and_role.load(Ordering::Acquire);
        let epoch = LeaderEpoch((published >> 1) as i32);
        match published & 1 {
            1 => RoleInEpoch::Leader(epoch),
            _ => RoleInEpoch::Follower(epoch),
        }
    }

    /// The first offset that is not known to be committed.
    pub(super) fn high_watermark(&self) -> i64 {
        self.high_watermark.load(Ordering::Acquire)
    }

    /// Accepts an append, and returns its leader epoch.
    pub(super) fn accept(&self, acks: RequiredAcks) -> Result<LeaderEpoch, AppendError> {
        let state = self.state.lock();
        let Role::Leader(leader) = &state.role else {
            return Err(AppendError::NotLeader);
        };
        leader.check(acks)?;
        Ok(state.leader_epoch)
    }

    /// The log has noted that `epoch`, in which this replica leads, begins at `offset`.
    pub(super) fn epoch_begins_at(&self, epoch: LeaderEpoch, offset: i64) {
        let state = &mut *self.state.lock();
        if let Role::Leader(leader) = &mut state.role
            && state.leader_epoch == epoch
        {
            leader.epoch_begins_at(offset);
        }
    }

    /// Whether the log has noted the leader epoch of this replica. Until then, work of an earlier
    /// epoch may still truncate the log.
    pub(super) fn has_begun(&self) -> bool {
        match &self.state.lock().role {
            Role::Leader(leader) => leader.has_begun(),
            Role::Follower => false,
        }
    }

    /// Whether the high watermark covers everything that earlier leaders may have committed.
    pub(super) fn has_caught_up(&self) -> bool {
        let state = self.state.lock();
        match &state.role {
            Role::Leader(leader) => leader.has_caught_up(state.high_watermark.get()..state.log_end),
            Role::Follower => false,
        }
    }

    /// Whether this process led just before `epoch`, with a high watermark that covers all commits.
    pub(super) fn knows_commits_before(&self, epoch: LeaderEpoch) -> bool {
        let state = self.state.lock();
        state.leader_epoch == epoch && state.knows_commits
    }

    /// Whether this replica leads with a log that may be from an old snapshot.
    pub(super) fn is_unconfirmed(&self) -> bool {
        matches!(&self.state.lock().role, Role::Leader(leader) if leader.is_unconfirmed())
    }

    /// An append is finished, and the log ends at `log_end`. Returns whether the append may be
    /// acknowledged: its `epoch` must not be over.
    pub(super) fn appended(&self, epoch: LeaderEpoch, log_end: i64, now: Instant) -> bool {
        let state = &mut *self.state.lock();
        if let Role::Leader(leader) = &mut state.role
            && state.log_end < log_end
        {
            leader.outgrows(state.log_end, now);
        }
        state.log_end = log_end;
        self.commit(state);
        state.leader_epoch == epoch && matches!(state.role, Role::Leader(_))
    }

    /// Resolves when everything below `offset` is committed; `None` if it is already. The receiver
    /// fails when `epoch`, the leader epoch of the records, is over.
    pub(super) fn committed(
        &self,
        epoch: LeaderEpoch,
        offset: i64,
    ) -> Option<oneshot::Receiver<()>> {
        let mut state = self.state.lock();
        if state.leader_epoch != epoch || !matches!(state.role, Role::Leader(_)) {
            // The sender is dropped here, so the receiver fails.
            return Some(oneshot::channel().1);
        }
        let waiter = state.high_watermark.wait_for(offset);
        if state.has_ended {
            state.high_watermark.abandon_waiters();
        }
        waiter
    }

    /// A follower has fetched from the end of its log. The log was checked in `epoch`.
    pub(super) fn follower_fetched(
        &self,
        epoch: LeaderEpoch,
        follower: FollowerIdentity,
        log: FollowerLog,
        now: Instant,
    ) -> Result<Progress, FollowerRefused> {
        let state = &mut *self.state.lock();
        let high_watermark = state.high_watermark.get();
        let Role::Leader(leader) = &mut state.role else {
            return Err(FollowerRefused::EpochOver);
        };
        if state.leader_epoch != epoch {
            return Err(FollowerRefused::EpochOver);
        }
        let log_end = state.log_end;
        let went_back = leader.knows_more_of(follower.broker, log.end);
        let should_join = leader.follower_fetched(follower, log, high_watermark..log_end, now)?;
        let is_stuck = leader.is_stuck(follower.broker);
        let is_awaited = leader.waits_for(follower.broker);
        self.commit(state);
        Ok(Progress {
            has_committed: high_watermark < state.high_watermark.get(),
            went_back,
            should_join,
            is_stuck,
            is_awaited,
        })
    }

    /// See [`Leader::send_back`]. `false` if this replica does not lead.
    pub(super) fn send_back(&self, follower: BrokerId) -> bool {
        let Role::Leader(leader) = &mut self.state.lock().role else {
            return false;
        };
        leader.send_back(follower)
    }

    /// Notes that the last fetch of a follower got no records because of a throttle.
    pub(super) fn held_back(&self, follower: BrokerId) {
        if let Role::Leader(leader) = &mut self.state.lock().role {
            leader.held_back(follower);
        }
    }

    /// The in-sync set that the leader proposes; `None` if there is nothing to send: the current
    /// set is right, or the leader waits for the metadata. An unanswered proposal is returned
    /// again. A follower that has lacked records for longer than `lag_max` must leave. The caller
    /// sends the proposal to the controller, and then calls [`isr_answered`](Self::isr_answered).
    pub(super) fn propose_isr(&self, now: Instant, lag_max: Duration) -> Option<IsrProposal> {
        let state = &mut *self.state.lock();
        let high_watermark = state.high_watermark.get();
        let Role::Leader(leader) = &mut state.role else {
            return None;
        };
        let me = FollowerIdentity {
            broker: self.me,
            broker_epoch: None,
        };
        let wanted = leader.propose(high_watermark..state.log_end, now, lag_max);
        let proposal = wanted.map(|followers| IsrProposal {
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            is_shrinking: 1 + followers.len() < leader.in_sync(),
            in_sync: std::iter::once(me).chain(followers).collect(),
        });
        self.commit(state);
        proposal
    }

    /// Applies the controller's answer.
    pub(super) fn isr_answered(&self, proposal: &IsrProposal, answer: IsrAnswer) {
        let state = &mut *self.state.lock();
        if (state.leader_epoch, state.partition_epoch)
            != (proposal.leader_epoch, proposal.partition_epoch)
        {
            // Newer metadata has arrived before the answer, so the answer is outdated.
            return;
        }
        if let Role::Leader(leader) = &mut state.role {
            leader.answered(answer);
        }
        self.commit(state);
    }

    /// The lowest log start of all live replicas; `None` while this replica follows. `log_start` is
    /// the leader's.
    pub(super) fn low_watermark(&self, log_start: i64) -> Option<i64> {
        match &self.state.lock().role {
            Role::Leader(leader) => Some(leader.low_watermark(log_start)),
            Role::Follower => None,
        }
    }

    /// See [`Leader::purgeable_below`]. A follower waits for no other replica.
    pub(super) fn purgeable_below(&self, purged_to: i64, now: Instant) -> i64 {
        match &self.state.lock().role {
            Role::Leader(leader) => leader.purgeable_below(purged_to, now),
            Role::Follower => i64::MAX,
        }
    }

    /// The replica on one of `brokers` from which a consumer can continue to read at `offset`;
    /// `None` while this replica follows.
    pub(super) fn nearest(&self, brokers: &[BrokerId], offset: i64) -> Option<BrokerId> {
        match &self.state.lock().role {
            Role::Leader(leader) => leader.nearest(brokers, offset),
            Role::Follower => None,
        }
    }

    /// Whether this replica leads, and knows that no other replica has the record at `offset`.
    pub(super) fn no_follower_has(&self, offset: i64) -> bool {
        matches!(&self.state.lock().role, Role::Leader(leader) if leader.no_follower_has(offset))
    }

    /// See [`Leader::in_sync_have`].
    pub(super) fn in_sync_have(&self, end: i64) -> bool {
        matches!(&self.state.lock().role, Role::Leader(leader) if leader.in_sync_have(end))
    }

    /// The numbers of replicas; `None` while this replica follows.
    pub(super) fn replica_counts(&self) -> Option<ReplicaCounts> {
        match &self.state.lock().role {
            Role::Leader(leader) => Some(ReplicaCounts {
                replicas: leader.replicas(),
                due: leader.replicas_due(),
                in_sync: leader.in_sync(),
                is_under_min: leader.check(RequiredAcks::All).is_err(),
            }),
            Role::Follower => None,
        }
    }

    /// The leader that this replica follows; `None` while this replica leads, or while there is no
    /// leader.
    pub(super) fn following(&self) -> Option<Following> {
        let state = self.state.lock();
        let leader = state.leader.filter(|leader| *leader != self.me)?;
        Some(Following {
            leader,
            epoch: state.leader_epoch,
        })
    }

    /// How many committed records this follower lacks, according to its leader's last response.
    pub(super) fn lag(&self) -> i64 {
        let state = self.state.lock();
        match state.role {
            Role::Follower => (state.leader_high_watermark - state.log_end).max(0),
            Role::Leader(_) => 0,
        }
    }

    /// The log of this follower now ends at `log_end`. The leader's high watermark, from a response
    /// in `epoch`, is valid up to this end.
    pub(super) fn followed(&self, epoch: LeaderEpoch, leader_high_watermark: i64, log_end: Offset) {
        let Offset(log_end) = log_end;
        let state = &mut *self.state.lock();
        state.log_end = log_end;
        if state.leader_epoch == epoch && matches!(state.role, Role::Follower) && !state.is_frozen {
            state.leader_high_watermark = leader_high_watermark;
            let reached = leader_high_watermark.min(log_end);
            let current = state.high_watermark.get();
            state.high_watermark.follow(current.max(reached));
        }
        self.commit(state);
    }

    /// The log of this follower is about to be truncated at `offset`.
    pub(super) fn cut_at(&self, offset: i64) {
        let state = &mut *self.state.lock();
        let high_watermark = state.high_watermark.get().min(offset);
        state.high_watermark.follow(high_watermark);
        state.log_end = state.log_end.min(offset);
        self.commit(state);
    }

    /// Notes that the log ends at `log_end` after a truncation, even if the truncation failed.
    pub(super) fn ends_at(&self, log_end: i64) {
        let state = &mut *self.state.lock();
        let high_watermark = state.high_watermark.get().min(log_end);
        state.high_watermark.follow(high_watermark);
        state.log_end = log_end;
        self.commit(state);
    }

    /// The log of this follower is now empty, and its next record gets `offset`.
    pub(super) fn started_over_at(&self, offset: i64) {
        let state = &mut *self.state.lock();
        state.log_end = offset;
        state.high_watermark.follow(offset);
        self.commit(state);
    }

    /// Freezes the high watermark permanently, because the content of the log above it is unknown.
    pub(super) fn freeze(&self) {
        self.state.lock().is_frozen = true;
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.state.lock().is_frozen
    }

    /// Fails all requests that wait for a commit, now or later, because this replica ends.
    pub(super) fn abandon_waiters(&self) {
        let mut state = self.state.lock();
        state.has_ended = true;
        state.high_watermark.abandon_waiters();
    }

    /// Moves the high watermark, publishes the state for readers, and then releases the waiters.
    fn commit(&self, state: &mut State) {
        let current = state.high_watermark.get();
        if let Role::Leader(leader) = &state.role
            && !state.is_frozen
        {
            let committed = leader.high_watermark(current..state.log_end);
            state.high_watermark.advance_to(committed);
        }
        let high_watermark = state.high_watermark.get();
        assert!(
            high_watermark <= state.log_end,
            "the high watermark {high_watermark} is above the log end {}",
            state.log_end
        );
        self.high_watermark.store(high_watermark, Ordering::Release);
        let leads = i64::from(matches!(state.role, Role::Leader(_)));
        let published = i64::from(state.leader_epoch.0) << 1 | leads;
        self.epoch_and_role.store(published, Ordering::Release);
        state.high_watermark.release_waiters();
    }
}
