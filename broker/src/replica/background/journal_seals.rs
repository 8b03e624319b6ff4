//! A background task that *seals* the [journal](odradek_storage::journal), the shared write-ahead
//! log, once a second while it gets appends. A seal records in the journal's header how far the
//! file is fsynced.
//!
//! Without it, recovery would take a bad checksum at the end of the journal for a torn write, which
//! was never acknowledged. With it, recovery detects data that was fsynced and later corrupted.
//!
//! The task also notices a journal that somebody has deleted or replaced.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use crate::{diagnostics::error_chain::ErrorChain, replica::replicas::Replicas};

const INTERVAL: Duration = Duration::from_secs(1);

/// A journal without appends may still have the only synced copy of records.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub(super) async fn run(replicas: &Arc<Replicas>) {
    let mut activity = replicas.services.syncs.activity();
    let mut has_warned = false;
    loop {
        let is_active = timeout(IDLE_INTERVAL, activity.changed()).await.is_ok();
        if is_active {
            sleep(INTERVAL).await;
        }
        // A seal would give a file that was overwritten in place a valid header, so this is first.
        let checked = replicas.blocking(|it| it.logs.context.journal.check_file());
        let error = checked.await.and_then(Result::err);
        if let Some(error) = error.as_ref().filter(|_| !has_warned) {
            tracing::warn!(error = %ErrorChain(error), "cannot check the journal");
        }
        has_warned = error.is_some();
        if is_active {
            replicas.logs.context.journal.seal();
            replicas.services.start_syncs();
        }
    }
}
