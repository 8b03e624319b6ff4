//! The state that the writer, the readers and the flusher of one log share.
//!
//! Readers take no lock that the writer holds during I/O: the offsets are atomics, and the segments
//! are an immutable list behind one pointer.
//!
//! **Invariants:**
//! - `local start <= log end offset`, and `recovery point <= log end offset`.
//! - The log end offset is published last: a reader that loads it first, and the segments
//!   afterwards, finds all batches below it.
//! - The producer state is committed and the log end offset is published under the lock on
//!   producers, so that a snapshot of both is consistent.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
};

use arc_swap::ArcSwap;
use odradek_protocol::LeaderEpoch;
use parking_lot::{Mutex, MutexGuard, RwLock};

use crate::{
    aborted::{AbortedTransactions, TransactionIndexFiles},
    arrivals::Arrivals,
    context::LogContext,
    disk::Disk,
    error::{IoError, LogError},
    evicted::EvictedProducers,
    journal::of_log::Journaled,
    leader_epoch::LeaderEpochCache,
    producer_state::{EndedTransaction, ProducerState},
    purge_point::PurgePoint,
    segment::Segment,
    segments::Segments,
    swap::Swap,
    sync_offsets::SyncOffsets,
};

/// The maximum number of snapshots that wait for the background flush. If one is dropped, a rebuild
/// of the producer state only starts at an older snapshot.
const ROLL_SNAPSHOTS_MAX: usize = 4;

/// The shared state of one log.
#[derive(Debug)]
pub(crate) struct LogState {
    pub(crate) context: LogContext,
    /// The partition's directory, for as long as the log is not deleted.
    dir: PathBuf,
    segments: ArcSwap<Segments>,
    local_start: AtomicI64,
    /// The first offset of the [remote segments](crate::history); `i64::MAX` if there are none.
    pub(crate) history_start: AtomicI64,
    /// The records below this offset were produced to another topic. Only in memory.
    pub(crate) inherited_end: AtomicI64,
    /// The records below this offset were produced to another cluster. Only in memory.
    pub(crate) mirrored_end: AtomicI64,
    /// No gap that came with a copy of another log is above this offset. Only in memory.
    pub(crate) copied_gaps_end: AtomicI64,
    /// The end in memory: records below it may not be durable yet.
    log_end_offset: AtomicI64,
    /// SyncOffsets: everything below is synced.
    recovery_point: AtomicI64,
    pub(crate) durable: SyncOffsets,
    pub(crate) last_flush_ms: AtomicI64,
    /// About how many bytes recovery would read to rebuild the producer state.
    pub(crate) bytes_since_snapshot: AtomicU64,
    pub(crate) epochs: RwLock<LeaderEpochCache>,
    /// The epoch checkpoint lacks an epoch that has records. Recovery finds that epoch in its first
    /// batch. The next flush saves the checkpoint before the recovery point passes that batch.
    pub(crate) epochs_unsaved: AtomicBool,
    pub(crate) producers: Mutex<ProducerState>,
    /// Only the writer uses this. It locks it before the producers.
    pub(crate) evicted: Mutex<EvictedProducers>,
    /// Changed under the lock on producers, before the log end is published.
    pub(crate) aborted: RwLock<AbortedTransactions>,
    /// Saved under `flushing` before it rises.
    pub(crate) purge_point: RwLock<PurgePoint>,
    /// Durable. Only the writer changes them.
    pub(crate) arrivals: RwLock<Arrivals>,
    /// Whether `producers` may have an undecided transaction. If not, readers do not take the lock
    /// on producers.
    has_undecided: AtomicBool,
    /// The producer state at the start of each segment rolled since the last background flush, with
    /// the segment's base offset. Saving it during the roll would delay the append by several
    /// syncs.
    roll_snapshots: Mutex<Vec<(i64, ProducerState)>>,
    /// Held during a flush, and by any operation that removes something a flush needs.
    pub(crate) flushing: Mutex<FlushState>,
    /// Held while the log is compacted; taken before `flushing`.
    cleaning: Mutex<()>,
    stop_cleaning: AtomicBool,
    /// A change failed half way: nothing may be written until the log is opened again.
    broken: AtomicBool,
    /// Files were created or removed, and the directory is not synced yet.
    pub(crate) names_unsynced: AtomicBool,
    /// The log's directory and its initial files may not be durable yet. This matters once the log
    /// has a record.
    pub(crate) dir_unsynced: AtomicBool,
    /// The name of the log's directory may not be durable yet.
    own_name_unsynced: AtomicBool,
    /// See [`synced`](crate::synced).
    pub(crate) is_marked_synced: AtomicBool,
    pub(crate) journaled: Journaled,
}

