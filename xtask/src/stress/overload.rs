//! Raises a load until the throughput stops following, and then offers twice the peak.
//!
//! The steady load goes on through the same producers, and gives the latency.

use std::time::{Duration, Instant};

use anyhow::Context;

use super::{
    BROKERS,
    clients::Job,
    faults::ISR_SHRINK_DELAY,
    monitor::Monitor,
    verdict::{self, Overload, Sample},
};

/// With the default of five minutes, the flood would fill the disk before retention begins.
pub(super) const SETTING: &str = "log.retention.check.interval.ms=2000";

const FIRST_BYTES_PER_SECOND: f64 = 8e6;
const STEP_FACTOR: f64 = 1.5;
const STEP: Duration = Duration::from_secs(4);
const BASELINE_SECONDS: f64 = 8.0;
const RECOVERY_SECONDS_MAX: f64 = 30.0;

pub(super) fn measure(monitor: &mut Monitor) -> anyhow::Result<Overload> {
    monitor.complete(Job::PrepareFlood)?;
    monitor.await_recovery()?;
    let baseline = latencies(monitor, BASELINE_SECONDS, |_| false)?;
    let normal_seconds = verdict::normal_latency(&baseline);
    let shrinks_before = isr_shrinks(monitor)?;

    let mut steps = Vec::new();
    let mut offered = FIRST_BYTES_PER_SECOND;
    let peak = loop {
        steps.push((offered, offer(monitor, offered, STEP)?));
        if let Some(peak) = verdict::peak(&steps) {
            break peak;
        }
        offered *= STEP_FACTOR;
    };
    // A shorter overload could starve the followers unnoticed.
    let throughput = offer(monitor, 2.0 * peak, ISR_SHRINK_DELAY)?;

    monitor.begin(Job::Flood {
        bytes_per_second: 0,
    })?;
    let recovery = |samples: &[Sample]| verdict::recovery_seconds(samples, normal_seconds);
    let after = latencies(monitor, RECOVERY_SECONDS_MAX, |it| recovery(it).is_some())?;
    Ok(Overload {
        peak,
        throughput,
        isr_shrinks: isr_shrinks(monitor)? - shrinks_before,
        normal_seconds,
        recovery_seconds: recovery(&after),
    })
}

/// Returns the acknowledged bytes per second.
fn offer(monitor: &mut Monitor, rate: f64, duration: Duration) -> anyhow::Result<f64> {
    monitor.complete(Job::Flood {
        bytes_per_second: rate as u64,
    })?;
    let begin = Instant::now();
    let before = monitor.status.flood_bytes;
    monitor.watch(duration)?;
    let throughput = (monitor.status.flood_bytes - before) as f64 / begin.elapsed().as_secs_f64();
    monitor.print(&format!(
        "offered {:.1} MB/s, acknowledged {:.1}",
        rate / 1e6,
        throughput / 1e6
    ));
    Ok(throughput)
}

fn latencies(
    monitor: &mut Monitor,
    seconds_max: f64,
    is_enough: impl Fn(&[Sample]) -> bool,
) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    monitor.until("the latency is measured", |it, seconds| {
        let value = it.status.latency_seconds;
        samples.push(Sample { seconds, value });
        seconds_max <= seconds || is_enough(&samples)
    })?;
    Ok(samples)
}

fn isr_shrinks(monitor: &Monitor) -> anyhow::Result<u64> {
    let name = "kafka_server_replicamanager_isrshrinks_total";
    let counts = BROKERS.map(|id| monitor.cluster.metric(id, name));
    let sum: Option<f64> = counts.into_iter().sum();
    Ok(sum.with_context(|| format!("a broker does not report {name}"))? as u64)
}
