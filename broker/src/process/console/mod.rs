//! Runs the web console of `crates/console`, and gives it the data that Kafka's protocol lacks.
//!
//! - [`supervisor`]: starts the console, and follows its listener and its certificates.
//! - [`backend`]: this broker as the console sees it.
//! - [`documents`]: the documents of this broker and of the others.
//! - [`samples`]: the load of the last 15 minutes, for the charts.
//!
//! A broker without a console still answers the consoles of the other brokers.
//!
//! **Invariant:** documents and samples are made on the threads of the console, where no client
//! waits. Only requests to other brokers run on the network threads.

mod backend;
mod documents;
mod samples;
mod supervisor;

use std::{io, sync::Arc, thread};

use tokio::{
    runtime::Handle,
    sync::{mpsc, watch},
};
use tokio_util::sync::CancellationToken;

use self::{documents::Documents, supervisor::Supervisor};
use super::{client_ports::Entrance, preflight::ConsolePort};
use crate::status::Observed;

/// Each other broker sends one request at a time. Further requests wait in their connections.
const WAITING_ORDERS_MAX: usize = 16;

/// The thread `console-upkeep`, which owns the console. Dropping this value stops both.
#[derive(Debug)]
pub(crate) struct ConsoleService {
    stop: CancellationToken,
    thread: Option<thread::JoinHandle<()>>,
}

impl ConsoleService {
    /// A console that cannot start is logged, and is no error. The thread uses the timers of
    /// `runtime`, so that runtime must live longer.
    pub(crate) fn start(
        port: Option<ConsolePort>,
        observed: Arc<Observed>,
        entrances: watch::Receiver<Vec<Entrance>>,
        runtime: &Handle,
    ) -> io::Result<Self> {
        let (orders, waiting) = mpsc::channel(WAITING_ORDERS_MAX);
        observed.services.documents.get_or_init(|| orders);
        let documents = Arc::new(Documents::new(observed, runtime.clone()));
        let supervisor = port.and_then(|port| Supervisor::start(port, &documents, entrances));
        let supervising = async {
            if let Some(supervisor) = supervisor {
                supervisor.run().await;
            }
        };
        let stop = CancellationToken::new();
        let runtime = runtime.clone();
        let work = stop.clone().run_until_cancelled_owned(async move {
            let sampling = documents
                .samples
                .collect(documents.services(), &documents.runtime);
            tokio::join!(supervising, sampling, documents.answer_others(waiting));
        });
        let thread = thread::Builder::new().name("console-upkeep".to_owned());
        let thread = Some(thread.spawn(move || {
            runtime.block_on(work);
        })?);
        Ok(Self { stop, thread })
    }
}

impl Drop for ConsoleService {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            // The panic hook has reported a panic of the thread.
            let _ = thread.join();
        }
    }
}
