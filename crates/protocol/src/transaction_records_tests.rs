//! Records compared with those of a real Apache Kafka: see
//! `tests/golden/transaction_records/README.md`.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::records::{BatchRecords, Batches};

const SEGMENT: &[u8] = include_bytes!("../tests/golden/transaction_records/transactions.log");

/// Keys and values in the order of the log.
fn records() -> Vec<(Bytes, Bytes)> {
    let mut records = Vec::new();
    for batch in Batches::new(Bytes::from_static(SEGMENT)) {
        for record in &BatchRecords::read(&batch.unwrap()).unwrap() {
            let record = record.unwrap();
            let value = record.value.unwrap();
            let key = Bytes::copy_from_slice(record.key.unwrap());
            records.push((key, Bytes::copy_from_slice(value)));
        }
    }
    records
}

/// The states that a transactional id went through, each with its producer epoch.
fn history(id: &str) -> Vec<(TransactionStatus, i16)> {
    let records = records().into_iter();
    let mine = records.filter(|(key, _)| decode_key(key).unwrap().as_deref() == Some(id));
    mine.map(|(_, value)| {
        let value = TransactionValue::decode(&value).unwrap();
        let status = TransactionStatus::from_number(value.transaction_status);
        (status.unwrap(), value.producer_epoch)
    })
    .collect()
}

#[test]
fn every_record_that_kafka_wrote_is_read_and_written_back_byte_for_byte() {
    assert_eq!(records().len(), 18);
    for (key, value) in records() {
        let id = decode_key(&key).unwrap().unwrap();
        assert_eq!(encode_key(&id).unwrap(), key, "{id}");
        let read = TransactionValue::decode(&value).unwrap();
        assert_eq!(read.encode().unwrap(), value, "{read:?}");
    }
}

#[test]
fn a_transaction_is_read_as_kafkas_own_tool_shows_it() {
    use TransactionStatus::{CompleteAbort, CompleteCommit, Empty, Ongoing};
    use TransactionStatus::{PrepareAbort, PrepareCommit};
    let killed = [
        (Empty, 0),
        (Ongoing, 0),
        (PrepareAbort, 1),
        (CompleteAbort, 1),
        (Empty, 2),
        (Ongoing, 2),
        (PrepareCommit, 3),
        (CompleteCommit, 3),
    ];
    assert_eq!(history("killed"), killed);
    let (_, ongoing) = &records()[1];
    let expected = TransactionValue {
        producer_id: 0,
        previous_producer_id: 0,
        producer_epoch: 0,
        transaction_timeout_ms: 60_000,
        transaction_status: TransactionStatus::Ongoing.number(),
        transaction_partitions: Some(vec![PartitionsSchema {
            topic: "t".to_owned(),
            partition_ids: vec![0],
        }]),
        transaction_last_update_timestamp_ms: 1_797_539_044_247,
        transaction_start_timestamp_ms: 1_797_539_044_247,
        client_transaction_version: 2,
        ..TransactionValue::default()
    };
    assert_eq!(TransactionValue::decode(ongoing).unwrap(), expected);
}

#[test]
fn values_of_the_older_version_are_read() {
    let written = TransactionValue {
        producer_id: 7,
        previous_producer_id: 6,
        transaction_status: TransactionStatus::CompleteAbort.number(),
        ..TransactionValue::default()
    };
    let bytes = VALUE_VERSIONS.encode(&written, 0).unwrap();
    let expected = TransactionValue {
        previous_producer_id: -1,
        ..written
    };
    assert_eq!(TransactionValue::decode(&bytes).unwrap(), expected);
}

#[test]
fn what_is_not_known_or_broken_is_told_apart() {
    let unknown = Bytes::from_static(&[0, 9, 1, 2]);
    assert_eq!(decode_key(&unknown).unwrap(), None);
    let key = encode_key("t").unwrap();
    decode_key(&key.slice(..key.len() - 1)).unwrap_err();
    for number in [-1, 8] {
        assert_eq!(TransactionStatus::from_number(number), None);
    }
}
