//! Keeps batch positions in memory, so that recent records can be located without reading a file.
//!
//! For each segment that this process appends to, [`SegmentPositions`] stores the start of every
//! recent batch, and of one older batch in every 64 KiB. A slice between two known positions holds
//! whole batches and starts exactly at the wanted offset, so no file has to be searched. A read
//! that starts at a known position also ends at one. So a consumer stays on known positions for as
//! long as it keeps up.
//!
//! **Invariants:**
//! - Between two neighbouring known positions there is either a single batch or at most
//!   [`SPARSE_BYTES`]: a larger distance is the exact length of the batch.
//! - A [`PositionBudget`] bounds the memory of all positions in the process. When it is used up,
//!   the oldest positions of any log are dropped, and reads at those offsets use the disk.
//!
//! This module touches no file, and holds no lock longer than a search in memory takes.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, RecursiveRwLock, RwLock};

/// Every batch start is known for this many batches at the end of an active segment.
const RECENT_BATCHES: usize = 256;

/// For older batches, one start is known for each stretch of this many bytes.
const SPARSE_BYTES: u32 = 64 << 10;

/// Sparse positions are allocated and forgotten in chunks of this many: 2 KiB, 16 MiB of log.
const CHUNK_POSITIONS: usize = 256;

/// How many ends of served slices are remembered. The next reads start there.
const SERVED_ENDS: usize = 16;

/// At least this many of the most recently appended bytes of the process are assumed to be in the
/// page cache.
const HOT_BYTES: u64 = 64 << 20;

/// The granularity with which those hot bytes are tracked.
const HOT_MARK_BYTES: u32 = 1 << 20;

/// Bounds the memory of all known positions of a process, and counts what it appends.
#[derive(Debug)]
pub struct PositionBudget {
    chunks_max: usize,
    /// The owner of each chunk, oldest chunk first. Some may be gone already.
    chunks: Mutex<VecDeque<Weak<SegmentPositions>>>,
    /// Bytes appended to all logs since the process started.
    appended: AtomicU64,
    /// How many of these bytes are assumed to be in the page cache.
    hot_bytes: u64,
}

impl PositionBudget {
    /// A budget of about `bytes_max` for all logs together. 1 MiB covers about 8 GiB of log.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            chunks_max: (bytes_max / (CHUNK_POSITIONS * size_of::<BatchStart>())).max(1),
            chunks: Mutex::default(),
            appended: AtomicU64::new(0),
            hot_bytes: HOT_BYTES,
        }
    }

    /// Assumes that the page cache keeps the last `bytes` that were appended, and at least 64 MiB.
    #[must_use]
    pub fn with_page_cache(self, bytes: u64) -> Self {
        Self {
            hot_bytes: bytes.max(HOT_BYTES),
            ..self
        }
    }

    /// Accounts for a new chunk of `owner`. Evicts the oldest chunk if there are too many.
    fn charge(&self, owner: &Arc<SegmentPositions>) {
        let oldest = {
            let mut chunks = self.chunks.lock();
            chunks.push_back(Arc::downgrade(owner));
            if self.chunks_max < chunks.len() {
                chunks.pop_front()
            } else {
                None
            }
        };
        if let Some(oldest) = oldest.and_then(|owner| owner.upgrade()) {
            oldest.forget_oldest_chunk();
        }
    }
}

/// Where a batch starts, or where the last one ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchStart {
    /// The batch's base offset minus the segment's.
    pub(crate) relative_offset: u32,
    /// Bytes from the start of the segment's file.
    pub(crate) position: u32,
}

/// A read request, relative to one segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wanted {
    /// The first offset, relative to the segment's base offset.
    pub(crate) relative_offset: u32,
    /// Batches must end at or below this offset, relative to the segment's base offset.
    pub(crate) upper_relative_offset: u32,
    /// The size limit, in bytes.
    pub(crate) max_bytes: u32,
    /// Whether the first batch may exceed `max_bytes`.
    pub(crate) at_least_one: bool,
}

