//! Prepares the checkpoint files for logs that are about to lose records.
//!
//! **Invariant:** the lower recovery point is in the checkpoint file before a log is truncated.
//! Otherwise a crash in between would look like the loss of synced records. A lower log start is
//! also written before the truncation. Otherwise a recovery would delete new records below the old
//! start. So is a lower high watermark, or the next start would take new records as committed.
//! The same is true of the offset below which the log is compacted.

use std::sync::Arc;

use odradek_replication::{
    mirrored::MirrorPosition,
    state::permits::{Cut, TruncationPermit},
};
use odradek_storage::{checkpoint::Checkpoint, error::LogError};

use super::{
    partition::{Partition, following::FollowError, mirroring::MirrorError},
    replicas::Replicas,
};

/// A log that will end at an offset.
pub(crate) type PlannedCut<'a> = (&'a Partition, &'a TruncationPermit, i64);

/// Announces the cuts, and writes each file at most once. After a failure the cuts are cancelled,
/// and the result is `false`.
pub(crate) async fn prepare_cuts(replicas: &Arc<Replicas>, cuts: &[PlannedCut<'_>]) -> bool {
    let mut lowers_start = false;
    let mut lowers_high_watermark = false;
    let mut lowers_cleaned = false;
    for &(partition, permit, end) in cuts {
        partition.update(|it| it.announce_truncation(permit, end));
        lowers_start |= end < partition.local_start().0;
        lowers_high_watermark |= end < partition.high_watermark();
        lowers_cleaned |= end < partition.cleaning().cleaned_to();
    }
    let is_written = replicas.checkpoint(Checkpoint::RecoveryPoint).await
        && (!lowers_start || replicas.checkpoint(Checkpoint::LogStart).await)
        && (!lowers_high_watermark || replicas.checkpoint(Checkpoint::HighWatermark).await)
        && (!lowers_cleaned || replicas.checkpoint(Checkpoint::Cleaned).await);
    if !is_written {
        for (partition, permit, _) in cuts {
            partition.update(|it| it.cancel_truncation(permit));
        }
    }
    is_written
}

/// Prepares a compacted log for older records from `offset` on. Returns whether that is durable.
pub(crate) async fn compact_again_from(
    replicas: &Arc<Replicas>,
    partition: &Partition,
    offset: i64,
) -> bool {
    partition.cleaning().begin_again_at(offset);
    replicas.checkpoint(Checkpoint::Cleaned).await
}

/// The lowest end of the log during `cut`. If the log cannot be read, the truncation itself reports
/// that.
pub(crate) async fn end_after_truncation(
    replicas: &Replicas,
    partition: &Partition,
    cut: Cut,
) -> i64 {
    let Cut::From(offset) = cut else {
        // A crash may leave any prefix of the old log.
        return cut.offset().min(partition.local_start().0);
    };
    let view = partition.view().clone();
    let pool = &replicas.services.pool;
    match pool.submit(move || view.end_after_truncation(offset)).await {
        Ok(Ok(end)) => end,
        Ok(Err(_)) | Err(_) => offset,
    }
}

/// Makes the log of a mirror's leader blank, so that it can continue at `log_start`, the start of
/// its source. Its open transactions go too, because their markers may be deleted. Its remote
/// segments in the bucket must expire first, so this fails with `BehindStart` until the next
/// retention check.
pub(crate) async fn empty_mirror(
    replicas: &Arc<Replicas>,
    partition: &Arc<Partition>,
    at: MirrorPosition,
    log_start: i64,
) -> Result<(), MirrorError> {
    let permit = partition.state(|it| {
        let is_current = it.mirrors_in(at.epoch) && partition.view().log_end_offset() == at.end;
        is_current.then(|| it.permit_emptying(at.epoch, log_start))
    });
    let behind = MirrorError::BehindStart {
        end: at.end,
        log_start,
    };
    let Some(permit) = permit.ok_or(MirrorError::Outdated)? else {
        partition.update(|it| it.note_source_start(log_start));
        return Err(behind);
    };
    let end = end_after_truncation(replicas, partition, permit.cut()).await;
    if !prepare_cuts(replicas, &[(partition, &permit, end)]).await {
        return Err(FollowError::from(LogError::Offline).into());
    }
    let partition = Arc::clone(partition);
    let pool = &replicas.services.pool;
    let emptied = pool.upkeep(move || partition.truncate(permit, None)).await;
    emptied.map_err(|_| MirrorError::Outdated)??;
    Ok(())
}
