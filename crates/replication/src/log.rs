//! The facts that the rules read from a log, and the comparison of two logs by their leader epochs
//! (KIP-101).

use odradek_protocol::{
    LeaderEpoch,
    messages::{alter_partition::EpochStart, fetch::EpochEndOffset},
};
use odradek_storage::{
    leader_epoch::EpochEnd, producer_state::ProducerSummary, purge_point::PurgePoint, read::LogView,
};

/// The most leader epochs in a report. Logs differ only in their last few epochs.
const REPORTED_EPOCHS_MAX: usize = 16;

/// A log as the rules see it. No method touches a disk.
pub trait LogFacts {
    /// The first offset, on the disk or in the bucket.
    fn start(&self) -> i64;
    /// The first offset on the disk.
    fn local_start(&self) -> i64;
    /// The offset of the next record.
    fn end(&self) -> i64;
    /// The epoch in which `offset` was written.
    fn epoch_at(&self, offset: i64) -> Option<LeaderEpoch>;
    /// `None` if `epoch` is later than all epochs of the log.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd>;
    /// Whether this log may need a record that a log with that purge point has purged.
    fn may_have_missed(&self, source: PurgePoint) -> bool;
    /// The producers with an open transaction.
    fn open_transactions(&self) -> Vec<ProducerSummary>;

    /// The first offset that waits for a sync which its acknowledgement needs.
    fn unsynced_from(&self) -> Option<i64> {
        None
    }

    /// The epoch of the last record below `end`, if there is one.
    fn epoch_below(&self, end: i64) -> Option<LeaderEpoch> {
        self.epoch_at(end - 1).filter(|_| self.start() < end)
    }

    /// Whether the log has neither a record nor the epoch of a deleted one.
    fn is_blank(&self) -> bool {
        self.start() == self.end() && self.epoch_at(self.end()).is_none()
    }
}

impl LogFacts for LogView {
    fn start(&self) -> i64 {
        self.log_start_offset()
    }

    fn local_start(&self) -> i64 {
        Self::local_start(self).0
    }

    fn end(&self) -> i64 {
        self.log_end_offset()
    }

    fn epoch_at(&self, offset: i64) -> Option<LeaderEpoch> {
        Self::epoch_at(self, offset)
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.end_offset_for_epoch(epoch)
    }

    fn may_have_missed(&self, source: PurgePoint) -> bool {
        Self::may_have_missed(self, source)
    }

    fn open_transactions(&self) -> Vec<ProducerSummary> {
        Self::open_transactions(self)
    }

    fn unsynced_from(&self) -> Option<i64> {
        Self::unsynced_from(self)
    }
}

/// The leader's verdict on the log of a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// The reader has a prefix of this log.
    Agrees,
    /// The logs agree at most up to the end of this epoch.
    Diverges(EpochEnd),
    /// The reader's epoch is later than all epochs of this log.
    UnknownEpoch,
}

/// Compares `log` with that of a reader, which ends at `offset` with a record of `last_epoch`.
pub fn compare(
    log: &impl LogFacts,
    offset: i64,
    last_epoch: LeaderEpoch,
    is_follower: bool,
) -> Comparison {
    let Some(end) = log.end_of_epoch(last_epoch) else {
        return Comparison::UnknownEpoch;
    };
    // The reader's last record has a later epoch than the same offset here.
    if let Some(epoch) = log.epoch_at(offset - 1)
        && epoch < end.epoch
        && offset <= end.end_offset
        && is_follower
    {
        return log
            .end_of_epoch(epoch)
            .map_or(Comparison::Agrees, Comparison::Diverges);
    }
    if end.epoch < last_epoch || end.end_offset < offset {
        Comparison::Diverges(end)
    } else {
        Comparison::Agrees
    }
}

/// The highest offset at which a follower's `log` can still agree with the leader's, after
/// [`Comparison::Diverges`]. If `log` has no records of the leader's epoch, the logs agree at most
/// up to the end of the previous epoch. The next response then gives an earlier end.
pub(crate) fn agreed_end(log: &impl LogFacts, leaders: &EpochEndOffset) -> i64 {
    let epoch = LeaderEpoch::from_wire(leaders.epoch);
    match epoch.and_then(|epoch| log.end_of_epoch(epoch)) {
        Some(ours) if Some(ours.epoch) == epoch => ours.end_offset.min(leaders.end_offset),
        Some(ours) => ours.end_offset,
        None => leaders.end_offset,
    }
}

/// The last epochs that have records, for an election.
pub(crate) fn last_epochs(log: &impl LogFacts) -> Vec<EpochStart> {
    let mut epochs = Vec::new();
    let mut end = log.end();
    while epochs.len() < REPORTED_EPOCHS_MAX
        && let Some(LeaderEpoch(epoch)) = log.epoch_below(end)
        && let Some(before) = log.end_of_epoch(LeaderEpoch(epoch - 1))
    {
        end = before.end_offset.max(log.start());
        epochs.push(EpochStart {
            epoch,
            start_offset: end,
        });
    }
    epochs.reverse();
    epochs
}
