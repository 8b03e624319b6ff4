//! The batches that a leader adds to a copied log: abort markers, and batches without records.

use bytes::BytesMut;
use odradek_protocol::records::{
    BatchBuilder, BatchHeader, HEADER_LEN,
    batch::{Attributes, LENGTH_PREFIX_LEN, NO_PRODUCER_ID, NO_TIMESTAMP},
    control::{EndTransactionMarker, TransactionOutcome},
};
use odradek_storage::producer_state::ProducerSummary;

/// A marker that aborts the transaction of each of these producers, from `offset` on.
pub fn aborts(open: &[ProducerSummary], offset: i64, epoch: i32, now_ms: i64) -> BytesMut {
    let mut batches = BytesMut::new();
    for (offset, producer) in (offset..).zip(open) {
        let marker = EndTransactionMarker {
            outcome: TransactionOutcome::Abort,
            coordinator_epoch: producer.coordinator_epoch.max(0),
        };
        let batch =
            BatchBuilder::end_transaction(producer.producer_id, producer.epoch, marker, now_ms);
        batches.extend(
            batch
                .base_offset(offset)
                .leader_epoch(epoch)
                .build()
                .to_bytes(),
        );
    }
    batches
}

/// A batch without records that has the offsets from `start` to `end`.
pub fn empty_batch(start: i64, end: i64, epoch: i32) -> [u8; HEADER_LEN] {
    let mut header = BatchHeader {
        base_offset: start,
        length: (HEADER_LEN - LENGTH_PREFIX_LEN) as i32,
        partition_leader_epoch: epoch,
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta: (end - start - 1) as i32,
        base_timestamp: NO_TIMESTAMP,
        max_timestamp: NO_TIMESTAMP,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: -1,
        base_sequence: -1,
        record_count: 0,
    };
    header.crc = header.checksum(&[]);
    header.encode()
}
