//! Chooses the fetched batches whose base offsets and leader epochs a follower may believe.
//!
//! No checksum covers these fields, and the leader sends batches without reading them. So the
//! leader states from its memory which epoch the first batch has. The follower takes batches while
//! they have that epoch and continue its log without a gap. The next fetch begins at the first
//! other batch. If that batch really follows a gap, the leader verifies the whole response.
//!
//! A corrupt batch is never confirmed. The follower asks for it again and again, and the leader
//! then examines its log.

use bytes::Bytes;
use odradek_protocol::{Records, messages::fetch::PartitionData, records::Batches};

/// The batches of `data` that may follow a log that ends at `log_end`. `None` if the first batch is
/// not confirmed.
pub fn confirmed_batches(data: &PartitionData, log_end: i64) -> Option<Bytes> {
    let records = match &data.records {
        Records::Inline(records) if !records.is_empty() => records,
        _ => return Some(Bytes::new()),
    };
    // A leader of an earlier version states nothing.
    if data.is_verified || data.first_batch_epoch < 0 {
        return Some(records.clone());
    }
    let mut next_offset = log_end;
    let mut len = 0;
    for batch in Batches::new(records.clone()).map_while(Result::ok) {
        let header = batch.header();
        if (header.base_offset, header.partition_leader_epoch)
            != (next_offset, data.first_batch_epoch)
        {
            break;
        }
        next_offset = header.next_offset();
        len += header.total_len();
    }
    (0 < len).then(|| records.slice(..len))
}

#[cfg(test)]
mod tests {
    use odradek_protocol::records::BatchBuilder;

    use super::*;

    /// How many of the batches with these offsets and epochs follow a log that ends at 5.
    fn taken(batches: &[(i64, i32)], first_batch_epoch: i32, is_verified: bool) -> Option<usize> {
        let bytes = batches.iter().flat_map(|(offset, epoch)| {
            let mut batch = BatchBuilder::new().record(0, None, None).build();
            batch.assign(*offset, *epoch);
            batch.to_bytes()
        });
        let data = PartitionData {
            records: Records::Inline(bytes.collect()),
            first_batch_epoch,
            is_verified,
            ..PartitionData::default()
        };
        confirmed_batches(&data, 5).map(|records| Batches::new(records).count())
    }

    #[test]
    fn a_gap_or_another_epoch_needs_the_word_of_the_leader() {
        assert_eq!(taken(&[], 2, false), Some(0));
        assert_eq!(taken(&[(5, 2), (6, 2)], 2, false), Some(2));
        assert_eq!(taken(&[(5, 2), (7, 2), (8, 2)], 2, false), Some(1));
        assert_eq!(taken(&[(5, 2), (6, 3)], 2, false), Some(1));
        for first in [(4, 2), (7, 2), (5, 0), (5, 3)] {
            assert_eq!(taken(&[first], 2, false), None, "{first:?}");
        }
        assert_eq!(taken(&[(7, 2), (9, 2)], 2, true), Some(2));
        assert_eq!(taken(&[(7, 2), (9, 2)], -1, false), Some(2));
    }
}
