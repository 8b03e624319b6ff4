//! The read side of a log: where records are, as ranges of files.
//!
//! Reads return file ranges, not bytes, so a slice goes to a socket without passing through the
//! process. [`LogView::locate`] uses only memory and may run on any thread. If memory is not
//! enough, the caller runs [`LogView::locate_on_disk`] on a thread that may block. Neither waits
//! for the writer. The caller decides how far a client may read: up to the high watermark or
//! beyond.

use std::{ops::Range, sync::Arc};

use odradek_protocol::{LeaderEpoch, records::HEADER_LEN};

use crate::{
    disk::DiskFile,
    error::ReadError,
    index::transaction::AbortedTransaction,
    leader_epoch::EpochEnd,
    origin::Origin,
    positions::{BatchStart, Found, Wanted},
    producer_state::ProducerSummary,
    scan::{BatchAt, BatchWalk},
    segment::Segment,
    state::LogState,
    verify::{CheckedWalk, check_no_hole},
};

/// The records to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadRequest {
    /// The first offset wanted. The batch that holds it is returned whole.
    pub offset: i64,
    /// No record at or above this offset is returned. It is the high watermark, the last stable
    /// offset, or `i64::MAX` for a follower. A follower reads up to the log's end. It also gets all
    /// empty batches, because they show where leader epochs begin.
    pub upper_offset: i64,
    /// The most bytes wanted.
    pub max_bytes: u32,
    /// Return the first batch even if it alone is larger than `max_bytes` (KIP-74).
    pub at_least_one: bool,
}

/// Where the records are.
#[derive(Debug)]
pub enum Located {
    /// In this range of a file.
    Slice(LogSlice),
    /// There is nothing to return: the offset is the upper bound, or no batch fits into
    /// `max_bytes`.
    Empty,
    /// The position is not in memory. Call [`LogView::locate_on_disk`] on a thread that may block.
    NeedsDisk,
    /// The offset is below the local log start offset or above the log end.
    OutOfRange,
}

/// Whole batches in one segment's file, as they are sent.
#[derive(Debug, Clone)]
pub struct LogSlice {
    /// The segment's file, kept open by this slice even if it is deleted meanwhile. When
    /// descriptors are short, each read opens the file instead, and fails after a deletion.
    pub file: Arc<dyn DiskFile>,
    /// Where the slice starts in the file, in bytes.
    pub position: u64,
    /// How long it is, in bytes.
    pub len: u32,
    /// Appended so recently that it is surely in the page cache: reading it will not block.
    pub hot: bool,
    /// Base offset of the first batch.
    pub first_offset: i64,
    /// The offset after the last batch, where that is known without reading the file.
    pub end_offset: Option<i64>,
    /// `None` for bytes that are not in a local segment.
    pub origin: Option<Origin>,
}

/// The read side of one log. Cheap to clone; reads never wait for the writer.
#[derive(Debug, Clone)]
pub struct LogView {
    pub(crate) state: Arc<LogState>,
}

impl LogView {
    pub(crate) fn new(state: Arc<LogState>) -> Self {
        Self { state }
    }

    /// The first offset that clients may read, here or in the [remote segments](crate::history).
    pub fn log_start_offset(&self) -> i64 {
        self.state.log_start_offset()
    }

    /// The offset that the next record will get (LEO). In memory: it may not be durable.
    pub fn log_end_offset(&self) -> i64 {
        self.state.log_end_offset()
    }

    /// Everything below is synced to disk.
    pub fn recovery_point(&self) -> i64 {
        self.state.recovery_point()
    }

    /// Whether a flush would move the recovery point. This can be true although every byte is
    /// synced: bytes appended while a sync starts are synced with it, but not counted.
    pub fn has_unflushed(&self) -> bool {
        self.recovery_point() < self.log_end_offset()
    }

    /// Bytes in all segments.
    pub fn size_bytes(&self) -> u64 {
        self.state.segments().size_bytes()
    }

    /// The bytes that a machine crash could lose: the unsynced bytes of all segments.
    pub fn unflushed_bytes(&self) -> u64 {
        if !self.has_unflushed() {
            return 0;
        }
        let segments = self.state.segments();
        segments
            .iter()
            .map(|segment| segment.unsynced_bytes())
            .sum()
    }

    /// The producers that are remembered, in the order of their ids.
    pub fn producers(&self) -> Vec<ProducerSummary> {
        self.state.producers.lock().summaries().collect()
    }

