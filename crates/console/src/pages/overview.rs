//! The overview: first whether something is wrong and what, then the load, then the replicas.

use futures_util::future::join_all;
use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::duty::BrokerDuty;

use super::{bucket, bucket_health, busiest, health, mirrors};
use crate::{
    broker::{Document, Sample},
    kafka::{
        topics::{self, Topic},
        within_limit,
    },
    show::{
        Tone, chart,
        map::Map,
        table::Cell,
        text::sentence,
        units::plural,
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::problem::Problem,
};

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let described = visit.admin.describe_cluster_with_fenced().await?;
    let topics = topics::list(&visit.admin, None).await?;
    let (down, up): (Vec<_>, Vec<_>) = described.brokers.values().partition(|it| it.is_fenced);
    let cluster = if visit.sees_cluster() {
        visit.document(Document::Cluster).await?
    } else {
        let controller = described.controller_id;
        let controller = controller.filter(|_| !visit.broker.lacks_quorum());
        let mut losses = visit.broker.loss_reports();
        losses.retain(|it| visit.sees_topic(&it.topic));
        let needed = |topic: &str, replicas| visit.broker.isr_needed(topic, replicas);
        health::from_metadata(&topics, controller, losses, &needed)
    };
    let mut findings: Vec<_> = down.iter().map(|it| broker_down(visit, it.id)).collect();
    findings.extend(health::of_cluster(&cluster, &|topic| {
        visit.sees_topic(topic)
    }));
    let mut missing: Vec<_> = down.iter().map(|it| it.id).collect();
    let mut tiers = Vec::new();
    let mut busiest = Vec::new();
    let load = if visit.sees_cluster() {
        let reports = join_all(up.iter().map(|it| report(visit, it.id)));
        let tables = busiest::tables(visit, up.iter().map(|it| it.id).collect());
        let (reports, tables, of_mirrors) = tokio::join!(reports, tables, mirrors::findings(visit));
        busiest.extend(tables.into_iter().map(Block::Table));
        let (statuses, mut samples): (Vec<_>, Vec<_>) = reports.into_iter().unzip();
        samples.extend(down.iter().map(|_| Vec::new()));
        for (broker, status) in up.iter().zip(statuses) {
            missing.extend(status.is_err().then_some(broker.id));
            findings.extend(broker_findings(visit, broker.id, &status));
            tiers.extend(status.ok().and_then(|it| Some((broker.id, it.tier?))));
        }
        let of_bucket = bucket::findings(visit, &tiers).into_iter();
        findings.extend(of_bucket.map(|it| it.link("Open object storage", "/bucket")));
        if !missing.is_empty() && cluster.controller.is_some() {
            let lost = lost_quorum(visit, described.brokers.keys(), &missing).await;
            findings.splice(..0, lost);
        }
        findings.extend(quorum_warning(visit).await.into_iter().chain(of_mirrors));
        let now_ms = jiff::Timestamp::now().as_millisecond();
        Block::Charts(chart::charts(&samples, now_ms))
    } else {
        let note = "This page covers only your topics. Charts and disks need DESCRIBE on \
            the cluster.";
        Block::Note(note.to_owned())
    };
    findings.sort_by_key(|it| it.tone);

    let brokers_up = brokers_up(visit, described.brokers.len(), missing.len());
    let partitions: Vec<_> = topics.iter().flat_map(Topic::named_partitions).collect();
    let mut view = View {
        is_live: true,
        ..View::new("Overview")
    };
    view.add(Block::Summary(verdict(&findings, visit.sees_cluster())));
    findings.extend(topics.is_empty().then(|| no_topics(visit)));
    view.add(Block::Findings(findings));
    // Kafka's protocol names any broker as the controller.
    let controller = controller_name(&cluster).filter(|_| visit.sees_cluster());
    let mut facts = vec![
        ("Brokers up", Cell::text(brokers_up)),
        ("Controller", Cell::optional(controller)),
        ("Topics", Cell::count(Some(topics.len()))),
        ("Partitions", Cell::count(Some(partitions.len()))),
    ];
    facts.extend((!tiers.is_empty()).then(|| ("Backup age", bucket_health::backup_age(&tiers))));
    view.add(Block::Facts(facts));
    view.add(load);
    view.blocks.extend(busiest);
    if !partitions.is_empty() {
        view.add(Block::Map(Map::new(&described, partitions)));
    }
    let note = |id| Block::Note(format!("Cluster {id}"));
    view.blocks.extend(described.cluster_id.map(note));
    Ok(view)
}

