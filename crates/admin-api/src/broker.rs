//! The document of `/v1/broker`: the identity and the state of this broker.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::bucket::TierStatus;

/// The whole document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerStatus {
    /// The version of the software.
    pub version: String,
    /// `node.id`.
    pub node_id: i32,
    /// The cluster it belongs to.
    pub cluster_id: String,
    /// The identity of its log directory, as in its meta.properties; a wiped disk has another one.
    pub directory_id: String,
    /// The path of the log directory.
    pub directory: String,
    /// The stage of the broker, as `/readyz` reports it.
    pub stage: String,
    /// Milliseconds since the process began to serve.
    pub uptime_ms: u64,
    /// Its listeners.
    pub listeners: Vec<ListenerStatus>,
    /// The URL of its web console, if one runs.
    pub console: Option<String>,
    /// Partitions with a replica here.
    pub partitions: usize,
    /// Offline partitions, with the reasons.
    pub offline_partitions: Vec<OfflinePartition>,
    /// Partitions whose last compaction failed. It is tried again.
    pub uncleanable_partitions: Vec<UncleanablePartition>,
    /// Partitions led by this broker in which an open transaction blocks `read_committed`
    /// consumers. Sorted by `idle_ms`, the highest first.
    pub held_back_partitions: Vec<HeldBackPartition>,
    /// The report of the recovery at startup. Absent until the recovery is complete.
    pub recovery: Option<RecoveryReport>,
    /// The disk of the log directory.
    pub storage: StorageStatus,
    /// The failure of the metadata log, if it has failed. Only a restart can end it.
    pub metadata_log_failure: Option<String>,
    /// Why this broker does not trust its clock, and deletes nothing by age.
    pub deletion_by_age_suspended: Option<String>,
    /// The bucket, if there is one.
    pub tier: Option<TierStatus>,
    /// The relay, if the broker has a bucket for it.
    #[serde(default)]
    pub relay: Option<crate::RelayStatus>,
    /// Why requests make no progress. The most likely cause comes first. `None` from a broker that
    /// does not detect stalls.
    pub stalls: Option<Vec<Stall>>,
    /// The settings that do not work as they are written.
    pub config_warnings: Vec<ConfigWarning>,
}

/// A key that has no effect, or a CRL file that locks clients out or is not loaded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigWarning {
    /// The broker config.
    pub key: String,
    /// The consequence and its cause.
    pub message: String,
}

impl fmt::Display for ConfigWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.message)
    }
}

/// A queue in which requests wait without progress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stall {
    /// The cause in one word, for a label and for a Kubernetes condition.
    pub reason: String,
    /// The cause and the remedy.
    pub message: String,
    /// The time without progress.
    pub duration_ms: u64,
}

/// The disk of the log directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageStatus {
    /// Bytes that may still be written.
    pub free_bytes: u64,
    /// `storage.min.free.bytes`, or its default for this disk.
    pub reserve_bytes: u64,
    /// Whether produce requests are refused because less than the reserve is free.
    pub produces_refused: bool,
    /// The failure of the log directory, if it has failed. Only a restart can end it.
    pub failure: Option<String>,
    /// Whether the disk keeps up with the writes. `None` from a broker that does not measure this.
    pub speed: Option<DiskSpeed>,
}

/// Whether a disk keeps up with the writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskSpeed {
    /// The rate at which the disk last wrote records while it had work. `None` until it is known.
    pub bytes_per_second: Option<u64>,
    /// How long producers have kept waiting for this disk, or it has been much slower than those of
    /// the other brokers, in ms. `None` while it keeps up.
    pub slow_for_ms: Option<u64>,
}

/// One listener.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListenerStatus {
    /// Its name.
    pub name: String,
    /// The address that was bound.
    pub bound: String,
    /// The address that is advertised to clients.
    pub advertised: String,
}

/// A partition that cannot serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OfflinePartition {
    /// Its topic.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// The reason, with the file and the position if there are any.
    pub reason: String,
}

/// A partition whose log cannot be compacted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UncleanablePartition {
    /// Its topic.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// The reason, with the file and the position if there are any.
    pub reason: String,
    /// The number of consecutive failed attempts.
    pub attempts: u32,
}

/// A partition with an open transaction, followed by records of other producers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeldBackPartition {
    /// Its topic.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// `read_committed` consumers read up to this offset.
    pub last_stable_offset: i64,
    /// All other consumers read up to this offset.
    pub high_watermark: i64,
    /// The producer that owns the transaction.
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The producer's transactional id. `None` if no coordinator has named it in time.
    pub transactional_id: Option<String>,
    /// The state of the transaction. `None` also if the coordinator does not list this partition.
    pub state: Option<String>,
    /// How long ago the transaction began, in ms. `None` if `state` is `None`.
    pub age_ms: Option<u64>,
    /// The age of the timestamp of the transaction's last record here, in ms.
    pub idle_ms: u64,
}

/// The result of the log recovery at startup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryReport {
    /// How the previous process ended.
    pub previous_stop: String,
    /// Partitions opened.
    pub partitions: usize,
    /// Bytes that were read to find the end of the logs.
    pub bytes_scanned: u64,
    /// Bytes that were removed because a record was not complete.
    pub bytes_truncated: u64,
    /// The duration of the recovery, in milliseconds.
    pub duration_ms: u64,
}
