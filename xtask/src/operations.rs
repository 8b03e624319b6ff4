//! Runs the tasks of docs/operations.md as printed, on the three brokers of the README. The
//! README's section "Start" runs first, as for a reader who follows it from the top.
//!
//! Each block of commands becomes a file. `operations.sh` runs these files, and checks the results.

use std::{collections::BTreeMap, fs, os::unix::fs::symlink, process::Command};

use anyhow::{Context, ensure};

use crate::workspace;

const SCRIPT: &str = include_str!("operations.sh");

/// The name of each task in the script, and the heading of its section.
const TASKS: [(&str, &str); 8] = [
    ("votes", "Who votes"),
    ("move", "Move partitions"),
    ("rebalance", "Rebalance"),
    ("grow", "Grow a topic's replication"),
    ("add", "Add a broker"),
    ("drain", "Drain a broker"),
    ("remove", "Remove a broker"),
    ("replace", "Replace a broker"),
];

pub(crate) fn run() -> anyhow::Result<()> {
    let folder = workspace::target_folder("operations")?;
    fs::remove_dir_all(&folder)?;
    fs::create_dir_all(folder.join("printed"))?;
    for shared in ["bin", "config"] {
        symlink(workspace::root().join(shared), folder.join(shared))?;
    }
    for program in ["odradek", "odradek-broker"] {
        let built = workspace::build_debug(program)?.canonicalize()?;
        symlink(built, folder.join(program))?;
    }
    let mut printed = blocks(
        "README.md",
        &[("start", "Start"), ("cluster", "Three brokers")],
    )?;
    printed.extend(blocks("docs/operations.md", &TASKS)?);
    for (file, commands) in printed {
        let commands = commands.replace("/tmp/odradek", "other-data");
        let commands = commands.replace("CLUSTER_ID", "$id");
        fs::write(folder.join(file), commands.replace("DIRECTORY_ID", "$lost"))?;
    }
    let status = Command::new("bash")
        .args(["-exc", SCRIPT])
        .current_dir(&folder)
        .env("ODRADEK_BIN_DIR", &folder)
        .env("LOG_DIR", folder.join("logs"))
        .env("XDG_DATA_HOME", folder.join("data"))
        .status()?;
    ensure!(status.success(), "a printed command failed");
    println!("the commands of docs/operations.md work as printed");
    Ok(())
}

/// The indented blocks of these sections, by the names of their files.
fn blocks(document: &str, tasks: &[(&str, &str)]) -> anyhow::Result<BTreeMap<String, String>> {
    let document = fs::read_to_string(workspace::root().join(document))?;
    let mut blocks = BTreeMap::new();
    for (task, heading) in tasks {
        let section = document.split("\n## ").find(|it| it.starts_with(heading));
        let section = section.with_context(|| format!("find the section \"{heading}\""))?;
        let indented = section
            .split("\n\n")
            .filter_map(|it| it.strip_prefix("    "));
        for (number, block) in (1..).zip(indented) {
            let commands = block.replace("\n    ", "\n") + "\n";
            blocks.insert(format!("printed/{task}-{number}"), commands);
        }
    }
    Ok(blocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_uses_every_block_of_every_task() -> anyhow::Result<()> {
        for file in blocks("docs/operations.md", &TASKS)?.keys() {
            ensure!(SCRIPT.contains(file), "operations.sh does not use {file}");
        }
        Ok(())
    }
}
