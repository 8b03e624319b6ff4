//! The figures as a table, and the place of that table in docs/benchmarks.md.

use std::{fmt, fs};

use anyhow::Context;

use crate::{markdown, workspace};

pub(super) const PAGE: &str = "docs/benchmarks.md";
const BEGIN: &str = "<!-- Written by `cargo xtask bench growth --save`, from here -->";

pub(super) const TABLE_HEAD: &str =
    "| Case | Figure | Usual | Grown | Ratio |\n|---|---|--:|--:|--:|";

/// One figure in the usual case and in the grown case.
#[derive(Debug)]
pub(super) struct Row {
    /// Empty if the row continues the case of the row above.
    pub(super) heading: String,
    figure: String,
    values: [f64; 2],
}

impl Row {
    pub(super) fn new(figure: &str, values: [f64; 2]) -> Self {
        Self {
            heading: String::new(),
            figure: figure.to_owned(),
            values,
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heading = &self.heading;
        let figure = &self.figure;
        let [usual, grown] = self.values;
        write!(f, "| {heading} | {figure} | {usual:.0} | {grown:.0} | ")?;
        if 0.0 < usual {
            write!(f, "{:.2} |", grown / usual)
        } else {
            write!(f, "|")
        }
    }
}

/// The processors of this machine, in words.
pub(super) fn machine() -> anyhow::Result<String> {
    let processors = fs::read_to_string("/proc/cpuinfo")?;
    let mut lines = processors.lines();
    let model = lines.find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or("an unknown processor", |(_, model)| model);
    Ok(format!(
        "{} cores of {model}",
        std::thread::available_parallelism()?
    ))
}

pub(super) fn save(rows: &[Row]) -> anyhow::Result<()> {
    let page = with_figures(&workspace::read(PAGE)?, &machine()?, rows);
    let page = page.with_context(|| format!("find the figures in {PAGE}"))?;
    Ok(fs::write(workspace::root().join(PAGE), page)?)
}

fn with_figures(page: &str, machine: &str, rows: &[Row]) -> Option<String> {
    let rows: Vec<_> = rows.iter().map(Row::to_string).collect();
    let rows = rows.join("\n");
    let part = format!("Measured on {machine}.\n\n{TABLE_HEAD}\n{rows}\n");
    markdown::with_part(page, BEGIN, &part)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn saving_replaces_the_earlier_figures_of_the_page() {
        let save = |page: &str, values| with_figures(page, "m", &[Row::new("f", values)]).unwrap();
        let page = workspace::read(PAGE).unwrap();
        let once = save(&page, [20.0, 30.0]);
        assert!(once.contains("| f | 20 | 30 | 1.50 |\n"));
        assert_eq!(save(&save(&page, [0.0, 1.0]), [20.0, 30.0]), once);
    }
}
