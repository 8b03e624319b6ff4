//! The ordered segments of a log. An immutable list: a change makes a new one, so that readers
//! keep theirs without a lock.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::{error::IoError, segment::Segment};

/// Segments by ascending base offset, the active one last. Never empty.
#[derive(Debug, Clone)]
pub(crate) struct Segments {
    list: Vec<Arc<Segment>>,
    /// For each of the first segments, the largest timestamp up to its end. Searches extend this
    /// list as far as they need it. The active segment has no entry, because it still changes.
    timestamps_reached: Arc<Mutex<Vec<i64>>>,
}

impl Segments {
    /// Takes the segments of a log.
    ///
    /// # Panics
    /// If the list is empty or not in order: that is a bug in the caller.
    pub(crate) fn new(list: Vec<Arc<Segment>>) -> Self {
        assert!(!list.is_empty(), "a log always has an active segment");
        assert!(list.is_sorted_by(|a, b| a.base_offset() < b.base_offset()));
        Self {
            list,
            timestamps_reached: Arc::default(),
        }
    }

    /// All segments, oldest first.
    pub(crate) fn iter(
        &self,
    ) -> impl DoubleEndedIterator<Item = &Arc<Segment>> + ExactSizeIterator {
        self.list.iter()
    }

    /// The oldest segment.
    pub(crate) fn first(&self) -> &Arc<Segment> {
        self.list.first().expect("never empty")
    }

    /// The segment that is written to.
    pub(crate) fn active(&self) -> &Arc<Segment> {
        self.list.last().expect("never empty")
    }

    /// Index of the segment that holds `offset` if any does; `None` below the first one.
    pub(crate) fn index_of(&self, offset: i64) -> Option<usize> {
        self.list
            .partition_point(|segment| segment.base_offset() <= offset)
            .checked_sub(1)
    }

    /// How many of the first segments have only timestamps below `timestamp`. The active segment
    /// never counts. Blocks.
    pub(crate) fn count_older_than(&self, timestamp: i64) -> Result<usize, IoError> {
        let mut reached = self.timestamps_reached.lock();
        let sealed = self.list.iter().take(self.list.len() - 1);
        for segment in sealed.skip(reached.len()) {
            let before = reached.last().copied().unwrap_or(i64::MIN);
            if timestamp <= before {
                break;
            }
            reached.push(before.max(segment.largest_timestamp()?.timestamp));
        }
        Ok(reached.partition_point(|reached| *reached < timestamp))
    }

    /// The segment with that index.
    pub(crate) fn get(&self, index: usize) -> Option<&Arc<Segment>> {
        self.list.get(index)
    }

    /// Where the segment with that index ends in a log that ends at `log_end_offset`.
    pub(crate) fn end_offset(&self, index: usize, log_end_offset: i64) -> i64 {
        self.list
            .get(index + 1)
            .map_or(log_end_offset, |next| next.base_offset())
    }

    /// The same list with a new active segment.
    pub(crate) fn with_active(&self, segment: Arc<Segment>) -> Self {
        let mut list = self.list.clone();
        list.push(segment);
        Self::new(list)
    }

    /// Whether these adjacent segments are in the list.
    pub(crate) fn hold(&self, neighbours: &[Arc<Segment>]) -> bool {
        self.position_of(neighbours).is_some()
    }

    /// The same list with `neighbours` replaced by `merged`. They must be in the list.
    pub(crate) fn with_merged(&self, neighbours: &[Arc<Segment>], merged: &Arc<Segment>) -> Self {
        let mut list = self.list.clone();
        let at = self.position_of(neighbours).expect("the caller has looked");
        list.splice(at..at + neighbours.len(), [Arc::clone(merged)]);
        Self::new(list)
    }

    fn position_of(&self, neighbours: &[Arc<Segment>]) -> Option<usize> {
        let same = |(a, b): (&Arc<Segment>, &Arc<Segment>)| Arc::ptr_eq(a, b);
        self.list
            .windows(neighbours.len().max(1))
            .position(|window| window.iter().zip(neighbours).all(same))
    }

    /// The same list without its first `count` segments. At least one segment must remain.
    pub(crate) fn without_first(&self, count: usize) -> Self {
        Self::new(self.list.get(count..).unwrap_or_default().to_vec())
    }

    /// The same list with only its first `count` segments. `count` must be at least 1.
    pub(crate) fn first_only(&self, count: usize) -> Self {
        Self::new(self.list.get(..count).unwrap_or(&self.list).to_vec())
    }

    /// Bytes in all segments.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.list
            .iter()
            .map(|segment| u64::from(segment.size()))
            .sum()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::records::BatchBuilder;

    use crate::test_support::{LogFixture, NOW_MS, append, small_segments};

    #[test]
    fn searches_by_time_look_at_a_sealed_segment_once_and_only_when_needed() {
        let place = LogFixture::new(small_segments());
        let mut log = place.open();
        for timestamp in [10, 30, 20, 40, 50] {
            log.roll(NOW_MS).unwrap();
            append(&mut log, BatchBuilder::new().record(timestamp, None, None));
        }
        let segments = log.state.segments();
        let older = |timestamp| segments.count_older_than(timestamp).unwrap();
        assert_eq!(older(20), 1);
        assert_eq!(*segments.timestamps_reached.lock(), [10, 30]);
        assert_eq!([99, 10, 11, 30, 31, 41].map(older), [4, 0, 1, 1, 3, 4]);
        assert_eq!(*segments.timestamps_reached.lock(), [10, 30, 30, 40]);
    }
}
