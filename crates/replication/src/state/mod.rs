//! Everything that decides about the safety of one replica, in one value.
//!
//! ```text
//!                        +--> Follower ---------------> Disputing
//!   a new leader epoch --+         would drop a record that may be committed
//!   (from any role)      +--> Restoring <-------------> Leader, or Mirroring
//!                                  lacks records of the bucket
//! ```
//!
//! - this file: the events of the metadata and of the disk.
//! - [`lead`], [`follow`]: the events of a leader, and those of a follower.
//! - [`mirror`]: the leader of a mirror topic.
//! - `relay`: the leader of a topic with `replication.path=bucket`.
//! - [`gate`]: whether the replica serves a purpose.
//! - [`permits`]: the only way to remove records.
//! - [`repair`]: the remedy for a corrupt log.
//! - `last_copy`: the records that only the bucket may still have.
//! - `log_start`: the records that are deleted; `missed_purge`: a log that is copied again.
//! - `loss`: the records that the last stop has cost.
//!
//! **Invariants:**
//! - The leader epoch never goes back. Within one epoch, the leader's high watermark never goes
//!   back.
//! - A follower's high watermark is the leader's, but at most the follower's log end. Only a
//!   truncation lowers it.
//! - A leader commits no record that waits for a sync on its own disk.
//! - A replica never leads while its log lacks or contradicts records of the bucket.

pub mod follow;
pub mod gate;
mod last_copy;
pub mod lead;
mod log_start;
mod loss;
pub mod mirror;
mod missed_purge;
pub mod permits;
mod relay;
pub mod repair;
#[cfg(test)]
mod tests;
pub mod tiered_copy;

use std::{mem, ops::Range};

use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::{
    access::{Access, Promotion},
    assignment::Assignment,
    bucket::InBucket,
    health::LogHealth,
    leader::Leader,
    log::LogFacts,
    relay::{Path, Relay},
    trust::Trust,
};

/// See the module's documentation. Call [`take_effects`](Self::take_effects) after each event.
#[derive(Debug, Clone, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct ReplicaState {
    me: BrokerId,
    leader: Option<BrokerId>,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
    /// Whether this replica is in sync or eligible (ELR).
    is_electable: bool,
    /// Whether a reassignment adds this replica, or it has begun empty and was not in sync since.
    is_new: bool,
    /// Whether a reassignment removes this replica.
    is_leaving: bool,
    /// Whether it has flushed the committed records once since it is new.
    has_flushed_to_join: bool,
    /// Whether the partition has no other replica.
    is_alone: bool,
    has_unsettled_loss: bool,
    committed_start: crate::assignment::CommittedStart,
    in_bucket: InBucket,
    access: Access,
    promotion: Option<Promotion>,
    /// The processes that were seen in an ISR which could commit, and have been electable since.
    /// No snapshot can have replaced their logs.
    complete: SmallVec<(BrokerId, u64), 2>,
    role: Role,
    path: Path,
    /// `None` unless the path is the bucket.
    relay: Option<Box<Relay>>,
    health: LogHealth,
    /// See [`Self::found_intact`].
    intact: Option<(BrokerId, Range<i64>)>,
    missed_purge: missed_purge::MissedPurge,
    /// See [`Self::reader_found_damage`].
    stays_in_sync: bool,
    /// A fetch in flight may have asked for a lower offset than the sound end.
    is_fetch_stale: bool,
    /// See [`Self::missing_start`].
    missing_start: Range<i64>,
    failure: Option<LogFailure>,
    high_watermark: i64,
    /// From the log end at the start up to the high watermark of the checkpoint, if that is higher.
    lost: Range<i64>,
    last_stop: loss::LastStop,
    /// Whether this replica has asked for a comparison of the logs, since it last was restored.
    has_asked_others: bool,
    /// The log end, without unfinished appends.
    log_end: i64,
    /// See [`Self::awaits_sync_from`].
    unsynced_from: Option<i64>,
    /// The high watermark of the log that this replica copies, as last heard in this epoch.
    source_high_watermark: i64,
    truncations: permits::Truncations,
    tiered_copy: tiered_copy::TieredCopy,
    last_copy: last_copy::LastCopy,
    is_under_min_in_sync: bool,
    effects: Effects,
}

#[derive(Debug, Clone, Hash)]
enum Role {
    /// Also while the partition has no leader.
    Follower {
        trust: Trust,
        /// Whether the records above the high watermark that the leader lacks are uncommitted: the
        /// leader is known to be complete, or this process has just led and knows all commits.
        knows_commits: bool,
    },
    /// The log stays as it is, until the controller has compared the logs.
    Disputing,
    /// The elected leader, while it copies the bucket as a follower would.
    Restoring(Leader),
    Leader(Leader),
    /// The leader of a mirror topic, with the log start of its source.
    Mirroring(Leader, i64),
    /// The replica was deleted, moved away or taken offline. This is final.
    Closed,
}

