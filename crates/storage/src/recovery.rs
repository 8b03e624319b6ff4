//! Opening a log: at once after a clean stop, by a bounded scan after a crash.
//!
//! The amount that is read depends on the previous stop:
//!
//! - after a clean stop: the headers after the last index entry, to find the end;
//! - after the process died: the batches after the last index entry of the active segment. Every
//!   finished write is in the page cache, index entries are written after their records, and only
//!   the last write can be torn;
//! - after the page cache was lost: everything from the recovery point on, and a little before it;
//! - after a failed sync: the same. Valid batches are written again, because the kernel marks the
//!   pages that did not reach the disk as clean, and would never write them by itself.
//!
//! A bad batch at or above the recovery point is a torn tail: the log is cut there. A bad batch
//! below the recovery point means that synced data was lost. Recovery does not cut the log then:
//! the log does not open, and the error gives the position. A caller that has another copy can
//! [accept](crate::log::Log::open_short) that, if no valid batch follows. A caller that has no
//! complete copy can [salvage](crate::log::Log::salvage) the log, or [end it at the
//! corruption](crate::log::Log::open_up_to_damage).
//!
//! Recovery needs no free space. It cuts and removes files. It skips index entries and snapshots
//! that do not fit on the disk; this only costs time later.

mod epochs;
mod files;
mod give_up;
mod indexing;
mod offsets;
mod salvage;
mod start;
mod swaps;
mod writes;

use std::{ops::Range, sync::Arc};

use odradek_protocol::records::{BatchError, HEADER_LEN};

use self::{
    epochs::learn_epochs,
    files::{SegmentFiles, find_segments},
    swaps::finish_swaps,
    writes::{complete_if_space, cut_file, write_again},
};
pub(crate) use self::{give_up::give_up_from, salvage::restore_bits};
use crate::{
    checkpoint::CheckpointError,
    context::LogContext,
    disk::Disk,
    error::{IoError, OpenError},
    leader_epoch::LeaderEpochCache,
    log_dir::PreviousStop,
    open_options::OpenOptions,
    positions::BatchStart,
    replay::{Replayed, list_snapshots, remove_snapshot, replay_producers},
    scan::{BatchAt, BatchWalk},
    segment::Segment,
    segment_writer::SegmentWriter,
    segments::Segments,
    state::{LogState, Opened},
};

/// The work that was done to open a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent findings")]
pub struct Recovery {
    /// Bytes of batches that were read and verified.
    pub bytes_scanned: u64,
    /// Bytes of batches whose headers were read to rebuild the producer state.
    pub bytes_replayed: u64,
    /// Bytes of batches that only the journal had.
    pub bytes_from_journal: u64,
    /// Bytes of a torn tail that were cut off.
    pub bytes_truncated: u64,
    /// Segments whose index files were missing and were rebuilt.
    pub indexes_rebuilt: u32,
    /// The disk may have changed the records from this offset on. A replica copies them again.
    pub suspect_from: Option<i64>,
    /// A salvaged log has corrupt batches, the first one at this offset.
    pub corrupt_from: Option<i64>,
    /// The log began at this offset, and nothing shows that the broker has deleted its first files.
    pub missing_from: Option<i64>,
    /// The last process synced each append before it was acknowledged.
    pub was_synced: bool,
    /// The page cache was lost or doubtful before the first record of a log that syncs each append.
    pub was_unused: bool,
    /// The last stop does not explain the bytes that were cut off, so they may be acknowledged.
    pub has_cut_records: bool,
    /// An index of aborted transactions was corrupt, and the log was read in its place.
    pub had_damaged_aborts: bool,
}

/// The corruption below the recovery point with which a log opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tolerance {
    None,
    MissingEnd,
    CorruptBatches,
}

/// How far recovery looks for a valid batch after a bad one.
const SEARCH_BYTES_MAX: u32 = 4 << 20;

/// The error for a file that ends where a batch is expected.
const MISSING: BatchError = BatchError::Incomplete {
    needed: HEADER_LEN,
    available: 0,
};

