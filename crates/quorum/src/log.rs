//! `QuorumLog`: the entries, the vote and the snapshots of one voter. Every change is on the disk
//! when the call returns.
//!
//! Invariants: `purged < first readable <= next index`; a snapshot on the disk contains every
//! purged entry; every entry that [`QuorumLog::append`] has written, or that `open` has found, is
//! on the disk.
//!
//! After a failed write or sync the content of the file is unknown, so the log refuses everything
//! until the next start. It never tries the sync again. A full disk is a different case. It is
//! noticed when a new segment is created, before any entry needs it. Small entries then use the
//! reserve at the end of the old segment, and larger ones may be tried again later.
//!
//! Deliberately absent: the meaning of entries, the right to append, threads.

use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use odradek_disk::Disk;
use tracing::warn;

use crate::{
    entry::{Entry, LogId},
    error::{IoContext as _, LogError},
    new_file,
    segment::{self, HEADER_LEN, ScanEnd, Segment, SegmentHeader},
    snapshot::{self, PreparedSnapshot, Snapshot},
    state_file::{HardState, StateFile, Vote},
};

/// The largest payload of one entry: the records of one decision, such as a topic with all its
/// partitions.
pub const ENTRY_BYTES_MAX: usize = 32 << 20;

/// The size of a segment, unless one batch needs more. Filling a new segment with zeros takes a few
/// milliseconds.
pub const SEGMENT_BYTES: usize = 1 << 20;

/// The reserve at the end of a segment is its size divided by this, see [`QuorumLog::make_room`].
/// 64 KiB are enough for some hundred restarts.
const RESERVE_FRACTION: u64 = 16;

/// The durable log of one voter.
#[derive(Debug)]
pub struct QuorumLog {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    segment_bytes: usize,
    state: StateFile,
    /// Sorted by base. Appends go to the last segment. If a later segment overrides entries of an
    /// earlier one, only the later one is read.
    segments: Vec<Segment>,
    /// File names of snapshots, newest last.
    snapshots: Vec<String>,
    /// Sequence of the next segment.
    next_sequence: u64,
    /// The last entry that is known to be committed. The state file may have an earlier one.
    committed: Option<LogId>,
    /// The first write or sync that failed.
    poisoned: Option<Poison>,
}

/// A write or sync that failed.
#[derive(Debug)]
struct Poison {
    path: PathBuf,
    reason: String,
}

