//! The figures of both paths as Markdown tables, and whether they meet the targets.

use crate::{
    markdown,
    statistics::{median, percentile},
};

/// The figures of one round of one path. [`FIGURES`] has their meanings.
#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) rate_mb: f64,
    pub(super) crossed_percent: f64,
    pub(super) puts: f64,
    pub(super) gets: f64,
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
    pub(super) bystander_p99_ms: f64,
    pub(super) cpu_percent: f64,
    pub(super) busy_percent: f64,
    pub(super) backfill_mb: f64,
}

/// The rounds on one cluster.
#[derive(Debug)]
pub(super) struct Comparison {
    pub(super) title: String,
    pub(super) direct: Vec<Round>,
    pub(super) bucket: Vec<Round>,
}

type Figure = fn(&Round) -> f64;

/// Each figure with its title and its decimal places.
const FIGURES: [(&str, usize, Figure); 10] = [
    ("acknowledged, MB/s", 1, |it| it.rate_mb),
    ("bytes between brokers, %", 2, |it| it.crossed_percent),
    ("relay PUTs a second", 1, |it| it.puts),
    ("relay GETs a second", 1, |it| it.gets),
    ("p50, ms", 0, |it| it.p50_ms),
    ("p99, ms", 0, |it| it.p99_ms),
    ("p99 of a direct topic, ms", 1, |it| it.bystander_p99_ms),
    ("brokers' CPU, % of a core", 1, |it| it.cpu_percent),
    ("machine busy, %", 0, |it| it.busy_percent),
    ("backfill, MB/s", 0, |it| it.backfill_mb),
];

/// The titles and the limits of [`Comparison::results`].
const TARGETS: [(&str, f64); 5] = [
    ("bytes between brokers, % of the produced bytes", 2.0),
    ("p99, s", 1.0),
    ("p99 of a direct topic, bucket to direct", 1.2),
    ("PUTs a second", 15.0),
    ("brokers' CPU, bucket to direct", 2.5),
];

impl Comparison {
    fn results(&self) -> [f64; 5] {
        let ratio = |figure: Figure| middle(&self.bucket, figure) / middle(&self.direct, figure);
        [
            middle(&self.bucket, |it| it.crossed_percent),
            middle(&self.bucket, |it| it.p99_ms) / 1000.0,
            ratio(|it| it.bystander_p99_ms),
            middle(&self.bucket, |it| it.puts),
            ratio(|it| it.cpu_percent),
        ]
    }
}

pub(super) fn tables(comparisons: &[Comparison]) -> String {
    [figures(comparisons), targets(comparisons)].join("\n")
}

fn figures(comparisons: &[Comparison]) -> String {
    let mut titles = vec!["Median (range)".to_owned()];
    for Comparison { title, .. } in comparisons {
        titles.extend([format!("{title}, direct"), format!("{title}, bucket")]);
    }
    let mut table = markdown::head(&titles);
    for (title, places, figure) in FIGURES {
        let mut cells = vec![title.to_owned()];
        let columns = comparisons.iter().flat_map(|it| [&it.direct, &it.bucket]);
        cells.extend(columns.map(|rounds| cell(rounds, places, figure)));
        table += &markdown::row(&cells);
    }
    table
}

fn targets(comparisons: &[Comparison]) -> String {
    let mut titles = vec!["Target", "Limit"];
    titles.extend(comparisons.iter().map(|it| it.title.as_str()));
    let mut table = markdown::head(&titles);
    for (index, (title, limit)) in TARGETS.into_iter().enumerate() {
        let mut cells = vec![title.to_owned(), limit.to_string()];
        for comparison in comparisons {
            let result = comparison.results()[index];
            let verdict = if result <= limit { "met" } else { "**missed**" };
            cells.push(format!("{result:.2}, {verdict}"));
        }
        table += &markdown::row(&cells);
    }
    table
}

fn middle(rounds: &[Round], figure: Figure) -> f64 {
    median(&rounds.iter().map(figure).collect::<Vec<_>>()).unwrap_or(f64::NAN)
}

fn cell(rounds: &[Round], places: usize, figure: Figure) -> String {
    let values: Vec<_> = rounds.iter().map(figure).collect();
    let show = |value: Option<f64>| format!("{:.places$}", value.unwrap_or(f64::NAN));
    let [least, greatest] = [0, 100].map(|percent| show(percentile(&values, percent)));
    if least == greatest {
        return least;
    }
    format!("{} ({least}–{greatest})", show(median(&values)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_compares_the_medians_of_both_paths() {
        let round = |cpu_percent| Round {
            cpu_percent,
            ..Round::default()
        };
        let text = tables(&[Comparison {
            title: "6 partitions".to_owned(),
            direct: vec![round(10.0)],
            bucket: vec![round(20.0), round(40.0)],
        }]);
        assert!(text.contains("| 10.0 | 30.0 (20.0–40.0) |"), "{text}");
        assert!(text.contains("| 2.5 | 3.00, **missed** |"), "{text}");
        assert!(text.contains("| 15 | 0.00, met |"), "{text}");
    }
}
