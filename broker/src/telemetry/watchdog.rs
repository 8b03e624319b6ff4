//! Samples the queues that requests pass, and reports those that have [stalled](super::stall).
//!
//! **Invariant:** only blocked network threads make a broker not alive. Busy threads and other
//! stalls do not, because a restart would move the load to the other brokers.
//! **Invariant:** a queue whose sample blocks delays neither `/livez` nor the reports.

use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::{Duration, Instant},
};

use odradek_admin_api::broker::Stall;
use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use tokio::{runtime::Handle, task::JoinHandle};

use super::stall::{QueueSample, StallDetector};

/// The broker is not alive if its network threads are blocked for this long.
const BLOCKED_MAX: Duration = Duration::from_secs(10);

/// The meaning of a stall of one queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StallCause {
    /// One word, for a label and for a Kubernetes condition.
    pub(crate) reason: &'static str,
    /// The cause and the remedy.
    pub(crate) message: &'static str,
}

const NETWORK_THREADS: StallCause = StallCause {
    reason: "NetworkThreadsBlocked",
    message: "all network threads are blocked. Check the disk and the CPU, and restart the broker",
};

/// See the module's documentation.
pub(crate) struct Watchdog {
    /// `request.stall.timeout.ms`.
    timeout: Duration,
    network: Queue,
    others: Vec<Queue>,
}

struct Queue {
    cause: StallCause,
    sample: Mutex<Box<dyn FnMut() -> QueueSample + Send>>,
    detector: Mutex<StallDetector>,
    is_logged: AtomicBool,
}

impl Queue {
    fn new(cause: StallCause, sample: impl FnMut() -> QueueSample + Send + 'static) -> Self {
        Self {
            cause,
            sample: Mutex::new(Box::new(sample)),
            detector: Mutex::default(),
            is_logged: AtomicBool::new(false),
        }
    }

    fn observe(&self, now: Instant) {
        let sample = (self.sample.lock())();
        self.detector.lock().observe(sample, now);
    }

    fn stall(&self, timeout: Duration) -> Option<Stall> {
        let duration = self.detector.lock().stalled_for();
        (timeout <= duration).then(|| Stall {
            reason: self.cause.reason.to_owned(),
            message: self.cause.message.to_owned(),
            duration_ms: duration.as_millis() as u64,
        })
    }
}

impl Watchdog {
    /// Watches the threads of `network`. Use the watchdog only from other threads.
    pub(crate) fn new(timeout: Duration, network: Handle) -> Self {
        Self {
            timeout,
            network: Queue::new(NETWORK_THREADS, tasks_of(network)),
            others: Vec::new(),
        }
    }

    /// Watches one more queue.
    pub(crate) fn watch(
        &mut self,
        cause: StallCause,
        sample: impl FnMut() -> QueueSample + Send + 'static,
    ) {
        self.others.push(Queue::new(cause, sample));
    }

    /// Samples all queues, and logs the stalls that have begun or ended.
    pub(crate) fn check(&self, now: Instant) {
        for queue in self.queues() {
            queue.observe(now);
            let StallCause { reason, message } = queue.cause;
            let is_stalled = queue.stall(self.timeout).is_some();
            match (queue.is_logged.swap(is_stalled, Relaxed), is_stalled) {
                (false, true) => tracing::warn!(reason, "requests are stalled: {message}"),
                (true, false) => tracing::info!(reason, "the stall of requests has ended"),
                _ => {}
            }
        }
    }

    /// The reason for a restart, if there is one. It takes its own sample, because
    /// [`check`](Self::check) may be blocked by the same fault.
    pub(crate) fn fatal_stall(&self, now: Instant) -> Option<Stall> {
        self.network.observe(now);
        self.network.stall(BLOCKED_MAX)
    }

    /// The current stalls, in the order in which their queues were added.
    pub(crate) fn stalls(&self) -> Vec<Stall> {
        let stalls = self.queues().filter_map(|it| it.stall(self.timeout));
        stalls.collect()
    }

    fn queues(&self) -> impl Iterator<Item = &Queue> {
        [&self.network].into_iter().chain(&self.others)
    }
}

