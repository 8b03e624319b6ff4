//! A record header that Odradek adds to each commit marker. It identifies the transaction and lists
//! its partitions, so that a restore can check that the backup has all parts of it.
//!
//! Kafka's marker has neither, and `__transaction_state` is not in the backup. Consumers skip
//! control records, so they never see the header.
//!
//! Other markers may have the header without partitions. It then only names the transaction.

use std::collections::BTreeMap;

use bytes::Bytes;
use odradek_protocol::{
    message,
    records::{Record, control::PARTICIPANTS_HEADER},
};
use uuid::Uuid;

use crate::{formats::unseal, names::Folder};

message! {
    /// The value of the header, encoded with [`seal`](crate::formats::seal).
    pub struct Participants {
        /// The coordinator's time of the decision. With the producer's id and epoch, it identifies
        /// the transaction.
        pub decided_ms: i64;
        /// The partitions that get the marker.
        pub topics: Vec<ParticipantTopic>;
    }

    /// Partitions of one topic.
    pub struct ParticipantTopic {
        /// The topic.
        pub topic_id: Uuid;
        /// A bit for each partition, lowest bit first.
        pub partitions: Bytes;
    }
}

impl Participants {
    /// The transaction with these partitions.
    pub fn new(decided_ms: i64, partitions: impl IntoIterator<Item = Folder>) -> Self {
        let mut topics = BTreeMap::<_, Vec<u8>>::new();
        for Folder {
            topic_id,
            partition,
        } in partitions
        {
            let bits = topics.entry(topic_id).or_default();
            let byte = partition as usize / 8;
            bits.resize(bits.len().max(byte + 1), 0);
            bits[byte] |= 1 << (partition % 8);
        }
        let topics = topics.into_iter().map(|(topic_id, bits)| ParticipantTopic {
            topic_id,
            partitions: bits.into(),
        });
        Self {
            decided_ms,
            topics: topics.collect(),
        }
    }

    /// The time of the decision; `None` if the marker lacks the header.
    pub fn decided_ms_of(marker: &Record<'_>) -> Option<i64> {
        Self::in_header(marker).map(|it| it.decided_ms)
    }

    /// `None` if the marker lists no partitions.
    pub(super) fn of(marker: &Record<'_>) -> Option<Self> {
        Self::in_header(marker).filter(|it| !it.topics.is_empty())
    }

    fn in_header(marker: &Record<'_>) -> Option<Self> {
        let (_, value) = marker
            .headers
            .clone()
            .find(|it| it.0 == PARTICIPANTS_HEADER)?;
        unseal(&Bytes::copy_from_slice(value?), "").ok()
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = Folder> {
        self.topics.iter().flat_map(|topic| {
            let topic_id = topic.topic_id;
            let bytes = topic.partitions.iter();
            let bits = bytes.flat_map(|byte| (0..8).map(move |bit| byte & (1 << bit) != 0));
            let set = (0..).zip(bits).filter(|it| it.1);
            set.map(move |(partition, _)| Folder {
                topic_id,
                partition,
            })
        })
    }
}
