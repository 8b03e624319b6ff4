//! Collects the figures and the failures by row, and shows the figures as tables.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    markdown::{head, one_line, row},
    statistics::{median, percentile},
    workspace,
};

/// All figures in the order in which they were first added.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Figures {
    figures: Vec<Figure>,
    /// The measurements that gave no figure, each with its reason.
    failures: Vec<String>,
}

/// One figure of one row, in every run of every subject.
#[derive(Debug, Serialize, Deserialize)]
struct Figure {
    table: Table,
    row: String,
    name: String,
    /// By the subjects' ids.
    #[serde(flatten)]
    values: BTreeMap<String, Vec<f64>>,
}

/// The table that shows a figure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Table {
    /// Odradek, and Apache Kafka or another commit of ours.
    Products,
    /// The state of the machine during the rows. Its figures are not compared.
    Conditions,
    /// The values of a figure are the seconds of the first round, for a plot.
    Timelines,
}

/// The load from other processes. It shows how reliable a row is, and is not compared.
pub(super) const OTHERS: &str = "other cores busy";
/// The load from Java's compiler. It shows how complete the warm-up was.
pub(super) const COMPILER: &str = "cores busy with Java's compiler";
/// The load from all processes.
pub(super) const BUSY: &str = "all cores busy, %";
/// From this median of [`BUSY`] on, threads often wait for a core.
pub(super) const SHORT_OF_CPU_PERCENT: f64 = 80.0;
/// Shows that a cold reader has reached the disk.
pub(super) const DISK_READS: &str = "read from disk, MB/s";
/// Shows that retention has worked.
pub(super) const RETAINED: &str = "retained, GB";
/// See [`Table::Timelines`].
pub(super) const TIMELINE: &str = "slowest acknowledgement of each second, ms";
/// The subject of figures without a broker.
pub(super) const MACHINE: &str = "machine";
/// An earlier commit that is measured beside both products, and has a table of its own.
pub(super) const BASELINE: &str = "baseline";
/// The subject that replaces Apache Kafka when two commits are compared.
pub(super) const OTHER_COMMIT: &str = "other-commit";
/// Higher is better for the figures whose names end with `/s`, and lower for all others.
pub(super) const THROUGHPUT: &str = "MB/s";

impl Table {
    /// The table for a figure of three brokers.
    pub(super) fn of(name: &str, subject: &str) -> Self {
        match (name, subject) {
            (TIMELINE, _) => Self::Timelines,
            (OTHERS | COMPILER | BUSY | DISK_READS | RETAINED, _) | (_, MACHINE) => {
                Self::Conditions
            }
            _ => Self::Products,
        }
    }
}

/// The ids and the names of the subjects.
const SUBJECTS: [(&str, &str); 4] = [
    ("odradek", "Odradek"),
    ("kafka", "Apache Kafka"),
    (OTHER_COMMIT, "Other commit"),
    (MACHINE, "Minimal program"),
];

impl Figures {
    pub(super) fn add(
        &mut self,
        table: Table,
        row: &'static str,
        name: &'static str,
        subject: &'static str,
        value: f64,
    ) {
        if table != Table::Timelines {
            println!("    {name}: {}", short(value));
        }
        let known = self
            .figures
            .iter()
            .position(|f| (f.table, &*f.row, &*f.name) == (table, row, name));
        let place = known.unwrap_or_else(|| {
            self.figures.push(Figure {
                table,
                row: row.to_owned(),
                name: name.to_owned(),
                values: BTreeMap::new(),
            });
            self.figures.len() - 1
        });
        if let Some(found) = self.figures.get_mut(place) {
            found
                .values
                .entry(subject.to_owned())
                .or_default()
                .push(value);
        }
    }

    /// Returns the value of a measurement, or notes why it has none.
    pub(super) fn note_failure<T>(&mut self, title: &str, result: anyhow::Result<T>) -> Option<T> {
        if let Err(error) = &result {
            println!("    FAILED: {error:#}");
            // The text may be published, so its paths must not depend on the machine.
            let root = format!("{}/", workspace::root().display());
            let text = format!("{title}: {error:#}").replace(&root, "");
            self.failures.push(one_line(&text));
        }
        result.ok()
    }

    pub(super) fn failures(&self) -> &[String] {
        &self.failures
    }

