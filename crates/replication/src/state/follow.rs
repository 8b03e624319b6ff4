//! The events of a follower: it decides what a fetch response means for its log.
//!
//! A leader from the in-sync set has every committed record. Any other leader may have come back
//! with an old volume, so the metadata lists the replicas whose logs nobody has compared with its
//! log. Such a replica *disputes* the leader instead of dropping a record that may be committed.
//! The controller then compares the logs, and elects again.
//!
//! **Invariants:**
//! - A replica drops records below its high watermark only if its leader has these records too, or
//!   after an unclean election.
//! - A log does not change in a leader epoch in which it was reported.

use bytes::Bytes;
use odradek_protocol::{
    BrokerId, ErrorCode, LeaderEpoch,
    messages::{alter_partition::LogSummary, fetch::PartitionData},
    records::Batches,
};
use odradek_storage::{arrivals::Arrivals, purge_point::PurgePoint};

use super::{
    Effect, ReplicaState, Role,
    permits::{Cut, LogStartPermit, TruncationPermit},
    tiered_copy::TieredCopy,
};
use crate::{
    confirmed::confirmed_batches,
    log::{self, LogFacts},
    trust::Trust,
};

/// The leader that a replica follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Following {
    /// Its broker.
    pub leader: BrokerId,
    /// Its epoch.
    pub epoch: LeaderEpoch,
}

/// Offsets in the leader's response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderOffsets {
    /// The leader's high watermark.
    pub high_watermark: i64,
    /// The leader's local log start offset.
    pub log_start: i64,
}

/// The facts about the leader's log that the fetched batches do not show.
#[derive(Debug, Clone, Default)]
pub struct Source {
    /// The leader's purge point.
    pub purge_point: PurgePoint,
    /// If this log is empty and the first batch begins above its end: the leader epoch of the gap.
    pub gap_epoch: Option<LeaderEpoch>,
    /// When the records with old timestamps were produced.
    pub arrivals: Arrivals,
}

/// One partition of a response that continues the log.
#[derive(Debug)]
pub struct Fetched {
    /// The batches that the leader has confirmed; perhaps none.
    pub records: Bytes,
    /// The leader's offsets.
    pub told: LeaderOffsets,
    /// The traces of compaction.
    pub source: Source,
}

/// The change that makes a follower's log more like the leader's.
#[derive(Debug)]
pub enum Demand {
    /// Append the batches.
    Append(Fetched),
    /// Remove records.
    Truncate(TruncationPermit),
    /// Remove all records, because the leader has purged a tombstone or marker that the log lacks.
    CopyAgain(TruncationPermit),
    /// The leader's log starts inside its first batch. Start again at that batch, and append it at
    /// once: the leader would refuse a fetch from below its log start.
    RestartWith(TruncationPermit, Fetched),
    /// Remove all records, and continue at the tiered end with the state in the response.
    RestartAfterHistory(TruncationPermit),
}

/// Why a response changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// The leader has returned an error, or a batch that it does not confirm.
    #[error("{0}")]
    Error(ErrorCode),
    /// The replica does not follow in the epoch of the request any more.
    #[error("the leader epoch is over")]
    EpochOver,
    /// The leader may lack committed records of this replica.
    #[error("this replica disputes the leader's log")]
    Disputed,
    /// See [`tiered_copy`](super::tiered_copy).
    #[error("this replica keeps its old records until it has seen their objects in the bucket")]
    MayHaveLastCopy,
    /// See [`health`](crate::health).
    #[error("the corrupt replica may still be elected")]
    Suspect,
    /// See [`ReplicaState::found_intact`].
    #[error("this replica is corrupt, and the leader's records are not known to be intact")]
    Unverified,
    /// See [`ReplicaState::leader_to_verify`].
    #[error("this log must be copied again, and the leader's records are not known to be intact")]
    MissedPurge,
    /// See [`ReplicaState::keep_records`].
    #[error("the log was repaired during the fetch")]
    Stale,
}

impl ReplicaState {
    /// The leader that this replica must fetch from, if there is one.
    pub fn following(&self) -> Option<Following> {
        let follows = matches!(self.role, Role::Follower { .. } | Role::Disputing);
        let leader = self.leader.filter(|it| follows && *it != self.me)?;
        let epoch = self.leader_epoch;
        Some(Following { leader, epoch })
    }

    /// Whether the log may change for a leader, or for the bucket, in `epoch`. Ask with the log
    /// locked.
    pub fn copies_in(&self, epoch: LeaderEpoch) -> bool {
        self.leader_epoch == epoch
            && matches!(self.role, Role::Follower { .. } | Role::Restoring(_))
    }

    /// The epoch of the leader that this replica refuses to follow.
    pub fn disputes(&self) -> Option<LeaderEpoch> {
        matches!(self.role, Role::Disputing).then_some(self.leader_epoch)
    }

