//! Reads the committed log, for brokers that do not vote.

use std::sync::Arc;

use thiserror::Error;
use tokio::sync::watch;

use crate::{
    entry::{Entry, LogId},
    memory_log::MemoryLog,
    message::SnapshotChunk,
    snapshot::SnapshotMeta,
    snapshots::Snapshots,
};

/// See the module's documentation. Clones read the same log.
#[derive(Debug, Clone)]
pub struct CommittedLog {
    memory: Arc<MemoryLog>,
    snapshots: Snapshots,
    committed: watch::Receiver<Option<LogId>>,
    /// Closed when the quorum stops.
    running: watch::Receiver<()>,
}

/// Committed entries, or a snapshot that contains them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Committed {
    /// The entries from the requested index on, at least one.
    Entries {
        /// Entries of all kinds, without a hole.
        entries: Vec<Entry>,
        /// The index of the first entry that is not known to be committed.
        high_watermark: u64,
    },
    /// The requested entry is only in this snapshot. Continue after it.
    Snapshot(SnapshotMeta),
}

/// This voter has stopped. Another voter has the same log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the metadata quorum has stopped")]
pub struct StoppedError;

impl CommittedLog {
    pub(crate) fn new(
        memory: Arc<MemoryLog>,
        snapshots: Snapshots,
        running: watch::Receiver<()>,
    ) -> Self {
        let committed = memory.watch_committed();
        Self {
            memory,
            snapshots,
            committed,
            running,
        }
    }

    /// The index of the first entry that is not known to be committed.
    pub fn end(&self) -> u64 {
        self.committed.borrow().map_or(0, |id| id.index + 1)
    }

    /// The committed entries from the index `from` on, up to `bytes_max` of payload but at least
    /// one. Waits until there is one; the caller limits the time. Cancellation safe.
    pub async fn read(&self, from: u64, bytes_max: usize) -> Result<Committed, StoppedError> {
        let mut committed = self.committed.clone();
        let mut running = self.running.clone();
        let reached = |committed: &Option<LogId>| committed.is_some_and(|id| from <= id.index);
        let high_watermark = tokio::select! {
            // Entries first, even if this voter is stopping.
            biased;
            reached = committed.wait_for(reached) => match reached {
                Ok(committed) => committed.map_or(0, |id| id.index + 1),
                Err(_) => return Err(StoppedError),
            },
            _ = running.changed() => return Err(StoppedError),
        };
        let entries = self.memory.read(from..high_watermark, bytes_max);
        if entries.first().is_some_and(|first| first.id.index == from) {
            return Ok(Committed::Entries {
                entries,
                high_watermark,
            });
        }
        // An entry is purged only after a snapshot contains it.
        let newest = self.snapshots.newest().ok_or(StoppedError)?;
        Ok(Committed::Snapshot(newest.meta))
    }

    /// The part of the newest snapshot that begins at `position` and has up to `bytes_max` bytes.
    ///
    /// `None` if there is no snapshot, or if `last` is no longer the newest one. The reader then
    /// starts again. `last` is `None` for the first part.
    pub fn read_snapshot(
        &self,
        last: Option<LogId>,
        position: u64,
        bytes_max: usize,
    ) -> Option<SnapshotChunk> {
        let newest = self.snapshots.newest()?;
        if last.is_some_and(|last| last != newest.meta.last) {
            return None;
        }
        let data_len = newest.data.len();
        let from = usize::try_from(position).ok()?;
        if data_len < from {
            return None;
        }
        let to = from.saturating_add(bytes_max).min(data_len);
        Some(SnapshotChunk {
            meta: newest.meta,
            data_len: data_len as u64,
            position,
            data: newest.data.slice(from..to),
        })
    }
}
