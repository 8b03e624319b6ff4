//! Sends appended batches to the disk early, so that a flush finds little left to write.
//!
//! Writeback makes nothing durable, and changes nothing that the log knows. It never includes the
//! end of a file, so no append meets a page that is on its way to the disk.

use std::{
    ops::Range,
    sync::{Arc, Weak},
};

use crate::{segment::Segment, state::LogState};

/// Ranges begin and end at multiples of this. It is the largest request of common cloud volumes.
const ALIGNMENT_BYTES: u32 = 256 << 10;

/// Bytes of a segment that may be only in the page cache.
#[derive(Debug)]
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

    /// Hands the range to the disk. Blocks while the disk's queue is full.
    pub fn start(&self) {
        let segment = self.segment.upgrade();
        if let Some(file) = segment.and_then(|it| it.unsynced_handle(self.positions.end)) {
            file.start_writeback(self.positions());
        }
    }

    /// Waits until the disk has the range, unless a flush is doing so. A failure has the same
    /// effect as that of a flush.
    pub fn wait(&self) {
        let (Some(log), Some(segment)) = (self.log.upgrade(), self.segment.upgrade()) else {
            return;
        };
        // The kernel reports a failure only once, so no sync may run meanwhile.
        if let Some(_flushing) = log.flushing.try_lock()
            && let Some(file) = segment.unsynced_handle(self.positions.end)
            && let Err(source) = file.await_writeback(self.positions())
        {
            let error = segment.error("write back", source);
            tracing::error!(
                error = &error as &dyn std::error::Error,
                "cannot write a segment to the disk"
            );
            log.poison(error);
        }
    }

    fn positions(&self) -> Range<u64> {
        u64::from(self.positions.start)..u64::from(self.positions.end)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        config::LogConfig,
        test_support::{Place, batch, from_client, request},
    };

    #[test]
    fn each_byte_but_those_at_the_end_of_a_segment_is_in_one_range() {
        let place = Place::new(LogConfig {
            segment_bytes: 1_200_000,
            ..LogConfig::default()
        });
        let (mut log, mut ranges) = (place.open(), Vec::new());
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
}
