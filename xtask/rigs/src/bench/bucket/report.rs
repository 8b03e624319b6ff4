//! The figures of all rounds, and the ratios of their medians beside the targets.

use std::collections::BTreeMap;

use crate::{
    bench::report::{short, spread},
    markdown::{head, row},
    statistics::median,
};

/// One of the two histories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Size {
    Small,
    Large,
}

/// The rows of the first table, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Figure {
    Sync,
    SyncWithoutTiering,
    Restore,
    Rehearsal,
    ColdRead,
    Download,
    LocalRead,
    Latency,
    LatencyWithColdRead,
    LatencyWithDownload,
    WriteMemory,
    ReadMemory,
    RestoreMemory,
}

impl Figure {
    const fn title(self) -> &'static str {
        match self {
            Self::Sync => "an empty broker is in sync, s",
            Self::SyncWithoutTiering => "the same without tiering, s",
            Self::Restore => "a restored cluster is ready, s",
            Self::Rehearsal => "the same as a rehearsal, s",
            Self::ColdRead => "cold read, MB/s",
            Self::Download => "plain download, MB/s",
            Self::LocalRead => "read without tiering, MB/s",
            Self::Latency => "producer's p99, ms",
            Self::LatencyWithColdRead => "the same during a cold read, ms",
            Self::LatencyWithDownload => "the same during a plain download, ms",
            Self::WriteMemory => "memory after the writes, MB",
            Self::ReadMemory => "memory after a cold read, MB",
            Self::RestoreMemory => "memory after a restore, MB",
        }
    }
}

/// The limit of a ratio.
#[derive(Debug, Clone, Copy)]
enum Target {
    AtMost(f64),
    AtLeast(f64),
    /// The ratio only helps to understand another one.
    None,
}

/// Each ratio divides a figure of the large size by another figure.
#[rustfmt::skip]
#[allow(clippy::enum_glob_use, reason = "each ratio fits one line")]
const RATIOS: &[(&str, Figure, (Figure, Size), Target)] = {
    use {Figure::*, Size::*, Target::{AtLeast, AtMost}};
    &[
        ("in sync: large ÷ small", Sync, (Sync, Small), AtMost(1.2)),
        ("in sync: tiered ÷ not tiered", Sync, (SyncWithoutTiering, Large), AtMost(0.1)),
        ("restore: large ÷ small", Restore, (Restore, Small), AtMost(1.2)),
        ("rehearsal: large ÷ small", Rehearsal, (Rehearsal, Small), AtMost(1.2)),
        ("cold read ÷ plain download", ColdRead, (Download, Large), AtLeast(0.7)),
        ("p99: cold read ÷ none", LatencyWithColdRead, (Latency, Large), AtMost(1.2)),
        ("p99: plain download ÷ none", LatencyWithDownload, (Latency, Large), Target::None),
        ("memory, writes: large ÷ small", WriteMemory, (WriteMemory, Small), AtMost(1.2)),
        ("memory, read: large ÷ small", ReadMemory, (ReadMemory, Small), AtMost(1.2)),
        ("memory, restore: large ÷ small", RestoreMemory, (RestoreMemory, Small), AtMost(1.2)),
    ]
};

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Report {
    titles: [String; 3],
    values: BTreeMap<Figure, BTreeMap<Size, Vec<f64>>>,
}

impl Report {
    pub(super) fn new(small_mb: u64, large_mb: u64) -> Self {
        let [small, large] = [small_mb, large_mb].map(|mb| format!("{mb} MB of history"));
        Self {
            titles: ["Figure".to_owned(), small, large],
            values: BTreeMap::new(),
        }
    }

    /// Notes and prints the value of one round.
    pub(super) fn add(&mut self, figure: Figure, size: Size, value: f64) {
        println!("    {size:?}: {}: {}", figure.title(), short(value));
        let sizes = self.values.entry(figure).or_default();
        sizes.entry(size).or_default().push(value);
    }

    /// Both tables, with the figures so far.
    pub(super) fn tables(&self) -> String {
        let mut text = head(&self.titles);
        for (figure, sizes) in &self.values {
            let cell = |size| sizes.get(&size).map_or_default(|it| spread(it));
            text += &row(&[figure.title(), &cell(Size::Small), &cell(Size::Large)]);
        }
        text = text + "\n" + &head(&["Ratio of the medians", "Value", "Target", "Result"]);
        let median_of = |(figure, size)| median(self.values.get(&figure)?.get(&size)?);
        for &(title, figure, other, target) in RATIOS {
            let Some((ours, other)) = median_of((figure, Size::Large)).zip(median_of(other)) else {
                continue;
            };
            let ratio = ours / other;
            let verdict = |is_met| if is_met { "met" } else { "missed" };
            let (target, result) = match target {
                Target::AtMost(most) => (format!("at most {most}"), verdict(ratio <= most)),
                Target::AtLeast(least) => (format!("at least {least}"), verdict(least <= ratio)),
                Target::None => (String::new(), ""),
            };
            text += &row(&[title, &format!("{ratio:.3}"), &target, result]);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_shown_with_its_result_when_both_figures_exist() {
        let mut report = Report::new(1, 10);
        report.add(Figure::Sync, Size::Small, 2.0);
        report.add(Figure::Sync, Size::Large, 3.0);
        report.add(Figure::ColdRead, Size::Large, 80.0);
        report.add(Figure::Download, Size::Large, 100.0);
        let ratios = "|---|---|---|---|\n\
                      | in sync: large ÷ small | 1.500 | at most 1.2 | missed |\n\
                      | cold read ÷ plain download | 0.800 | at least 0.7 | met |\n";
        assert!(report.tables().ends_with(ratios), "{}", report.tables());
    }
}
