//! Raises a load until the throughput stops following, and then offers twice the peak.
//!
//! The steady load goes on through the same producers, and gives the latency.

use std::{
    fmt,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};

use super::{
    crowd::{self, Job},
    faults::{ISR_SHRINK_DELAY, complete},
    rig::Rig,
    rules::Sample,
};
use crate::{memory_limit::BROKERS, statistics::percentile};

/// Latency counts as normal again when it has stayed so for this time.
const CALM_SECONDS: f64 = 3.0;

const FIRST_BYTES_PER_SECOND: f64 = 8e6;
const STEP_FACTOR: f64 = 1.5;
const STEP: Duration = Duration::from_secs(4);
const BASELINE_SECONDS: f64 = 8.0;
const RECOVERY_SECONDS_MAX: f64 = 30.0;

pub(super) fn run(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let overload = measure(rig)?;
    println!("{overload}");
    overload.check()
}

fn measure(rig: &mut Rig<'_>) -> anyhow::Result<Overload> {
    complete(rig, Job::PrepareFlood)?;
    rig.heal()?;
    rig.await_progress()?;
    let baseline = latencies(rig, BASELINE_SECONDS, |_| false)?;
    let normal_seconds = normal_latency(&baseline);
    let shrinks_before = isr_shrinks(rig)?;

    let mut steps = Vec::new();
    let mut offered = FIRST_BYTES_PER_SECOND;
    let peak = loop {
        steps.push((offered, offer(rig, offered, STEP)?));
        if let Some(peak) = peak(&steps) {
            break peak;
        }
        offered *= STEP_FACTOR;
    };
    // A shorter overload could starve the followers unnoticed.
    let throughput = offer(rig, 2.0 * peak, ISR_SHRINK_DELAY)?;

    crowd::of(&mut rig.crowd)?.begin(Job::Flood {
        bytes_per_second: 0,
    })?;
    let recovery = |samples: &[Sample]| recovery_seconds(samples, normal_seconds);
    let after = latencies(rig, RECOVERY_SECONDS_MAX, |it| recovery(it).is_some())?;
    Ok(Overload {
        peak,
        throughput,
        isr_shrinks: isr_shrinks(rig)? - shrinks_before,
        normal_seconds,
        recovery_seconds: recovery(&after),
    })
}

/// Returns the acknowledged bytes per second.
fn offer(rig: &mut Rig<'_>, rate: f64, duration: Duration) -> anyhow::Result<f64> {
    complete(
        rig,
        Job::Flood {
            bytes_per_second: rate as u64,
        },
    )?;
    let begin = Instant::now();
    let before = crowd::of(&mut rig.crowd)?.status.flood_bytes;
    rig.watch(duration)?;
    let throughput = (crowd::of(&mut rig.crowd)?.status.flood_bytes - before) as f64
        / begin.elapsed().as_secs_f64();
    rig.monitor.note(format!(
        "offered {:.1} MB/s, acknowledged {:.1}",
        rate / 1e6,
        throughput / 1e6
    ));
    Ok(throughput)
}

fn latencies(
    rig: &mut Rig<'_>,
    seconds_max: f64,
    is_enough: impl Fn(&[Sample]) -> bool,
) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    rig.until("the latency is measured", |rig, begin| {
        let seconds = begin.elapsed().as_secs_f64();
        let value = rig
            .crowd
            .as_ref()
            .map_or(0.0, |it| it.status.latency_seconds);
        samples.push(Sample { seconds, value });
        seconds_max <= seconds || is_enough(&samples)
    })?;
    Ok(samples)
}

fn isr_shrinks(rig: &Rig<'_>) -> anyhow::Result<u64> {
    let name = "kafka_server_replicamanager_isrshrinks_total";
    let counts = BROKERS.map(|id| rig.cluster.metric(id, name));
    let sum: Option<f64> = counts.into_iter().sum();
    Ok(sum.with_context(|| format!("a broker does not report {name}"))? as u64)
}

