//! Simulations in virtual time, seed by seed: the programs of `tests/sim`.

use crate::workspace;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Arguments for the simulation, such as `--seeds 2000 --jobs 2`. `--help` lists them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Runs a simulation from its own folder, where cargo finds its compiler flag.
pub(crate) fn run(program: &str, arguments: &Arguments) -> anyhow::Result<()> {
    let mut command = workspace::cargo(&workspace::root().join("tests/sim"), &workspace::target());
    command
        .args(["run", "--quiet", "--profile=sim", "--features=simulation"])
        .args(["--bin", program, "--"])
        .args(&arguments.arguments);
    workspace::run(&mut command)
}
