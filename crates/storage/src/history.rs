//! A log whose oldest records are kept elsewhere, in an object store.
//!
//! Such a log has two starts. Clients may read from the *log start* on. This crate has only the
//! records from the [`LocalStart`] on. The records between the two are in remote segments
//! (`history`).
//!
//! The producers and the leader epochs of the remote segments still matter: a retry must be
//! recognised, and two replicas must find where they differ. A replica that never had the remote
//! segments [installs](Log::install) this state from another one.
//!
//! **Invariants:**
//! - `log start <= local start`.
//! - A log knows the epochs of its remote segments only together with the producers at its first
//!   segment. So an empty log that names the epoch of its last record has the whole state.

use std::sync::{Arc, atomic::Ordering};

use bytes::{Buf, BufMut, Bytes};
use odradek_protocol::{LeaderEpoch, Offset};

use crate::{
    aborted::AbortedTransactions,
    error::{LogError, OpenError, ReadError},
    leader_epoch::LeaderEpochCache,
    log::Log,
    producer_state::{ProducerLimits, ProducerState, ProducerSummary},
    read::LogView,
    replay::producers_at,
    verify::CheckedWalk,
};

/// The first offset on this disk. Replication and all checks of files begin here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LocalStart(pub i64);

/// The facts about the records below one offset, which the records from that offset on do not show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryState {
    epochs: LeaderEpochCache,
    pub(crate) producers: ProducerState,
}

impl From<ProducerState> for HistoryState {
    fn from(producers: ProducerState) -> Self {
        let epochs = LeaderEpochCache::default();
        Self { epochs, producers }
    }
}

impl HistoryState {
    /// The producers that wrote below the offset.
    pub fn producers(&self) -> impl Iterator<Item = ProducerSummary> {
        self.producers.summaries()
    }

    /// The number of epochs as `u32`, each epoch as `i32` with its start as `i64`, and then a
    /// producer snapshot.
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_u32(self.epochs.entries().len() as u32);
        for entry in self.epochs.entries() {
            bytes.put_i32(entry.epoch.0);
            bytes.put_i64(entry.start_offset);
        }
        bytes.extend(self.producers.encode());
        bytes.into()
    }

    /// `None` if these are not the bytes of [`encode`](Self::encode).
    pub fn decode(mut bytes: &[u8], limits: ProducerLimits) -> Option<Self> {
        let mut epochs = LeaderEpochCache::default();
        for _ in 0..bytes.try_get_u32().ok()? {
            let epoch = LeaderEpoch::from_wire(bytes.try_get_i32().ok()?)?;
            epochs.assign(epoch, bytes.try_get_i64().ok()?);
        }
        let producers = ProducerState::decode(bytes, limits).ok()?;
        Some(Self { epochs, producers })
    }
}

impl LogView {
    /// The first offset on this disk.
    pub fn local_start(&self) -> LocalStart {
        LocalStart(self.state.local_start())
    }

    /// Notes the first offset of the remote segments, or that there are none. Does not block.
    pub fn set_history_start(&self, start: Option<i64>) {
        let start = start.unwrap_or(i64::MAX);
        self.state.history_start.store(start, Ordering::Release);
    }

    /// Notes that the records below `end` were produced to another topic. Does not block.
    pub fn set_inherited_end(&self, end: i64) {
        self.state.inherited_end.store(end, Ordering::Release);
    }

    /// The producers that have an open transaction.
    pub fn open_transactions(&self) -> Vec<ProducerSummary> {
        let producers = self.state.producers.lock();
        if producers.first_open_transaction().is_none() {
            return Vec::new();
        }
        let open = producers.summaries();
        open.filter(|it| it.transaction_start.is_some()).collect()
    }

    /// The limits with which this log reads a [`HistoryState`].
    pub fn producer_limits(&self) -> ProducerLimits {
        self.state.context.producers
    }

    /// The state just below `offset`, which is the end of a batch on this disk. Blocks.
    pub fn state_at(&self, offset: i64) -> Result<HistoryState, ReadError> {
        let state = &*self.state;
        // Retention removes segments and their snapshots under this lock.
        let flushing = state.flushing.lock();
        let producers = producers_at(state, offset, flushing)?;
        let mut epochs = state.epochs.read().clone();
        epochs.truncate_from_end(offset);
        Ok(HistoryState { epochs, producers })
    }

    /// The bytes of the batches from `offset` to the log end. Blocks.
    pub fn bytes_from(&self, offset: i64) -> Result<u64, ReadError> {
        let segments = Arc::clone(&*self.state.segments());
        let mut later = segments.iter().skip(segments.index_of(offset).unwrap_or(0));
        let first = later.next().expect("a log always has a segment");
        let found = CheckedWalk::headers(first, offset)?.seek(offset)?;
        let in_first = found.map_or(0, |batch| first.size().saturating_sub(batch.position));
        Ok(later.fold(u64::from(in_first), |sum, it| sum + u64::from(it.size())))
    }

    /// An estimate of the bytes between two offsets, from the sizes of the segments. Does not
    /// block.
    pub fn estimate_bytes(&self, from: i64, to: i64) -> u64 {
        let log_end = self.log_end_offset();
        let segments = self.state.segments();
        let later = segments.iter().enumerate();
        let later = later.skip(segments.index_of(from).unwrap_or(0));
        let parts = later.map(|(index, segment)| {
            let base = segment.base_offset();
            let end = segments.end_offset(index, log_end);
            let wanted = u64::try_from(end.min(to) - base.max(from)).unwrap_or(0);
            let offsets = u64::try_from(end - base).unwrap_or(0).max(1);
            (u64::from(segment.size()) * wanted).div_ceil(offsets)
        });
        parts.sum()
    }

    /// The offset below which all segments are closed.
    pub fn closed_end(&self) -> i64 {
        self.state.segments().active().base_offset()
    }
}

impl Log {
    /// Names the epoch of the record below `end`, if the first segment begins there. Replicas
    /// cannot compare their logs if that epoch was lost with the epochs' file.
    pub fn recall_history_epoch(&mut self, epoch: LeaderEpoch, end: i64) -> Result<(), OpenError> {
        let state = &self.state;
        if state.segments().first().base_offset() != end || self.view().epoch_at(end - 1).is_some()
        {
            return Ok(());
        }
        let mut epochs = LeaderEpochCache::default();
        epochs.assign(epoch, end - 1);
        for entry in state.epochs.read().entries() {
            epochs.assign(entry.epoch, entry.start_offset);
        }
        epochs.save(&state.context, state.dir())?;
        *state.epochs.write() = epochs;
        Ok(())
    }

    /// Drops all records, and continues at `offset` with the state of another replica.
    ///
    /// After a failure or a crash the log has a prefix of its old records, or it is empty and
    /// knows no earlier epoch, or it has the whole new state.
    pub fn install(
        &mut self,
        offset: Offset,
        history: HistoryState,
        now_ms: i64,
    ) -> Result<(), LogError> {
        self.truncate_fully_and_start_at(offset, now_ms)?;
        let state = &*self.state;
        let HistoryState { epochs, producers } = history;
        let mut flushing = state.flushing.lock();
        // The folder must be durable before its files count.
        state.sync_own_name()?;
        epochs.save(&state.context, state.dir())?;
        // Recovery keeps the epochs only if it finds this snapshot.
        producers.save(state.disk(), state.dir(), offset.0)?;
        flushing.snapshot_offset = Some(offset.0);
        state.take_over(producers, AbortedTransactions::default());
        *state.epochs.write() = epochs;
        Ok(())
    }
}

#[cfg(test)]
#[path = "history_tests.rs"]
mod tests;
