//! Drives the restore of a topic on the leaders of its new partitions, and reports each stage to
//! the controller. A partition's [`Origin`] in the metadata has its source and its stage.
//!
//! A leader first copies the source's objects, within the bucket. `catch_up` then downloads these
//! copies into its log. The partition is done when the ISR has the records.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use odradek_metadata::{MetadataImage, origin::Origin};
use odradek_protocol::messages::alter_tier::RestoreReport;
use odradek_tier::{
    bucket::folder_of, formats::ending, names::CheckpointName, plan::change::Proposal,
    restore_points,
};
use tokio::time::sleep;

use super::{change, report_loss, segments, tails};
use crate::tier::{Tier, led::Led, problems::TierError};

/// The memory that the copy of one partition needs.
const PARTITION_BYTES: usize = 32 << 20;

pub(super) async fn run(tier: &Tier) {
    loop {
        let is_needed = tier
            .metadata
            .image()
            .tier
            .pointers()
            .any(|it| it.is_restoring());
        if !is_needed || !round(tier).await {
            sleep(tier.tick()).await;
        }
    }
}

/// Takes one step for each partition. Returns whether a copy has advanced.
async fn round(tier: &Tier) -> bool {
    let mut copying = BTreeMap::<_, Vec<_>>::new();
    let mut changes = Vec::new();
    let all_led = tier.all_led();
    for led in &all_led {
        match led.pointer.origin.as_ref().filter(|it| !it.is_done) {
            Some(origin) if origin.is_copied => changes.extend(after_copy(tier, led, origin)),
            Some(origin) => {
                let generation = origin.generation;
                let sequence = origin.checkpoint;
                let point = CheckpointName {
                    generation,
                    sequence,
                };
                copying.entry(point).or_default().push((led, origin));
            }
            None => {}
        }
    }
    // The next round repeats a report that fails.
    let _ = tier.commit_changes(&changes).await;
    let mut has_advanced = false;
    for (point, partitions) in copying {
        let image = async { Ok(tier.bucket()?.checkpoint(point).await?.1) }.await;
        let steps = partitions
            .into_iter()
            .map(|(led, it)| step(tier, led, it, &image));
        let steps = stream::iter(steps.collect::<Vec<_>>());
        let steps = steps.buffer_unordered(tier.transfers_max(PARTITION_BYTES));
        has_advanced |= steps.collect::<Vec<_>>().await.contains(&true);
    }
    has_advanced
}

/// The report for a partition whose objects are copied; `None` if nothing has changed.
fn after_copy(tier: &Tier, led: &Led, origin: &Origin) -> Option<Proposal> {
    let problem = tier.problems.first().filter(|_| led.is_catching_up);
    let report = RestoreReport {
        is_done: !led.is_catching_up && led.partition.tier().in_sync_replicas_have(origin.end),
        problem: problem.map_or_default(|it| it.message),
        ..Default::default()
    };
    is_changed(&report, origin).then(|| change(led, report))
}

/// Whether the controller needs `report`. The text of a store's error may differ in each attempt,
/// so only the first one is reported.
fn is_changed(report: &RestoreReport, origin: &Origin) -> bool {
    report.is_copied || report.is_done || report.problem.is_empty() != origin.problem.is_empty()
}

/// Copies a part of a partition, and reports the result. Returns whether both have succeeded.
async fn step(
    tier: &Tier,
    led: &Led,
    origin: &Origin,
    image: &Result<MetadataImage, TierError>,
) -> bool {
    let copy = async { copy(tier, led, origin, image.as_ref().map_err(TierError::clone)?).await };
    let copied = Box::pin(copy).await;
    let problem = match &copied {
        Ok(_) => None,
        // A broker that may not write gets this error too.
        Err(TierError::Outdated) => tier.problems.first().map(|it| it.message),
        Err(error) => Some(error.to_string()),
    };
    let report = RestoreReport {
        is_copied: matches!(copied, Ok(true)),
        problem: problem.unwrap_or_default(),
        ..Default::default()
    };
    if !is_changed(&report, origin) {
        return copied.is_ok();
    }
    let reported = tier.commit_changes(&[change(led, report)]).await;
    tier.catch_up_wanted.notify_one();
    copied.is_ok() && reported.is_ok()
}

/// Copies the next segment objects, or else all remaining records. Returns whether the copy is
/// complete. `last` is the metadata of the origin's restore point.
async fn copy(
    tier: &Tier,
    led: &Led,
    origin: &Origin,
    last: &MetadataImage,
) -> Result<bool, TierError> {
    let bucket = tier.bucket()?;
    let source_in = |image: &MetadataImage| {
        image
            .tier
            .pointer_or_new(origin.topic_id, led.pointer.partition)
    };
    let mut from = led.pointer.backup_end();
    let mut last = last.clone();
    let mut earlier = Vec::new();
    if source_in(&last).backup_end() < origin.end || !ending::can_continue(&last, origin.topic_id) {
        last = ending::continued(
            &last,
            origin.topic_id,
            &bucket.endings(origin.topic_id, origin.generation).await?,
        )
        .0;
    }
    let source = source_in(&last);
    if from < source.start {
        earlier.extend(bucket.checkpoints().await?.into_iter().map(|it| it.0));
        let range = origin.first_checkpoint..=origin.checkpoint;
        earlier.retain(|it| it.generation == origin.generation && range.contains(&it.sequence));
    }
    loop {
        earlier.retain(|_| from < source.start);
        let point = restore_points::continuing(bucket, &earlier, folder_of(&source), from).await?;
        let image = point.as_ref().map_or(&last, |it| &it.image);
        let source = source_in(image);
        if from == led.pointer.end && segments::copy_next(tier, led, &source).await? {
            return Ok(false);
        }
        tails::copy(tier, led, image, &source, from).await?;
        if point.is_none() {
            // The restore has promised more than the bucket has now.
            report_loss(tier, led, source.backup_end()..origin.end).await?;
            return Ok(true);
        }
        from = source.backup_end();
    }
}
