//! Another commit of this repository, built in a worktree of its own below `target`.

use std::{path::PathBuf, process::Command};

use anyhow::Context;

use crate::workspace;

/// The worktree is kept, so the next run builds only the changes.
#[derive(Debug)]
pub(crate) struct OtherCommit {
    root: PathBuf,
    /// The path of the built broker.
    pub(crate) broker: PathBuf,
}

/// How the broker is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// For benchmarks.
    Optimised,
    /// For tests. It builds faster.
    Debug,
}

impl OtherCommit {
    /// Checks the commit out and builds its broker. `name` is any git revision, such as `main` or
    /// `HEAD~3`.
    pub(crate) fn build(name: &str, build: Build) -> anyhow::Result<Self> {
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
        let broker = match build {
            Build::Optimised => workspace::build_release_in(&root, "odradek-broker")?,
            Build::Debug => workspace::build_debug_in(&root, "odradek-broker")?,
        };
        Ok(Self { root, broker })
    }

    /// Builds its command-line tools.
    pub(crate) fn build_cli(&self) -> anyhow::Result<PathBuf> {
        workspace::build_release_in(&self.root, "odradek")
    }
}
