//! Evens out the leaders after a scaling. Only the order of replicas changes.
//!
//! The write that ends such a task also marks the broker's PVC, so a killed operator forgets
//! nothing. At all other times the operator leaves preferred leaders as a person has set them.

use std::collections::BTreeSet;

use kube::Resource;
use odradek_admin_api::duty::DutyName;
use odradek_client::Error;
use serde_json::json;

use super::{leaders, reassignments};
use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::{
            activity::{Activity, Report},
            obstacle::Obstacle,
        },
        observe::{broker_admin::Orders, pods::all_serve},
        resources::apply::{WriteError, annotate},
    },
    kubernetes::events::warn,
};

/// The annotation of a PVC whose broker has come, gone or got a new volume.
pub(super) const BALANCE_LEADERS: &str = "kafka.odradek.io/balance-leaders";

/// Takes the next step, if a PVC asks for it and all brokers serve.
pub(super) async fn balance<B: Brokers>(input: &StageInput<'_, B>) -> Result<Report, WriteError> {
    let context = input.context;
    let observed = input.observed;
    let marked = observed.claims.iter();
    let marked: Vec<_> = marked
        .filter(|it| it.annotations.contains_key(BALANCE_LEADERS))
        .collect();
    if marked.is_empty() || !all_serve(&observed.pods, input.cluster.roster.nodes().len()) {
        return Ok(Report::default());
    }
    let mut report = Report::from(Activity::silent(
        "BalancingLeaders",
        "evening out the leaders",
    ));
    let now = (context.now)();
    if observed
        .pods
        .iter()
        .any(|it| leaders::is_too_fresh(it, now))
    {
        return Ok(report);
    }
    match step(input).await {
        Ok(true) => {}
        Ok(false) => return Ok(report),
        Err(obstacle) if obstacle.passes => {
            report.obstacles.push(obstacle);
            return Ok(report);
        }
        Err(obstacle) => {
            let resource = input.resource.object_ref(&());
            warn(
                &context.recorder,
                &resource,
                "LeadersNotBalanced",
                &obstacle.message,
            )
            .await;
        }
    }
    for claim in marked {
        let unmarked = json!({ BALANCE_LEADERS: null });
        annotate(&context.client, &input.cluster.names, claim, &unmarked).await?;
    }
    Ok(report)
}

/// Reorders or elects one batch. Returns `true` if nothing was left to do.
async fn step<B: Brokers>(input: &StageInput<'_, B>) -> Result<bool, Obstacle> {
    let unanswered = |it: Error| Obstacle::temporary("BrokersUnreachable", it.to_string());
    let brokers = &input.context.brokers;
    let bootstrap = input.cluster.names.bootstrap_host();
    let existing = brokers.read(&bootstrap, &[]).await.map_err(unanswered)?;
    let staying = input.cluster.roster.staying_brokers();
    let mut existing = existing.with_brokers(&staying);
    let orders = Orders::new(input.context, input.cluster, input.observed);
    for id in staying {
        // A drained broker wins no election.
        if orders
            .duty(id as usize)
            .await
            .ok()
            .flatten()
            .is_some_and(|it| it.duty == DutyName::Drained)
        {
            existing.brokers.remove(&id);
        }
    }
    let reordered = leaders::next_reorderings(&existing);
    // Equal numbers of leaders would undo a balance by load.
    if !reordered.is_empty() && input.resource.spec.rebalance.auto.is_none() {
        let refused = brokers.move_partitions(&bootstrap, reordered).await;
        let refused = refused.map_err(unanswered)?.pop_first();
        return refused.map_or(Ok(false), |(at, why)| {
            Err(reassignments::refusal(&at, &why))
        });
    }
    let ids = existing.brokers.keys();
    let elections = ids.flat_map(|id| leaders::next_elections(&existing, *id, 0));
    let elections: BTreeSet<_> = elections.take(leaders::ELECTIONS_AT_ONCE).collect();
    if elections.is_empty() {
        return Ok(true);
    }
    brokers
        .elect(&bootstrap, elections)
        .await
        .map_err(unanswered)?;
    Ok(false)
}
