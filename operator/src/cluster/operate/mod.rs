//! Work on the running brokers, one step in each reconciliation.
//!
//! - `repair`: replaces pods of dead nodes, and lost volumes
//! - `ephemeral`: brings back nodes and partitions whose data has ended with their pods
//! - `dynamic_config`: changes dynamic configuration without a restart
//! - [`rolling_update`], `restart_order`, `restart`, `leaders`: restart brokers, one at a time
//! - `preflight`, `canary`: find a bad change before the first restart, or after it
//! - [`scale`], `reassignments`: add brokers and give them their share, and remove others
//! - `internal_topics`: the replicas of the brokers' own topics in a small cluster
//! - `succession`: when brokers may begin to leave
//! - `rebuild`: waits for the nodes that start with a new volume
//! - `replace`: gives brokers new volumes, in another zone or of another class
//! - `leader_balance`: evens out the leaders after a scaling
//! - [`features`]: finalizes an upgrade

mod canary;
pub(crate) mod dynamic_config;
mod ephemeral;
pub mod features;
pub(crate) mod internal_topics;
mod leader_balance;
pub(crate) mod leaders;
mod preflight;
pub(crate) mod reassignments;
mod rebuild;
pub(crate) mod repair;
pub(crate) mod replace;
pub(crate) mod restart;
pub(crate) mod restart_order;
pub mod rolling_update;
pub mod scale;
mod succession;

use self::{features::Features, replace::Resumed};
use super::{
    input::StageInput,
    model::activity::Report,
    resources::{apply::WriteError, restore},
};
use crate::brokers::Brokers;

/// Takes the next step with the brokers themselves, the most urgent first.
pub(crate) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
    has_written_sets: bool,
) -> Result<(Report, Features), WriteError> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
    } = *input;
    let has_quorum = observed.quorum().is_some();
    let mut report = repair::repair(input).await?;
    if report.activity.is_some() {
        return Ok((report, Features::default()));
    }
    let reconfigured =
        dynamic_config::reconfigure(context, resource, cluster, observed, has_written_sets);
    if let Err(error) = reconfigured.await {
        let obstacle = dynamic_config::obstacle(&error, cluster, observed);
        report.obstacles.push(obstacle);
    }
    if let Err(error) = ephemeral::revive_partitions(input).await {
        tracing::debug!(%error, "cannot elect leaders for the partitions of ephemeral pods");
    }
    let replacing = replace::resume(input).await?;
    if let Resumed::Busy(step) = replacing {
        report.add(step);
        return Ok((report, Features::default()));
    }
    report.add(rolling_update::roll(input).await?);
    // A roll that is paused, or waits for a dead broker, must not block the removal of that broker.
    let is_restarting = report.activity.as_ref().is_some_and(|roll| roll.is_silent);
    if has_quorum && !is_restarting && !restore::is_awaited(cluster, observed) {
        report.add(scale::scale(input).await?);
    }
    let next = match replacing {
        Resumed::Due(due) => replace::begin(input, &due, report.activity.is_none()).await?,
        Resumed::Busy(step) | Resumed::Waiting(step) => step,
    };
    report.add_lesser(next);
    if report.activity.is_none() {
        report.add(leader_balance::balance(input).await?);
    }
    if report.activity.is_some() || observed.ready() != cluster.roster.nodes().len() {
        return Ok((report, Features::default()));
    }
    Ok((
        report,
        features::finalize(context, resource, cluster, observed).await,
    ))
}
