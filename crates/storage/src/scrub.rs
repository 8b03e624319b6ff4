//! Verifies a log in small steps, and overwrites corrupt batches with those of another replica.
//!
//! Everything here blocks.
//!
//! **Invariant:** a patch changes only bytes that belong to no sound batch. So a crash during a
//! patch makes nothing worse.

use std::{io::IoSlice, ops::Range, sync::Arc};

use odradek_protocol::records::RecordBatch;

use crate::{
    error::{LogError, ReadError},
    index_audit::IndexAudit,
    log::Log,
    read::LogView,
    segment::Segment,
};

/// The result of one step.
#[derive(Debug, Default)]
pub struct Scrubbed {
    /// The size of the sound batches.
    pub bytes: u64,
    /// The corruption that has ended the step.
    pub corrupt: Option<CorruptRange>,
    /// Where the next step begins.
    pub next_offset: i64,
}

/// The part of a segment between two sound batches.
#[derive(Debug)]
pub struct CorruptRange {
    segment: Arc<Segment>,
    /// The truncations of the segment so far. Another one makes the positions void.
    cuts: usize,
    offsets: Range<i64>,
    /// Empty if the records were in a file that was missing at the start.
    positions: Range<u32>,
}

impl CorruptRange {
    /// The offsets that are not patched yet.
    pub fn offsets(&self) -> Range<i64> {
        self.offsets.clone()
    }

    /// Whether the patches have filled the range exactly.
    pub fn is_repaired(&self) -> bool {
        self.offsets.is_empty() && self.positions.is_empty()
    }

    fn is_current(&self, view: &LogView) -> bool {
        self.cuts == self.segment.positions.cuts()
            && view
                .state
                .segments()
                .hold(std::slice::from_ref(&self.segment))
    }
}

/// The kinds of corruption, by their remedy.
#[derive(Debug)]
pub enum Finding {
    /// A patch may fit.
    Corrupt(CorruptRange),
    /// The file with these offsets was missing at the start.
    Hole(Range<i64>),
    /// The file with this offset is lost or unreadable, or the corruption is below the log start.
    Unreadable(i64),
}

impl Finding {
    /// The first corrupt offset.
    pub const fn offset(&self) -> i64 {
        match self {
            Self::Corrupt(CorruptRange { offsets, .. }) | Self::Hole(offsets) => offsets.start,
            Self::Unreadable(offset) => *offset,
        }
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let first = self.offset();
        match self {
            Self::Corrupt(it) => write!(f, "offsets {first} to {} are corrupt", it.offsets.end - 1),
            Self::Hole(it) => write!(f, "offsets {first} to {} are missing", it.end - 1),
            Self::Unreadable(_) => {
                write!(
                    f,
                    "the segment file with offset {first} is missing, short or unreadable"
                )
            }
        }
    }
}

impl LogView {
    /// The first corruption from about `offset` to the end of its segment.
    pub fn diagnose(&self, offset: i64) -> Result<Option<Finding>, ReadError> {
        let start = self.state.local_start();
        let offsets = offset.max(start)..offset.max(start) + 1;
        let Some(segment) = self.segments_with(&offsets).pop() else {
            return Ok(None);
        };
        let first = segment.base_offset().max(start);
        if self.lost_files().contains(&first) {
            return Ok(Some(Finding::Unreadable(first)));
        }
        let Some(found) = self.find_damage(&offsets)? else {
            return Ok(None);
        };
        let first = found.max(start);
        if let Some(end) = self.end_of_hole(first) {
            return Ok(Some(Finding::Hole(first..end)));
        }
        let range = self.scrub(&(first..first + 1), u64::MAX)?.corrupt;
        Ok(Some(
            range.map_or(Finding::Unreadable(found), Finding::Corrupt),
        ))
    }

    /// The first offset of each segment whose file is missing or too short.
    pub fn lost_files(&self) -> Vec<i64> {
        let look = || -> Vec<_> {
            let start = self.state.local_start();
            let segments = self
                .segments_with(&(start..self.log_end_offset()))
                .into_iter();
            let lost = segments.filter(|it| it.is_lost(self.state.disk()));
            lost.map(|it| it.base_offset().max(start)).collect()
        };
        if look().is_empty() {
            return Vec::new();
        }
        // Files are renamed and removed under this lock.
        let _flushing = self.state.flushing.lock();
        look()
    }

    /// The last offset of each closed segment. A file that was missing at the start shows there.
    pub fn segment_ends(&self) -> Vec<i64> {
        let segments = self.segments_with(&(self.state.local_start()..i64::MAX));
        segments
            .iter()
            .skip(1)
            .map(|it| it.base_offset() - 1)
            .collect()
    }

