//! Truncation: removes records from the end of a log, so that a follower agrees with its leader.
//!
//! Before a truncation, the caller must checkpoint a recovery point that is not above the new log
//! end offset. Otherwise a crash during the truncation looks like a loss of synced records.
//! [`LogView::end_after_truncation`] returns the new log end offset.

use std::sync::{Arc, atomic::Ordering};

use odradek_protocol::Offset;

use crate::{
    cleaner::swap::finish_swap,
    disk::detach_page,
    error::{IoError, LogError, ReadError},
    index::time::TimeEntry,
    log::Log,
    positions::BatchStart,
    producer_state::ProducerState,
    read::LogView,
    recovery::remove_files,
    replay::{list_snapshots, remove_snapshot, replay_producers},
    segment::Segment,
    segment_writer::SegmentWriter,
    segments::Segments,
    verify::CheckedWalk,
};

impl LogView {
    /// The log end after a truncation at `offset`. It is below `offset` if a batch reaches across
    /// `offset`, or if compaction left a gap there. Blocks.
    pub fn end_after_truncation(&self, offset: i64) -> Result<i64, ReadError> {
        let log_end = self.log_end_offset();
        let segments = Arc::clone(&*self.state.segments());
        let segment = segments.index_of(offset).and_then(|it| segments.get(it));
        let Some(segment) = segment.filter(|_| offset < log_end) else {
            return Ok(offset.min(log_end));
        };
        Ok(place_of_cut(segment, offset, self.state.local_start())?.0)
    }
}

impl Log {
    /// Removes everything at or above `offset`, including the whole batch that holds `offset`.
    pub fn truncate_to(&mut self, offset: Offset, now_ms: i64) -> Result<(), LogError> {
        self.check_writable()?;
        let Offset(offset) = offset;
        if self.state.log_end_offset() <= offset {
            return Ok(());
        }
        // Nothing of a lost file can stay.
        let is_lost = self.view().lost_files().contains(&offset);
        // The epochs and the producers of tiered records stay, also without a local record.
        let has_history = self.view().log_start_offset() < offset;
        let first = self.state.segments().first().base_offset();
        if offset < first
            || offset == first && !has_history
            || is_lost && offset == self.state.local_start()
        {
            return self.truncate_fully_and_start_at(Offset(offset), now_ms);
        }
        self.renew_synced_mark()?;
        self.writer.write_indexes()?;
        let state = Arc::clone(&self.state);
        let _no_cleaning = state.exclude_cleaning();
        let mut flushing = state.flushing.lock();
        let _deleted = finish_swap(&state, &mut flushing)?;
        let segments = Arc::clone(&*state.segments());
        let index = segments
            .index_of(offset - i64::from(is_lost))
            .expect("not below the first base offset");
        let segment = segments.get(index).expect("just found");
        let (end_offset, position) = place_of_cut(segment, offset, state.local_start())?;
        // After any failure from here on, the log must be opened again.
        state.set_broken(&mut flushing, true);

        // Update the readers' view first, so that they do not find data that is being removed.
        state.set_local_start(state.local_start().min(end_offset));
        state.lower_recovery_point(end_offset);
        state.set_log_end_offset(end_offset);
        let kept = segments.first_only(index + 1);
        state.replace_segments(kept.clone());
        for later in segments.iter().skip(index + 1).rev() {
            remove_files(state.disk(), later)?;
        }
        state.names_unsynced.store(true, Ordering::Release);
        self.writer = cut_segment(segment, position, Offset(end_offset), now_ms)?;
        state.take_roll_snapshots(i64::MAX);
        self.keep_deleted_producers(end_offset)?;
        let replayed = replay_producers(&state.context, state.dir(), &kept, end_offset)?;
        flushing.snapshot_offset = replayed.snapshot_offset;
        flushing.transaction_indexes = replayed.transaction_indexes;
        *state.evicted.lock() = replayed.evicted;
        state.take_over(replayed.producers, replayed.aborted);
        self.make_cut_durable(segment)?;
        self.forget_epochs_from(end_offset);
        state.set_broken(&mut flushing, false);
        Ok(())
    }

