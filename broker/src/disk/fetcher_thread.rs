//! A thread whose tasks both use the network and block on the disk.
//!
//! A follower fetches again only after it has written the last response. So it gains nothing if
//! another thread writes, and it would pay two context switches for each response.
//!
//! **Invariant:** only tasks that copy partitions run here. A hanging disk stops them anyway.

use std::{io, thread::JoinHandle};

use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;

use super::job_queue::{JobLost, catch_panic};
use crate::machine::threads::{self, Threads};

/// See the module's documentation. Clones refer to the same thread.
#[derive(Debug, Clone)]
pub(crate) struct FetcherThread {
    runtime: Handle,
    source: Threads,
}

impl FetcherThread {
    /// Starts a thread that runs tasks until `stop`. The simulation has no thread to join.
    pub(super) fn start(
        name: String,
        source: Threads,
        stop: CancellationToken,
    ) -> io::Result<(Self, Option<JoinHandle<()>>)> {
        let (runtime, thread) = match source {
            Threads::System => {
                // The thread builds its runtime itself, because a task must never drop a runtime.
                let (built, handle) = std::sync::mpsc::sync_channel(1);
                let thread = threads::spawn(name, move || {
                    match Builder::new_current_thread().enable_all().build() {
                        Ok(runtime) => {
                            let _ = built.send(Ok(runtime.handle().clone()));
                            runtime.block_on(stop.cancelled());
                            // A lookup of a name may still run, and must not delay the stop.
                            runtime.shutdown_background();
                        }
                        Err(error) => _ = built.send(Err(error)),
                    }
                })?;
                (handle.recv().map_err(io::Error::other)??, Some(thread))
            }
            #[cfg(feature = "simulation")]
            Threads::Tasks { .. } => (Handle::current(), None),
        };
        Ok((Self { runtime, source }, thread))
    }

    /// The runtime for the tasks of this thread.
    pub(crate) const fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Runs a blocking job in place. Only a task of [`runtime`](Self::runtime) may call this.
    #[allow(clippy::unused_async, reason = "only the simulation waits")]
    pub(crate) async fn run<T>(&self, job: impl FnOnce() -> T) -> Result<T, JobLost> {
        debug_assert_eq!(Handle::current().id(), self.runtime.id());
        match &self.source {
            Threads::System => {}
            #[cfg(feature = "simulation")]
            Threads::Tasks { logs, .. } => tokio::time::sleep(logs.next()).await,
        }
        catch_panic(job)
    }
}
