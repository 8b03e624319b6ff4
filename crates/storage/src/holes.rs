//! Holes: the offsets of segment files that were missing at the start.
//!
//! Compaction keeps the last batch of each segment. So a segment that ends before the next one
//! begins is always corruption, and a gap inside a segment is not. Everything here blocks.

use std::{ops::Range, sync::Arc};

use odradek_protocol::{
    Offset,
    records::{
        BatchBuilder, BatchHeader, RecordBatch,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};

use crate::{
    cleaner::{output::Output, swap::finish_swap},
    damage::empty_header,
    error::{IoError, LogError, ReadError},
    log::Log,
    positions::BatchStart,
    producer_state::ProducerSummary,
    read::LogView,
    segment::CLEANED_SUFFIX,
    segments::Segments,
    verify::check_no_hole,
};

impl LogView {
    /// The end of the hole that has `offset`, if there certainly is one.
    pub fn end_of_hole(&self, offset: i64) -> Option<i64> {
        match check_no_hole(self.segments_with(&(offset..offset + 1)).first()?) {
            Err(ReadError::Missing { offsets, .. }) if offsets.contains(&offset) => {
                Some(offsets.end)
            }
            _ => None,
        }
    }

    /// The producers whose transaction was open at `offset`, and is neither open nor aborted now.
    /// None if the state at that offset is lost too.
    fn committed_after(&self, offset: i64) -> Vec<i64> {
        let Ok(before) = self.state_at(offset) else {
            return Vec::new();
        };
        let aborted = self.aborted_transactions(&(offset..offset + 1));
        let open = self.open_transactions();
        let is_committed = |it: &ProducerSummary| {
            let is_same = |id, start| id == it.producer_id && start < offset;
            it.transaction_start.is_some()
                && !aborted
                    .iter()
                    .any(|it| is_same(it.producer_id, it.first_offset))
                && !open
                    .iter()
                    .any(|it| is_same(it.producer_id, it.transaction_start.unwrap_or(0)))
        };
        let committed = before.producers().filter(is_committed);
        committed.map(|it| it.producer_id).collect()
    }
}

impl Log {
    /// Fills a part of a hole durably with a segment of batches without records, so that readers
    /// and compaction can pass it. Its transaction markers are written again.
    /// Returns `false` unless all `offsets` are in one hole.
    pub fn write_off_hole(&mut self, offsets: &Range<i64>, now_ms: i64) -> Result<bool, LogError> {
        self.check_writable()?;
        // A flush takes all segments before a synced one for synced.
        self.flush(now_ms)?;
        let state = &*self.state;
        let view = self.view();
        let mut committed = view.committed_after(offsets.start);
        let _no_cleaning = state.exclude_cleaning();
        let mut flushing = state.flushing.lock();
        let _deleted = finish_swap(state, &mut flushing)?;
        let (Some(end), Some(before)) = (
            view.end_of_hole(offsets.start)
                .filter(|it| offsets.end <= *it && !offsets.is_empty()),
            view.segments_with(offsets).pop(),
        ) else {
            return Ok(false);
        };
        // Retention deletes the new segment together with the one before it.
        let timestamp = before.largest_timestamp()?.timestamp;
        let mut output = Output::create(state, Offset(offsets.start), now_ms)?;
        // No segment can span more offsets. The rest stays a hole.
        let filled_to = offsets.end.min(offsets.start + i64::from(i32::MAX));
        let mut offset = offsets.start;
        let aborted = view.aborted_transactions(&(offset..filled_to));
        while offset < filled_to {
            // Followers learn from the batches where each leader epoch begins.
            let epoch = view.epoch_at(offset);
            let epoch_end = epoch.and_then(|it| view.end_offset_for_epoch(it));
            let next = epoch_end.map_or(filled_to, |it| it.end_offset.clamp(offset + 1, filled_to));
            let epoch = epoch.map_or(-1, |it| it.0);
            let next_abort = aborted.iter().find(|it| offset <= it.last_offset);
            let batch = if let Some(abort) = next_abort.filter(|it| it.last_offset == offset) {
                marker(
                    TransactionOutcome::Abort,
                    abort.producer_id,
                    offset,
                    epoch,
                    timestamp,
                )
            } else if let Some(producer_id) = committed.pop() {
                marker(
                    TransactionOutcome::Commit,
                    producer_id,
                    offset,
                    epoch,
                    timestamp,
                )
            } else {
                let next = next_abort.map_or(next, |it| it.last_offset.min(next));
                empty_batch(&(offset..next), epoch, timestamp)
            };
            output.push(&batch, &self.config)?;
            offset = batch.header().next_offset();
        }
        output.finish(state, end)?;
        output.segment().change_suffix(CLEANED_SUFFIX, "")?;
        let synced = state.disk().sync_dir(state.dir());
        synced.map_err(|error| state.poison(IoError::on("sync", state.dir())(error)))?;
        let mut segments: Vec<_> = state.segments().iter().cloned().collect();
        // An emptied file had the same name.
        segments.retain(|it| it.base_offset() != offsets.start);
        let index = segments.partition_point(|it| it.base_offset() < offsets.start);
        segments.insert(index, Arc::clone(output.segment()));
        state.replace_segments(Segments::new(segments));
        before.positions.truncate(BatchStart {
            relative_offset: before.relative(offsets.start),
            position: before.size(),
        });
        Ok(true)
    }

    /// Begins a new segment if the active file is lost but still open. The next start would not
    /// find what is appended to it.
    pub fn leave_lost_file(&mut self, now_ms: i64) -> Result<(), LogError> {
        let active = Arc::clone(self.writer.segment());
        // The flush needs all three files. Appends fail anyway if one cannot be opened.
        let files = [
            active.log(),
            active.offset_index.file.file(),
            active.time_index.file.file(),
        ];
        if active.is_lost(self.state.disk()) && files.iter().all(|it| it.handle().is_ok()) {
            self.roll(now_ms)?;
            self.flush(now_ms)?;
        }
        Ok(())
    }
}

fn empty_batch(offsets: &Range<i64>, epoch: i32, timestamp: i64) -> RecordBatch {
    let delta = (offsets.end - offsets.start - 1) as i32;
    let header = empty_header(offsets.start, delta, epoch, timestamp, &[]);
    RecordBatch::parse(&header.encode().to_vec().into()).expect("the header is a whole batch")
}

/// Without its marker, consumers or new replicas would join a transaction to the producer's next
/// one. They look at no producer epoch in it.
fn marker(
    outcome: TransactionOutcome,
    producer_id: i64,
    offset: i64,
    epoch: i32,
    timestamp: i64,
) -> RecordBatch {
    let marker = EndTransactionMarker {
        outcome,
        coordinator_epoch: 0,
    };
    let batch = BatchBuilder::end_transaction(producer_id, 0, marker, timestamp).build();
    let header = BatchHeader {
        base_offset: offset,
        partition_leader_epoch: epoch,
        ..*batch.header()
    };
    let bytes = [&header.encode()[..], batch.body()].concat();
    RecordBatch::parse(&bytes.into()).expect("only the header has changed")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{
        cleaner::batches::BatchReader,
        config::LogConfig,
        read::ReadRequest,
        test_support::{LogFixture, NOW_MS, fill_to, read_from},
    };

    const SECOND: &str = "00000000000000000003.log";

    fn offsets_from(log: &Log, offset: i64) -> Vec<i64> {
        read_from(log.view(), offset)
            .iter()
            .map(|it| it.0)
            .collect()
    }

    fn fill(log: &mut Log, ends: &[i64]) {
        for end in ends {
            log.roll(NOW_MS).unwrap();
            fill_to(log, *end, 10);
        }
    }

    #[test]
    fn nobody_reads_across_a_hole_until_it_is_written_off() {
        for is_emptied in [false, true] {
            let place = LogFixture::new(LogConfig::default());
            let mut log = place.open();
            fill(&mut log, &[3, 6, 9]);
            log.close_clean(NOW_MS).unwrap();
            fs::remove_file(place.file(SECOND)).unwrap();
            if is_emptied {
                fs::write(place.file(SECOND), []).unwrap();
            }
            let mut log = place.open();
            assert!(!log.write_off_hole(&(2..6), NOW_MS).unwrap());
            assert!(!log.write_off_hole(&(3..7), NOW_MS).unwrap());
            for (missing, next) in [(&[3, 4, 5][..], 4), (&[3, 5], 3), (&[5], 5)] {
                for (offset, upper_offset) in (0..9).flat_map(|it| [(it, 9), (it, i64::MAX)]) {
                    let request = ReadRequest {
                        offset,
                        upper_offset,
                        max_bytes: 9999,
                        at_least_one: true,
                    };
                    let found = log.view().locate_on_disk(&request);
                    assert_eq!(
                        found.is_err(),
                        missing.contains(&offset),
                        "{offset}: {found:?}"
                    );
                }
                assert!(log.write_off_hole(&(next..next + 1), NOW_MS).unwrap());
            }
            assert_eq!(log.view().find_damage(&(0..9)).unwrap(), None);
            log.close_clean(NOW_MS).unwrap();
            assert_eq!(offsets_from(&place.open(), 0), [0, 1, 2, 6, 7, 8]);
        }
    }

    #[test]
    fn compaction_stops_at_a_hole() {
        let place = LogFixture::new(LogConfig::default());
        let mut log = place.open();
        fill(&mut log, &[3, 6, 9]);
        log.close_clean(NOW_MS).unwrap();
        fs::remove_file(place.file(SECOND)).unwrap();
        let log = place.open();
        let segments = log.state.segments();
        let mut batches = BatchReader::new(&log.state, segments.first(), 0).unwrap();
        let error = (0..4).find_map(|_| batches.next().err());
        assert!(matches!(error, Some(ReadError::Missing { offsets, .. }) if offsets == (3..6)));
    }

    #[test]
    fn appends_after_the_loss_of_the_active_file_survive_a_restart() {
        let place = LogFixture::new(LogConfig::default());
        let mut log = place.open();
        fill(&mut log, &[3, 6]);
        fs::remove_file(place.file(SECOND)).unwrap();
        log.leave_lost_file(NOW_MS).unwrap();
        fill_to(&mut log, 8, 10);
        log.close_clean(NOW_MS).unwrap();
        let log = place.open();
        assert_eq!(log.view().end_of_hole(3), Some(6));
        assert_eq!(offsets_from(&log, 6), [6, 7]);
    }
}
