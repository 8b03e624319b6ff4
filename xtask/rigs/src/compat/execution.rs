//! Runs cases: one process for each, several at a time, each with a time limit.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, ExitStatus},
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};

use anyhow::Context;
use odradek_harness::process::wait_at_most;

use super::{
    cases::Case,
    client::{Program, last_line},
};

/// The time limit for a program that hangs. Other programs give up earlier by themselves.
pub(super) const CASE_LIMIT: Duration = Duration::from_mins(3);
/// A program exits with this code if its client cannot do the case.
pub(super) const CANNOT: i32 = 77;

/// The result of a case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CaseOutcome {
    Passed,
    /// The client does not support the case. Holds the program's message.
    Cannot(String),
    /// The case failed. Holds the message.
    Failed(String),
}

/// Where and under which name cases run.
#[derive(Debug)]
pub(super) struct CaseContext<'a> {
    /// The name of the client's folder.
    pub(super) client: &'a str,
    pub(super) bootstrap: &'a str,
    /// The folder for the output of each case: `CASE.out` and `CASE.err`.
    pub(super) logs: &'a Path,
    /// The number of cases that run at the same time.
    pub(super) jobs: usize,
    /// More environment variables for the program.
    pub(super) environment: &'a [(&'a str, String)],
}

/// Runs the cases and returns their outcomes in the same order.
pub(super) fn run_all(
    program: &Program,
    place: &CaseContext<'_>,
    cases: &[&'static Case],
) -> anyhow::Result<Vec<CaseOutcome>> {
    let next = AtomicUsize::new(0);
    let finished = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..place.jobs {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let Some(case) = cases.get(number) else {
                        return;
                    };
                    let child = start(program, place, case);
                    let outcome = child.and_then(|child| finish(child, place, case));
                    let mut finished = finished.lock().expect("nobody panics while it is held");
                    finished.push((number, outcome));
                }
            });
        }
    });
    let mut finished = finished.into_inner().expect("no thread panicked");
    finished.sort_by_key(|(number, _)| *number);
    finished.into_iter().map(|(_, outcome)| outcome).collect()
}

/// The names of a case's topics and groups begin with this.
pub(super) fn prefix(place: &CaseContext<'_>, case: &Case) -> String {
    format!("{}-{}", place.client, case.name)
}

/// Starts a case in a process group of its own.
pub(super) fn start(
    program: &Program,
    place: &CaseContext<'_>,
    case: &Case,
) -> anyhow::Result<Child> {
    let log = |ending: &str| place.logs.join(case.name).with_extension(ending);
    let mut command = program.command();
    command
        .envs(place.environment.iter().cloned())
        .arg(place.bootstrap)
        .arg(prefix(place, case))
        .arg(case.name)
        .stdout(fs::File::create(log("out"))?)
        .stderr(fs::File::create(log("err"))?)
        .process_group(0);
    command
        .spawn()
        .with_context(|| format!("start {command:?}"))
}

/// Waits for the end of a case.
pub(super) fn finish(
    child: Child,
    place: &CaseContext<'_>,
    case: &Case,
) -> anyhow::Result<CaseOutcome> {
    let log = |ending: &str| place.logs.join(case.name).with_extension(ending);
    let status = wait_at_most(child, CASE_LIMIT)?;
    let said = |ending: &str| last_line(&fs::read_to_string(log(ending)).unwrap_or_default());
    Ok(match status {
        Some(status) => judge(status, said("out"), said("err")),
        None => CaseOutcome::Failed(format!("timed out after {} s", CASE_LIMIT.as_secs())),
    })
}

fn judge(status: ExitStatus, output: Option<String>, errors: Option<String>) -> CaseOutcome {
    let silent = || "no reason given".to_owned();
    match status.code() {
        Some(0) => CaseOutcome::Passed,
        Some(CANNOT) => CaseOutcome::Cannot(output.unwrap_or_else(silent)),
        _ => CaseOutcome::Failed(errors.or(output).unwrap_or_else(|| status.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    fn check(code: i32, output: &str, errors: &str) -> CaseOutcome {
        judge(
            ExitStatus::from_raw(code << 8),
            last_line(output),
            last_line(errors),
        )
    }

    #[test]
    fn the_exit_code_and_the_last_line_tell_how_it_went() {
        assert_eq!(check(0, "a", "b"), CaseOutcome::Passed);
        assert_eq!(check(77, "a", "b"), CaseOutcome::Cannot("a".to_owned()));
        assert_eq!(check(1, "a", "b"), CaseOutcome::Failed("b".to_owned()));
        assert_eq!(check(1, "a", ""), CaseOutcome::Failed("a".to_owned()));
        let status = CaseOutcome::Failed("exit status: 3".to_owned());
        assert_eq!(check(3, "", ""), status);
    }
}