    /// Whether the logs that share this log's file cache keep so many unsynced files open that
    /// they should be flushed now.
    pub fn is_short_of_files(&self) -> bool {
        self.state.context.files.needs_flush()
    }

    /// An estimate of the memory of the producer state, in bytes.
    pub fn producer_bytes(&self) -> usize {
        self.state.producers.lock().memory_bytes()
    }

    /// Marks all producers as idle, each until its next write.
    pub fn mark_producers_idle(&self) {
        self.state.producers.lock().mark_idle();
    }

    /// Whether this producer has an open transaction in that epoch. If so, its next batches need no
    /// confirmation from the transaction coordinator.
    pub fn has_open_transaction(&self, producer_id: i64, epoch: i16) -> bool {
        let producers = self.state.producers.lock();
        producers.has_open_transaction(producer_id, epoch)
    }

    /// The first offset of the oldest transaction that is open, or whose marker is not below
    /// `high_watermark`. Read the high watermark first.
    pub fn first_unstable_offset(&self, high_watermark: i64) -> Option<i64> {
        self.state.first_unstable_offset(high_watermark)
    }

    /// The aborted transactions that a consumer of these offsets must know, in the order of their
    /// markers. Call this after locating the records, because compaction forgets a transaction
    /// before it drops the marker.
    pub fn aborted_transactions(&self, offsets: &Range<i64>) -> Vec<AbortedTransaction> {
        self.state.aborted.read().overlapping(offsets)
    }

    /// Whether `slice` is still a part of the log. Ask this after the
    /// [aborted transactions](Self::aborted_transactions) of its records: retention, compaction and
    /// truncation forget them, while the slice stays readable.
    pub fn holds(&self, slice: &LogSlice) -> bool {
        let end = slice.position + u64::from(slice.len);
        (slice.origin.as_ref())
            .is_some_and(|it| it.is_in(&self.state.segments()) && !it.was_cut_below(end))
    }

    /// The epoch of the last batch, or the one this replica began to lead in.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.state.epochs.read().latest().map(|latest| latest.epoch)
    }

    /// The epoch of the last record; `None` if there is no record.
    pub fn epoch_of_last_record(&self) -> Option<LeaderEpoch> {
        self.epoch_of_last_record_below(self.log_end_offset())
    }

    /// The epoch of the last record below `end`; `None` if there is no record there.
    pub fn epoch_of_last_record_below(&self, end: i64) -> Option<LeaderEpoch> {
        let last = end - 1;
        let has_records = self.log_start_offset() <= last;
        let epochs = self.state.epochs.read();
        has_records.then(|| epochs.epoch_for_offset(last)).flatten()
    }

    /// The epoch in which `offset` was written, according to the leader epoch cache.
    pub fn epoch_at(&self, offset: i64) -> Option<LeaderEpoch> {
        self.state.epochs.read().epoch_for_offset(offset)
    }

    /// Where a leader epoch ends: the answer to `OffsetForLeaderEpoch`.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let end = self.log_end_offset();
        self.state.epochs.read().end_offset_for(epoch, end)
    }

    /// Finds records without touching the disk: may be called on a runtime thread.
    pub fn locate(&self, request: &ReadRequest) -> Located {
        // Read the end before the segments, so that the segments hold everything below it.
        let log_end_offset = self.log_end_offset();
        if request.offset < self.state.local_start() || log_end_offset < request.offset {
            return Located::OutOfRange;
        }
        let segments = self.state.segments();
        let Some(segment) = segments
            .index_of(request.offset)
            .and_then(|index| segments.get(index))
        else {
            return Located::OutOfRange;
        };
        let wanted = wanted(segment, request, log_end_offset);
        let origin = Origin::of(segment);
        match segment
            .positions
            .find(&self.state.context.positions, &wanted)
        {
            Found::Range { start, end, hot } => match segment.log().handle_if_open() {
                Some(file) => Located::Slice(slice(segment, origin, file, start, end, hot)),
                None => Located::NeedsDisk,
            },
            Found::Nothing => Located::Empty,
            Found::Unknown if log_end_offset.min(request.upper_offset) <= request.offset => {
                Located::Empty
            }
            Found::Unknown if request.max_bytes == 0 && !request.at_least_one => Located::Empty,
            Found::Unknown => Located::NeedsDisk,
        }
    }

    /// Finds records with the help of the index files and batch headers. Blocks. Never answers
    /// [`Located::NeedsDisk`].
    pub fn locate_on_disk(&self, request: &ReadRequest) -> Result<Located, ReadError> {
        let log_end_offset = self.log_end_offset();
        if request.offset < self.state.local_start() || log_end_offset < request.offset {
            return Ok(Located::OutOfRange);
        }
        // The writer may append meanwhile, so the end of a file is no bound.
        let upper = log_end_offset.min(request.upper_offset);
        if upper <= request.offset {
            return Ok(Located::Empty);
        }
        let segments = self.state.segments();
        let Some(first) = segments.index_of(request.offset) else {
            return Ok(Located::OutOfRange);
        };
        // After compaction, the rest of a segment from this offset on may have no batches, or only
        // empty ones. A consumer skips these if later records exist. Otherwise librdkafka would
        // treat each response without records as a sign of an oversized record, and give up after a
        // dozen of them.
        let mut without_records = None;
        let is_follower = request.upper_offset == i64::MAX;
        for index in first.. {
            let Some(segment) = segments.get(index) else {
                break;
            };
            let wanted = wanted(segment, request, log_end_offset);
            let origin = Origin::of(segment);
            let known = segment
                .positions
                .find(&self.state.context.positions, &wanted);
            if let Found::Range { start, end, hot } = known {
                let file = segment.handle()?;
                return Ok(Located::Slice(slice(
                    segment, origin, file, start, end, hot,
                )));
            }
            let kept_from = self.state.local_start().min(request.offset);
            let start = find_start(segment, &wanted, request.offset, kept_from, is_follower)?;
            let Some(start) = start else {
                check_no_hole(segment)?;
                continue;
            };
            if is_withheld(segment, &start, upper) {
                break;
            }
            let is_passed = !is_follower
                && !has_records_from(segment, start)?
                && check_no_hole(segment).is_ok();
            let found = find_end(segment, start, request, upper, origin)?;
            if !matches!(found, Located::Slice(_)) {
                break;
            }
            if !is_passed {
                return Ok(found);
            }
            without_records.get_or_insert(found);
        }
        Ok(without_records.unwrap_or(Located::Empty))
    }
}

