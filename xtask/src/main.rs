//! Automation for people who work on Odradek: `cargo xtask COMMAND`.
//!
//! - [`tidy`]: house rules that neither rustfmt nor clippy knows.
//! - [`client_api`]: compares the API of the Rust client with the released one.
//! - [`fuzz`]: a bounded run of every fuzz target.
//! - [`mutants`]: planted faults that tests must notice.
//! - [`sim`]: a broker, or the metadata quorum, in virtual time, with injected faults.
//!
//! All other commands are in `xtask/rigs`, which is built on demand.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "it talks to a person"
)]

mod client_api;
mod fuzz;
mod mutants;
mod sim;
mod tidy;

use std::{ffi::OsString, os::unix::process::CommandExt as _, process::ExitCode};

use clap::{Parser, Subcommand};
use xtask::workspace;

/// Automation for people who work on Odradek.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", after_help = OTHERS)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

const OTHERS: &str = "`cargo xtask list` names the other commands, such as bench, compat and soak.";

#[derive(Debug, Subcommand)]
enum Command {
    /// Checks the project's rules: sizes, words, module docs, dependencies between crates and
    /// modules, links.
    Tidy,
    /// Checks that the Rust client has kept its released API.
    ClientApi(client_api::Arguments),
    /// Runs every fuzz target for a while.
    Fuzz(fuzz::Arguments),
    /// Plants faults in a copy of the workspace and shows which tests notice them.
    Mutants(mutants::Arguments),
    /// Runs a broker, or a cluster, through crashes, power losses and other failures, seed by seed.
    Sim(sim::Arguments),
    /// Runs voters of the metadata quorum through crashes and lost messages, seed by seed.
    SimQuorum(sim::Arguments),
    /// Names the commands that run real programs.
    List,
    #[command(external_subcommand)]
    Rig(Vec<OsString>),
}

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Tidy => tidy::run(),
        Command::ClientApi(arguments) => client_api::run(&arguments),
        Command::Fuzz(arguments) => fuzz::run(&arguments),
        Command::Mutants(arguments) => mutants::run(&arguments),
        Command::Sim(arguments) => sim::run("odradek-sim", &arguments),
        Command::SimQuorum(arguments) => sim::run("odradek-sim-quorum", &arguments),
        Command::List => Err(become_rig(&["--help".into()])),
        Command::Rig(words) => Err(become_rig(&words)),
    }
}

/// Replaces this process, so that signals reach the command. Returns only after a failure.
fn become_rig(words: &[OsString]) -> anyhow::Error {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args(["run", "--quiet", "--bin", "xtask-rigs", "--"]);
    anyhow::Error::from(cargo.args(words).exec()).context("start cargo")
}
