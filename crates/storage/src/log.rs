//! The only writer of one partition's log.
//!
//! [`Log`] changes only under `&mut self`, so its owner decides when. It shares
//! [`LogState`](crate::state) with the readers and the background flusher. It never waits for them,
//! except when a change removes something that a flush relies on.
//!
//! **Invariant:** records that an append reports as written are in the file (in the page cache, not
//! necessarily on the disk) and visible to readers. Records that it reports as failed are not
//! visible, now or after a restart.

use std::sync::{Arc, atomic::Ordering};

use odradek_protocol::LeaderEpoch;

use crate::{
    append_times::AppendTimes,
    arrivals::Arrivals,
    cleaner::LogCleaner,
    config::LogConfig,
    error::{IoError, LogError, OpenError},
    flush::{LogFlusher, flush_for_writer, sync_to_unpin},
    log_dir::{self, PartitionDir},
    pending_deletion::PendingDeletion,
    purge_point::PurgePoint,
    read::LogView,
    recovery::{self, Recovery, Tolerance},
    segment::Segment,
    segment_writer::SegmentWriter,
    state::LogState,
};
pub use crate::{context::LogContext, open_options::OpenOptions};

/// The writer of one partition's log. Every call may block; reads go through [`LogView`].
#[derive(Debug)]
pub struct Log {
    pub(crate) state: Arc<LogState>,
    view: LogView,
    pub(crate) config: LogConfig,
    pub(crate) writer: SegmentWriter,
    pub(crate) append_times: AppendTimes,
}

impl Log {
    /// Opens or creates the log in a partition directory, and runs recovery after a crash.
    pub fn open(context: &LogContext, options: OpenOptions) -> Result<(Self, Recovery), OpenError> {
        Self::open_with(context, options, Tolerance::None)
    }

    /// Like [`open`](Self::open), but accepts files that end below the recovery point. It never
    /// removes a valid batch there.
    pub fn open_short(
        context: &LogContext,
        options: OpenOptions,
    ) -> Result<(Self, Recovery), OpenError> {
        Self::open_with(context, options, Tolerance::MissingEnd)
    }

    /// Like [`open_short`](Self::open_short), but also gives up the valid batches after corruption.
    pub fn open_up_to_damage(
        context: &LogContext,
        options: &OpenOptions,
    ) -> Result<(Self, Recovery), OpenError> {
        let disk = context.disk().as_ref();
        loop {
            let opened = Self::open_short(context, options.clone());
            let Err(OpenError::Corrupt { path, position, .. }) = &opened else {
                return opened;
            };
            if !recovery::give_up_from(disk, &options.dir, path, *position)? {
                return opened;
            }
        }
    }

    /// Like [`open`](Self::open), but restores a flipped bit in the head of a batch or in a
    /// transaction marker, and passes over other corrupt batches. [`Recovery::corrupt_from`] names
    /// the first of those.
    pub fn salvage(
        context: &LogContext,
        options: &OpenOptions,
    ) -> Result<(Self, Recovery), OpenError> {
        Self::restore_bits_and_open(context, options, Tolerance::CorruptBatches)
    }

    /// Like [`salvage`](Self::salvage), but fails if any corruption remains.
    pub fn mend(
        context: &LogContext,
        options: &OpenOptions,
    ) -> Result<(Self, Recovery), OpenError> {
        Self::restore_bits_and_open(context, options, Tolerance::None)
    }

    fn restore_bits_and_open(
        context: &LogContext,
        options: &OpenOptions,
        afterwards: Tolerance,
    ) -> Result<(Self, Recovery), OpenError> {
        let mut tolerance = Tolerance::None;
        let mut examined = Vec::new();
        loop {
            match Self::open_with(context, options.clone(), tolerance) {
                Err(OpenError::Corrupt { path, .. }) if !examined.contains(&path) => {
                    recovery::restore_bits(context, options, &path)?;
                    examined.push(path);
                    tolerance = afterwards;
                }
                opened => return opened,
            }
        }
    }

