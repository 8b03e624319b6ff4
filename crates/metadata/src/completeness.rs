//! Up to when a backup is complete, and which partitions hold it up.
//!
//! The brokers' status, `odradek backup` and a restore all use this calculation. Its input is the
//! [progress](crate::decide::tier::progress) that leaders have reported. No record's timestamp
//! counts, because clients choose it.
//!
//! Times are on the *cluster clock*: the active controller tells it, and the next controller
//! continues it. Below `metadata.version` 30 nobody reports, and they are the leaders' wall times.

use std::fmt;

use odradek_admin_api::bucket::late_after_ms;

use crate::{
    features::RESTORE_POINTS,
    image::{MetadataImage, TopicImage},
    tier_records::{BucketRecord, Pointer, Progress},
};

/// Its state would not fit the partitions, whose backups end at other moments. So it is not backed
/// up, and each transactional id gets a new producer id after a restore.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Whether the records of a topic belong into the backup.
pub fn is_backed_up(image: &MetadataImage, topic: &TopicImage) -> bool {
    let configs = image.configs.of_topic(&topic.name);
    let disabled = configs.get("remote.log.copy.disable");
    &*topic.name != TRANSACTIONS_TOPIC
        && !disabled.is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

impl Progress {
    /// The partition is younger than the last report of any broker.
    pub const NEW: i8 = 0;
    /// Complete up to the last report of `broker_id`.
    pub const CURRENT: i8 = 1;
    /// Complete up to `complete_ms`.
    pub const BEHIND: i8 = 2;
    /// Never complete so far.
    pub const UNKNOWN: i8 = 3;
    /// Without a leader, and the last leader had uploaded everything.
    pub const CLOSED: i8 = 4;

    /// The bucket has all records that the partition committed before this time.
    pub fn complete_until(&self, bucket: &BucketRecord) -> Option<i64> {
        let mut reports = bucket.reports.iter();
        match self.state {
            Self::NEW | Self::CLOSED => reports.map(|it| it.time_ms).max(),
            Self::CURRENT => Some(reports.find(|it| it.broker_id == self.broker_id)?.time_ms),
            Self::BEHIND => Some(self.complete_ms),
            _ => None,
        }
    }
}

/// Why a partition holds the backup up, the gravest cause first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// No leader can upload its records, or tell that there are none.
    Offline,
    /// Its leader does not upload or does not report.
    Late,
    /// Its first upload has not ended.
    FirstBackup,
}

impl Cause {
    /// The name of the problem in a status.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Offline => "PartitionOffline",
            Self::Late => "BackupLate",
            Self::FirstBackup => "FirstBackup",
        }
    }
}

/// A partition that holds the backup up. It displays as a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lagging {
    /// The cause.
    pub cause: Cause,
    name: String,
    leader: Option<i32>,
    end: i64,
    known_end: i64,
}

impl fmt::Display for Lagging {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The backup of {} ends at offset {}, ",
            self.name, self.end
        )?;
        if self.end < self.known_end {
            write!(
                f,
                "but the partition had reached {} or more",
                self.known_end
            )?;
        } else {
            write!(f, "and the partition may have had more records")?;
        }
        match (self.cause, self.leader) {
            (_, None) => write!(f, ": it had no leader."),
            (Cause::FirstBackup, Some(id)) => {
                write!(f, ": broker {id} had not finished its first upload.")
            }
            (_, Some(id)) => write!(f, ": the uploads of broker {id} were late."),
        }
    }
}

/// See the module's documentation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Completeness {
    /// A checkpoint of the image has all records, offset commits and metadata changes from before
    /// this time. `None` if no such time is known.
    pub complete_ms: Option<i64>,
    /// The earliest time since which a leader has found its uploads late, on its wall clock.
    pub late_ms: Option<i64>,
    /// The partitions that hold the backup up, the gravest first.
    pub lagging: Vec<Lagging>,
}

impl Completeness {
    /// The state of `image` at `now_ms`.
    pub fn of(image: &MetadataImage, now_ms: i64) -> Self {
        let mut found = Self::default();
        let Some(bucket) = image.tier.bucket() else {
            return found;
        };
        let has_reports = RESTORE_POINTS <= image.metadata_version();
        let interval_ms = bucket.reports.iter().map(|it| it.interval_ms).max();
        let due_ms =
            now_ms.saturating_sub(late_after_ms(interval_ms.unwrap_or(0).max(0) as u64) as i64);
        // Until then a partition without a leader lacks no more than any other.
        let missed_ms = now_ms.saturating_sub(interval_ms.unwrap_or(0).saturating_mul(2));
        let new = Pointer::default();
        let mut error_ms = 0;
        found.complete_ms = new.progress.complete_until(bucket);
        for topic in image.topics.iter().filter(|it| is_backed_up(image, it)) {
            for (index, partition) in (0..).zip(&topic.partitions) {
                let pointer = image.tier.pointer(topic.id, index).map_or(&new, |it| it);
                let progress = &pointer.progress;
                let late_ms = pointer.late_since_ms();
                let until = progress.complete_until(bucket);
                found.complete_ms = found.complete_ms.min(until);
                found.late_ms = found.late_ms.into_iter().chain(late_ms).min();
                let mut reports = bucket.reports.iter();
                let report = reports.find(|it| it.broker_id == progress.broker_id);
                error_ms = error_ms.max(report.map_or(0, |it| it.clock_error_ms));
                let is_offline = partition.leader.is_none() && progress.state != Progress::CLOSED;
                let cause = if is_offline && (late_ms.is_some() || until < Some(missed_ms)) {
                    Cause::Offline
                } else if late_ms.is_some() || until.is_some_and(|it| it < due_ms) {
                    Cause::Late
                } else if has_reports && until.is_none() || pointer.is_copying() {
                    Cause::FirstBackup
                } else {
                    continue;
                };
                found.lagging.push(Lagging {
                    cause,
                    name: format!("{}-{index}", topic.name),
                    leader: partition.leader.map(|it| it.0),
                    end: pointer.backup_end(),
                    known_end: pointer
                        .known_end
                        .max(pointer.late_end)
                        .max(pointer.inherited_end()),
                });
            }
        }
        // A restore drops the offset commits that may be later than the time.
        found.complete_ms = found.complete_ms.map(|it| it - error_ms);
        found.lagging.sort_by_key(|it| it.cause);
        found
    }
}
