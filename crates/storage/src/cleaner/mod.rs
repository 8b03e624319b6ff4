//! Compaction: keeps the last record of each key (KIP-58, KIP-534).
//!
//! [`LogCleaner::cleanable`] finds the work, and [`LogCleaner::clean`] does it, concurrently with
//! the log's writer and readers. It reads sealed segments, writes new ones, and swaps them in. In
//! the order bytes flow:
//! - [`plan`]: which part of the log may be cleaned, and which segments are merged
//! - `batches`: reads a whole segment
//! - `offset_map`: the last offset of every key, in bounded memory
//! - `filter`: keeps, rewrites or drops each batch
//! - `output`: writes the new segment
//! - `swap`: replaces the old segments with the new one
//!
//! **Invariants:**
//! - Offsets, timestamps, leader epochs and the order of records never change.
//! - A sealed segment still ends where the next one begins: its last batch stays, empty if
//!   necessary. So recovery can still treat a gap between segments as data loss.
//! - The last batch of every remembered producer stays, empty if necessary.
//! - The first batch of every leader epoch after epoch 0 stays, empty if necessary. Otherwise a
//!   replica that copies the log would record a later offset as the start of the epoch. As a
//!   leader, it would then not notice that another replica has diverged before that offset.
//! - Records at or above the last stable offset, and the active segment, are never touched.
//! - The [purge point](crate::purge_point) covers every tombstone and marker that was removed
//!   because of its age.
//!
//! The caller decides when to clean which log, how fast, and what to do after a failure.

pub(crate) mod batches;
mod filter;
mod offset_map;
pub(crate) mod output;
pub mod plan;
pub(crate) mod swap;

use std::{collections::HashSet, path::PathBuf, sync::Arc};

use odradek_protocol::Offset;
use uuid::Uuid;

use self::{
    batches::BatchReader,
    filter::{Aborted, BatchAction, Filter},
    offset_map::OffsetMap,
    output::Output,
    plan::{Cleanable, Portion, Standing, groups},
    swap::{Dropped, finish_swap, swap},
};
use crate::{
    config::LogConfig,
    error::{LogError, ReadError},
    flush::LogFlusher,
    pending_deletion::PendingDeletion,
    segment::Segment,
    segments::Segments,
    state::LogState,
};

pub use filter::UnreadableRecords;

/// Why a log was not cleaned, or only in part. The part that was not cleaned is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    /// The supervisor stopped the pass, or the log was closed, truncated or deleted meanwhile.
    #[error("stopped")]
    Stopped,
    /// A segment cannot be read.
    #[error("read a segment to be cleaned")]
    Read(#[from] ReadError),
    /// The records of a batch cannot be read, although its checksum is right.
    #[error("read the records at offset {offset} in {}", path.display())]
    Records {
        /// The segment's file.
        path: PathBuf,
        /// Base offset of the batch.
        offset: i64,
        /// Why the records cannot be read.
        source: UnreadableRecords,
    },
    /// The keys of a single batch do not fit into the offset map.
    #[error(
        "the batch at offset {offset} has {records} records, too many for \
         log.cleaner.dedupe.buffer.size"
    )]
    BatchTooLarge {
        /// Base offset of the batch.
        offset: i64,
        /// The number of records in the batch.
        records: i32,
    },
    /// The log cannot be changed.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// The memory limits of one pass.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CleanLimits {
    /// Memory for the keys of the dirty part, in bytes. If not all keys fit, the pass cleans only
    /// up to the offset at which the map is full.
    pub map_bytes: usize,
    /// The largest fraction of that memory that is filled, from 0 to 1.
    pub map_load_factor: f64,
}

/// The caller's hooks into a pass: throttling, stopping and removing files.
pub trait Supervisor {
    /// Called when `bytes` more bytes were read or written. Returns whether to continue. It may
    /// block.
    fn may_go_on(&mut self, bytes: u64) -> bool;

    /// Whether the time of this pass is known to be right. If not, tombstones and markers neither
    /// expire nor get a delete horizon.
    fn trusts_time(&self) -> bool {
        true
    }