    /// Drops everything; the next record gets `offset`.
    pub fn truncate_fully_and_start_at(
        &mut self,
        offset: Offset,
        now_ms: i64,
    ) -> Result<(), LogError> {
        self.check_writable()?;
        self.renew_synced_mark()?;
        let Offset(offset) = offset;
        let state = Arc::clone(&self.state);
        let _no_cleaning = state.exclude_cleaning();
        let mut flushing = state.flushing.lock();
        state.set_broken(&mut flushing, true);
        let _deleted = finish_swap(&state, &mut flushing)?;
        let old = Arc::clone(&*state.segments());
        // A failure leaves any prefix of the log, and later checkpoints must not claim more.
        state.lower_recovery_point(offset.min(old.first().base_offset()));
        for segment in old.iter().rev() {
            remove_files(state.disk(), segment)?;
        }
        // Old epochs below the new segment would look like lost files after a crash.
        if old.first().base_offset() < offset {
            state.sync_names()?;
            match state.change_epochs(&mut flushing, |epochs| epochs.truncate_from_end(0)) {
                Err(error) if error.is_no_space() => {}
                saved => saved?,
            }
        }
        let segment = self.create_segment(offset)?;
        self.writer = SegmentWriter::new(Arc::clone(&segment), now_ms, None)?;
        state.replace_segments(Segments::new(vec![segment]));
        state.restart_at(offset);
        state.take_roll_snapshots(i64::MAX);
        for snapshot in list_snapshots(state.disk(), state.dir())? {
            remove_snapshot(state.disk(), state.dir(), snapshot)?;
        }
        (state.evicted.lock()).truncate(state.disk(), state.dir(), i64::MIN)?;
        *state.producers.lock() = ProducerState::new(state.context.producers);
        flushing.snapshot_offset = None;
        state.aborted.write().forget(&[], i64::MAX);
        state.save_aborted(&mut flushing)?;
        self.make_cut_durable(self.writer.segment())?;
        self.forget_epochs_from(0);
        state.set_broken(&mut flushing, false);
        Ok(())
    }
}

impl Log {
    /// Removes the epochs of the truncated records. The next flush saves the change; until then,
    /// recovery finds it by itself. This way a full disk cannot stop a truncation half way.
    fn forget_epochs_from(&self, end_offset: i64) {
        if self.state.epochs.write().truncate_from_end(end_offset) {
            self.state.epochs_unsaved.store(true, Ordering::Release);
        }
    }

    /// Truncated records and their snapshots must not reappear after the log has new records at
    /// those offsets.
    fn make_cut_durable(&self, segment: &Segment) -> Result<(), LogError> {
        let state = &self.state;
        let dir = self.state.dir();
        let synced = state.disk().sync_dir(dir).map_err(IoError::on("sync", dir));
        synced
            .and_then(|()| segment.sync())
            .map_err(|error| state.poison(error))
    }
}

/// The end offset and the size of a segment without the batch that holds `offset`. Recovery finds
/// the same end. It is below `offset` if compaction left a gap there.
///
/// The header of that batch may be corrupt. Corruption that reaches from readable records below
/// `offset` across `offset` is an error, because the cut would remove these records.
fn place_of_cut(segment: &Segment, offset: i64, log_start: i64) -> Result<(i64, u32), ReadError> {
    let mut walk = CheckedWalk::headers(segment, offset - 1)?;
    loop {
        let kept = (walk.next_offset(), walk.position());
        match walk.next_batch() {
            Ok(Some(batch)) if batch.header.last_offset() < offset => {}
            Ok(_) => return Ok(kept),
            Err(ReadError::Corrupt { .. }) if kept.0 == offset => return Ok(kept),
            Err(error @ ReadError::Corrupt { .. }) => {
                if offset < walk.skip_damage()?.offsets.end {
                    return (offset <= log_start).then_some(kept).ok_or(error);
                }
            }
            Err(error) => return Err(error),
        }
    }
}

/// Cuts a segment at `position`, and returns a writer that appends there.
fn cut_segment(
    segment: &Arc<Segment>,
    position: u32,
    end_offset: Offset,
    now_ms: i64,
) -> Result<SegmentWriter, LogError> {
    let Offset(end_offset) = end_offset;
    segment.unseal();
    let relative_offset = segment.relative(end_offset);
    segment.positions.truncate(BatchStart {
        relative_offset,
        position,
    });
    segment.publish_size(position);
    let handle = segment.handle()?;
    detach_page(&*handle, u64::from(position))
        .and_then(|()| handle.set_len(u64::from(position)))
        .map_err(|source| segment.error("cut", source))?;
    segment.hold_unsynced(handle);
    segment.distrust_from(position);
    segment.offset_index.cut_to_valid(end_offset, position)?;
    let last_time = segment.time_index.cut_to_valid(end_offset)?;
    // The time index knows the largest timestamp up to its last entry; the rest has to be read.
    let mut largest = last_time;
    let known_to = last_time.map_or_else(|| segment.base_offset(), |entry| entry.last_offset);
    let mut walk = segment.walk_to(known_to)?;
    let mut last_batch = None;
    while let Some(batch) = walk.next_batch()? {
        last_batch = Some(batch);
        let timestamp = batch.max_timestamp();
        if largest.is_none_or(|largest| largest.timestamp < timestamp) {
            let last_offset = batch.header.last_offset();
            largest = Some(TimeEntry {
                timestamp,
                last_offset,
            });
        }
    }
    segment.set_largest_timestamp(largest);
    Ok(SegmentWriter::new(Arc::clone(segment), now_ms, None)?.after(last_batch))
}
