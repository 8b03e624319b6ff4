//! The document of `/v1/broker`: the identity and the state of this broker. Fields are never
//! removed.

use serde::Serialize;

/// The whole document.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct BrokerStatus {
    /// The version of the software.
    pub(crate) version: &'static str,
    /// `node.id`.
    pub(crate) node_id: i32,
    /// The cluster it belongs to.
    pub(crate) cluster_id: String,
    /// The identity of its data folder, as in its meta.properties; a wiped disk has another one.
    pub(crate) directory_id: String,
    /// The path of the data folder.
    pub(crate) directory: String,
    /// The stage of the broker, as `/readyz` reports it.
    pub(crate) stage: String,
    /// Milliseconds since the process began to serve.
    pub(crate) uptime_ms: u64,
    /// Its listeners.
    pub(crate) listeners: Vec<ListenerStatus>,
    /// The URL of its web console, if one runs.
    pub(crate) console: Option<String>,
    /// Partitions with a replica here.
    pub(crate) partitions: usize,
    /// Offline partitions, with the reasons.
    pub(crate) offline_partitions: Vec<OfflinePartition>,
    /// Partitions whose last compaction failed. It is tried again.
    pub(crate) uncleanable_partitions: Vec<UncleanablePartition>,
    /// Partitions led by this broker in which an open transaction blocks `read_committed`
    /// consumers. Sorted by `idle_ms`, the highest first.
    pub(crate) held_back_partitions: Vec<HeldBackPartition>,
    /// The report of the recovery at startup. Absent until the recovery is complete.
    pub(crate) recovery: Option<RecoveryReport>,
    /// The disk of the data folder.
    pub(crate) storage: StorageStatus,
    /// The failure of the metadata log, if it has failed. Only a restart can end it.
    pub(crate) metadata_log_failure: Option<String>,
    /// Why this broker does not trust its clock, and deletes nothing by age.
    pub(crate) deletion_by_age_suspended: Option<String>,
    /// The bucket, if there is one.
    pub(crate) tier: Option<TierStatus>,
    /// Why requests make no progress. The most likely cause comes first.
    pub(crate) stalls: Vec<Stall>,
}

/// A queue in which requests wait without progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Stall {
    #[serde(flatten)]
    pub(crate) cause: StallCause,
    /// The time without progress.
    pub(crate) duration_ms: u64,
}

/// The meaning of a stall of one queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct StallCause {
    /// One word, for a label and for a Kubernetes condition.
    pub(crate) reason: &'static str,
    /// The cause and the remedy.
    pub(crate) message: &'static str,
}

/// The bucket. The sizes are those of the partitions that this broker leads.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct TierStatus {
    /// `tier.url`.
    pub(crate) url: String,
    /// `claiming`, `restoring`, `active`, `rehearsal` or `fenced`.
    pub(crate) state: &'static str,
    /// The most basic failure of the work on the bucket.
    pub(crate) problem: Option<TierProblem>,
    /// Whether this broker backs its partitions up.
    pub(crate) backup_enabled: bool,
    /// How much a disaster would lose now. `None` until the first checkpoint.
    pub(crate) backup_age_ms: Option<u64>,
    /// `tier.backup.interval.ms`.
    pub(crate) backup_interval_ms: u64,
    /// The number of the newest checkpoint.
    pub(crate) checkpoint: i64,
    /// Bytes on this broker's disk.
    pub(crate) local_bytes: u64,
    /// Bytes that only the bucket has.
    pub(crate) tiered_bytes: u64,
    /// Bytes in segment objects, tiered or as a backup.
    pub(crate) bucket_bytes: u64,
    /// Bytes that wait for their upload.
    pub(crate) upload_lag_bytes: u64,
    /// Partitions that wait for their records from the bucket.
    pub(crate) partitions_restoring: usize,
    /// The report of the restore, if the cluster came from a backup.
    pub(crate) restore: Option<RestoreReport>,
    /// The rules for deleting from the bucket.
    pub(crate) deletion: DeletionStatus,
}

/// The rules in force for deleting from the bucket.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct DeletionStatus {
    /// `tier.delete.paused`.
    pub(crate) paused: bool,
    /// How long restore points stay.
    pub(crate) delay_ms: u64,
    /// One for each recent restore.
    pub(crate) holds: Vec<HoldStatus>,
}

