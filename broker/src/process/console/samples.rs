//! The load of this broker during the last 15 minutes, for the charts.
//!
//! The lag covers the same partitions as the lag in `/metrics`, and has the same limit.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use odradek_admin_api::Figure;
use odradek_console::Sample;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::Notify,
    time::{Instant, sleep},
};

use crate::{
    api::{context::Services, records::remote_ends},
    coordinator::Coordinator,
};

const INTERVAL_MS: i64 = 10_000;

/// The samples of 15 minutes.
const KEPT_MAX: usize = 90;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Samples {
    ring: Mutex<VecDeque<Sample>>,
    wanted: Notify,
}

impl Samples {
    /// Starts the collection. Until then it has no timer.
    pub(super) fn want(&self) {
        self.wanted.notify_one();
    }

    /// All samples, the oldest first. A broker without a console begins to collect now.
    pub(super) fn all(&self) -> Vec<Sample> {
        self.want();
        self.ring.lock().iter().copied().collect()
    }

    /// Never ends. May be cancelled.
    pub(super) async fn collect(&self, services: &Arc<Services>, runtime: &Handle) {
        self.wanted.notified().await;
        let metrics = &services.metrics;
        let read = || {
            let counts = metrics.traffic.counts();
            (Instant::now(), counts.bytes_in, counts.bytes_out)
        };
        let mut previous = read();
        metrics.recent_produces.take_ms([]);
        loop {
            let now_ms = services.clock.now_ms();
            let at_ms = next_ms(now_ms);
            sleep(Duration::from_millis(at_ms.abs_diff(now_ms))).await;
            let (began, in_before, out_before) = previous;
            previous = read();
            let (ended, bytes_in, bytes_out) = previous;
            let seconds = (ended - began).as_secs_f64();
            let [median, slow] = metrics.recent_produces.take_ms([50, 99]);
            let lag = total_lag(services, runtime).await;
            self.push(Sample {
                at_ms,
                bytes_in_per_second: (bytes_in - in_before) as f64 / seconds,
                bytes_out_per_second: (bytes_out - out_before) as f64 / seconds,
                produce_p50_ms: median,
                produce_p99_ms: slow,
                lag: lag.known().map(|it| it as f64),
                lag_at_least: lag.lower_bound().map(|it| it as f64),
            });
        }
    }

    fn push(&self, sample: Sample) {
        let mut ring = self.ring.lock();
        // The clock may have been set back.
        ring.retain(|earlier| earlier.at_ms < sample.at_ms);
        if ring.len() == KEPT_MAX {
            ring.pop_front();
        }
        ring.push_back(sample);
    }
}

/// The time of the next sample, at least a second from now. All brokers take their samples at the
/// same times of day, so that the console can add them up.
fn next_ms(now_ms: i64) -> i64 {
    ((now_ms + 1000).div_euclid(INTERVAL_MS) + 1) * INTERVAL_MS
}

/// The lag of the groups that this broker coordinates.
async fn total_lag(services: &Arc<Services>, runtime: &Handle) -> Figure {
    let mut groups = services.coordinator.lags();
    let mut queues = services.share_states.lags();
    let all = groups.partitions_mut().chain(queues.partitions_mut());
    remote_ends::add(all.collect(), services, runtime).await;
    let image = services.metadata.image();
    (groups.total(&image) + queues.total(&image)).at_least_if(Coordinator::is_any_missing(&image))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_that_is_early_or_late_leads_to_the_same_next_sample() {
        assert_eq!([19_999, 20_000, 21_500].map(next_ms), [30_000; 3]);
    }

    #[test]
    fn the_ring_is_bounded_and_stays_in_order_when_the_clock_goes_back() {
        let samples = Samples::default();
        for at_ms in (0..100).chain([13]) {
            samples.push(Sample {
                at_ms,
                ..Sample::default()
            });
        }
        let times: Vec<_> = samples.all().iter().map(|it| it.at_ms).collect();
        assert_eq!(times, [10, 11, 12, 13]);
    }
}
