//! Sends appended batches to the disk early, so that a flush finds little left to write.
//!
//! Writeback makes nothing durable, and changes nothing that the log knows. It never includes the
//! end of a file, so no append meets a page that is on its way to the disk.

use std::{
    ops::Range,
    sync::{Arc, Weak},
};

use crate::{
    disk::OpenMode, error::IoError, log_dir::LOCK_FILE, segment::Segment, state::LogState,
};

/// Ranges begin and end at multiples of this. It is the largest request of common cloud volumes.
const ALIGNMENT_BYTES: u32 = 256 << 10;

/// Bytes of a segment that may be only in the page cache.
#[derive(Debug, Clone)]
pub struct DirtyRange {
    log: Weak<LogState>,
    segment: Weak<Segment>,
    positions: Range<u32>,
}

impl DirtyRange {
    /// The range that an append at `position` has completed, if any.
    pub(crate) fn after(
        log: &Arc<LogState>,
        segment: &Arc<Segment>,
        position: u32,
    ) -> Option<Self> {
        let [start, end] = [position, segment.size()].map(|it| it - it % ALIGNMENT_BYTES);
        (start < end).then(|| Self {
            log: Arc::downgrade(log),
            segment: Arc::downgrade(segment),
            positions: start..end,
        })
    }

    /// The length.
    pub fn bytes(&self) -> u64 {
        u64::from(self.positions.end - self.positions.start)
    }

    /// Shortens the range to about `bytes`, and returns the rest, if there is any.
    pub fn split_off(&mut self, bytes: u64) -> Option<Self> {
        let kept = u32::try_from(bytes.next_multiple_of(ALIGNMENT_BYTES.into())).ok()?;
        let end = self
            .positions
            .start
            .checked_add(kept.max(ALIGNMENT_BYTES))?;
        let rest = (end < self.positions.end).then(|| Self {
            positions: end..self.positions.end,
            ..self.clone()
        })?;
        self.positions.end = end;
        Some(rest)
    }

    /// Hands the range to the disk. Blocks while the disk's queue is full.
    pub fn start(&self) {
        let segment = self.segment.upgrade();
        if let Some(file) = segment.and_then(|it| it.unsynced_handle(self.positions.end)) {
            file.start_writeback(self.positions());
        }
    }

    /// Waits until the disk has the range. A failure has the same effect as that of a flush.
    pub fn wait(&self) {
        let (Some(log), Some(segment)) = (self.log.upgrade(), self.segment.upgrade()) else {
            return;
        };
        // The kernel reports a failure once to each descriptor, so none is shared with a flush.
        let flushing = log.flushing.try_lock();
        let file = match segment.unsynced_handle(self.positions.end) {
            Some(_) if flushing.is_none() => log.disk().open(&segment.path(), OpenMode::Read).ok(),
            pinned => pinned,
        };
        if let Some(Err(source)) = file.map(|it| it.await_writeback(self.positions())) {
            fail(&log, segment.error("write back", source));
        }
    }

    /// Has the disk of this range empty its own write cache. A virtual disk may cache gigabytes,
    /// and serve nothing else while the next sync writes them out.
    pub fn flush_disk_cache(&self) {
        let Some(log) = self.log.upgrade() else {
            return;
        };
        // This file has no dirty pages, so its sync does nothing else.
        let path = log.parent_dir().join(LOCK_FILE);
        if let Ok(file) = log.disk().open(&path, OpenMode::Read)
            && let Err(source) = file.sync_data()
        {
            fail(&log, IoError::on("sync", &path)(source));
        }
    }

    fn positions(&self) -> Range<u64> {
        u64::from(self.positions.start)..u64::from(self.positions.end)
    }
}

fn fail(log: &LogState, error: IoError) {
    tracing::error!(
        error = &error as &dyn std::error::Error,
        "cannot write a segment to the disk"
    );
    log.poison(error);
}

#[cfg(test)]
mod tests {
    use crate::{
        config::LogConfig,
        test_support::{LogFixture, batch, from_client, request},
    };

    #[test]
    fn each_byte_but_those_at_the_end_of_a_segment_is_in_one_range() {
        let place = LogFixture::new(LogConfig {
            segment_bytes: 1_200_000,
            ..LogConfig::default()
        });
        let mut log = place.open();
        let mut ranges = Vec::new();
        for count in [1, 1, 1, 7, 5] {
            let requests = vec![request(batch(0, 1, 100_000)); count];
            for range in log.append_group(&requests, from_client()).dirty {
                range.start();
                range.wait();
                ranges.push(range.positions.start >> 18..range.positions.end >> 18);
            }
        }
        assert_eq!(ranges, [0..1, 1..3, 3..4, 0..1]);
        assert!(log.view().has_unflushed());
    }

    #[test]
    fn a_range_splits_only_between_aligned_parts() {
        let place = LogFixture::new(LogConfig::default());
        let requests = [request(batch(0, 1, 800_000))];
        let mut dirty = place.open().append_group(&requests, from_client()).dirty;
        let mut first = dirty.pop().unwrap();
        assert!(first.split_off(700_000).is_none() && first.split_off(1 << 40).is_none());
        let mut rest = first.split_off(0).unwrap();
        assert!(rest.split_off(300_000).is_none());
        assert_eq!(first.positions, 0..1 << 18);
        assert_eq!(rest.positions, 1 << 18..3 << 18);
    }
}
