//! Decides whether compaction keeps, rewrites or drops a batch. Does no I/O.
//!
//! A record stays if the offset map has no later record with its key. A tombstone stays until the
//! delete horizon, which is stored in its batch at the first cleaning (KIP-534). A batch that loses
//! all its records is dropped, unless its header is needed: it is the last batch of its producer,
//! ends the segment, or begins a leader epoch.
//!
//! All records here are below the last stable offset, so their transactions have ended. Records of
//! an aborted transaction are dropped, and do not supersede earlier records. Records of a committed
//! one are treated like any others. A transaction's marker stays as long as any of its records, and
//! then until its own delete horizon.
//!
//! To remove a tombstone or a marker after its delete horizon is to *purge* it.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::Range,
};

use odradek_protocol::records::{
    BatchHeader, BatchRecords, BatchRewriter, Record, RecordBatch,
    compression::decompress::DecompressError, encoding::MalformedRecord, rewrite::without_records,
};

use super::offset_map::OffsetMap;

/// The state of one compaction pass over a log.
#[derive(Debug)]
pub(super) struct Filter<'a> {
    /// The last offset of each key below `mapped_to`.
    pub(super) last_offsets: &'a OffsetMap,
    /// Batches from this offset on are kept unchanged.
    pub(super) mapped_to: i64,
    /// The last offset of the last batch of each producer that is remembered.
    pub(super) producers: HashMap<i64, i64>,
    /// The time now, in ms since the Unix epoch. `None` if the clock is not trusted.
    pub(super) now_ms: Option<i64>,
    /// How long a tombstone stays after it was first cleaned, in ms.
    pub(super) delete_retention_ms: u64,
    /// A batch that expands to more fails the pass.
    pub(super) decompressed_bytes_max: u64,
    /// Producers with a transaction that has kept records, and whose marker was not read yet.
    pub(super) open_transactions: HashSet<i64>,
    /// Producers with a transaction that had records before this pass, and whose marker was not
    /// read yet.
    pub(super) with_records: HashSet<i64>,
    /// Nothing at or above this offset is purged.
    pub(super) purgeable_below: i64,
    /// The offset after the last batch that has lost a record by a purge.
    pub(super) purged_to: Option<i64>,
    pub(super) aborted: &'a Aborted,
    /// Offsets of the dropped markers, ascending.
    pub(super) markers_dropped: Vec<i64>,
    /// The leader epoch of the previous batch. Starts at 0: the start of epoch 0 need not be kept.
    pub(super) leader_epoch: i32,
}

/// The transactions that were aborted: from the first record to the marker, by producer.
#[derive(Debug, Default)]
pub(super) struct Aborted(pub(super) BTreeMap<i64, Vec<Range<i64>>>);

impl Aborted {
    /// Whether a batch belongs to an aborted transaction.
    fn holds(&self, header: &BatchHeader) -> bool {
        let offset = header.base_offset;
        header.attributes.is_transactional()
            && self.0.get(&header.producer_id).is_some_and(|transactions| {
                let after = transactions.partition_point(|it| it.end <= offset);
                let transaction = transactions.get(after);
                transaction.is_some_and(|transaction| transaction.contains(&offset))
            })
    }
}

/// The decision about one batch.
#[derive(Debug)]
pub(super) enum BatchAction {
    /// Keep the batch, byte for byte.
    Keep,
    /// Replace the batch with this one.
    Replace(RecordBatch),
    /// Drop the batch.
    Drop,
}

/// Why the records of a batch cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum UnreadableRecords {
    /// They cannot be decompressed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// A record is malformed.
    #[error(transparent)]
    Malformed(#[from] MalformedRecord),
}

/// The result of a first pass over the records of a batch.
#[derive(Debug, Default)]
struct Census {
    kept: i32,
    kept_tombstones: bool,
    purges: bool,
}

