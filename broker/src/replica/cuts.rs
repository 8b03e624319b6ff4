//! Prepares the checkpoint files for logs that are about to lose records.
//!
//! **Invariant:** the lower recovery point is in the checkpoint file before a log is truncated.
//! Otherwise a crash in between would look like the loss of synced records. A lower log start is
//! also written before the truncation. Otherwise a recovery would delete new records below the old
//! start. So is a lower high watermark, or the next start would take new records as committed.
//! The same is true of the offset below which the log is compacted.

use std::sync::Arc;

use odradek_replication::state::permits::{Cut, TruncationPermit};
use odradek_storage::checkpoint::Checkpoint;

use super::{partition::Partition, replicas::Replicas};

/// A log that will end at an offset.
pub(crate) type PlannedCut<'a> = (&'a Partition, &'a TruncationPermit, i64);

/// Announces the cuts, and writes each file at most once. After a failure the cuts are cancelled,
/// and the result is `false`.
pub(crate) async fn prepare_cuts(replicas: &Arc<Replicas>, cuts: &[PlannedCut<'_>]) -> bool {
    let (mut lowers_start, mut lowers_high_watermark) = (false, false);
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
    let (view, pool) = (partition.view().clone(), &replicas.services.pool);
    match pool.submit(move || view.end_after_truncation(offset)).await {
        Ok(Ok(end)) => end,
        Ok(Err(_)) | Err(_) => offset,
    }
}
