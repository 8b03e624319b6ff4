//! Simulations in virtual time, seed by seed: the programs of `tests/sim`.

use std::process::Command;

use crate::workspace;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Arguments for the simulation, such as `--seeds 2000 --jobs 2`. `--help` lists them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Runs a simulation. They have a separate workspace, so that no other build gets their compiler
/// flags.
pub(crate) fn run(program: &str, arguments: &Arguments) -> anyhow::Result<()> {
    let mut command = Command::new("cargo");
    workspace::separate_target(&mut command, "sim");
    command
        .current_dir(workspace::root().join("tests/sim"))
        .args(["run", "--quiet", "--release", "--bin", program, "--"])
        .args(&arguments.arguments);
    workspace::run(&mut command)
}
