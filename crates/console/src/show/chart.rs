//! Charts of the last 15 minutes, as SVG paths. A time without samples is a gap, not a zero.
//! A value that lacks a broker or a partition is pale, and has `≥` before it.

use odradek_admin_api::Figure;

use super::units;
use crate::broker::Sample;

/// In the SVG, points are 10 units apart, and 100 units are the full height.
const STEP_MS: i64 = 10_000;
const MINUTE_MS: i64 = 60_000;
const MINUTES_MAX: i64 = 15;

/// A sample stands for this time, because brokers do not sample at the same moments.
const SAMPLE_AGE_MAX_MS: i64 = 25_000;

/// One chart of `templates/charts.html`.
#[derive(Debug)]
pub(crate) struct Chart {
    pub(crate) title: &'static str,
    pub(crate) width: i64,
    /// The age of the left edge.
    pub(crate) span: String,
    /// The value at the upper edge.
    pub(crate) top: String,
    pub(crate) lines: Vec<Line>,
    /// The left edge and the tooltip of each point that has values.
    pub(crate) tips: Vec<(i64, String)>,
}

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) name: &'static str,
    pub(crate) latest: String,
    /// Has only the complete values.
    pub(crate) path: String,
    pub(crate) path_with_partial: String,
}

type Points = Vec<Figure<f64>>;

/// The charts of a cluster, from the samples of each broker. One that is down has none.
pub(crate) fn charts(brokers: &[Vec<Sample>], now_ms: i64) -> Vec<Chart> {
    let total = |value| points(brokers, now_ms, value, |a, b| a + b);
    let worst = |value| points(brokers, now_ms, value, f64::max);
    let throughput = [
        (
            "In",
            total(|it| Some(Figure::Known(it.bytes_in_per_second))),
        ),
        (
            "Out",
            total(|it| Some(Figure::Known(it.bytes_out_per_second))),
        ),
    ];
    let latency = [
        ("p99", worst(|it| it.produce_p99_ms.map(Figure::Known))),
        ("Median", worst(|it| it.produce_p50_ms.map(Figure::Known))),
    ];
    let lag = [("Records", total(|it| Some(lag_of(it))))];
    vec![
        chart("Throughput", &throughput, |it| units::bytes(it) + "/s"),
        chart("Produce latency, slowest broker", &latency, units::duration),
        chart("Lag of all groups", &lag, |it| units::count(it as i64)),
    ]
}

fn lag_of(sample: &Sample) -> Figure<f64> {
    let partial = Figure::from(sample.lag_at_least).at_least_if(true);
    sample.lag.map_or(partial, Figure::Known)
}

/// `value` is `None` if a broker had nothing to measure.
fn points(
    brokers: &[Vec<Sample>],
    now_ms: i64,
    value: fn(&Sample) -> Option<Figure<f64>>,
    combine: fn(f64, f64) -> f64,
) -> Points {
    let point = |steps_ago| {
        let at_ms = now_ms - steps_ago * STEP_MS;
        let is_current = |it: &&Sample| (at_ms - SAMPLE_AGE_MAX_MS..=at_ms).contains(&it.at_ms);
        let current = brokers
            .iter()
            .map(|samples| samples.iter().rfind(is_current));
        let figures = current.filter_map(|it| it.map_or(Some(Figure::Unknown), value));
        let figures = figures.filter(|it| it.lower_bound().is_none_or(f64::is_finite));
        let combined = figures.reduce(|one, other| one.combine(other, combine));
        combined.unwrap_or_default()
    };
    // The chart of a young cluster covers fewer minutes, so that its lines fill the width.
    let oldest_ms = brokers
        .iter()
        .flatten()
        .map(|it| it.at_ms)
        .min()
        .unwrap_or(now_ms);
    let minutes = ((now_ms - oldest_ms) / MINUTE_MS + 1).clamp(1, MINUTES_MAX);
    (0..=minutes * MINUTE_MS / STEP_MS)
        .rev()
        .map(point)
        .collect()
}

fn chart(title: &'static str, series: &[(&'static str, Points)], unit: fn(f64) -> String) -> Chart {
    let values = series
        .iter()
        .flat_map(|(_, points)| points.iter().filter_map(|it| it.lower_bound()));
    let top = round_up(values.fold(1.0, f64::max));
    let lines = series.iter().map(|(name, points)| Line {
        name,
        latest: points.last().copied().unwrap_or_default().shown(unit),
        path: path(&points.iter().map(|it| it.known()).collect::<Vec<_>>(), top),
        path_with_partial: path(
            &points.iter().map(|it| it.lower_bound()).collect::<Vec<_>>(),
            top,
        ),
    });
    let last = series.first().map_or(0, |it| it.1.len() as i64 - 1);
    let tips = (0..=last).filter_map(|index| {
        let values = series.iter().filter_map(|(name, points)| {
            let point = points[index as usize];
            point
                .lower_bound()
                .map(|_| format!("\n{name}: {}", point.shown(unit)))
        });
        let values: String = values.collect();
        let age = units::duration(((last - index) * STEP_MS) as f64);
        (!values.is_empty()).then(|| (index * 10 - 5, format!("{age} ago{values}")))
    });
    Chart {
        title,
        width: last * 10,
        span: units::duration((last * STEP_MS) as f64),
        top: unit(top),
        lines: lines.collect(),
        tips: tips.collect(),
    }
}

/// The next of 1, 2, 5, 10, 20 and so on.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    power
        * [1.0, 2.0, 5.0]
            .into_iter()
            .find(|it| value <= it * power)
            .unwrap_or(10.0)
}

fn path(points: &[Option<f64>], top: f64) -> String {
    let segments = points.iter().enumerate().filter_map(|(index, value)| {
        let (x, y) = (index * 10, 100.0 - (*value)? / top * 100.0);
        let continues = 0 < index && points[index - 1].is_some();
        // `h0` draws a single point as a dot.
        Some(if continues {
            format!("L{x} {y:.1}")
        } else {
            format!("M{x} {y:.1}h0")
        })
    });
    segments.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_add_up_latencies_do_not_and_a_silent_broker_makes_them_lower_bounds() {
        let broker = |at_ms, value| {
            let produce_p99_ms = Some(value);
            vec![Sample {
                at_ms,
                bytes_in_per_second: value,
                produce_p99_ms,
                ..Sample::default()
            }]
        };
        let brokers = [
            broker(99_000, 3.0),
            broker(92_000, 4.0),
            broker(10_000, 11.0),
        ];
        let charts = charts(&brokers, 100_000);
        let latest: Vec<_> = charts.iter().map(|it| &it.lines[0].latest).collect();
        assert_eq!(latest, ["≥ 7 B/s", "≥ 4 ms", "–"]);
        assert_eq!(charts[0].top, "20 B/s");
    }

    #[test]
    fn the_lag_is_a_plain_number_only_if_each_broker_knows_its_own() {
        let broker = |lag, lag_at_least| {
            vec![Sample {
                at_ms: 99_000,
                lag,
                lag_at_least,
                ..Sample::default()
            }]
        };
        for (other, expected) in [
            (broker(Some(5.0), None), "5"),
            (broker(None, Some(500.0)), "≥ 500"),
            (broker(None, None), "≥ 0"),
        ] {
            let charts = charts(&[broker(Some(0.0), None), other], 100_000);
            assert_eq!(charts[2].lines[0].latest, expected);
        }
    }

    #[test]
    fn a_missing_point_is_a_gap() {
        let path = path(&[Some(0.0), Some(1.0), None, Some(2.0)], 2.0);
        assert_eq!(path, "M0 100.0h0L10 50.0M30 0.0h0");
    }
}
