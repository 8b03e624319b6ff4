//! Checks the free space while the disk is nearly full, so that the broker resumes accepting
//! produce requests automatically.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::replica::replicas::Replicas;

/// The time between two checks.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// Checks until `shutdown`. Sleeps while there is enough space.
pub(super) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    let mut low = replicas.space().watch_low();
    let watching = async {
        // Never fails: the replicas have the sender.
        while low.wait_for(|low| *low).await.is_ok() {
            sleep(LOOK_INTERVAL).await;
            // The check fails only when the broker is stopping.
            let _ = replicas
                .blocking(|replicas| replicas.space().report())
                .await;
        }
    };
    tokio::select! {
        // Shutdown first.
        biased;
        () = shutdown.cancelled() => {}
        () = watching => {}
    }
}
