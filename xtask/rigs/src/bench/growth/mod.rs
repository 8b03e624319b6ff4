//! Measures scalability for docs/benchmarks.md: whether idle things make requests cost more, and
//! whether time and memory grow faster than the job.
//!
//! - [`scenarios`]: the things that grow, and the requests that are measured.
//! - [`comparison`]: one scenario at two sizes.
//! - [`history`]: a producer beside a consumer of old records.
//! - [`console`]: the web console of a large broker, as a command of its own.
//! - [`subject`]: a broker, and the resources that it uses.
//! - [`requests`], [`wire`]: a minimal client.
//! - [`page`]: the table.

mod comparison;
pub(super) mod console;
mod history;
mod page;
mod requests;
mod scenarios;
mod subject;
mod wire;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::workspace;

/// The limit of open files, for this program and the brokers. It is fixed, because it decides the
/// size of a broker's cache of open files.
const OPEN_FILES: u64 = 20_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Only these dimensions, separated by commas. The default is all dimensions.
    #[arg(long, value_delimiter = ',', conflicts_with = "save")]
    dimensions: Vec<Dimension>,
    /// Gigabytes that the consumer of the dimension `history` reads.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    history_gb: u16,
    /// Write the table into docs/benchmarks.md.
    #[arg(long)]
    save: bool,
    /// The first of four ports, below 32768.
    #[arg(long, default_value_t = 19692, value_parser = clap::value_parser!(u16).range(1..32765))]
    port: u16,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Dimension {
    Partitions,
    Connections,
    Groups,
    Producers,
    Aborted,
    Segments,
    History,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let is_debug = workspace::is_debug_wanted();
    ensure!(
        !(arguments.save && is_debug),
        "--save needs an optimised broker"
    );
    let program = workspace::build_release("odradek-broker")?;
    limit_open_files()?;
    let dimensions = match arguments.dimensions.as_slice() {
        [] => Dimension::value_variants(),
        chosen => chosen,
    };
    println!("{}", page::TABLE_HEAD);
    let mut rows = Vec::new();
    for dimension in dimensions {
        let compare = |scenario| comparison::run(scenario, &program, arguments.port);
        let measured = match dimension {
            Dimension::Partitions => compare(&scenarios::PARTITIONS),
            Dimension::Connections => compare(&scenarios::CONNECTIONS),
            Dimension::Groups => compare(&scenarios::GROUPS),
            Dimension::Producers => compare(&scenarios::PRODUCERS),
            Dimension::Aborted => compare(&scenarios::ABORTED),
            Dimension::Segments => compare(&scenarios::SEGMENTS),
            Dimension::History => history::run(arguments.history_gb, &program, arguments.port),
        };
        for row in measured.with_context(|| format!("measure {dimension:?}"))? {
            println!("{row}");
            rows.push(row);
        }
    }
    if arguments.save {
        page::save(&rows)?;
    }
    Ok(())
}

fn limit_open_files() -> anyhow::Result<()> {
    let allowed = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    ensure!(
        OPEN_FILES <= allowed,
        "the run needs {OPEN_FILES} open files, but `ulimit -Hn` is {allowed}"
    );
    let current = Some(OPEN_FILES);
    let maximum = Some(OPEN_FILES);
    Ok(setrlimit(Resource::Nofile, Rlimit { current, maximum })?)
}
