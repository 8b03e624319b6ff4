//! The records that replicas have given up, until the controller has heard of them.

use std::{mem, ops::Range};

use odradek_metadata::loss::{Cause, Loss, LossChange, LossStep};
use odradek_replication::ReplicaState;
use odradek_storage::log_dir::PreviousStop;
use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::Partition;

/// Without a controller, further losses are only in the log.
const FOUND_MAX: usize = 100_000;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct FoundLosses {
    changes: Mutex<Vec<LossChange>>,
    /// The partitions whose logs were opened without their ends.
    short: Mutex<Vec<(Uuid, i32)>>,
    added: Notify,
}

impl FoundLosses {
    pub(in crate::replica) fn take(&self) -> Vec<LossChange> {
        mem::take(&mut self.changes.lock())
    }

    pub(in crate::replica) fn take_short(&self) -> Vec<(Uuid, i32)> {
        mem::take(&mut self.short.lock())
    }

    /// Resolves when a loss was added since the last call.
    pub(in crate::replica) async fn added(&self) {
        self.added.notified().await;
    }
}

impl Partition {
    /// The report that the committed records with these offsets are gone.
    pub(crate) fn loss_of(&self, cause: Cause, offsets: Range<i64>) -> LossChange {
        LossChange {
            topic_id: self.identity.topic_id,
            partition: self.identity.index,
            step: LossStep::Found,
            loss: Loss {
                cause,
                leader_epoch: self.leader_epoch().0,
                first_offset: offsets.start,
                committed_end: offsets.end,
                time_ms: self.services.clock.now_ms(),
                ..Loss::default()
            },
        }
    }

    /// Reports the missing first segments, unless a crash may have interrupted their deletion.
    pub(crate) fn has_lost_start(&self, stop: PreviousStop, offsets: Range<i64>) {
        if stop == PreviousStop::Clean && !offsets.is_empty() {
            self.has_lost(Cause::Corruption, offsets);
        }
    }

    /// Lets the end of a log that was just opened be reported, if it is lost.
    pub(in crate::replica) fn note_lost_end(&self) {
        if self.state(ReplicaState::has_lost_end) {
            let found = &self.services.found_losses;
            found
                .short
                .lock()
                .push((self.identity.topic_id, self.identity.index));
            found.added.notify_one();
        }
    }

    /// Sends the report of [`loss_of`](Self::loss_of) soon.
    pub(crate) fn has_lost(&self, cause: Cause, offsets: Range<i64>) {
        let change = self.loss_of(cause, offsets);
        let found = &self.services.found_losses;
        let mut changes = found.changes.lock();
        if changes.len() < FOUND_MAX {
            changes.push(change);
        }
        found.added.notify_one();
    }
}
