//! Planted faults: each must be noticed by the test that exists for it.
//!
//! `tests/mutants/NAME.patch` begins with a description of the fault and lines `Caught by: cargo
//! …`. The patch follows. The faults are planted in a copy of the workspace, never in the workspace
//! itself.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use odradek_harness::process::wait_at_most;

use crate::workspace;

const FOLDER: &str = "tests/mutants";
const CAUGHT_BY: &str = "Caught by: cargo ";
/// The time limit, including builds. A test that hangs counts as having caught the fault.
const LIMIT: Duration = Duration::from_hours(1);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Run only the patches with these names. The default is all patches.
    names: Vec<String>,
    /// Only check that the patches still apply. This takes seconds.
    #[arg(long)]
    check: bool,
}

/// One planted fault with one of the tests that must notice it.
struct Mutant {
    name: String,
    patch: PathBuf,
    /// Arguments of cargo that run the test.
    test: Vec<String>,
}

/// How a run of a test ended.
#[derive(Debug, PartialEq, Eq)]
enum TestOutcome {
    Passed,
    Failed,
    DidNotCompile,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let mutants = read_all(&arguments.names)?;
    for mutant in &mutants {
        apply(mutant, workspace::root(), &["--check"])?;
    }
    let patches: BTreeSet<_> = mutants.iter().map(|it| &it.name).collect();
    println!("{} patches apply", patches.len());
    if arguments.check {
        return Ok(());
    }
    let copy = workspace::target_folder("mutants")?.join("workspace");
    workspace::copy_to(&copy)?;
    let mut tried = BTreeSet::new();
    for mutant in mutants.iter().filter(|it| tried.insert(&it.test)) {
        let outcome = mutant.run_test(&copy)?;
        ensure!(
            outcome == TestOutcome::Passed,
            "{}: its test fails without the fault: see {}",
            mutant.name,
            mutant.log()?.display()
        );
    }
    let mut missed = 0;
    for mutant in &mutants {
        apply(mutant, &copy, &[])?;
        let begin = Instant::now();
        let outcome = mutant.run_test(&copy)?;
        apply(mutant, &copy, &["--reverse"])?;
        let verdict = match outcome {
            TestOutcome::Failed => "caught",
            TestOutcome::Passed => "MISSED",
            TestOutcome::DidNotCompile => "DOES NOT COMPILE",
        };
        missed += usize::from(outcome != TestOutcome::Failed);
        let name = &mutant.name;
        let seconds = begin.elapsed().as_secs();
        println!(
            "{verdict}: {name} by cargo {} ({seconds} s)",
            mutant.test.join(" ")
        );
    }
    match missed {
        0 => Ok(()),
        _ => bail!("{missed} of {} faults were not caught", mutants.len()),
    }
}

fn read_all(names: &[String]) -> anyhow::Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for file in workspace::files()? {
        let name = file
            .strip_prefix(FOLDER)
            .and_then(|name| name.strip_suffix(".patch"));
        if let Some(name) = name.map(|name| name.trim_start_matches('/'))
            && (names.is_empty() || names.iter().any(|wanted| wanted == name))
        {
            let patch = workspace::root().join(&file);
            let tests = tests_of(&fs::read_to_string(&patch)?);
            ensure!(
                !tests.is_empty(),
                "{file}: write `{CAUGHT_BY}…` above the patch"
            );
            mutants.extend(tests.into_iter().map(|test| Mutant {
                name: name.to_owned(),
                patch: patch.clone(),
                test,
            }));
        }
    }
    for name in names {
        let is_known = mutants.iter().any(|mutant| mutant.name == *name);
        ensure!(is_known, "there is no {FOLDER}/{name}.patch");
    }
    Ok(mutants)
}

/// The arguments of cargo for each test that the head of a patch names.
fn tests_of(patch: &str) -> Vec<Vec<String>> {
    let head = patch.lines().take_while(|line| !line.starts_with("--- "));
    let named = head.filter_map(|line| line.strip_prefix(CAUGHT_BY));
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect();
    named.map(words).collect()
}

fn apply(mutant: &Mutant, root: &Path, flags: &[&str]) -> anyhow::Result<()> {
    let mut git = Command::new("git");
    git.current_dir(root)
        // The copy is inside a repository that ignores it. git must not find that repository.
        .env("GIT_CEILING_DIRECTORIES", root.parent().unwrap_or(root))
        .arg("apply")
        .args(flags)
        .arg(&mutant.patch);
    workspace::output(&mut git).with_context(|| format!("apply {}", mutant.name))?;
    Ok(())
}

impl Mutant {
    /// The file with the output of the last test run.
    fn log(&self) -> anyhow::Result<PathBuf> {
        let log = workspace::target_folder("mutants")?.join(&self.name);
        Ok(log.with_extension("log"))
    }

    fn run_test(&self, root: &Path) -> anyhow::Result<TestOutcome> {
        let path = self.log()?;
        let log = File::create(&path)?;
        // A planted fault must never reach the build directory of the real workspace.
        let mut command = workspace::cargo(root, &root.join("target"));
        command
            .args(&self.test)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        let child = command.spawn().context("start cargo")?;
        let status = wait_at_most(child, LIMIT)?;
        let printed = fs::read_to_string(&path)?;
        Ok(if status.is_some_and(|status| status.success()) {
            TestOutcome::Passed
        } else if printed.contains("error: could not compile") {
            TestOutcome::DidNotCompile
        } else {
            TestOutcome::Failed
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_named_above_the_patch() {
        let patch = "No sync.\n\nCaught by: cargo test a\nCaught by: cargo xtask sim\n\n--- a/x\n";
        assert_eq!(tests_of(patch), [["test", "a"], ["xtask", "sim"]]);
        assert!(tests_of("No sync.\n--- a/x\nCaught by: cargo test").is_empty());
    }
}
