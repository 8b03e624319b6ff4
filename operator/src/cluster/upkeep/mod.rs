//! Opt-in work that follows the load of a cluster, not a change of its specification.
//!
//! - `rebalance`: the phases of a rebalance; `proposal`: whether one is worthwhile
//! - `execution`, `progress`: carry out its plan
//! - `growth`, `expansion`: expand volumes before they are full
//! - `offsets`: warns of committed offsets without a second replica
//!
//! Invariant: this stage has no obstacles and no activity. The cluster stays `Ready`, so a
//! deployment tool does not wait for work that it has not asked for.

mod execution;
mod expansion;
mod growth;
mod offsets;
mod progress;
mod proposal;
mod rebalance;

use std::time::Duration;

use super::{
    input::StageInput,
    model::{activity::Activity, task::Task},
    observe::pods::all_serve,
    resources::maintenance::DEFERRED,
};
use crate::{
    brokers::Brokers,
    crd::{auto_rebalance::RebalanceStatus, warnings::Warning},
};

/// The time between two steps of a rebalance.
const MOVING: Duration = Duration::from_secs(2);
/// The time between two looks at the load. It is below the shortest maintenance window.
const WATCHING: Duration = Duration::from_secs(30);

/// The result of this stage.
#[derive(Debug, Default)]
pub struct Upkeep {
    /// The next `status.rebalance`.
    pub rebalance: Option<RebalanceStatus>,
    /// The reasons why volumes cannot grow or a rebalance does not end, and other findings.
    pub warnings: Vec<Warning>,
    /// The longest time until the next reconciliation.
    pub due_in: Option<Duration>,
}

/// Takes the next step. `activity` is the work of the earlier stages.
pub(crate) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
    activity: Option<&Activity>,
) -> Upkeep {
    let mut is_watching = input
        .cluster
        .warnings
        .iter()
        .any(|it| it.reason == DEFERRED);
    let mut warnings = Vec::new();
    for pool in input.cluster.pools.all() {
        if let Some(settings) = &pool.storage.auto_grow {
            warnings.extend(growth::step(input, pool, settings).await);
            is_watching = true;
        }
    }
    let other_work = other_work(input, activity);
    if other_work.is_none() {
        warnings.extend(offsets::warning(input).await);
    }
    let rebalance = rebalance::step(input, other_work.as_deref()).await;
    let now = (input.context.now)();
    warnings.extend(
        rebalance
            .as_ref()
            .and_then(|it| rebalance::warning(it, now)),
    );
    let due_in = match &rebalance {
        Some(status) if !status.plan.is_empty() => Some(MOVING),
        Some(_) => Some(WATCHING),
        None => is_watching.then_some(WATCHING),
    };
    Upkeep {
        rebalance,
        warnings,
        due_in,
    }
}

/// Why a rebalance must give way.
fn other_work<B>(input: &StageInput<'_, B>, activity: Option<&Activity>) -> Option<String> {
    if let Some(activity) = activity {
        return Some(format!("other work goes first: {}", activity.reason));
    }
    let mut tasks = input.observed.volumes().filter_map(|it| it.task);
    let is_whole = all_serve(&input.observed.pods, input.cluster.roster.nodes().len())
        && tasks.all(|it| it == Task::Left);
    (!is_whole).then(|| "not all brokers are ready".to_owned())
}
