//! Decides from observations whether a run has failed. It does no I/O, and reads no clock.

use anyhow::ensure;

use crate::{statistics::median, witness::Wait};

/// The longest wait of a light client. librdkafka alone pauses for up to 10 s before it reconnects.
pub(super) const LIGHT_SECONDS_MAX: f64 = 20.0;

/// The same with debug builds of the brokers, which keep two cores busy.
pub(super) const DEBUG_SECONDS_MAX: f64 = 40.0;

/// The longest wait of the other clients. By default a session ends after 45 s, and a transaction
/// after 60 s.
pub(super) const PATIENT_SECONDS_MAX: f64 = 120.0;

/// A light client that has waited so long needs an alert. A broker reports a stall after 15 s.
const ALERT_SECONDS: f64 = 30.0;

/// In a shorter time, caches and pools still fill.
const TREND_SECONDS_MIN: f64 = 600.0;

/// A value at a time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    pub(super) value: f64,
}

/// Something that must not keep growing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    MemoryMib,
    /// Sockets, pipes, deleted files, and files that are open twice.
    Descriptors,
    Threads,
    DiskMib,
    Objects,
}

/// The seconds since two events.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ages {
    /// The end of the last fault during which clients have to wait. Zero while it lasts.
    pub(super) outage: f64,
    /// The last moment at which an alert's condition held.
    pub(super) alert: f64,
}

/// Fails on a stall, and on a long wait that no alert explains.
pub(super) fn check_wait(wait: &Wait, light_seconds_max: f64, ages: Ages) -> anyhow::Result<()> {
    let Wait {
        client, seconds, ..
    } = wait;
    let limit = if wait.is_light {
        light_seconds_max
    } else {
        PATIENT_SECONDS_MAX.max(light_seconds_max)
    };
    let is_in_time = seconds.min(ages.outage) <= limit;
    ensure!(is_in_time, "stall: {client} has waited for {seconds:.0} s");
    let is_explained = seconds.min(ages.alert) <= ALERT_SECONDS.max(limit);
    ensure!(
        is_explained,
        "{client} has waited for {seconds:.0} s without an alert"
    );
    Ok(())
}

impl Resource {
    /// It may grow by a share, or by an amount if that is more.
    const fn growth_max(self) -> (f64, f64) {
        match self {
            Self::MemoryMib => (0.1, 8.0),
            Self::Threads => (0.25, 8.0),
            Self::Descriptors | Self::DiskMib | Self::Objects => (0.25, 50.0),
        }
    }

    /// Describes the samples, and fails if they keep growing. Medians ignore bursts, and the first
    /// third is a warm-up.
    pub(super) fn trend(self, samples: &[Sample]) -> anyhow::Result<String> {
        let begin = samples.first().map_or(0.0, |it| it.seconds);
        let length = samples.last().map_or(0.0, |it| it.seconds) - begin;
        let thirds = [0.0, 1.0, 2.0].map(|third| {
            let range = begin + length * third / 3.0..=begin + length * (third + 1.0) / 3.0;
            let inside = samples.iter().filter(|it| range.contains(&it.seconds));
            median(&inside.map(|it| it.value).collect::<Vec<_>>())
        });
        let ([Some(first), Some(middle), Some(last)], true) = (thirds, TREND_SECONDS_MIN <= length)
        else {
            return Ok(format!("{self:?} is not judged in under 10 minutes"));
        };
        let figures = format!("with medians of {first:.0}, {middle:.0} and {last:.0} in thirds");
        let (share, amount) = self.growth_max();
        let is_level = last - middle <= amount.max(middle * share);
        ensure!(is_level, "{self:?} keeps growing, {figures}");
        Ok(format!("{self:?} levels off, {figures}"))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::soak) fn series(seconds: u32, value: impl Fn(u32) -> u32) -> Vec<Sample> {
        let sample = |at: u32| Sample {
            seconds: at.into(),
            value: value(at).into(),
        };
        (1..=seconds).map(sample).collect()
    }

    #[test]
    fn only_an_outage_excuses_a_wait_and_then_it_needs_an_alert() {
        let failure = |is_light, seconds, outage, alert| {
            let client = "a".to_owned();
            let wait = Wait {
                client,
                is_light,
                seconds,
            };
            let checked = check_wait(&wait, LIGHT_SECONDS_MAX, Ages { outage, alert });
            checked.err().map_or_default(|it| it.to_string())
        };
        assert_eq!(failure(true, 20.0, 900.0, 900.0), "");
        assert_eq!(failure(false, 100.0, 900.0, 900.0), "");
        assert_eq!(failure(true, 60.0, 10.0, 10.0), "");
        assert!(failure(true, 21.0, 900.0, 0.0).starts_with("stall"));
        assert!(failure(true, 60.0, 21.0, 0.0).starts_with("stall"));
        assert!(failure(false, 121.0, 900.0, 0.0).starts_with("stall"));
        assert!(failure(true, 31.0, 0.0, 900.0).ends_with("without an alert"));
    }

    #[test]
    fn a_leak_fails_but_a_warm_up_and_a_late_burst_do_not() {
        let trend = |samples: &[Sample]| Resource::MemoryMib.trend(samples);
        let says = |samples: &[Sample], words| trend(samples).is_ok_and(|it| it.contains(words));
        let leak = |at| 80 + at / 30;
        assert!(trend(&series(1200, leak)).is_err());
        assert!(says(&series(120, leak), "not judged"));
        assert!(says(&[], "not judged"));
        assert!(says(&series(1200, |at| at.min(400) / 3), "levels off"));
        let burst = |at| if at < 1100 { 80 } else { 250 };
        assert!(says(&series(1200, burst), "levels off"));
    }
}