    /// One value for each run.
    pub(super) fn values(&self, row: &str, name: &str, subject: &str) -> &[f64] {
        self.find(row, name).map_or(&[], |it| it.values(subject))
    }

    pub(super) fn in_all_rows(&self, name: &str, subjects: &[&str]) -> Vec<f64> {
        let named = self.figures.iter().filter(|it| it.name == name);
        let values = named.flat_map(|it| subjects.iter().flat_map(|subject| it.values(subject)));
        values.copied().collect()
    }

    /// Whether the ranges of Odradek and Apache Kafka overlap.
    pub(super) fn is_tie(&self, row: &str, name: &str) -> bool {
        self.find(row, name)
            .is_some_and(|it| it.verdict("kafka") == "tie")
    }

    /// The mark of a subject that was short of CPU in this row, or nothing.
    fn mark(&self, row: &str, subject: &str) -> &'static str {
        match median(self.values(row, BUSY, subject)) {
            Some(busy) if SHORT_OF_CPU_PERCENT <= busy => "†",
            _ => "",
        }
    }

    fn cell(&self, figure: &Figure, subject: &str) -> String {
        spread(figure.values(subject)) + self.mark(&figure.row, subject)
    }

    /// Compares the figures with these names to those of the baseline `commit`.
    pub(super) fn baseline_table(&self, commit: &str, names: &[&str]) -> String {
        let ratio = format!("Odradek ÷ {commit}");
        let mut text = head(&["Row", "Figure", commit, &ratio, "Result"]);
        for figure in &self.figures {
            if figure.values.contains_key(BASELINE) && names.contains(&&*figure.name) {
                let cell = self.cell(figure, BASELINE);
                let ratio = figure.ratio(BASELINE);
                text += &row(&[
                    &*figure.row,
                    &figure.name,
                    &cell,
                    &ratio,
                    figure.verdict(BASELINE),
                ]);
            }
        }
        text
    }

    fn find(&self, row: &str, name: &str) -> Option<&Figure> {
        self.figures
            .iter()
            .find(|it| it.row == row && it.name == name)
    }

    /// Markdown tables with the median and the range of the runs. Products also get the ratio of
    /// the medians, and a column that shows whether Odradek was better or worse in every run.
    pub(super) fn tables(&self) -> String {
        let tables = [Table::Conditions, Table::Products];
        let tables = tables.into_iter().filter_map(|table| self.table(table));
        tables.collect::<Vec<_>>().join("\n")
    }

    pub(super) fn table(&self, table: Table) -> Option<String> {
        let figures: Vec<_> = self.figures.iter().filter(|f| f.table == table).collect();
        let is_measured =
            |id| id == "odradek" || figures.iter().any(|it| it.values.contains_key(id));
        let subjects = SUBJECTS.iter().filter(|(id, _)| is_measured(*id));
        let (ids, names): (Vec<&str>, Vec<&str>) = subjects.copied().unzip();
        if figures.is_empty() {
            return None;
        }
        let other = match ids[..] {
            [_, other] if table == Table::Products => Some(other),
            _ => None,
        };
        let mut titles = vec!["Row", "Figure"];
        titles.extend(&names);
        titles.extend_from_slice(match other {
            Some(OTHER_COMMIT) => &["Ratio", "Result"],
            Some(_) => &["Odradek ÷ Kafka", "Result"],
            None => &[],
        });
        let mut text = head(&titles);
        let mut above = "";
        for figure in figures {
            let title = if figure.row == above { "" } else { &figure.row };
            above = &figure.row;
            let mut cells = vec![title.to_owned(), figure.name.clone()];
            cells.extend(ids.iter().map(|id| self.cell(figure, id)));
            if let Some(other) = other {
                cells.push(figure.ratio(other));
                cells.push(figure.verdict(other).to_owned());
            }
            text += &row(&cells);
        }
        Some(text)
    }
}

impl Figure {
    fn values(&self, subject: &str) -> &[f64] {
        self.values.get(subject).map_or(&[], Vec::as_slice)
    }

    /// Odradek's median divided by the median of `other`.
    fn ratio(&self, other: &str) -> String {
        match (median(self.values("odradek")), median(self.values(other))) {
            (Some(odradek), Some(other)) if other != 0.0 && self.name != OTHERS => {
                let ratio = odradek / other;
                format!("{ratio:.*}", if ratio < 0.01 { 3 } else { 2 })
            }
            _ => String::new(),
        }
    }