    fn open_with(
        context: &LogContext,
        options: OpenOptions,
        tolerance: Tolerance,
    ) -> Result<(Self, Recovery), OpenError> {
        let (state, writer, mut recovery) = recovery::open(context, &options, tolerance)?;
        state
            .bytes_since_snapshot
            .store(recovery.bytes_replayed, Ordering::Relaxed);
        let view = LogView::new(Arc::clone(&state));
        let mut log = Self {
            state,
            view,
            config: options.config,
            writer,
            append_times: AppendTimes::new(context.producers.expiration_ms, options.now_ms),
        };
        log.sync_all_records(false);
        log.find_synced_mark(options.previous_stop, options.now_ms, &mut recovery)?;
        let state = &log.state;
        let purge_point = PurgePoint::load(state.disk(), state.dir(), state.log_end_offset())?;
        *state.purge_point.write() = purge_point;
        *state.arrivals.write() = Arrivals::load(state.disk(), state.dir())?;
        let lacks_summary = state.flushing.lock().transaction_indexes.lacks_summary();
        if recovery.had_damaged_aborts || lacks_summary {
            // Otherwise an idle log is read at each start. After a failure, a flush saves them.
            let _ = log.state.save_aborted(&mut log.state.flushing.lock());
        }
        Ok((log, recovery))
    }

    /// The read side; clones share it.
    pub fn view(&self) -> &LogView {
        &self.view
    }

    /// A handle with which a background task flushes, without delaying appends.
    pub fn flusher(&self) -> LogFlusher {
        LogFlusher::new(Arc::clone(&self.state))
    }

    /// A handle with which a background task compacts, without delaying appends.
    pub fn cleaner(&self) -> LogCleaner {
        LogCleaner::new(Arc::clone(&self.state))
    }

    /// The configuration in force.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Changes the topic's configuration from the next append on.
    pub fn update_config(&mut self, config: LogConfig) {
        // After a failure the directory is offline, so no append follows.
        if config.syncs_each_append() || self.unmark_synced().is_ok() {
            self.config = config;
            self.sync_all_records(false);
        }
    }

