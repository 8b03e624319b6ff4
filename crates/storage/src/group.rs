//! Appends a group of requests with one shared write. Each request gets its offsets or an error.
//!
//! Batches are collected in a *run*. The run is written when the group ends, or when the next batch
//! needs a new segment. Bodies are never copied: the write takes each patched header, and the body
//! directly from the request frame.

use std::sync::{Arc, atomic::Ordering};

use odradek_protocol::{
    LeaderEpoch,
    records::{RecordBatch, TimestampType},
};
use smallvec::SmallVec;

use crate::{
    append::{
        Admission, AppendContext, AppendOrigin, AppendOutcome, AppendRequest, AppendResults,
        Appended, CheckedBatches, check,
    },
    error::{AppendError, IoError, LogError},
    flush::sync_to_unpin,
    journal::of_log::Uncopied,
    leader_epoch::LeaderEpochCache,
    log::Log,
    producer_state::{
        PendingProducers, SequenceCheck, SequenceError, SequencedBatch, TransactionError,
        TransactionMarker,
    },
    replay::transaction_marker,
    retry,
    segment_writer::{PlacedBatch, WriteError},
    writeback::DirtyRange,
};

impl Log {
    /// Appends many requests with one write, or more if a segment is rolled in between. Each
    /// request succeeds or fails on its own. A failed write fails its requests and all later ones.
    /// The successful requests are readable when this returns.
    pub fn append_group(
        &mut self,
        requests: &[AppendRequest],
        context: AppendContext,
    ) -> AppendOutcome {
        let end_before = self.state.log_end_offset();
        let (results, dirty) = append_group(self, requests, context);
        // A failed request of a follower may have left its first batches in the log.
        if end_before < self.state.log_end_offset() {
            self.append_times.note(end_before, context.now_ms);
        }
        self.evict_excess_producers();
        AppendOutcome { results, dirty }
    }
}

fn append_group(
    log: &mut Log,
    requests: &[AppendRequest],
    context: AppendContext,
) -> (AppendResults, Vec<DirtyRange>) {
    if log.check_writable().is_err() {
        let results = requests.iter().map(|_| Err(AppendError::Offline));
        return (results.collect(), Vec::new());
    }
    let run = Run::starting_at(log.state.log_end_offset(), 0);
    let mut group = Group {
        log,
        context,
        run,
        results: SmallVec::new(),
        dirty: Vec::new(),
        failed: None,
    };
    for request in requests {
        let result = match &group.failed {
            Some(error) => Err(error.clone()),
            None => check(request, &group.log.config, context)
                .and_then(|batches| group.place_all(batches, request)),
        };
        group.results.push(result);
    }
    // A failure is in the results already.
    let _ = group.write_run();
    (group.results, group.dirty)
}

struct Group<'a> {
    log: &'a mut Log,
    context: AppendContext,
    run: Run,
    results: AppendResults,
    dirty: Vec<DirtyRange>,
    /// Set when a write has failed. The remaining requests of the group get this error.
    failed: Option<AppendError>,
}

/// A run is written when it is larger than this. Groups are smaller as they arrive, but
/// `compression.type` can make each of their batches thousands of times larger.
const RUN_BYTES_MAX: u64 = 8 << 20;

/// Batches that have their offsets but are not written yet.
struct Run {
    batches: SmallVec<PlacedBatch, 1>,
    bytes: u64,
    next_offset: i64,
    producers: PendingProducers,
    /// The first request with batches in this run. If the write fails, this request and all later
    /// ones fail.
    first_request: usize,
}

impl Run {
    /// Whether the batches lack an offset between `log_end` and their own end.
    fn has_gap_after(&self, log_end: i64) -> bool {
        let offsets = self
            .batches
            .iter()
            .map(|it| it.last_offset + 1 - it.base_offset);
        offsets.sum::<i64>() < self.next_offset - log_end
    }

    fn starting_at(next_offset: i64, first_request: usize) -> Self {
        Self {
            batches: SmallVec::new(),
            bytes: 0,
            next_offset,
            producers: PendingProducers::default(),
            first_request,
        }
    }
}