impl Role {
    /// The role of an elected replica that has the records of the bucket.
    const fn leader(leader: Leader, access: Access) -> Self {
        if access.is_mirror() {
            Self::Mirroring(leader, 0)
        } else {
            Self::Leader(leader)
        }
    }
}

/// A failure after which the high watermark never rises again. The role stays, so that the last
/// copy of a partition can still be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LogFailure {
    /// The content of the log above the high watermark is unknown.
    Write,
    /// A truncation has stopped half way. The log must be opened again.
    Truncation,
}

/// Work for the owner of a [`ReplicaState`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Refuse the appends of earlier epochs. Wait until their work on the log is done, and note
    /// the epoch in the log if this replica leads. Then call [`ReplicaState::announce`].
    BeginEpoch(LeaderEpoch),
    /// Start to fetch from the leader.
    Follow,
    /// Call [`ReplicaState::claim_upload`] for the next relay object.
    Upload,
    /// Call [`ReplicaState::propose_isr`] soon.
    CheckIsr,
    /// Send a [resignation](crate::resignation).
    Resign,
    /// Report the log to the controller, because the leader demands a truncation at this offset.
    Dispute(i64),
    /// Look for corruption at this offset.
    Examine(i64),
    /// Patch the records at this offset, or find an [intact](ReplicaState::found_intact) copy.
    Repair(i64),
    /// Tell the operator that the records from this offset on are corrupt.
    WarnOfDamage(i64),
    /// Tell the operator that a reassignment waits for this broker.
    WarnOfWait(BrokerId),
    /// Let waiting fetches look at the partition again.
    WakeReaders,
}

/// The effects of one event, in their order.
pub type Effects = SmallVec<Effect, 2>;

impl ReplicaState {
    /// The replica on broker `me`, with the high watermark of its checkpoint file. Replication
    /// begins with [`announce`](Self::announce).
    pub fn new(
        me: BrokerId,
        assignment: &Assignment,
        log: &impl LogFacts,
        high_watermark: i64,
        now: Instant,
    ) -> Self {
        let mut state = Self {
            me,
            leader: None,
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            is_electable: assignment.is_electable,
            is_new: !assignment.is_electable && (assignment.is_arriving || log.end() == 0),
            is_leaving: assignment.is_leaving,
            has_flushed_to_join: false,
            is_alone: assignment.others.is_empty(),
            has_unsettled_loss: assignment.has_unsettled_loss,
            committed_start: assignment.committed_start,
            in_bucket: assignment.in_bucket.clone(),
            access: assignment.access,
            promotion: assignment.promotion,
            complete: SmallVec::new(),
            role: Role::Closed,
            path: Path::Direct,
            relay: None,
            health: LogHealth::Sound,
            intact: None,
            missed_purge: missed_purge::MissedPurge::No,
            stays_in_sync: false,
            is_fetch_stale: false,
            missing_start: 0..0,
            failure: None,
            high_watermark: high_watermark.clamp(log.local_start(), log.end()),
            lost: if log.end() < high_watermark {
                log.end()..high_watermark
            } else {
                0..0
            },
            last_stop: loss::LastStop::Unknown,
            has_asked_others: false,
            last_copy: last_copy::LastCopy::default(),
            log_end: log.end(),
            unsynced_from: log.unsynced_from(),
            source_high_watermark: 0,
            truncations: permits::Truncations::default(),
            tiered_copy: tiered_copy::TieredCopy::default(),
            is_under_min_in_sync: assignment.in_sync < assignment.min_in_sync,
            effects: Effects::new(),
        };
        state.take_role(assignment, log, now);
        state.commit();
        state
    }

    /// The effects of the events since the last call.
    #[must_use]
    pub fn take_effects(&mut self) -> Effects {
        mem::take(&mut self.effects)
    }

