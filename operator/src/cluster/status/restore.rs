//! Describes a restore from a backup: its progress, its report, and why it does not go on. Pure.
//!
//! Invariant: the report of a complete restore stays in the status until the cluster has another
//! id, even while no broker answers.

use k8s_openapi::jiff::Timestamp;
use odradek_admin_api::bucket::RestoreReport;

use super::bucket::{Answer, reports, unknown};
use crate::{
    cluster::model::obstacle::Obstacle,
    crd::{
        bucket::{Restore, RestoreStatus},
        conditions::{Finding, MESSAGE_MAX, TIME, shortened},
    },
};

/// `Restored`: the cluster has served with the data of a backup.
pub const RESTORED: &str = "Restored";

/// The reason of brokers that are not ready because they restore a backup.
pub(super) const RESTORING: &str = "Restoring";

/// Longer notes are shortened, so that several fit into the condition.
const NOTE_MAX: usize = 500;

/// The facts from which a restore is described.
pub(super) struct RestoreInput<'a> {
    /// `status.restore` so far, if it is about the present cluster id.
    pub(super) earlier: Option<&'a RestoreStatus>,
    /// `spec.restore`.
    pub(super) specified: Option<&'a Restore>,
    pub(super) answers: &'a [Answer<'a>],
    /// The number of the brokers' pods.
    pub(super) pods: usize,
    /// The condition of the bucket, if it is false.
    pub(super) problem: Option<&'a Finding>,
}

/// The parts of the status that describe a restore.
#[derive(Debug, Default)]
pub(super) struct RestoreState {
    /// The next `status.restore`.
    pub(super) status: Option<RestoreStatus>,
    /// The condition [`RESTORED`]; `None` if it stays as it is, or the cluster has none.
    pub(super) finding: Option<Finding>,
    /// Why the cluster does not get the data of the backup.
    pub(super) obstacle: Option<Obstacle>,
}

/// The state of the restore, from the answers of the brokers.
pub(super) fn describe(input: &RestoreInput<'_>) -> RestoreState {
    let mut state = RestoreState {
        status: input.earlier.cloned(),
        ..RestoreState::default()
    };
    if input.earlier.is_some_and(|it| it.complete) {
        return state;
    }
    let mut all = reports(input.answers).filter_map(|(_, it)| it.restore.as_ref());
    let report = all.find(|report| input.specified.is_none_or(|it| is_about(report, it)));
    let complete = is_complete(input);
    state.status = report.map(|it| status(it, complete)).or(state.status);
    let waiting = |reason, message| Finding::new(RESTORED, false, reason, message);
    state.finding = Some(match (report, input.problem) {
        (Some(report), _) if complete => {
            Finding::new(RESTORED, true, "RestoreComplete", summary(report))
        }
        _ if input.specified.is_none() && state.status.is_none() => return state,
        (None, _) if input.answers.iter().any(|it| it.pod.serves_clients()) => {
            let message = "the brokers serve without this restore, because their volumes had data \
                           or their image is too old: remove spec.restore. For a restore, first \
                           delete this KafkaCluster and its PVCs";
            state.obstacle = Some(Obstacle::permanent("NotRestored", message));
            waiting("NotRestored", message.to_owned())
        }
        (_, Some(problem)) => {
            let message = with_fields(&problem.message);
            state.obstacle = Some(Obstacle::temporary("RestoreBlocked", &message));
            Finding {
                type_: RESTORED,
                message,
                ..problem.clone()
            }
        }
        (Some(report), None) => waiting(RESTORING, progress(input, report)),
        (None, None) if state.status.is_some() => {
            unknown(RESTORED, "no broker reports on the restore")
        }
        (None, None) => {
            let message = "the restore begins when all brokers are registered".to_owned();
            waiting("WaitingForBrokers", message)
        }
    });
    state
}

