//! Blocks of tiered records in memory, and the list of those that readers wait for.
//!
//! A read never waits here. It gets the batches or leaves a request, and `tier/reads.rs` downloads
//! the block. So a cold partition never holds back the other partitions of a fetch.
//!
//! A replay of more partitions than the cache has blocks finishes some blocks before it gets the
//! others. A block that is not read to its end makes room only if its reader seems gone. Each wrong
//! guess suspends such guesses for [`DOWNLOADS_PER_REPEAT`] downloads, which bounds the waste. A
//! block also makes room after its [`TURN`], so that no slow or retrying reader keeps it for ever.
//!
//! **Invariant:** the blocks take at most `tier.cache.bytes`, or one block. A block counts from the
//! start of its download until the last response that uses it is sent.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, IoSlice},
    ops::Range,
    os::fd::BorrowedFd,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use odradek_protocol::records::BatchHeader;
use odradek_storage::{
    disk::DiskFile,
    index::transaction::AbortedTransaction,
    read::{LogSlice, ReadRequest},
};
use odradek_tier::{formats::segment::SegmentIndex, names::Folder};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

/// A reader that has passed one block gets this many blocks ahead.
const BLOCKS_AHEAD: usize = 4;

/// The most requests. A reader without a request asks again with its next fetch.
const REQUESTS_MAX: usize = 4096;

/// A block stays this long after it was read to its end, for other readers. A reader may be gone
/// after this time, and a failed download is not repeated earlier.
const SHORT_STAY: Duration = Duration::from_secs(1);

/// A reader counts as gone after this time, whatever the earlier guesses were.
const READER_PAUSE_MAX: Duration = Duration::from_secs(30);

/// A block stays this long without a reader, if no other needs its room. This is the default of
/// `max.poll.interval.ms`.
const LONG_STAY: Duration = Duration::from_mins(5);

/// The time for which a block can be read while other readers wait. Of each pause between two
/// reads, only [`SHORT_STAY`] counts.
const TURN: Duration = Duration::from_secs(10);

/// See the module's documentation.
const DOWNLOADS_PER_REPEAT: usize = 8;

/// The least time between two guesses, so that few are made before the first proves wrong.
const GUESS_INTERVAL: Duration = Duration::from_millis(125);

/// The cache remembers this many displaced blocks.
const DISPLACED_MAX: usize = 256;

/// A partition and an offset.
pub(crate) type ReadPosition = (Folder, i64);

/// The result of a read.
#[derive(Debug)]
pub(crate) enum Cold {
    /// The batches, and the aborted transactions in them.
    Batches(LogSlice, Vec<AbortedTransaction>),
    /// No batch is below the upper offset, or fits.
    Empty,
    /// The block is on its way, or the store does not answer.
    Pending,
    /// The bucket has lost the records.
    Lost,
    /// The offsets up to the local log start offset have no records.
    Gap,
}

/// A block that should be downloaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BlockRequest {
    pub(crate) place: ReadPosition,
    /// 0 if a reader waits. Otherwise the number of blocks to read ahead, this one included.
    pub(crate) ahead: usize,
    /// Records from this offset on are on the local disk.
    pub(crate) cold_end: i64,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct ColdCache {
    bytes_max: u64,
    used_bytes: Arc<AtomicU64>,
    state: Mutex<State>,
    has_requests: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// By the offset after the block.
    slots: BTreeMap<ReadPosition, Slot>,
    requests: BTreeMap<ReadPosition, Asked>,
    /// The blocks that have made room before they were read to their end, and when.
    displaced: VecDeque<(ReadPosition, Instant)>,
    /// The downloads until the next guess.
    suspended_for: usize,
    /// When each download failed, and whether the records are lost.
    failures: BTreeMap<ReadPosition, (Instant, bool)>,
}

#[derive(Debug)]
struct Asked {
    wanted: BlockRequest,
    first_at: Instant,
    last_at: Instant,
    has_begun: bool,
}