    /// Applies the metadata, unless a newer state is known.
    pub fn assign(&mut self, assignment: &Assignment, log: &impl LogFacts, now: Instant) {
        if self.is_closed()
            || assignment.partition_epoch < self.partition_epoch
            || assignment.leader_epoch < self.leader_epoch
        {
            return;
        }
        let waited_for = self.leading().and_then(Leader::reassignment_waits_for);
        let awaited_join = self.leading().is_some_and(Leader::waits_for_join);
        self.in_bucket.clone_from(&assignment.in_bucket);
        self.access = assignment.access;
        self.promotion = assignment.promotion;
        self.is_under_min_in_sync = assignment.in_sync < assignment.min_in_sync;
        self.note_complete(assignment);
        if self.leader_epoch < assignment.leader_epoch {
            self.take_role(assignment, log, now);
            self.effects.push(Effect::BeginEpoch(self.leader_epoch));
        } else if let Role::Leader(leader) | Role::Mirroring(leader, _) | Role::Restoring(leader) =
            &mut self.role
        {
            leader.update(&assignment.others, assignment.min_in_sync, now);
            if self.partition_epoch < assignment.partition_epoch {
                leader.forget_proposal();
            }
        } else if let Role::Follower { trust, .. } = &mut self.role {
            *trust = assignment.trust;
        }
        self.partition_epoch = assignment.partition_epoch;
        self.is_electable = assignment.is_electable;
        self.is_new = !assignment.is_electable && (assignment.is_arriving || self.is_new);
        self.is_leaving = assignment.is_leaving;
        self.has_flushed_to_join &= self.is_new;
        self.is_alone = assignment.others.is_empty();
        self.has_unsettled_loss = assignment.has_unsettled_loss;
        self.committed_start = assignment.committed_start;
        match (
            waited_for,
            self.leading().and_then(Leader::reassignment_waits_for),
        ) {
            (None, Some(broker)) => self.effects.push(Effect::WarnOfWait(broker)),
            (Some(_), None) => self.effects.push(Effect::CheckIsr),
            _ => {}
        }
        // Only a check of the ISR ends the wait for a follower that has stalled outside of it.
        let needs_check =
            |it: &Leader| it.can_spare_slow_disk() || it.waits_for_join() && !awaited_join;
        if self.leading().is_some_and(needs_check) {
            self.effects.push(Effect::CheckIsr);
        }
        self.settle();
    }

    /// Applies a change of the pointer.
    pub fn set_in_bucket(&mut self, in_bucket: InBucket) {
        self.in_bucket = in_bucket;
    }

    /// Starts the work of the current role.
    pub fn announce(&mut self) {
        if self.following().is_some() {
            self.effects.push(Effect::Follow);
        }
        if self.health.is_suspect() {
            self.cannot_append();
        }
        if self.leading().is_some_and(|it| 1 < it.replicas()) {
            self.effects.push(Effect::CheckIsr);
        }
    }

    /// The log takes no records for now, so no commit should wait for this replica.
    pub fn cannot_append(&mut self) {
        self.effects.push(Effect::Resign);
    }

    /// See [`LogFailure`].
    pub fn failed(&mut self, failure: LogFailure) {
        self.failure = self.failure.max(Some(failure));
    }

    /// A sync has failed before this start, so the records from `recovery_point` on may be corrupt.
    pub fn doubt_from(&mut self, recovery_point: i64, log: &impl LogFacts) {
        let offset = recovery_point.max(log.local_start());
        if offset < log.end() {
            self.health.unsynced(offset);
        }
    }

    /// The log began at `offset` before this start, and its first files are missing.
    pub fn lacks_start_from(&mut self, offset: i64, log: &impl LogFacts) {
        // These records are deleted, or safe in the bucket.
        let needed_from = self
            .in_bucket
            .pointer
            .as_ref()
            .map_or(0, |it| it.start.max(it.tiered_end));
        self.missing_start = offset.max(needed_from)..log.local_start();
        if !self.missing_start.is_empty() {
            self.effects.push(Effect::Repair(self.missing_start.end));
        }
    }

    /// The records before the log start that nobody has decided to delete. Until they are back or
    /// [given up](Self::give_up_start), no follower, checkpoint or bucket may take that start over.
    pub fn missing_start(&self, log: &impl LogFacts) -> Option<Range<i64>> {
        Some(self.missing_start.clone()).filter(|it| !it.is_empty() && it.end == log.local_start())
    }

    /// The [missing start](Self::missing_start) was deleted on purpose, or no copy of it is left.
    pub fn give_up_start(&mut self) {
        self.missing_start = 0..0;
        self.effects.push(Effect::WakeReaders);
    }

    /// The records from `offset` on may differ from the leader's. Returns whether that is new.
    pub fn suspect_from(&mut self, offset: i64, log: &impl LogFacts) -> bool {
        self.health
            .diverged(offset.max(log.local_start()), self.leader_epoch)
    }

    /// The disk has changed or lost the records at `offset`.
    pub fn found_damage(&mut self, offset: i64, log: &impl LogFacts) {
        let first = offset.max(log.local_start());
        if self.health.corrupt(first, self.leader_epoch) {
            self.effects
                .extend([Effect::WarnOfDamage(offset), Effect::Repair(first)]);
        }
        self.cannot_append();
    }

