//! Tests the operator on a real Kubernetes. Each folder of `tests/e2e/scenarios` is a scenario, and
//! its script `steps` has the actions and the checks. `tests/e2e/lib` has the shared scripts.
//!
//! A scenario also fails if a broker or an operator logs an unexpected ERROR. Each line of its file
//! `allowed-errors` is a part of an ERROR line that may appear.
//!
//! - [`needs`]: what a scenario declares that it needs.
//! - [`results`]: the outcomes of a run.

mod needs;
mod results;

use std::{
    collections::BTreeSet,
    fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Instant,
};

use anyhow::{Context, bail, ensure};
use odradek_harness::log_errors;
use serde_json::Value;

use self::results::{Results, ScenarioOutcome};
use crate::{image, kubernetes::Kubernetes, s3, statistics::median, workspace};

/// The image of the client that puts load on a cluster.
const LOAD_IMAGE: &str = "localhost/odradek-load:test";

/// The image of Java's clients, for the scenarios that need `java`.
const JAVA_IMAGE: &str = "localhost/odradek-java:test";

/// The image of an S3 server, for the scenarios that need `s3`.
const S3_IMAGE: &str = "localhost/odradek-s3:test";

/// Makes an image with this name, and returns its archive.
type Build = fn(&str) -> anyhow::Result<PathBuf>;

/// The images for the scenarios that need `connect`, each with its variable.
const CONNECT_IMAGES: [(&str, &str, Build); 3] = [
    (
        "CONNECT_IMAGE",
        "localhost/odradek-connect:test",
        image::connect::workers,
    ),
    (
        "PLUGINS_IMAGE",
        "localhost/odradek-plugins:test",
        image::connect::plugins,
    ),
    (
        "POSTGRES_IMAGE",
        "localhost/odradek-postgres:test",
        image::connect::postgres,
    ),
];

/// The exit code of `tests/e2e/lib/needs` if a need is not met. It prints the reason first.
const SKIPPED: i32 = 77;

/// The time limit of a script, for `timeout`. A scenario may have to build an earlier commit.
const TIME_LIMIT: &str = "60m";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The scenarios, by their folders in tests/e2e/scenarios. The default is all scenarios.
    scenarios: Vec<String>,
    /// The kubeconfig of the cluster to use. Its nodes must have the images already. Scenarios
    /// delete resources: never use a cluster that other people need.
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<std::path::PathBuf>,
    /// Builds optimised programs, for measurements.
    #[arg(long)]
    release: bool,
    /// Runs each scenario this many times, and prints the median of its clients' measurements.
    #[arg(long, default_value_t = 1, value_name = "NUMBER")]
    times: usize,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let folder = workspace::root().join("tests/e2e");
    let scenarios = chosen(&folder, &arguments.scenarios)?;
    // Find the cluster before any build, because there may be none.
    let kubernetes = Kubernetes::find(arguments.kubeconfig.as_deref())?;
    let work = workspace::target_folder("e2e")?;
    let readme = fs::read_to_string(workspace::root().join("README.md"))?;
    fs::write(work.join("readme"), blocks(&readme, "## On Kubernetes"))?;
    let client = if arguments.release {
        workspace::build_load()?
    } else {
        workspace::build_debug("odradek-load")?
    };
    kubernetes.load_image(&image::of_program(&client, LOAD_IMAGE)?)?;
    let mut stage = Stage {
        kubernetes,
        folder,
        work,
        provided: BTreeSet::new(),
        plugin: PathBuf::new(),
        debug: !arguments.release,
        needs_reset: false,
    };
    stage.reset("record")?;
    let mut results = Results::default();
    for scenario in scenarios {
        println!("== {scenario}");
        let began = Instant::now();
        let outcome = stage.run(&scenario, arguments.times);
        let outcome = outcome.unwrap_or_else(ScenarioOutcome::Failed);
        println!("== {scenario} {outcome}");
        results.add(scenario, outcome, began.elapsed());
    }
    println!("\n{results}");
    results.verdict()
}

/// The cluster and the folders that all scenarios use.
struct Stage {
    kubernetes: Kubernetes,
    /// The folder `tests/e2e`.
    folder: PathBuf,
    /// The folder for the files of one run.
    work: PathBuf,
    /// The needs whose images and programs are in place.
    provided: BTreeSet<String>,
    /// The program `kubectl-odradek`; empty until a scenario needs it.
    plugin: PathBuf,
    /// Whether programs are debug builds, as for the tests.
    debug: bool,
    /// Whether a scenario has stopped midway. The reset waits for the next scenario, so that the
    /// last failure can be inspected.
    needs_reset: bool,
}