#[derive(Debug)]
struct Slot {
    /// The first offset that the block stands for.
    start: i64,
    /// `None` during the download.
    block: Option<Arc<ColdBlock>>,
    used_at: Instant,
    /// The part of its [`TURN`] that is over.
    used_for: Duration,
    is_ahead: bool,
    is_finished: bool,
}

/// Memory that counts as used until this value is dropped.
#[derive(Debug)]
pub(crate) struct Permit(Arc<AtomicU64>, u64);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::AcqRel);
    }
}

/// Whether a download may begin.
#[derive(Debug)]
pub(crate) enum Admission {
    Granted(Permit),
    /// The cache has the block (`true`), or another download gets it.
    Known(bool),
    NoRoom,
}

#[derive(Debug)]
struct ColdBlock {
    file: Arc<MemoryFile>,
    /// The offset and the position after each batch.
    ends: Vec<(i64, u32)>,
    index: Arc<SegmentIndex>,
}

impl ColdCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            used_bytes: Arc::default(),
            state: Mutex::default(),
            has_requests: Notify::new(),
        }
    }

    /// The memory in use.
    pub(crate) fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Acquire)
    }

    /// Finds the batches of `request`. Nothing is read ahead at or above `cold_end`.
    pub(crate) fn read(&self, folder: Folder, request: &ReadRequest, cold_end: i64) -> Cold {
        let state = &mut *self.state.lock();
        let mut place = (folder, request.offset);
        let Some((end, slot)) = state.slot_with(place) else {
            return match state.failures.get(&place) {
                Some((_, true)) => Cold::Lost,
                Some((_, false)) => Cold::Pending,
                None => {
                    self.add_request(
                        state,
                        BlockRequest {
                            place,
                            ahead: 0,
                            cold_end,
                        },
                    );
                    Cold::Pending
                }
            };
        };
        let Some(block) = &slot.block else {
            return Cold::Pending;
        };
        let found = block.read(request);
        slot.used_for += slot.used_at.elapsed().min(SHORT_STAY);
        slot.used_at = Instant::now();
        slot.is_finished =
            matches!(&found, Cold::Batches(it, _) if Some(end.min(cold_end)) <= it.end_offset);
        let mut ahead = if slot.is_ahead { BLOCKS_AHEAD } else { 1 };
        place.1 = end;
        while 0 < ahead
            && let Some((end, _)) = state.slot_with(place)
        {
            place.1 = end;
            ahead -= 1;
        }
        if 0 < ahead {
            self.add_request(
                state,
                BlockRequest {
                    place,
                    ahead,
                    cold_end,
                },
            );
        }
        found
    }

    /// Asks for a download.
    pub(crate) fn request(&self, wanted: BlockRequest) {
        self.add_request(&mut self.state.lock(), wanted);
    }

    fn add_request(&self, state: &mut State, wanted: BlockRequest) {
        let now = Instant::now();
        if let Some(asked) = state.requests.get_mut(&wanted.place) {
            asked.last_at = now;
        } else if wanted.place.1 < wanted.cold_end
            && state.requests.len() < REQUESTS_MAX
            && !state.failures.contains_key(&wanted.place)
        {
            state.requests.insert(
                wanted.place,
                Asked {
                    wanted,
                    first_at: now,
                    last_at: now,
                    has_begun: false,
                },
            );
            self.has_requests.notify_one();
        }
    }

    /// Resolves after a request was added. Cancellation safe.
    pub(crate) async fn has_requests(&self) {
        self.has_requests.notified().await;
    }

    /// The next request, first one for which a reader waits. The caller must [`end`](Self::end) it.
    pub(crate) fn begin_next(&self) -> Option<BlockRequest> {
        let mut state = self.state.lock();
        let waiting = state.requests.values_mut().filter(|it| !it.has_begun);
        let next = waiting.min_by_key(|it| (it.wanted.ahead, it.first_at))?;
        next.has_begun = true;
        Some(next.wanted)
    }

    /// Reserves memory for the block with these offsets. A block that is read ahead uses only half
    /// of the cache, and is worth no guess.
    pub(crate) fn admit(
        &self,
        wanted: BlockRequest,
        offsets: &Range<i64>,
        bytes: u64,
    ) -> Admission {
        let state = &mut *self.state.lock();
        let now = Instant::now();
        let key = (wanted.place.0, offsets.end);
        let is_ahead = 0 < wanted.ahead;
        if let Some(slot) = state.slots.get_mut(&key) {
            slot.start = slot.start.min(offsets.start);
            return Admission::Known(slot.block.is_some());
        }
        if let Some(index) = state.displaced.iter().position(|it| it.0 == key) {
            state.displaced.remove(index);
            state.suspended_for += DOWNLOADS_PER_REPEAT;
        }
        let bytes_max = self.bytes_max / if is_ahead { 2 } else { 1 };
        while 0 < self.used_bytes() && bytes_max < self.used_bytes() + bytes {
            if !state.make_room(wanted, now) {
                return Admission::NoRoom;
            }
        }
        state.suspended_for = state.suspended_for.saturating_sub(1);
        let slot = Slot {
            start: offsets.start,
            block: None,
            used_at: now,
            used_for: Duration::ZERO,
            is_ahead,
            is_finished: false,
        };
        state.slots.insert(key, slot);
        self.used_bytes.fetch_add(bytes, Ordering::AcqRel);
        Admission::Granted(Permit(Arc::clone(&self.used_bytes), bytes))
    }

    /// Ends the download of the admitted block that ends at `key`, with its verified bytes or
    /// without.
    pub(crate) fn fill(
        &self,
        key: ReadPosition,
        permit: Permit,
        read: Option<(Bytes, Arc<SegmentIndex>)>,
    ) {
        let block = read.map(|(bytes, index)| ColdBlock::new(bytes, index, permit));
        let mut state = self.state.lock();
        match (state.slots.get_mut(&key), block) {
            (Some(slot), Some(block)) => {
                slot.block = Some(Arc::new(block));
                slot.used_at = Instant::now();
            }
            _ => drop(state.slots.remove(&key)),
        }
    }

    /// Ends a request. After a failure, `is_lost` says whether the bucket has lost the records.
    pub(crate) fn end(&self, wanted: BlockRequest, is_lost: Option<bool>) {
        let mut state = self.state.lock();
        state.requests.remove(&wanted.place);
        if let Some(is_lost) = is_lost {
            state
                .failures
                .insert(wanted.place, (Instant::now(), is_lost));
        }
    }

    /// Drops idle blocks and old failures. Returns when to call this again, if anything is left.
    pub(crate) fn expire(&self) -> Option<Instant> {
        let state = &mut *self.state.lock();
        let now = Instant::now();
        state.failures.retain(|_, (at, _)| now - *at < SHORT_STAY);
        state.displaced.retain(|(_, at)| now - *at < LONG_STAY);
        if state
            .slots
            .values()
            .all(|it| READER_PAUSE_MAX <= now - it.used_at)
        {
            state.suspended_for = 0;
        }
        state.slots.retain(|_, slot| {
            let stay = if slot.is_finished {
                SHORT_STAY
            } else {
                LONG_STAY
            };
            slot.block.is_none() || now - slot.used_at < stay
        });
        (!state.failures.is_empty() || !state.slots.is_empty()).then(|| now + SHORT_STAY / 4)
    }
}