/// The result of a lookup in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Found {
    /// Whole batches from `start` to `end`.
    Range {
        /// The wanted batch.
        start: BatchStart,
        /// The batch after the last one.
        end: BatchStart,
        /// Whether the range was appended so recently that it is surely in the page cache.
        hot: bool,
    },
    /// No batch below the upper offset, or none that fits.
    Nothing,
    /// The wanted offset or the end of its batch is not known.
    Unknown,
}

/// The known positions of one segment. The log's writer updates them, and all readers use them.
#[derive(Debug)]
pub(crate) struct SegmentPositions {
    known: RwLock<Known>,
    served: Mutex<VecDeque<BatchStart>>,
    /// Locked for reading during each `sendfile` of this segment.
    pub(crate) sending: RecursiveRwLock<()>,
}

#[derive(Debug)]
struct Known {
    /// Ascending within and across chunks.
    sparse: VecDeque<Vec<BatchStart>>,
    /// The last batches without gaps, above everything in `sparse`.
    recent: VecDeque<BatchStart>,
    /// Where the segment ends.
    end: BatchStart,
    hot_marks: VecDeque<HotMark>,
    /// The size of the segment after each truncation.
    cuts: Vec<u32>,
}

/// The process-wide count of appended bytes at the time when `position` was written.
#[derive(Debug)]
struct HotMark {
    position: u32,
    appended: u64,
}

impl SegmentPositions {
    /// Starts with only the end of the segment.
    pub(crate) fn new(end: BatchStart) -> Arc<Self> {
        Arc::new(Self {
            known: RwLock::new(Known {
                sparse: VecDeque::new(),
                recent: VecDeque::new(),
                end,
                hot_marks: VecDeque::new(),
                cuts: Vec::new(),
            }),
            served: Mutex::default(),
            sending: RecursiveRwLock::default(),
        })
    }

    /// Where the segment ends.
    pub(crate) fn end(&self) -> BatchStart {
        self.known.read().end
    }

    /// The relative base offset of the batch at `position`, if it is known.
    pub(crate) fn offset_at(&self, position: u32) -> Option<u32> {
        let known = self.known.read();
        let appended = known.last_such_that(|start| start.position <= position);
        let served = self.served.lock();
        let mut starts = appended.iter().chain(&*served);
        let start = starts.find(|start| start.position == position)?;
        Some(start.relative_offset)
    }

    /// Records newly written batches. The first of `starts` is at the old end of the segment, and
    /// `end` is the new end.
    pub(crate) fn append(
        self: &Arc<Self>,
        budget: &PositionBudget,
        starts: impl IntoIterator<Item = BatchStart>,
        end: BatchStart,
    ) {
        let mut known = self.known.write();
        let bytes = u64::from(end.position - known.end.position);
        let appended = budget.appended.fetch_add(bytes, Ordering::Relaxed);
        known.mark_hot(appended, budget);
        let mut new_chunks = 0;
        for start in starts {
            if start.position == known.end.position && start != known.end {
                // The batch follows a gap, so it does not start at the old end's offset.
                self.served.lock().retain(|end| *end != known.end);
            }
            known.recent.push_back(start);
            if RECENT_BATCHES < known.recent.len() {
                new_chunks += known.thin_out_oldest_recent();
            }
        }
        known.end = end;
        drop(known);
        for _ in 0..new_chunks {
            budget.charge(self);
        }
    }

    /// Keeps only sparse positions, because nothing more will be appended.
    pub(crate) fn seal(self: &Arc<Self>, budget: &PositionBudget) {
        let mut known = self.known.write();
        let mut new_chunks = 0;
        while !known.recent.is_empty() {
            new_chunks += known.thin_out_oldest_recent();
        }
        known.recent.shrink_to_fit();
        drop(known);
        for _ in 0..new_chunks {
            budget.charge(self);
        }
    }

