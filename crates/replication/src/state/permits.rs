//! Permits to remove records. Only a [`ReplicaState`] creates them, and the broker's log takes one
//! for each removal. So a caller that skips the checks does not compile:
//!
//! ```compile_fail
//! let permit = odradek_replication::state::permits::LogStartPermit(7);
//! ```
//!
//! A truncation waits for the checkpoint files, so its permit names a leader epoch. Ask for the
//! other permits with the log locked.
//!
//! **Invariants:**
//! - A log start never passes the high watermark.
//! - Only the leader applies retention. A follower's own clock and configuration expire no record.
//! - While the pointer rules the log start, a segment goes only below the committed start, or if
//!   this broker has just seen its committed objects. A leader's local log start offset proves
//!   neither.

use std::ops::Range;

use odradek_protocol::LeaderEpoch;
use odradek_storage::config::{LogConfig, Retention};

use super::{Effect, ReplicaState, Role};
use crate::{Purpose, log::LogFacts, trust::Trust};

/// The records that a truncation removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cut {
    /// All from this offset on, with the whole batch that has it.
    From(i64),
    /// All. The next record gets this offset.
    RestartAt(i64),
}

impl Cut {
    /// The highest possible log end after the cut.
    pub const fn offset(self) -> i64 {
        let (Self::From(offset) | Self::RestartAt(offset)) = self;
        offset
    }
}

/// Allows one [`Cut`], while the replica [copies](ReplicaState::copies_in) in the same epoch.
#[derive(Debug)]
pub struct TruncationPermit {
    epoch: LeaderEpoch,
    cut: Cut,
}

impl TruncationPermit {
    /// The leader epoch in which the permit is valid.
    pub const fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The records that may go.
    pub const fn cut(&self) -> Cut {
        self.cut
    }
}

/// A permit that was still valid with the log locked. The log takes only this form.
#[derive(Debug)]
pub struct Truncation {
    permit: TruncationPermit,
    /// The sound records before the truncation, if an unclean election has given them up.
    overruled: Range<i64>,
}

impl Truncation {
    /// The records that go.
    pub const fn cut(&self) -> Cut {
        self.permit.cut
    }
}

/// Allows a higher log start.
#[derive(Debug)]
pub struct LogStartPermit(i64);

impl LogStartPermit {
    /// The new log start, unless the log has a higher one.
    pub const fn offset(&self) -> i64 {
        self.0
    }
}

/// Allows the deletion of the oldest segments, by retention or by eviction.
#[derive(Debug)]
pub struct RetentionPermit {
    log_start: LogStartPermit,
    limits: Retention,
    below: i64,
}

impl RetentionPermit {
    /// All segments below this log start may go.
    pub const fn log_start(&self) -> &LogStartPermit {
        &self.log_start
    }

    /// So may segments beyond these limits that end at or below this offset.
    pub const fn expired(&self) -> (Retention, i64) {
        (self.limits, self.below)
    }

    /// The same permit, but no segment expires that ends above `end`.
    #[must_use]
    pub fn up_to(self, end: i64) -> Self {
        Self {
            below: self.below.min(end),
            ..self
        }
    }
}

/// The evidence with which a broker may delete uploaded segments from its disk. By default there
/// is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Eviction {
    /// The broker has just seen the objects from its local log start offset up to this offset.
    pub seen_end: i64,
    /// Then the local retention does not count.
    pub is_disk_full: bool,
}

/// Allows a replica to give up corrupt records that no other replica has.
#[derive(Debug)]
pub struct WriteOffPermit(Range<i64>);

impl WriteOffPermit {
    /// The corrupt records.
    pub const fn offsets(&self) -> &Range<i64> {
        &self.0
    }
}

/// Allows the deletion of the whole log.
#[derive(Debug)]
pub struct DeletionPermit(());

