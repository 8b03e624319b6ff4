//! The leader of a mirror topic. It leads its followers like any leader, but its batches come from
//! another cluster, with the offsets and the leader epochs of that source.
//!
//! **Invariants:**
//! - The leader epoch is above every epoch in the log, and the log does not note it.
//! - The log end never goes back, and the leader writes no marker. Only a blank log skips offsets.
//! - The log start follows the source's. Retention does not apply.

use odradek_protocol::LeaderEpoch;
use odradek_storage::leader_epoch::EpochEnd;
use tokio::time::Instant;

use super::{
    Effect, ReplicaState, Role,
    permits::{Cut, LogStartPermit, TruncationPermit},
};
use crate::{access::Access, log::LogFacts, mirrored::MirrorPosition};

/// The work on the log with which a leader epoch begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beginning {
    /// Note the epoch.
    Ordinary,
    /// None: the next batch has an epoch of the source.
    Mirror,
    /// Note the epoch, and abort the open transactions that began below this offset. They were
    /// copied, so no coordinator here knows them.
    Promoted(i64),
}

impl ReplicaState {
    /// The permitted writer.
    pub const fn access(&self) -> Access {
        self.access
    }

    /// Whether this replica leads a mirror topic.
    pub const fn is_mirroring(&self) -> bool {
        matches!(self.role, Role::Mirroring(..))
    }

    /// Whether the log takes batches of the source in `epoch`. Ask with the log locked.
    pub fn mirrors_in(&self, epoch: LeaderEpoch) -> bool {
        self.is_mirroring() && self.leader_epoch == epoch && self.access != Access::Stopping
    }

    /// The highest log start that the source has shown in this epoch, if this replica leads a
    /// mirror topic.
    pub const fn source_start(&self) -> Option<i64> {
        match self.role {
            Role::Mirroring(_, source_start) => Some(source_start),
            _ => None,
        }
    }

    /// The source has deleted its records before `start`.
    pub fn note_source_start(&mut self, start: i64) {
        if let Role::Mirroring(_, known) = &mut self.role {
            *known = start.max(*known);
        }
    }

    /// The work for the [epoch to begin](Self::epoch_to_begin).
    pub fn beginning(&self, log: &impl LogFacts) -> Beginning {
        match self.promotion {
            _ if self.is_mirroring() => Beginning::Mirror,
            Some(promotion) => Beginning::Promoted(promotion.mirrored_end(log)),
            None => Beginning::Ordinary,
        }
    }

    /// `None` unless this replica leads a mirror topic, and the work of earlier epochs is done.
    pub fn mirror_position(&self, log: &impl LogFacts) -> Option<MirrorPosition> {
        let leader = self.leading().filter(|_| self.is_mirroring())?;
        let end = self.log_end;
        leader.epoch_start().map(|_| MirrorPosition {
            epoch: self.leader_epoch,
            start: log.start(),
            end,
            high_watermark: self.high_watermark,
            last_epoch: log.epoch_below(end),
            is_blank: log.is_blank(),
            // A log that skips offsets takes its high watermark along.
            is_settled: self.high_watermark == end
                && leader.isr_has_reached(end)
                && !leader.is_unconfirmed(),
        })
    }

    /// Lets a blank log begin at the source's first offset. That removes nothing, so it need not
    /// wait for the checkpoint files.
    pub fn permit_first_offset(&self, epoch: LeaderEpoch, offset: i64) -> Option<TruncationPermit> {
        self.mirrors_in(epoch)
            .then(|| self.permit(Cut::RestartAt(offset)))
    }

    /// Makes the log blank, if the source has deleted all its records and the next ones. Remote
    /// segments cannot continue after a gap.
    pub fn permit_emptying(
        &self,
        epoch: LeaderEpoch,
        source_start: i64,
    ) -> Option<TruncationPermit> {
        let has_history = self.in_bucket.history_start().is_some();
        (self.mirrors_in(epoch) && self.log_end < source_start && !has_history)
            .then(|| self.permit(Cut::RestartAt(self.log_end)))
    }

    /// Whether one of those two permits still fits the locked log.
    pub(super) fn mirror_may_cut(&self, permit: &TruncationPermit, log: &impl LogFacts) -> bool {
        self.mirrors_in(permit.epoch())
            && matches!(permit.cut(), Cut::RestartAt(offset)
                if offset == log.end() || log.is_blank() && log.end() < offset)
    }

    /// The log ends at `log_end`, after a response of the source with the log start `start`.
    pub fn mirrored(&mut self, start: i64, log_end: i64, now: Instant) -> LogStartPermit {
        if self.log_end < log_end {
            self.effects.push(Effect::WakeReaders);
        }
        self.appended(log_end, now);
        self.note_source_start(start);
        // In a tiered partition the metadata commits the start first.
        let pointer = self.in_bucket.pointer.as_ref();
        let committed = pointer.filter(|it| it.owns_log_start()).map(|it| it.start);
        self.permit_log_start(committed.or_else(|| self.source_start()).unwrap_or(0))
    }

    /// Where `epoch` ends for a reader. The log of a mirror lacks the leader's own epoch, and may
    /// lack epochs that a follower has from an earlier leader. These end where the log ends.
    pub fn end_of_epoch(&self, epoch: LeaderEpoch, log: &impl LogFacts) -> Option<EpochEnd> {
        let is_possible = self.is_mirroring() && epoch <= self.leader_epoch;
        log.end_of_epoch(epoch).or_else(|| {
            is_possible.then(|| EpochEnd {
                epoch: log.epoch_below(self.log_end).unwrap_or(epoch),
                end_offset: self.log_end,
            })
        })
    }

    /// The epoch that a client gets with the latest offset, `end`. No later record has a lower one.
    pub fn latest_epoch(&self, end: i64, log: &impl LogFacts) -> Option<LeaderEpoch> {
        if self.access.is_mirror() {
            log.epoch_below(end)
        } else {
            Some(self.leader_epoch)
        }
    }
}