/// Only a person who may describe the cluster has asked the brokers themselves.
fn brokers_up(visit: &Visit<'_>, total: usize, missing: usize) -> String {
    if visit.broker.lacks_quorum() && !visit.sees_cluster() {
        return format!("– of {total}");
    }
    format!("{} of {total}", total - missing)
}

fn controller_name(cluster: &ClusterStatus) -> Option<String> {
    let id = cluster.controller?;
    let is_broker = cluster.controllers.iter().all(|it| it.id != id);
    Some(format!(
        "{} {id}",
        if is_broker { "Broker" } else { "Node" }
    ))
}

/// `findings` has the worst one first.
fn verdict(findings: &[Finding], sees_cluster: bool) -> Finding {
    let Some(worst) = findings.first() else {
        let [title, whose] = if sees_cluster {
            ["The cluster is healthy", "all"]
        } else {
            ["Your topics are healthy", "their"]
        };
        let detail = format!("All brokers are up, and {whose} replicas are in sync.");
        return Finding::new(Tone::Good, title).detail(detail);
    };
    let verb = if findings.len() == 1 { "needs" } else { "need" };
    Finding::new(
        worst.tone,
        format!("{} {verb} attention", plural(findings.len(), "problem")),
    )
}

fn no_topics(visit: &Visit<'_>) -> Finding {
    Finding {
        link: visit.link("Create a topic", "/topics/create", &[]),
        ..Finding::new(Tone::Neutral, "You have no topics yet")
    }
}

fn broker_down(visit: &Visit<'_>, id: i32) -> Finding {
    let detail = "It has stopped, cannot reach the controller, or is still starting.";
    Finding {
        link: visit.link("Open the brokers", "/brokers", &[]),
        ..Finding::new(Tone::Bad, format!("Broker {id} is down")).detail(detail)
    }
}

/// The state and the samples of one broker. The caller has checked Describe on the cluster.
async fn report(visit: &Visit<'_>, id: i32) -> (Result<BrokerStatus, Problem>, Vec<Sample>) {
    let status = visit.document(Document::Status(id));
    let (status, samples) = tokio::join!(status, within_limit(visit.broker.samples(id)));
    (
        status,
        samples.ok().and_then(Result::ok).unwrap_or_default(),
    )
}

fn broker_findings(
    visit: &Visit<'_>,
    id: i32,
    status: &Result<BrokerStatus, Problem>,
) -> Vec<Finding> {
    let sees = |topic: &str| visit.sees_topic(topic);
    match status {
        Ok(status) => [
            health::of_broker(id, status, &sees),
            health::of_transactions(status, &sees),
        ]
        .concat(),
        Err(problem) => {
            let title = format!("Broker {id} does not report its state");
            vec![Finding::new(Tone::Warning, title).detail(sentence(&problem.message))]
        }
    }
}

/// Without a majority the metadata cannot change, so it still names a controller and live brokers.
async fn lost_quorum(
    visit: &Visit<'_>,
    brokers: impl Iterator<Item = &i32>,
    missing: &[i32],
) -> Option<Finding> {
    let mut voters = 0;
    let mut silent = 0;
    for id in brokers {
        let duty: BrokerDuty = visit.document(Document::Duty(*id)).await.ok()?;
        voters += usize::from(duty.is_voter);
        silent += usize::from(duty.is_voter && missing.contains(id));
    }
    let title = format!("Only {} of {voters} voters can be reached", voters - silent);
    let effect = "Without a majority, no leader can be elected, and this page may be out of date.";
    (0 < silent && voters <= 2 * silent).then(|| Finding::new(Tone::Bad, title).detail(effect))
}

async fn quorum_warning(visit: &Visit<'_>) -> Option<Finding> {
    let duty: BrokerDuty = visit
        .document(Document::Duty(visit.settings.node_id))
        .await
        .ok()?;
    Some(Finding::new(Tone::Warning, "The quorum has too few voters").detail(duty.quorum_warning?))
}