/// The state that the `flushing` lock protects.
#[derive(Debug, Default)]
pub(crate) struct FlushState {
    /// The log was closed or deleted: there is nothing to flush any more.
    pub(crate) closed: bool,
    /// The offset of the newest producer snapshot.
    pub(crate) snapshot_offset: Option<i64>,
    /// Compaction has replaced segments, and not all files have their final names yet.
    pub(crate) unfinished_swap: Option<Swap>,
    /// The indexes of aborted transactions that are on the disk.
    pub(crate) transaction_indexes: TransactionIndexFiles,
}

/// No compaction runs while this guard exists.
#[derive(Debug)]
pub(crate) struct CleaningExcluded<'a> {
    state: &'a LogState,
    _cleaning: MutexGuard<'a, ()>,
}

impl Drop for CleaningExcluded<'_> {
    fn drop(&mut self) {
        self.state.stop_cleaning.store(false, Ordering::Release);
    }
}

/// The parts that opening a log yields.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) segments: Segments,
    pub(crate) local_start: i64,
    pub(crate) history_start: Option<i64>,
    pub(crate) log_end_offset: i64,
    pub(crate) recovery_point: i64,
    pub(crate) copied_gaps_end: i64,
    pub(crate) epochs: LeaderEpochCache,
    pub(crate) epochs_unsaved: bool,
    pub(crate) producers: ProducerState,
    pub(crate) evicted: EvictedProducers,
    pub(crate) aborted: AbortedTransactions,
    /// The indexes of aborted transactions that are on the disk.
    pub(crate) transaction_indexes: TransactionIndexFiles,
    pub(crate) snapshot_offset: Option<i64>,
    /// An earlier process may have left names that are not durable.
    pub(crate) names_unsynced: bool,
}

impl LogState {
    /// The state of a log that was just opened.
    pub(crate) fn new(context: LogContext, dir: PathBuf, opened: Opened, now_ms: i64) -> Arc<Self> {
        let first_offset = opened.segments.first().base_offset();
        let (start, end) = (opened.local_start, opened.log_end_offset);
        assert!(
            first_offset <= start,
            "the log starts at {start}, but its first segment starts at {first_offset}"
        );
        assert!(start <= end, "the log starts at {start} and ends at {end}");
        assert!(
            opened.recovery_point <= end,
            "the recovery point is above the log end offset"
        );
        Arc::new(Self {
            context,
            dir,
            segments: ArcSwap::from_pointee(opened.segments),
            local_start: AtomicI64::new(opened.local_start),
            inherited_end: AtomicI64::new(0),
            mirrored_end: AtomicI64::new(0),
            copied_gaps_end: AtomicI64::new(opened.copied_gaps_end),
            history_start: AtomicI64::new(opened.history_start.unwrap_or(i64::MAX)),
            log_end_offset: AtomicI64::new(opened.log_end_offset),
            recovery_point: AtomicI64::new(opened.recovery_point),
            durable: SyncOffsets::new(opened.recovery_point),
            last_flush_ms: AtomicI64::new(now_ms),
            bytes_since_snapshot: AtomicU64::new(0),
            epochs: RwLock::new(opened.epochs),
            epochs_unsaved: AtomicBool::new(opened.epochs_unsaved),
            has_undecided: AtomicBool::new(opened.producers.has_undecided()),
            producers: Mutex::new(opened.producers),
            evicted: Mutex::new(opened.evicted),
            aborted: RwLock::new(opened.aborted),
            purge_point: RwLock::default(),
            arrivals: RwLock::default(),
            roll_snapshots: Mutex::default(),
            flushing: Mutex::new(FlushState {
                closed: false,
                snapshot_offset: opened.snapshot_offset,
                unfinished_swap: None,
                transaction_indexes: opened.transaction_indexes,
            }),
            cleaning: Mutex::default(),
            stop_cleaning: AtomicBool::new(false),
            broken: AtomicBool::new(false),
            names_unsynced: AtomicBool::new(opened.names_unsynced),
            dir_unsynced: AtomicBool::new(opened.recovery_point == 0),
            own_name_unsynced: AtomicBool::new(opened.recovery_point == 0),
            is_marked_synced: AtomicBool::new(false),
            journaled: Journaled::default(),
        })
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        self.context.disk().as_ref()
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The parent of the log's directory.
    pub(crate) fn parent_dir(&self) -> &Path {
        self.dir.parent().unwrap_or_else(|| Path::new("/"))
    }

    pub(crate) fn segments(&self) -> arc_swap::Guard<Arc<Segments>> {
        self.segments.load()
    }

    /// Call only while flushes are excluded: compaction changes the list too.
    pub(crate) fn replace_segments(&self, segments: Segments) {
        self.segments.store(Arc::new(segments));
    }

    /// Adds a new active segment. Older segments may be replaced at the same time.
    pub(crate) fn add_active_segment(&self, segment: &Arc<Segment>) {
        debug_assert!(
            self.segments().active().is_sealed(),
            "the cleaner takes every segment but the last for sealed"
        );
        self.segments
            .rcu(|segments| segments.with_active(Arc::clone(segment)));
    }

    /// Removes the oldest sealed segments; the active segment may change at the same time. Call
    /// only while flushes are excluded.
    pub(crate) fn drop_first_segments(&self, count: usize) {
        self.segments.rcu(|segments| segments.without_first(count));
    }

    /// Replaces adjacent sealed segments with `new`; the active segment may change at the same
    /// time. Call only while flushes are excluded.
    pub(crate) fn put_in_place_of(&self, old: &[Arc<Segment>], new: &Arc<Segment>) {
        self.segments.rcu(|segments| segments.with_merged(old, new));
    }

    /// Takes the compaction lock; `None` if it is already held, or if the log is about to be
    /// closed.
    pub(crate) fn begin_cleaning(&self) -> Option<MutexGuard<'_, ()>> {
        let cleaning = self.cleaning.try_lock()?;
        (!self.must_stop_cleaning()).then_some(cleaning)
    }

