//! Puts records from a backup in the place of a missing or corrupt segment. Everything here blocks.
//!
//! The new segment is written under a temporary name. It replaces nothing until it is complete.

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use odradek_protocol::{Offset, records::RecordBatch};

use crate::{
    cleaner::{output::Output, swap::finish_swap},
    config::LogConfig,
    damage::empty_header,
    error::{IoError, LogError},
    flush::flush_with_producers,
    log::Log,
    positions::BatchStart,
    read::LogView,
    replay::{list_snapshots, producers_from, remove_snapshot},
    segment::{CLEANED_SUFFIX, Segment},
    segments::Segments,
    state::{FlushState, LogState},
};

pub use crate::aborted::Aborted;

/// A segment that is being restored. Its files are removed if it is dropped before its use. The log
/// must not be compacted meanwhile.
pub struct RestoredSegment {
    state: Arc<LogState>,
    output: Output,
    /// From the base offset up to the next offset.
    offsets: Range<i64>,
    last_epoch: i32,
    /// The producer id and the offset of each transaction marker.
    markers: BTreeSet<(i64, i64)>,
    is_used: bool,
}

impl std::fmt::Debug for RestoredSegment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "restored offsets {:?}", self.offsets)
    }
}

impl LogView {
    /// The offsets that a restored segment can stand for, if `offset` is corrupt: the rest of its
    /// hole, or else its whole segment. `None` for the active segment.
    pub fn restorable(&self, offset: i64) -> Option<Range<i64>> {
        let segments = self.state.segments();
        let Some(index) = segments.index_of(offset) else {
            return Some(offset..segments.first().base_offset());
        };
        let base = segments.get(index)?.base_offset();
        let end = segments.get(index + 1)?.base_offset();
        Some(self.end_of_hole(offset).map_or(base, |_| offset)..end)
    }

    /// Begins a segment with this base offset.
    pub fn begin_restored(
        &self,
        base_offset: i64,
        now_ms: i64,
    ) -> Result<RestoredSegment, IoError> {
        Ok(RestoredSegment {
            state: Arc::clone(&self.state),
            output: Output::create(&self.state, Offset(base_offset), now_ms)?,
            offsets: base_offset..base_offset,
            last_epoch: -1,
            markers: BTreeSet::new(),
            is_used: false,
        })
    }
}

impl RestoredSegment {
    /// The offsets that it stands for so far.
    pub fn offsets(&self) -> Range<i64> {
        self.offsets.clone()
    }

    /// Appends a batch from the next offset on, or after a gap that compaction has left.
    pub fn push(&mut self, batch: &RecordBatch, config: &LogConfig) -> Result<(), IoError> {
        let header = batch.header();
        debug_assert!(self.offsets.end <= header.base_offset);
        self.offsets.end = header.next_offset();
        self.last_epoch = header.partition_leader_epoch;
        if header.attributes.is_control() {
            self.markers
                .insert((header.producer_id, header.base_offset));
        }
        self.output.push(batch, config)
    }

    /// Ends the segment at `end`, if compaction has removed its last batches from the backup.
    pub fn pad(&mut self, end: i64, epoch: i32, config: &LogConfig) -> Result<(), IoError> {
        if end <= self.offsets.end {
            return Ok(());
        }
        let header = empty_header(end - 1, 0, epoch.max(self.last_epoch), -1, &[]);
        let batch = RecordBatch::parse(&header.encode().to_vec().into());
        self.push(&batch.expect("the header is a whole batch"), config)
    }
}

impl Drop for RestoredSegment {
    fn drop(&mut self) {
        if !self.is_used {
            self.output.segment().discard(self.state.disk());
        }
    }
}