    /// `better` or `worse`, or `tie` if the ranges overlap. A single run has no range.
    fn verdict(&self, other: &str) -> &'static str {
        let ours = self.values("odradek");
        let others = self.values(other);
        if self.name == OTHERS || ours.len().min(others.len()) < 2 {
            return "";
        }
        let is_below = |lower: &[f64], upper: &[f64]| {
            let greatest = lower.iter().copied().reduce(f64::max);
            let least = upper.iter().copied().reduce(f64::min);
            greatest
                .zip(least)
                .is_some_and(|(greatest, least)| greatest < least)
        };
        let is_less = is_below(ours, others);
        let is_more = is_below(others, ours);
        if !is_less && !is_more {
            "tie"
        } else if is_more == self.name.ends_with("/s") {
            "better"
        } else {
            "worse"
        }
    }
}

/// `median (least to greatest)`, or the only value.
pub(super) fn spread(values: &[f64]) -> String {
    let figures = [
        median(values),
        percentile(values, 0),
        percentile(values, 100),
    ];
    let [median, least, greatest] = figures.map(|it| it.map_or_default(short));
    match values.len() {
        0 => "no figure".to_owned(),
        1 => median,
        _ => format!("{median} ({least} to {greatest})"),
    }
}

/// Formats a value with about three significant digits.
pub(super) fn short(value: f64) -> String {
    match value.abs() {
        v if 100.0 <= v => format!("{value:.0}"),
        v if 10.0 <= v => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_shows_the_spread_and_the_ratio_of_the_medians() {
        let mut figures = Figures::default();
        for value in [3.0, 1.0, 2.0] {
            figures.add(Table::Products, "produce", "MB/s", "odradek", value * 100.0);
        }
        figures.add(Table::Products, "produce", "MB/s", "kafka", 400.0);
        let tables = figures.tables();
        let row = tables.lines().last().unwrap_or_default();
        assert_eq!(row, "| produce | MB/s | 200 (100 to 300) | 400 | 0.50 |  |");
    }

    #[test]
    fn the_ratio_of_two_stored_runs_is_not_the_ratio_of_the_greater_ones() {
        let stored = r#"{"failures": [], "figures": [
                         {"table": "products", "row": "produce", "name": "MB/s",
                          "odradek": [900, 500], "kafka": [300, 400]}]}"#;
        let figures: Figures = serde_json::from_str(stored).expect("the figures are valid");
        let row = "| produce | MB/s | 700 (500 to 900) | 350 (300 to 400) | 2.00 | better |\n";
        assert!(figures.tables().ends_with(row), "{}", figures.tables());
    }

    #[test]
    fn two_commits_differ_only_if_their_ranges_lie_apart() {
        let mut figures = Figures::default();
        let mut add = |name, ours: [f64; 2], others: [f64; 2]| {
            for (subject, values) in [("odradek", ours), (OTHER_COMMIT, others)] {
                for value in values {
                    figures.add(Table::Products, "row", name, subject, value);
                }
            }
        };
        add("ms", [1.0, 2.0], [3.0, 4.0]);
        add("s/GB", [1.0, 3.0], [2.0, 4.0]);
        add(THROUGHPUT, [1.0, 2.0], [3.0, 4.0]);
        add(OTHERS, [1.0, 2.0], [3.0, 4.0]);
        let tables = figures.tables();
        let cells = tables.lines().map(|line| line.rsplit(" | ").next());
        let verdicts: Vec<_> = cells.skip(2).flatten().collect();
        assert_eq!(verdicts, ["better |", "tie |", "worse |", " |"]);
    }

    #[test]
    fn only_a_subject_that_was_short_of_cpu_is_marked_and_the_baseline_stands_apart() {
        let mut figures = Figures::default();
        for (subject, cost, busy) in [
            ("odradek", 1.0, 50.0),
            ("kafka", 4.0, 95.0),
            (BASELINE, 2.0, 85.0),
        ] {
            for (name, value) in [("s", cost), (BUSY, busy)] {
                figures.add(Table::of(name, subject), "row", name, subject, value);
            }
        }
        assert!(
            figures
                .tables()
                .ends_with("| row | s | 1.00 | 4.00† | 0.25 |  |\n")
        );
        assert!(
            figures
                .baseline_table("abc", &["s"])
                .ends_with("| row | s | 2.00† | 0.50 |  |\n")
        );
    }
}
