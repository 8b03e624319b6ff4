//! WriteTxnMarkers: a transaction coordinator asks the partition leaders to write a commit or abort
//! marker (KIP-98). An administrator ends a hanging transaction in the same way (KIP-664).

use bytes::Bytes;

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The outcomes of one or more transactions.
    pub struct WriteTxnMarkersRequest for WriteTxnMarkers, versions 1..=2, flexible 1.. {
        /// The markers to write.
        pub markers: Vec<WritableTxnMarker>;
    }

    /// The end of one transaction.
    pub struct WritableTxnMarker {
        /// The producer.
        pub producer_id: i64;
        /// The producer's epoch. From transaction version 2 on it is above the epoch of the
        /// transaction's records.
        pub producer_epoch: i16;
        /// Whether the transaction was committed.
        pub transaction_result: bool;
        /// The partitions to write the marker to.
        pub topics: Vec<WritableTxnMarkerTopic>;
        /// The leader epoch of the partition of `__transaction_state` that the coordinator leads.
        pub coordinator_epoch: i32;
        /// The transaction version that the marker follows: 2 raises the producer's epoch with
        /// every transaction (KIP-1228).
        pub transaction_version: i8, in 2..;
        /// Not in Kafka: the value of the header that names the transaction, or empty.
        pub participants: Bytes, tag 20001 in 1..;
    }

    /// Partitions of one topic.
    pub struct WritableTxnMarkerTopic {
        /// The topic's name.
        pub name: String;
        /// The partitions.
        pub partition_indexes: Vec<i32>;
    }

    /// The result for each marker.
    pub struct WriteTxnMarkersResponse for WriteTxnMarkers, versions 1..=2, flexible 1.. {
        /// One entry for each marker of the request.
        pub markers: Vec<WritableTxnMarkerResult>;
    }

    /// The result for one marker.
    pub struct WritableTxnMarkerResult {
        /// The producer.
        pub producer_id: i64;
        /// One entry for each topic.
        pub topics: Vec<WritableTxnMarkerTopicResult>;
    }

    /// The result for one marker in one topic.
    pub struct WritableTxnMarkerTopicResult {
        /// The topic's name.
        pub name: String;
        /// One entry for each partition.
        pub partitions: Vec<WritableTxnMarkerPartitionResult>;
    }

    /// The result for one marker in one partition.
    pub struct WritableTxnMarkerPartitionResult {
        /// The partition.
        pub partition_index: i32;
        /// Whether every in-sync replica has the marker.
        pub error_code: ErrorCode;
    }
}
