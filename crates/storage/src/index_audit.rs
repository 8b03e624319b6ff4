//! Compares the indexes of a segment with its batches, and rebuilds them. Everything here blocks.
//!
//! **Invariant:** an index alone never makes a segment expire.

use std::{
    io::ErrorKind,
    path::Path,
    sync::{Arc, Weak},
};

use crate::{
    config::LogConfig,
    error::{IoError, LogError, ReadError},
    file_cache::FileCache,
    index::{offset::OffsetEntry, time::TimeEntry},
    read::LogView,
    scan::{BatchAt, BatchWalk},
    segment::{NO_TIMESTAMP, Segment},
    segment_writer::SegmentWriter,
};

/// Each restart begins a new `index.interval.bytes`, so a complete index may skip a few of them.
const SKIPPED_INTERVALS_MAX: u64 = 16;

/// The comparison for one sealed segment, while a scrub walks over its batches.
#[derive(Debug, Default)]
pub struct IndexAudit {
    segment: Weak<Segment>,
    /// The entries that no batch has confirmed yet, the last one first.
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
    next_position: u32,
    /// The end of the last batch with an entry, and the start of the last batch.
    unindexed: (u32, u32),
    /// The largest timestamp in the batches, and in the confirmed entries.
    largest: i64,
    largest_indexed: i64,
    is_contradicted: bool,
}

impl IndexAudit {
    /// Takes the next sound batch. The audit of a segment ends if a batch is left out.
    pub(crate) fn note(&mut self, segment: &Arc<Segment>, batch: &BatchAt) -> Result<(), IoError> {
        if batch.position == 0 && segment.is_sealed() {
            *self = Self::of(segment)?;
        }
        if self.segment.as_ptr() != Arc::as_ptr(segment) || batch.position != self.next_position {
            return Ok(());
        }
        self.next_position = batch.end_position();
        self.unindexed.1 = batch.position;
        self.largest = self.largest.max(batch.max_timestamp());
        if self
            .offsets
            .pop_if(|it| *it == OffsetEntry::of(batch))
            .is_some()
        {
            self.unindexed.0 = batch.end_position();
        }
        if let Some(entry) = self.times.pop_if(|it| it.describes(batch)) {
            self.is_contradicted |= entry.timestamp < self.largest;
            self.largest_indexed = entry.timestamp;
        }
        Ok(())
    }

    fn of(segment: &Arc<Segment>) -> Result<Self, IoError> {
        let base_offset = segment.base_offset();
        let offsets = segment.offset_index.file.read_all()?.into_iter().rev();
        let times = segment.time_index.file.read_all()?.into_iter().rev();
        Ok(Self {
            segment: Arc::downgrade(segment),
            offsets: offsets
                .map(|it| OffsetEntry::decode(it, base_offset))
                .collect(),
            times: times.map(|it| TimeEntry::decode(it, base_offset)).collect(),
            largest: NO_TIMESTAMP,
            largest_indexed: NO_TIMESTAMP,
            ..Self::default()
        })
    }

    /// The segment, if all its batches were noted, and an index is wrong or has lost its end.
    fn take_damaged(&mut self, config: &LogConfig) -> Option<Arc<Segment>> {
        let segment = self
            .segment
            .upgrade()
            .filter(|it| it.size() == self.next_position)?;
        let audit = std::mem::take(self);
        let unindexed = u64::from(audit.unindexed.1.saturating_sub(audit.unindexed.0));
        let is_damaged = audit.is_contradicted
            || !(audit.offsets.is_empty() && audit.times.is_empty())
            || audit.largest_indexed < audit.largest
            || u64::from(config.index_interval_bytes) * SKIPPED_INTERVALS_MAX < unindexed;
        is_damaged.then_some(segment)
    }
}

impl TimeEntry {
    fn describes(self, batch: &BatchAt) -> bool {
        (self.last_offset, self.timestamp)
            == (batch.header.last_offset(), batch.header.max_timestamp)
    }