    /// The segment is truncated and now ends at `end`, which was the start of a batch. Waits for
    /// the calls of `sendfile` that have begun, so the file may change afterwards.
    pub(crate) fn truncate(&self, end: BatchStart) {
        let mut known = self.known.write();
        let stays = |start: &BatchStart| start.position < end.position;
        for chunk in &mut known.sparse {
            chunk.retain(stays);
        }
        known.sparse.retain(|chunk| !chunk.is_empty());
        known.recent.retain(stays);
        known.hot_marks.retain(|mark| mark.position < end.position);
        known.end = end;
        known.cuts.push(end.position);
        self.served.lock().clear();
        drop(known);
        drop(self.sending.write());
    }

    /// How often the segment was truncated. A read that uses the disk notes this before it begins.
    pub(crate) fn cuts(&self) -> usize {
        self.known.read().cuts.len()
    }

    /// The smallest size that the truncations after the first `cuts` have left.
    pub(crate) fn lowest_cut_since(&self, cuts: usize) -> Option<u32> {
        self.known.read().cuts.iter().skip(cuts).copied().min()
    }

    /// Finds whole batches from the wanted offset on.
    pub(crate) fn find(&self, budget: &PositionBudget, wanted: &Wanted) -> Found {
        let known = self.known.read();
        let start = known
            .exactly(wanted.relative_offset)
            .or_else(|| self.was_served(wanted));
        let Some(start) = start else {
            return Found::Unknown;
        };
        if wanted.upper_relative_offset <= start.relative_offset {
            // The reader will come back here when there is more.
            self.remember(&known, start);
            return Found::Nothing;
        }
        let found = known.range_from(start, wanted, budget);
        if let Found::Range { end, .. } = found {
            self.remember(&known, end);
        }
        found
    }

    /// Remembers where a read from the disk ended, because the next read starts there. `cuts` is
    /// the count from before that read. If the segment was truncated since, another batch may be at
    /// this position, so nothing is remembered.
    pub(crate) fn remember_served(&self, end: BatchStart, cuts: usize) {
        let known = self.known.read();
        if known.cuts.len() == cuts {
            self.remember(&known, end);
        }
    }

    /// The caller holds the lock on `known`, so that no truncation can intervene.
    fn remember(&self, _known: &Known, end: BatchStart) {
        let mut served = self.served.lock();
        if served.contains(&end) {
            return;
        }
        if served.len() == SERVED_ENDS {
            served.pop_front();
        }
        served.push_back(end);
    }

    /// Where an earlier read ended, if the wanted one starts there.
    pub(crate) fn was_served(&self, wanted: &Wanted) -> Option<BatchStart> {
        let served = self.served.lock();
        served
            .iter()
            .find(|end| end.relative_offset == wanted.relative_offset)
            .copied()
    }

    fn forget_oldest_chunk(&self) {
        self.known.write().sparse.pop_front();
    }
}

impl Known {
    /// Moves the oldest recent start to `sparse`, or drops it if `sparse` does not need it. Returns
    /// the number of new chunks.
    fn thin_out_oldest_recent(&mut self) -> usize {
        let Some(start) = self.recent.pop_front() else {
            return 0;
        };
        let next = self.recent.front().unwrap_or(&self.end);
        let last_sparse = self.sparse.back().and_then(|chunk| chunk.last());
        if last_sparse.is_some_and(|last| next.position - last.position <= SPARSE_BYTES) {
            return 0;
        }
        let has_room = |chunk: &Vec<_>| chunk.len() < CHUNK_POSITIONS;
        let begins_chunk = !self.sparse.back().is_some_and(has_room);
        if begins_chunk {
            self.sparse.push_back(Vec::with_capacity(CHUNK_POSITIONS));
        }
        if let Some(chunk) = self.sparse.back_mut() {
            chunk.push(start);
        }
        usize::from(begins_chunk)
    }

