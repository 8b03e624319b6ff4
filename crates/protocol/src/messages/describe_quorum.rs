//! DescribeQuorum: the voters of the metadata log, and their replication progress (KIP-595,
//! KIP-836, KIP-853).
//!
//! The only valid partition is partition 0 of [`METADATA_TOPIC`].

use crate::message::message;
use crate::{ErrorCode, Uuid};

/// The topic name of the metadata log in requests.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

message! {
    /// The partitions to describe.
    pub struct DescribeQuorumRequest for DescribeQuorum, versions 0..=2, flexible 0.. {
        /// The topics.
        pub topics: Vec<TopicRequest>;
    }

    /// Partitions of one topic.
    pub struct TopicRequest {
        /// The topic's name.
        pub topic_name: String;
        /// The partitions.
        pub partitions: Vec<PartitionRequest>;
    }

    /// One partition to describe.
    pub struct PartitionRequest {
        /// The partition.
        pub partition_index: i32;
    }

    /// The quorums.
    pub struct DescribeQuorumResponse for DescribeQuorum, versions 0..=2, flexible 0.. {
        /// The error code for the whole request.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>, in 2..;
        /// One entry for each topic of the request.
        pub topics: Vec<TopicResponse>;
        /// The listeners of the voters (KIP-853).
        pub nodes: Vec<Node>, in 2..;
    }

    /// The quorums of one topic.
    pub struct TopicResponse {
        /// The topic's name.
        pub topic_name: String;
        /// One entry for each partition of the request.
        pub partitions: Vec<PartitionResponse>;
    }

    /// The quorum of one partition.
    pub struct PartitionResponse {
        /// The partition.
        pub partition_index: i32;
        /// Whether it could be described.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>, in 2..;
        /// The voter that leads, or -1.
        pub leader_id: i32;
        /// The newest epoch known.
        pub leader_epoch: i32;
        /// The first offset that is not committed.
        pub high_watermark: i64;
        /// The voters.
        pub current_voters: Vec<ReplicaState>;
        /// The observers, which follow the log without a vote.
        pub observers: Vec<ReplicaState>;
    }

    /// The progress of one replica, as the leader sees it.
    pub struct ReplicaState {
        /// The node id.
        pub replica_id: i32;
        /// The id of its log directory, or zero (KIP-853).
        pub replica_directory_id: Uuid, in 2..;
        /// Its log end offset, or -1 if the leader does not know it.
        pub log_end_offset: i64;
        /// When it last fetched from the leader, in ms since the Unix epoch, or -1 (KIP-836).
        pub last_fetch_timestamp: i64 = -1, in 1..;
        /// When it was last caught up with the leader, in ms since the Unix epoch, or -1 (KIP-836).
        pub last_caught_up_timestamp: i64 = -1, in 1..;
    }

    /// The listeners of one voter.
    pub struct Node {
        /// The node id.
        pub node_id: i32;
        /// Its listeners for controllers.
        pub listeners: Vec<Listener>;
    }

    /// One listener.
    pub struct Listener {
        /// Its name.
        pub name: String;
        /// Its host name.
        pub host: String;
        /// Its port.
        pub port: u16;
    }
}