    /// Whether compaction has to end at once.
    pub(crate) fn must_stop_cleaning(&self) -> bool {
        self.stop_cleaning.load(Ordering::Acquire)
    }

    /// Stops a running compaction and prevents new ones while the guard exists. Call this before
    /// flushes are excluded.
    pub(crate) fn exclude_cleaning(&self) -> CleaningExcluded<'_> {
        self.stop_cleaning.store(true, Ordering::Release);
        CleaningExcluded {
            state: self,
            _cleaning: self.cleaning.lock(),
        }
    }

    /// Stops a running compaction and prevents new ones permanently.
    pub(crate) fn end_cleaning(&self) {
        self.stop_cleaning.store(true, Ordering::Release);
        drop(self.cleaning.lock());
    }

    pub(crate) fn log_start_offset(&self) -> i64 {
        let local_start = self.local_start();
        local_start.min(self.history_start.load(Ordering::Acquire))
    }

    pub(crate) fn local_start(&self) -> i64 {
        self.local_start.load(Ordering::Acquire)
    }

    pub(crate) fn set_local_start(&self, offset: i64) {
        debug_assert!(offset <= self.log_end_offset());
        self.local_start.store(offset, Ordering::Release);
    }

    pub(crate) fn log_end_offset(&self) -> i64 {
        self.log_end_offset.load(Ordering::Acquire)
    }

    pub(crate) fn set_log_end_offset(&self, offset: i64) {
        debug_assert!(self.local_start() <= offset);
        debug_assert!(self.recovery_point() <= offset);
        self.log_end_offset.store(offset, Ordering::Release);
    }

    pub(crate) fn recovery_point(&self) -> i64 {
        self.recovery_point.load(Ordering::Acquire)
    }

    /// Everything below `offset` is synced.
    pub(crate) fn advance_recovery_point(&self, offset: i64) {
        debug_assert!(offset <= self.log_end_offset());
        self.recovery_point.fetch_max(offset, Ordering::AcqRel);
    }

    /// The log is cut at `offset`. Only while flushes are excluded.
    pub(crate) fn lower_recovery_point(&self, offset: i64) {
        self.durable.cut_at(offset);
        self.recovery_point.fetch_min(offset, Ordering::AcqRel);
    }

    /// The log is empty now, and its next record gets `offset`. Only while flushes are excluded.
    pub(crate) fn restart_at(&self, offset: i64) {
        // In this order, the local log start offset is never above the log end offset.
        self.local_start.fetch_min(offset, Ordering::AcqRel);
        self.lower_recovery_point(offset);
        self.log_end_offset.store(offset, Ordering::Release);
        self.local_start.store(offset, Ordering::Release);
    }

    /// Whether a batch of `epoch` at `offset` is the first of its epoch. The latest known epoch may
    /// be a newer one without records, in which this replica was the leader: the batch replaces
    /// that epoch.
    pub(crate) fn begins_epoch(&self, epoch: LeaderEpoch, offset: i64) -> bool {
        let latest = self.epochs.read().latest();
        latest.is_none_or(|latest| latest.epoch != epoch || offset <= latest.start_offset)
    }

    /// Records transactions that ended and are already applied to `producers`. Called under the
    /// lock on producers, before the log end is published.
    pub(crate) fn note_ended(&self, producers: &ProducerState, ended: &[EndedTransaction]) {
        if producers.has_undecided() {
            self.has_undecided.store(true, Ordering::Release);
        }
        if !ended.is_empty() {
            let mut aborted = self.aborted.write();
            for ended in ended {
                aborted.note(ended);
            }
        }
    }

    /// The first offset of a transaction that is open, or whose end is not below `high_watermark`.
    /// The caller must read the high watermark before this call.
    pub(crate) fn first_unstable_offset(&self, high_watermark: i64) -> Option<i64> {
        if !self.has_undecided.load(Ordering::Acquire) {
            return None;
        }
        let mut producers = self.producers.lock();
        let first = producers.first_unstable_offset(high_watermark);
        self.has_undecided.store(first.is_some(), Ordering::Release);
        first
    }

    /// Writes the aborted transactions from memory to their index files, durably.
    pub(crate) fn save_aborted(&self, flushing: &mut FlushState) -> Result<(), IoError> {
        let to_save = self.aborted.write().take_unsaved(&self.segments());
        let files = &mut flushing.transaction_indexes;
        let saved = files.save(self.disk(), self.dir(), &to_save);
        if saved.is_err() {
            self.aborted.write().unsaved();
        }
        saved
    }

    /// Changes the leader epochs, and saves them first if anything changed. The file has one writer
    /// at a time, so this needs the lock on flushes.
    pub(crate) fn change_epochs(
        &self,
        _flushing: &mut FlushState,
        change: impl Fn(&mut LeaderEpochCache) -> bool,
    ) -> Result<(), LogError> {
        let mut epochs = self.epochs.read().clone();
        if change(&mut epochs) {
            epochs.save(&self.context, self.dir())?;
            // An append may have begun an epoch meanwhile.
            change(&mut self.epochs.write());
        }
        Ok(())
    }

    /// Installs the producer state that was rebuilt from the log after a truncation. Call only
    /// while flushes are excluded.
    pub(crate) fn take_over(&self, producers: ProducerState, aborted: AbortedTransactions) {
        let mut known = self.producers.lock();
        *known = producers;
        *self.aborted.write() = aborted;
        let has_undecided = known.has_undecided();
        self.has_undecided.store(has_undecided, Ordering::Release);
    }

    /// Copies the producer state when a segment begins at `offset`. The next background flush saves
    /// the copy.
    pub(crate) fn keep_roll_snapshot(&self, offset: i64) {
        let producers = self.producers.lock().clone();
        let mut snapshots = self.roll_snapshots.lock();
        if snapshots.len() == ROLL_SNAPSHOTS_MAX {
            snapshots.remove(0);
        }
        snapshots.push((offset, producers));
    }

    pub(crate) fn has_roll_snapshots(&self) -> bool {
        !self.roll_snapshots.lock().is_empty()
    }

    /// Takes those up to `end`.
    pub(crate) fn take_roll_snapshots(&self, end: i64) -> Vec<(i64, ProducerState)> {
        let mut snapshots = self.roll_snapshots.lock();
        snapshots.extract_if(.., |it| it.0 <= end).collect()
    }

    /// Makes the name of the log's directory durable, if it may not be yet.
    pub(crate) fn sync_own_name(&self) -> Result<(), LogError> {
        if !self.own_name_unsynced.load(Ordering::Acquire) {
            return Ok(());
        }
        let parent = self.parent_dir();
        let synced = self.disk().sync_dir(parent);
        synced.map_err(|source| self.poison(IoError::on("sync", parent)(source)))?;
        self.own_name_unsynced.store(false, Ordering::Release);
        Ok(())
    }

    /// Makes the names in the log's directory durable.
    pub(crate) fn sync_names(&self) -> Result<(), LogError> {
        let synced = self.disk().sync_dir(&self.dir);
        synced.map_err(|source| self.poison(IoError::on("sync", &self.dir)(source)))
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Acquire)
    }

    /// A truncation sets this when it begins, and clears it when it has succeeded.
    pub(crate) fn set_broken(&self, _flushing: &mut FlushState, broken: bool) {
        self.broken.store(broken, Ordering::Release);
    }

    /// An error if nothing may be written any more.
    pub(crate) fn check_writable(&self) -> Result<(), LogError> {
        if self.is_broken() {
            return Err(LogError::Offline);
        }
        self.check_online()
    }

    /// An error if the log directory went offline.
    pub(crate) fn check_online(&self) -> Result<(), LogError> {
        match self.context.health.offline() {
            Some(_) => Err(LogError::Offline),
            None => Ok(()),
        }
    }

    /// Takes the whole log directory offline: after a failed sync the content of the disk is
    /// unknown, and a retry would only hide that. A lack of file descriptors is the exception:
    /// nothing was tried, so it says nothing about the disk.
    pub(crate) fn poison(&self, error: IoError) -> LogError {
        if !error.is_out_of_descriptors() {
            let reason = format!("{error}: {}", error.source);
            self.context.health.poison(reason);
        }
        LogError::Io(error)
    }
}