/// The highest throughput, once two steps in a row fell short: one may be a hiccup. A step is an
/// offered rate and its throughput.
fn peak(steps: &[(f64, f64)]) -> Option<f64> {
    let falls_short = |&(offered, throughput): &(f64, f64)| throughput < 0.9 * offered;
    let is_saturated = steps.last_chunk::<2>()?.iter().all(falls_short);
    is_saturated.then(|| steps.iter().map(|it| it.1).fold(0.0, f64::max))
}

/// The highest latency that counts as normal: twice the 90th percentile, and at least 100 ms.
fn normal_latency(baseline: &[Sample]) -> f64 {
    let values: Vec<_> = baseline.iter().map(|it| it.value).collect();
    (2.0 * percentile(&values, 90).unwrap_or_default()).max(0.1)
}

/// The time of the last high latency before the first calm period.
fn recovery_seconds(latencies: &[Sample], normal: f64) -> Option<f64> {
    let mut last_high = 0.0;
    for sample in latencies {
        if normal < sample.value {
            last_high = sample.seconds;
        } else if CALM_SECONDS <= sample.seconds - last_high {
            return Some(last_high);
        }
    }
    None
}

/// The behaviour of a cluster at twice its peak load. Rates are in bytes per second.
#[derive(Debug, Clone, Copy)]
struct Overload {
    peak: f64,
    throughput: f64,
    isr_shrinks: u64,
    normal_seconds: f64,
    recovery_seconds: Option<f64>,
}

impl Overload {
    fn check(&self) -> anyhow::Result<()> {
        ensure!(
            0.8 * self.peak < self.throughput,
            "the throughput fell below 80 % of its peak"
        );
        ensure!(self.isr_shrinks == 0, "the ISR did not stay full");
        ensure!(
            self.recovery_seconds.is_some_and(|it| it <= 5.0),
            "the latency was not normal within 5 s after the overload"
        );
        Ok(())
    }
}

impl fmt::Display for Overload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "peak: {:.1} MB/s\nat twice that load: {:.1} MB/s, {:.0} % of the peak\n\
             ISR shrinks: {}\nnormal latency (under {:.0} ms): ",
            self.peak / 1e6,
            self.throughput / 1e6,
            100.0 * self.throughput / self.peak,
            self.isr_shrinks,
            self.normal_seconds * 1e3
        )?;
        match self.recovery_seconds {
            Some(seconds) => write!(formatter, "{seconds:.1} s after the load ended"),
            None => formatter.write_str("not reached"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::rules::tests::series, *};

    #[test]
    fn the_search_for_the_peak_goes_on_after_one_weak_step() {
        let steps = [(8.0, 3.0), (12.0, 12.0), (18.0, 15.0), (27.0, 14.0)];
        let found = [1, 2, 3, 4].map(|count| peak(&steps[..count]));
        assert_eq!(found, [None, None, None, Some(15.0)]);
    }

    #[test]
    fn one_fast_answer_is_no_recovery() {
        let normal = normal_latency(&series(20, |at| if at == 7 { 50 } else { 1 }));
        let latency = |at| if matches!(at, 1 | 2 | 4) { 3 } else { 2 };
        assert_eq!(recovery_seconds(&series(6, latency), normal), None);
        assert_eq!(recovery_seconds(&series(7, latency), normal), Some(4.0));
    }

    #[test]
    fn an_overload_must_keep_throughput_and_isr_and_end_in_time() {
        let passes = |throughput, isr_shrinks, recovery_seconds| {
            let outcome = Overload {
                peak: 100.0,
                throughput,
                isr_shrinks,
                normal_seconds: 0.1,
                recovery_seconds,
            };
            outcome.check().is_ok()
        };
        assert!(passes(81.0, 0, Some(5.0)));
        assert!(!passes(79.0, 0, Some(5.0)));
        assert!(!passes(81.0, 1, Some(5.0)));
        assert!(!passes(81.0, 0, Some(5.1)));
        assert!(!passes(81.0, 0, None));
    }
}