/// See [`Log::open`](crate::log::Log::open).
pub(crate) fn open(
    context: &LogContext,
    options: &OpenOptions,
    tolerance: Tolerance,
) -> Result<(Arc<LogState>, SegmentWriter, Recovery), OpenError> {
    let disk = context.disk().as_ref();
    finish_swaps(&context.files, &options.dir)?;
    let mut epochs = match LeaderEpochCache::load(disk, &options.dir) {
        // The batches on this disk do not have the epochs of remote segments.
        Err(CheckpointError::Malformed { .. }) if options.history_start.is_none() => {
            LeaderEpochCache::default()
        }
        loaded => loaded?,
    };
    start::finish_retention(context, options, &mut epochs)?;
    let found = find_segments(disk, &options.dir)?;
    let mut opening = Opening {
        context,
        options,
        tolerance,
        epochs,
        lost_headers: None,
        recovery: Recovery::default(),
    };
    let tail = if found.is_empty() {
        opening.start_anew(options.log_start_offset)?
    } else {
        opening.find_end(&found)?
    };
    let log_start_offset = tail
        .segments
        .first()
        .base_offset()
        .max(options.log_start_offset);
    opening.recovery.missing_from = start::missing_from(options, &opening.epochs, log_start_offset);
    let tail = if tail.end_offset < log_start_offset {
        // Every record that is left was deleted before the crash.
        opening.remove_segments(&tail.segments)?;
        opening.start_anew(log_start_offset)?
    } else {
        tail
    };
    opening.finish(tail, log_start_offset)
}

struct Opening<'a> {
    context: &'a LogContext,
    options: &'a OpenOptions,
    tolerance: Tolerance,
    epochs: LeaderEpochCache,
    /// Where the last batches without a usable header end, and the error if the replay needs them.
    lost_headers: Option<(i64, OpenError)>,
    recovery: Recovery,
}

/// The segments of a log whose end is known, and the writer that appends there.
struct Tail {
    segments: Segments,
    writer: SegmentWriter,
    end_offset: i64,
    /// The active segment was just created: its name is not durable.
    is_new: bool,
}

