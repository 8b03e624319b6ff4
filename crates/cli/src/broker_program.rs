//! Finds the program `odradek-broker`, for the tools that hand their work over to it.

use std::{env, io, os::unix::process::CommandExt as _, path::PathBuf, process::Command};

use crate::{ToolOutcome, output};

/// The name of the program, and of its processes.
pub(crate) const NAME: &str = "odradek-broker";

/// The broker in `ODRADEK_BIN_DIR`, or else beside this program, or else on the PATH.
pub(crate) fn command() -> Command {
    let beside = || {
        let path = env::current_exe().ok()?.with_file_name(NAME);
        path.exists().then_some(path)
    };
    let chosen = env::var_os("ODRADEK_BIN_DIR").filter(|folder| !folder.is_empty());
    let chosen = chosen.map(|folder| PathBuf::from(folder).join(NAME));
    Command::new(chosen.or_else(beside).unwrap_or_else(|| NAME.into()))
}

/// Replaces this process by the broker. Returns only if that fails.
pub(crate) fn replace_process(command: &mut Command) -> ToolOutcome {
    let error = command.exec();
    output::error(&explain(command, &error));
    ToolOutcome::Failed
}

/// The message for a broker that cannot be run.
pub(crate) fn explain(command: &Command, error: &io::Error) -> String {
    format!(
        "cannot run {}: {error}. Install {NAME} beside odradek, or name its folder in \
         ODRADEK_BIN_DIR",
        command.get_program().display()
    )
}
