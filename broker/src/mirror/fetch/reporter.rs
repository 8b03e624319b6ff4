//! Sends the controller the state of a mirror's partitions that must survive a leader change, for
//! all partitions on this broker in one request:
//! - permanent failures, and offsets that have diverged from the source cluster or were skipped;
//! - a source leader epoch that has reached ours, which must stay higher;
//! - when a partition has caught up, and whether its compacted log is verified.

use std::time::Duration;

use odradek_metadata::{
    MetadataImage,
    mirror::{Change, OffsetRange},
};
use tokio::time::{sleep, timeout};

use super::{
    context::{Context, PartitionCopy, empty_at, is_first_copy, is_verified},
    problem::CopyFailure,
    state::CopyState,
};
use crate::replica::MirrorPosition;

/// Changes that arise within this time share a request.
const LINGER: Duration = Duration::from_millis(20);

/// The pause after a request without an answer.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A compacted partition reports that it has caught up this often within `delete.retention.ms`.
const NOTES_PER_RETENTION: u64 = 16;

/// Runs until it is dropped.
pub(super) async fn run(context: &Context) {
    let interval = context.local.config.mirror.sync_interval;
    loop {
        sleep(LINGER).await;
        if report(context).await {
            _ = timeout(interval, context.report.notified()).await;
        } else {
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Sends the pending changes. Returns false if the request must be retried.
async fn report(context: &Context) -> bool {
    let metadata = &context.local.metadata;
    let mut changes = Vec::new();
    let mut failed = Vec::new();
    let image = metadata.image();
    for copy in context.copies() {
        let Some(position) = copy.partition.mirror().mirror_position() else {
            continue;
        };
        let (topic_id, partition) = copy.key;
        let leader_epoch = position.epoch.0;
        let (failure, source_epoch) = {
            let state = copy.state.lock();
            (state.failure.clone(), state.source_epoch)
        };
        changes.extend(empty_change(&image, &copy));
        changes.extend(skip_change(&image, &copy, leader_epoch));
        changes.extend(divergence_change(&copy, failure.as_ref(), position));
        if let Some(failure) = failure {
            let cause = failure.to_string();
            changes.push(Change::Fail {
                topic_id,
                partition,
                leader_epoch,
                cause,
            });
            failed.push(copy);
        } else if let Some(source_epoch) = source_epoch.filter(|it| leader_epoch <= *it) {
            changes.push(Change::RaiseEpoch {
                topic_id,
                partition,
                source_epoch,
            });
        } else {
            changes.extend(progress_changes(context, &image, &copy, position));
        }
    }
    if changes.is_empty() {
        return true;
    }
    if let Err(error) = metadata.change_mirrors(changes).await {
        tracing::debug!(%error, "cannot report on mirrored partitions");
        return false;
    }
    for copy in failed {
        // The fetcher starts afresh if the report was stale, or the mirror is already resumed.
        *copy.state.lock() = CopyState::default();
    }
    true
}

/// The changes for a partition without a failure.
fn progress_changes(
    context: &Context,
    image: &MetadataImage,
    copy: &PartitionCopy,
    at: MirrorPosition,
) -> Vec<Change> {
    let (topic_id, partition) = copy.key;
    let leader_epoch = at.epoch.0;
    let mut changes = Vec::new();
    if copy.partition.config().cleanup_compact
        && let Some(time_ms) = caught_up_time_to_report(context, image, copy)
    {
        changes.push(Change::CaughtUp {
            topic_id,
            partition,
            leader_epoch,
            time_ms,
        });
    }
    let state = copy.state.lock();
    if is_first_copy(image, copy.key) && state.caught_up_at().is_some() {
        changes.push(Change::Complete {
            topic_id,
            partition,
            leader_epoch,
        });
    }
    if !is_verified(image, &copy.partition) {
        let verify = Change::Verify {
            topic_id,
            partition,
            leader_epoch,
        };
        changes.extend(state.is_verified(at.high_watermark).then_some(verify));
    } else if state.has_unverified_gap() {
        changes.push(Change::PassGap {
            topic_id,
            partition,
            leader_epoch,
        });
    }
    changes
}

/// Reports that a partition without records has caught up. Its log alone does not tell it from one
/// that has yet to start, so records that it misses later would go unnoticed.
fn empty_change(image: &MetadataImage, copy: &PartitionCopy) -> Option<Change> {
    let position = copy
        .partition
        .mirror()
        .mirror_position()
        .filter(|it| it.is_blank)?;
    let is_complete = copy.state.lock().source_end() == Some(position.end);
    (is_complete && empty_at(image, copy.key) < Some(position.end)).then_some(Change::Empty {
        topic_id: copy.key.0,
        partition: copy.key.1,
        leader_epoch: position.epoch.0,
        offset: position.end,
    })
}

/// Reports our offsets that the source has lost or replaced, for a forced promotion.
fn divergence_change(
    copy: &PartitionCopy,
    failure: Option<&CopyFailure>,
    at: MirrorPosition,
) -> Option<Change> {
    let &CopyFailure::Diverged(start) = failure? else {
        return None;
    };
    Some(Change::Diverge {
        topic_id: copy.key.0,
        partition: copy.key.1,
        leader_epoch: at.epoch.0,
        offsets: OffsetRange { start, end: at.end },
    })
}

/// Reports the offsets that were deleted in the source before they were copied, for the status.
fn skip_change(image: &MetadataImage, copy: &PartitionCopy, leader_epoch: i32) -> Option<Change> {
    let (topic_id, partition) = copy.key;
    let skipped = copy.state.lock().skipped.clone()?;
    let record = image.mirrors.partition(topic_id, partition);
    let noted_end = record.and_then(|it| Some(it.skipped.as_ref()?.end));
    (noted_end < Some(skipped.end)).then_some(Change::Skip {
        topic_id,
        partition,
        leader_epoch,
        offsets: OffsetRange {
            start: skipped.start,
            end: skipped.end,
        },
    })
}

/// When a compacted partition began or last caught up, if the time in the metadata is too old.
fn caught_up_time_to_report(
    context: &Context,
    image: &MetadataImage,
    copy: &PartitionCopy,
) -> Option<i64> {
    let now_ms = context.local.replicas.clock().now_for_expiry()?;
    let record = image.mirrors.partition(copy.key.0, copy.key.1);
    let noted_ms = record.map_or(0, |it| it.caught_up_ms);
    let period =
        Duration::from_millis(copy.partition.config().delete_retention_ms / NOTES_PER_RETENTION);
    let period_ms = period
        .max(context.local.config.mirror.sync_interval)
        .as_millis() as i64;
    let state = copy.state.lock();
    let Some(caught_up_at) = state.caught_up_at() else {
        let begins = noted_ms == 0 && state.source_end().is_some();
        return begins.then_some(now_ms);
    };
    let time_ms = now_ms - caught_up_at.elapsed().as_millis() as i64;
    (noted_ms == 0 || period_ms <= time_ms - noted_ms).then_some(time_ms)
}
