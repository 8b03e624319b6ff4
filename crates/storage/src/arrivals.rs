//! When the records with old timestamps were produced (docs/design/log-storage.md#old-timestamps).
//!
//! A producer may replay old events, so a timestamp alone does not show that a record has had its
//! `retention.ms`. The leader notes the time when a batch is *late*: its timestamp and the last
//! note are both older than the [tolerance](tolerance_ms). A log without late batches has no notes.
//!
//! **Invariants:**
//! - Each record has a timestamp, or a note at or below its offset, that is at most the tolerance
//!   before its produce. The note is durable before the record is written.
//! - Only a produce makes a note. A copy of a log takes the notes of its source, so copying renews
//!   no age.

use std::{io, path::Path};

use bytes::{Buf, BufMut, Bytes};

use crate::{
    config::LogConfig,
    disk::{Disk, read_file, write_file_atomically},
    error::IoError,
};

/// The file's name in the partition directory. A log without the file has no notes.
const FILE_NAME: &str = "arrival-checkpoint";

/// Followers get all notes with each response that has records, so there are few.
const NOTES_MAX: usize = 32;

/// Begins the notes in a message. As the beginning of a [state](crate::history::HistoryState), it
/// is invalid, so a broker that does not know notes ignores them.
const MAGIC: i64 = -1;

/// See the module's documentation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Arrivals {
    /// In the order of their offsets.
    notes: Vec<Note>,
}

/// The records from `offset` on count as produced at `time_ms` or later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Note {
    offset: i64,
    time_ms: i64,
}

/// A record may lose this much of its `retention.ms`. Each note costs a sync, so it is not 0.
pub fn tolerance_ms(config: &LogConfig) -> i64 {
    let retention_ms = config.retention().ms.unwrap_or(u64::MAX);
    (retention_ms / 16).clamp(1000, 60 * 60 * 1000) as i64
}

impl Arrivals {
    /// Whether there is no note.
    pub const fn is_empty(&self) -> bool {
        self.notes.is_empty()
    }

    /// The time from which the records below `end` age, unless their timestamps are later.
    pub fn newest_ms(&self, end: i64, now_ms: i64) -> Option<i64> {
        let below = self.notes.iter().enumerate().filter(|it| it.1.offset < end);
        let times = below.map(|(index, note)| {
            // A note in the future is from a wrong clock, and later records did not come earlier.
            let mut from_here = self.notes.iter().skip(index);
            from_here
                .find(|it| it.time_ms <= now_ms)
                .unwrap_or(note)
                .time_ms
        });
        times.max()
    }

    /// The time between the first and the last note about the records from `first` to `last`.
    pub(crate) fn span_ms(&self, first: i64, last: i64) -> Option<i64> {
        let newest = self.in_force_at(last)?;
        let oldest = self.in_force_at(first).or_else(|| self.notes.first())?;
        Some(newest.time_ms.saturating_sub(oldest.time_ms))
    }

    fn in_force_at(&self, offset: i64) -> Option<&Note> {
        self.notes.iter().rfind(|it| it.offset <= offset)
    }

    /// Whether a batch that is produced now at `offset` needs a note.
    pub(crate) fn lacks_note(
        &self,
        offset: i64,
        timestamp: i64,
        now_ms: i64,
        tolerance_ms: i64,
    ) -> bool {
        let noted_ms = self.in_force_at(offset).map_or(i64::MIN, |it| it.time_ms);
        noted_ms.max(timestamp) < now_ms.saturating_sub(tolerance_ms)
            || now_ms.saturating_add(tolerance_ms) < noted_ms
    }

    /// Adds a note at the log end, and drops those that concern no record from `log_start` on.
    pub(crate) fn with(&self, offset: i64, time_ms: i64, log_start: i64) -> Self {
        let note = Note { offset, time_ms };
        let first = self.in_force_at(log_start).map_or(i64::MIN, |it| it.offset);
        let kept = self.notes.iter().copied();
        let kept = kept.filter(|it| (first..note.offset).contains(&it.offset));
        Self::thinned(kept.chain([note]).collect())
    }

    /// The notes of a log that copies `source`. Its own later notes stay, because the source may be
    /// an older backup, or a replica that has had an older program.
    pub(crate) fn for_copy(&self, source: &Self) -> Option<Self> {
        let last = source.notes.last().filter(|_| self != source)?;
        let later = self.notes.iter().filter(|it| last.offset < it.offset);
        let merged = Self::thinned(source.notes.iter().chain(later).copied().collect());
        (merged != *self).then_some(merged)
    }

