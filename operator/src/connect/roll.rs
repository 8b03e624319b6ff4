//! Decides which worker restarts next. Pure.
//!
//! Invariant: a worker that may serve stops only when all other pods exist, every updated worker is
//! healthy, and the tasks have their workers again. So a bad change reaches one worker, and each
//! rebalance ends before the next begins.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::{
    rest::Connector,
    workers::{Worker, Workers},
};
use crate::crd::connector::RunState;

/// The status topic can keep a task unassigned for ever. It holds up a roll for the rebalance delay
/// and this time.
const SETTLING_MAX: SignedDuration = SignedDuration::from_mins(2);

/// The outdated worker whose pod is deleted now, if there is one.
pub(super) fn next(workers: &Workers, delay: SignedDuration, now: Timestamp) -> Option<&Worker> {
    let all = || workers.present.iter();
    let outdated = || all().filter(|it| !it.is_current && !it.is_terminating);
    if let Some(down) = outdated().find(|it| !it.is_ready && it.rest.is_none()) {
        return Some(down);
    }
    let is_whole = workers.missing.is_empty()
        && all().all(|it| !it.is_terminating && (it.is_healthy || !it.is_current));
    if !is_whole {
        return None;
    }
    // Its credentials may have ended, and then only a restart helps.
    if let Some(silent) = outdated().find(|it| it.rest.is_none()) {
        return Some(silent);
    }
    let (connectors, _) = workers.listed.as_ref()?;
    let mut states = connectors.values().flat_map(Connector::instances);
    let is_settled = states.all(|it| it.state() != RunState::Unassigned);
    let last_start = all().filter_map(|it| it.started).max()?;
    let is_due = is_settled || delay + SETTLING_MAX < now.duration_since(last_start);
    outdated()
        .next_back()
        .filter(|_| is_due && all().all(|it| it.is_healthy))
}
