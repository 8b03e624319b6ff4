//! Writes the file `synced-acks` of logs that have become synced: after an upgrade, after a change
//! of `write.caching`, or when their replica has joined the ISR.
//!
//! Each costs a few syncs, and there may be thousands. So they take turns, and leave the disk to
//! the producers. A log that gets records does not wait for its turn.

use std::sync::Arc;

use crate::{disk::Work, replica::replicas::Replicas};

/// Runs until it is dropped.
pub(super) async fn run(replicas: &Arc<Replicas>) {
    let services = &replicas.services;
    loop {
        services.to_mark.has_work().await;
        for partition in services.to_mark.take() {
            let mark = move || partition.mark_synced();
            // Fails only when the broker is stopping.
            let _ = services.pool.submit_as(Work::Flush, mark).await;
        }
    }
}
