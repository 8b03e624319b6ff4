//! Takes the records of one partition out of a response, one by one. Pure.
//!
//! **Invariants:**
//! - Records below the position are skipped, because a broker sends whole batches.
//! - Control records are skipped, and with `read_committed` also records of aborted transactions.
//! - The position moves past skipped records, and past offsets that compaction has removed.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use odradek_protocol::{
    messages::fetch::AbortedTransaction,
    records::{
        BatchError, BatchRecords, Batches, RecordBatch,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};

use super::record::ConsumerRecord;
use crate::{LeaderEpoch, TopicPartition, error::Error};

/// The position of the next record to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: i64,
    /// The leader epoch of the record before it, if that is known.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
}

/// Fetched records that polls have not returned yet.
#[derive(Debug)]
pub(crate) struct Chunk {
    place: TopicPartition,
    /// The next offset that is wanted.
    position: i64,
    batches: Batches,
    /// The remaining records of the current batch.
    ready: VecDeque<ConsumerRecord>,
    /// The position after the current batch. It applies once `ready` is empty.
    batch_end: i64,
    /// The leader epoch of the batch that is being read.
    leader_epoch: Option<LeaderEpoch>,
    check_crcs: bool,
    /// Aborted transactions, sorted by first offset.
    aborted: VecDeque<AbortedTransaction>,
    /// Producers in the middle of a transaction that was aborted.
    aborting: BTreeSet<i64>,
}

impl Chunk {
    /// The records of a response, from `position` on. `aborted` is empty except with
    /// `read_committed`.
    pub(crate) fn new(
        place: TopicPartition,
        position: i64,
        records: Bytes,
        mut aborted: Vec<AbortedTransaction>,
        check_crcs: bool,
    ) -> Self {
        aborted.sort_by_key(|transaction| transaction.first_offset);
        Self {
            place,
            position,
            batches: Batches::new(records),
            ready: VecDeque::new(),
            batch_end: position,
            leader_epoch: None,
            check_crcs,
            aborted: aborted.into(),
            aborting: BTreeSet::new(),
        }
    }

    /// The position after all records that were returned or skipped.
    pub(crate) const fn reached(&self) -> Position {
        Position {
            offset: self.position,
            leader_epoch: self.leader_epoch,
        }
    }

    /// The next record for the application. After an error no more records follow, and the position
    /// stays at the unreadable data.
    pub(crate) fn next(&mut self) -> Option<Result<ConsumerRecord, Error>> {
        loop {
            if let Some(record) = self.ready.pop_front() {
                self.position = record.offset + 1;
                return Some(Ok(record));
            }
            self.position = self.position.max(self.batch_end);
            match self.batches.next()? {
                Ok(batch) => {
                    if let Err(reason) = self.open(&batch) {
                        self.batches = Batches::new(Bytes::new());
                        return Some(Err(self.unreadable(reason)));
                    }
                }
                // The response ends in the middle of a batch. The next response will contain it.
                Err(BatchError::Incomplete { .. }) => return None,
                Err(error) => return Some(Err(self.unreadable(error.to_string()))),
            }
        }
    }

    fn unreadable(&self, reason: String) -> Error {
        Error::Unreadable {
            topic: Arc::clone(&self.place.topic),
            partition: self.place.partition,
            offset: self.position,
            reason,
        }
    }

    /// Reads a batch, and queues its visible records in `ready`.
    fn open(&mut self, batch: &RecordBatch) -> Result<(), String> {
        let header = batch.header();
        if header.next_offset() <= self.position {
            return Ok(());
        }
        if self.check_crcs {
            batch.verify_crc().map_err(|error| error.to_string())?;
        }
        self.batch_end = header.next_offset();
        self.leader_epoch = LeaderEpoch::from_wire(header.partition_leader_epoch);
        self.begin_aborted(header.last_offset());
        let records = BatchRecords::read(batch).map_err(|error| error.to_string())?;
        if header.attributes.is_control() {
            self.end_transactions(&records, header.producer_id);
            return Ok(());
        }
        if header.attributes.is_transactional() && self.aborting.contains(&header.producer_id) {
            return Ok(());
        }
        for record in &records {
            let record = record.map_err(|error| error.to_string())?;
            if record.offset < self.position {
                continue;
            }
            let share = |field: &[u8]| records.share(field);
            self.ready.push_back(ConsumerRecord {
                topic: Arc::clone(&self.place.topic),
                partition: self.place.partition,
                offset: record.offset,
                leader_epoch: self.leader_epoch,
                timestamp_ms: record.timestamp,
                timestamp_type: header.attributes.timestamp_type(),
                key: record.key.map(share),
                value: record.value.map(share),
                headers: record
                    .headers
                    .map(|(key, value)| (share(key), value.map(share)))
                    .collect(),
            });
        }
        Ok(())
    }

    /// Moves the transactions that have begun by `last_offset` to `aborting`.
    fn begin_aborted(&mut self, last_offset: i64) {
        while let Some(transaction) = self
            .aborted
            .pop_front_if(|transaction| transaction.first_offset <= last_offset)
        {
            self.aborting.insert(transaction.producer_id);
        }
    }

    /// A marker ends its producer's transaction.
    fn end_transactions(&mut self, records: &BatchRecords, producer_id: i64) {
        let markers = records.iter().flatten();
        let mut markers = markers.filter_map(|record| EndTransactionMarker::parse(&record));
        if markers.any(|marker| marker.outcome == TransactionOutcome::Abort) {
            self.aborting.remove(&producer_id);
        }
    }
}

#[cfg(test)]
#[path = "chunk_tests.rs"]
mod tests;