/// A runtime as a queue. Its threads publish their busy time between tasks, so that time stands
/// still only if they are idle or blocked. An empty task tells these two cases apart.
fn tasks_of(runtime: Handle) -> impl FnMut() -> QueueSample + Send {
    let mut probe = None::<JoinHandle<()>>;
    let mut probes = 0_u64;
    move || {
        // A runtime that has shut down cancels the task, which counts as finished.
        if probe.as_ref().is_none_or(JoinHandle::is_finished) {
            probe = Some(runtime.spawn(async {}));
            probes += 1;
        }
        let metrics = runtime.metrics();
        let busy = (0..metrics.num_workers()).map(|it| metrics.worker_total_busy_duration(it));
        QueueSample {
            waiting: 1,
            served: probes + busy.sum::<Duration>().as_micros() as u64,
        }
    }
}

impl Collector for Watchdog {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut family = encoder.encode_descriptor(
            "odradek_requests_stalled",
            "1 if requests wait, and none has made progress for request.stall.timeout.ms",
            None,
            MetricType::Gauge,
        )?;
        self.queues().try_for_each(|queue| {
            let labels = [("reason", queue.cause.reason)];
            let value = u64::from(queue.stall(self.timeout).is_some());
            ConstGauge::new(value).encode(family.encode_family(&labels)?)
        })
    }
}

impl fmt::Debug for Watchdog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watchdog").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::{Arc, mpsc};

    use tokio::runtime::{Builder, Runtime};

    use super::*;
    use crate::telemetry::stall::SAMPLE_INTERVAL;

    fn watched() -> (Runtime, Watchdog, impl Iterator<Item = Instant>) {
        let runtime = Builder::new_multi_thread().worker_threads(1).build();
        let runtime = runtime.unwrap();
        let began = Instant::now();
        let watchdog = Watchdog::new(BLOCKED_MAX, runtime.handle().clone());
        let times = (0..10).map(move |step| began + step * SAMPLE_INTERVAL);
        (runtime, watchdog, times)
    }

    #[test]
    fn a_blocked_runtime_is_fatal_until_it_runs_again() {
        let (runtime, watchdog, times) = watched();
        let (unblock, blocked) = mpsc::channel::<()>();
        let (started, running) = mpsc::channel();
        runtime.spawn(async move {
            started.send(()).unwrap();
            let _ = blocked.recv();
        });
        running.recv().unwrap();
        assert_eq!(times.filter_map(|it| watchdog.fatal_stall(it)).count(), 5);
        assert_eq!(watchdog.stalls()[0].reason, NETWORK_THREADS.reason);
        drop(unblock);
        runtime.block_on(runtime.spawn(async {})).unwrap();
        assert_eq!(watchdog.fatal_stall(Instant::now()), None);
    }

    #[test]
    fn a_runtime_that_is_far_behind_is_alive() {
        let (runtime, watchdog, times) = watched();
        // Each task ends when the test allows it, so the empty task never gets its turn.
        let (allow, allowed) = mpsc::sync_channel(0);
        let allowed = Arc::new(Mutex::new(allowed));
        for _ in 0..2000 {
            let allowed = Arc::clone(&allowed);
            runtime.spawn(async move { allowed.lock().recv() });
        }
        for now in times {
            (0..70).for_each(|_| allow.send(()).unwrap());
            assert_eq!(watchdog.fatal_stall(now), None);
        }
    }

    #[test]
    fn another_stall_is_reported_but_not_fatal() {
        let (runtime, mut watchdog, times) = watched();
        let cause = StallCause {
            reason: "Full",
            message: "the queue is full",
        };
        watchdog.watch(cause, || QueueSample {
            waiting: 3,
            served: 7,
        });
        for now in times {
            runtime.block_on(runtime.spawn(async {})).unwrap();
            watchdog.check(now);
            assert_eq!(watchdog.fatal_stall(now), None);
        }
        let duration_ms = 18_000;
        let reason = cause.reason.to_owned();
        let message = cause.message.to_owned();
        assert_eq!(
            watchdog.stalls(),
            [Stall {
                reason,
                message,
                duration_ms
            }]
        );
    }
}
