//! Stores the newest snapshot, in memory and on the disk.
//!
//! Invariant: the snapshot that [`Snapshots::newest`] returns is on the disk. The log may be purged
//! up to its last entry.

use std::{path::PathBuf, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};

use crate::{
    blocking::{Blocking, Panicked},
    error::LogError,
    snapshot::{self, Snapshot},
    writer::Write,
};
use odradek_disk::Disk;

/// The snapshots of one voter. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Snapshots {
    newest: Arc<Mutex<Option<Snapshot>>>,
    /// Notified when this voter has taken a snapshot itself.
    taken: Arc<Notify>,
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    writes: mpsc::Sender<Write>,
    blocking: Blocking,
}

/// Why a snapshot was not saved.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum SaveError {
    #[error(transparent)]
    Log(#[from] Arc<LogError>),
    #[error(transparent)]
    Panicked(#[from] Panicked),
    #[error("the metadata log is closed")]
    Closed,
}

impl Snapshots {
    /// `newest` is the snapshot that was found on the disk.
    pub(crate) fn new(
        newest: Option<Snapshot>,
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        writes: mpsc::Sender<Write>,
        blocking: Blocking,
    ) -> Self {
        Self {
            newest: Arc::new(Mutex::new(newest)),
            taken: Arc::default(),
            disk,
            directory,
            writes,
            blocking,
        }
    }

    /// The newest snapshot; its bytes are shared.
    pub(crate) fn newest(&self) -> Option<Snapshot> {
        self.newest.lock().clone()
    }

    /// Waits until this voter has taken a snapshot by itself. Cancellation safe.
    pub(crate) async fn taken(&self) {
        self.taken.notified().await;
    }

    /// Wakes the caller of [`Self::taken`].
    pub(crate) fn notify_taken(&self) {
        self.taken.notify_one();
    }

    /// Writes a snapshot; durable on return. The log goes on meanwhile.
    pub(crate) async fn save(&self, snapshot: Snapshot) -> Result<(), SaveError> {
        let disk = Arc::clone(&self.disk);
        let directory = self.directory.clone();
        let prepare = move || {
            let prepared = snapshot::prepare(&*disk, &directory, &snapshot);
            prepared.map(|prepared| (prepared, snapshot))
        };
        let (prepared, snapshot) = self.blocking.run(prepare).await?.map_err(Arc::new)?;
        let (published, outcome) = oneshot::channel();
        let done = Box::new(move |result| {
            // The caller may be gone. The snapshot is still valid.
            let _ = published.send(result);
        });
        let sent = self.writes.send(Write::Snapshot { prepared, done }).await;
        sent.map_err(|_| SaveError::Closed)?;
        outcome.await.map_err(|_| SaveError::Closed)??;
        let mut newest = self.newest.lock();
        if newest
            .as_ref()
            .is_none_or(|newest| newest.meta.last < snapshot.meta.last)
        {
            *newest = Some(snapshot);
        }
        Ok(())
    }
}