fn wanted(segment: &Segment, request: &ReadRequest, log_end_offset: i64) -> Wanted {
    Wanted {
        relative_offset: segment.relative(request.offset),
        upper_relative_offset: segment.relative(request.upper_offset.min(log_end_offset)),
        max_bytes: request.max_bytes,
        at_least_one: request.at_least_one,
    }
}

fn slice(
    segment: &Segment,
    origin: Origin,
    file: Arc<dyn DiskFile>,
    start: BatchStart,
    end: BatchStart,
    hot: bool,
) -> LogSlice {
    debug_assert!(start.position < end.position);
    let pinned = segment.log().pin_for_reader(file);
    let hot = hot && pinned.is_some();
    LogSlice {
        file: pinned.unwrap_or_else(|| segment.log().unpinned()),
        position: u64::from(start.position),
        len: end.position - start.position,
        hot,
        first_offset: segment.base_offset() + i64::from(start.relative_offset),
        end_offset: Some(segment.base_offset() + i64::from(end.relative_offset)),
        origin: Some(origin),
    }
}

/// The batch that holds the wanted offset, or the next one after it. Corruption below `kept_from`
/// is no error, because those records are deleted.
fn find_start(
    segment: &Segment,
    wanted: &Wanted,
    offset: i64,
    kept_from: i64,
    is_follower: bool,
) -> Result<Option<BatchAt>, ReadError> {
    if let Some(served) = segment.positions.was_served(wanted) {
        let mut walk = BatchWalk::headers(segment.log(), served.position..segment.size())?;
        let batch = walk.next_batch()?;
        if batch.is_none_or(|batch| batch.header.base_offset == offset) {
            return Ok(batch);
        }
    }
    let mut walk = CheckedWalk::headers(segment, offset)?;
    if is_follower {
        // This follower may have the only sound copy of an earlier batch, so it must catch up.
        return walk.seek(offset);
    }
    let mut passed = None;
    let found = loop {
        match walk.next_batch() {
            Ok(Some(batch)) if batch.header.last_offset() < offset => passed = Some(batch),
            Ok(found) => break found,
            Err(error @ ReadError::Corrupt { .. }) => {
                if kept_from <= walk.next_offset() || kept_from < walk.skip_damage()?.offsets.end {
                    return Err(error);
                }
                passed = None;
            }
            Err(error) => return Err(error),
        }
    };
    // A wrong length or last offset looks like a gap after its batch.
    if let Some(passed) = passed
        && found.is_none_or(|it| offset < it.header.base_offset)
    {
        verify_crc(segment, &passed)?;
    }
    Ok(found)
}