impl Group<'_> {
    fn place_all(
        &mut self,
        batches: CheckedBatches,
        request: &AppendRequest,
    ) -> Result<Appended, AppendError> {
        let mut whole: Option<Appended> = None;
        for batch in batches {
            let placed = self.place(batch, request)?;
            whole = Some(whole.map_or(placed, |whole| Appended {
                last_offset: placed.last_offset,
                ..whole
            }));
        }
        whole.ok_or(AppendError::NotOneBatch { found: 0 })
    }

    /// Adds a batch to the run. If the batch needs a new segment, the current run is written first.
    fn place(
        &mut self,
        mut batch: RecordBatch,
        request: &AppendRequest,
    ) -> Result<Appended, AppendError> {
        let admission = request.admission;
        let sequenced = SequencedBatch::from_header(batch.header());
        let marker = transaction_marker(&batch);
        if batch.header().has_producer_id() {
            self.log.recall_producer(batch.header().producer_id)?;
        }
        match self.context.origin {
            AppendOrigin::Client => {
                if let Some(marker) = &marker {
                    self.check_marker(marker, admission)?;
                } else if let Some(original) = self.check_producer(&batch, request)? {
                    return Ok(original);
                }
                batch.assign(self.run.next_offset, self.context.leader_epoch.0);
                if marker.is_none() {
                    let offset = self.run.next_offset;
                    let timestamp = batch.header().max_timestamp;
                    let noted = self
                        .log
                        .note_arrival(offset, timestamp, self.context.now_ms);
                    noted.map_err(|error| self.fail(error))?;
                }
            }
            AppendOrigin::Leader => {
                let base_offset = batch.header().base_offset;
                let log_end_offset = self.run.next_offset;
                if base_offset < log_end_offset {
                    return Err(AppendError::OutOfOrderOffsets {
                        base_offset,
                        log_end_offset,
                    });
                }
            }
        }
        let header = *batch.header();
        let placed = PlacedBatch {
            header: header.encode(),
            body: batch.body().clone(),
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
        };
        if RUN_BYTES_MAX < self.run.bytes {
            self.write_run()?;
        }
        self.make_room_for(&placed)?;
        if let Some(epoch) = LeaderEpoch::from_wire(header.partition_leader_epoch) {
            self.enter_epoch(self.credible(epoch), placed.base_offset)?;
        }
        let known = &self.log.state.producers;
        let pending = &mut self.run.producers;
        if let Some(sequenced) = &sequenced {
            pending.append(&known.lock(), sequenced, placed.base_offset);
        } else if let Some(marker) = &marker {
            pending.end_transaction(&known.lock(), marker, placed.base_offset);
            if matches!(admission, Admission::Marker { raises_epoch: true }) {
                pending.keep_confirmations(marker.producer_id);
            }
        }
        let appended = Appended {
            base_offset: placed.base_offset,
            last_offset: placed.last_offset,
            log_append_time_ms: self.log_append_time(placed.max_timestamp),
            log_start_offset: self.log.state.log_start_offset(),
            duplicate: false,
        };
        self.run.bytes += u64::from(placed.len());
        self.run.next_offset = placed.last_offset + 1;
        self.run.batches.push(placed);
        Ok(appended)
    }

    /// The epoch to note for the next batch. Epochs never fall within a log, so a lower one in a
    /// leader's batch is corruption that no checksum covers. The leader has confirmed the epoch of
    /// the record before it (see `check_leader`), so that epoch continues.
    fn credible(&self, epoch: LeaderEpoch) -> LeaderEpoch {
        // The leader has not seen the epochs of deleted records.
        let is_empty = self.run.next_offset <= self.log.state.local_start();
        if self.context.origin == AppendOrigin::Client || is_empty {
            return epoch;
        }
        let epochs = self.log.state.epochs.read();
        let before = epochs.epoch_for_offset(self.run.next_offset - 1);
        before.map_or(epoch, |before| before.max(epoch))
    }

    fn check_marker(
        &self,
        marker: &TransactionMarker,
        admission: Admission,
    ) -> Result<(), AppendError> {
        let raises_epoch = admission == Admission::Marker { raises_epoch: true };
        let mut producers = self.log.state.producers.lock();
        self.log
            .state
            .forget_mirrored(&mut producers, marker.producer_id);
        self.run
            .producers
            .check_marker(&producers, marker, raises_epoch)
            .map_err(AppendError::Transaction)
    }

    /// Checks the batch against its producer's state. If it is a duplicate, returns the result of
    /// the original request.
    fn check_producer(
        &self,
        batch: &RecordBatch,
        request: &AppendRequest,
    ) -> Result<Option<Appended>, AppendError> {
        let header = batch.header();
        let admission = request.admission;
        let Some(sequenced) = SequencedBatch::from_header(header) else {
            let producer_id = header.producer_id;
            return if header.attributes.is_transactional() {
                let nobodys = TransactionError::Unconfirmed { producer_id };
                Err(AppendError::Transaction(nobodys))
            } else {
                Ok(None)
            };
        };
        let mut producers = self.log.state.producers.lock();
        self.log
            .state
            .forget_inherited(&mut producers, sequenced.producer_id);
        let pending = &self.run.producers;
        let verdict = if matches!(admission, Admission::Staged(_)) {
            let checked = pending.check_epoch(&producers, &sequenced);
            checked.map(|()| SequenceCheck::Append)
        } else if request.follows_unacknowledged {
            pending.check_from_zero(&producers, &sequenced)
        } else if !request.has_epoch_per_transaction
            && pending.lacks_sequence(&producers, &sequenced)
        {
            Ok(SequenceCheck::Append)
        } else {
            pending.check(&producers, &sequenced)
        };
        match verdict.map_err(AppendError::Sequence)? {
            SequenceCheck::Append => pending
                .check_transaction(&producers, &sequenced, admission.confirmation())
                .map(|()| None)
                .map_err(AppendError::Transaction),
            SequenceCheck::Duplicate {
                base_offset,
                last_offset,
                timestamp,
            } => {
                // A client may send the same records again in its next transaction. To answer with
                // the aborted batch would lose them.
                let has_ended = sequenced.transactional
                    && !pending.is_open_at(&producers, sequenced.producer_id, base_offset);
                drop(producers);
                let bytes_max = self.log.config.decompressed_bytes_max;
                let stored = self.batch_at(base_offset);
                if has_ended || stored.is_some_and(|it| retry::differs(batch, &it, bytes_max)) {
                    return Err(AppendError::Sequence(SequenceError::ReusedSequence {
                        producer_id: sequenced.producer_id,
                        sequence: sequenced.base_sequence,
                    }));
                }
                Ok(Some(Appended {
                    base_offset,
                    last_offset,
                    log_append_time_ms: self.log_append_time(timestamp),
                    log_start_offset: self.log.state.log_start_offset(),
                    duplicate: true,
                }))
            }
        }
    }

    /// The batch that begins at `offset`, in this run or in the log.
    fn batch_at(&self, offset: i64) -> Option<RecordBatch> {
        match self.run.batches.iter().find(|it| it.base_offset == offset) {
            Some(it) => RecordBatch::parse(&[&it.header[..], &it.body].concat().into()).ok(),
            None => self.log.view().batch_at(offset),
        }
    }

    fn log_append_time(&self, timestamp: i64) -> Option<i64> {
        (self.log.config.timestamp_type == TimestampType::LogAppendTime).then_some(timestamp)
    }

    fn make_room_for(&mut self, batch: &PlacedBatch) -> Result<(), AppendError> {
        let Self {
            log, run, context, ..
        } = self;
        let jitter_ms = log.roll_jitter_ms();
        let now_ms = context.now_ms;
        // Old timestamps may stand still, and retention cannot delete a part of a segment.
        let first = log.writer.segment().base_offset();
        let span_ms = log.state.arrivals.read().span_ms(first, batch.base_offset);
        let roll_after_ms = log.config.roll_after_ms().saturating_sub(jitter_ms);
        let is_due = span_ms.is_some_and(|it| u64::try_from(it).is_ok_and(|it| roll_after_ms < it));
        if !is_due
            && !log
                .writer
                .is_full_for(batch, run.bytes, &log.config, jitter_ms, now_ms)
        {
            return Ok(());
        }
        self.write_run()?;
        self.log.roll(now_ms).map_err(|error| self.fail(error))
    }

    /// Notes where an epoch begins, before its first batch is written.
    ///
    /// If the log was never flushed, the epoch is saved at once. This also makes the name of the
    /// first segment durable. Without that, a crash could leave only a later segment, which would
    /// look like a log whose beginning was deleted. And a log without that file has never had a
    /// record. In all other cases the next flush saves the epoch, and no append waits for it.
    fn enter_epoch(&mut self, epoch: LeaderEpoch, start_offset: i64) -> Result<(), AppendError> {
        let state = Arc::clone(&self.log.state);
        if !state.begins_epoch(epoch, start_offset) {
            return Ok(());
        }
        if !state.dir_unsynced.load(Ordering::Acquire) {
            state.epochs.write().assign(epoch, start_offset);
            state.epochs_unsaved.store(true, Ordering::Release);
            return Ok(());
        }
        // Save even if `start_leader_epoch` has added the epoch, because that changes only the
        // memory.
        let enter = |epochs: &mut LeaderEpochCache| {
            epochs.assign(epoch, start_offset);
            true
        };
        let saved = state.change_epochs(&mut state.flushing.lock(), enter);
        let saved = saved.and_then(|()| state.sync_own_name());
        saved.map_err(|error| self.fail(error))
    }

    /// Writes the run and makes it visible to readers.
    fn write_run(&mut self) -> Result<(), AppendError> {
        let fresh = Run::starting_at(self.run.next_offset, self.results.len());
        let run = std::mem::replace(&mut self.run, fresh);
        if run.batches.is_empty() {
            return Ok(());
        }
        let Self { log, context, .. } = self;
        let spare_bytes = log.state.context.health.spare_bytes();
        let written = log
            .writer
            .write(&run.batches, &log.config, spare_bytes, context.now_ms);
        if let Err(error) = written {
            let error = self.write_failed(error);
            for result in self.results.iter_mut().skip(run.first_request) {
                if result.is_ok() {
                    *result = Err(error.clone());
                }
            }
            return Err(error);
        }
        let has_gap = run.has_gap_after(log.state.log_end_offset());
        log.state
            .apply_flush_limits(&log.config, run.next_offset, context.now_ms);
        if has_gap {
            let gaps_end = &log.state.copied_gaps_end;
            gaps_end.store(run.next_offset, Ordering::Release);
        }
        let position = log.writer.segment().size();
        let was_pinned = log.writer.segment().is_pinned();
        {
            let mut producers = log.state.producers.lock();
            let ended = producers.commit(run.producers);
            log.state.note_ended(&producers, &ended);
            log.writer
                .publish(&run.batches, &log.state.context.positions);
            let written = Uncopied::new(log.writer.segment(), position, has_gap);
            log.state.publish_end(run.next_offset, written);
        }
        log.writer.index(&run.batches, position, &log.config);
        let segment = log.writer.segment();
        self.dirty
            .extend(DirtyRange::after(&log.state, segment, position));
        let bytes = u64::from(segment.size() - position);
        log.state
            .bytes_since_snapshot
            .fetch_add(bytes, Ordering::Relaxed);
        if !was_pinned && segment.log().are_too_many_unsynced() {
            sync_to_unpin(&log.state, segment);
        }
        Ok(())
    }

    fn write_failed(&mut self, error: WriteError) -> AppendError {
        let error = match error {
            WriteError::NotStarted(error) => AppendError::Io(Arc::new(error)),
            WriteError::Undone(error) if error.is_no_space() => AppendError::NoSpace,
            WriteError::Undone(error) | WriteError::Torn(error) => self.poison(error),
        };
        self.failed.insert(error).clone()
    }

    fn poison(&self, error: IoError) -> AppendError {
        self.log.state.poison(error);
        AppendError::Offline
    }

    /// Handles the failure of a step that must precede an append. Nothing of that append was
    /// written.
    fn fail(&mut self, error: LogError) -> AppendError {
        let error = match error {
            error if error.is_no_space() => AppendError::NoSpace,
            LogError::Io(error) => AppendError::Io(Arc::new(error)),
            error => {
                tracing::error!(
                    error = &error as &dyn std::error::Error,
                    dir = %self.log.state.dir().display(),
                    "append refused"
                );
                AppendError::Offline
            }
        };
        self.failed.insert(error).clone()
    }
}