    fn or_later(self, batch: &BatchAt) -> Self {
        if batch.max_timestamp() <= self.timestamp {
            return self;
        }
        Self {
            timestamp: batch.max_timestamp(),
            last_offset: batch.header.last_offset(),
        }
    }
}

impl LogView {
    /// Call this after each step of a scrub. Rebuilds the indexes of a segment that `audit` has
    /// found corrupt, beside readers and the writer. Returns its base offset.
    pub fn rebuild_damaged_indexes(
        &self,
        audit: &mut IndexAudit,
        config: &LogConfig,
    ) -> Result<Option<i64>, LogError> {
        let state = &*self.state;
        let Some(segment) = audit.take_damaged(config) else {
            return Ok(None);
        };
        // Truncations and the deletion of the log wait for this lock too.
        let Some(_cleaning) = state.begin_cleaning().filter(|_| segment.is_sealed()) else {
            return Ok(None);
        };
        state.check_writable()?;
        let files = &state.context.files;
        let place = (segment.base_offset(), segment.size());
        let built = Segment::reindexed(files, state.dir(), place, config)?;
        let flushing = state.flushing.lock();
        let same = std::slice::from_ref(&segment);
        if flushing.unfinished_swap.is_some() || !state.segments().hold(same) {
            return Ok(None);
        }
        built.install_indexes(state.disk(), state.dir())?;
        segment.offset_index.file.reopen();
        segment.time_index.file.reopen();
        segment.set_largest_timestamp(Some(built.largest_timestamp()?));
        // The list remembers timestamps.
        state.put_in_place_of(same, &segment);
        Ok(Some(segment.base_offset()))
    }
}

impl Segment {
    /// The segment with this base offset and size, with new indexes from its headers. They have
    /// temporary names until [`install_indexes`](Self::install_indexes).
    pub(crate) fn reindexed(
        files: &Arc<FileCache>,
        dir: &Path,
        (base_offset, size): (i64, u32),
        config: &LogConfig,
    ) -> Result<Arc<Self>, ReadError> {
        let segment = Arc::new(Self::without_indexes(files, dir, base_offset, size)?);
        let mut writer = SegmentWriter::new(Arc::clone(&segment), 0, None)?;
        let mut walk = BatchWalk::headers(segment.log(), 0..size)?;
        let mut next_offset = base_offset;
        // If the headers end too early, a scan finds that.
        while let Ok(Some(mut batch)) = walk.next_batch()
            && segment.can_hold(&batch.header)
        {
            // The index must not vouch for an offset that a neighbour contradicts.
            let header = &mut batch.header;
            let next = walk.peek().ok().flatten();
            if header.base_offset < next_offset
                || next.is_some_and(|it| it.base_offset < header.next_offset())
            {
                header.base_offset = next_offset;
            }
            next_offset = header.next_offset();
            writer.reindex(&batch, config);
        }
        writer.complete_files()?;
        Ok(segment)
    }

    /// The largest timestamp, given the entry that the time index `claimed` for it. An entry that
    /// matches its batch covers all earlier batches. If the batches are corrupt too, the larger
    /// value counts.
    pub(crate) fn largest_in_batches(&self, claimed: TimeEntry) -> Result<TimeEntry, IoError> {
        let mut is_confirmed = claimed.timestamp == NO_TIMESTAMP;
        let mut largest = claimed;
        visit(self.walk_to(claimed.last_offset), |batch| {
            is_confirmed |= claimed.describes(batch);
            largest = largest.or_later(batch);
        })?;
        if is_confirmed {
            return Ok(largest);
        }
        let mut verified = TimeEntry {
            timestamp: NO_TIMESTAMP,
            last_offset: self.base_offset(),
        };
        let walk = BatchWalk::verified_from(self.log(), 0..self.size(), 0);
        let is_sound = visit(walk, |batch| verified = verified.or_later(batch))?;
        Ok(if is_sound || largest.timestamp < verified.timestamp {
            verified
        } else {
            largest
        })
    }
}