    /// Joins neighbours that are close in time. That makes records younger, never older.
    fn thinned(mut notes: Vec<Note>) -> Self {
        while NOTES_MAX < notes.len() {
            // The records of the middle note were produced after the note before it.
            let error_ms = |it: &usize| notes[it + 1].time_ms.abs_diff(notes[it - 1].time_ms);
            let index = (1..notes.len() - 1).min_by_key(error_ms).unwrap_or(1);
            let next = notes.remove(index + 1);
            notes[index].time_ms = notes[index].time_ms.max(next.time_ms);
        }
        Self { notes }
    }

    /// The notes for an object. Empty if there are none.
    pub fn encode(&self) -> Bytes {
        self.encode_before(Bytes::new())
    }

    /// The notes for a message, followed by `rest`. Without notes, only `rest`.
    pub fn encode_before(&self, rest: Bytes) -> Bytes {
        if self.is_empty() {
            return rest;
        }
        let mut bytes = Vec::with_capacity(9 + 16 * self.notes.len() + rest.len());
        bytes.put_i64(MAGIC);
        bytes.put_u8(self.notes.len() as u8);
        for note in &self.notes {
            bytes.put_i64(note.offset);
            bytes.put_i64(note.time_ms);
        }
        bytes.put_slice(&rest);
        bytes.into()
    }

    /// The reverse of [`encode_before`](Self::encode_before).
    pub fn split_from(bytes: &[u8]) -> (Self, &[u8]) {
        let split = || {
            let mut rest = bytes.strip_prefix(&MAGIC.to_be_bytes())?;
            let notes = (0..rest.try_get_u8().ok()?).map(|_| {
                let offset = rest.try_get_i64().ok()?;
                let time_ms = rest.try_get_i64().ok()?;
                Some(Note { offset, time_ms })
            });
            let notes: Vec<_> = notes.collect::<Option<_>>()?;
            let is_sorted = notes.is_sorted_by(|a, b| a.offset < b.offset);
            is_sorted.then(|| (Self::thinned(notes), rest))
        };
        split().unwrap_or_else(|| (Self::default(), bytes))
    }

    /// Reads the file. If it is corrupt, any record may have come when it was last written.
    pub(crate) fn load(disk: &dyn Disk, dir: &Path) -> Result<Self, IoError> {
        let path = dir.join(FILE_NAME);
        let content = match read_file(disk, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read.map_err(IoError::on("read", &path))?,
        };
        if let Some(arrivals) = Self::from_text(&content) {
            return Ok(arrivals);
        }
        tracing::warn!(
            path = %path.display(),
            "the file is corrupt: retention counts the age of all records from its last change"
        );
        let stat = disk.stat(&path).map_err(IoError::on("look at", &path))?;
        let notes = vec![Note {
            offset: 0,
            time_ms: stat.modified_ms,
        }];
        Ok(Self { notes })
    }

    /// Replaces the file durably.
    pub(crate) fn save(&self, disk: &dyn Disk, dir: &Path) -> Result<(), IoError> {
        let path = dir.join(FILE_NAME);
        write_file_atomically(disk, &path, self.to_text().as_bytes())
            .map_err(IoError::on("write", &path))
    }

    fn to_text(&self) -> String {
        let rows = self.notes.iter();
        let rows = rows.map(|it| format!("{} {}\n", it.offset, it.time_ms));
        let text = format!("0\n{}", rows.collect::<String>());
        format!("{text}{:08x}\n", crc32c::crc32c(text.as_bytes()))
    }

    fn from_text(content: &[u8]) -> Option<Self> {
        let text = str::from_utf8(content).ok()?;
        let rows = text.lines().filter_map(|it| it.split_once(' '));
        let notes = rows.map(|(offset, time_ms)| {
            let offset = offset.parse().ok()?;
            let time_ms = time_ms.parse().ok()?;
            Some(Note { offset, time_ms })
        });
        let notes = notes.collect::<Option<_>>()?;
        Some(Self { notes }).filter(|it| it.to_text() == text)
    }
}

#[cfg(test)]
#[path = "arrivals_tests.rs"]
mod tests;
