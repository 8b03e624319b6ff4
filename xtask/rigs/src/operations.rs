//! Runs the commands of the manual as printed: the README's section "Start", the quick start, and
//! then the tasks of docs/operations on a cluster of three brokers.
//!
//! Each block of commands becomes a file. `operations.sh` runs these files, and checks the results.

use std::{collections::BTreeMap, fs, os::unix::fs::symlink, process::Command};

use anyhow::{Context, ensure};

use crate::workspace;

const SCRIPT: &str = include_str!("operations.sh");

const CLUSTER: &str = "docs/operations/cluster.md";
const SCALING: &str = "docs/operations/scaling.md";

/// The name of each task in the script, its page, and the heading of its section.
const TASKS: [(&str, &str, &str); 10] = [
    ("readme", "README.md", "Start"),
    ("cluster", CLUSTER, "Create a cluster"),
    ("votes", CLUSTER, "Controller quorum"),
    ("move", SCALING, "Reassign partitions"),
    ("rebalance", SCALING, "Rebalance"),
    ("grow", SCALING, "Change the replication factor"),
    ("add", SCALING, "Add a broker"),
    ("drain", SCALING, "Drain a broker"),
    ("remove", SCALING, "Remove a broker"),
    ("replace", SCALING, "Replace a broker"),
];

pub(crate) fn run() -> anyhow::Result<()> {
    let folder = workspace::target_folder("operations")?;
    fs::remove_dir_all(&folder)?;
    fs::create_dir_all(folder.join("printed"))?;
    for shared in ["bin", "config", "scripts"] {
        symlink(workspace::root().join(shared), folder.join(shared))?;
    }
    for program in ["odradek", "odradek-broker"] {
        let built = workspace::build_debug(program)?.canonicalize()?;
        symlink(built, folder.join(program))?;
    }
    for (file, commands) in printed()? {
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
    println!("the commands of the manual work as printed");
    Ok(())
}

/// The commands of the quick start and of each task, by the names of their files.
pub(crate) fn printed() -> anyhow::Result<BTreeMap<String, String>> {
    let read = |page: &str| fs::read_to_string(workspace::root().join(page));
    let quick_start = blocks(&read("docs/quick-start.md")?).collect();
    let mut printed = BTreeMap::from([("printed/quick-start".to_owned(), quick_start)]);
    for (task, page, heading) in TASKS {
        let document = read(page)?;
        let section = document.split("\n## ").find(|it| it.starts_with(heading));
        let section = section.with_context(|| format!("find \"{heading}\" in {page}"))?;
        for (number, commands) in (1..).zip(blocks(section)) {
            printed.insert(format!("printed/{task}-{number}"), commands);
        }
    }
    Ok(printed)
}

/// The indented blocks of a text, without their indentation.
fn blocks(text: &str) -> impl Iterator<Item = String> {
    let indented = text.split("\n\n").filter_map(|it| it.strip_prefix("    "));
    indented.map(|block| block.replace("\n    ", "\n") + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_uses_every_block_of_every_task() -> anyhow::Result<()> {
        for file in printed()?.keys() {
            ensure!(SCRIPT.contains(file), "operations.sh does not use {file}");
        }
        Ok(())
    }
}
