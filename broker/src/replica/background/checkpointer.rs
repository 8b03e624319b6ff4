//! Writes the checkpoint files at their intervals, however long flushes take.
//!
//! An interval begins with an append, so an idle broker has no timer here.

use std::{sync::Arc, time::Duration};

use odradek_storage::checkpoint::Checkpoint;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::replica::{partition::wakeups::Wake, replicas::Replicas};

/// The shortest time between two writes of the recovery points. Rounds of flushes can be far more
/// frequent, and the file lists every partition.
const RECOVERY_POINT_PAUSE: Duration = Duration::from_millis(250);

/// Writes checkpoints until `shutdown`. The manager writes all files when it stops.
pub(super) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    let wakeups = &replicas.services.wakeups;
    let config = &replicas.config.storage;
    let at_interval = |checkpoint, reason, interval| async move {
        let due = || async move {
            wakeups.wait_for(reason).await;
            sleep(interval).await;
        };
        while shutdown.run_until_cancelled(due()).await.is_some() {
            wakeups.listen_again();
            replicas.checkpoint(checkpoint).await;
        }
    };
    let high_watermarks = at_interval(
        Checkpoint::HighWatermark,
        Wake::HighWatermarks,
        config.high_watermark_checkpoint_interval,
    );
    let log_starts = at_interval(
        Checkpoint::LogStart,
        Wake::LogStarts,
        config.log_start_checkpoint_interval,
    );
    let recovery_points = async {
        let flushed = || wakeups.wait_for(Wake::RecoveryPoints);
        while shutdown.run_until_cancelled(flushed()).await.is_some() {
            replicas.checkpoint(Checkpoint::RecoveryPoint).await;
            let pause = sleep(RECOVERY_POINT_PAUSE.min(config.flush_interval));
            shutdown.run_until_cancelled(pause).await;
        }
    };
    tokio::join!(high_watermarks, log_starts, recovery_points);
}
