//! Finds offsets by timestamp, for `ListOffsets`.

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch, Offset,
    records::{BatchError, RecordBatch, find_record},
};

use crate::{
    error::ReadError,
    index::time::TimeEntry,
    read::LogView,
    scan::BatchAt,
    segment::Segment,
    verify::{CheckedWalk, check_no_hole},
};

/// The queries of `ListOffsets`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampQuery {
    /// -2: the log's start.
    Earliest,
    /// -1: the log's end. The caller bounds it by high watermark or last stable offset.
    Latest,
    /// -3: the first record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// -4: the first offset on local disks (KIP-405).
    EarliestLocal,
    /// The first record whose timestamp is at least this, in ms.
    AtOrAfter(i64),
}

/// An offset found by timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampOffset {
    /// The record's offset.
    pub offset: i64,
    /// The record's timestamp in ms; -1 if the query was not about a time.
    pub timestamp: i64,
    /// The leader epoch in which it was written, if known.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The timestamp in the result of a query that is not about a time.
const NO_TIMESTAMP: i64 = -1;

impl LogView {
    /// Answers `ListOffsets`; `None` if no record matches. Searches only this disk. Blocks.
    pub fn offset_for_timestamp(
        &self,
        query: TimestampQuery,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        match query {
            TimestampQuery::Earliest => Ok(Some(self.plain_offset(self.log_start_offset()))),
            TimestampQuery::EarliestLocal => Ok(Some(self.plain_offset(self.state.local_start()))),
            TimestampQuery::Latest => Ok(Some(TimestampOffset {
                offset: self.log_end_offset(),
                timestamp: NO_TIMESTAMP,
                leader_epoch: self.latest_epoch(),
            })),
            TimestampQuery::MaxTimestamp => self.max_timestamp_below(i64::MAX),
            TimestampQuery::AtOrAfter(timestamp) => self.first_at_or_after(timestamp),
        }
    }

    /// The answer to a query that is not about a time.
    pub fn plain_offset(&self, offset: i64) -> TimestampOffset {
        let leader_epoch = self.state.epochs.read().epoch_for_offset(offset);
        TimestampOffset {
            offset,
            timestamp: NO_TIMESTAMP,
            leader_epoch,
        }
    }

    /// The first record with the largest timestamp below `end`. Searches only this disk. Blocks.
    pub fn max_timestamp_below(&self, end: i64) -> Result<Option<TimestampOffset>, ReadError> {
        let segments = self.state.segments();
        let mut newest = (segments.first(), largest_below(segments.first(), end)?);
        for segment in segments
            .iter()
            .skip(1)
            .take_while(|it| it.base_offset() < end)
        {
            let largest = largest_below(segment, end)?;
            if newest.1.timestamp < largest.timestamp {
                newest = (segment, largest);
            }
        }
        let (segment, largest) = newest;
        first_record(
            segment,
            largest.last_offset,
            largest.timestamp,
            Offset(segment.base_offset()),
        )
        .map(|found| found.filter(|it| it.offset < end))
    }

    fn first_at_or_after(&self, timestamp: i64) -> Result<Option<TimestampOffset>, ReadError> {
        let log_start_offset = self.state.local_start();
        let segments = self.state.segments();
        for segment in segments.iter().skip(segments.count_older_than(timestamp)?) {
            if segment.largest_timestamp()?.timestamp < timestamp {
                continue;
            }
            let before = segment.time_index.below(timestamp)?;
            let from_offset = before.map_or(log_start_offset, |entry| {
                log_start_offset.max(entry.last_offset)
            });
            let found = first_record(segment, from_offset, timestamp, Offset(log_start_offset))?;
            // This segment's matching record may be below the log start offset.
            if let Some(first) = found {
                if first.offset == segment.base_offset() && log_start_offset < first.offset {
                    // A lost record before this segment may match too.
                    let before = self.segments_with(&(first.offset - 1..first.offset));
                    if let Some(Err(error @ ReadError::Missing { .. })) =
                        before.first().map(|it| check_no_hole(it))
                    {
                        return Err(error);
                    }
                }
                return Ok(found);
            }
        }
        Ok(None)
    }
}

/// The largest timestamp of the batches of `segment` that end below `end`.
fn largest_below(segment: &Segment, end: i64) -> Result<TimeEntry, ReadError> {
    let of_all = segment.largest_timestamp()?;
    if of_all.last_offset < end {
        return Ok(of_all);
    }
    let none = TimeEntry {
        timestamp: NO_TIMESTAMP,
        last_offset: segment.base_offset(),
    };
    let mut largest = segment.time_index.below_offset(end)?.unwrap_or(none);
    let mut walk = segment.walk_to(largest.last_offset)?;
    while let Some(batch) = walk
        .next_batch()?
        .filter(|it| it.header.last_offset() < end)
    {
        if largest.timestamp < batch.max_timestamp() {
            largest = TimeEntry {
                timestamp: batch.max_timestamp(),
                last_offset: batch.header.last_offset(),
            };
        }
    }
    Ok(largest)
}

/// The first record that is at or above `offset_min` and whose timestamp is at least `timestamp`.
/// The time index says that no batch below `from` has one.
///
/// A corrupt batch may have that record, so the search ends there. The fetch starts its repair.
fn first_record(
    segment: &Segment,
    from: i64,
    timestamp: i64,
    offset_min: Offset,
) -> Result<Option<TimestampOffset>, ReadError> {
    let mut walk = segment.walk_to(from)?;
    // Deleted records may be corrupt.
    if segment.base_offset() < offset_min.0
        && let Ok(Some(kept)) = CheckedWalk::headers(segment, offset_min.0)?.seek(offset_min.0)
        && walk.position() < kept.position
        && kept.header.base_offset <= offset_min.0
    {
        walk.move_to(kept.position);
    }
    while let Some(at) = walk.next_batch()? {
        let header = &at.header;
        if header.last_offset() < offset_min.0 {
            continue;
        }
        if from <= header.last_offset() && !walk.has_right_crc(&at)? {
            return Ok(Some(TimestampOffset {
                offset: header.base_offset.max(offset_min.0),
                timestamp,
                leader_epoch: LeaderEpoch::from_wire(header.partition_leader_epoch),
            }));
        }
        if header.max_timestamp < timestamp {
            continue;
        }
        let found = record_in(&read_batch(segment, &at)?, timestamp, offset_min);
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

/// The first record of a batch that is at or above `offset_min` and whose timestamp is at least
/// `timestamp`. Unreadable records are skipped: the batch was complete when it was appended, and a
/// timestamp query must not fail the partition.
pub fn record_in(
    batch: &RecordBatch,
    timestamp: i64,
    offset_min: Offset,
) -> Option<TimestampOffset> {
    let is_wanted = |offset, time| timestamp <= time && offset_min.0 <= offset;
    find_record(batch, is_wanted).map(|(offset, timestamp)| TimestampOffset {
        offset,
        timestamp,
        leader_epoch: LeaderEpoch::from_wire(batch.header().partition_leader_epoch),
    })
}

/// Reads a whole batch into memory.
pub(crate) fn read_batch(segment: &Segment, batch: &BatchAt) -> Result<RecordBatch, ReadError> {
    let mut bytes = vec![0; batch.header.total_len()];
    let position = u64::from(batch.position);
    segment
        .handle()?
        .read_exact_at(&mut bytes, position)
        .map_err(|source| segment.error("read", source))?;
    RecordBatch::parse(&Bytes::from(bytes)).map_err(|source: BatchError| ReadError::Corrupt {
        path: segment.log().path(),
        position,
        source,
    })
}
