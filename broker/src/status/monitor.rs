//! The thread `monitor`, and the queues that its watchdog samples.
//!
//! The thread uses no runtime, so it also runs when all others are stuck.

use std::{
    io, mem,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread::JoinHandle,
    time::Instant,
};

use tokio::runtime::Handle;

use super::Observed;
use crate::{
    api::context::Services,
    machine::threads,
    network::Network,
    telemetry::{
        health::{Readiness, Stage},
        stall::{QueueSample, SAMPLE_INTERVAL},
        watchdog::StallCause,
        watchdog::Watchdog,
    },
};

const DISK_THREADS: StallCause = StallCause {
    reason: "DiskThreadsBlocked",
    message: "no disk thread finishes its job. Check the volume's latency and IOPS limit, and the \
              kernel log",
};

const STALE_METADATA: StallCause = StallCause {
    reason: "MetadataStale",
    message: "this broker is fenced and gets no metadata, so it refuses clients. Check the network \
              between it and the controllers, in both directions, and the disk of a controller",
};

const PRODUCE: StallCause = StallCause {
    reason: "ProduceStalled",
    message: "produce requests wait, and none succeeds. Start the brokers that are down. If all \
              run, check the disks of this broker and its followers, and the network",
};

const REQUEST_MEMORY: StallCause = StallCause {
    reason: "RequestMemoryExhausted",
    message: "produce requests wait for memory, and none gets any. Look for slow producers with \
              large requests, or raise queued.max.request.bytes",
};

const OTHER_MEMORY: StallCause = StallCause {
    reason: "MemoryBudgetExhausted",
    message: "fetches, responses or other brokers wait for memory, and none gets any. Look for \
              clients that do not read, or raise the memory limit",
};

/// The watchdog of a broker. A queue comes before the queues that its stall would hold up, so that
/// the first stall of a report is the most likely cause.
pub(crate) fn watchdog(
    services: &Arc<Services>,
    network: &Arc<Network>,
    readiness: &Arc<Readiness>,
    runtime: &Handle,
) -> Arc<Watchdog> {
    let timeout = services.config.monitoring.stall_timeout;
    let mut watchdog = Watchdog::new(timeout, runtime.clone());
    let disk = Arc::clone(&services.disk);
    let readiness = Arc::clone(readiness);
    watchdog.watch(DISK_THREADS, move || match readiness.stage() {
        Stage::Ready => {
            // Appends may go on while all reads hang.
            let reads = Some(disk.requests()).filter(|(waiting, _)| 0 < *waiting);
            let (waiting, served) = reads.unwrap_or_else(|| (disk.queued(), disk.started()));
            let waiting = waiting as u64;
            QueueSample { waiting, served }
        }
        // The recovery of one log may take minutes, and no request waits for it.
        Stage::Starting(_) | Stage::Stopping => QueueSample::default(),
    });
    let staleness = Arc::clone(&services.staleness);
    watchdog.watch(STALE_METADATA, move || QueueSample {
        waiting: staleness.is_stale().into(),
        served: 0,
    });
    watchdog.watch(PRODUCE, produces(Arc::clone(services)));
    let of_produces = Arc::clone(network);
    watchdog.watch(REQUEST_MEMORY, move || of_produces.produce_queue());
    watchdog.watch(OTHER_MEMORY, Arc::clone(network).other_queues());
    Arc::new(watchdog)
}

/// Requests that have failed since the previous sample count as waiting, so that timeouts and
/// retries do not end a stall.
fn produces(services: Arc<Services>) -> impl FnMut() -> QueueSample + Send {
    let mut previous = (0, 0);
    move || {
        let produces = &services.metrics.produces;
        let served = produces.succeeded.get();
        let (ended, served_before) = mem::replace(&mut previous, (produces.ended.get(), served));
        let mut waiting = produces.started.get().saturating_sub(ended);
        // A request also stays in flight while its client reads no responses. Only the partitions
        // know whether the broker is the one that is late.
        if 0 < waiting && served == served_before {
            let partitions = services.replicas.online();
            if !partitions.iter().any(|it| it.has_unfinished_writes()) {
                waiting = 0;
            }
        }
        QueueSample { waiting, served }
    }
}

/// The running thread. Dropping this value stops it.
#[derive(Debug)]
pub(crate) struct Monitor(Option<(mpsc::SyncSender<()>, JoinHandle<()>)>);

impl Monitor {
    pub(crate) fn start(observed: &Observed) -> io::Result<Self> {
        let watchdog = Arc::clone(&observed.watchdog);
        let services = Arc::clone(&observed.services);
        let earlier_totals = Arc::clone(&observed.earlier_totals);
        let interval = SAMPLE_INTERVAL.min(observed.services.config.monitoring.stall_timeout / 4);
        let (stop, stopped) = mpsc::sync_channel(0);
        let thread = threads::spawn("monitor".to_owned(), move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                let now = Instant::now();
                watchdog.check(now);
                if services.metrics.topics.advance(now.into()) {
                    earlier_totals.advance(&services);
                }
                services.metrics.clients.advance(now.into());
            }
        })?;
        Ok(Self(Some((stop, thread))))
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // The panic hook has reported a panic of the thread.
            let _ = thread.join();
        }
    }
}