impl State {
    /// Drops one block for `wanted`, if one may go.
    fn make_room(&mut self, wanted: BlockRequest, now: Instant) -> bool {
        let slots = self.slots.iter().filter(|(_, it)| it.block.is_some());
        let is_needed = |it: &Slot| !it.is_finished && (0 < wanted.ahead || it.used_for < TURN);
        let oldest = slots.min_by_key(|(_, it)| (!it.is_finished, is_needed(it), it.used_at));
        let Some((&key, slot)) = oldest else {
            return false;
        };
        if is_needed(slot) {
            // A consumer that pauses neither asks nor reads, so it never displaces its own blocks.
            let asked_at = self
                .requests
                .get(&wanted.place)
                .map_or(now, |it| it.last_at);
            let may_guess = wanted.ahead == 0
                && self.suspended_for == 0
                && self
                    .displaced
                    .back()
                    .is_none_or(|(_, at)| GUESS_INTERVAL <= now - *at);
            let stay = if may_guess {
                SHORT_STAY
            } else {
                READER_PAUSE_MAX
            };
            if asked_at < slot.used_at + stay {
                return false;
            }
            if self.displaced.len() == DISPLACED_MAX {
                self.displaced.pop_front();
            }
            self.displaced.push_back((key, now));
        }
        self.slots.remove(&key).is_some()
    }

