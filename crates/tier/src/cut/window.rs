//! Computes the time window at the end of a backup that a restore must scan: for transactions that
//! only some partitions have, and for *premature* offset commits, which may be newer than a record
//! that the backup lacks.
//!
//! A transaction that was decided while all backups were still complete has all its records in
//! them. It can lack only a marker, and is then open at the end of that partition.
//!
//! Brokers report their upload progress on the *cluster clock*, a time base that all nodes share.
//! Records have wall-clock timestamps, so each comparison allows for the skew between the two.

use odradek_metadata::{
    MetadataImage, TopicImage,
    completeness::{Completeness, is_backed_up},
    decide::tier::restore::TRANSACTIONS_TOPIC,
    tier_records::{BucketRecord, Progress},
};

use crate::{formats::checkpoint::Checkpoint, names::Folder};

/// A partition that is further behind counts as a gap. One forgotten partition must not send all
/// groups back by weeks.
pub const REWIND_MS_MAX: i64 = 3_600_000;

/// Allows for the time from a write to its upload, besides two intervals, and for drifting clocks.
const MARGIN_MS: i64 = 30_000;

/// Clocks that differ by less still tell a deleted marker from one that is too new.
const SKEW_MS_MAX: i64 = 1000;

/// See the module's documentation.
#[derive(Debug, Clone)]
pub struct Window<'a> {
    pub(super) image: &'a MetadataImage,
    bucket: BucketRecord,
    /// The time of the checkpoint, on the cluster clock.
    now_ms: i64,
    /// The offset commits from this time on are premature, on the cluster clock.
    cut_ms: Option<i64>,
    /// The least and the most by which the brokers' wall clocks were ahead of the cluster clock.
    ahead_ms: (i64, i64),
    /// The transactions from this wall time on are checked.
    pub(super) since_ms: i64,
    /// The backup lacks records that no cut makes up for, so any group may be affected.
    pub(super) has_gap: bool,
}

impl<'a> Window<'a> {
    /// The window for a checkpoint with this metadata.
    pub fn new(checkpoint: &Checkpoint, image: &'a MetadataImage) -> Self {
        let bucket = image.tier.bucket().cloned().unwrap_or_default();
        let now_ms = checkpoint.now_ms();
        let reports = bucket.reports.iter();
        let ahead = reports.map(|it| it.clock_ahead_ms);
        let own = checkpoint.created_ms - now_ms;
        let ahead_ms = ahead.fold((own, own), |(least, most), it| {
            (least.min(it), most.max(it))
        });
        let mut window = Self {
            image,
            bucket,
            now_ms,
            cut_ms: None,
            ahead_ms,
            since_ms: 0,
            has_gap: false,
        };
        let mut oldest_ms = now_ms;
        for (topic, folder) in window.partitions() {
            let complete_ms = window.complete_ms(folder);
            oldest_ms = oldest_ms.min(complete_ms.unwrap_or(now_ms));
            window.has_gap |= window.is_gap(topic, folder);
            if !topic.is_internal() {
                window.cut_ms = window.cut_ms.into_iter().chain(complete_ms).min();
            }
        }
        window.since_ms = oldest_ms + ahead_ms.0 - window.margin_ms();
        if !window.has_reports() {
            window.widen(Completeness::of(image, now_ms).late_ms, false);
        }
        window
    }

    /// The partitions that a restore brings back.
    pub fn partitions(&self) -> impl Iterator<Item = (&'a TopicImage, Folder)> + use<'a> {
        let topics = self
            .image
            .topics
            .iter()
            .filter(|it| &*it.name != TRANSACTIONS_TOPIC);
        topics.flat_map(|topic| {
            let topic_id = topic.id;
            let indexes = 0..topic.partitions.len() as i32;
            indexes.map(move |partition| {
                (
                    &**topic,
                    Folder {
                        topic_id,
                        partition,
                    },
                )
            })
        })
    }

    /// Includes the records that were uploaded at `upload_ms`, and notes a lost object. Returns
    /// whether the partitions must be scanned again.
    pub fn widen(&mut self, upload_ms: Option<i64>, has_loss: bool) -> bool {
        let before = (self.since_ms, self.has_gap);
        if let Some(upload_ms) = upload_ms {
            // Half the margin, so that the usual open transaction needs no second scan.
            let since_ms = upload_ms - self.skew_ms() - self.margin_ms() / 2;
            let limit_ms = self.now_ms + self.ahead_ms.0 - REWIND_MS_MAX;
            self.since_ms = self.since_ms.min(since_ms.max(limit_ms));
        }
        self.has_gap |= has_loss;
        before != (self.since_ms, self.has_gap)
    }

    /// Whether the brokers reported their progress, as they do from `metadata.version` 30 on.
    pub(super) fn has_reports(&self) -> bool {
        !self.bucket.reports.is_empty()
    }

    /// The objects from this wall time on have all markers of the checked transactions.
    pub(super) fn objects_since_ms(&self) -> i64 {
        self.since_ms - self.skew_ms() - MARGIN_MS
    }

    /// Whether the backup lacks too much of a partition for a cut.
    pub(super) fn is_gap(&self, topic: &TopicImage, folder: Folder) -> bool {
        !is_backed_up(self.image, topic) || self.has_reports() && self.complete_ms(folder).is_none()
    }

    /// Whether the backup of a partition was complete when some broker's clock showed `wall_ms`.
    pub(super) fn was_complete(&self, folder: Folder, wall_ms: i64) -> bool {
        self.complete_ms(folder)
            .is_some_and(|it| wall_ms < it + self.ahead_ms.0)
    }

    /// Whether a wrong clock may have shown `wall_ms` long before the backup of a partition ends.
    pub(super) fn is_undated(&self, folder: Folder, wall_ms: i64) -> bool {
        let earliest_ms = wall_ms - self.ahead_ms.1;
        self.now_ms + SKEW_MS_MAX < earliest_ms
            || self
                .complete_ms(folder)
                .is_some_and(|it| earliest_ms + SKEW_MS_MAX < it)
    }

    /// Whether an offset commit may be newer than a record that the backup lacks. A coordinator
    /// wrote it in `leader_epoch`, at `wall_ms`.
    pub(super) fn is_premature(&self, log: &Progress, leader_epoch: i32, wall_ms: i64) -> bool {
        let mut reports = self.bucket.reports.iter();
        let writer =
            reports.find(|it| (it.broker_id, leader_epoch) == (log.broker_id, log.leader_epoch));
        let ahead_ms = writer.map_or(self.ahead_ms.0, |it| it.clock_ahead_ms);
        self.cut_ms.is_some_and(|cut_ms| {
            let is_older = leader_epoch < log.leader_epoch && log.elected_ms <= cut_ms;
            !is_older && cut_ms + ahead_ms <= wall_ms
        })
    }

    fn complete_ms(&self, folder: Folder) -> Option<i64> {
        let pointer = self.image.tier.pointer(folder.topic_id, folder.partition);
        let progress = pointer.map_or_default(|it| it.progress.clone());
        let limit_ms = self.now_ms - REWIND_MS_MAX - self.margin_ms();
        progress
            .complete_until(&self.bucket)
            .filter(|it| limit_ms <= *it)
    }

    const fn skew_ms(&self) -> i64 {
        self.ahead_ms.1 - self.ahead_ms.0
    }

    fn margin_ms(&self) -> i64 {
        let interval_ms = self.bucket.reports.iter().map(|it| it.interval_ms).max();
        MARGIN_MS + 2 * interval_ms.unwrap_or(MARGIN_MS)
    }
}