    /// Records the process-wide count of appended bytes for the current end of this segment.
    fn mark_hot(&mut self, appended: u64, budget: &PositionBudget) {
        let position = self.end.position;
        let due = self.hot_marks.back().is_none_or(|last| {
            // In a quiet log, new records must not share the mark of much older ones.
            last.appended + budget.hot_bytes / 4 < appended
                || HOT_MARK_BYTES <= position.saturating_sub(last.position)
        });
        if due {
            self.hot_marks.push_back(HotMark { position, appended });
        }
        while self
            .hot_marks
            .front()
            .is_some_and(|mark| mark.appended + budget.hot_bytes < appended)
        {
            self.hot_marks.pop_front();
        }
    }

    fn is_hot(&self, position: u32, budget: &PositionBudget) -> bool {
        let appended = budget.appended.load(Ordering::Relaxed);
        let cold_marks = self
            .hot_marks
            .partition_point(|mark| mark.appended + budget.hot_bytes < appended);
        self.hot_marks
            .get(cold_marks)
            .is_some_and(|mark| mark.position <= position)
    }

    /// The known batch that starts at this very offset.
    fn exactly(&self, relative_offset: u32) -> Option<BatchStart> {
        self.last_such_that(|start| start.relative_offset <= relative_offset)
            .filter(|start| start.relative_offset == relative_offset)
    }

    /// The last known position, including the end, for which `holds` is true. `holds` must be true
    /// for all positions up to some point, and false for all later ones.
    fn last_such_that(&self, holds: impl Fn(&BatchStart) -> bool) -> Option<BatchStart> {
        if holds(&self.end) {
            return Some(self.end);
        }
        if let Some(last) = self.recent.partition_point(&holds).checked_sub(1) {
            return self.recent.get(last).copied();
        }
        let chunk = self
            .sparse
            .partition_point(|chunk| chunk.first().is_some_and(&holds));
        let chunk = self.sparse.get(chunk.checked_sub(1)?)?;
        chunk
            .get(chunk.partition_point(holds).checked_sub(1)?)
            .copied()
    }

    /// The first known position above `position`.
    fn first_above(&self, position: u32) -> BatchStart {
        let below = |start: &BatchStart| start.position <= position;
        if let Some(last) = self.sparse.back().and_then(|chunk| chunk.last())
            && position < last.position
        {
            let chunk = self
                .sparse
                .partition_point(|chunk| chunk.last().is_some_and(below));
            let chunk = self.sparse.get(chunk).map_or(&[][..], Vec::as_slice);
            return chunk
                .get(chunk.partition_point(below))
                .copied()
                .unwrap_or(*last);
        }
        self.recent
            .get(self.recent.partition_point(below))
            .copied()
            .unwrap_or(self.end)
    }

    fn range_from(&self, start: BatchStart, wanted: &Wanted, budget: &PositionBudget) -> Found {
        let hot = self.is_hot(start.position, budget);
        let position_max = start.position.saturating_add(wanted.max_bytes);
        let end = self.last_such_that(|end| {
            end.position <= position_max && end.relative_offset <= wanted.upper_relative_offset
        });
        if let Some(end) = end.filter(|end| start.position < end.position) {
            return Found::Range { start, end, hot };
        }
        // No known position is within the limits. Perhaps not even the first batch fits.
        let next = self.first_above(start.position);
        let exact = self
            .recent
            .front()
            .is_some_and(|first| first.position <= start.position)
            || SPARSE_BYTES < next.position - start.position
                && self.exactly(start.relative_offset).is_some();
        if !exact {
            Found::Unknown
        } else if wanted.upper_relative_offset < next.relative_offset || !wanted.at_least_one {
            Found::Nothing
        } else {
            Found::Range {
                start,
                end: next,
                hot,
            }
        }
    }
}

#[cfg(test)]
#[path = "positions_tests.rs"]
mod tests;
