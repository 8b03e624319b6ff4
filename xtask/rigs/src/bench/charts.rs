//! Draws bar charts of the benchmarks, and a plot of latency over time, as SVG.
//!
//! A bar is the median of a figure in the table. A chart has its own background, for light and dark
//! pages.

use super::{
    bystander,
    loads::{
        CONTROLLER_KILL, CPU_PER_GB, CPU_SHARE, FREEZE, IDLE, LARGE_BATCHES, LATENCY, LEADER_KILL,
        MEMORY, NEW_CLUSTER, PAUSE, SINGLE_RECORDS, START, TLS_BATCHES, WIDE_BATCHES, WIDE_RECORDS,
    },
    report::{Figures, THROUGHPUT, TIMELINE, short},
};
use crate::statistics::median;

/// The row and the figure of each panel. A panel has its own scale, which begins at zero.
#[rustfmt::skip]
const CHARTS: &[(&str, &[(&str, &str)])] = &[
    ("docs/images/speed.svg", &[
        (LARGE_BATCHES, THROUGHPUT), (TLS_BATCHES, THROUGHPUT), (WIDE_BATCHES, THROUGHPUT),
        (SINGLE_RECORDS, LATENCY),
    ]),
    ("docs/images/cost.svg", &[
        (LARGE_BATCHES, CPU_PER_GB), (TLS_BATCHES, CPU_PER_GB), (WIDE_BATCHES, CPU_PER_GB),
        (WIDE_RECORDS, CPU_SHARE), (IDLE, CPU_SHARE), (NEW_CLUSTER, MEMORY),
    ]),
    ("docs/images/failover.svg", &[
        (LEADER_KILL, PAUSE), (CONTROLLER_KILL, PAUSE), (FREEZE, PAUSE), (NEW_CLUSTER, START),
    ]),
];

/// The subjects that get a bar, with their names and colours.
const BARS: [(&str, &str, &str); 2] = [
    ("odradek", "Odradek", "#0b6bcb"),
    ("kafka", "Apache Kafka", "#8c959f"),
];
const PANEL_HEIGHT: usize = 84;
const BAR_WIDTH_MAX: f64 = 470.0;

/// The path and the content of each chart.
pub(super) fn draw(figures: &Figures) -> Vec<(&'static str, String)> {
    let mut charts = Vec::new();
    for (path, panels) in CHARTS {
        let height = panels.len() * PANEL_HEIGHT + 16;
        let mut svg = background(height);
        for (number, &(row, name)) in panels.iter().enumerate() {
            let medians = BARS.map(|(subject, ..)| median(figures.values(row, name, subject)));
            let better = if name == THROUGHPUT { "more" } else { "less" };
            let tie = if figures.is_tie(row, name) {
                "; a tie"
            } else {
                ""
            };
            let title = format!("{row}: {name} ({better} is better{tie})");
            svg += &panel(&title, number * PANEL_HEIGHT, medians);
        }
        charts.push((*path, svg + "</svg>\n"));
    }
    charts.extend(timeline(figures).map(|svg| ("docs/images/timeline.svg", svg)));
    charts
}

fn background(height: usize) -> String {
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 680 {height}' width='680' \
         font-family='Helvetica, Arial, sans-serif' font-size='14' fill='#1f2328'>\n\
         <!-- Written by `cargo xtask docs` from docs/benchmarks.json. -->\n\
         <rect width='680' height='{height}' rx='8' fill='#f6f8fa'/>\n"
    )
}

/// One line for each subject, on a logarithmic scale from 1 ms to 10 s. `None` without figures.
pub(super) fn timeline(figures: &Figures) -> Option<String> {
    let series = BARS.map(|(subject, ..)| figures.values(bystander::TITLE, TIMELINE, subject));
    let seconds = series
        .iter()
        .map(|it| it.len())
        .max()
        .filter(|it| 1 < *it)?;
    let y = |ms: f64| 270.0 - 50.0 * ms.clamp(1.0, 10_000.0).log10();
    let mut parts = vec![
        background(310),
        format!(
            "<text x='20' y='30' font-weight='bold'>{}: {TIMELINE}</text>\n\
             <text x='70' y='292'>0 s</text>\
             <text x='660' y='292' text-anchor='end'>{seconds} s</text>\n",
            bystander::TITLE
        ),
    ];
    parts.extend([1.0, 10.0, 100.0, 1000.0, 10_000.0].map(|ms| {
        let line = y(ms);
        let text = y(ms) + 5.0;
        format!(
            "<path d='M70 {line}H660' stroke='#d0d7de'/>\
             <text x='62' y='{text}' text-anchor='end'>{ms}</text>\n"
        )
    }));
    for (number, ((_, name, colour), values)) in BARS.iter().zip(series).enumerate() {
        let points = values.iter().enumerate().map(|(second, ms)| {
            let x = 70.0 + 590.0 * second as f64 / (seconds - 1) as f64;
            format!("{x:.1},{:.1}", y(*ms))
        });
        parts.push(format!(
            "<polyline points='{}' fill='none' stroke='{colour}' stroke-width='2'/>\
             <text x='{}' y='54' fill='{colour}'>{name}</text>\n",
            points.collect::<Vec<_>>().join(" "),
            70 + number * 100
        ));
    }
    Some(parts.concat() + "</svg>\n")
}

fn panel(title: &str, top: usize, medians: [Option<f64>; 2]) -> String {
    let greatest = medians.into_iter().flatten().fold(0.0, f64::max);
    let y = top + 30;
    let mut svg = format!("<text x='20' y='{y}' font-weight='bold'>{title}</text>\n");
    let bars = BARS.iter().zip(medians).enumerate();
    svg.extend(bars.map(|(number, ((_, name, colour), value))| {
        let width = value.map_or(0.0, |value| (value / greatest * BAR_WIDTH_MAX).max(1.0));
        let text = value.map_or_else(|| "no figure".to_owned(), short);
        let y = top + 40 + number * 22;
        let end = 136.0 + width;
        let line = y + 14;
        format!(
            "<text x='20' y='{line}'>{name}</text>\
             <rect x='130' y='{y}' width='{width:.1}' height='18' fill='{colour}'/>\
             <text x='{end:.1}' y='{line}'>{text}</text>\n"
        )
    }));
    svg
}

#[cfg(test)]
mod tests {
    use super::{super::report::Table, *};

    #[test]
    fn bars_are_in_proportion_to_the_medians() {
        let svg = panel("Pause", 0, [Some(47.5), Some(4700.0)]);
        assert!(svg.contains("width='4.8'") && svg.contains("width='470.0'"));
    }

    #[test]
    fn a_tenfold_latency_is_one_line_higher_in_the_timeline() {
        let mut figures = Figures::default();
        assert_eq!(timeline(&figures), None);
        for ms in [1.0, 10.0, 1000.0] {
            figures.add(Table::Timelines, bystander::TITLE, TIMELINE, "kafka", ms);
        }
        let svg = timeline(&figures).unwrap_or_default();
        assert!(
            svg.contains("'70.0,270.0 365.0,220.0 660.0,120.0'"),
            "{svg}"
        );
    }

    #[test]
    fn a_missing_figure_has_no_bar() {
        let svg = panel("Pause", 0, [None, Some(1.0)]);
        assert!(svg.contains("width='0.0'") && svg.contains("no figure"));
    }
}
