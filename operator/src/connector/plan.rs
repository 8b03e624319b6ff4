//! Compares a KafkaConnector with the connector that the workers have. Pure.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::config::{Config, OWNER};
use crate::{
    connect::rest::Connector,
    crd::connector::{KafkaConnectorStatus, RunState, TargetState},
};

/// The pause after the first restart of failed tasks. It doubles up to [`RESTART_PAUSE_MAX`].
const RESTART_PAUSE: SignedDuration = SignedDuration::from_secs(5);
const RESTART_PAUSE_MAX: SignedDuration = SignedDuration::from_mins(10);

/// One request to the workers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    /// The workers refuse it if the name is taken, so it never replaces a foreign connector.
    Create(Config, TargetState),
    /// The workers validate the config before they store it.
    Configure(Config),
    Delete,
    /// The connector is in another state.
    Switch(TargetState),
    /// The same for a connector that does not show its target, because it is failed or unassigned.
    Assert(TargetState),
    /// Restarts what has failed.
    Restart,
}

pub(super) fn is_owned(connector: &Connector, owner: &str) -> bool {
    connector.info.config.get(OWNER) == Some(&Some(owner.to_owned()))
}

fn has_config(connector: &Connector, config: &Config) -> bool {
    let present = connector.info.config.iter();
    (present.map(|(key, it)| (key, it.as_ref()))).eq(config.iter().map(|(key, it)| (key, Some(it))))
}

pub(super) fn has_failed(connector: &Connector) -> bool {
    connector
        .instances()
        .any(|it| it.state() == RunState::Failed)
}

/// When failed tasks may restart again. The status has the count, so it outlasts the operator.
pub(super) fn next_restart(status: &KafkaConnectorStatus) -> Option<Timestamp> {
    let last: Timestamp = status.restarted_at.as_ref()?.parse().ok()?;
    let pause = RESTART_PAUSE * (1 << (status.restarts - 1).clamp(0, 10));
    last.checked_add(pause.min(RESTART_PAUSE_MAX)).ok()
}

/// The changes that are due, the most urgent first. `config` is `None` if it has a mistake.
///
/// A connector stops even with a bad config, and resumes only with the specified one.
pub(super) fn changes(
    config: Option<&Config>,
    target: TargetState,
    present: Option<&Connector>,
    may_restart: bool,
) -> Vec<Change> {
    let Some(present) = present else {
        return Vec::from_iter(config.map(|it| Change::Create(it.clone(), target)));
    };
    let is_configured = config.is_some_and(|it| has_config(present, it));
    let state = present.status.connector.state();
    let switch = match state {
        _ if state == target.into() => None,
        _ if target == TargetState::Running && !is_configured => None,
        RunState::Running | RunState::Paused | RunState::Stopped => Some(Change::Switch(target)),
        _ => Some(Change::Assert(target)),
    };
    let configure = config.filter(|_| !is_configured).cloned();
    let restart = (may_restart && has_failed(present)).then_some(Change::Restart);
    let all = [switch, configure.map(Change::Configure), restart];
    all.into_iter().flatten().collect()
}