impl Opening<'_> {
    fn disk(&self) -> &dyn Disk {
        self.context.disk().as_ref()
    }

    fn suspect(&mut self, offset: i64) {
        let from = self.recovery.suspect_from.get_or_insert(offset);
        *from = offset.min(*from);
    }

    fn start_anew(&self, offset: i64) -> Result<Tail, OpenError> {
        let segment = Segment::create(&self.context.files, &self.options.dir, offset)?;
        let segment = Arc::new(segment);
        let writer = SegmentWriter::new(Arc::clone(&segment), self.options.now_ms, None)?;
        Ok(Tail {
            segments: Segments::new(vec![segment]),
            writer,
            end_offset: offset,
            is_new: true,
        })
    }

    fn find_end(&mut self, found: &[SegmentFiles]) -> Result<Tail, OpenError> {
        for files in found.iter().filter(|files| files.lacks_index) {
            self.rebuild_indexes(files)?;
        }
        let segments = Segments::new(self.segments_of(found));
        if self.options.previous_stop == PreviousStop::Clean {
            match self.end_after_clean_stop(&segments) {
                // The clean stop marker is wrong: recover as after a crash.
                Err(OpenError::Corrupt { .. }) => {}
                tail => return tail,
            }
        }
        self.end_after_crash(&segments)
    }

    fn segments_of(&self, found: &[SegmentFiles]) -> Vec<Arc<Segment>> {
        let OpenOptions {
            dir,
            recovery_point,
            previous_stop,
            ..
        } = self.options;
        let next = found.iter().skip(1).map(Some).chain([None]);
        found
            .iter()
            .zip(next)
            .map(|(files, next)| {
                let base_offset = files.base_offset;
                let end_offset = next.map_or(base_offset, |next| next.base_offset);
                let context_files = &self.context.files;
                let segment =
                    Segment::existing(context_files, dir, base_offset..end_offset, files.size);
                let is_synced =
                    end_offset < *recovery_point || *previous_stop == PreviousStop::Clean;
                match next {
                    Some(_) if is_synced => segment.mark_synced(),
                    Some(_) => {
                        segment.seal();
                        segment.distrust_from(0);
                    }
                    None => {}
                }
                Arc::new(segment)
            })
            .collect()
    }

    /// All files are complete, so the log ends after the last batch.
    fn end_after_clean_stop(&self, segments: &Segments) -> Result<Tail, OpenError> {
        let active = segments.active();
        let entry = active.offset_index.last().map_err(OpenError::Io)?;
        let from = entry.map_or(0, |entry| entry.position).min(active.size());
        let mut walk = BatchWalk::headers(active.log(), from..active.size())?;
        let mut end_offset = active.base_offset();
        let mut indexed = entry;
        let mut is_regular = true;
        let mut last_batch = None;
        while let Some(batch @ BatchAt { header, .. }) = walk.next_batch()? {
            last_batch = Some(batch);
            is_regular &= match indexed.take() {
                Some(entry) => entry.last_offset == header.last_offset(),
                None => end_offset == header.base_offset,
            };
            end_offset = header.next_offset();
        }
        let synced_end = self.options.recovery_point;
        if let Some(last) =
            last_batch.filter(|it| it.header.base_offset < synced_end && synced_end < end_offset)
        {
            // The disk may have changed the number of its offsets.
            walk.back_to(&last);
            walk.verify_checksums();
            walk.next_batch()?;
        }
        if !is_regular && end_offset != synced_end {
            return Err(walk.corrupt(MISSING).into());
        }
        self.check_not_short(active, active.size(), end_offset)?;
        let writer = SegmentWriter::new(Arc::clone(active), self.options.now_ms, None)?;
        Ok(Tail {
            segments: segments.clone(),
            writer: writer.after(last_batch),
            end_offset,
            is_new: false,
        })
    }

    /// Verifies the batches that may be corrupt, segment by segment, and cuts the log at the first
    /// bad or missing batch.
    fn end_after_crash(&mut self, segments: &Segments) -> Result<Tail, OpenError> {
        let count = segments.iter().len();
        let first = match self.options.previous_stop {
            PreviousStop::ProcessDied => count - 1,
            // The segment of the last synced record: its indexes may not be synced.
            _ => segments
                .index_of(self.options.recovery_point - 1)
                .unwrap_or(0),
        };
        for index in first..count {
            let segment = segments.get(index).expect("counted above");
            let entries = self.lasting_entries(segment)?;
            let trusted = self.trusted_part(segment, index == first)?;
            let next_base = segments.get(index + 1).map(|next| next.base_offset());
            let (mut writer, end) = self.scan(segment, trusted, &entries, next_base)?;
            if self.options.previous_stop == PreviousStop::SyncFailed {
                write_again(segment, trusted.batches_to..end.position)?;
                if self.context.files.needs_flush() {
                    // The background flush does not run yet.
                    segment.sync_batches()?;
                }
            }
            let is_last = next_base.is_none();
            if end.damage.is_none() && next_base == Some(end.next_offset) {
                complete_if_space(&mut writer)?;
                continue;
            }
            if !is_last || end.damage.is_some() {
                let damage = end.damage.unwrap_or(MISSING);
                let is_torn = matches!(damage, BatchError::Incomplete { .. });
                let is_all_seen = segment.size() - end.position <= SEARCH_BYTES_MAX;
                if !(self.tolerance == Tolerance::MissingEnd && is_last && is_all_seen)
                    || is_followed_by_batch(segment, end.position, end.next_offset)?
                {
                    self.check_above_recovery_point(
                        segment,
                        end.position,
                        end.next_offset,
                        damage,
                    )?;
                }
                // The death of a process can only leave a batch incomplete.
                if !is_torn && self.options.previous_stop == PreviousStop::ProcessDied {
                    self.suspect(end.next_offset);
                    self.recovery.has_cut_records = true;
                } else if self.options.config.syncs_each_append()
                    || self.options.previous_stop == PreviousStop::ProcessDied
                {
                    self.recovery.has_cut_records =
                        is_followed_by_batch(segment, end.position, end.next_offset)?;
                }

                self.cut(segments, index, end.position)?;
            }
            if self.tolerance != Tolerance::MissingEnd {
                self.check_not_short(segment, end.position, end.next_offset)?;
            }
            segment.unseal();
            let kept = segments.first_only(index + 1);
            let end_offset = end.next_offset;
            return Ok(Tail {
                segments: kept,
                writer,
                end_offset,
                is_new: false,
            });
        }
        unreachable!("the last segment is never followed by another")
    }

    /// Ends the log at `position` of the segment with that index.
    fn cut(&mut self, segments: &Segments, index: usize, position: u32) -> Result<(), OpenError> {
        let later: Vec<_> = segments.iter().skip(index + 1).cloned().collect();
        if !later.is_empty() {
            self.remove_segments(&Segments::new(later))?;
        }
        let segment = segments.get(index).expect("the caller has it");
        self.recovery.bytes_truncated += u64::from(segment.size() - position);
        cut_file(segment, position)?;
        tracing::warn!(
            segment = %segment.log().path().display(),
            position,
            "removed an incomplete batch (torn tail) from the end of the log"
        );
        Ok(())
    }

    /// Removes the files of segments, newest first, so that the remaining log has no holes.
    fn remove_segments(&mut self, segments: &Segments) -> Result<(), OpenError> {
        for segment in segments.iter().rev() {
            self.recovery.bytes_truncated += u64::from(segment.size());
            remove_files(self.disk(), segment)?;
        }
        Ok(())
    }

    /// Returns an error if the batch that should start at `position` was synced.
    fn check_above_recovery_point(
        &self,
        segment: &Segment,
        position: u32,
        offset: i64,
        source: BatchError,
    ) -> Result<(), OpenError> {
        if self.options.recovery_point <= offset {
            return Ok(());
        }
        let path = segment.log().path();
        Err(OpenError::Corrupt {
            path,
            position: u64::from(position),
            source,
        })
    }

    fn check_not_short(
        &self,
        segment: &Segment,
        position: u32,
        end_offset: i64,
    ) -> Result<(), OpenError> {
        self.check_above_recovery_point(segment, position, end_offset, MISSING)
    }

    fn finish(
        mut self,
        tail: Tail,
        log_start_offset: i64,
    ) -> Result<(Arc<LogState>, SegmentWriter, Recovery), OpenError> {
        let Tail {
            segments,
            writer,
            end_offset,
            is_new,
        } = tail;
        let OpenOptions {
            dir,
            recovery_point,
            previous_stop,
            now_ms,
            config,
            ..
        } = self.options;
        let active = segments.active();
        active.positions.truncate(BatchStart {
            relative_offset: active.relative(end_offset),
            position: active.size(),
        });
        self.rebuild_lost_epochs(&segments, end_offset);
        let first_known = self.first_known(segments.first().base_offset(), end_offset)?;
        // The next start must find a missing start again.
        let first_known = match self.options.history_start {
            None => first_known.min(self.recovery.missing_from.unwrap_or(first_known)),
            Some(_) => first_known,
        };
        self.trim_epochs(first_known..end_offset)?;
        let replayed = self.replay(&segments, end_offset)?;
        let found = &replayed.epochs;
        let learned = learn_epochs(&mut self.epochs, found, log_start_offset, *recovery_point);
        if let Some(offset) = learned.suspect_from {
            self.suspect(offset);
        }
        if self.recovery.bytes_truncated != 0 {
            self.disk()
                .sync_dir(dir)
                .map_err(IoError::on("sync", dir))?;
        }
        let opened = Opened {
            segments,
            local_start: log_start_offset,
            history_start: self.options.history_start,
            log_end_offset: end_offset,
            recovery_point: (*recovery_point).min(end_offset),
            // Nothing on the disk tells where the gaps are.
            copied_gaps_end: if config.cleanup_compact {
                end_offset
            } else {
                0
            },
            epochs: self.epochs,
            epochs_unsaved: learned.has_changed,
            producers: replayed.producers,
            evicted: replayed.evicted,
            aborted: replayed.aborted,
            transaction_indexes: replayed.transaction_indexes,
            snapshot_offset: replayed.snapshot_offset,
            // With nothing synced yet, the first flush syncs all names anyway.
            names_unsynced: *recovery_point != 0
                && (is_new || *previous_stop != PreviousStop::Clean),
        };
        let state = LogState::new(self.context.clone(), dir.clone(), opened, *now_ms);
        Ok((state, writer, self.recovery))
    }

    fn replay(&mut self, segments: &Segments, end_offset: i64) -> Result<Replayed, OpenError> {
        let replayed = replay_producers(self.context, &self.options.dir, segments, end_offset)?;
        if let Some((end, error)) = self.lost_headers.take()
            && (replayed.snapshot_offset < Some(end) || replayed.has_damaged_index)
        {
            return Err(error);
        }
        self.recovery.bytes_replayed = replayed.bytes;
        self.recovery.had_damaged_aborts = replayed.has_damaged_index;
        Ok(replayed)
    }

    /// The first offset whose epoch the log keeps. A crash may have interrupted a restart at the
    /// end of remote segments. So their epochs count only together with the producers at the first
    /// segment, or with later records: a full disk may have had no room for those producers.
    fn first_known(&self, first_offset: i64, end_offset: i64) -> Result<i64, IoError> {
        let Some(start) = self.options.history_start.filter(|it| *it < first_offset) else {
            return Ok(first_offset);
        };
        let is_whole = first_offset < end_offset
            || list_snapshots(self.disk(), &self.options.dir)?.contains(&first_offset);
        Ok(if is_whole { start } else { first_offset })
    }

    /// Removes the epochs of records that are no longer in the log. The cache in memory is correct
    /// even if the file cannot be written now; the next change writes the file.
    fn trim_epochs(&mut self, kept: Range<i64>) -> Result<(), IoError> {
        if self.epochs.truncate_from_end(kept.end)
            && let Err(error) = self.epochs.save(self.context, &self.options.dir)
        {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "cannot save leader epochs"
            );
        }
        if self.epochs.truncate_from_start(kept.start) {
            // Deleted segments must not reappear after their epochs are removed.
            let dir = &self.options.dir;
            self.disk()
                .sync_dir(dir)
                .map_err(IoError::on("sync", dir))?;
        }
        Ok(())
    }
}

/// Whether a valid batch follows the bad one at `position`. Then that one was not the last write.
fn is_followed_by_batch(segment: &Segment, position: u32, offset: i64) -> Result<bool, OpenError> {
    let end = segment
        .size()
        .min(position.saturating_add(SEARCH_BYTES_MAX));
    let mut walk = BatchWalk::verified_from(segment.log(), position..end, 0)?;
    Ok(walk.search(|it| offset < it.base_offset)?.is_some())
}

/// Removes the files of a segment, and the producer snapshot at its start.
pub(crate) fn remove_files(disk: &dyn Disk, segment: &Segment) -> Result<(), IoError> {
    segment.release();
    let indexes = [
        segment.offset_index.file.file(),
        segment.time_index.file.file(),
    ];
    for file in [segment.log()].into_iter().chain(indexes) {
        let path = file.path();
        match disk.remove_file(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(IoError::on("remove", &path)(error));
            }
            _ => {}
        }
    }
    match segment.log().path().parent() {
        Some(dir) => remove_snapshot(disk, dir, segment.base_offset()),
        None => Ok(()),
    }
}

#[cfg(test)]
#[path = "recovery_tests.rs"]
mod tests;