    /// Tombstones and markers at or above this offset must stay, because a replica is about to copy
    /// them. Called before each new segment.
    fn purgeable_below(&self) -> i64 {
        i64::MAX
    }

    /// An id for the [purge point](crate::purge_point) that no replica has used before.
    fn new_purge_id(&mut self) -> Uuid;

    /// These files are not part of the log any more. Called even if the pass fails later.
    fn remove_later(&mut self, files: PendingDeletion);
}

/// The result of one pass.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Cleaned {
    /// The log is clean up to this offset. The caller stores it as the checkpoint for the next
    /// pass.
    pub cleaned_to: i64,
    /// Bytes of the segments that were read.
    pub bytes_before: u64,
    /// Bytes of the segments after cleaning.
    pub bytes_after: u64,
    /// How full the memory for keys was, from 0 to 1.
    pub map_utilization: f64,
}

/// Compacts one log. Cheap to clone; one pass at a time.
#[derive(Debug, Clone)]
pub struct LogCleaner {
    state: Arc<LogState>,
}

impl LogCleaner {
    pub(crate) fn new(state: Arc<LogState>) -> Self {
        Self { state }
    }

    /// Finds the part of the log that may be cleaned now. It reads only the time indexes and, if
    /// `max.compaction.lag.ms` is set, the first header of each dirty segment.
    pub fn cleanable(
        &self,
        config: &LogConfig,
        standing: Standing,
    ) -> Result<Cleanable, CleanError> {
        let state = &*self.state;
        let log_start_offset = state.local_start();
        let segments = state.segments();
        let disk = state.disk();
        Ok(plan::cleanable(
            &segments,
            log_start_offset,
            config,
            standing,
            disk,
        )?)
    }

    /// Cleans the range that [`cleanable`](Self::cleanable) found, or a part of it.
    pub fn clean(
        &self,
        cleanable: &Cleanable,
        config: &LogConfig,
        limits: CleanLimits,
        now_ms: i64,
        supervisor: &mut dyn Supervisor,
    ) -> Result<Cleaned, CleanError> {
        let state = &*self.state;
        let _cleaning = state.begin_cleaning().ok_or(CleanError::Stopped)?;
        // The log may have been truncated since `cleanable` was computed.
        if state.segments().active().base_offset() < cleanable.dirty_to
            && cleanable.dirty_from < cleanable.dirty_to
        {
            return Err(CleanError::Stopped);
        }
        let mut pass = Pass {
            state,
            config,
            now_ms,
            supervisor,
            cleaned: Cleaned::default(),
        };
        pass.finish_earlier_swap()?;
        // Save the producer state first: recovery cannot rebuild it from batches that are dropped.
        LogFlusher::new(Arc::clone(&self.state)).flush(now_ms)?;
        let segments = Arc::clone(&*state.segments());
        let aborted = Aborted(state.aborted.read().by_producer());
        let bytes_max = config.decompressed_bytes_max;
        let (last_offsets, mapped_to) =
            pass.map_keys(&segments, cleanable, limits, &aborted, bytes_max)?;
        let mut filter = Filter {
            last_offsets: &last_offsets,
            mapped_to,
            producers: state.producers.lock().last_batch_offsets(),
            now_ms: pass.supervisor.trusts_time().then_some(now_ms),
            delete_retention_ms: config.delete_retention_ms,
            decompressed_bytes_max: bytes_max,
            open_transactions: HashSet::new(),
            aborted: &aborted,
            with_records: HashSet::new(),
            purgeable_below: 0,
            purged_to: None,
            markers_dropped: Vec::new(),
            leader_epoch: 0,
        };
        let sources = pass.sources(&segments, mapped_to)?;
        for group in groups(&sources.portions, config) {
            let group_segments = sources.segments.get(group).unwrap_or_default();
            pass.clean_group(group_segments, &segments, &mut filter)?;
        }
        pass.cleaned.cleaned_to = mapped_to;
        pass.cleaned.map_utilization = last_offsets.utilization();
        Ok(pass.cleaned)
    }
}

