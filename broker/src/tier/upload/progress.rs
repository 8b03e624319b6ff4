//! Reports to the controller how far this broker's uploads are, and computes the *age* of the
//! backup: how many seconds of data a disaster would lose. Raises a problem if the backup falls
//! behind.
//!
//! The age comes from the [`Completeness`] of the newest checkpoint (metadata snapshot in the
//! bucket).

use std::time::Duration;

use odradek_admin_api::bucket::late_after_ms;
use odradek_metadata::{
    MetadataImage, Phase,
    completeness::{Cause, Completeness},
};
use odradek_protocol::messages::alter_tier::{BrokerReport, PartitionProgress, ProgressReport};
use odradek_replication::{Purpose, Unserved};
use odradek_tier::names::Folder;
use tokio::time::{Instant, sleep, timeout};

use crate::tier::{
    Tier,
    led::Led,
    problems::{Reason, TierError, Work},
};

/// An unresponsive controller delays a shutdown, or the next check for problems, by at most this
/// long.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// A partition that delays the backup is a problem after this time and this many backup intervals.
const PROBLEM_AGE_MIN: Duration = Duration::from_secs(5);
const PROBLEM_INTERVALS: u32 = 3;

/// The start of the last reported upload round, and the number of partitions that had not finished
/// it.
pub(super) type Reported = Option<(Instant, usize)>;

/// Reports the cause of a late backup as a problem, also while this broker's own upload hangs.
pub(in crate::tier) async fn watch(tier: &Tier) {
    while tier.bucket.is_some() && tier.config.tier.is_backup_enabled {
        tier.problems.note(
            Work::Backup,
            &tier.check_backup().and_then(|()| tier.check_restores()),
        );
        // This broker may have to continue the clock as the next controller.
        if takes_reports(&tier.metadata.image()) && tier.needs_time() {
            let _ = timeout(ANSWER_WITHIN, tier.ask_time()).await;
        }
        sleep(tier.tick()).await;
    }
}

/// Samples the end offsets that this round of uploads must reach.
pub(super) fn begin_round(tier: &Tier, began: Instant, led: &[Led]) {
    let ends = led.iter().map(|led| {
        let end = match led.partition.serves(Purpose::LatestOffset) {
            Ok(_) => led.partition.high_watermark(),
            // Another replica may have more committed records.
            Err(Unserved::Unconfirmed) => i64::MAX,
            // So may the follower of a log that lacks even the bucket's records.
            Err(Unserved::Restoring) if !is_new_copy(led) => i64::MAX,
            // The high watermark of a new leader may be too low.
            Err(_) => led.partition.view().log_end_offset(),
        };
        ((led.folder(), led.epoch.0), end)
    });
    let ends = ends.collect();
    tier.freshness.lock().begin_round(began, ends);
}

/// Whether the partition belongs to a restored topic, and has not served yet.
fn is_new_copy(led: &Led) -> bool {
    led.pointer.origin.as_ref().is_some_and(|it| !it.is_done)
}

/// Sends a report, unless it would repeat the `last` one.
pub(super) async fn report(tier: &Tier, last: &mut Reported) -> Result<(), TierError> {
    let image = tier.metadata.image();
    tier.update_freshness(&image);
    let (round, all, reached) = {
        let freshness = tier.freshness.lock();
        let partitions = freshness.partitions.iter();
        let reached: Vec<_> = partitions
            .filter_map(|(key, it)| Some((*key, it.1.reached?)))
            .collect();
        (
            freshness.round.ok_or(TierError::Outdated)?,
            freshness.partitions.len(),
            reached,
        )
    };
    let behind = all - reached.iter().filter(|(_, it)| it.0 == round).count();
    // After a failure the rounds follow each other faster than the interval.
    let is_known =
        |(at, count): (Instant, _)| count <= behind && round < at + tier.config.tier.interval;
    if !takes_reports(&image) || last.is_some_and(is_known) {
        return Ok(());
    }
    let clock = tier.ask_time().await?;
    let before = Instant::now();
    let wall_ms = tier.clock.now_ms();
    let after = Instant::now();
    let broker = BrokerReport {
        broker_id: tier.config.node_id.0,
        time_ms: clock.earliest_ms(round),
        interval_ms: tier.config.tier.interval.as_millis() as i64,
        clock_ahead_ms: wall_ms - clock.latest_ms(after),
        clock_error_ms: clock.latest_ms(after) - clock.earliest_ms(before) + 1,
    };
    let partitions = reached
        .into_iter()
        .map(|((folder, leader_epoch), (at, end))| PartitionProgress {
            topic_id: folder.topic_id,
            partition: folder.partition,
            leader_epoch,
            end,
            complete_ms: clock.earliest_ms(at),
        });
    let partitions = partitions.collect();
    let is_stopping = false;
    tier.commit_progress(ProgressReport {
        broker,
        is_stopping,
        partitions,
    })
    .await?;
    *last = Some((round, behind));
    Ok(())
}