    /// Notes that this replica leads in `epoch`, from the log end offset on.
    ///
    /// This changes only the memory. The flush of the epoch's first batch makes it durable. Until
    /// there is a batch, a crash loses nothing, because the leader calls this again after a
    /// restart.
    pub fn start_leader_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.check_writable()?;
        let end = self.state.log_end_offset();
        self.state.epochs.write().assign(epoch, end);
        // An unclean election can choose a replica that has not finished its first copy.
        let mut purge_point = self.state.purge_point.write();
        *purge_point = purge_point.at_most(end);
        Ok(())
    }

    /// Syncs everything appended so far. Returns the new recovery point.
    pub fn flush(&mut self, now_ms: i64) -> Result<i64, LogError> {
        flush_for_writer(&self.state, now_ms)
    }

    /// Starts a new segment, unless the active one is empty.
    pub fn roll(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_writable()?;
        if self.writer.segment().size() == 0 {
            return Ok(());
        }
        // Complete the old segment first: once a newer one exists, its files are assumed complete.
        self.writer.complete_files()?;
        let base_offset = self.state.log_end_offset();
        let segment = self.create_segment(base_offset)?;
        let writer = SegmentWriter::new(Arc::clone(&segment), now_ms, Some(&self.writer))?;
        let sealed = std::mem::replace(&mut self.writer, writer);
        self.state.keep_roll_snapshot(base_offset);
        sealed.seal(&self.state.context.positions);
        self.state.add_active_segment(&segment);
        Ok(())
    }

    /// Releases preallocated disk space that is not used yet.
    pub fn give_back_preallocated(&mut self) -> Result<(), LogError> {
        self.check_writable()?;
        Ok(self.writer.trim()?)
    }

    /// Forgets producers that wrote nothing for `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now_ms: i64) {
        let expired_end = self.append_times.expired_end(now_ms);
        self.state.producers.lock().expire(now_ms, expired_end);
        let expiration_ms = self.state.context.producers.expiration_ms;
        self.expire_evicted_producers(now_ms.saturating_sub(expiration_ms));
    }

    /// Raises the local log start offset to `offset`, for `DeleteRecords` or to follow the leader.
    /// The next [`expire`](Self::expire) finds the segments wholly below it. Returns whether the
    /// offset moved. The change is durable once the caller has checkpointed it.
    pub fn advance_log_start(&mut self, offset: i64) -> Result<bool, LogError> {
        self.check_writable()?;
        let log_start_offset = self.state.local_start();
        let log_end_offset = self.state.log_end_offset();
        if log_end_offset < offset {
            return Err(LogError::OffsetOutOfRange {
                offset,
                log_start_offset,
                log_end_offset,
            });
        }
        if offset <= log_start_offset {
            return Ok(false);
        }
        // After a crash, a replay could not begin at a log start that is inside a batch.
        if self.view.is_marked_synced() && self.state.durable.in_segments() < offset {
            flush_for_writer(
                &self.state,
                self.state.last_flush_ms.load(Ordering::Relaxed),
            )?;
        }
        self.state.set_local_start(offset);
        Ok(true)
    }

    /// Flushes, saves the producers and completes files, so that the next open needs no scan.
    /// Returns the recovery point, which is the log's end.
    pub fn close_clean(mut self, now_ms: i64) -> Result<i64, LogError> {
        self.check_writable()?;
        self.state.end_cleaning();
        self.writer.complete_files()?;
        self.writer.seal(&self.state.context.positions);
        let end = self.flusher().flush(now_ms)?;
        self.state.flushing.lock().closed = true;
        Ok(end)
    }

    /// Closes the log without changing its files. Waits for a running flush or compaction.
    pub fn abandon(self) {
        self.state.end_cleaning();
        if self.state.needs_journal_below(i64::MAX) {
            // The journal will drop the entries of this log. Its folder may have been moved, so
            // only the open files can be synced.
            let segments = self.state.segments();
            let pinned = segments.iter().filter(|it| it.is_pinned());
            pinned.for_each(|it| sync_to_unpin(&self.state, it));
        }
        self.state.flushing.lock().closed = true;
        for segment in self.state.segments().iter() {
            segment.release();
            segment.retire();
        }
    }

    /// Deletes the log: renames its directory to `topic-partition.<uuid>-delete`, to be removed
    /// later. Reads under way can finish. Remove the log's recovery point first: a log that is
    /// created under the same name must not inherit it.
    pub fn delete(self, uuid: uuid::Uuid, now_ms: i64) -> Result<PendingDeletion, LogError> {
        let state = &*self.state;
        // Neither compaction nor a flush may look for the directory under its old name.
        state.end_cleaning();
        let mut flushing = state.flushing.lock();
        flushing.closed = true;
        for segment in state.segments().iter() {
            segment.release();
        }
        let dir = state.dir();
        let name = dir
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default();
        let renamed = dir.with_file_name(match log_dir::partition_of(name) {
            Some(partition) => PartitionDir::deleted_name(&partition, uuid),
            None => format!("{name}.{}-delete", uuid.simple()),
        });
        state
            .disk()
            .rename(dir, &renamed)
            .map_err(IoError::on("rename", dir))?;
        let parent = state.parent_dir();
        state
            .disk()
            .sync_dir(parent)
            .map_err(IoError::on("sync", parent))?;
        let segments = state.segments();
        for segment in segments.iter() {
            segment.moved_to(&renamed);
            segment.retire();
        }
        Ok(PendingDeletion {
            due_ms: self.due_ms(now_ms),
            paths: vec![renamed],
            bytes: segments.size_bytes(),
        })
    }

    /// Whether a truncation has failed half way. Then this log refuses all changes.
    pub fn is_broken(&self) -> bool {
        self.state.is_broken()
    }

    /// An error if nothing may be written any more.
    pub(crate) fn check_writable(&self) -> Result<(), LogError> {
        self.state.check_writable()
    }

    /// Creates the files of a segment; the next flush makes their names durable.
    pub(crate) fn create_segment(&self, base_offset: i64) -> Result<Arc<Segment>, IoError> {
        let state = &self.state;
        let segment = Segment::create(&state.context.files, state.dir(), base_offset)?;
        state.names_unsynced.store(true, Ordering::Release);
        Ok(Arc::new(segment))
    }

    /// When files deleted now may be removed.
    pub(crate) fn due_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_add_unsigned(self.config.file_delete_delay_ms)
    }

    /// The jitter that is subtracted from `segment.ms` for the active segment. It is constant for
    /// one segment but differs between segments, so that they do not all roll at once.
    pub(crate) fn roll_jitter_ms(&self) -> u64 {
        let jitter_ms = self
            .config
            .segment_jitter_ms
            .min(self.config.roll_after_ms());
        if jitter_ms == 0 {
            return 0;
        }
        let dir = self.state.dir().as_os_str().as_encoded_bytes();
        let base_offset = self.writer.segment().base_offset().to_be_bytes();
        u64::from(crc32c::crc32c_append(crc32c::crc32c(dir), &base_offset)) % jitter_ms
    }
}

#[cfg(test)]
#[path = "log_tests.rs"]
mod tests;
