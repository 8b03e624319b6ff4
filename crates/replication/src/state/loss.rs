//! The records that the last stop has cost a replica, and how a leader settles a [`Loss`].

use odradek_metadata::loss::{Cause, Loss, Step};
use odradek_protocol::LeaderEpoch;

use super::ReplicaState;
use crate::{health::LogHealth, log::LogFacts};

impl ReplicaState {
    /// The last process synced each append before it acknowledged it.
    pub const fn found_synced(&mut self) {
        self.was_synced = self.lost.end <= self.lost.start;
    }

    /// Whether the log has every record that this replica has acknowledged, even after a power
    /// loss.
    pub fn is_synced(&self) -> bool {
        self.was_synced && self.health == LogHealth::Sound && self.missing_start.is_empty()
    }

    /// Whether the controller may elect this replica.
    pub const fn is_electable(&self) -> bool {
        self.is_electable
    }

    /// Whether the checkpoint had a high watermark above the log end, and nobody has been told.
    pub fn has_lost_end(&self) -> bool {
        !self.lost.is_empty()
    }

    /// The metadata has the loss now.
    pub const fn loss_is_reported(&mut self) {
        self.lost = 0..0;
    }

    /// The verdict on a loss that an election has left unsettled. `None` until this replica leads,
    /// and its epoch has begun. `has_rebooted` says that a power loss explains the election.
    pub fn settle_loss(
        &self,
        pending: &Loss,
        has_rebooted: bool,
        log: &impl LogFacts,
    ) -> Option<(Step, Loss)> {
        let (leader, epoch) = (self.leading()?, LeaderEpoch(pending.leader_epoch));
        let own_start = leader
            .epoch_start()
            .filter(|_| epoch <= self.leader_epoch)?;
        let is_whole = has_rebooted
            && self.is_synced()
            && (leader.replicas(), epoch, pending.cause)
                == (1, self.leader_epoch, Cause::PowerLoss);
        // A mirror copies its source again.
        if is_whole || self.is_mirroring() {
            return Some((Step::Withdraw, pending.clone()));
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
        Some((Step::Settle, loss))
    }
}
