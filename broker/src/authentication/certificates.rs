//! Reads certificate files again when they change.
//!
//! **Invariant:** a file that cannot be used changes nothing: the old certificates stay in use.

use std::{fmt, fs, os::unix::fs::MetadataExt as _, path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use odradek_security::tls::{TlsError, TlsSettings};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::{diagnostics::error_chain::ErrorChain, disk::DiskPool};

/// The time between two checks of the files.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A file's inode, change time and length. They change whenever its content changes. `None` if the
/// file does not exist.
pub(crate) type FileState = Option<(u64, i64, i64, u64)>;

type Make<T> = Box<dyn Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync>;

/// A TLS configuration that is reloaded when its files change.
pub(crate) struct Renewed<T> {
    settings: TlsSettings,
    make: Make<T>,
    now: ArcSwap<T>,
    /// The state of the files when they were last read.
    files: Mutex<Vec<FileState>>,
}

impl<T> fmt::Debug for Renewed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Renewed")
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Renewed<T> {
    /// Reads the files. Blocks.
    pub(crate) fn open(
        settings: TlsSettings,
        make: impl Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        // Take the state before reading the files, so that a change in between is noticed later.
        let files = settings.files().map(state_of).collect();
        let now = make(&settings)?;
        Ok(Self {
            settings,
            make: Box::new(make),
            now: ArcSwap::from_pointee(now),
            files: Mutex::new(files),
        })
    }

    /// The newest configuration.
    pub(crate) fn now(&self) -> Arc<T> {
        self.now.load_full()
    }

    /// Checks the files until `stop`, and calls `renewed` with each new configuration. `what` names
    /// their purpose in the log.
    pub(crate) async fn follow(
        self: &Arc<Self>,
        what: &str,
        disk: &DiskPool,
        stop: &CancellationToken,
        renewed: impl Fn(&T) + Send,
    ) {
        let mut looks = tokio::time::interval(LOOK_INTERVAL);
        while stop.run_until_cancelled(looks.tick()).await.is_some() {
            let this = Arc::clone(self);
            let what = what.to_owned();
            match disk.run(move || this.renew(&what)).await {
                Ok(true) => renewed(&self.now()),
                Ok(false) => {}
                Err(_) => return,
            }
        }
    }

    /// Checks the files once, and returns whether there is a new configuration. Blocks.
    pub(crate) fn renew(&self, what: &str) -> bool {
        match self.look() {
            None => false,
            Some(Ok(())) => {
                tracing::info!("new connections get the new certificates {what}");
                true
            }
            Some(Err(error)) => {
                let error = ErrorChain(&error);
                tracing::warn!("the old certificate stays in use {what}: {error}");
                false
            }
        }
    }

    /// `None` if nothing has changed.
    fn look(&self) -> Option<Result<(), TlsError>> {
        let files: Vec<_> = self.settings.files().map(state_of).collect();
        let mut known = self.files.lock();
        if files == *known {
            return None;
        }
        *known = files;
        let made = (self.make)(&self.settings);
        Some(made.map(|made| self.now.store(Arc::new(made))))
    }
}

/// Blocks.
pub(crate) fn state_of(path: PathBuf) -> FileState {
    let file = fs::metadata(path).ok()?;
    Some((file.ino(), file.ctime(), file.ctime_nsec(), file.len()))
}
