//! The programs of another commit of this repository, built below `target`.

use std::{
    path::PathBuf,
    process::{Command, Stdio},
};

use anyhow::Context;

use crate::workspace;

/// The debug build of a commit's broker, for tests. Each commit is built only once.
pub(crate) fn debug_broker(commit: &str) -> anyhow::Result<PathBuf> {
    let mut script = Command::new(workspace::root().join("scripts/build-commit"));
    script
        .args([commit, "odradek-broker"])
        .stderr(Stdio::inherit());
    Ok(PathBuf::from(workspace::output(&mut script)?.trim_end()).join("odradek-broker"))
}

/// The optimised build of a commit's broker, for benchmarks. `name` is any git revision, such as
/// `main` or `HEAD~3`. Its worktree is kept, so the next run builds only changes.
pub(crate) fn release_broker(name: &str) -> anyhow::Result<PathBuf> {
    let git = |arguments: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(workspace::root()).args(arguments);
        workspace::output(&mut git)
    };
    let commit = git(&["rev-parse", "--verify", &format!("{name}^{{commit}}")])?;
    let commit = commit.trim();
    println!(
        "the other commit is {}",
        git(&["log", "-1", "--format=%h %s", commit])?.trim()
    );

    let root = workspace::target_folder("other-commit")?;
    let path = root
        .to_str()
        .context("the path of the worktree is not UTF-8")?;
    // Makes git forget the worktree if `target` was removed.
    git(&["worktree", "prune"])?;
    if root.join(".git").exists() {
        git(&[
            "-C", path, "checkout", "--quiet", "--force", "--detach", commit,
        ])?;
    } else {
        git(&[
            "worktree", "add", "--quiet", "--force", "--detach", path, commit,
        ])?;
    }
    println!("building its broker");
    workspace::build_release_in(&root, &root.join("target"), "odradek-broker")
}
