//! Reading a state log from its first record to its last.
//!
//! **Invariants:**
//! - All work runs on the disk pool, chunk by chunk, so that other jobs do not wait long.
//! - Corrupt batches are skipped and counted. Later batches are still read.
//!
//! This module deliberately does not interpret the records.

use std::{io, ops::Range, sync::Arc};

use bytes::Bytes;
use odradek_protocol::records::{
    BatchRecords, Batches,
    control::{EndTransactionMarker, Outcome},
};
use odradek_storage::{
    error::ReadError,
    read::{Located, ReadRequest},
};

use super::state_log::StateLog;
use crate::{
    disk::{DiskPool, pool::JobLost},
    replica::{Partition, PartitionError},
};

/// Receives the records of a replay, on a thread of the disk pool.
pub(crate) trait Replay: Send + 'static {
    /// Receives the records of one batch. If `producer` is set, they belong to its open
    /// transaction. Returning `false` ends the replay.
    fn take(&mut self, batch: &BatchRecords, producer: Option<i64>) -> bool;

    /// The transaction of this producer has ended.
    fn end_transaction(&mut self, producer: i64, outcome: Outcome);
}

/// Statistics about a replay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Replayed {
    /// The number of records that were passed on.
    pub(crate) records: u64,
    /// Bytes that were read.
    pub(crate) bytes: u64,
    /// The number of batches that were skipped because they are corrupt.
    pub(crate) broken_batches: u64,
}

/// Why a log could not be replayed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    /// This broker does not lead the partition.
    #[error("the state log is not available on this broker")]
    Partition(#[from] PartitionError),
    /// The batches could not be found.
    #[error("find batches in the state log")]
    Locate(#[from] ReadError),
    /// The file could not be read.
    #[error("read batches from the state log")]
    Read(#[from] io::Error),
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
                let chunk = read_chunk(&reader, next..end, chunk_bytes)?;
                let taken = chunk.give_to(&mut replay);
                Ok::<_, ReplayError>((replay, taken))
            };
            let taken: Taken;
            (replay, taken) = pool.run(job).await??;
            if taken.ended {
                return Err(ReplayError::Ended);
            }
            replayed.records += taken.found.records;
            replayed.bytes += taken.found.bytes;
            replayed.broken_batches += taken.found.broken_batches;
            next = taken.next.unwrap_or(end);
        }
        Ok((replay, replayed))
    }
}

/// Batches as they were read from a segment.
struct Chunk {
    batches: Bytes,
    /// The offset after these batches. `None` if there is nothing more to read.
    next: Option<i64>,
}

/// The result of replaying one chunk.
struct Taken {
    next: Option<i64>,
    found: Replayed,
    ended: bool,
}

/// Reads one chunk from the start of `offsets`, never beyond their end. Blocks the thread.
fn read_chunk(
    partition: &Partition,
    offsets: Range<i64>,
    chunk_bytes: u32,
) -> Result<Chunk, ReplayError> {
    let request = ReadRequest {
        // The log start offset may have advanced meanwhile.
        offset: offsets.start.max(partition.log_start()),
        upper_offset: offsets.end,
        max_bytes: chunk_bytes,
        at_least_one: true,
    };
    let Located::Slice(slice) = partition.view().locate_on_disk(&request)? else {
        // Compaction may have left nothing up to the end.
        return Ok(Chunk {
            batches: Bytes::new(),
            next: None,
        });
    };
    let mut batches = vec![0; slice.len as usize];
    slice.file.read_exact_at(&mut batches, slice.position)?;
    Ok(Chunk {
        batches: batches.into(),
        next: slice.end_offset,
    })
}

impl Chunk {
    fn give_to(self, replay: &mut impl Replay) -> Taken {
        let mut taken = Taken {
            next: self.next,
            found: Replayed {
                bytes: self.batches.len() as u64,
                ..Replayed::default()
            },
            ended: false,
        };
        for batch in Batches::new(self.batches) {
            // Bytes that cannot be parsed as a batch end the chunk. The replay continues with the
            // next chunk.
            let Ok(batch) = batch else {
                taken.found.broken_batches += 1;
                break;
            };
            let header = batch.header();
            match BatchRecords::read(&batch) {
                Ok(records) if batch.verify_crc().is_ok() => {
                    if header.attributes.is_control() {
                        if let Some(outcome) = outcome(&records) {
                            replay.end_transaction(header.producer_id, outcome);
                        }
                        continue;
                    }
                    let is_staged = header.attributes.is_transactional();
                    let producer = is_staged.then_some(header.producer_id);
                    taken.found.records += u64::from(header.record_count.unsigned_abs());
                    taken.ended = taken.ended || !replay.take(&records, producer);
                }
                _ => taken.found.broken_batches += 1,
            }
        }
        taken
    }
}

/// The outcome in a control batch, if it is a transaction marker.
fn outcome(records: &BatchRecords) -> Option<Outcome> {
    let marker = EndTransactionMarker::parse(&records.iter().next()?.ok()?)?;
    Some(marker.outcome)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::records::{BatchBuilder, batch::CRC_COVERS_FROM};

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

        fn end_transaction(&mut self, producer: i64, outcome: Outcome) {
            self.0.push(format!("{producer}: {outcome:?}").into_bytes());
        }
    }

    fn batch(key: &str) -> Vec<u8> {
        let batch = BatchBuilder::new().record(1, Some(key.as_bytes()), None);
        batch.build().to_bytes().to_vec()
    }

    fn give(batches: &[Vec<u8>]) -> (Vec<Vec<u8>>, Replayed) {
        let chunk = Chunk {
            batches: batches.concat().into(),
            next: Some(7),
        };
        let mut keys = Keys::default();
        let taken = chunk.give_to(&mut keys);
        assert_eq!((taken.next, taken.ended), (Some(7), false));
        (keys.0, taken.found)
    }

    #[test]
    fn a_broken_batch_is_left_out_and_does_not_hide_the_next() {
        let mut broken = batch("broken");
        *broken.last_mut().unwrap() ^= 1;
        let mut unreadable = batch("unreadable");
        unreadable[CRC_COVERS_FROM + 1] |= 0x07; // No such codec.
        let (keys, found) = give(&[batch("a"), broken, batch("b")]);
        assert_eq!(keys, [b"a", b"b"]);
        assert_eq!((found.records, found.broken_batches), (2, 1));
        let (keys, found) = give(&[batch("a"), unreadable, batch("b")]);
        assert_eq!((keys.len(), found.broken_batches), (1, 1), "{keys:?}");
    }

    #[test]
    fn transactions_are_told_with_their_ends() {
        let marker = EndTransactionMarker {
            outcome: Outcome::Commit,
            coordinator_epoch: 0,
        };
        let marker = BatchBuilder::end_transaction(1, 0, marker, 1);
        let marker = marker.build().to_bytes().to_vec();
        let staged = BatchBuilder::new().producer(1, 0, 0).transactional();
        let staged = staged.record(1, Some(b"a"), None).build().to_bytes();
        let (keys, found) = give(&[staged.to_vec(), marker, batch("b")]);
        assert_eq!(keys, [&b"staged a"[..], b"1: Commit", b"b"]);
        assert_eq!((found.records, found.broken_batches), (2, 0));
    }
}
