//! The changes that brokers propose to the controller.
//!
//! Each may be repeated, and names the state that its sender has seen. So a lost response or a
//! stale sender does no harm.

use bytes::Bytes;
use odradek_protocol::{
    DecodeError, Decoder, EncodeError, Encoder, Format, Wire, message,
    messages::{create_acls::AclCreation, describe_client_quotas::EntryData},
};
use uuid::Uuid;

use super::{
    ownership::Ownership,
    records::{OffsetRange, Promoted, PromotionMode, Settings},
};
use crate::wire_enum::wire_enum;

wire_enum! {
    /// One atomic step. Times are in milliseconds since 1970, and topic ids are this cluster's.
    #[allow(missing_docs, reason = "the variants explain their fields")]
    pub enum Change {
        /// Creates a mirror. Refused if one with that name has other settings.
        Create { mirror: String, settings: Settings, } = 0,
        /// Replaces the settings. Topics that no longer match are still copied.
        Alter { mirror: String, settings: Settings, } = 1,
        /// Stops all copying.
        Pause { mirror: String, } = 2,
        /// Ends the pause, and lets the failed partitions try again.
        Resume { mirror: String, } = 3,
        /// Deletes a mirror. Refused until each of its topics is promoted or deleted.
        Delete { mirror: String, } = 4,
        /// Notes the source's cluster id. Refused if another one is noted, or if it is our own.
        Identify { mirror: String, source_cluster_id: String, } = 5,
        /// Creates a mirror topic.
        AddTopic { mirror: String, topic: SourceTopic, } = 6,
        /// Adds partitions, until there is one for each of the source's leader epochs.
        AddPartitions { topic_id: Uuid, source_epochs: Vec<i32>, } = 7,
        /// Sets or removes these configs, unless the topic is promoted.
        SetConfigs { topic_id: Uuid, configs: Vec<ConfigValue>, } = 8,
        /// Makes the leader epoch higher than `source_epoch`, unless it is.
        RaiseEpoch { topic_id: Uuid, partition: i32, source_epoch: i32, } = 9,
        /// Stops the copy of a partition. The first cause stays. `leader_epoch` is ours, or -1 if
        /// the sender is not the leader.
        Fail { topic_id: Uuid, partition: i32, leader_epoch: i32, cause: String, } = 10,
        /// The leader begins the copy, or has committed all that the source had at `time_ms`.
        CaughtUp { topic_id: Uuid, partition: i32, leader_epoch: i32, time_ms: i64, } = 11,
        /// The leader's second read agrees with the copy.
        Verify { topic_id: Uuid, partition: i32, leader_epoch: i32, } = 12,
        /// Starts to promote these topics together, or changes the mode. Skips promoted ones.
        StartPromotion {
            mirror: String,
            topic_ids: Vec<Uuid>,
            mode: PromotionMode,
            now_ms: i64,
        } = 13,
        /// Cancels the promotions of these topics, with all their other topics.
        CancelPromotion { mirror: String, topic_ids: Vec<Uuid>, } = 14,
        /// The source no longer has the fence of a cancelled promotion.
        FenceRemoved { topic_id: Uuid, } = 15,
        /// Makes the topics of one stopped promotion writable. It must name all of them.
        Promote { promotion_id: Uuid, topics: Vec<PromotedTopic>, now_ms: i64, } = 16,
        /// In the source: makes topics read-only, because the cluster `cluster_id` takes over.
        Fence { topic_ids: Vec<Uuid>, cluster_id: String, } = 17,
        /// In the source: removes the fence of that cluster, or of any if `cluster_id` is empty.
        Unfence { topic_ids: Vec<Uuid>, cluster_id: String, } = 18,
        /// Makes a fenced topic the copy of the one that has replaced it. The sender has checked
        /// that the other cluster was promoted at our log ends.
        Reverse { mirror: String, topic_id: Uuid, source_topic_id: Uuid, } = 19,
        /// Deletes a topic **with its records**, so that the mirror creates it under a new id.
        CopyAgain { mirror: String, topic_id: Uuid, } = 20,
        /// Stops the copying of a planned promotion, or lets it go on because the source has moved.
        Stop { promotion_id: Uuid, is_stopped: bool, } = 21,
        /// Merges all selected ACLs and quotas of the source into ours. Null leaves them alone.
        CopyAccess {
            mirror: String,
            acls: Option<Vec<AclCreation>>,
            quotas: Option<Vec<EntryData>>,
        } = 22,
        /// Sets or removes these configs of a group.
        SetGroupConfigs { mirror: String, group: String, configs: Vec<ConfigValue>, } = 23,
        /// The copy has reached the source's end at `offset`, and has no records.
        Empty { topic_id: Uuid, partition: i32, leader_epoch: i32, offset: i64, } = 24,
        /// The source has lost or replaced these offsets, which are the last ones of the copy.
        Diverge { topic_id: Uuid, partition: i32, leader_epoch: i32, offsets: OffsetRange, } = 25,
        /// The copy lacks these offsets, because a client has deleted them in the source.
        Skip { topic_id: Uuid, partition: i32, leader_epoch: i32, offsets: OffsetRange, } = 26,
        /// The first copy has reached the source's end. This and the later changes need level 31.
        Complete { topic_id: Uuid, partition: i32, leader_epoch: i32, } = 27,
        /// The leader is about to copy a gap, which may hide a tombstone.
        PassGap { topic_id: Uuid, partition: i32, leader_epoch: i32, } = 28,
        /// The coordinator is about to add the fence ACL, which the source does not have.
        ClaimFence { topic_id: Uuid, } = 29,
        /// Lets the mirror copy a topic again that was promoted and then deleted.
        Unretire { mirror: String, topic: String, } = 30,
        /// Deletes a fenced topic that had no record in these leader epochs, for a copy.
        DropBlank { topic_id: Uuid, leader_epochs: Vec<i32>, } = 32,
        /// The source has taken over with our ACLs and quotas, so from now on they follow it.
        ShareAccess { mirror: String, takeover: Takeover, } = 35,
        /// Like a forced `StartPromotion`, with a claim that the source never accepts.
        StartDrill { mirror: String, topic_ids: Vec<Uuid>, now_ms: i64, } = 36,
        /// Replaces the ownership of a topic, if it still is the one that was `seen`.
        SetOwnership { topic_id: Uuid, seen: Ownership, next: Ownership, } = 37,
        /// Raises the term of the rules that name no topic. The term decides who owns them.
        RaisePairTerm { mirror: String, term: i64, } = 38,
        /// The source's topic `claimant` claims ours, whose high watermarks add up to `end` now.
        NoteClaim { mirror: String, topic_id: Uuid, claimant: Uuid, end: i64, } = 39,
        /// Like `CopyAccess`, and also for these topics, which this cluster is taking over.
        CopyLastAccess {
            mirror: String,
            topic_ids: Vec<Uuid>,
            acls: Option<Vec<AclCreation>>,
            quotas: Option<Vec<EntryData>>,
        } = 40,
    }
}