    /// The block with this offset, and its end.
    fn slot_with(&mut self, (folder, offset): ReadPosition) -> Option<(i64, &mut Slot)> {
        let mut later = self
            .slots
            .range_mut((folder, offset + 1)..=(folder, i64::MAX));
        let ((_, end), slot) = later.find(|(_, it)| it.start <= offset)?;
        Some((*end, slot))
    }
}

impl ColdBlock {
    fn new(bytes: Bytes, index: Arc<SegmentIndex>, permit: Permit) -> Self {
        let mut ends = Vec::new();
        let mut position = 0;
        while let Some(header) = bytes
            .get(position..)
            .and_then(|it| BatchHeader::parse(it).ok())
        {
            position += header.total_len();
            ends.push((header.next_offset(), position as u32));
        }
        let file = Arc::new(MemoryFile(bytes, Some(permit)));
        Self { file, ends, index }
    }

    fn read(&self, request: &ReadRequest) -> Cold {
        let first = self.ends.partition_point(|(end, _)| *end <= request.offset);
        let (before, later) = self.ends.split_at(first);
        let position = before.last().map_or(0, |(_, position)| *position);
        let later = &later[..later.partition_point(|(end, _)| *end <= request.upper_offset)];
        let fitting = later.partition_point(|(_, end)| end - position <= request.max_bytes);
        let count = fitting.max(usize::from(request.at_least_one));
        let header = BatchHeader::parse(&self.file.0[position as usize..]);
        let (Some(&(end_offset, end)), Ok(header)) = (later.iter().take(count).next_back(), header)
        else {
            return Cold::Empty;
        };
        let aborted = self.index.aborted_in(request.offset..end_offset);
        let aborted = aborted.map(|it| AbortedTransaction {
            version: 0,
            producer_id: it.producer_id,
            first_offset: it.first_offset,
            last_offset: it.last_offset,
            last_stable_offset: -1,
        });
        let slice = LogSlice {
            file: Arc::clone(&self.file) as _,
            position: u64::from(position),
            len: end - position,
            hot: true,
            first_offset: header.base_offset,
            end_offset: Some(end_offset),
            origin: None,
        };
        Cold::Batches(slice, aborted.collect())
    }
}

/// A copy of the bytes of a cold slice.
pub(crate) fn bytes_of(slice: &LogSlice) -> io::Result<Bytes> {
    let mut bytes = vec![0; slice.len as usize];
    slice.file.read_exact_at(&mut bytes, slice.position)?;
    Ok(bytes.into())
}

/// A copy of a cold slice that does not keep its block in the cache.
pub(crate) fn detached(slice: &LogSlice) -> io::Result<LogSlice> {
    let file = Arc::new(MemoryFile(bytes_of(slice)?, None));
    Ok(LogSlice {
        file,
        position: 0,
        origin: None,
        ..*slice
    })
}

/// Bytes that a response sends like a range of a file.
#[derive(Debug)]
struct MemoryFile(
    Bytes,
    #[expect(dead_code, reason = "only its drop matters")] Option<Permit>,
);

impl DiskFile for MemoryFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        io::Read::read(
            &mut self.0.get(position as usize..).unwrap_or_default(),
            buffer,
        )
    }

    fn write_all_at(&self, _: &mut [IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn preallocate(&self, _: Range<u64>) -> io::Result<()> {
        Ok(())
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

#[cfg(test)]
#[path = "cold_cache_tests.rs"]
mod tests;