    /// Whether this replica must have the committed records on its disk before it reports them.
    /// When it joins the ISR, the replicas that have flushed them long ago may be deleted.
    pub const fn flushes_to_join(&self) -> bool {
        self.is_new && !self.has_flushed_to_join
    }

    /// A sync of the old records is due. The later ones are as young as on any follower, so the
    /// topic's config decides about them.
    pub const fn flushed_to_join(&mut self) {
        self.has_flushed_to_join = true;
    }

    /// How many committed records this follower lacks, according to its leader's last response.
    pub fn lag(&self) -> i64 {
        (self.source_high_watermark - self.log_end).max(0)
    }

    /// The log, for an election; `None` unless it cannot change in `epoch` any more.
    pub fn log_summary(&self, epoch: LeaderEpoch, log: &impl LogFacts) -> Option<LogSummary> {
        let is_fixed =
            self.disputes() == Some(epoch) || self.leader.is_none() && self.copies_in(epoch);
        is_fixed.then(|| LogSummary {
            log_end: log.end(),
            high_watermark: if self.has_lost_end() && self.lost.start == log.end() {
                self.lost.end
            } else {
                self.high_watermark
            },
            epochs: log::last_epochs(log),
        })
    }

    /// The leader of `epoch` has answered a fetch from the [sound end](Self::sound_end).
    pub fn leader_answered(
        &mut self,
        epoch: LeaderEpoch,
        data: &PartitionData,
        log: &impl LogFacts,
    ) -> Result<Demand, Unusable> {
        let demand = match self.role {
            _ if self.leader_epoch != epoch => return Err(Unusable::EpochOver),
            Role::Follower { .. } if self.is_fetch_stale => {
                self.is_fetch_stale = false;
                Err(Unusable::Stale)
            }
            Role::Follower { .. } => self.demand(data, log),
            Role::Disputing => Err(Unusable::Disputed),
            Role::Restoring(_) | Role::Leader(_) | Role::Mirroring(..) | Role::Closed => {
                return Err(Unusable::EpochOver);
            }
        };
        // The response itself may have shown the corruption.
        if self.health.is_suspect() {
            self.cannot_append();
            return Err(Unusable::Suspect);
        }
        let demand = demand?;
        if data.diverging_epoch.end_offset < 0
            && data.error_code == ErrorCode::None
            && self.awaits_verification(log)
        {
            return Err(Unusable::MissedPurge);
        }
        // Diverged records go in any case.
        if let Some(first) = self.health.corrupt_from()
            && data.diverging_epoch.end_offset < 0
        {
            let intact_end = self.leader.and_then(|it| self.intact_end(it, first));
            if intact_end < Some(data.high_watermark.min(log.end())) {
                return Err(Unusable::Unverified);
            }
        }
        Ok(demand)
    }

    /// The log ends at `log_end`, after a response in `epoch`. The permit is for the log start of
    /// that response.
    pub fn copied(
        &mut self,
        epoch: LeaderEpoch,
        told: LeaderOffsets,
        log_end: i64,
    ) -> LogStartPermit {
        self.log_end = log_end;
        self.tiered_copy = TieredCopy::InUse;
        if self.copies_in(epoch) && self.failure.is_none() {
            self.source_high_watermark = told.high_watermark;
            // The leader has the lost records, or the metadata has the loss.
            if self.following().is_some() {
                self.loss_is_reported();
            }
            let reached = told.high_watermark.min(log_end);
            if self.high_watermark < reached {
                self.high_watermark = reached;
                // Consumers may read from this follower.
                self.effects.push(Effect::WakeReaders);
            }
        }
        self.commit();
        let pointer = self.in_bucket.pointer.as_ref();
        let deleted = pointer
            .filter(|it| it.owns_log_start())
            .map_or(i64::MAX, |it| it.start);
        self.permit_log_start(told.log_start.min(deleted))
    }