/// A header alone is no reason to skip records or to wait for them. A corrupt batch must come into
/// a slice or cause an error, because only that starts its repair.
fn verify_crc(segment: &Segment, batch: &BatchAt) -> Result<(), ReadError> {
    let positions = batch.position..batch.end_position();
    BatchWalk::verified_from(segment.log(), positions, 0)?
        .next_batch()
        .map(drop)
}

/// Whether a reader must wait for `batch`.
fn is_withheld(segment: &Segment, batch: &BatchAt, upper_offset: i64) -> bool {
    let is_corrupt = || verify_crc(segment, batch).is_err_and(|it| it.is_damage());
    upper_offset <= batch.header.base_offset
        || (upper_offset <= batch.header.last_offset() && !is_corrupt())
}

/// Whether this batch, or a later one in its segment, may have records.
fn has_records_from(segment: &Segment, start: BatchAt) -> Result<bool, ReadError> {
    // Of the empty batches, only those that replace corruption have a body.
    let is_empty = |batch: &BatchAt| {
        batch.header.record_count == 0
            && (batch.header.total_len() == HEADER_LEN || verify_crc(segment, batch).is_ok())
    };
    if !is_empty(&start) {
        return Ok(true);
    }
    let mut walk = BatchWalk::headers(segment.log(), start.end_position()..segment.size())?;
    while let Some(batch) = walk.next_batch()? {
        if !is_empty(&batch) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Finds the end of the range that begins with `start`: the last batch that fits into the request
/// and lies below `upper_offset`. `origin` is from before `start` was found.
fn find_end(
    segment: &Segment,
    start: BatchAt,
    request: &ReadRequest,
    upper_offset: i64,
    origin: Origin,
) -> Result<Located, ReadError> {
    let position_max = start
        .position
        .saturating_add(request.max_bytes)
        .min(segment.size());
    let first_end = start.end_position();
    if position_max < first_end && !request.at_least_one {
        return Ok(Located::Empty);
    }
    // Jump to the last indexed batch within the limits, and scan on from there.
    let mut entry = None;
    if first_end < position_max {
        let in_reach = segment.offset_index.at_or_below_position(position_max)?;
        entry =
            in_reach.filter(|entry| first_end < entry.position && entry.last_offset < upper_offset);
    }
    let mut end = end_of(segment, &start);
    let mut walk = segment.walk_from(entry, first_end)?;
    if first_end < walk.position()
        && let Some(entry) = entry
        && let Ok(Some(header)) = walk.peek()
    {
        let position = entry.position;
        end = start_of(segment, &BatchAt { position, header });
    }
    // A raised base offset looks like a gap, and overlaps what follows.
    let mut before_gap = None;
    let mut following = segment.positions.end();
    // An unreadable batch ends the slice. The error is reported when a read starts at that batch.
    while let Ok(Some(batch)) = walk.next_batch() {
        let next = start_of(segment, &batch);
        if position_max < batch.end_position() || upper_offset <= batch.header.last_offset() {
            // Two batches confirm this offset. After a gap, the next read searches with checks.
            if next == end {
                segment.positions.remember_served(end, origin.cuts);
            }
            following = next;
            break;
        }
        if next.relative_offset < end.relative_offset {
            following = next;
            break;
        }
        before_gap = Some(end).filter(|it| *it != next);
        end = end_of(segment, &batch);
    }
    let end = before_gap
        .filter(|_| following.relative_offset < end.relative_offset)
        .unwrap_or(end);
    let file = segment.handle()?;
    Ok(Located::Slice(slice(
        segment,
        origin,
        file,
        start_of(segment, &start),
        end,
        false,
    )))
}

fn start_of(segment: &Segment, batch: &BatchAt) -> BatchStart {
    BatchStart {
        relative_offset: segment.relative(batch.header.base_offset),
        position: batch.position,
    }
}

fn end_of(segment: &Segment, batch: &BatchAt) -> BatchStart {
    BatchStart {
        relative_offset: segment.relative(batch.header.next_offset()),
        position: batch.end_position(),
    }
}

#[cfg(test)]
#[path = "read_tests.rs"]
mod tests;
