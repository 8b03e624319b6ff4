//! Reads committed batches from the local log for an upload, and verifies each of them, so that
//! corruption on the disk never reaches the bucket. The read also fails if retention or compaction
//! has meanwhile removed something that the upload needs.

use std::{ops::Range, sync::Arc};

use odradek_protocol::records::RecordBatch;
use odradek_storage::{purge_point::PurgePoint, read::LogView};

use crate::{replica::Partition, tier::problems::TierError};

/// Reads batches from the start of `offsets`, until they have `bytes_max` or reach its end. Blocks.
///
/// A copy in the bucket may be extended only if compaction has removed no tombstone or transaction
/// marker that the copy lacks. The *purge point* is the offset below which it may have.
/// `copied_from` is the purge point of the log from which the whole copy is being made, if any.
pub(super) fn read(
    partition: &Arc<Partition>,
    offsets: Range<i64>,
    bytes_max: usize,
    copied_from: Option<PurgePoint>,
) -> Result<Vec<RecordBatch>, TierError> {
    let view = partition.view();
    let end = offsets.end.min(partition.sound_end());
    let mut batches = Vec::new();
    let mut bytes = 0;
    let mut next = offsets.start;
    while next < end && bytes < bytes_max {
        let chunk = view.read_verified(&(next..end), bytes_max - bytes);
        let mut chunk = chunk.inspect_err(|_| partition.scrub().examine(next))?;
        // After a gap, the next batch may be above the range.
        chunk
            .batches
            .retain(|batch| batch.header().next_offset() <= end);
        bytes += chunk
            .batches
            .iter()
            .map(|it| it.header().total_len())
            .sum::<usize>();
        batches.append(&mut chunk.batches);
        if let Some(damaged) = chunk.damaged {
            partition.scrub().examine(damaged.start);
            if batches.is_empty() {
                return Err(TierError::Damaged(
                    partition.identity().to_string(),
                    damaged.start,
                ));
            }
            break;
        }
        next = chunk.next_offset.max(next + 1);
    }
    check_nothing_removed(view, offsets.start, copied_from)?;
    Ok(batches)
}

/// Fails if retention or compaction may have taken something that a copy from `start` on needs.
/// Call this after the read.
pub(super) fn check_nothing_removed(
    view: &LogView,
    start: i64,
    copied_from: Option<PurgePoint>,
) -> Result<(), TierError> {
    let purge_point = view.purge_point();
    let is_whole = purge_point.offset <= start || copied_from == Some(purge_point);
    if start < view.local_start().0 || !is_whole {
        return Err(TierError::Outdated);
    }
    Ok(())
}