/// A broker's message, with the fields of `spec.restore` in place of their keys.
fn with_fields(message: &str) -> String {
    let message = message.replace("tier.restore.cluster.id", "spec.restore.clusterId");
    let fields = ["rehearsal", "checkpoint", "time", "force"].iter();
    fields.fold(message, |text, it| {
        text.replace(&format!("tier.restore.{it}"), &format!("spec.restore.{it}"))
    })
}

/// Retained volumes may have the report of an earlier restore, and old brokers ignore the time.
fn is_about(report: &RestoreReport, specified: &Restore) -> bool {
    let time = specified
        .time
        .as_ref()
        .and_then(|it| it.parse::<Timestamp>().ok());
    report.cluster_id == specified.cluster_id
        && time.is_none_or(|it| report.created_ms <= it.as_millisecond())
        && specified
            .checkpoint
            .is_none_or(|it| it == report.checkpoint)
}

/// Whether a restored broker serves, and no broker still downloads records.
fn is_complete(input: &RestoreInput<'_>) -> bool {
    let serves = |it: &Answer<'_>| {
        it.pod.serves_clients() && it.tier.as_ref().is_some_and(|it| it.restore.is_some())
    };
    input.answers.iter().any(serves)
        && reports(input.answers).all(|(_, it)| it.partitions_restoring == 0)
}

fn status(report: &RestoreReport, complete: bool) -> RestoreStatus {
    RestoreStatus {
        cluster_id: report.cluster_id.chars().take(64).collect(),
        checkpoint: report.checkpoint,
        checkpoint_time: time(report),
        complete,
    }
}

fn time(report: &RestoreReport) -> String {
    let time = Timestamp::from_millisecond(report.created_ms).unwrap_or_default();
    time.strftime(TIME).to_string()
}

fn source(report: &RestoreReport) -> String {
    let RestoreReport {
        cluster_id,
        checkpoint,
        ..
    } = report;
    format!(
        "checkpoint {checkpoint} of the cluster {cluster_id}, written at {}",
        time(report)
    )
}

/// The progress in tenths, so that a restore causes few writes of the status. It is known only if
/// all brokers report on the restore.
fn progress(input: &RestoreInput<'_>, report: &RestoreReport) -> String {
    let source = source(report);
    let all = report.partitions.max(0) as usize;
    let reporting = reports(input.answers).filter(|(_, it)| it.restore.is_some());
    let left: Vec<usize> = reporting.map(|(_, it)| it.partitions_restoring).collect();
    if left.len() < input.pods {
        return format!("restoring {source}");
    }
    let done = left.into_iter().fold(all, usize::saturating_sub);
    let percent = 10 * done.saturating_mul(10).checked_div(all).unwrap_or(10);
    format!("restoring {source}: at least {percent} % of {all} partitions are done")
}

/// The report, with one line for each note that fits.
fn summary(report: &RestoreReport) -> String {
    let RestoreReport {
        topics,
        partitions,
        notes,
        ..
    } = report;
    let mut text = format!(
        "restored {topics} topics with {partitions} partitions from {}",
        source(report)
    );
    for (index, note) in notes.iter().enumerate() {
        let rest = format!(
            "\nand {} more notes: /v1/broker has all",
            notes.len() - index
        );
        let line = format!("\n{}", shortened(&note.replace('\n', " "), NOTE_MAX));
        if MESSAGE_MAX < text.len() + line.len() + rest.len() {
            return text + &rest;
        }
        text += &line;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_that_do_not_fit_are_counted() {
        for length in [1, 97, 5000] {
            let report = RestoreReport {
                notes: vec!["x".repeat(length); 3000],
                ..RestoreReport::default()
            };
            let text = summary(&report);
            assert!(text.len() <= MESSAGE_MAX, "{length}");
            let shown = text.lines().filter(|it| it.starts_with('x')).count();
            let rest = format!("and {} more notes", 3000 - shown);
            assert!(
                7 <= shown && text.lines().last().unwrap().starts_with(&rest),
                "{text}"
            );
        }
    }
}
