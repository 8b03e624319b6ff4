//! The bucket: where the records are, the age of the backup, and the report of a restore.

use futures_util::future::join_all;
use odradek_admin_api::Figure;
use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::bucket::DeletionStatus;
use odradek_admin_api::bucket::RestoreReport;
use odradek_admin_api::bucket::TierState;
use odradek_admin_api::bucket::TierStatus;
use odradek_protocol::acl::Operation;

use super::{
    bucket_health::{self, Report},
    listing::Listing,
};
use crate::{
    broker::Document,
    show::{
        Tone,
        table::{Cell, Table},
        text::list,
        units::{plural, time},
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::problem::Problem,
};

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let described = visit.admin.describe_cluster_with_fenced().await?;
    let up = described.brokers.values().filter(|it| !it.is_fenced);
    let ask = async |id| {
        (
            id,
            visit.document::<BrokerStatus>(Document::Status(id)).await,
        )
    };
    let mut reports = Vec::new();
    let down = described.brokers.values().filter(|it| it.is_fenced);
    let mut silent: Vec<_> = down.map(|it| it.id).collect();
    for (id, status) in join_all(up.map(|it| ask(it.id))).await {
        match status {
            Ok(status) => reports.extend(status.tier.map(|it| (id, it))),
            Err(_) => silent.push(id),
        }
    }
    let mut view = View {
        is_live: true,
        ..View::new("Object storage")
    };
    let mut found = findings(visit, &reports);
    if !silent.is_empty() {
        let title = format!("The figures lack broker {}", list(&silent));
        found.push(Finding::new(Tone::Warning, title).detail("It is down, or does not answer."));
    } else if reports.is_empty() {
        let advice = "Set tier.url on all brokers, to get a backup and tiered topics.";
        found.push(Finding::new(Tone::Neutral, "The cluster has no bucket").detail(advice));
    }
    if reports.iter().any(|it| it.1.state == TierState::Rehearsal) {
        let effect = "It only reads the bucket of another cluster, and has no backup of its own.";
        found.push(Finding::new(Tone::Neutral, "This is a read-only restore").detail(effect));
    }
    if let Some((_, tier)) = reports.first() {
        found.extend(deletion_findings(visit, &tier.deletion));
    }
    view.add(Block::Findings(found));
    if !reports.is_empty() {
        add_figures(&reports, !silent.is_empty(), &mut view);
    }
    if let Some(restore) = reports.iter().find_map(|it| it.1.restore.as_ref()) {
        add_restore(visit, restore, &mut view)?;
    }
    Ok(view)
}

/// The findings about the bucket, without the names that the person may not see.
pub(super) fn findings(visit: &Visit<'_>, reports: &[Report]) -> Vec<Finding> {
    bucket_health::findings(reports, &|kind, name| {
        visit.may(Operation::Describe, kind, name)
    })
}

/// The reasons why the cluster keeps more than its retention says.
fn deletion_findings(visit: &Visit<'_>, deletion: &DeletionStatus) -> Vec<Finding> {
    let paused = Finding::new(Tone::Warning, "Deletion in the bucket is paused")
        .detail("The bucket grows until you run odradek backup resume-deletion.");
    let holds = deletion.holds.iter().filter_map(|hold| {
        let subject = match &hold.topic {
            Some(topic) => visit.sees_topic(topic).then(|| format!("“{topic}”"))?,
            None => "The restored cluster".to_owned(),
        };
        Some(match hold.until_ms {
            Some(ms) => format!("{subject}: until {} UTC.", time(ms)),
            None => format!("{subject}: the restore still runs."),
        })
    });
    let held = Finding::new(Tone::Neutral, "Retention skips restored records").details(holds);
    let held = (!held.details.is_empty()).then_some(held);
    deletion
        .paused
        .then_some(paused)
        .into_iter()
        .chain(held)
        .collect()
}

/// The sizes of the facts and of the columns.
fn sizes(tier: &TierStatus) -> [i64; 4] {
    [
        tier.local_bytes,
        tier.tiered_bytes,
        tier.upload_lag_bytes,
        tier.bucket_bytes,
    ]
    .map(|it| it as i64)
}

fn add_figures(reports: &[Report], lacks_broker: bool, view: &mut View) {
    let total = |index: usize| {
        let sum: Figure = reports
            .iter()
            .map(|it| Figure::Known(sizes(&it.1)[index]))
            .sum();
        Cell::size(sum.at_least_if(lacks_broker))
    };
    let checkpoint = reports.iter().map(|it| it.1.checkpoint).max();
    let checkpoint = checkpoint.filter(|it| 0 < *it);
    let checkpoint = checkpoint.map(|it| format!("checkpoint {it}"));
    let age = bucket_health::backup_age(reports).notes(checkpoint);
    view.add(Block::Facts(vec![
        ("Backup age", age),
        ("On local disks", total(0)),
        ("Remote only", total(1)),
        ("Waiting for upload", total(2)),
    ]));
    let columns = [
        "Broker",
        "State",
        "URL",
        "#Backup age",
        "#Local",
        "#Remote only",
        "#Waiting for upload",
        "#In segment objects",
    ];
    let rows = reports.iter().map(|report @ (id, tier)| {
        let mut row = vec![
            Cell::text(format!("Broker {id}")),
            bucket_health::state(tier),
            Cell::optional(Some(&tier.url).filter(|it| !it.is_empty())),
            bucket_health::backup_age(std::slice::from_ref(report)),
        ];
        row.extend(sizes(tier).map(|it| Cell::bytes(Some(it))));
        row
    });
    let brokers = Figure::Known(reports.len()).at_least_if(lacks_broker);
    let mut table = Table::new(brokers.shown(|it| plural(it, "broker")), &columns).rows(rows);
    table.footer = "Each partition counts once, at its leader. The sizes are estimates.".into();
    view.add(Block::Table(table));
}

fn add_restore(visit: &Visit<'_>, restore: &RestoreReport, view: &mut View) -> Result<(), Problem> {
    let columns = [
        "Cluster",
        "#Checkpoint",
        "Written (UTC)",
        "#Topics",
        "#Partitions",
    ];
    let row = vec![
        Cell::text(&restore.cluster_id),
        Cell::text(restore.checkpoint),
        Cell::text(time(restore.created_ms)),
        Cell::count(Some(restore.topics)),
        Cell::count(Some(restore.partitions)),
    ];
    let table = Table::new("Restored from", &columns).rows([row]);
    view.add(Block::Table(table));
    if restore.notes.is_empty() {
        let note = "The restore reports no loss and no change.";
        view.add(Block::Note(note.to_owned()));
        return Ok(());
    }
    let sees = |kind, name: &str| visit.may(Operation::Describe, kind, name);
    let notes = restore.notes.iter();
    let mut shown: Vec<_> = notes
        .filter(|it| bucket_health::may_show(it, &sees))
        .cloned()
        .collect();
    let hidden = restore.notes.len() - shown.len();
    shown.extend((0 < hidden).then(|| {
        let count = plural(hidden, "note");
        format!("Not shown: {count} about topics or groups that you may not describe.")
    }));
    let mut table = Table::new("Lost or changed in the restore", &["Note"]);
    let page = Listing::new(visit, "page")?.page(&mut table, &shown);
    view.add(Block::Table(
        table.rows(page.iter().map(|it| vec![Cell::text(it)])),
    ));
    Ok(())
}