impl Filter<'_> {
    /// Decides about the next batch of the log. `ends_segment` is true if it is the last batch of
    /// the output segment.
    pub(super) fn apply(
        &mut self,
        batch: &RecordBatch,
        ends_segment: bool,
    ) -> Result<BatchAction, UnreadableRecords> {
        let header = batch.header();
        if self.mapped_to <= header.base_offset {
            return Ok(BatchAction::Keep);
        }
        // A follower learns from the batches where each epoch begins (KIP-101).
        let begins_epoch = self.leader_epoch < header.partition_leader_epoch;
        self.leader_epoch = header.partition_leader_epoch.max(0);
        let is_boundary = ends_segment || begins_epoch;
        if header.attributes.is_control() {
            return self.apply_to_marker(batch, is_boundary);
        }
        if header.attributes.is_transactional() && header.record_count != 0 {
            self.with_records.insert(header.producer_id);
        }
        if self.aborted.holds(header) {
            return Ok(self.without_records(header, is_boundary));
        }
        let records = BatchRecords::read_within(batch, self.decompressed_bytes_max)?;
        let census = self.count(&records, header)?;
        if census.purges {
            self.purged_to = Some(header.next_offset());
        }
        if census.kept == 0 {
            return Ok(self.without_records(header, is_boundary));
        }
        if header.attributes.is_transactional() {
            self.open_transactions.insert(header.producer_id);
        }
        let horizon = self.new_horizon(header).filter(|_| census.kept_tombstones);
        if census.kept == header.record_count && horizon.is_none() {
            return Ok(BatchAction::Keep);
        }
        self.rewrite(header, &records, horizon)
    }

    /// A marker is dropped only when no record of its transaction is left, and only after the
    /// delete horizon. So a consumer in the middle of the transaction still sees the marker.
    fn apply_to_marker(
        &mut self,
        batch: &RecordBatch,
        is_boundary: bool,
    ) -> Result<BatchAction, UnreadableRecords> {
        let header = batch.header();
        // A copied marker can be past its horizon while this log still has the records. The next
        // pass drops it: after a crash in this pass, aborted records could look committed.
        let had_records = self.with_records.remove(&header.producer_id);
        if self.open_transactions.remove(&header.producer_id) {
            return Ok(BatchAction::Keep);
        }
        let purges = header.record_count != 0 && !had_records && self.may_purge(header);
        if purges {
            self.purged_to = Some(header.next_offset());
        }
        if header.record_count == 0 || purges {
            self.markers_dropped.push(header.base_offset);
            return Ok(self.without_records(header, is_boundary));
        }
        let Some(horizon) = self.new_horizon(header) else {
            return Ok(BatchAction::Keep);
        };
        let mut rewriter = BatchRewriter::with_delete_horizon(header, horizon);
        for record in &BatchRecords::read(batch)? {
            if rewriter.push(&record?).is_err() {
                return Ok(BatchAction::Keep);
            }
        }
        Ok(BatchAction::Replace(rewriter.build()))
    }

    fn count(
        &self,
        records: &BatchRecords,
        header: &BatchHeader,
    ) -> Result<Census, UnreadableRecords> {
        let mut census = Census::default();
        for record in records {
            let record = record?;
            if self.stays(&record, header) {
                census.kept += 1;
                census.kept_tombstones |= record.value.is_none();
            } else {
                census.purges |= self.is_last(&record);
            }
        }
        Ok(census)
    }

    fn stays(&self, record: &Record<'_>, header: &BatchHeader) -> bool {
        self.is_last(record) && (record.value.is_some() || !self.may_purge(header))
    }

    /// A record without a key is dropped. It was written before the topic became compacted.
    fn is_last(&self, record: &Record<'_>) -> bool {
        record.key.is_some_and(|key| {
            let last_offset = self.last_offsets.get(key);
            last_offset.is_none_or(|last_offset| last_offset <= record.offset)
        })
    }

    fn may_purge(&self, header: &BatchHeader) -> bool {
        header.next_offset() <= self.purgeable_below && self.is_past_horizon(header)
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        header.attributes.has_delete_horizon()
            && self
                .now_ms
                .is_some_and(|now_ms| header.base_timestamp <= now_ms)
    }

    /// `None` if the batch has a delete horizon already, or if the time is unknown.
    fn new_horizon(&self, header: &BatchHeader) -> Option<i64> {
        let now_ms = self
            .now_ms
            .filter(|_| !header.attributes.has_delete_horizon())?;
        Some(now_ms.saturating_add_unsigned(self.delete_retention_ms))
    }

    fn rewrite(
        &self,
        header: &BatchHeader,
        records: &BatchRecords,
        horizon: Option<i64>,
    ) -> Result<BatchAction, UnreadableRecords> {
        let mut rewriter = if let Some(horizon) = horizon {
            BatchRewriter::with_delete_horizon(header, horizon)
        } else {
            BatchRewriter::new(header)
        };
        for record in records {
            let record = record?;
            if self.stays(&record, header) && rewriter.push(&record).is_err() {
                // A timestamp is too far from the horizon. Rewrite without a horizon, so that the
                // timestamp deltas stay as they were. The tombstones then stay for ever, which
                // costs space.
                return self.rewrite(header, records, None);
            }
        }
        Ok(BatchAction::Replace(rewriter.build()))
    }

    /// `is_boundary`: the batch ends a segment or begins a leader epoch.
    fn without_records(&self, header: &BatchHeader, is_boundary: bool) -> BatchAction {
        let is_last_of_producer = header.has_producer_id()
            && self.producers.get(&header.producer_id) == Some(&header.last_offset());
        if !is_boundary && !is_last_of_producer {
            BatchAction::Drop
        } else if header.record_count == 0 {
            BatchAction::Keep
        } else {
            BatchAction::Replace(without_records(header))
        }
    }
}

/// Notes the last offset of each key in a batch, from `dirty_from` on.
pub(super) fn map_keys(
    batch: &RecordBatch,
    dirty_from: i64,
    aborted: &Aborted,
    decompressed_bytes_max: u64,
    map: &mut OffsetMap,
) -> Result<(), UnreadableRecords> {
    let header = batch.header();
    if header.attributes.is_control() || aborted.holds(header) {
        return Ok(());
    }
    for record in &BatchRecords::read_within(batch, decompressed_bytes_max)? {
        let record = record?;
        if let Some(key) = record.key
            && dirty_from <= record.offset
        {
            map.put(key, record.offset);
        }
    }
    Ok(())
}

#[cfg(test)]
#[path = "filter_tests.rs"]
mod tests;