/// The next truncation and the last one, each with its epoch and its log end.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Truncations {
    announced: Option<(LeaderEpoch, i64)>,
    last: Option<(LeaderEpoch, i64)>,
    repeats: u32,
}

impl ReplicaState {
    pub(super) const fn permit(&self, cut: Cut) -> TruncationPermit {
        let epoch = self.leader_epoch;
        TruncationPermit { epoch, cut }
    }

    pub(super) fn permit_log_start(&self, offset: i64) -> LogStartPermit {
        LogStartPermit(offset.min(self.high_watermark))
    }

    /// For DeleteRecords; `None` unless this replica leads with a confirmed log.
    pub fn permit_delete_records(&self, below: i64) -> Option<LogStartPermit> {
        self.serves(Purpose::DeleteRecords)
            .ok()
            .map(|_| self.permit_log_start(below))
    }

    /// The segments that this replica may delete now.
    pub fn permit_retention(&self, config: &LogConfig, eviction: Eviction) -> RetentionPermit {
        let leads = matches!(self.role, Role::Leader(_));
        let committed = self.high_watermark;
        let pointer = self.in_bucket.pointer.as_deref();
        let tiering = config.tiering;
        let (limits, below) = match pointer.filter(|it| it.owns_log_start()) {
            Some(pointer) => {
                let evicts = pointer.is_tiered && tiering.is_enabled && !tiering.is_copy_disabled;
                let limits = match (evicts, eviction.is_disk_full) {
                    (true, true) => Retention {
                        bytes: Some(0),
                        ..Retention::default()
                    },
                    (true, false) => tiering.local_retention,
                    (false, _) => Retention::default(),
                };
                let uploaded = pointer.tiered_end.min(eviction.seen_end);
                (limits, uploaded.min(committed))
            }
            None if leads && !self.in_bucket.is_retention_held => (config.retention(), committed),
            None => (Retention::default(), 0),
        };
        // The last leader may have committed a start that it did not pass on.
        let start = match pointer {
            Some(pointer) if leads || pointer.owns_log_start() => pointer.start,
            _ => self.source_start().unwrap_or(0),
        };
        RetentionPermit {
            log_start: self.permit_log_start(start.max(self.own_start())),
            limits,
            below,
        }
    }

    /// `None` unless this replica leads, and every follower and the bucket lack `offsets`.
    pub fn permit_write_off(&self, offsets: Range<i64>) -> Option<WriteOffPermit> {
        let is_lost = self.leading()?.no_follower_has(offsets.start)
            && offsets.start < self.next_in_bucket(offsets.start);
        is_lost.then_some(WriteOffPermit(offsets))
    }

    /// The first part of `hole` that neither a replica nor the bucket has. `next_held` has an entry
    /// for each other replica: the first offset from the start of the hole on that it may have.
    pub fn permit_hole_write_off(
        &self,
        hole: Range<i64>,
        next_held: &[i64],
    ) -> Option<WriteOffPermit> {
        let pointer = self.in_bucket.pointer.as_ref();
        let is_tiered = pointer.is_some_and(|it| it.is_tiered && hole.start < it.tiered_end);
        let end = next_held
            .iter()
            .copied()
            .fold(hole.end.min(self.next_in_bucket(hole.start)), i64::min);
        (hole.start < end && !is_tiered).then_some(WriteOffPermit(hole.start..end))
    }

    /// `None` unless the replica is [closed](Self::close).
    pub fn permit_deletion(&self) -> Option<DeletionPermit> {
        self.is_closed().then_some(DeletionPermit(()))
    }

    /// Whether the records of the bucket may replace those of the log in `epoch`. A corrupt log may
    /// only seem to contradict the bucket, so it leaves the partition to a substitute.
    pub fn may_restore(&self, epoch: LeaderEpoch) -> bool {
        matches!(&self.role, Role::Restoring(leader)
            if self.leader_epoch == epoch && (!self.health.is_suspect() || leader.in_sync() == 1))
    }

