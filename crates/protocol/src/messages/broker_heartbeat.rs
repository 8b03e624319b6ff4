//! BrokerHeartbeat: a broker reports that it is alive, and learns whether it may serve (KIP-631).
//!
//! Between brokers: sent to the active controller on a connection without long polls.

use crate::message::message;
use crate::{ErrorCode, Uuid};

message! {
    /// The heartbeat of one broker.
    pub struct BrokerHeartbeatRequest for BrokerHeartbeat, versions 1..=1, flexible 0.. {
        /// The broker.
        pub broker_id: i32;
        /// The broker epoch.
        pub broker_epoch: i64 = -1;
        /// The last offset of the metadata log that it has applied.
        pub current_metadata_offset: i64;
        /// Whether it asks to be fenced, or to stay fenced.
        pub want_fence: bool;
        /// Whether it wants to stop and asks for its partitions to be led by others.
        pub want_shut_down: bool;
        /// Its log directories that have failed (KIP-858).
        pub offline_log_dirs: Vec<Uuid>, tag 0 in 1..;
        /// Its replicas that got records lately. Apache Kafka does not have this field; the tag is
        /// far above those that Kafka uses.
        pub busy_partitions: Vec<BusyPartition>, tag 10000 in 1..;
        /// Its time of day in ms since 1970, or -1. Apache Kafka does not have this field.
        pub time_ms: i64 = -1, tag 10010 in 1..;
        /// The leaders that it cannot connect to. Apache Kafka does not have this field.
        pub unreachable_brokers: Vec<i32>, tag 10020 in 1..;
        /// Whether its network threads keep up. Apache Kafka does not have this field.
        pub is_responsive: bool, tag 10021 in 1..;
        /// How long a sync of its disk takes in ms, or -1 if it does not measure that now. Apache
        /// Kafka has neither this field nor the next one.
        pub sync_ms: i32 = -1, tag 10030 in 1..;
        /// Whether it has found its disk much slower than those of the other brokers.
        pub has_slow_disk: bool, tag 10031 in 1..;
    }

    /// A partition that clients are writing to.
    pub struct BusyPartition {
        /// The id of its topic.
        pub topic_id: Uuid;
        /// Its index.
        pub partition: i32;
    }

    /// The broker's state, as the controller sees it.
    pub struct BrokerHeartbeatResponse for BrokerHeartbeat, versions 1..=1, flexible 0.. {
        /// How long the broker should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether the heartbeat was accepted.
        pub error_code: ErrorCode;
        /// Whether the broker has applied nearly all metadata.
        pub is_caught_up: bool;
        /// Whether it is fenced: it leads no partition and is in no in-sync set.
        pub is_fenced: bool = true;
        /// Whether it may stop now.
        pub should_shut_down: bool;
        /// The times of the brokers, including the controller. Apache Kafka does not have this
        /// field.
        pub times: Vec<BrokerTime>, tag 10010 in 1..;
        /// The last report of each broker about its disk. Apache Kafka has neither this field nor
        /// the next one.
        pub disks: Vec<BrokerDisk>, tag 10030 in 1..;
        /// The offset of the metadata log at which the broker last lost leaders for its slow disk,
        /// or 0.
        pub relieved_at_offset: i64, tag 10031 in 1..;
    }

    /// The report of a broker about its disk, with the fields of its heartbeat.
    pub struct BrokerDisk {
        /// The broker.
        pub broker_id: i32;
        /// How long a sync takes in ms, or -1.
        pub sync_ms: i32;
        /// Whether the disk is much slower than those of the other brokers.
        pub is_slow: bool;
    }

    /// The time that the clock of a broker shows now.
    pub struct BrokerTime {
        /// The broker.
        pub broker_id: i32;
        /// Its time of day, in ms since 1970.
        pub time_ms: i64;
    }
}
