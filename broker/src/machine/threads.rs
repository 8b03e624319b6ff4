//! Starts the broker's threads. In the simulation, tasks replace them.

use std::{io, thread};

use tokio::{runtime, sync::oneshot};

/// The source of threads.
#[derive(Debug, Clone)]
pub(crate) enum Threads {
    /// The operating system.
    System,
    /// No threads: a task of the current runtime replaces each of them. Blocking work takes the
    /// time that these delays return.
    #[cfg(feature = "simulation")]
    Tasks {
        /// For partitions.
        logs: odradek_quorum::simulation::Delays,
        /// For their writeback and their background flushes.
        flushes: odradek_quorum::simulation::Delays,
        /// For the metadata log.
        metadata: odradek_quorum::simulation::Delays,
    },
}

/// A thread that was started.
#[derive(Debug)]
pub(crate) struct Thread {
    name: &'static str,
    ended: oneshot::Receiver<()>,
}

impl Threads {
    /// Starts a thread that runs `life` to its end.
    pub(crate) fn start(
        &self,
        name: &'static str,
        life: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Thread> {
        let (end, ended) = oneshot::channel();
        let life = async move {
            life.await;
            // The receiver may be gone.
            let _ = end.send(());
        };
        match self {
            Self::System => {
                let runtime = runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()?;
                spawn(name.to_owned(), move || runtime.block_on(life))?;
            }
            #[cfg(feature = "simulation")]
            Self::Tasks { .. } => drop(odradek_quorum::simulation::spawn(life)),
        }
        Ok(Thread { name, ended })
    }

    /// Runs `life` on a thread of its own, and waits for its end. Any task may call this, also
    /// after the start of the broker.
    pub(crate) async fn run(
        &self,
        name: &'static str,
        life: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<()> {
        match self {
            Self::System => self.start(name, life)?.ended().await,
            #[cfg(feature = "simulation")]
            Self::Tasks { .. } => life.await,
        }
        Ok(())
    }
}

/// Starts a thread of the operating system.
pub(crate) fn spawn(
    name: String,
    work: impl FnOnce() + Send + 'static,
) -> io::Result<thread::JoinHandle<()>> {
    #[cfg(test)]
    let work = odradek_logged_errors::inherit(work);
    thread::Builder::new().name(name).spawn(work)
}

impl Thread {
    /// Waits until the thread has ended.
    pub(crate) async fn ended(self) {
        if self.ended.await.is_err() {
            tracing::error!("the thread {} panicked", self.name);
        }
    }
}
