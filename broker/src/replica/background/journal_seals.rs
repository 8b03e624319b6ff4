//! A background task that *seals* the [journal](odradek_storage::journal), the write-ahead log for
//! `flush.messages=1`, once a second while it gets appends. A seal records in the journal's header
//! how far the file is fsynced.
//!
//! Without it, recovery would take a bad checksum at the end of the journal for a torn write, which
//! was never acknowledged. With it, recovery detects data that was fsynced and later corrupted.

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
