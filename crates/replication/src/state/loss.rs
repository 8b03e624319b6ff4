//! The records that the last stop has cost a replica, and how a leader settles a [`Loss`].

use odradek_metadata::loss::{Cause, Loss, LossStep};
use odradek_protocol::LeaderEpoch;

use super::ReplicaState;
use crate::{health::LogHealth, log::LogFacts};

/// The findings of the start about the end of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum LastStop {
    Unknown,
    Synced,
    Spared,
    Cut,
}

impl ReplicaState {
    /// The last process synced each append before it acknowledged it.
    pub fn found_synced(&mut self) {
        if !self.has_lost_end() {
            self.last_stop = LastStop::Synced;
        }
    }

    /// The broker has lost other logs, and no page cache. That explains its unclean start.
    pub fn found_spared(&mut self) {
        if !self.has_lost_end() {
            self.last_stop = LastStop::Spared;
        }
    }

    /// Recovery has cut off records that may be acknowledged.
    pub const fn found_cut(&mut self) {
        self.last_stop = LastStop::Cut;
    }

    /// This log replaces a missing one, which had this high watermark.
    pub fn found_replaced(&mut self, high_watermark: i64, log: &impl LogFacts) {
        if log.end() < high_watermark {
            self.lost = log.end()..high_watermark;
        }
    }

    /// Whether the log has every record that this replica has acknowledged, even after a power
    /// loss.
    pub fn is_synced(&self) -> bool {
        self.last_stop == LastStop::Synced && self.is_whole()
    }

    fn is_whole(&self) -> bool {
        self.health == LogHealth::Sound && self.missing_start.is_empty()
    }

    /// Whether the controller may elect this replica.
    pub const fn is_electable(&self) -> bool {
        self.is_electable
    }

    /// Whether this replica has all committed records, and the metadata has each earlier loss.
    pub const fn is_complete(&self) -> bool {
        self.is_electable && !self.has_unsettled_loss
    }

    /// Whether this is the only replica, and it has yet to [settle](Self::settle_loss) a loss.
    pub const fn awaits_own_verdict(&self) -> bool {
        self.is_alone && !self.is_complete()
    }

    /// Whether the start has found the log too short, and nobody has been told.
    pub fn has_lost_end(&self) -> bool {
        !self.lost.is_empty() || self.last_stop == LastStop::Cut
    }

    /// The metadata has the loss now.
    pub const fn loss_is_reported(&mut self) {
        self.lost = 0..0;
        if matches!(self.last_stop, LastStop::Cut) {
            self.last_stop = LastStop::Unknown;
        }
    }

    /// The verdict on a loss that an election has left unsettled. `None` until this replica leads,
    /// and its epoch has begun. `has_rebooted` says that a power loss explains the election.
    pub fn settle_loss(
        &self,
        pending: &Loss,
        has_rebooted: bool,
        log: &impl LogFacts,
    ) -> Option<(LossStep, Loss)> {
        let leader = self.leading()?;
        let epoch = LeaderEpoch(pending.leader_epoch);
        let own_start = leader
            .epoch_start()
            .filter(|_| epoch <= self.leader_epoch)?;
        let is_spared = self.last_stop == LastStop::Spared && self.is_whole();
        let is_whole = (has_rebooted && self.is_synced() || is_spared)
            && (leader.replicas(), pending.cause) == (1, Cause::PowerLoss)
            && pending.committed_end <= own_start
            // Only a synced log also proves that nothing was lost before an earlier start.
            && (epoch == self.leader_epoch || !is_spared);
        // A mirror copies its source again.
        if is_whole || self.is_mirroring() {
            return Some((LossStep::Withdraw, pending.clone()));
        }
        let before = log.end_of_epoch(LeaderEpoch(epoch.0 - 1));
        let epoch_start = before.map_or(own_start, |it| it.end_offset);
        let open = log
            .open_transactions()
            .into_iter()
            .filter_map(|it| it.transaction_start);
        let loss = Loss {
            epoch_start,
            first_offset: epoch_start,
            committed_end: pending.committed_end.max(self.lost.end),
            open_from: open.filter(|it| *it < epoch_start).min().unwrap_or(-1),
            ..pending.clone()
        };
        Some((LossStep::Settle, loss))
    }
}
