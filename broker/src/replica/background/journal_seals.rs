//! Seals the journal once a second, while it takes entries.
//!
//! Recovery takes a bad last frame for a torn write, which was never acknowledged. The seal lets it
//! tell a frame that was synced and then corrupted.

use std::time::Duration;

use tokio::time::sleep;

use crate::replica::replicas::Replicas;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped.
pub(super) async fn run(replicas: &Replicas) {
    let mut activity = replicas.services.journal.activity();
    while activity.changed().await.is_ok() {
        sleep(INTERVAL).await;
        replicas.logs.context.journal.seal();
        replicas.services.sync_journal();
    }
}
