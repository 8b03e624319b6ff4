//! Fetch: read record sets from partitions, for consumers and followers alike.
//!
//! Incremental sessions (KIP-227) let a client name only the changes since its last request. Topics
//! are identified by name up to version 12, and by id from version 13 (KIP-516).

use crate::ErrorCode;
use crate::message::message;
use crate::messages::leader_hint::{LeaderIdAndEpoch, NodeEndpoint};
use crate::primitives::Records;
use bytes::Bytes;
use uuid::Uuid;

message! {
    /// The partitions to read, and how long to wait for records.
    pub struct FetchRequest for Fetch, versions 4..=18, flexible 12.. {
        /// The expected cluster id, or null. Used between controllers.
        pub cluster_id: Option<String>, tag 0 in 12..;
        /// The broker id of a follower, or -1 from a consumer. Replaced by `replica_state`.
        pub replica_id: i32 = -1, in ..=14;
        /// The follower that sends the request (KIP-903).
        pub replica_state: ReplicaState, tag 1 in 15..;
        /// How long to wait for `min_bytes`, in milliseconds.
        pub max_wait_ms: i32;
        /// The broker responds before `max_wait_ms` once it has this many bytes of records.
        pub min_bytes: i32;
        /// The most bytes of records in the response. The first batch is returned even if it is
        /// larger (KIP-74).
        pub max_bytes: i32 = i32::MAX;
        /// 0 to read up to the high watermark. 1 to read only up to the last stable offset, and to
        /// get the list of aborted transactions (KIP-98).
        pub isolation_level: i8;
        /// The fetch session, or 0 for none or a new one (KIP-227).
        pub session_id: i32, in 7..;
        /// The number of this request in its session. 0 starts a session. -1 ends it or uses none.
        pub session_epoch: i32 = -1, in 7..;
        /// The partitions to read. In a session, only the new or changed ones.
        pub topics: Vec<FetchTopic>;
        /// The partitions that leave the session.
        pub forgotten_topics_data: Vec<ForgottenTopic>, in 7..;
        /// The consumer's rack, so that a replica nearby can be suggested (KIP-392).
        pub rack_id: String, in 11..;
        /// Whether this consumer is the mirror of another cluster. It then gets the purge point and
        /// the witnesses, as a follower does. Apache Kafka ignores this tag.
        pub is_mirror: bool, tag 10000 in 12..;
    }

    /// The follower that sent a request.
    pub struct ReplicaState {
        /// The follower's broker id, or -1 from a consumer.
        pub replica_id: i32 = -1;
        /// The follower's broker epoch, or -1 if it is not known.
        pub replica_epoch: i64 = -1;
    }

    /// The partitions to read from one topic.
    pub struct FetchTopic {
        /// The topic's name.
        pub topic: String, in ..=12;
        /// The topic's id.
        pub topic_id: Uuid, in 13..;
        /// The partitions to read.
        pub partitions: Vec<FetchPartition>;
    }

    /// The offset and the limit for one partition.
    pub struct FetchPartition {
        /// The partition.
        pub partition: i32;
        /// The leader epoch that the client knows, or -1 to skip the check (KIP-320).
        pub current_leader_epoch: i32 = -1, in 9..;
        /// The offset to read from.
        pub fetch_offset: i64;
        /// The epoch of the follower's last record, or -1. The leader uses it to detect diverging
        /// logs (KIP-595).
        pub last_fetched_epoch: i32 = -1, in 12..;
        /// The follower's log start offset, or -1 from a consumer.
        pub log_start_offset: i64 = -1, in 5..;
        /// How many bytes to read from this partition, except for a larger first batch.
        pub partition_max_bytes: i32;
        /// The log directory of the follower's replica (KIP-853).
        pub replica_directory_id: Uuid, tag 0 in 17..;
    }

    /// Partitions of one topic that leave the session.
    pub struct ForgottenTopic {
        /// The topic's name.
        pub topic: String, in ..=12;
        /// The topic's id.
        pub topic_id: Uuid, in 13..;
        /// The partitions.
        pub partitions: Vec<i32>;
    }

    /// The fetched records.
    pub struct FetchResponse for Fetch, versions 4..=18, flexible 12.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// An error of the whole request, such as an unknown session.
        pub error_code: ErrorCode, in 7..;
        /// The fetch session, or 0 if there is none.
        pub session_id: i32, in 7..;
        /// The partitions read. In a session, only those with changes.
        pub responses: Vec<FetchableTopicResponse>;
        /// How to reach the leaders named in this response (KIP-951).
        pub node_endpoints: Vec<NodeEndpoint>, tag 0 in 16..;
    }

    /// The records of one topic.
    pub struct FetchableTopicResponse {
        /// The topic's name.
        pub topic: String, in ..=12;
        /// The topic's id.
        pub topic_id: Uuid, in 13..;
        /// The partitions read.
        pub partitions: Vec<PartitionData>;
    }

    /// The records and offsets of one partition.
    pub struct PartitionData {
        /// The partition.
        pub partition_index: i32;
        /// Whether the partition could be read.
        pub error_code: ErrorCode;
        /// The high watermark, below which consumers may read, or -1 after an error.
        pub high_watermark: i64;
        /// The last stable offset: below it every transaction is decided (KIP-98). -1 if not known.
        pub last_stable_offset: i64 = -1;
        /// The first offset of the log, or -1 if not known.
        pub log_start_offset: i64 = -1, in 5..;
        /// Where a follower's log diverges from the leader's. Both fields are -1 if it does not
        /// (KIP-595).
        pub diverging_epoch: EpochEndOffset, tag 0 in 12..;
        /// The current leader, if this broker is not the leader (KIP-951).
        pub current_leader: LeaderIdAndEpoch, tag 1 in 12..;
        /// The snapshot to fetch instead, in the log of the metadata quorum (KIP-630).
        pub snapshot_id: SnapshotId, tag 2 in 12..;
        /// The aborted transactions within the records; null unless reading committed data only.
        pub aborted_transactions: Option<Vec<AbortedTransaction>>;
        /// The replica to read from instead, or -1 to stay (KIP-392).
        pub preferred_read_replica: i32 = -1, in 11..;
        /// The record batches. The first one contains the offset asked for, and may start below it.
        pub records: Records;
        /// For a follower: the parts of the log that compaction has removed. Apache Kafka does not
        /// have this field; the tag is far above those that Kafka uses.
        pub compacted: Compacted, tag 10000 in 12..;
        /// For a follower: the leader epoch of the first batch according to the leader's epoch
        /// cache, or -1. Apache Kafka has neither this field nor the next one.
        pub first_batch_epoch: i32 = -1, tag 10001 in 12..;
        /// For a follower: whether the leader has verified the batches, so that gaps are real.
        pub is_verified: bool, tag 10002 in 12..;
        /// For a follower, with `OFFSET_MOVED_TO_TIERED_STORAGE`: the producers and leader epochs
        /// at `log_start_offset`, where the follower continues. With records, it also tells a
        /// follower or a mirror when the records with old timestamps were produced.
        pub history_state: Bytes, tag 10003 in 12..;
    }

    /// The facts that a follower cannot learn from the batches of a compacted log.
    pub struct Compacted {
        /// Tombstones and transaction markers below this offset may be removed. 0 if the fetch
        /// offset is not below it.
        pub purge_offset: i64;
        /// Changes each time that the leader removes tombstones or markers.
        pub purge_id: Uuid;
        /// For a follower with an empty log: the leader epoch of the fetch offset. Otherwise -1.
        pub first_epoch: i32 = -1;
    }

    /// The end of a leader epoch in the leader's log.
    pub struct EpochEndOffset {
        /// The largest epoch not above the one asked for, or -1.
        pub epoch: i32 = -1;
        /// The offset after that epoch's last record, or -1.
        pub end_offset: i64 = -1;
    }

    /// A snapshot of the metadata log.
    pub struct SnapshotId {
        /// The offset after the last record it includes, or -1.
        pub end_offset: i64 = -1;
        /// The epoch of that record, or -1.
        pub epoch: i32 = -1;
    }

    /// An aborted transaction. Consumers skip its records.
    pub struct AbortedTransaction {
        /// The producer that aborted.
        pub producer_id: i64;
        /// The offset of its first record in the transaction.
        pub first_offset: i64;
    }
}