/// Calls `see` for each batch. Returns `false` if corruption has ended the walk.
fn visit(
    walk: Result<BatchWalk, ReadError>,
    mut see: impl FnMut(&BatchAt),
) -> Result<bool, IoError> {
    let walked = walk.and_then(|mut walk| {
        while let Some(batch) = walk.next_batch()? {
            see(&batch);
        }
        Ok(())
    });
    match walked {
        Err(ReadError::Io(error)) if error.source.kind() != ErrorKind::NotFound => Err(error),
        walked => Ok(walked.is_ok()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs;

    use odradek_protocol::Offset;

    use super::*;
    use crate::{
        log::Log,
        test_support::{LogFixture, NOW_MS, assert_filled, fill_to},
    };

    const INDEXES: [&str; 2] = [
        "00000000000000000000.index",
        "00000000000000000000.timeindex",
    ];

    /// A closed log whose first segment has 40 records. Record `n` is from `NOW_MS + n`.
    fn written() -> LogFixture {
        let place = LogFixture::new(LogConfig {
            index_interval_bytes: 100,
            retention_ms: Some(1000),
            ..LogConfig::default()
        });
        let mut log = place.open();
        fill_to(&mut log, 40, 20);
        log.roll(NOW_MS).unwrap();
        fill_to(&mut log, 41, 20);
        log.close_clean(NOW_MS).unwrap();
        place
    }

    /// Each bit of the last entry flipped, and the file cut at each length.
    fn damaged(sound: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        let flipped = (0..TimeEntry::LEN * 8).map(|bit| {
            let mut bytes = sound.to_vec();
            bytes[sound.len() - 1 - bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        flipped.chain(
            (0..sound.len())
                .step_by(12)
                .map(|len| sound[..len].to_vec()),
        )
    }

    fn scrub(log: &Log) -> Vec<i64> {
        let mut audit = IndexAudit::default();
        let mut offset = 0;
        let mut rebuilt = Vec::new();
        while offset < 41 {
            let step = log
                .view()
                .scrub_with(&(offset..41), 300, &mut audit)
                .unwrap();
            assert!(step.corrupt.is_none());
            offset = step.next_offset;
            rebuilt.extend(
                log.view()
                    .rebuild_damaged_indexes(&mut audit, log.config())
                    .unwrap(),
            );
        }
        rebuilt
    }

    #[test]
    fn a_segment_expires_by_its_batches_whatever_its_time_index_says() {
        let place = written();
        for bytes in damaged(&fs::read(place.file(INDEXES[1])).unwrap()) {
            fs::write(place.file(INDEXES[1]), &bytes).unwrap();
            let log = place.open();
            let expired_end = |now_ms| {
                let limits = log.config().retention();
                log.view()
                    .expired_end(limits, Offset(40), Some(now_ms))
                    .unwrap()
            };
            assert_eq!(
                [1039, 1040].map(|it| expired_end(NOW_MS + it)),
                [0, 40],
                "{bytes:?}"
            );
        }
    }

    #[test]
    fn a_scrub_rebuilds_damaged_indexes_and_no_others() {
        let place = written();
        assert_eq!(scrub(&place.open()), [0_i64; 0]);
        for name in INDEXES {
            let sound = fs::read(place.file(name)).unwrap();
            for bytes in damaged(&sound).step_by(17).take(5).chain([Vec::new()]) {
                let log = place.open();
                assert_filled(log.view(), 0, 41);
                fs::write(place.file(name), &bytes).unwrap();
                assert_filled(log.view(), 0, 41);
                assert_eq!(scrub(&log), [0]);
                assert_eq!(fs::read(place.file(name)).unwrap(), sound);
                assert_eq!(scrub(&log), [0_i64; 0]);
            }
        }
    }
}
