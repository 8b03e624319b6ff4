//! Prints lines and tables.
//!
//! **Invariant:** no control character reaches the terminal. Any client can choose a group id.
//!
//! A line that cannot be written is ignored, so that a closed pipe never ends a command midway.

use std::io::{self, Write};

use anyhow::Context;

/// Writes text, and a line end, to standard output.
pub(crate) fn line(text: &str) {
    let _ = writeln!(io::stdout(), "{}", printable(text));
}

/// Writes text, and a line end, to standard error.
pub(crate) fn error(text: &str) {
    let _ = writeln!(io::stderr(), "{}", printable(text));
}

/// Writes a text that is useless unless it is complete, such as a manifest.
pub(crate) fn result(text: &str) -> anyhow::Result<()> {
    write!(io::stdout(), "{}", printable(text)).context("cannot write the result")
}

fn printable(text: &str) -> String {
    let is_control = |it: char| it.is_control() && it != '\n' && it != '\t';
    text.replace(is_control, "\u{fffd}")
}

/// The lines of a table with aligned columns.
pub(crate) fn table<const N: usize>(titles: [&str; N], rows: Vec<[String; N]>) -> Vec<String> {
    let rows = [vec![titles.map(str::to_owned)], rows].concat();
    let mut widths = [0; N];
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths);
        let cells = cells.map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// `1 broker`, `2 brokers`
pub(crate) fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// `1.2 GB`
pub(crate) fn size(bytes: u64) -> String {
    bytesize::ByteSize(bytes).display().si().to_string()
}
