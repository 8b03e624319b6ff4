//! Runs the benchmark of the planner that balances by load. It needs no broker, so only
//! `crates/placement` is built with optimizations.

use crate::workspace;

pub(super) fn run() -> anyhow::Result<()> {
    let mut cargo = workspace::cargo(workspace::root(), &workspace::target());
    cargo.args(["run", "--quiet", "--release"]);
    workspace::run(cargo.args(["--package=odradek-placement", "--example=balance"]))
}