impl QuorumLog {
    /// Opens the log in `directory`, or creates the directory and a new log.
    ///
    /// `segment_bytes` is the size of new segments, normally [`SEGMENT_BYTES`].
    pub fn open(
        disk: Arc<dyn Disk>,
        directory: &Path,
        segment_bytes: usize,
    ) -> Result<Self, LogError> {
        match disk.create_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => created.context("create directory", directory)?,
        }
        let entries = disk.list(directory).context("list", directory)?;
        let names: Vec<String> = entries.into_iter().map(|entry| entry.name).collect();
        new_file::remove_leftovers(&*disk, directory, &names)?;
        // The last process may have ended between a rename and its sync. Entries that are appended
        // to such a segment would vanish with its name in a power loss.
        disk.sync_dir(directory)
            .context("sync directory", directory)?;
        let mut segments = segment::in_listing(&names)
            .map(|name| Segment::open(&*disk, directory, name))
            .collect::<Result<Vec<_>, _>>()?;
        segments.sort_by_key(|segment| segment.header.sequence);
        let state = if StateFile::is_in(&names) {
            StateFile::open(&*disk, directory)?
        } else if segments.is_empty() {
            // The directory itself may be new.
            if let Some(parent) = directory.parent() {
                disk.sync_dir(parent).context("sync directory", parent)?;
            }
            StateFile::create(&*disk, directory)?
        } else {
            let what = "the file quorum-state".into();
            return Err(LogError::Missing {
                directory: directory.to_owned(),
                what,
            });
        };
        let next_sequence = segments
            .last()
            .map_or(0, |segment| segment.header.sequence + 1);
        let committed = state.get().committed;
        let mut log = Self {
            disk,
            directory: directory.to_owned(),
            segment_bytes,
            state,
            segments,
            snapshots: snapshot::in_listing(&names),
            next_sequence,
            committed,
            poisoned: None,
        };
        log.check_snapshot_covers(log.state().purged)?;
        log.drop_dead_segments()?;
        log.scan_segments()?;
        log.begin_where_nothing_is()?;
        Ok(log)
    }

    /// The reason why the log refuses everything; `None` while it works.
    pub fn failure(&self) -> Option<&str> {
        self.poisoned.as_ref().map(|poison| poison.reason.as_str())
    }

    /// Vote, committed and purged log ids; durable.
    pub const fn state(&self) -> &HardState {
        self.state.get()
    }

    /// The last entry of the log, or the last one purged.
    pub fn last(&self) -> Option<LogId> {
        self.active().last()
    }

    /// Index of the next entry.
    pub fn next_index(&self) -> u64 {
        self.active().next_index()
    }

    /// Index of the first entry that can be read.
    pub fn first_index(&self) -> u64 {
        self.state().purged.map_or(0, |purged| purged.index + 1)
    }

    /// Appends entries that follow the last one without a hole; durable on return.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), LogError> {
        self.check_usable()?;
        if let Some(entry) = entries
            .iter()
            .find(|entry| ENTRY_BYTES_MAX < entry.payload.len())
        {
            let bytes = entry.payload.len();
            return Err(LogError::EntryTooLarge {
                bytes,
                limit: ENTRY_BYTES_MAX,
            });
        }
        self.begin_where_nothing_is()?;
        self.make_room(entries.iter().map(|entry| entry.padded_len() as u64).sum())?;
        let active = self.segments.last_mut().expect("an open log has a segment");
        let result = active.append(entries).and_then(|()| active.sync());
        let path = active.path().to_owned();
        self.poison_on_error(path, result)
    }

    /// Reads the entries of `range`, all of which must be in the log.
    pub fn read(&self, range: Range<u64>) -> Result<Vec<Entry>, LogError> {
        assert!(
            self.first_index() <= range.start && range.end <= self.next_index(),
            "the range {range:?} is not in the log"
        );
        let mut entries = Vec::new();
        let ends = self.segments.iter().skip(1).map(|next| next.header.base);
        for (segment, end) in self.segments.iter().zip(ends.chain([self.next_index()])) {
            let first = range.start.max(segment.header.base);
            let end = range.end.min(end);
            if first < end {
                entries.append(&mut segment.read(first, end)?);
            }
        }
        Ok(entries)
    }

    /// Removes every entry after the index `last`, or all entries. On the disk when this returns.
    ///
    /// A follower does this when the leader's log differs from its own. The entries must not be
    /// committed.
    pub fn truncate_after(&mut self, last: Option<u64>) -> Result<(), LogError> {
        self.check_usable()?;
        let next = last.map_or(0, |index| index + 1);
        assert!(
            self.committed
                .is_none_or(|committed| committed.index < next)
                && self.first_index() <= next,
            "a committed entry is never truncated"
        );
        if self.next_index() <= next {
            return Ok(());
        }
        let before = match self.state().purged {
            Some(purged) if purged.index + 1 == next => Some(purged),
            _ if next == 0 => None,
            _ => self.read(next - 1..next)?.pop().map(|entry| entry.id),
        };
        self.begin_segment(next, before, 0)
    }

    /// Replaces the vote; durable on return.
    pub fn save_vote(&mut self, vote: Vote) -> Result<(), LogError> {
        self.save_state(HardState {
            vote,
            ..*self.state()
        })
    }

    /// Raises [`HardState::lost`] to `id`; durable on return.
    pub(crate) fn save_lost(&mut self, id: LogId) -> Result<(), LogError> {
        self.save_state(HardState {
            lost: self.state().lost.max(Some(id)),
            ..*self.state()
        })
    }

    /// Notes that `id` and all entries before it are committed. This writes nothing: the next vote,
    /// the next purge or [`Self::write_committed`] writes it.
    ///
    /// Not needed for safety. It has two uses. The next start can apply entries without asking
    /// other voters, and `open` can distinguish corruption from a torn tail at the end of the log.
    /// If this log lacks the entry, the call is ignored: other voters may commit an entry that this
    /// disk could not take.
    pub fn note_committed(&mut self, id: LogId) {
        if id.index < self.next_index() {
            self.committed = self.committed.max(Some(id));
        }
    }

    /// Writes the last committed entry to the state file, so that the next start can distinguish
    /// corruption from a torn tail.
    pub fn write_committed(&mut self) -> Result<(), LogError> {
        if self.state().committed == self.committed {
            return Ok(());
        }
        self.save_state(*self.state())
    }

    /// Writes the segments again that another program has deleted, such as a job that cleans up
    /// `*.log` files. It would hit all voters at once, and only the open files have the entries.
    /// The log fails if a file is lost that it cannot write again.
    pub(crate) fn restore_deleted_segments(&mut self) -> Result<(), LogError> {
        self.check_usable()?;
        match self.check_files() {
            // A call that fails proves no loss.
            Err(LogError::Io { source, .. }) if source.kind() != io::ErrorKind::NotFound => {}
            checked => self.require(checked)?,
        }
        for at in 0..self.segments.len() {
            if let Some(name) = self.segments[at].copy_if_deleted(&*self.disk, &self.directory)? {
                self.publish(&name)?;
                warn!(
                    name,
                    "a segment of the metadata log was deleted, and is written again"
                );
            }
        }
        Ok(())
    }

    /// Fails if the next start would lack a file, or a part of a segment.
    fn check_files(&self) -> Result<(), LogError> {
        let snapshot = self.snapshots.last().map(|it| self.directory.join(it));
        for path in snapshot.as_deref().into_iter().chain([self.state.path()]) {
            self.disk.stat(path).context("find", path)?;
        }
        self.segments.iter().try_for_each(Segment::check_length)
    }

    /// Writes a snapshot; durable on return.
    pub fn save_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), LogError> {
        self.check_usable()?;
        let prepared = snapshot::prepare(&*self.disk, &self.directory, snapshot)?;
        self.publish_snapshot(prepared)
    }

    /// Makes a prepared snapshot the newest one. On the disk when this returns.
    pub(crate) fn publish_snapshot(&mut self, prepared: PreparedSnapshot) -> Result<(), LogError> {
        self.check_usable()?;
        let PreparedSnapshot { name } = prepared;
        self.publish(&name)?;
        self.snapshots.retain(|other| *other != name);
        self.snapshots.push(name);
        self.snapshots.sort();
        Ok(())
    }

    /// Reads the newest snapshot.
    pub fn read_snapshot(&self) -> Result<Option<Snapshot>, LogError> {
        let newest = self.snapshots.last();
        newest
            .map(|name| snapshot::read(&*self.disk, &self.directory, name))
            .transpose()
    }

    /// Removes entries up to and including `id`, which the newest snapshot contains, and all older
    /// snapshots. If `id` is beyond the end of the log, the log continues after `id`.
    pub fn purge(&mut self, id: LogId) -> Result<(), LogError> {
        self.check_usable()?;
        if self
            .state()
            .purged
            .is_some_and(|purged| id.index <= purged.index)
        {
            return Ok(());
        }
        self.check_snapshot_covers(Some(id))?;
        self.save_state(HardState {
            purged: Some(id),
            ..*self.state()
        })?;
        self.begin_where_nothing_is()?;
        self.drop_dead_segments()?;
        let older = self.snapshots.len().saturating_sub(1);
        for name in self.snapshots.drain(..older) {
            let path = self.directory.join(name);
            self.disk.remove_file(&path).context("remove", &path)?;
        }
        Ok(())
    }

    fn active(&self) -> &Segment {
        self.segments.last().expect("an open log has a segment")
    }

    /// Creates a new segment if the active one has no space for `needed` bytes.
    ///
    /// The end of each segment is a reserve. When the disk is full, the entries of a restart and
    /// small changes still fit there.
    pub(crate) fn make_room(&mut self, needed: u64) -> Result<(), LogError> {
        self.check_usable()?;
        if needed <= self.room() {
            return Ok(());
        }
        let room = self.active().room();
        let begun = self.begin_segment(self.next_index(), self.last(), needed as usize);
        match begun {
            Err(error) if self.poisoned.is_none() && needed <= room => {
                let error: &dyn std::error::Error = &error;
                warn!(
                    error,
                    room, "cannot create a segment for the metadata log; using the reserved space"
                );
                Ok(())
            }
            begun => begun,
        }
    }

    /// Bytes of entries, with their frames, that fit without a new segment or the reserve.
    pub(crate) fn room(&self) -> u64 {
        self.active().room().saturating_sub(self.reserve_bytes())
    }

    const fn reserve_bytes(&self) -> u64 {
        self.segment_bytes as u64 / RESERVE_FRACTION
    }

    fn check_usable(&self) -> Result<(), LogError> {
        match &self.poisoned {
            Some(poison) => Err(LogError::Poisoned {
                path: poison.path.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Refuses all later changes if `result` is an error. Use it for a change that the caller has
    /// already made in memory: after a failure, the files no longer match the memory.
    pub(crate) fn require(&mut self, result: Result<(), LogError>) -> Result<(), LogError> {
        if self.poisoned.is_some() {
            return result;
        }
        self.poison_on_error(self.directory.clone(), result)
    }

    fn poison_on_error<T>(
        &mut self,
        path: PathBuf,
        result: Result<T, LogError>,
    ) -> Result<T, LogError> {
        if let Err(error) = &result {
            let reason = match error {
                LogError::Io { source, .. } => format!("{error}: {source}"),
                error => error.to_string(),
            };
            self.poisoned = Some(Poison { path, reason });
        }
        result
    }

    fn publish(&mut self, name: &str) -> Result<(), LogError> {
        let result = new_file::publish(&*self.disk, &self.directory, name);
        self.poison_on_error(self.directory.join(name), result)
    }

    fn save_state(&mut self, state: HardState) -> Result<(), LogError> {
        self.check_usable()?;
        let state = HardState {
            committed: self.committed,
            ..state
        };
        let result = self.state.save(state);
        let path = self.state.path().to_owned();
        self.poison_on_error(path, result)
    }

    /// Adds an empty segment that overrides everything from `base` on.
    fn begin_segment(
        &mut self,
        base: u64,
        previous: Option<LogId>,
        room: usize,
    ) -> Result<(), LogError> {
        let header = SegmentHeader {
            sequence: self.next_sequence,
            base,
            previous,
        };
        let file_len = self.segment_bytes.max(HEADER_LEN + room);
        let segment = Segment::prepare(&*self.disk, &self.directory, header, file_len)?;
        self.publish(&header.file_name())?;
        self.segments.push(segment);
        self.next_sequence += 1;
        self.drop_dead_segments()
    }

    /// Removes the files of segments that are not needed: later segments override them completely,
    /// or all their entries are purged. The removal needs no sync: if a file comes back after a
    /// crash, `open` removes it again.
    fn drop_dead_segments(&mut self) -> Result<(), LogError> {
        let first = self.first_index();
        // The smallest base of a later segment, by sequence.
        let mut ends = BTreeMap::new();
        let mut end = u64::MAX;
        for segment in self.segments.iter().rev() {
            ends.insert(segment.header.sequence, end);
            end = end.min(segment.header.base);
        }
        for segment in self.segments.extract_if(.., |segment| {
            let end = ends
                .get(&segment.header.sequence)
                .copied()
                .unwrap_or(u64::MAX);
            end <= segment.header.base || end <= first
        }) {
            self.disk
                .remove_file(segment.path())
                .context("remove", segment.path())?;
        }
        Ok(())
    }

    /// Finds the entries of every segment, and writes those of the last segment to the disk again.
    fn scan_segments(&mut self) -> Result<(), LogError> {
        let durable = self
            .state()
            .committed
            .map_or(0, |committed| committed.index + 1);
        let ends: Vec<_> = self
            .segments
            .iter()
            .skip(1)
            .map(|next| next.header.base)
            .collect();
        let mut ends = ends
            .into_iter()
            .map(ScanEnd::At)
            .chain([ScanEnd::Open { durable }]);
        let mut previous: Option<LogId> = None;
        let mut is_torn = false;
        for segment in &mut self.segments {
            let end = ends.next().expect("one end for each segment");
            if previous.is_some() && segment.header.previous != previous {
                return Err(LogError::Corrupt {
                    path: segment.path().to_owned(),
                    position: 0,
                    what: "this segment does not start where the previous segment ends".into(),
                });
            }
            let torn = segment.scan(end)?;
            if torn > 0 {
                is_torn = true;
                let path = segment.path().display();
                let entry = segment.next_index();
                warn!(%path, entry, bytes = torn, "dropped an entry that a crash left unfinished");
            }
            previous = segment.last();
        }
        // Entries of a killed process may be only in the page cache. They are used from now on,
        // so they must be on the disk first. The committed ones of the state file are there.
        if let Some(last) = self.segments.last()
            && (durable < last.next_index() || is_torn)
        {
            last.make_durable()?;
        }
        self.check_first_segment()
    }

    fn check_first_segment(&self) -> Result<(), LogError> {
        let HardState {
            vote,
            committed,
            purged,
            ..
        } = self.state();
        let missing = match self.segments.first() {
            None => committed.is_some() || purged.is_some() || *vote != Vote::default(),
            Some(segment) => self.first_index() < segment.header.base,
        };
        if missing {
            let what = format!("the segment that holds entry {}", self.first_index());
            return Err(LogError::Missing {
                directory: self.directory.clone(),
                what,
            });
        }
        Ok(())
    }

    /// Creates a segment if there is none, or if all entries are purged.
    fn begin_where_nothing_is(&mut self) -> Result<(), LogError> {
        let base = self.first_index();
        if self
            .segments
            .last()
            .is_none_or(|segment| segment.next_index() < base)
        {
            self.begin_segment(base, self.state().purged, 0)?;
        }
        Ok(())
    }

    /// Checks that a snapshot contains the purged entries. Otherwise the state machine cannot be
    /// rebuilt.
    fn check_snapshot_covers(&self, purged: Option<LogId>) -> Result<(), LogError> {
        let Some(purged) = purged else {
            return Ok(());
        };
        let newest = self.snapshots.last().map(|name| snapshot::last_index(name));
        if newest.is_none_or(|newest| newest < purged.index) {
            let what = format!("a snapshot that contains the purged entry {}", purged.index);
            return Err(LogError::Missing {
                directory: self.directory.clone(),
                what,
            });
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "log_tests.rs"]
mod tests;
