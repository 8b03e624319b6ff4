//! `kubectl odradek restart`: asks the operator for a rolling restart, and waits for its end.
//!
//! The plugin only sets `spec.restartAt`. The operator decides when a broker may stop.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use crate::{
    brokers::{self, Broker},
    kubectl::Kubectl,
    output,
    resource::{CLUSTERS, Cluster, State},
};

/// Flux removes the fields of managers whose names begin with `kubectl`, and that would end the
/// restart in the middle.
const FIELD_MANAGER: &str = "--field-manager=odradek-plugin";

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waiting ends after this many failures of `kubectl` in a row.
const FAILURES_MAX: usize = 30;

/// How far a restart is.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Done,
    Underway(String),
    /// Waiting is of no use.
    Stopped(String),
}

/// Sets `spec.restartAt`, and returns the changed cluster.
pub(crate) fn request(kubectl: &Kubectl, cluster: &Cluster) -> anyhow::Result<Cluster> {
    let name = cluster.name();
    if let Some(field) = pause(cluster) {
        bail!("{name} is paused, so no broker would restart; set {field} to false first");
    }
    let time = new_time(cluster.spec.restart_at.as_deref(), Timestamp::now());
    let patch = format!("--patch={}", json!({ "spec": { "restartAt": time } }));
    let arguments = ["patch", CLUSTERS, name, "--type=merge", FIELD_MANAGER];
    let changed = kubectl.json(&[&arguments[..], &[&patch]].concat())?;
    output::line(&format!(
        "The operator restarts the brokers of {name}, one at a time (spec.restartAt is {time})."
    ));
    Ok(changed)
}

/// The field that stops restarts.
fn pause(cluster: &Cluster) -> Option<&'static str> {
    let rollout = cluster.spec.rollout.paused.then_some("spec.rollout.paused");
    cluster.spec.paused.then_some("spec.paused").or(rollout)
}

/// The current time, or a second later if the field has this value already.
fn new_time(old: Option<&str>, now: Timestamp) -> String {
    let text = |time: Timestamp| time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    if old == Some(text(now).as_str()) {
        return text(now + SignedDuration::from_secs(1));
    }
    text(now)
}

/// Prints each step of the restart, until it has ended.
pub(crate) fn wait(kubectl: &Kubectl, name: &str, timeout: Option<Duration>) -> anyhow::Result<()> {
    let look = || {
        let cluster = Cluster::find(kubectl, Some(name))?;
        anyhow::Ok(progress(&cluster, &brokers::read(kubectl, &cluster)?))
    };
    let began = Instant::now();
    let mut last = String::new();
    let mut failures = 0;
    loop {
        match look() {
            Ok(Progress::Done) => break,
            Ok(Progress::Stopped(why)) => bail!(why),
            Ok(Progress::Underway(step)) => {
                if step != last {
                    output::line(&step);
                }
                last = step;
                failures = 0;
            }
            Err(error) if failures == FAILURES_MAX => return Err(error),
            Err(_) => failures += 1,
        }
        ensure!(
            timeout.is_none_or(|timeout| began.elapsed() < timeout),
            "the restart has not ended in time, and continues; see `kubectl odradek status {name}`"
        );
        thread::sleep(POLL_INTERVAL);
    }
    output::line(&format!("All brokers of {name} have restarted."));
    Ok(())
}

fn progress(cluster: &Cluster, brokers: &[Broker]) -> Progress {
    let wanted = &cluster.spec.restart_at;
    if wanted.is_none() {
        let why = "somebody has removed spec.restartAt, which ends the restart";
        return Progress::Stopped(why.to_owned());
    }
    let is_new = |it: &Broker| it.pod.as_ref().is_some_and(|pod| pod.restart_at == *wanted);
    let is_back = |it: &Broker| is_new(it) && it.is_ready();
    let are_back = !brokers.is_empty() && brokers.iter().all(is_back);
    match (cluster.state(), pause(cluster)) {
        (State::Ready(_), _) if are_back => Progress::Done,
        (_, Some(field)) => Progress::Stopped(format!(
            "the restart is paused; it continues when you set {field} to false"
        )),
        (State::Stalled(stalled), _) => Progress::Stopped(format!(
            "the cluster needs a person, and {} of {} brokers have restarted: {}",
            brokers.iter().filter(|it| is_back(it)).count(),
            brokers.len(),
            stalled.explained()
        )),
        (State::Ready(_), _) => Progress::Underway("waiting for the next restart".to_owned()),
        (state, _) => Progress::Underway(state.explained()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_restarts_in_one_second_have_different_times() {
        let now: Timestamp = "2026-03-01T10:00:00.9Z".parse().unwrap();
        let first = new_time(None, now);
        assert_eq!(first, "2026-03-01T10:00:00Z");
        assert_eq!(new_time(Some(&first), now), "2026-03-01T10:00:01Z");
    }
}
