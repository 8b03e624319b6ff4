//! DeleteRecords: deletes the records of a partition below an offset.
//!
//! Only the log start moves, in memory. The caller writes it to the checkpoint file before it
//! answers the client, so that no restart brings a deleted record back. The next retention check
//! deletes segments that are entirely below the log start. In the first remaining segment, records
//! below the log start stay on the disk, but are never served.
//!
//! The caller first commits the new start in the metadata, where each later leader finds it.
//!
//! **Invariant:** a log start never passes the high watermark.

use odradek_metadata::log_start::LogStartChange;
use odradek_replication::{Purpose, ReplicaState};
use odradek_storage::error::LogError;

use super::{Partition, guarded_log::GuardedLog};
use crate::diagnostics::error_chain::ErrorChain;

/// The end of the range to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeleteBelow {
    /// Deletes the records below this offset.
    Offset(i64),
    /// Deletes all committed records.
    HighWatermark,
}

/// Why the records of a partition were not deleted.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum DeleteRecordsError {
    /// Records can only be deleted up to the high watermark.
    #[error("offset {offset} is not between 0 and the high watermark {high_watermark}")]
    OffsetOutOfRange { offset: i64, high_watermark: i64 },
    /// The topic's `cleanup.policy` is only `compact`, so it must keep the last value of every key.
    #[error("the cleanup.policy of the topic is compact, without delete")]
    OnlyCompacted,
    /// The log start follows that of the source.
    #[error("the topic is a mirror: delete the records in its source")]
    Mirror,
    /// The partition was deleted or closed meanwhile.
    #[error("the partition is closed")]
    Closed,
    /// The broker has lost the leadership, or does not know yet what is committed.
    #[error("this broker no longer leads the partition")]
    NotLeader,
    /// The log cannot be changed, or the change cannot be made durable.
    #[error("the log directory failed")]
    Storage,
}

impl Partition {
    /// The offset below which `below` deletes, if the partition allows that. Does not block.
    pub(crate) fn check_deletion(&self, below: DeleteBelow) -> Result<i64, DeleteRecordsError> {
        if self.state(ReplicaState::is_mirroring) {
            return Err(DeleteRecordsError::Mirror);
        }
        let config = self.config();
        if config.cleanup_compact && !config.cleanup_delete {
            return Err(DeleteRecordsError::OnlyCompacted);
        }
        let purpose = match below {
            DeleteBelow::Offset(offset) if offset <= self.high_watermark() => {
                Purpose::DeleteRecords
            }
            _ => Purpose::LatestOffset,
        };
        self.serves(purpose)
            .map_err(|_| DeleteRecordsError::NotLeader)?;
        let high_watermark = self.high_watermark();
        let offset = match below {
            DeleteBelow::HighWatermark => high_watermark,
            DeleteBelow::Offset(offset) => offset,
        };
        if offset < 0 || high_watermark < offset {
            return Err(DeleteRecordsError::OffsetOutOfRange {
                offset,
                high_watermark,
            });
        }
        Ok(offset)
    }

    /// The change to commit before the records below `offset` are deleted; `None` unless this
    /// replica may delete records.
    pub(crate) fn propose_start(&self, offset: i64) -> Option<LogStartChange> {
        Some(LogStartChange {
            topic_id: self.identity.topic_id,
            partition: self.identity.index,
            start: self.state(|it| it.propose_start(offset, &self.view))?,
        })
    }

    /// Deletes the records that an earlier leader has deleted, before a leader epoch begins.
    pub(super) fn inherit_start(&self, log: &mut GuardedLog) -> Result<(), LogError> {
        let permit = self.update(|it| it.inherit_start(&self.view));
        if self.local_start().0 < permit.offset() {
            log.advance_log_start(&permit)?;
            self.services.wakeups.note_change();
            self.watchers.notify();
        }
        Ok(())
    }

    /// Moves the local log start offset, in memory, but never back. Returns the new log start.
    /// Blocks.
    pub(crate) fn delete_records(&self, below: DeleteBelow) -> Result<i64, DeleteRecordsError> {
        let mut log = self.lock_log().ok_or(DeleteRecordsError::Closed)?;
        if !self.is_leader() {
            return Err(DeleteRecordsError::NotLeader);
        }
        let offset = self.check_deletion(below)?;
        let permit = self.state(|it| it.permit_delete_records(offset));
        let permit = permit.ok_or(DeleteRecordsError::NotLeader)?;
        let moved = log.advance_log_start(&permit).map_err(|error| {
            if !matches!(error, LogError::Offline) {
                let partition = self.identity();
                tracing::error!(%partition, error = %ErrorChain(&error), "cannot delete records");
            }
            DeleteRecordsError::Storage
        })?;
        if self.missing_start().is_some_and(|it| it.end <= offset) {
            self.update(ReplicaState::give_up_start);
        }
        if moved {
            self.assert_offsets_in_order();
            self.watchers.notify();
        }
        Ok(self.log_start())
    }
}