    fn demand(&mut self, data: &PartitionData, log: &impl LogFacts) -> Result<Demand, Unusable> {
        let end = self.sound_end(log);
        let start = data.log_start_offset;
        let cut = match data.error_code {
            ErrorCode::None if 0 <= data.diverging_epoch.end_offset => {
                Cut::From(log::agreed_end(log, &data.diverging_epoch).min(end))
            }
            // Both logs agree below `end`, where the damage begins.
            ErrorCode::None if end < log.end() => Cut::From(end),
            ErrorCode::None if end == start && self.may_diverge_unseen(log) => Cut::RestartAt(end),
            ErrorCode::None => return self.continuation(data, log),
            // The log starts again only if it is empty, or if the leader has deleted all records
            // that it has. In other cases the leader was just elected and is not ready.
            ErrorCode::OffsetOutOfRange
                if 0 <= start && (end < start || log.epoch_below(end).is_none()) =>
            {
                Cut::RestartAt(start)
            }
            // No leader has had the epoch of the last record yet, so the disk has changed it.
            code @ ErrorCode::OffsetOutOfRange
                if Some(self.leader_epoch) < log.epoch_below(end) =>
            {
                if let Some(possible) = log.end_of_epoch(self.leader_epoch)
                    && self.suspect_from(possible.end_offset, log)
                {
                    self.effects.push(Effect::WarnOfDamage(possible.end_offset));
                }
                return Err(Unusable::Error(code));
            }
            // Until this broker knows of the remote segments, its log would not keep the state.
            ErrorCode::OffsetMovedToTieredStorage
                if self.in_bucket.history_start().is_some_and(|it| it < start) =>
            {
                if !self.gives_up_tiered_copy(log) {
                    return Err(Unusable::MayHaveLastCopy);
                }
                return self
                    .obey(Cut::RestartAt(start), data, log)
                    .map(Demand::RestartAfterHistory);
            }
            code => return Err(Unusable::Error(code)),
        };
        self.obey(cut, data, log).map(Demand::Truncate)
    }

    /// Whether the log may have other records than those that the leader has deleted, together with
    /// their epochs. They would leave a wrong producer state, such as a transaction without an end.
    fn may_diverge_unseen(&self, log: &impl LogFacts) -> bool {
        self.high_watermark.max(log.local_start()) < log.end()
            && log.epoch_below(log.end()) != Some(self.leader_epoch)
            && self
                .in_bucket
                .history_start()
                .is_none_or(|it| log.end() <= it)
    }

    /// The demand of a leader that agrees with the whole log.
    fn continuation(
        &mut self,
        data: &PartitionData,
        log: &impl LogFacts,
    ) -> Result<Demand, Unusable> {
        let end = log.end();
        let records =
            confirmed_batches(data, end).ok_or(Unusable::Error(ErrorCode::CorruptMessage))?;
        let told = LeaderOffsets {
            high_watermark: data.high_watermark,
            log_start: data.log_start_offset,
        };
        let purge_point = PurgePoint {
            offset: data.compacted.purge_offset,
            id: data.compacted.purge_id,
        };
        let has_missed = log.may_have_missed(purge_point);
        self.note_missed_purge(has_missed);
        if has_missed {
            if self.is_electable {
                self.suspect_from(log.local_start(), log);
                return Err(Unusable::Suspect);
            }
            // The leader cannot propose this replica meanwhile: it is below the high watermark.
            return self
                .obey(Cut::RestartAt(told.log_start), data, log)
                .map(Demand::CopyAgain);
        }
        // Only an empty log must look at the first batch.
        let first = (log.local_start() == end).then(|| Batches::new(records.clone()).next());
        let first = first.flatten().and_then(Result::ok);
        let first_offset = first.map_or(end, |first| first.header().base_offset);
        let first_epoch = LeaderEpoch::from_wire(data.compacted.first_epoch);
        let source = Source {
            purge_point,
            gap_epoch: first_epoch.filter(|_| end < first_offset),
            arrivals: Arrivals::split_from(&data.history_state).0,
        };
        let fetched = Fetched {
            records,
            told,
            source,
        };
        Ok(if first_offset < end {
            Demand::RestartWith(self.permit(Cut::RestartAt(first_offset)), fetched)
        } else {
            Demand::Append(fetched)
        })
    }

    /// Permits a cut that the leader demands, or disputes the leader.
    fn obey(
        &mut self,
        cut: Cut,
        data: &PartitionData,
        log: &impl LogFacts,
    ) -> Result<TruncationPermit, Unusable> {
        let offset = cut.offset();
        let committed = self.high_watermark;
        let diverges = 0 <= data.diverging_epoch.end_offset;
        if let Role::Follower {
            trust: Trust::Unverified,
            knows_commits,
        } = self.role
        {
            let is_risky = if offset < committed {
                // Without a divergence, the follower expects to copy the same records again.
                diverges || data.high_watermark < committed
            } else {
                // After a restart the high watermark is some seconds old, so later records give way
                // only to committed ones. A needless dispute would elect the longest log again,
                // even if its followers cannot reach it.
                diverges && data.high_watermark <= offset && !knows_commits
            };
            if is_risky {
                self.role = Role::Disputing;
                self.effects.push(Effect::Dispute(offset));
                return Err(Unusable::Disputed);
            }
        }
        // Committed records do not diverge from a trusted leader, so one of the logs has a wrong
        // leader epoch. The replica keeps them as long as the controller may elect it.
        if diverges && self.is_electable && offset.max(log.local_start()) < committed {
            self.suspect_from(offset, log);
        }
        Ok(self.permit(cut))
    }
}
