//! Runs blocking work on other threads, so that the thread that sends heartbeats never waits.
//!
//! The writer of the log, the state machine and the writer of snapshots each send one closure at a
//! time, and wait for it without blocking. The runtime starts the threads, and ends them when they
//! are idle.

#[cfg(any(test, feature = "simulation"))]
use std::{fmt, sync::Arc, time::Duration};

use thiserror::Error;

/// Runs closures that may block. Clones behave the same.
#[derive(Debug, Clone, Default)]
pub(crate) enum Blocking {
    /// Uses the runtime's threads for blocking work.
    #[default]
    Threads,
    /// Uses the calling task, after a delay in virtual time. The seed decides the order.
    #[cfg(any(test, feature = "simulation"))]
    Here(Delays),
}

/// The closure panicked. The values that it owned are lost.
#[derive(Debug, Clone, Copy, Error)]
#[error("a thread that worked for the metadata quorum panicked")]
pub(crate) struct Panicked;

impl Blocking {
    /// Runs `work`. It is completed even if the caller stops waiting.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Panicked> {
        match self {
            #[expect(
                clippy::disallowed_methods,
                reason = "the quorum has threads of its own"
            )]
            Self::Threads => tokio::task::spawn_blocking(work)
                .await
                .map_err(|_| Panicked),
            #[cfg(any(test, feature = "simulation"))]
            Self::Here(delays) => {
                tokio::time::sleep(delays.next()).await;
                Ok(work())
            }
        }
    }

    /// Writes a log line without waiting for it. Standard error may be a file on a busy disk.
    pub(crate) fn log(&self, line: impl FnOnce() + Send + 'static) {
        match self {
            #[expect(
                clippy::disallowed_methods,
                reason = "the quorum has threads of its own"
            )]
            Self::Threads => drop(tokio::task::spawn_blocking(line)),
            #[cfg(any(test, feature = "simulation"))]
            Self::Here(_) => line(),
        }
    }
}

/// The delays of blocking work in the simulation. Clones share the source.
#[cfg(any(test, feature = "simulation"))]
#[derive(Clone)]
#[allow(unreachable_pub, reason = "only the simulation exports it")]
pub struct Delays(Arc<dyn Fn() -> Duration + Send + Sync>);

#[cfg(any(test, feature = "simulation"))]
#[allow(unreachable_pub, reason = "only the simulation exports it")]
impl Delays {
    /// `next` returns the next delay.
    pub fn new(next: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self(Arc::new(next))
    }

    /// The next delay.
    pub fn next(&self) -> Duration {
        (self.0)()
    }
}

#[cfg(any(test, feature = "simulation"))]
impl fmt::Debug for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delays").finish_non_exhaustive()
    }
}
