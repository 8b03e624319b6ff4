use std::fmt::{Debug, Write as _};

use odradek_protocol::messages::alter_tier::ObjectId;
use uuid::Uuid;

use super::{
    checkpoint::{Checkpoint, TopicDefault},
    manifest::{Entry, Manifest},
    segment::{Aborted, Block, SegmentIndex, SegmentState},
    tail::{Chunk, TailIndex},
    *,
};
use crate::{owners::Owner, test_support::Sample};

const ID: Uuid = Uuid::from_u128(0xab);

/// Buckets have these bytes, so they must never change. Each changed or missing byte is noticed.
#[track_caller]
fn check<T: Wire + PartialEq + Debug>(value: &T, length_and_checksum: &str) {
    let bytes = seal(value);
    let end = bytes[bytes.len() - 4..].iter();
    let found = end.fold(format!("{} ", bytes.len()), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    });
    assert_eq!(found, length_and_checksum);
    assert_eq!(unseal::<T>(&bytes, "k").as_ref(), Ok(value));
    for position in 0..bytes.len() {
        let mut changed = bytes.to_vec();
        changed[position] ^= 1;
        for bad in [changed.into(), bytes.slice(..position)] {
            assert_eq!(
                unseal::<T>(&bad, "k"),
                Err(StoreError::Damaged("k".to_owned()))
            );
        }
    }
}

fn block() -> Block {
    Block {
        end: 1,
        last_epoch: 2,
        max_timestamp: 3,
        position: 4,
        len: 5,
        checksum: 6,
    }
}

#[test]
fn a_segment_keeps_its_bytes() {
    let aborted = vec![Aborted {
        producer_id: 7,
        first_offset: 8,
        last_offset: 9,
    }];
    check(
        &SegmentIndex {
            blocks: vec![block()],
            aborted,
            ..SegmentIndex::default()
        },
        "74 8deb2bdb",
    );
    check(
        &SegmentState {
            history_state: "state".into(),
        },
        "16 958e721f",
    );
}

#[test]
fn a_tail_keeps_its_bytes() {
    let chunk = Chunk {
        topic_id: ID,
        partition: 7,
        leader_epoch: 8,
        start: 9,
        block: block(),
        ..Chunk::default()
    };
    check(
        &TailIndex {
            chunks: vec![chunk],
        },
        "81 303dbacf",
    );
}

#[test]
fn a_manifest_keeps_its_bytes() {
    let id = ObjectId {
        generation: 1,
        checkpoint: 2,
        leader_epoch: 3,
        sequence: 4,
        unique: ID,
    };
    let entry = Entry {
        id,
        start: 5,
        end: 6,
        last_epoch: 7,
        max_timestamp: 8,
        created_ms: 9,
        bytes: 10,
        index_len: 11,
        state_len: 12,
        is_part: false,
    };
    check(
        &Manifest {
            pages: Vec::new(),
            objects: vec![entry],
            purge_offset: 13,
            purge_id: ID,
            ..Manifest::default()
        },
        "130 e4224442",
    );
}

#[test]
fn an_owner_keeps_its_bytes() {
    check(
        &Owner {
            claim: ID,
            cluster_id: "c".to_owned(),
        },
        "28 72923d32",
    );
}

#[test]
fn a_checkpoint_keeps_its_bytes_and_its_metadata() {
    let defaults = vec![TopicDefault {
        key: "k".to_owned(),
        value: "v".to_owned(),
    }];
    let cluster_id = "c".to_owned();
    let metadata = "m".into();
    check(
        &Checkpoint {
            clock_ms: 0,
            complete_ms: 0,
            id: ID,
            cluster_id,
            revision: 1,
            created_ms: 2,
            is_complete: true,
            defaults,
            metadata,
        },
        "53 154e4307",
    );
    let image = Sample::new().image();
    assert_eq!(Checkpoint::of(&image).image("k").unwrap().tier, image.tier);
}

#[test]
fn a_later_format_is_not_taken_for_damage() {
    let mut bytes = b"ODRK\x02".to_vec();
    bytes.extend(checksum(&bytes).to_be_bytes());
    assert_eq!(
        unseal::<Owner>(&bytes.into(), "k"),
        Err(StoreError::TooNew("k".to_owned()))
    );
}

#[test]
fn a_reader_gets_the_aborted_transactions_whose_markers_it_will_see() {
    let aborted = [(0, 4), (2, 9), (12, 15)].map(|(first_offset, last_offset)| Aborted {
        producer_id: 1,
        first_offset,
        last_offset,
    });
    let index = SegmentIndex {
        blocks: Vec::new(),
        aborted: aborted.into(),
        ..SegmentIndex::default()
    };
    let firsts = |offsets| {
        index
            .aborted_in(offsets)
            .map(|it| it.first_offset)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        [firsts(0..2), firsts(4..5), firsts(5..13)],
        [vec![0], vec![0, 2], vec![2, 12]]
    );
}

#[test]
fn the_parts_of_an_object_do_not_multiply_its_size() {
    let object = Entry {
        end: 10,
        bytes: 500,
        ..Entry::default()
    };
    let size = |offsets| object.within(&offsets).unwrap().retained_bytes();
    assert_eq!(size(0..20), 500);
    assert!(size(0..4) + size(4..10) <= 500);
}
