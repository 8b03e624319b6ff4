//! Takes the acquired records of one partition out of a response. Pure.
//!
//! A broker sends whole batches, and lists the offsets that it has locked for this consumer.
//!
//! **Invariant:** an acquired offset counts as a gap only if the response shows that the offset has
//! no record. Offsets of a corrupt or missing batch are released, so no record is lost silently.

use std::ops::RangeInclusive;

use bytes::Bytes;
use odradek_protocol::{messages::share_fetch::AcquiredRecords, records::Batches};

use super::{acknowledgements::GAP, record::Acknowledgement};
use crate::{
    TopicPartition,
    consumer::{chunk::Chunk, record::ConsumerRecord},
    error::Error,
};

/// The content of the acquired offsets.
#[derive(Debug, Default)]
pub(super) struct Acquired {
    /// Each record with its delivery count.
    pub(super) records: Vec<(ConsumerRecord, i16)>,
    /// The other offsets, each range with its acknowledgement type.
    pub(super) others: Vec<(RangeInclusive<i64>, i8)>,
    /// Why a batch cannot be read.
    pub(super) error: Option<Error>,
}

impl Acquired {
    pub(super) fn read(
        place: &TopicPartition,
        mut batches: Bytes,
        mut ranges: Vec<AcquiredRecords>,
        check_crcs: bool,
    ) -> Self {
        ranges.retain(|range| range.first_offset <= range.last_offset);
        ranges.sort_by_key(|range| std::cmp::Reverse(range.first_offset));
        let mut acquired = Self::default();
        for batch in Batches::new(batches.clone()).map_while(Result::ok) {
            acquired.skip(&mut ranges, batch.header().base_offset, GAP);
            let Some(first) = ranges.last().map(|range| range.first_offset) else {
                break;
            };
            let bytes = batches.split_to(batch.header().total_len());
            let mut chunk = Chunk::new(place.clone(), first, bytes, vec![], check_crcs);
            let mut rest = GAP;
            while let Some(record) = chunk.next() {
                match record {
                    Ok(record) => acquired.take(&mut ranges, record),
                    Err(error) => {
                        acquired.error = Some(error);
                        rest = Acknowledgement::Release as i8;
                        break;
                    }
                }
            }
            acquired.skip(&mut ranges, batch.header().next_offset(), rest);
        }
        acquired.skip(&mut ranges, i64::MAX, Acknowledgement::Release as i8);
        acquired
    }

    /// Keeps a record if it is acquired. `open` has the remaining ranges, the lowest last.
    fn take(&mut self, open: &mut Vec<AcquiredRecords>, record: ConsumerRecord) {
        self.skip(open, record.offset, GAP);
        if let Some(range) = open.last().filter(|it| it.first_offset == record.offset) {
            let offset = record.offset;
            self.records.push((record, range.delivery_count));
            remove_through(open, offset);
        }
    }

    /// Answers all open offsets below `end` with `kind`.
    fn skip(&mut self, open: &mut Vec<AcquiredRecords>, end: i64, kind: i8) {
        while let Some(range) = open.last().filter(|it| it.first_offset < end) {
            let last = range.last_offset.min(end - 1);
            self.others.push((range.first_offset..=last, kind));
            remove_through(open, last);
        }
    }
}

/// Removes the offsets up to `last` from the lowest range.
fn remove_through(open: &mut Vec<AcquiredRecords>, last: i64) {
    match open.last_mut() {
        Some(range) if last < range.last_offset => range.first_offset = last + 1,
        _ => {
            open.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use odradek_protocol::records::BatchBuilder;

    use super::*;

    fn two_at(base_offset: i64) -> Vec<u8> {
        let batch = BatchBuilder::new().base_offset(base_offset);
        let batch = batch
            .record(1, None, Some(b"a"))
            .record(2, None, Some(b"b"));
        batch.build().to_bytes().to_vec()
    }

    fn read(batches: &[Vec<u8>], ranges: &[(i64, i64, i16)]) -> (Vec<(i64, i16)>, Acquired) {
        let range = |&(first_offset, last_offset, delivery_count)| AcquiredRecords {
            first_offset,
            last_offset,
            delivery_count,
        };
        let place = TopicPartition::new("t", 0);
        let ranges = ranges.iter().map(range).collect();
        let acquired = Acquired::read(&place, batches.concat().into(), ranges, true);
        let records = acquired.records.iter();
        (
            records.map(|(it, count)| (it.offset, *count)).collect(),
            acquired,
        )
    }

    #[test]
    fn only_acquired_records_are_returned_and_compacted_offsets_are_gaps() {
        let (records, acquired) = read(&[two_at(0), two_at(2), two_at(8)], &[(1, 1, 3), (3, 8, 1)]);
        assert_eq!(records, [(1, 3), (3, 1), (8, 1)]);
        assert_eq!(acquired.others, [(4..=7, GAP)]);
    }

    #[test]
    fn a_damaged_or_missing_batch_is_released_and_does_not_hide_other_records() {
        let mut damaged = two_at(0);
        damaged[62] ^= 1;
        let (records, acquired) = read(&[damaged, two_at(2)], &[(0, 5, 1)]);
        assert_eq!(records, [(2, 1), (3, 1)]);
        assert_eq!(acquired.others, [(0..=1, 2), (4..=5, 2)]);
        assert!(matches!(
            acquired.error,
            Some(Error::Unreadable { offset: 0, .. })
        ));
    }
}
