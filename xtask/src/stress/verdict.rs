//! Decides from observations whether a run has failed. It does no I/O, and reads no clock.

use std::fmt;

use anyhow::ensure;

use super::clients::Status;
use crate::statistics::{median, percentile};

/// In a shorter run, caches and pools still fill.
const TREND_SECONDS_MIN: f64 = 600.0;

/// Memory may grow by this share, or by [`GROWTH_MIB_MAX`] if that is more.
const GROWTH_SHARE_MAX: f64 = 0.1;
const GROWTH_MIB_MAX: f64 = 8.0;

/// Latency counts as normal again when it has stayed so for this time.
const CALM_SECONDS: f64 = 3.0;

/// A value at a time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    pub(super) value: f64,
}

/// Fails on a loss or a stall. One partition is enough, however well the others do.
pub(super) fn check_clients(status: &Status, stall_seconds: f64) -> anyhow::Result<()> {
    ensure!(status.violations.is_empty(), status.violations.join("\n"));
    for (wait, what) in [
        (&status.produce, "acknowledged"),
        (&status.consume, "consumed"),
    ] {
        ensure!(
            wait.seconds <= stall_seconds,
            "stall: a record of {} has not been {what} for {:.0} s",
            wait.partition,
            wait.seconds
        );
    }
    Ok(())
}

/// Describes the memory of one process in MiB, and fails if it keeps growing. Medians ignore
/// bursts, and the first third of the run is a warm-up.
pub(super) fn memory_trend(samples: &[Sample]) -> anyhow::Result<String> {
    let end = samples.last().map_or(0.0, |it| it.seconds);
    let thirds = [0.0, 1.0, 2.0].map(|third| {
        let range = end * third / 3.0..=end * (third + 1.0) / 3.0;
        let inside = samples.iter().filter(|it| range.contains(&it.seconds));
        median(&inside.map(|it| it.value).collect::<Vec<_>>())
    });
    let ([Some(first), Some(middle), Some(last)], true) = (thirds, TREND_SECONDS_MIN <= end) else {
        return Ok("not judged in a run of under 10 minutes".to_owned());
    };
    let figures =
        format!("medians of {first:.0}, {middle:.0} and {last:.0} MiB in the run's thirds");
    let allowed = GROWTH_MIB_MAX.max(middle * GROWTH_SHARE_MAX);
    ensure!(last - middle <= allowed, "it keeps growing, with {figures}");
    Ok(format!("it levels off, with {figures}"))
}

/// The highest throughput, once two steps in a row fell short: one may be a hiccup. A step is an
/// offered rate and its throughput.
pub(super) fn peak(steps: &[(f64, f64)]) -> Option<f64> {
    let falls_short = |&(offered, throughput): &(f64, f64)| throughput < 0.9 * offered;
    let is_saturated = steps.last_chunk::<2>()?.iter().all(falls_short);
    is_saturated.then(|| steps.iter().map(|it| it.1).fold(0.0, f64::max))
}

/// The highest latency that counts as normal: twice the 90th percentile, and at least 100 ms.
pub(super) fn normal_latency(baseline: &[Sample]) -> f64 {
    let values: Vec<_> = baseline.iter().map(|it| it.value).collect();
    (2.0 * percentile(&values, 90).unwrap_or_default()).max(0.1)
}

/// The time of the last high latency before the first calm period.
pub(super) fn recovery_seconds(latencies: &[Sample], normal: f64) -> Option<f64> {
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
pub(super) struct Overload {
    pub(super) peak: f64,
    pub(super) throughput: f64,
    pub(super) isr_shrinks: u64,
    pub(super) normal_seconds: f64,
    pub(super) recovery_seconds: Option<f64>,
}

impl Overload {
    pub(super) fn check(&self) -> anyhow::Result<()> {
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
    use super::*;

    fn series(seconds: u32, value: impl Fn(u32) -> u32) -> Vec<Sample> {
        let sample = |at: u32| Sample {
            seconds: at.into(),
            value: value(at).into(),
        };
        (1..=seconds).map(sample).collect()
    }

    #[test]
    fn a_failure_names_the_loss_or_else_the_stalled_partition() {
        let failure = |status: &Status| check_clients(status, 30.0).err().map(|it| it.to_string());
        let mut status = Status::default();
        status.produce.partition = "a-1".to_owned();
        status.produce.seconds = 30.0;
        assert_eq!(failure(&status), None);
        status.consume.partition = "b-2".to_owned();
        status.consume.seconds = 31.0;
        let expected = "stall: a record of b-2 has not been consumed for 31 s";
        assert_eq!(failure(&status).as_deref(), Some(expected));
        status.produce.seconds = 32.0;
        let expected = "stall: a record of a-1 has not been acknowledged for 32 s";
        assert_eq!(failure(&status).as_deref(), Some(expected));
        status.violations.push("lost topic".to_owned());
        assert_eq!(failure(&status).as_deref(), Some("lost topic"));
    }

    #[test]
    fn a_leak_fails_but_a_warm_up_and_a_late_burst_do_not() {
        let says =
            |samples: &[Sample], words| memory_trend(samples).is_ok_and(|it| it.contains(words));
        let leak = |at| 80 + at / 30;
        assert!(memory_trend(&series(1200, leak)).is_err());
        assert!(says(&series(120, leak), "not judged"));
        assert!(says(&[], "not judged"));
        assert!(says(&series(1200, |at| at.min(400) / 3), "levels off"));
        let burst = |at| if at < 1100 { 80 } else { 250 };
        assert!(says(&series(1200, burst), "levels off"));
    }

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