/// The hold after a restore.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct HoldStatus {
    /// The restored topic; `None` for the whole cluster.
    pub(crate) topic: Option<String>,
    /// The number of the checkpoint that stays.
    pub(crate) checkpoint: i64,
    /// When retention resumes, in milliseconds since 1970; `None` while the restore runs.
    pub(crate) until_ms: Option<i64>,
}

/// A failure of the work on the bucket.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct TierProblem {
    /// The cause in one word.
    pub(crate) reason: &'static str,
    /// The consequence, the cause and the remedy.
    pub(crate) message: String,
}

/// The result of a restore.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct RestoreReport {
    /// The cluster that wrote the backup.
    pub(crate) cluster_id: String,
    /// The number of the checkpoint.
    pub(crate) checkpoint: i64,
    /// When the checkpoint was made, in milliseconds since 1970.
    pub(crate) created_ms: i64,
    /// The backup had everything from before this time, if such a time is known.
    pub(crate) complete_ms: Option<i64>,
    /// The restored topics.
    pub(crate) topics: i32,
    /// The restored partitions.
    pub(crate) partitions: i32,
    /// Sentences about the things that were lost or changed.
    pub(crate) notes: Vec<String>,
}

/// The disk of the data folder.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct StorageStatus {
    /// Bytes that may still be written.
    pub(crate) free_bytes: u64,
    /// `storage.min.free.bytes`, or its default for this disk.
    pub(crate) reserve_bytes: u64,
    /// Whether produce requests are refused because less than the reserve is free.
    pub(crate) produces_refused: bool,
    /// The failure of the log directory, if it has failed. Only a restart can end it.
    pub(crate) failure: Option<String>,
}

/// One listener.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct ListenerStatus {
    /// Its name.
    pub(crate) name: String,
    /// The address that was bound.
    pub(crate) bound: String,
    /// The address that is advertised to clients.
    pub(crate) advertised: String,
}

/// A partition that cannot serve.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct OfflinePartition {
    /// Its topic.
    pub(crate) topic: String,
    /// Its number.
    pub(crate) partition: i32,
    /// The reason, with the file and the position if there are any.
    pub(crate) reason: String,
}

/// A partition whose log cannot be compacted.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct UncleanablePartition {
    /// Its topic.
    pub(crate) topic: String,
    /// Its number.
    pub(crate) partition: i32,
    /// The reason, with the file and the position if there are any.
    pub(crate) reason: String,
    /// The number of consecutive failed attempts.
    pub(crate) attempts: u32,
}

/// A partition with an open transaction, followed by records of other producers.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct HeldBackPartition {
    /// Its topic.
    pub(crate) topic: String,
    /// Its number.
    pub(crate) partition: i32,
    /// `read_committed` consumers read up to this offset.
    pub(crate) last_stable_offset: i64,
    /// All other consumers read up to this offset.
    pub(crate) high_watermark: i64,
    /// The producer that owns the transaction.
    pub(crate) producer_id: i64,
    /// The producer's epoch.
    pub(crate) producer_epoch: i16,
    /// The producer's transactional id. `None` if no coordinator has named it in time.
    pub(crate) transactional_id: Option<String>,
    /// The state of the transaction. `None` also if the coordinator does not list this partition.
    pub(crate) state: Option<String>,
    /// How long ago the transaction began, in ms. `None` if `state` is `None`.
    pub(crate) age_ms: Option<u64>,
    /// The age of the timestamp of the transaction's last record here, in ms.
    pub(crate) idle_ms: u64,
}

/// The result of the log recovery at startup.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct RecoveryReport {
    /// How the previous process ended.
    pub(crate) previous_stop: String,
    /// Partitions opened.
    pub(crate) partitions: usize,
    /// Bytes that were read to find the end of the logs.
    pub(crate) bytes_scanned: u64,
    /// Bytes that were removed because a record was not complete.
    pub(crate) bytes_truncated: u64,
    /// The duration of the recovery, in milliseconds.
    pub(crate) duration_ms: u64,
}
