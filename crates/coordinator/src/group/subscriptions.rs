//! The topics that the members of a consumer group subscribe to, read from their metadata.
//!
//! The metadata is otherwise opaque to the broker. It is read because the offsets of subscribed
//! topics must not expire or be deleted, and a static member with new topics needs a rebalance.

use std::collections::BTreeSet;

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
    /// Exactly these topics are subscribed to.
    Topics(BTreeSet<String>),
}

impl Subscriptions {
    /// No subscriptions.
    pub(super) fn none() -> Self {
        Self::Topics(BTreeSet::new())
    }

    /// Reads the topics from the members' metadata. `Unknown` if any metadata cannot be decoded.
    pub(super) fn of(metadata: impl Iterator<Item = Bytes>) -> Self {
        let mut all = BTreeSet::new();
        for metadata in metadata {
            match topics(&metadata) {
                Ok(topics) => all.extend(topics),
                Err(_) => return Self::Unknown,
            }
        }
        Self::Topics(all)
    }

    /// Whether a partition of these topics is surely in none of the `assignments`.
    pub(super) fn are_uncovered<'a>(
        &self,
        assignments: impl Iterator<Item = &'a Bytes>,
        partitions: PartitionCounts<'_>,
    ) -> bool {
        let decoded: Result<Vec<_>, _> = assignments.map(Assignment::decode).collect();
        let (Self::Topics(topics), Ok(decoded)) = (self, decoded) else {
            return false;
        };
        let assigned = decoded.iter().flat_map(|it| &it.assigned_partitions);
        let assigned: BTreeSet<_> = assigned
            .flat_map(|it| it.partitions.iter().map(|index| (&it.topic, *index)))
            .collect();
        topics.iter().any(|topic| {
            let mut indexes = (0..).take(partitions(topic));
            indexes.any(|index| !assigned.contains(&(topic, index)))
        })
    }

    /// Whether a member may be subscribed to the topic.
    pub(super) fn may_contain(&self, topic: &str) -> bool {
        match self {
            Self::Unknown => true,
            Self::Topics(topics) => topics.contains(topic),
        }
    }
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