message! {
    /// The rules that the source's own mirror has copied from here.
    pub struct Takeover {
        /// Whether it copies ACLs.
        pub acls: bool;
        /// Whether it copies quotas.
        pub quotas: bool;
        /// The principals whose rules it leaves out.
        pub excluded_principals: Vec<String>;
        /// The names of the topics whose own ACLs it has taken over.
        pub topics: Vec<String>;
        /// Whether it has taken over all topics, and so all other rules.
        pub is_complete: bool;
    }

    /// A topic as the source describes it.
    pub struct SourceTopic {
        /// The name in both clusters.
        pub name: String;
        /// Its id in the source; nil if the source has no topic ids.
        pub source_topic_id: Uuid;
        /// The source's leader epoch of each partition.
        pub source_epochs: Vec<i32>;
        /// The number of replicas here. The controller lowers it to the number of our brokers.
        pub replication_factor: i16;
        /// The configs of the copy.
        pub configs: Vec<ConfigValue>;
    }

    /// One config of a topic.
    pub struct ConfigValue {
        /// The key.
        pub key: String;
        /// Null removes the key.
        pub value: Option<String>;
    }

    /// One topic of a promotion.
    pub struct PromotedTopic {
        /// Its id in this cluster.
        pub topic_id: Uuid;
        /// All partitions, in order.
        pub partitions: Vec<Promoted>;
    }
}

const FORMAT: Format = Format {
    version: 0,
    flexible: true,
};

impl Change {
    /// The form in which a broker sends the change to the controller.
    pub fn to_bytes(&self) -> Result<Bytes, EncodeError> {
        let mut encoder = Encoder::new();
        self.encode(&mut encoder, FORMAT)?;
        Ok(encoder.into_parts().0.into())
    }

    /// Reads the result of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(bytes);
        let change = Self::decode(&mut decoder, FORMAT)?;
        decoder.expect_end()?;
        Ok(change)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::primitives::{Sample, SampleSource};

    use super::*;

    #[test]
    fn any_change_is_read_back_and_an_unknown_one_is_refused() {
        for seed in 0..300 {
            let change = Change::sample(&mut SampleSource::new(seed), FORMAT);
            assert_eq!(Change::from_bytes(&change.to_bytes().unwrap()), Ok(change));
        }
        assert!(Change::from_bytes(&Bytes::from_static(&[0, 99])).is_err());
    }
}
