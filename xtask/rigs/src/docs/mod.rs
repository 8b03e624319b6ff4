//! Writes the pages and charts that are made from the code and from stored results.
//!
//! - [`resources`]: the fields of the custom resources, from their definitions.
//! - [`chart_values`]: the values of the Helm chart, from its defaults and its schema.
//! - [`metrics`]: the metrics, from their declarations in the source.
//! - [`schema`]: describes a value of a JSON schema in words.
//!
//! `bench` and `compat` turn their own results into Markdown. A test of the broker checks and
//! writes the page of configuration keys, so xtask does not depend on the broker.
//!
//! **Invariant:** a test fails while a generated file differs from its source.

mod chart_values;
mod metrics;
mod resources;
mod schema;

use std::{fs, process::Command};

use anyhow::Context;

use crate::{bench, compat, workspace};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Leave out the page of configuration keys, which needs a build of the broker's tests.
    #[arg(long)]
    no_configuration: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    for (path, text) in files()? {
        if workspace::read(path).ok().as_ref() != Some(&text) {
            fs::write(workspace::root().join(path), text)
                .with_context(|| format!("write {path}"))?;
            println!("wrote {path}");
        }
    }
    if arguments.no_configuration {
        return Ok(());
    }
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command
        .current_dir(workspace::root())
        .args(["test", "--quiet", "--workspace"])
        .args(["--lib", "document::"])
        .env("ODRADEK_UPDATE_DOCS", "1");
    workspace::run(&mut command)
}

/// The path and the right content of each generated file.
fn files() -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut files = bench::files()?;
    files.extend([
        ("docs/reference/chart-values.md", chart_values::page()?),
        ("docs/reference/client-matrix.md", compat::page()?),
        ("docs/reference/metrics.md", metrics::page()?),
        ("docs/reference/resources.md", resources::page()?),
    ]);
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_generated_file_agrees_with_its_source() {
        let mut outdated = files().expect("the sources can be read");
        outdated.retain(|(path, text)| workspace::read(path).ok().as_ref() != Some(text));
        let paths: Vec<_> = outdated.iter().map(|(path, _)| path).collect();
        assert!(paths.is_empty(), "run cargo xtask docs for {paths:?}");
    }
}