impl Log {
    /// Makes `new` a part of the log, durably. It may fill the beginning of a hole or of a missing
    /// start, or replace one whole closed segment. Returns `false` if it does none of these.
    pub fn put_restored(
        &mut self,
        mut new: RestoredSegment,
        aborted: &[Aborted],
        now_ms: i64,
    ) -> Result<bool, LogError> {
        self.check_writable()?;
        // A flush takes all segments before a synced one for synced.
        self.flush(now_ms)?;
        let state = &*self.state;
        let view = self.view();
        let offsets = new.offsets();
        let _no_cleaning = state.exclude_cleaning();
        let mut flushing = state.flushing.lock();
        let _deleted = finish_swap(state, &mut flushing)?;
        let Some(room) = view
            .restorable(offsets.start)
            .filter(|it| it.start == offsets.start)
        else {
            return Ok(false);
        };
        let mut segments: Vec<Arc<Segment>> = state.segments().iter().cloned().collect();
        let index = segments.partition_point(|it| it.base_offset() < offsets.start);
        let replaces = segments[index].base_offset() == offsets.start;
        let drops_records = replaces && view.end_of_hole(offsets.start).is_none();
        if offsets.is_empty() || room.end < offsets.end || drops_records && offsets.end < room.end {
            return Ok(false);
        }
        new.output.finish(state, room.end)?;
        let segment = Arc::clone(new.output.segment());
        if let Some(before) = index.checked_sub(1).map(|it| &segments[it]) {
            before.positions.truncate(BatchStart {
                relative_offset: before.relative(offsets.start),
                position: before.size(),
            });
        }
        segments.splice(index..index + usize::from(replaces), [Arc::clone(&segment)]);
        let segments = Segments::new(segments);
        let ended = ended_transactions(state, &mut flushing, &segments, &new)?;
        state.aborted.write().learn(aborted, &offsets, &new.markers);
        state.replace_segments(segments);
        for &(producer_id, start) in &ended {
            state
                .producers
                .lock()
                .correct_transaction(producer_id, start);
        }
        new.is_used = true;
        // Without its aborted transactions, the next start must not find the segment.
        let named = state.save_aborted(&mut flushing).and_then(|()| {
            segment.change_suffix(CLEANED_SUFFIX, "")?;
            let synced = state.disk().sync_dir(state.dir());
            synced.map_err(IoError::on("sync", state.dir()))
        });
        named.map_err(|error| state.poison(error))?;
        if index == 0 && !replaces {
            state.set_local_start(offsets.start);
        }
        if !ended.is_empty() {
            flush_with_producers(state, &mut flushing, 0, now_ms)?;
        }
        Ok(true)
    }
}

/// The producers whose transactions look open because a replay has missed their markers in `new`,
/// each with the start of its next one. Removes the snapshots that may have this mistake.
fn ended_transactions(
    state: &LogState,
    flushing: &mut FlushState,
    segments: &Segments,
    new: &RestoredSegment,
) -> Result<Vec<(i64, Option<i64>)>, LogError> {
    let has_marker = |&(start, id): &(i64, i64)| {
        new.markers
            .range((id, start)..=(id, i64::MAX))
            .next()
            .is_some()
    };
    let ended: Vec<_> = state
        .producers
        .lock()
        .open_transactions()
        .filter(has_marker)
        .collect();
    if ended.is_empty() {
        return Ok(Vec::new());
    }
    let later = producers_from(state, segments, new.offsets.start)?;
    for snapshot in list_snapshots(state.disk(), state.dir())? {
        if new.offsets.start < snapshot {
            remove_snapshot(state.disk(), state.dir(), snapshot)?;
        }
    }
    flushing.snapshot_offset = None;
    let next = |id| {
        later
            .open_transactions()
            .find(|it| it.1 == id)
            .map(|it| it.0)
    };
    Ok(ended.iter().map(|it| (it.1, next(it.1))).collect())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::{
        log_dir::PreviousStop,
        segment::{LOG_SUFFIX, segment_path},
        test_support::{LogFixture, NOW_MS, fill_to},
    };

    fn batches(log: &Log, mut offsets: Range<i64>) -> Vec<RecordBatch> {
        let mut all = Vec::new();
        while !offsets.is_empty() {
            let chunk = log.view().read_verified(&offsets, 1).unwrap();
            assert_eq!(chunk.damaged, None);
            offsets.start = chunk.next_offset;
            all.extend(chunk.batches);
        }
        all
    }

    #[test]
    fn a_missing_start_and_a_hole_come_back_in_parts_and_a_segment_only_as_a_whole() {
        let place = LogFixture::new(LogConfig::default());
        let mut log = place.open();
        for end in [2, 4, 6, 8, 10] {
            fill_to(&mut log, end, 10);
            log.roll(NOW_MS).unwrap();
        }
        let original = batches(&log, 0..10);
        let dir = log.state.dir().to_owned();
        log.close_clean(NOW_MS).unwrap();
        for base in [0, 4] {
            place
                .disk
                .remove_file(&segment_path(&dir, base, LOG_SUFFIX))
                .unwrap();
        }
        let mut log = place.try_open(PreviousStop::Clean, 10).unwrap().0;
        for (offsets, fits) in [
            (0..1, true),
            (1..2, true),
            (4..7, false),
            (4..6, true),
            (6..7, false),
            (6..8, true),
        ] {
            let mut new = log.view().begin_restored(offsets.start, NOW_MS).unwrap();
            for batch in &original[offsets.start as usize..offsets.end as usize] {
                new.push(batch, &place.config).unwrap();
            }
            assert_eq!(
                log.put_restored(new, &[], NOW_MS).unwrap(),
                fits,
                "{offsets:?}"
            );
        }
        assert_eq!(batches(&log, 0..10), original);
        drop(log);
        let (log, recovery) = place.try_open(PreviousStop::PageCacheLost, 10).unwrap();
        assert_eq!(
            (batches(&log, 0..10), recovery.missing_from),
            (original, None)
        );
    }
}