    /// Verifies about `bytes_max` from the start of `offsets`, within one segment. Skips a
    /// [lost file](Self::lost_files).
    pub fn scrub(&self, offsets: &Range<i64>, bytes_max: u64) -> Result<Scrubbed, ReadError> {
        self.scrub_with(offsets, bytes_max, &mut IndexAudit::default())
    }

    /// Like [`scrub`](Self::scrub), for consecutive steps that also compare the indexes.
    pub fn scrub_with(
        &self,
        offsets: &Range<i64>,
        bytes_max: u64,
        audit: &mut IndexAudit,
    ) -> Result<Scrubbed, ReadError> {
        let mut step = Scrubbed {
            next_offset: offsets.end,
            ..Scrubbed::default()
        };
        let Some(segment) = self.segments_with(offsets).into_iter().next() else {
            return Ok(step);
        };
        let end = segment.base_offset() + i64::from(segment.positions.end().relative_offset);
        let mut range = CorruptRange {
            cuts: segment.positions.cuts(),
            segment,
            offsets: end..end,
            positions: 0..0,
        };
        if !range.segment.is_lost(self.state.disk()) {
            let walked = self.walk_sound(&mut range, offsets, bytes_max, audit);
            // A truncation or a compaction may have changed the files meanwhile.
            if !range.is_current(self) {
                step.next_offset = offsets.start;
                return Ok(step);
            }
            step.bytes = walked?;
        }
        step.next_offset = range.offsets.end.max(offsets.start + 1);
        step.corrupt = Some(range).filter(|it| !it.is_repaired());
        Ok(step)
    }

    /// Moves `range` to the next corruption, or makes it empty at the end of the step.
    fn walk_sound(
        &self,
        range: &mut CorruptRange,
        offsets: &Range<i64>,
        bytes_max: u64,
        audit: &mut IndexAudit,
    ) -> Result<u64, ReadError> {
        let mut walk = self.walk(&range.segment, offsets.start)?;
        let mut bytes = 0;
        while walk.next_offset() < offsets.end && bytes < bytes_max {
            match walk.next_batch() {
                Ok(Some(batch)) if batch.header.last_offset() < offsets.start => {}
                Ok(Some(batch)) => {
                    bytes += batch.header.total_len() as u64;
                    audit.note(&range.segment, &batch)?;
                }
                // Each segment ends where the next one begins, also after compaction.
                Ok(None) => {
                    range.offsets = walk.next_offset()..walk.end_offset();
                    return Ok(bytes);
                }
                Err(ReadError::Corrupt { .. }) => {
                    let damaged = walk.skip_damage()?;
                    if offsets.start < damaged.offsets.end {
                        range.offsets = damaged.offsets;
                        range.positions = damaged.positions;
                        return Ok(bytes);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        range.offsets = walk.next_offset()..walk.next_offset();
        Ok(bytes)
    }

    /// Whether a batch of another replica is intact, and from the same leader as the record with
    /// its offset here.
    pub fn is_sound_copy(&self, batch: &RecordBatch) -> bool {
        let epoch = self.epoch_at(batch.header().last_offset());
        batch.verify_crc().is_ok()
            && epoch.is_some_and(|it| it.0 == batch.header().partition_leader_epoch)
    }
}

impl Log {
    /// Overwrites the beginning of `range` with `copies`, durably, and shortens the range. Returns
    /// `false` and writes nothing unless they continue the log, and fit.
    pub fn patch(
        &mut self,
        range: &mut CorruptRange,
        copies: &[RecordBatch],
    ) -> Result<bool, LogError> {
        self.check_writable()?;
        let mut bytes = Vec::new();
        let mut next_offset = range.offsets.start;
        for batch in copies {
            let header = batch.header();
            if header.base_offset != next_offset
                || range.offsets.end < header.next_offset()
                || !self.view().is_sound_copy(batch)
            {
                break;
            }
            bytes.extend_from_slice(&batch.to_bytes());
            next_offset = header.next_offset();
        }
        // Compaction gives each replica other batches. Then only the whole range shows a match.
        let fits = if next_offset == range.offsets.end {
            bytes.len() == range.positions.len()
        } else {
            bytes.len() < range.positions.len()
                && !self.config.cleanup_compact
                && self.view().purge_point().offset == 0
        };
        if bytes.is_empty() || !fits || !range.is_current(self.view()) {
            return Ok(false);
        }
        let segment = &range.segment;
        let file = range.segment.handle()?;
        file.write_all_at(
            &mut [IoSlice::new(&bytes)],
            u64::from(range.positions.start),
        )
        .map_err(|source| segment.error("repair", source))?;
        file.sync_data()
            .map_err(|source| self.state.poison(segment.error("sync", source)))?;
        range.offsets.start = next_offset;
        range.positions.start += bytes.len() as u32;
        Ok(true)
    }
}
