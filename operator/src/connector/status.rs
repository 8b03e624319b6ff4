//! Makes the status of a KafkaConnector. Pure.
//!
//! Connect's status topic keeps the last state that a worker has written, also after that worker
//! has died. Invariant: a task counts as running only on a worker that serves.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ObjectMeta;

use super::{copies::Copies, plan};
use crate::{
    connect::{
        error::Hindrance,
        rest::{Connector, Instance},
        workers::Workers,
    },
    crd::{
        conditions::{Progress, TIME, conditions, shortened},
        connector::{
            CAUSE_BYTES_MAX, KafkaConnectorStatus, RunState, TASKS_MAX, TargetState, TaskStatus,
        },
    },
};

/// After this time without a restart, the next failure is a new one.
const RESTARTS_END: SignedDuration = SignedDuration::from_mins(20);
/// The default of the workers' `session.timeout.ms`.
const SESSION: SignedDuration = SignedDuration::from_secs(10);

/// The facts about one connector that the workers have.
pub(super) struct Observed<'a> {
    pub(super) connector: &'a Connector,
    pub(super) workers: &'a Workers,
    pub(super) copies: &'a Copies,
    pub(super) rebalance_delay: SignedDuration,
    pub(super) now: Timestamp,
}

impl Observed<'_> {
    /// Fills in the states. Returns the progress of a connector that has its config.
    pub(super) fn describe(
        &self,
        status: &mut KafkaConnectorStatus,
        target: TargetState,
    ) -> Progress {
        let Connector { info, status: seen } = self.connector;
        let earlier = std::mem::take(&mut status.tasks);
        let count = info.tasks.len().min(TASKS_MAX);
        for id in (0..).take(count) {
            let task = seen.tasks.iter().find(|it| it.id == id);
            let was_unknown = (earlier.iter()).any(|it| {
                (it.id, it.state) == (id, RunState::Unknown)
                    && it.worker.as_deref() == task.and_then(Instance::pod)
            });
            status.tasks.push(TaskStatus {
                id,
                state: task.map_or(RunState::Unassigned, |it| self.state(it, was_unknown)),
                worker: task.and_then(Instance::pod).map(str::to_owned),
                cause: task.and_then(|it| self.cause(it)),
            });
        }
        let own = self.state(&seen.connector, false);
        status.state = Some(own);
        status.running_tasks = status.tasks.iter().fold(0, |count, it| {
            count + i32::from(it.state == RunState::Running)
        });
        let last = status.restarted_at.as_ref().and_then(|it| it.parse().ok());
        let is_old = last.is_some_and(|it| RESTARTS_END < self.now.duration_since(it));
        if is_old && !plan::has_failed(self.connector) {
            end_restarts(status);
        }
        self.progress(status, own, target)
    }

    /// A worker that was killed returns without its tasks, and gets them after the rebalance delay.
    fn state(&self, instance: &Instance, was_unknown: bool) -> RunState {
        let state = instance.state();
        if !matches!(state, RunState::Running | RunState::Paused) {
            return state;
        }
        let mut serving = self.workers.serving();
        let worker = serving.find(|(it, _)| Some(it.pod.as_str()) == instance.pod());
        let has_task = worker.is_some_and(|(worker, _)| {
            let age = worker.started.map(|it| self.now.duration_since(it));
            !(was_unknown || worker.has_restarted) || Some(SESSION + self.rebalance_delay) < age
        });
        if has_task { state } else { RunState::Unknown }
    }

    fn cause(&self, instance: &Instance) -> Option<String> {
        let trace = (instance.trace.as_ref()).filter(|_| self.copies.can_redact(self.connector));
        let trace = self.copies.redact(trace?);
        (instance.state() == RunState::Failed)
            .then(|| shortened(&first_cause(&trace), CAUSE_BYTES_MAX))
    }

    fn progress(
        &self,
        status: &KafkaConnectorStatus,
        own: RunState,
        target: TargetState,
    ) -> Progress {
        let stalled = |reason, subject: &str, cause: Option<String>| {
            let next = plan::next_restart(status).filter(|it| self.now < *it);
            let next = next.map_or_else(
                || "now".to_owned(),
                |it| format!("at {}", it.strftime(TIME)),
            );
            let cause = cause.unwrap_or_else(|| "see the worker's log".to_owned());
            Progress::Stalled {
                reason,
                message: format!("{subject} has failed, and restarts {next}: {cause}"),
                serving: false,
            }
        };
        if own == RunState::Failed {
            let cause = self.cause(&self.connector.status.connector);
            return stalled("ConnectorFailed", "the connector", cause);
        }
        let tasks = &status.tasks;
        if let Some(task) = tasks.iter().find(|it| it.state == RunState::Failed) {
            return stalled(
                "TaskFailed",
                &format!("task {}", task.id),
                task.cause.clone(),
            );
        }
        let underway = |reason, message| Progress::Underway { reason, message };
        let wanted = RunState::from(target);
        if let Some(task) = tasks.iter().find(|it| it.state != wanted) {
            let message = format!("task {} is {:?}, not {wanted:?}", task.id, task.state);
            return underway("WaitingForTasks", message);
        }
        if own != wanted {
            let message = format!("the connector is {own:?}, not {wanted:?}");
            return underway("WaitingForTasks", message);
        }
        let done = |reason, message: String| Progress::Done { reason, message };
        match target {
            TargetState::Running if tasks.is_empty() => {
                underway("NoTasks", "the connector has asked for no task".to_owned())
            }
            TargetState::Running => done("Running", "all tasks run".to_owned()),
            TargetState::Paused => done("Paused", "all tasks are paused".to_owned()),
            TargetState::Stopped => done("Stopped", "the connector has no tasks".to_owned()),
        }
    }
}

/// The innermost exception of a Java stack trace, with all lines of its message.
fn first_cause(trace: &str) -> String {
    let innermost = trace.rsplit("\nCaused by: ").next().unwrap_or(trace);
    let lines = innermost.lines().take_while(|it| !it.starts_with('\t'));
    lines.map(str::trim).collect::<Vec<_>>().join(" ")
}

pub(super) fn end_restarts(status: &mut KafkaConnectorStatus) {
    status.restarts = 0;
    status.restarted_at = None;
}

/// Marks all that the workers have said as unknown.
pub(super) fn forget(status: &mut KafkaConnectorStatus) {
    status.state = status.state.map(|_| RunState::Unknown);
    status.running_tasks = 0;
    for task in &mut status.tasks {
        (task.state, task.cause) = (RunState::Unknown, None);
    }
}

/// Sets the conditions. A hindrance comes first, but hides no failure of the tasks.
pub(super) fn conclude(
    status: &mut KafkaConnectorStatus,
    resource: &ObjectMeta,
    hindrance: Option<Hindrance>,
    of_tasks: Option<Progress>,
    now: Timestamp,
) -> bool {
    let hindered = hindrance.map(|it| it.progress(resource, now));
    let all = hindered.into_iter().chain(of_tasks);
    let progress = Progress::gravest(all).unwrap_or_else(|| Progress::Underway {
        reason: "Configuring",
        message: "the workers do not list the connector yet".to_owned(),
    });
    let is_busy = matches!(progress, Progress::Underway { .. });
    status.observed_generation = resource.generation;
    let findings = progress.findings();
    status.conditions = conditions(&status.conditions, findings, resource.generation, now);
    is_busy
}
