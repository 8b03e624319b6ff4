#![allow(clippy::unwrap_used)]

use odradek_protocol::primitives::SampleSource;
use proptest::prelude::*;

use super::*;

#[test]
fn any_batch_is_read_back() {
    for seed in 0..500 {
        let records = sample::each(&mut SampleSource::new(seed));
        assert_eq!(
            decode_batch(&encode_batch(&records)).unwrap(),
            records,
            "seed {seed}"
        );
    }
}

/// A batch of one record with this format, type number, version and body.
fn batch(format: u8, number: u32, version: u32, body: &[u8]) -> Bytes {
    let mut encoder = Encoder::new();
    encoder.write_slice(&[format]);
    encoder.write_unsigned_varint(2 + body.len() as u32);
    encoder.write_unsigned_varint(number);
    encoder.write_unsigned_varint(version);
    encoder.write_slice(body);
    encoder.into_parts().0.into()
}

#[test]
fn what_a_later_version_wrote_is_refused_by_name() {
    assert_eq!(
        decode_batch(&batch(2, 8, 0, &[])),
        Err(RecordError::UnknownFormat(2))
    );
    assert_eq!(
        decode_batch(&batch(1, 99, 0, &[])),
        Err(RecordError::UnknownType(99))
    );
    let unknown = RecordError::UnknownVersion {
        name: "ProducerIds",
        version: 1,
    };
    assert_eq!(decode_batch(&batch(1, 8, 1, &[])), Err(unknown));
}

#[test]
fn an_unknown_tagged_field_is_skipped() {
    let body = [0, 0, 0, 0, 0, 0, 3, 232, 1, 77, 2, 0xab, 0xcd];
    let records = decode_batch(&batch(1, 8, 0, &body)).unwrap();
    assert_eq!(records, [ProducerIdsRecord { next: 1000 }.into()]);
}

/// The first encoding is from before eligible leader replicas. Both encodings must never change.
#[test]
fn partitions_of_all_versions_are_read_and_written_byte_for_byte() {
    let first = PartitionRecord {
        topic_id: Uuid::from_u128(0x70),
        partition: 1,
        replicas: vec![1, 2],
        directories: vec![Uuid::from_u128(0xd1), Uuid::from_u128(0xd2)],
        isr: vec![2],
        leader: 2,
        leader_epoch: 3,
        partition_epoch: 4,
        ..Default::default()
    };
    let fields = "00000000000000000000000000000070 00000001 03 00000001 00000002 \
                  03 000000000000000000000000000000d1 000000000000000000000000000000d2 \
                  02 00000002 00000002 00000003 00000004";
    let with_eligible_replica = PartitionRecord {
        elr: vec![1],
        is_recovering: true,
        ..first.clone()
    };
    let without_leader = PartitionRecord {
        last_known_leader: 2,
        ..first.clone()
    };
    for (record, length, tagged) in [
        (first, "52", "00"),
        (with_eligible_replica, "5c", "02 00 05 02 00000001 02 01 01"),
        (without_leader, "58", "01 01 04 00000002"),
    ] {
        let bytes = hex(&format!("01 {length} 05 00 {fields} {tagged}"));
        assert_eq!(encode_batch(&[record.clone().into()]), bytes);
        assert_eq!(decode_batch(&bytes).unwrap(), [record.into()]);
    }
}

/// Bytes from hexadecimal digits; spaces are only for the reader.
fn hex(text: &str) -> Bytes {
    let digits: Vec<u8> = text
        .chars()
        .filter_map(|digit| digit.to_digit(16))
        .map(|digit| digit as u8)
        .collect();
    digits
        .chunks(2)
        .map(|pair| pair[0] << 4 | pair[1])
        .collect()
}

#[test]
fn a_cut_batch_is_refused() {
    let records = sample::each(&mut SampleSource::new(1));
    let bytes = encode_batch(&records);
    let whole: Vec<_> = (0..bytes.len())
        .filter_map(|length| decode_batch(&bytes.slice(..length)).ok())
        .collect();
    // A truncated batch decodes only if it ends where a record ends. So the log that stores the
    // entries must frame and checksum them.
    assert!(whole.iter().all(|found| records.starts_with(found)));
    assert_eq!(whole.len(), records.len());
}

proptest! {
    #[test]
    fn any_bytes_decode_without_panic(mut bytes in proptest::collection::vec(any::<u8>(), 1..300)) {
        bytes[0] = BATCH_FORMAT;
        let _ = decode_batch(&bytes.into());
    }
}