impl Stage {
    /// Runs a scenario this many times, if the cluster has what it needs.
    fn run(&mut self, scenario: &str, times: usize) -> anyhow::Result<ScenarioOutcome> {
        if self.needs_reset {
            let reset = self.reset("restore");
            reset.context("reset the cluster after an earlier failure")?;
            self.needs_reset = false;
        }
        let needs = needs::declared(&self.folder, &format!("scenarios/{scenario}/steps"))?;
        if let Some(reason) = self.unmet(&needs)? {
            return Ok(ScenarioOutcome::Skipped(reason));
        }
        for need in &needs - &self.provided {
            self.provide(need)?;
        }
        let mut gaps = Vec::new();
        for _ in 0..times {
            gaps.extend(self.play(scenario)?.map(|ms| ms as f64));
        }
        let longest_gap_ms = median(&gaps);
        Ok(ScenarioOutcome::Passed { longest_gap_ms })
    }

    fn bash(&self) -> Command {
        let mut bash = self.kubernetes.command("timeout");
        bash.current_dir(workspace::root())
            .args(["--foreground", "--verbose", TIME_LIMIT])
            .args(["bash", "-euo", "pipefail"]);
        bash
    }

    fn reset(&self, verb: &str) -> anyhow::Result<()> {
        let objects = self.work.join("objects");
        workspace::run(self.bash().args(["tests/e2e/lib/reset", verb]).arg(objects))
    }

