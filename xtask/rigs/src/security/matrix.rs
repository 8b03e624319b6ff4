//! Compares the responses of two brokers to the requests of `tests/compat/rights`.

use std::{fs, process::Command};

use anyhow::{Context, ensure};

use super::setup::Setup;
use crate::workspace;

/// How many cells a seed chooses.
const SAMPLE_CELLS: usize = 300;

/// Asks the running broker. Each line of the result is `REQUEST, ACLS: ANSWER`.
pub(super) fn ask(setup: &Setup, seed: Option<u64>) -> anyhow::Result<String> {
    let (seed, cells) = seed.map_or((0, usize::MAX), |seed| (seed, SAMPLE_CELLS));
    let mut command = Command::new(workspace::build_debug("odradek-compat-rights")?);
    command.args([setup.address("PLAINTEXT"), setup.address("SASL_PLAINTEXT")]);
    workspace::output(command.args([seed.to_string(), cells.to_string()]))
}

/// Prints and counts the differences that the page does not list. A listed difference is a table
/// row that begins with the request, our answer and Kafka's answer.
pub(super) fn compare(ours: &str, theirs: &str) -> anyhow::Result<usize> {
    let page = "docs/internals/testing.md";
    let document = fs::read_to_string(workspace::root().join(page))?;
    let cells = ours.lines().count();
    ensure!(
        0 < cells && cells == theirs.lines().count(),
        "answers are missing"
    );
    let mut named = 0;
    let mut unnamed = 0;
    for (ours, theirs) in ours.lines().zip(theirs.lines()).filter(|(a, b)| a != b) {
        let (cell, ours) = ours.split_once(": ").context("find the answer")?;
        let theirs = theirs.strip_prefix(&format!("{cell}: "));
        let theirs = theirs.context("the brokers were asked different cells")?;
        let (request, _) = cell.split_once(", ").context("find the request")?;
        if document.contains(&format!("| {request} | `{ours}` | `{theirs}` |")) {
            named += 1;
        } else {
            unnamed += 1;
            println!("{cell}: Odradek answers {ours}, Apache Kafka {theirs}");
        }
    }
    let equal = cells - named - unnamed;
    println!(
        "matrix: {cells} cells, {equal} equal, {named} differ as documented, {unnamed} differ"
    );
    Ok(unnamed)
}