    /// This broker has read `offsets` from the replica on `broker`, and they are intact. That lets
    /// a corrupt log drop them while `broker` leads.
    pub fn found_intact(&mut self, broker: BrokerId, offsets: Range<i64>) {
        self.intact = self.health.corrupt_from().map(|_| (broker, offsets));
    }

    /// Up to where the records from `first` on were [found intact](Self::found_intact) on `broker`.
    pub fn intact_end(&self, broker: BrokerId, first: i64) -> Option<i64> {
        let (source, offsets) = self.intact.as_ref()?;
        (*source == broker && offsets.start <= first).then_some(offsets.end)
    }

    /// The log keeps its records from the corruption at `offset` on, and may be in sync again: it
    /// is patched, or no other replica has a better log.
    pub fn keep_records(&mut self, offset: i64) {
        if self.health.corrupt_from() == Some(offset) {
            self.health.forget_corruption();
            self.intact = None;
            self.is_fetch_stale = true;
            self.effects.push(Effect::WakeReaders);
        }
    }

    /// The replica was deleted, moved away or taken offline.
    pub fn close(&mut self) {
        self.role = Role::Closed;
        self.effects.push(Effect::WakeReaders);
    }

    /// See [`close`](Self::close).
    pub const fn is_closed(&self) -> bool {
        matches!(self.role, Role::Closed)
    }

    /// The leader epoch from the metadata.
    pub const fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The first offset that is not known to be committed.
    pub const fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// The known corruption.
    pub const fn health(&self) -> LogHealth {
        self.health
    }

    /// The worst failure so far.
    pub const fn failure(&self) -> Option<LogFailure> {
        self.failure
    }

    /// The state in the bucket.
    pub const fn in_bucket(&self) -> &InBucket {
        &self.in_bucket
    }

    /// The end of the log without corrupt records.
    pub fn sound_end(&self, log: &impl LogFacts) -> i64 {
        log.end()
            .min(self.health.damaged_from().unwrap_or(i64::MAX))
    }

    const fn uncommitted(&self) -> Range<i64> {
        self.high_watermark..self.log_end
    }

    fn note_complete(&mut self, assignment: &Assignment) {
        let can_commit = assignment.min_in_sync.max(2) <= assignment.in_sync;
        let electable = assignment
            .others
            .iter()
            .filter(|it| it.in_sync || it.is_electable);
        let complete = electable.filter_map(|other| {
            let known = self
                .complete
                .iter()
                .find(|it| it.0 == other.broker)
                .copied();
            match other.live_epoch {
                Some(epoch) if other.in_sync && can_commit => Some((other.broker, epoch)),
                live => known.filter(|it| live.is_none_or(|epoch| epoch == it.1)),
            }
        });
        self.complete = complete.collect();
    }

    fn take_role(&mut self, assignment: &Assignment, log: &impl LogFacts, now: Instant) {
        let leader = || Leader::new(&assignment.others, assignment.min_in_sync, now);
        self.role = if assignment.leader != Some(self.me) {
            Role::Follower {
                trust: assignment.trust,
                knows_commits: self
                    .complete
                    .iter()
                    .any(|it| Some(it.0) == assignment.leader)
                    || self.leader_epoch.next() == assignment.leader_epoch
                        && self
                            .leading()
                            .is_some_and(|it| it.has_caught_up(self.uncommitted())),
            }
        } else if self.in_bucket.holds(log) {
            Role::Restoring(leader())
        } else {
            Role::leader(leader(), assignment.access)
        };
        self.leader = assignment.leader;
        self.leader_epoch = assignment.leader_epoch;
        self.source_high_watermark = 0;
        self.is_fetch_stale = false;
        self.relay = (self.path == Path::Bucket).then(Box::default);
    }

    /// Draws the conclusions from a new role or a new in-sync set.
    fn settle(&mut self) {
        if self.leading().is_some() {
            self.health.leads_in(self.leader_epoch);
            if self.health.is_suspect() {
                // Another replica may be in sync now, and take over.
                self.cannot_append();
            }
        } else if !self.is_electable {
            self.health.dispensable_in(self.leader_epoch);
        }
        self.commit();
        self.effects.push(Effect::WakeReaders);
    }

    /// Moves the high watermark of a leader. Returns whether it has moved.
    fn commit(&mut self) -> bool {
        let before = self.high_watermark;
        if let (Some(leader), None) = (self.leading(), self.failure) {
            let end = self.log_end.min(self.synced_end());
            self.high_watermark = leader.high_watermark(self.high_watermark..end);
        }
        assert!(
            self.high_watermark <= self.log_end,
            "the high watermark is above the log end: {:?}",
            self.uncommitted()
        );
        before < self.high_watermark
    }
}
