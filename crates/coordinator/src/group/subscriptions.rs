//! The topics that the members of a consumer group subscribe to, read from their metadata.
//!
//! The metadata is otherwise opaque to the broker. It is read because the offsets of subscribed
//! topics must not expire or be deleted, and a static member with new topics needs a rebalance.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
};

use bytes::Bytes;
use odradek_protocol::{DecodeError, Decoder, Format, Wire, consumer_protocol::Assignment};

/// The protocol type of consumers.
pub const CONSUMER: &str = "consumer";

/// The number of partitions of a topic; 0 if it does not exist.
pub type PartitionCounts<'a> = &'a dyn Fn(&str) -> usize;

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subscriptions {
    /// Any topic may be subscribed to.
    Unknown,
    /// The sorted hashes of the subscribed topics. Their names would take ten times the memory.
    Topics(Box<[u64]>),
}

impl Subscriptions {
    /// No subscriptions.
    pub(super) fn none() -> Self {
        Self::Topics(Box::default())
    }

    /// Reads the topics from the members' metadata. `Unknown` if any metadata cannot be decoded.
    pub(super) fn of(metadata: impl Iterator<Item = Bytes>) -> Self {
        let mut all = BTreeSet::new();
        for metadata in metadata {
            match topics(&metadata) {
                Ok(topics) => all.extend(topics.iter().map(|it| hash(it))),
                Err(_) => return Self::Unknown,
            }
        }
        Self::Topics(all.into_iter().collect())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Unknown => 0,
            Self::Topics(hashes) => size_of_val(&**hashes),
        }
    }

    /// Whether a member may be subscribed to the topic.
    pub(super) fn may_contain(&self, topic: &str) -> bool {
        match self {
            Self::Unknown => true,
            Self::Topics(hashes) => hashes.binary_search(&hash(topic)).is_ok(),
        }
    }
}

fn hash(topic: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    topic.hash(&mut hasher);
    hasher.finish()
}

/// The partitions of the subscribed topics that are in none of the `assignments`. `None` if
/// something cannot be decoded.
pub(super) fn uncovered<'a>(
    metadata: impl Iterator<Item = Bytes>,
    assignments: impl Iterator<Item = &'a Bytes>,
    partitions: PartitionCounts<'_>,
) -> Option<Vec<(String, i32)>> {
    let decoded: Vec<_> = assignments
        .map(|it| Assignment::decode(it).ok())
        .collect::<Option<_>>()?;
    let assigned = decoded.iter().flat_map(|it| &it.assigned_partitions);
    let assigned: BTreeSet<_> = assigned
        .flat_map(|it| it.partitions.iter().map(|index| (&it.topic, *index)))
        .collect();
    let mut existing = BTreeSet::new();
    for metadata in metadata {
        existing.extend(
            topics(&metadata)
                .ok()?
                .into_iter()
                .filter(|it| 0 < partitions(it)),
        );
    }
    let all = existing
        .iter()
        .flat_map(|it| (0..).take(partitions(it)).map(move |index| (it, index)));
    let missing = all.filter(|it| !assigned.contains(it));
    Some(
        missing
            .map(|(topic, index)| (topic.clone(), index))
            .collect(),
    )
}

/// A subscription begins with its version and the topics. The fields that newer versions append are
/// not needed.
fn topics(metadata: &Bytes) -> Result<Vec<String>, DecodeError> {
    let format = Format {
        version: 0,
        flexible: false,
    };
    let mut decoder = Decoder::new(metadata);
    let _version = decoder.read_i16()?;
    Vec::<String>::decode(&mut decoder, format)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(metadata: &[&'static [u8]], topic: &str, expected: bool) {
        let metadata = metadata.iter().map(|bytes| Bytes::from_static(bytes));
        let subscriptions = Subscriptions::of(metadata);
        assert_eq!(
            subscriptions.may_contain(topic),
            expected,
            "{subscriptions:?}"
        );
    }

    #[test]
    fn topics_are_read_and_everything_behind_them_is_not() {
        let a = b"\0\x01\0\0\0\x01\0\x01a\xff\xff\xff\xff";
        let b = b"\0\0\0\0\0\x01\0\x01b";
        check(&[a, b], "a", true);
        check(&[a, b], "b", true);
        check(&[a, b], "c", false);
        check(&[], "a", false);
    }

    #[test]
    fn metadata_that_is_no_subscription_may_mean_any_topic() {
        let a = b"\0\x01\0\0\0\x01\0\x01a";
        check(&[a, b""], "c", true);
        check(&[a, b"\0\0\x7f\xff\xff\xff"], "c", true);
        check(&[b"\0\0\0\0\0\x01\xff\xffa"], "c", true);
    }
}