    /// The reason to skip a scenario with these needs, if there is one.
    fn unmet(&self, needs: &BTreeSet<String>) -> anyhow::Result<Option<String>> {
        let mut ask = self.bash();
        ask.args(["-c", r#"source "$0"; needs "$@""#, "tests/e2e/lib/needs"]);
        let answer = ask.args(needs).stderr(Stdio::inherit()).output()?;
        match answer.status.code() {
            Some(0) => Ok(None),
            Some(SKIPPED) => Ok(Some(String::from_utf8(answer.stdout)?.trim().to_owned())),
            _ => bail!("find out what the cluster offers: {}", answer.status),
        }
    }

    /// Builds the image or the program of a need that has one.
    fn provide(&mut self, need: String) -> anyhow::Result<()> {
        match need.as_str() {
            "java" => {
                let source = workspace::root().join("xtask/clients/java/Steady.java");
                let archive = image::of_java_program(&source, JAVA_IMAGE)?;
                self.kubernetes.load_image(&archive)?;
            }
            "s3" => {
                let archive = image::of_go_program(&s3::weed()?, S3_IMAGE)?;
                self.kubernetes.load_image(&archive)?;
            }
            "connect" => {
                for (_, name, build) in CONNECT_IMAGES {
                    self.kubernetes.load_image(&build(name)?)?;
                }
            }
            "plugin" => self.plugin = workspace::build_debug("kubectl-odradek")?,
            _ => {}
        }
        self.provided.insert(need);
        Ok(())
    }

    /// Runs the steps once. If they have a client, returns the longest gap between
    /// acknowledgements, in milliseconds.
    fn play(&mut self, scenario: &str) -> anyhow::Result<Option<u64>> {
        let report = self.work.join("report.json");
        fs::write(&report, "{}")?;
        let log = self.work.join(format!("{scenario}.log"));
        let folder = self.folder.join("scenarios").join(scenario);
        let mut steps = self.bash();
        steps
            .arg(folder.join("steps"))
            .env("README_COMMANDS", self.work.join("readme"))
            .env("REPORT", &report)
            .env("LOG", &log)
            .env("PLUGIN", &self.plugin)
            .env("JAVA_IMAGE", JAVA_IMAGE)
            .env("S3_IMAGE", S3_IMAGE)
            .envs(CONNECT_IMAGES.map(|(variable, name, _)| (variable, name)))
            .env("LOAD_IMAGE", LOAD_IMAGE);
        if self.debug {
            steps.env(workspace::DEBUG_VARIABLE, "1");
        }
        let mut reader = self.follow_logs(&log)?;
        let status = steps.status().context("start bash")?;
        // `wait` closes the script's standard input, which ends the script.
        reader.wait()?;
        let hint = format!("see {}", log.display());
        if !status.success() {
            self.needs_reset = true;
            // Print the cluster's state now, because the cluster may be deleted soon.
            let mut state = self.kubernetes.command("bash");
            let _ = workspace::run(state.arg(self.folder.join("lib/report")));
            bail!("{hint}: {status}");
        }
        let allowed = fs::read_to_string(folder.join("allowed-errors"));
        let printed = fs::read_to_string(&log)?;
        check_errors(&printed, &allowed.unwrap_or_default()).context(hint)?;
        let report: Value = serde_json::from_str(&fs::read_to_string(report)?)?;
        Ok(report["longest_gap_ms"].as_u64())
    }

    /// Starts `tests/e2e/lib/logs`, which copies the logs of brokers and operators into `file`.
    fn follow_logs(&self, file: &Path) -> anyhow::Result<Child> {
        let mut script = self.kubernetes.command("bash");
        script
            .arg(self.folder.join("lib/logs"))
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(fs::File::create(file)?)
            // Scenarios stop nodes and the API server, so kubectl often fails.
            .stderr(Stdio::null());
        script.spawn().context("start bash")
    }
}

/// Fails on an ERROR line that contains no line of `allowed`. Lines of `allowed` that begin with
/// `#` are comments.
fn check_errors(printed: &str, allowed: &str) -> anyhow::Result<()> {
    let texts = allowed.lines();
    let texts = texts.filter(|text| !text.is_empty() && !text.starts_with('#'));
    let unexpected: Vec<&str> = log_errors::errors(printed)
        .filter(|line| !texts.clone().any(|text| line.contains(text)))
        .collect();
    let lines = unexpected.join("\n");
    ensure!(lines.is_empty(), "unexpected ERROR lines:\n{lines}");
    Ok(())
}

/// The scenarios that were asked for.
fn chosen(folder: &Path, wanted: &[String]) -> anyhow::Result<Vec<String>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder.join("scenarios"))? {
        let entry = entry?;
        if entry.path().join("steps").exists() {
            all.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    all.sort();
    if let Some(unknown) = wanted.iter().find(|it| !all.contains(it)) {
        bail!(
            "there is no scenario {unknown}; the scenarios are {}",
            all.join(", ")
        );
    }
    ensure!(!all.is_empty(), "there are no scenarios");
    Ok(if wanted.is_empty() {
        all
    } else {
        wanted.to_vec()
    })
}

/// The indented blocks between a heading and the next one, without their indentation.
fn blocks(document: &str, heading: &str) -> String {
    let lines = document.lines().skip_while(|line| *line != heading).skip(1);
    let lines = lines.take_while(|line| !line.starts_with("## "));
    let typed = lines.filter_map(|line| line.strip_prefix("    "));
    typed.flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_allowed_errors_pass() {
        let printed = "2026-12-17T08:00:00.000000Z ERROR the disk is full\n";
        assert!(check_errors(printed, "# A reason.\ndisk is full\n").is_ok());
        assert!(check_errors(printed, "# A reason.\n\ndisk has failed\n").is_err());
        assert!(check_errors(printed, "").is_err());
    }

    #[test]
    fn each_scenario_declares_the_images_and_programs_that_it_uses() -> anyhow::Result<()> {
        let folder = workspace::root().join("tests/e2e");
        for scenario in chosen(&folder, &[])? {
            let script = format!("scenarios/{scenario}/steps");
            let steps = fs::read_to_string(folder.join(&script))?;
            let needs = needs::declared(&folder, &script)?;
            for (text, need) in [
                ("$JAVA_IMAGE", "java"),
                ("$S3_IMAGE", "s3"),
                ("$CONNECT_IMAGE", "connect"),
                ("$PLUGIN", "plugin"),
                ("jq ", "jq"),
                ("openssl ", "openssl"),
            ] {
                let is_declared = needs.contains(need) || !steps.contains(text);
                assert!(is_declared, "{scenario} lacks the line `needs {need}`");
            }
        }
        Ok(())
    }

    #[test]
    fn commands_are_taken_from_one_section() {
        let document = "## A\n    a\n## B\ntext\n\n    b <<END\n      c\n    END\n\n## C\n    d\n";
        assert_eq!(blocks(document, "## B"), "b <<END\n  c\nEND\n");
    }
}