fn takes_reports(image: &MetadataImage) -> bool {
    image.tier.phase() == Some(Phase::Owner)
}

impl Tier {
    /// Reports the log ends of the partitions that go offline with this broker. If the bucket has
    /// reached them, they do not age the backup.
    pub(in crate::tier) async fn report_stop(&self) {
        let image = self.metadata.image();
        let me = self.config.node_id;
        let last_led = self.replicas.online().into_iter().filter_map(|replica| {
            let topic_id = replica.identity().topic_id;
            let partition = replica.index();
            let state = image.topic_by_id(topic_id)?.partition(partition)?;
            (state.leader.or(state.last_known_leader) == Some(me)).then(|| PartitionProgress {
                topic_id,
                partition,
                end: replica.view().log_end_offset(),
                ..Default::default()
            })
        });
        let report = ProgressReport {
            broker: BrokerReport {
                broker_id: me.0,
                ..Default::default()
            },
            is_stopping: true,
            partitions: last_led.collect(),
        };
        if takes_reports(&image) && !report.partitions.is_empty() {
            let _ = timeout(ANSWER_WITHIN, self.commit_progress(report)).await;
        }
    }

    /// Returns the ages of this broker's uploads, and of the checkpoint from before its start.
    fn update_freshness(&self, image: &MetadataImage) -> [Duration; 2] {
        let freshness = &mut *self.freshness.lock();
        let claim = image.tier.bucket();
        let pointer = |it: Folder| image.tier.pointer(it.topic_id, it.partition);
        let uploaded = freshness.update(|it| pointer(it).map_or(0, |it| it.backup_end()));
        let (first_at, first_ms) = *freshness.first.get_or_insert_with(|| {
            let written_ms = claim.map(|it| it.checkpoint_ms).filter(|it| 0 < *it);
            (
                Instant::now(),
                written_ms.map_or(0, |it| self.clock.now_ms() - it),
            )
        });
        let unchanged = millis(first_ms) + first_at.elapsed();
        [uploaded.map_or(unchanged, |it| it.elapsed()), unchanged]
    }

    /// How far the uploads of the led partitions are behind.
    pub(super) fn upload_age(&self) -> Duration {
        self.update_freshness(&self.metadata.image())[0]
    }

    /// The age of the backup. Until it is complete once, the age counts from the broker's start.
    pub(in crate::tier) fn backup_age(&self) -> Duration {
        let image = self.metadata.image();
        if let Some(claim) = image.tier.bucket().filter(|it| 0 < it.complete_ms) {
            return millis(self.cluster_clock().latest_ms(Instant::now()) - claim.complete_ms);
        }
        let now_ms = self.clock.now_ms();
        let late_ms = Completeness::of(&image, now_ms).late_ms.unwrap_or(now_ms);
        millis(now_ms - late_ms).max(self.update_freshness(&image)[1])
    }

    /// Fails with the cause, if the backup is late.
    fn check_backup(&self) -> Result<(), TierError> {
        let image = self.metadata.image();
        let age = self.backup_age();
        let interval = self.config.tier.interval;
        let is_owner = image.tier.phase() == Some(Phase::Owner);
        if !is_owner || age < PROBLEM_AGE_MIN.max(PROBLEM_INTERVALS * interval) {
            return Ok(());
        }
        let now_ms = self.cluster_clock().earliest_ms(Instant::now());
        let lagging = Completeness::of(&image, now_ms).lagging;
        if let Some(first) = lagging.first() {
            let message = format!("{} partition(s) hold it up. {first}", lagging.len());
            return Err(TierError::Refused(Reason::Behind(first.cause), message));
        }
        if Duration::from_millis(late_after_ms(interval.as_millis() as u64)) < age {
            let message = "the active controller has written no recent checkpoint".to_owned();
            return Err(TierError::Refused(Reason::Behind(Cause::Late), message));
        }
        Ok(())
    }
}

fn millis(ms: i64) -> Duration {
    Duration::from_millis(ms.max(0) as u64)
}