/// One pass under way.
struct Pass<'a> {
    state: &'a LogState,
    config: &'a LogConfig,
    now_ms: i64,
    supervisor: &'a mut dyn Supervisor,
    cleaned: Cleaned,
}

/// The segments that a pass goes through.
struct Sources {
    segments: Vec<Arc<Segment>>,
    portions: Vec<Portion>,
}

impl Pass<'_> {
    fn finish_earlier_swap(&mut self) -> Result<(), LogError> {
        let deleted = finish_swap(self.state, &mut self.state.flushing.lock())?;
        self.remove_later(deleted, 0);
        Ok(())
    }

    fn remove_later(&mut self, paths: Vec<PathBuf>, bytes: u64) {
        if !paths.is_empty() {
            let delay_ms = self.config.file_delete_delay_ms;
            self.supervisor.remove_later(PendingDeletion {
                due_ms: self.now_ms.saturating_add_unsigned(delay_ms),
                paths,
                bytes,
            });
        }
    }

    fn go_on(&mut self, bytes: usize) -> Result<(), CleanError> {
        if self.supervisor.may_go_on(bytes as u64) && !self.state.must_stop_cleaning() {
            Ok(())
        } else {
            Err(CleanError::Stopped)
        }
    }

    /// A log that ends below its purge point is a first copy. It purges nothing, because it could
    /// not continue the copy with another purge point.
    fn purgeable_below(&self) -> i64 {
        let purged_to = self.state.purge_point.read().offset;
        if self.state.log_end_offset() < purged_to {
            return 0;
        }
        self.supervisor.purgeable_below()
    }

    /// Collects the last offset of each key in the dirty part, until the map is full. Returns the
    /// map and the offset reached, which is always the end of a batch.
    fn map_keys(
        &mut self,
        segments: &Segments,
        cleanable: &Cleanable,
        limits: CleanLimits,
        aborted: &Aborted,
        decompressed_bytes_max: u64,
    ) -> Result<(OffsetMap, i64), CleanError> {
        let dirty = cleanable.dirty_from..cleanable.dirty_to;
        let first = segments.index_of(dirty.start).unwrap_or(0);
        let dirty_segments = || {
            let from_first = segments.iter().skip(first);
            from_first.take_while(|segment| segment.base_offset() < dirty.end)
        };
        let mut keys = 0;
        for segment in dirty_segments() {
            keys += count_records(segment, dirty.start)?;
        }
        let CleanLimits {
            map_bytes,
            map_load_factor,
        } = limits;
        let mut map = OffsetMap::new(keys, map_bytes, map_load_factor);
        let mut mapped_to = dirty.start;
        for segment in dirty_segments() {
            let mut batches = BatchReader::new(self.state, segment, dirty.start)?;
            while let Some(batch) = batches.next()? {
                self.go_on(batch.header().total_len())?;
                let header = batch.header();
                if header.next_offset() <= dirty.start {
                    continue;
                }
                if map.room() < header.record_count as usize {
                    let nothing_fits = mapped_to == dirty.start;
                    return if nothing_fits {
                        Err(CleanError::BatchTooLarge {
                            offset: header.base_offset,
                            records: header.record_count,
                        })
                    } else {
                        Ok((map, mapped_to))
                    };
                }
                filter::map_keys(
                    &batch,
                    dirty.start,
                    aborted,
                    decompressed_bytes_max,
                    &mut map,
                )
                .map_err(unreadable(segment, header.base_offset))?;
                mapped_to = header.next_offset();
            }
        }
        Ok((map, dirty.end.max(mapped_to)))
    }

    /// The segments with records below `mapped_to`.
    fn sources(&self, segments: &Segments, mapped_to: i64) -> Result<Sources, CleanError> {
        let log_start_offset = self.state.local_start();
        let mut sources = Sources {
            segments: Vec::new(),
            portions: Vec::new(),
        };
        for (index, segment) in segments.iter().enumerate() {
            let end_offset = segments.end_offset(index, i64::MAX);
            if mapped_to <= segment.base_offset() {
                break;
            }
            // Retention will delete this segment.
            if end_offset <= log_start_offset {
                continue;
            }
            assert!(segment.is_sealed(), "only sealed segments are cleaned");
            let offsets = &segment.offset_index.file;
            let times = &segment.time_index.file;
            sources.portions.push(Portion {
                base_offset: segment.base_offset(),
                end_offset,
                log_bytes: u64::from(segment.size()),
                offset_index_bytes: offsets.len_bytes().map_err(LogError::Io)?,
                time_index_bytes: times.len_bytes().map_err(LogError::Io)?,
            });
            sources.segments.push(Arc::clone(segment));
        }
        Ok(sources)
    }

    /// Writes the surviving batches of adjacent segments into one new segment, and swaps it in.
    fn clean_group(
        &mut self,
        group: &[Arc<Segment>],
        segments: &Segments,
        filter: &mut Filter<'_>,
    ) -> Result<(), CleanError> {
        let Some(first) = group.first() else {
            return Ok(());
        };
        let after = segments.index_of(first.base_offset()).unwrap_or(0) + group.len() - 1;
        let end_offset = segments.end_offset(after, i64::MAX);
        let mut output = Output::create(self.state, Offset(first.base_offset()), self.now_ms)
            .map_err(LogError::Io)?;
        filter.markers_dropped.clear();
        filter.purgeable_below = self.purgeable_below();
        filter.purged_to = None;
        let written = self.write_group(group, end_offset, filter, &mut output);
        let new = Arc::clone(output.segment());
        let size: u64 = group.iter().map(|segment| u64::from(segment.size())).sum();
        self.cleaned.bytes_before += size;
        let is_needed = matches!(written, Ok(true));
        if !is_needed {
            new.discard(self.state.disk());
            written?;
            self.cleaned.bytes_after += size;
            return Ok(());
        }
        self.cleaned.bytes_after += u64::from(new.size());
        let purged_to = filter.purged_to;
        let dropped = Dropped {
            markers: &filter.markers_dropped,
            purge: purged_to.map(|offset| (offset, self.supervisor.new_purge_id())),
        };
        let deleted = swap(self.state, group, &new, end_offset, &dropped)?;
        self.remove_later(deleted, size);
        Ok(())
    }

    /// Writes the new segment, durably. Returns whether it is needed: a batch was changed or
    /// dropped, or several segments were merged.
    fn write_group(
        &mut self,
        group: &[Arc<Segment>],
        end_offset: i64,
        filter: &mut Filter<'_>,
        output: &mut Output,
    ) -> Result<bool, CleanError> {
        let mut is_needed = 1 < group.len();
        for segment in group {
            let mut batches = BatchReader::new(self.state, segment, -1)?;
            while let Some(batch) = batches.next()? {
                self.go_on(batch.header().total_len())?;
                let header = batch.header();
                let ends_segment = header.next_offset() == end_offset;
                let fate = filter
                    .apply(&batch, ends_segment)
                    .map_err(unreadable(segment, header.base_offset))?;
                is_needed |= !matches!(fate, BatchAction::Keep);
                let written = match fate {
                    BatchAction::Keep => batch,
                    BatchAction::Replace(other) => other,
                    BatchAction::Drop => continue,
                };
                self.go_on(written.header().total_len())?;
                output.push(&written, self.config).map_err(LogError::Io)?;
            }
        }
        if is_needed {
            output.finish(self.state, end_offset)?;
        }
        Ok(is_needed)
    }
}

/// Counts a segment's records from `offset` on, using the batch headers. A batch that spans
/// `offset` counts in full.
fn count_records(segment: &Segment, offset: i64) -> Result<u64, ReadError> {
    let mut walk = segment.walk_to(offset)?;
    let mut records = 0;
    while let Some(batch) = walk.next_batch()? {
        if offset < batch.header.next_offset() {
            records += u64::from(batch.header.record_count.unsigned_abs());
        }
    }
    Ok(records)
}

fn unreadable(segment: &Segment, offset: i64) -> impl FnOnce(UnreadableRecords) -> CleanError {
    let path = segment.log().path();
    move |source| CleanError::Records {
        path,
        offset,
        source,
    }
}

#[cfg(test)]
#[path = "cleaner_tests.rs"]
mod tests;
