//! The field `tier` of `/v1/broker`: the bucket, the backup and a restore, as one broker sees them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The age above which a backup with this `tier.backup.interval.ms` is late: six intervals, but at
/// least 30 s, because a shorter interval makes no upload faster. The chart's alert has this limit.
pub fn late_after_ms(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(6).max(30_000)
}

/// The bucket. The sizes are those of the partitions that this broker leads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierStatus {
    /// `tier.url`.
    pub url: String,
    /// How the cluster uses the prefix.
    pub state: TierState,
    /// The most basic failure of the work on the bucket.
    pub problem: Option<TierProblem>,
    /// Whether this broker backs its partitions up.
    pub backup_enabled: bool,
    /// How much a disaster would lose now. `None` until the first checkpoint.
    pub backup_age_ms: Option<u64>,
    /// `tier.backup.interval.ms`.
    pub backup_interval_ms: u64,
    /// The number of the newest checkpoint.
    pub checkpoint: i64,
    /// Bytes on this broker's disk.
    pub local_bytes: u64,
    /// Bytes that only the bucket has.
    pub tiered_bytes: u64,
    /// Bytes in segment objects, tiered or as a backup.
    pub bucket_bytes: u64,
    /// Bytes that wait for their upload.
    pub upload_lag_bytes: u64,
    /// Partitions that wait for their records from the bucket.
    pub partitions_restoring: usize,
    /// The report of the restore, if the cluster came from a backup.
    pub restore: Option<RestoreReport>,
    /// The rules for deleting from the bucket.
    pub deletion: DeletionStatus,
}

impl TierStatus {
    /// The highest age of a backup that is not late.
    pub fn backup_age_max(&self) -> Duration {
        Duration::from_millis(late_after_ms(self.backup_interval_ms))
    }

    /// Whether the backup lacks data that is older than `limit`.
    pub fn is_backup_older_than(&self, limit: Duration) -> bool {
        self.backup_age_ms
            .is_some_and(|age| limit < Duration::from_millis(age))
    }

    /// False if there is no backup.
    pub fn is_backup_late(&self) -> bool {
        self.is_backup_older_than(self.backup_age_max())
    }
}

words! {
    /// How a cluster uses its prefix.
    TierState {
        /// The cluster does not own the prefix yet.
        Claiming = "claiming",
        /// The cluster waits for a restore, or carries it out.
        Restoring = "restoring",
        /// The cluster owns the prefix.
        Active = "active",
        /// The cluster only reads the prefix.
        Rehearsal = "rehearsal",
        /// Another cluster has taken the prefix over.
        Fenced = "fenced",
    }
}

/// The rules in force for deleting from the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeletionStatus {
    /// `tier.delete.paused`.
    pub paused: bool,
    /// How long restore points stay.
    pub delay_ms: u64,
    /// One for each recent restore.
    pub holds: Vec<HoldStatus>,
}

/// The hold after a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HoldStatus {
    /// The restored topic; `None` for the whole cluster.
    pub topic: Option<String>,
    /// The number of the checkpoint that stays.
    pub checkpoint: i64,
    /// When retention resumes, in milliseconds since 1970; `None` while the restore runs.
    pub until_ms: Option<i64>,
}

/// A failure of the work on the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierProblem {
    /// The cause in one word.
    pub reason: String,
    /// The consequence, the cause and the remedy.
    pub message: String,
}

/// The result of a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoreReport {
    /// The cluster that wrote the backup.
    pub cluster_id: String,
    /// The number of the checkpoint.
    pub checkpoint: i64,
    /// When the checkpoint was made, in milliseconds since 1970.
    pub created_ms: i64,
    /// The backup had everything from before this time, if such a time is known.
    pub complete_ms: Option<i64>,
    /// The restored topics.
    pub topics: i32,
    /// The restored partitions.
    pub partitions: i32,
    /// Sentences about the things that were lost or changed.
    pub notes: Vec<String>,
}
