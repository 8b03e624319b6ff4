//! Compares a batch of a mirror partition with the source cluster's batch at the same offset. The
//! fetcher checks its last batch in this way before it continues after an interruption.
//!
//! Leader epochs alone miss some divergences. A source that is restored from a disk snapshot can
//! reuse an epoch. Its log then differs from ours, although all epochs and offsets agree.

use std::sync::Arc;

use odradek_protocol::{ErrorCode, records::BatchHeader};

use super::{
    attempt::Attempt,
    problem::Problem,
    reader::{Isolation, Reader},
    rules::records_of,
    second_read::read_chunk,
};

/// The result of comparing the batches of both clusters at one offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    Different,
    /// One side no longer has the batch, or has compacted it.
    Unknown,
}

/// Compares our batch at `offset`, or the next one, with the source's.
pub(super) async fn compare(
    attempt: &Attempt,
    reader: &Reader<'_>,
    offset: i64,
) -> Result<Comparison, Problem> {
    let partition = Arc::clone(&attempt.copy.partition);
    let end = attempt.position.end;
    let read = move || BatchHeader::parse(&read_chunk(&partition, offset, end).ok()?.records).ok();
    let Ok(Some(ours)) = reader.context.local.disk.run(read).await else {
        return Ok(Comparison::Unknown);
    };
    match reader
        .fetch(ours.last_offset(), 1, Isolation::Uncommitted)
        .await
    {
        Ok(data) => Ok(match BatchHeader::parse(&records_of(&data)) {
            Ok(theirs) if ours == theirs => Comparison::Equal,
            Ok(theirs) if conflict(&ours, &theirs) => Comparison::Different,
            _ => Comparison::Unknown,
        }),
        Err(Problem::Refused(
            ErrorCode::OffsetOutOfRange | ErrorCode::CorruptMessage | ErrorCode::KafkaStorageError,
        )) => Ok(Comparison::Unknown),
        Err(problem) => Err(problem),
    }
}

/// Whether two batches provably have different records. A different CRC is not enough: compaction
/// changes it even for a batch that keeps all its records.
fn conflict(ours: &BatchHeader, theirs: &BatchHeader) -> bool {
    let is_whole = |it: &BatchHeader| it.last_offset_delta.checked_add(1) == Some(it.record_count);
    let identity = |it: &BatchHeader| {
        (
            it.record_count,
            it.max_timestamp,
            it.producer_id,
            it.base_sequence,
        )
    };
    // For different epochs, the next fetch finds the exact offset.
    ours.partition_leader_epoch == theirs.partition_leader_epoch
        && is_whole(ours)
        && is_whole(theirs)
        && (theirs.base_offset..theirs.next_offset()).contains(&ours.last_offset())
        && ours.crc != theirs.crc
        && identity(ours) != identity(theirs)
}
