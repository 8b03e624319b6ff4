//! Reads the part of a segment that its indexes do not vouch for, and indexes it.

use std::sync::Arc;

use odradek_protocol::records::BatchError;

use super::{
    Opening,
    files::SegmentFiles,
    offsets::{Placement, Witnesses},
};
use crate::{
    error::{OpenError, ReadError},
    index::offset::OffsetEntry,
    log_dir::PreviousStop,
    scan::{BatchAt, BatchWalk},
    segment::Segment,
    segment_writer::SegmentWriter,
};

/// The file positions up to which a segment is known to be intact.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Trusted {
    /// The indexes hold all entries up to here; at most `batches_to`.
    indexes_to: u32,
    /// The batches up to here are intact.
    pub(super) batches_to: u32,
}

/// The end of a segment as the scan found it, and the reason why the scan stopped.
pub(super) struct ScanEnd {
    pub(super) position: u32,
    pub(super) next_offset: i64,
    /// `None`: the scan reached the end of the file.
    pub(super) damage: Option<BatchError>,
}

impl Opening<'_> {
    /// The entries of the offset index that cannot be from before a truncation.
    pub(super) fn lasting_entries(&self, segment: &Segment) -> Result<Vec<OffsetEntry>, OpenError> {
        let index = &segment.offset_index;
        Ok(index.valid_entries(self.lasting_end(), segment.size())?)
    }

    /// Every write below this offset has outlasted the stop.
    fn lasting_end(&self) -> i64 {
        match self.options.previous_stop {
            PreviousStop::ProcessDied => i64::MAX,
            _ => self.options.recovery_point,
        }
    }

    /// Finds the position from which a segment must be read. Removes the index entries after it.
    pub(super) fn trusted_part(
        &self,
        segment: &Segment,
        is_first: bool,
    ) -> Result<Trusted, OpenError> {
        let base_offset = segment.base_offset();
        let size = segment.size();
        if !is_first {
            return distrust_wholly(segment);
        }
        let last_time = segment.time_index.cut_to_valid(i64::MAX)?;
        segment.set_largest_timestamp(last_time);
        let entry = segment
            .offset_index
            .cut_to_valid(self.lasting_end(), size)?;
        let batches_to = entry.map_or(0, |entry| entry.position);
        segment.distrust_from(batches_to);
        if self.options.previous_stop == PreviousStop::ProcessDied {
            let indexes_to = batches_to;
            return Ok(Trusted {
                indexes_to,
                batches_to,
            });
        }
        // The two indexes may have lost different parts of their ends. Both are certainly complete
        // up to the last time entry.
        let end = last_time.map_or(base_offset, |entry| entry.last_offset + 1);
        let entry = segment.offset_index.cut_to_valid(end, size)?;
        let end = entry.map_or(base_offset, |entry| entry.last_offset + 1);
        let last_time = segment.time_index.cut_to_valid(end)?;
        segment.set_largest_timestamp(last_time);
        let indexes_to = entry.map_or(0, |entry| entry.position);
        Ok(Trusted {
            indexes_to,
            batches_to,
        })
    }

    /// Verifies the untrusted batches of a segment, and adds the index entries that may be missing.
    /// `entries` are those that the index had before it was cut.
    pub(super) fn scan(
        &mut self,
        segment: &Arc<Segment>,
        trusted: Trusted,
        entries: &[OffsetEntry],
        next_base: Option<i64>,
    ) -> Result<(SegmentWriter, ScanEnd), OpenError> {
        let mut writer = SegmentWriter::new(Arc::clone(segment), self.options.now_ms, None)?;
        let Trusted {
            indexes_to: from,
            batches_to,
        } = trusted;
        let size = segment.size();
        let mut walk = BatchWalk::verified_from(segment.log(), from..size, batches_to)?;
        let mut next_offset = segment.base_offset();
        let mut position = from;
        let entry = segment.offset_index.last()?.filter(|_| 0 < from);
        let mut witnesses = Witnesses {
            segment,
            indexed: entry.map(|entry| entry.last_offset),
            entries,
            next_base,
            recovery_point: self.options.recovery_point,
        };
        let damage = loop {
            let batch = match self.next_placed(&mut walk, &mut witnesses, next_offset)? {
                Ok(Some(batch)) => batch,
                Ok(None) => break None,
                // The offset of the first batch is unknown, unless it begins the segment.
                Err(damage) if position == from && 0 < from => break Some(damage),
                Err(damage) => {
                    let Some(end) =
                        self.pass_damage(segment, (position, next_offset), next_base, damage)?
                    else {
                        break Some(damage);
                    };
                    (position, next_offset) = end;
                    walk.move_to(position);
                    continue;
                }
            };
            next_offset = batch.header.next_offset();
            position = batch.end_position();
            if batches_to <= batch.position {
                self.recovery.bytes_scanned += batch.header.total_len() as u64;
            }
            writer.reindex(&batch, &self.options.config);
        };
        if damage.is_some() && position == from && 0 < from {
            // Even the batch that the index points to is bad. Scan the whole segment to find the
            // first missing offset.
            let trusted = distrust_wholly(segment)?;
            return self.scan(segment, trusted, entries, next_base);
        }
        writer.write_gap_entries();
        Ok((
            writer,
            ScanEnd {
                position,
                next_offset,
                damage,
            },
        ))
    }

    /// The next batch with the base offset that the cross-checks give it, or its corruption.
    fn next_placed(
        &mut self,
        walk: &mut BatchWalk,
        witnesses: &mut Witnesses<'_>,
        next_offset: i64,
    ) -> Result<Result<Option<BatchAt>, BatchError>, ReadError> {
        let mut batch = match walk.next_batch() {
            Ok(Some(batch)) => batch,
            Ok(None) => return Ok(Ok(None)),
            Err(ReadError::Corrupt { source, .. }) => return Ok(Err(source)),
            Err(error) => return Err(error),
        };
        match witnesses.judge(&batch, next_offset, walk)? {
            Placement::Moved(base_offset) => {
                self.suspect(next_offset);
                batch.header.base_offset = base_offset;
            }
            Placement::Unconfirmed | Placement::Disputed if self.options.config.cleanup_compact => {
                self.suspect(next_offset);
            }
            Placement::Right | Placement::Disputed => {}
            Placement::Unconfirmed | Placement::Wrong => {
                let base_offset = batch.header.base_offset;
                return Ok(Err(BatchError::InvalidBaseOffset { base_offset }));
            }
        }
        Ok(Ok(Some(batch)))
    }

    /// Builds both indexes of a segment from its headers.
    pub(super) fn rebuild_indexes(&mut self, found: &SegmentFiles) -> Result<(), OpenError> {
        let files = &self.context.files;
        let dir = &self.options.dir;
        let place = (found.base_offset, found.size);
        let segment = Segment::reindexed(files, dir, place, &self.options.config)?;
        segment.install_indexes(self.disk(), dir)?;
        self.recovery.indexes_rebuilt += 1;
        Ok(())
    }
}

/// Empties the indexes of a segment, so that it is scanned and indexed from its start.
fn distrust_wholly(segment: &Segment) -> Result<Trusted, OpenError> {
    segment.offset_index.file.truncate(0)?;
    segment.time_index.file.truncate(0)?;
    segment.set_largest_timestamp(None);
    segment.distrust_from(0);
    Ok(Trusted::default())
}
