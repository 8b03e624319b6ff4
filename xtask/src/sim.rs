//! Simulations in virtual time, seed by seed: `tests/sim` and `tests/sim-quorum`.

use std::process::Command;

use crate::workspace;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Arguments for the simulation, such as `--seeds 2000 --jobs 2`. `--help` lists them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Runs the simulation in `folder`. It is a separate workspace, so that no other build gets its
/// compiler flags.
pub(crate) fn run(folder: &str, arguments: &Arguments) -> anyhow::Result<()> {
    let mut command = Command::new("cargo");
    workspace::separate_target(&mut command, folder.trim_start_matches("tests/"));
    command
        .current_dir(workspace::root().join(folder))
        .args(["run", "--quiet", "--release", "--"])
        .args(&arguments.arguments);
    workspace::run(&mut command)
}
