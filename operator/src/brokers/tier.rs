//! A broker's report about its bucket: the field `tier` of its document `/v1/broker`.

use std::time::Duration;

use serde::Deserialize;

/// The backup is late when it lacks data that is older than this many of its intervals.
const INTERVALS_MAX: u64 = 6;
/// A shorter interval does not make an upload faster, so the limit never goes below this one.
const AGE_MAX_LEAST: Duration = Duration::from_secs(30);

/// The state of the bucket, the backup and a restore, as one broker sees them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Tier {
    /// The bucket and its prefix.
    pub url: String,
    /// How the cluster uses the prefix.
    pub state: TierState,
    /// Why this broker cannot use the bucket. Other brokers may have no problem.
    pub problem: Option<Problem>,
    /// `tier.backup.enable`.
    pub backup_enabled: bool,
    /// The age of this broker's oldest data that the backup lacks; `None` without a backup.
    pub backup_age_ms: Option<u64>,
    /// `tier.backup.interval.ms`.
    pub backup_interval_ms: u64,
    /// The partitions for which this broker still downloads records.
    pub partitions_restoring: u64,
    /// The restore from which the cluster comes, once it has begun.
    pub restore: Option<RestoreReport>,
    /// The exceptions from retention.
    pub deletion: Deletion,
}

impl Tier {
    /// The highest age of a backup that is not late.
    pub fn backup_age_max(&self) -> Duration {
        let intervals = self.backup_interval_ms.saturating_mul(INTERVALS_MAX);
        Duration::from_millis(intervals).max(AGE_MAX_LEAST)
    }

    /// Whether the backup lacks data of this broker that is older than `limit`.
    pub fn is_backup_older_than(&self, limit: Duration) -> bool {
        self.backup_age_ms
            .is_some_and(|age| limit < Duration::from_millis(age))
    }
}

/// The reasons why the cluster keeps more than its retention says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Deletion {
    /// `tier.delete.paused`.
    pub paused: bool,
    /// One entry for each restore within `tier.restore.hold.ms`.
    pub holds: Vec<serde_json::Value>,
}

impl Deletion {
    /// The clauses for the end of a condition's message.
    pub fn remarks(&self) -> String {
        let paused = "; deletion in the bucket is paused (tier.delete.paused)";
        let held = "; retention skips restored topics for now (tier.restore.hold.ms)";
        let remarks = [(self.paused, paused), (!self.holds.is_empty(), held)];
        remarks.iter().filter(|it| it.0).map(|it| it.1).collect()
    }
}

/// How a cluster uses its prefix.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TierState {
    /// The cluster does not own the prefix yet.
    #[default]
    Claiming,
    /// The cluster waits for a restore, or carries it out.
    Restoring,
    /// The cluster owns the prefix.
    Active,
    /// The cluster only reads the prefix.
    Rehearsal,
    /// Another cluster has taken the prefix over.
    Fenced,
    /// A state of a newer broker.
    #[serde(other)]
    Unknown,
}

/// Why a broker cannot use the bucket.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Problem {
    /// One word for programs.
    pub reason: String,
    /// The cause and the remedy, for people.
    pub message: String,
}

/// The backup that a restore has chosen.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct RestoreReport {
    /// The cluster that has written the backup.
    pub cluster_id: String,
    /// The number of the checkpoint.
    pub checkpoint: i64,
    /// When the checkpoint was written, since 1970.
    pub created_ms: i64,
    /// The number of topics in the checkpoint.
    pub topics: u64,
    /// The number of their partitions.
    pub partitions: u64,
    /// Everything that could not be brought back, or was changed.
    pub notes: Vec<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_report_of_a_newer_broker_can_be_read() {
        let report = json!({ "url": "s3://a", "state": "hibernating", "more": 1 });
        let tier: Tier = serde_json::from_value(report).unwrap();
        assert_eq!(tier.state, TierState::Unknown);
    }

    #[test]
    fn a_backup_may_be_six_intervals_old_but_at_least_half_a_minute() {
        for (backup_interval_ms, seconds) in [(1000, 30), (10_000, 60), (60_000, 360)] {
            let tier = Tier {
                backup_interval_ms,
                ..Tier::default()
            };
            assert_eq!(tier.backup_age_max(), Duration::from_secs(seconds));
        }
    }
}
