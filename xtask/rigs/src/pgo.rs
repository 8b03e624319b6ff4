//! Builds the broker with profile-guided optimization (PGO), into `target/pgo/programs`.
//!
//! Both builds run in one copy of the workspace. The profile finds functions by their symbols,
//! which depend on the paths of the build.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use clap::ValueEnum;

use crate::{bench, packing, workspace};

const BROKER: &str = "odradek-broker";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Only this step, with the results of the earlier ones.
    step: Option<ProfileStep>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ProfileStep {
    /// Builds a broker that counts its branches.
    Instrument,
    /// Runs loads of the benchmark on three such brokers, and merges their counts.
    Train,
    /// Builds the broker again with that profile.
    Optimize,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    match arguments.step {
        Some(step) => println!("wrote {}", step.run()?.display()),
        None => println!("wrote {}", broker()?.display()),
    }
    Ok(())
}

/// Runs all steps, and returns the optimized broker.
pub(crate) fn broker() -> anyhow::Result<PathBuf> {
    // A missing tool must show before the first build.
    profdata()?;
    ensure!(
        workspace::is_installed("go", "version"),
        "the load of the training needs Go"
    );
    ProfileStep::Instrument.run()?;
    ProfileStep::Train.run()?;
    ProfileStep::Optimize.run()
}

impl ProfileStep {
    /// Returns the file that the step has written.
    fn run(self) -> anyhow::Result<PathBuf> {
        let _lock = workspace::lock("pgo")?;
        let folder = workspace::target_folder("pgo")?;
        let [counts, instrumented, profile] =
            ["counts", "instrumented", "broker.profdata"].map(|it| folder.join(it));
        match self {
            Self::Instrument => {
                let flag = format!("-Cprofile-generate={}", counts.display());
                build(&folder, &flag, instrumented)
            }
            Self::Train => {
                let broker = instrumented.join(BROKER);
                ensure!(broker.exists(), "run `cargo xtask pgo instrument` first");
                let mut merge = Command::new(profdata()?);
                let counts = packing::empty_folder(counts)?;
                bench::train(broker)?;
                workspace::run(merge.args(["merge", "-o"]).arg(&profile).arg(counts))?;
                Ok(profile)
            }
            Self::Optimize => {
                ensure!(profile.exists(), "run `cargo xtask pgo train` first");
                let flag = format!("-Cprofile-use={}", profile.display());
                build(&folder, &flag, folder.join("programs"))
            }
        }
    }
}

/// Builds the broker into the folder `out`, with one more flag for our own crates.
fn build(folder: &Path, flag: &str, out: PathBuf) -> anyhow::Result<PathBuf> {
    let source = folder.join("source");
    let target = folder.join("build");
    let program = packing::empty_folder(out)?.join(BROKER);
    workspace::copy_to(&source)?;
    let cargo = || workspace::cargo(&source, &target);
    // Cargo does not see the flag, so it would keep the crates of the other build.
    workspace::run(cargo().args(["clean", "--quiet", "--release", "--workspace"]))?;
    workspace::run(
        cargo()
            .args(["build", "--locked", "--release", "--package", BROKER])
            .env("RUSTC_WORKSPACE_WRAPPER", source.join("scripts/rustc-pgo"))
            .env("ODRADEK_PGO_FLAG", flag),
    )?;
    fs::copy(target.join("release").join(BROKER), &program)?;
    Ok(program)
}

/// The `llvm-profdata` of the compiler's version of LLVM: from rustup, or on the PATH.
fn profdata() -> anyhow::Result<PathBuf> {
    let rustc = |flag| {
        workspace::output(
            Command::new("rustc")
                .current_dir(workspace::root())
                .arg(flag),
        )
    };
    let wanted = llvm_major(&rustc("-vV")?).context("find the compiler's version of LLVM")?;
    let of_rustup = Path::new(rustc("--print=target-libdir")?.trim()).join("../bin/llvm-profdata");
    let fits = |program: &PathBuf| {
        let version = workspace::output(Command::new(program).arg("--version"));
        version.is_ok_and(|it| llvm_major(&it) == Some(wanted))
    };
    [of_rustup, "llvm-profdata".into()]
        .into_iter()
        .find(fits)
        .with_context(|| {
            format!("PGO needs llvm-profdata {wanted}: run `rustup component add llvm-tools`")
        })
}

fn llvm_major(version: &str) -> Option<u32> {
    let number = version
        .split_once("LLVM version")?
        .1
        .trim_start_matches([':', ' ']);
    number.split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_compiler_and_the_tool_name_their_versions_differently() {
        assert_eq!(
            llvm_major("release: 1.95.0\nLLVM version: 22.1.2\n"),
            Some(22)
        );
        assert_eq!(llvm_major("LLVM:\n  LLVM version 14.0.6\n"), Some(14));
    }

    #[test]
    fn only_crates_that_are_optimized_for_speed_get_the_flag() -> anyhow::Result<()> {
        for (level, gets_flag) in [("opt-level=3", true), ("opt-level=s", false)] {
            let mut wrapper = Command::new(workspace::root().join("scripts/rustc-pgo"));
            wrapper
                .env("ODRADEK_PGO_FLAG", "-Cflag")
                .args(["echo", level]);
            assert_eq!(
                workspace::output(&mut wrapper)?.contains("-Cflag"),
                gets_flag
            );
        }
        Ok(())
    }
}
