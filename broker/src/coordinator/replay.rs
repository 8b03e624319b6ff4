//! Reading a state log from its first record to its last.
//!
//! **Invariants:**
//! - All work runs on the disk pool, chunk by chunk, so that other jobs do not wait long.
//! - Every batch is verified. Corrupt records are skipped only if no replica has them.
//!
//! This module deliberately does not interpret the records.

use std::{ops::Range, sync::Arc};

use odradek_protocol::records::{
    BatchRecords, RecordBatch,
    control::{EndTransactionMarker, TransactionOutcome},
};
use odradek_storage::error::ReadError;

use super::state_log::StateLog;
use crate::{
    disk::{DiskPool, pool::JobLost},
    replica::{Partition, PartitionError, RepairOutcome},
};

/// Receives the records of a replay, on a thread of the disk pool.
pub(crate) trait Replay: Send + 'static {
    /// Receives the records of one batch. If `producer` is set, they belong to its open
    /// transaction. Returning `false` ends the replay.
    fn take(&mut self, batch: &BatchRecords, producer: Option<i64>) -> bool;

    /// The transaction of this producer has ended.
    fn end_transaction(&mut self, producer: i64, outcome: TransactionOutcome);
}

/// Statistics about a replay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Replayed {
    /// The number of records that were passed on.
    pub(crate) records: u64,
    /// Bytes that were read.
    pub(crate) bytes: u64,
    /// The number of batches that were skipped because no replica can read them.
    pub(crate) broken_batches: u64,
}

/// Why a log could not be replayed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    /// This broker does not lead the partition.
    #[error("the state log is not available on this broker")]
    Partition(#[from] PartitionError),
    /// The file could not be read.
    #[error("read batches from the state log")]
    Read(#[from] ReadError),
    /// Records are corrupt, and another replica or the bucket may have them.
    #[error(
        "the records at offset {0} are corrupt, and another replica or the bucket may have them"
    )]
    Damaged(i64),
    /// The broker is stopping, or a job panicked.
    #[error(transparent)]
    Lost(#[from] JobLost),
    /// The receiver of the records ended the replay.
    #[error("the replay was ended early")]
    Ended,
}

impl StateLog {
    /// Passes every record to `replay`, from the log start to the log end at the time of the call.
    ///
    /// Reads up to `chunk_bytes` at once, or one larger batch. If the future is dropped, the replay
    /// ends after the current chunk.
    pub(crate) async fn replay<R: Replay>(
        &self,
        mut replay: R,
        pool: &DiskPool,
        chunk_bytes: u32,
    ) -> Result<(R, Replayed), ReplayError> {
        let partition = self.led_partition()?;
        let end = partition.view().log_end_offset();
        let mut next = partition.log_start();
        let mut replayed = Replayed::default();
        while next < end {
            let reader = Arc::clone(&partition);
            let job = move || {
                let next = read_chunk(&reader, next..end, chunk_bytes, &mut replay, &mut replayed)?;
                Ok::<_, ReplayError>((replay, replayed, next))
            };
            (replay, replayed, next) = pool.read(true, job).await??;
        }
        Ok((replay, replayed))
    }
}

/// Passes one chunk from the start of `offsets` to `replay`. Returns the offset of the next chunk.
/// Blocks the thread.
fn read_chunk(
    partition: &Arc<Partition>,
    offsets: Range<i64>,
    chunk_bytes: u32,
    replay: &mut impl Replay,
    replayed: &mut Replayed,
) -> Result<i64, ReplayError> {
    if partition.scrub().awaits_start() {
        return Err(ReplayError::Damaged(offsets.start));
    }
    // The log start offset may have advanced meanwhile.
    let offsets = offsets.start.max(partition.log_start())..offsets.end;
    let chunk = (partition.view())
        .read_verified(&offsets, chunk_bytes as usize)
        .inspect_err(|_| partition.scrub().examine(offsets.start))?;
    for batch in &chunk.batches {
        give(batch, replay, replayed)?;
    }
    if let Some(damaged) = chunk.damaged {
        match partition.scrub().settle_damage(&damaged) {
            RepairOutcome::Restored => return Ok(damaged.start),
            RepairOutcome::Elsewhere => return Err(ReplayError::Damaged(damaged.start)),
            RepairOutcome::Lost => replayed.broken_batches += 1,
        }
    }
    Ok(chunk.next_offset)
}

fn give(
    batch: &RecordBatch,
    replay: &mut impl Replay,
    replayed: &mut Replayed,
) -> Result<(), ReplayError> {
    let header = batch.header();
    replayed.bytes += header.total_len() as u64;
    // The checksum is right, so every replica has the same bytes.
    let Ok(records) = BatchRecords::read(batch) else {
        replayed.broken_batches += 1;
        return Ok(());
    };
    if header.attributes.is_control() {
        if let Some(outcome) = outcome(&records) {
            replay.end_transaction(header.producer_id, outcome);
        }
        return Ok(());
    }
    let is_staged = header.attributes.is_transactional();
    replayed.records += u64::from(header.record_count.unsigned_abs());
    let goes_on = replay.take(&records, is_staged.then_some(header.producer_id));
    goes_on.then_some(()).ok_or(ReplayError::Ended)
}

/// The outcome in a control batch, if it is a transaction marker.
fn outcome(records: &BatchRecords) -> Option<TransactionOutcome> {
    let marker = EndTransactionMarker::parse(&records.iter().next()?.ok()?)?;
    Some(marker.outcome)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::records::BatchBuilder;

    use super::*;

    /// Collects the record keys, and the producer of each transaction marker.
    #[derive(Default)]
    struct Keys(Vec<Vec<u8>>);

    impl Replay for Keys {
        fn take(&mut self, batch: &BatchRecords, producer: Option<i64>) -> bool {
            let staged = if producer.is_some() { "staged " } else { "" };
            for record in batch {
                let key = record.unwrap().key.unwrap().to_vec();
                self.0.push([staged.as_bytes(), &key].concat());
            }
            true
        }

        fn end_transaction(&mut self, producer: i64, outcome: TransactionOutcome) {
            self.0.push(format!("{producer}: {outcome:?}").into_bytes());
        }
    }

    #[test]
    fn transactions_are_told_with_their_ends() {
        let marker = EndTransactionMarker {
            outcome: TransactionOutcome::Commit,
            coordinator_epoch: 0,
        };
        let marker = BatchBuilder::end_transaction(1, 0, marker, 1);
        let staged = BatchBuilder::new().producer(1, 0, 0).transactional();
        let staged = staged.record(1, Some(b"a"), None);
        let plain = BatchBuilder::new().record(1, Some(b"b"), None);
        let mut keys = Keys::default();
        let mut found = Replayed::default();
        for batch in [staged, marker, plain] {
            give(&batch.build(), &mut keys, &mut found).unwrap();
        }
        assert_eq!(keys.0, [&b"staged a"[..], b"1: Commit", b"b"]);
        assert_eq!((found.records, found.broken_batches), (2, 0));
    }
}
