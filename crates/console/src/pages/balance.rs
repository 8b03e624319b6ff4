//! The load of each broker, and the effect that a rebalance would have.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use odradek_admin_api::duty::BrokerDuty;
use odradek_placement::load::Cluster;
use odradek_rebalance::{AGE_MIN, observe};

use crate::{
    broker::Document,
    kafka::balance::{GOALS, plan},
    show::{
        Link, Tone, balance,
        text::list,
        units::plural,
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::problem::Problem,
};

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let (goal, by) = visit.params.choice("by", &GOALS)?;
    let cluster = Box::pin(observe(&visit.admin, AGE_MIN)).await?;
    let mut view = View {
        parent: Some(Link::new("Brokers", "/brokers")),
        filter: Some(visit.form("Preview", vec![balance::goal_field()])),
        ..View::new("Balance")
    };
    let warning = |title: String| Finding::new(Tone::Warning, title);
    let (mut findings, (moves, overloaded)) = match plan(&cluster, by) {
        Ok(plan) => (
            vec![Finding::new(Tone::Neutral, balance::summary(&plan.0))],
            plan,
        ),
        Err(problem) => {
            let finding = warning("No plan is possible now".into()).detail(problem.message);
            (vec![finding], (Vec::new(), Vec::new()))
        }
    };
    let closed = cluster.brokers.iter().filter(|it| !it.is_open);
    let closed = list(closed.map(|it| it.id));
    if !closed.is_empty() {
        let title = format!("Broker {closed} is down, cordoned or drained");
        let effect = "It gets no new replicas, and may lead less than its share.";
        findings.push(warning(title).detail(effect));
    }
    if !overloaded.is_empty() {
        let title = format!("Broker {} stays above its share", list(overloaded));
        findings
            .push(warning(title).detail("Large partitions, racks or disk space limit the plan."));
    }
    match cluster.under_way().len() {
        0 if moves.is_empty() => {}
        0 => view
            .actions
            .extend(visit.link("Rebalance", "/brokers/rebalance", &[("by", goal)])),
        moving => {
            let title = format!("{} in progress", plural(moving, "reassignment"));
            findings
                .push(Finding::new(Tone::Neutral, title).detail("The table counts them as done."));
        }
    }
    view.add(Block::Findings(findings));
    let leading = leading(visit, &cluster).await;
    view.add(Block::Table(balance::brokers(
        &cluster.preview(&moves),
        &leading,
    )));
    Ok(view)
}

/// The number of partitions that each broker leads now. A plan knows only the preferred leaders.
pub(crate) async fn leading(visit: &Visit<'_>, cluster: &Cluster) -> BTreeMap<i32, usize> {
    let each = cluster.brokers.iter().map(async |it| {
        let duty: BrokerDuty = visit.document(Document::Duty(it.id)).await.ok()?;
        Some((it.id, duty.leaders))
    });
    join_all(each).await.into_iter().flatten().collect()
}