    /// For a log that cannot be continued from the bucket; `None` if it has the bucket's records.
    pub fn permit_restore(
        &self,
        epoch: LeaderEpoch,
        cut: Cut,
        log: &impl LogFacts,
    ) -> Option<TruncationPermit> {
        (self.may_restore(epoch) && self.in_bucket.is_ahead_of(log)).then(|| self.permit(cut))
    }

    /// The log is about to end at `end`. See [`checkpoint_limit`](Self::checkpoint_limit).
    pub fn announce_truncation(&mut self, permit: &TruncationPermit, end: i64) {
        // A late permit must not lift the limit of a later epoch.
        if self
            .truncations
            .announced
            .is_none_or(|(epoch, _)| epoch <= permit.epoch)
        {
            self.truncations.announced = Some((permit.epoch, end));
        }
    }

    /// The announced truncation does not happen.
    pub fn cancel_truncation(&mut self, permit: &TruncationPermit) {
        self.truncations
            .announced
            .take_if(|(epoch, _)| *epoch == permit.epoch);
    }

    /// No higher offset may be written to a checkpoint file. Otherwise, after a crash, an announced
    /// truncation would look like the loss of synced records.
    pub fn checkpoint_limit(&self) -> i64 {
        self.truncations.announced.map_or(i64::MAX, |(_, end)| end)
    }

    /// Call this with the log locked. Consumers get none of the records from now on. `None` if the
    /// permit has expired.
    pub fn begin_truncation(
        &mut self,
        permit: TruncationPermit,
        log: &impl LogFacts,
    ) -> Option<Truncation> {
        if !self.copies_in(permit.epoch) && !self.mirror_may_cut(&permit, log) {
            self.cancel_truncation(&permit);
            return None;
        }
        self.ends_at(self.log_end.min(permit.cut.offset().max(log.local_start())));
        let overruled = match self.role {
            Role::Follower {
                trust: Trust::Overruled,
                ..
            } => log.local_start()..self.sound_end(log),
            _ => 0..0,
        };
        Some(Truncation { permit, overruled })
    }

    /// The log has carried the truncation out. Returns the offsets of the records that an unclean
    /// election has cost.
    pub fn truncated(&mut self, truncation: Truncation, log_end: i64) -> Range<i64> {
        let Truncation { permit, overruled } = truncation;
        if !self.is_electable {
            self.last_stop = super::loss::LastStop::Unknown;
        }

        match permit.cut {
            Cut::From(_) => self.health.truncated_at(log_end),
            Cut::RestartAt(_) => {
                self.health.truncated_at(i64::MIN);
                self.missing_start = 0..0;
                self.high_watermark = log_end;
            }
        }
        self.intact = None;
        self.note_missed_purge(false);
        let done = (permit.epoch, log_end);
        let known = &mut self.truncations;
        let is_repeat = known.last.replace(done) == Some(done);
        known.repeats = if is_repeat {
            known.repeats.saturating_add(1)
        } else {
            0
        };
        self.ends_at(log_end);
        self.cancel_truncation(&permit);
        self.effects.push(Effect::WakeReaders);
        overruled.start.max(log_end)..overruled.end
    }

    /// The truncation has failed. The log may be shorter than before, or as long.
    pub fn truncation_failed(&mut self, truncation: &Truncation, log_end: i64) {
        self.ends_at(log_end);
        self.cancel_truncation(&truncation.permit);
    }

    /// How many times in a row the last truncation was repeated in one leader epoch. Repeats happen
    /// if a disk has changed a batch's leader epoch: the leader sends the batch, and then demands
    /// its removal.
    pub const fn truncation_repeats(&self) -> u32 {
        self.truncations.repeats
    }

    fn ends_at(&mut self, log_end: i64) {
        self.high_watermark = self.high_watermark.min(log_end);
        self.log_end = log_end;
        self.commit();
    }
}
