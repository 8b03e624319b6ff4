//! The records of consumer groups and share groups, compared with Kafka's bytes and Kafka's JSON.
#![allow(clippy::unwrap_used)]

use std::fs;

use bytes::Bytes;
use odradek_protocol::{
    membership_records::Record,
    share_records::{SNAPSHOT, ShareKey, ShareSnapshot, ShareUpdate},
};

use super::{group_records, share_records};

fn hex(text: &str) -> Bytes {
    let starts = (0..text.len()).step_by(2);
    starts
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

/// The key, the value and the text of each record in a golden file.
fn golden(name: &str) -> Vec<(Bytes, Bytes, String)> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/tests/golden");
    let file = fs::read_to_string(format!("{folder}/group_records/{name}")).unwrap();
    assert!(!file.is_empty());
    let records = file.lines().map(|line| {
        let (key, rest) = line.split_once(' ').unwrap();
        let (value, text) = rest.split_once(' ').unwrap();
        (hex(key), hex(value), text.to_owned())
    });
    records.collect()
}

#[test]
fn members_and_assignments_are_printed_and_written_as_by_kafka() {
    for (key, value, text) in golden("membership.txt") {
        let printed = |value: Option<&Bytes>| group_records::contents(5, &key, value).unwrap();
        assert_eq!(printed(Some(&value)), text);
        assert!(printed(None).ends_with("payload: <DELETE>"));
        assert!(printed(Some(&value.slice(..4))).contains("Corrupt value at offset 5"));
        let (kind, group, record) = Record::decode(&key, Some(&value)).unwrap().unwrap();
        assert_eq!(record.encode(kind, &group).unwrap(), (key, Some(value)));
    }
}

#[test]
fn a_member_of_kafka_has_a_tag_that_says_it_is_not_classic() {
    let key = hex("000500016700016d");
    let value = hex("000000000363310363320203733300000000040001000100");
    let text = group_records::contents(5, &key, Some(&value)).unwrap();
    assert!(text.ends_with(r#""serverAssignor":null}}"#), "{text}");
}

#[test]
fn the_state_of_a_share_group_is_printed_and_written_as_by_kafka() {
    for (key, value, text) in golden("share-state.txt") {
        assert_eq!(share_records::contents(5, &key, Some(&value)), Ok(text));
        assert!(share_records::contents(5, &key.slice(..4), None).is_err());
        let written = match ShareKey::decode(&key).unwrap().kind {
            SNAPSHOT => ShareSnapshot::decode(&value).unwrap().encode(),
            _ => ShareUpdate::decode(&value).unwrap().encode(),
        };
        assert_eq!(written.unwrap(), value);
    }
}
