//! Deletes the records of a topic and keeps the topic, as `kafka-delete-records.sh` does.

use odradek_client::{
    TopicPartition,
    admin::{configs::ConfigResource, records::DeleteBefore},
};
use odradek_protocol::acl::{Operation, ResourceType};
use serde_json::json;

use super::{
    offsets::{Offsets, Target, pinned_or, report, resolve},
    plan::Plan,
};
use crate::{
    kafka::{configs, topics},
    show::{
        command::Command,
        form::Field,
        table::{Cell, Table},
        units::plural,
    },
    visit::Visit,
    web::problem::Problem,
};

const TARGETS: [(&str, &str); 3] = [
    ("latest", "The latest offset: all records"),
    ("time", "A time"),
    ("offset", "An offset"),
];

pub(super) fn fields() -> Vec<Field> {
    vec![
        Field::choice("to", "Delete the records before", TARGETS),
        Field::line("at", "Time or offset").hint("A time is in UTC: 2026-01-31 14:00."),
        Field::line("partition", "Partition").hint("Leave it empty for all partitions."),
    ]
}

pub(super) async fn purge<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let name = visit.params.required("topic")?;
    let target = Target::parse(&visit.params, &TARGETS)?;
    let mut topic = topics::find(&visit.admin, name).await?.unless_internal()?;
    check_cleanup_policy(visit, name).await?;
    if let Some(index) = visit.params.number("partition")? {
        topic.require_partition(index)?;
        topic.partitions.retain(|it| it.partition_index == index);
    }
    let partitions: Vec<_> = topic
        .partitions
        .iter()
        .map(|it| TopicPartition::new(name, it.partition_index))
        .collect();
    let starts = resolve(visit, &partitions, Target::Earliest).await?;
    let (mut wanted, pinned) =
        pinned_or(visit, Box::pin(resolve(visit, &partitions, target))).await?;
    wanted.retain(|it, _| starts.contains_key(it));
    if let Target::Offset(asked) = target
        && let Some((partition, end)) = wanted.iter().find(|it| *it.1 < asked)
    {
        return Err(Problem::invalid(format!(
            "Offset {asked} is out of range: {partition} ends at {end}."
        )));
    }
    let lost = |(partition, new): (&TopicPartition, &i64)| (new - starts[partition]).max(0);
    let rows = wanted.iter().map(|it| {
        vec![
            Cell::text(it.0),
            Cell::text(starts[it.0]),
            Cell::text(it.1),
            Cell::count(Some(lost(it))),
        ]
    });
    let columns = [
        "Partition",
        "#Log start offset",
        "#New start",
        "#Records, at most",
    ];
    let preview = Some(Table::new("Preview", &columns).rows(rows));
    let records = plural(
        wanted.iter().map(lost).fold(0, i64::saturating_add),
        "record",
    );
    let command = command(&wanted);
    let action = async move {
        let each = wanted
            .into_iter()
            .map(|(it, offset)| (it, DeleteBefore::Offset(offset)));
        report("Purged", visit.admin.delete_records(&each.collect()).await)
    };
    let plan = Plan::new(
        format!("Delete up to {records} of “{name}”"),
        command,
        action,
    )
    .effect(format!("These are the records before {target}."))
    .effect("Groups that have not read them never get them.")
    .effect("The topic, its configs and the records that arrive after this preview stay.");
    Ok(Plan {
        preview,
        pinned,
        ..plan.dangerous()
    })
}

/// The broker checks this too, but its error does not say why.
async fn check_cleanup_policy(visit: &Visit<'_>, topic: &str) -> Result<(), Problem> {
    if !visit.may(Operation::DescribeConfigs, ResourceType::Topic, topic) {
        return Ok(());
    }
    let configs = configs(&visit.admin, ConfigResource::Topic(topic.to_owned())).await?;
    let policy = configs.into_iter().find(|it| it.name == "cleanup.policy");
    if policy
        .and_then(|it| it.value)
        .is_some_and(|it| it == "compact")
    {
        return Err(Problem::conflict(
            "A topic with cleanup.policy=compact cannot be purged. Produce tombstones, or set \
             cleanup.policy=compact,delete first, which also turns retention on.",
        ));
    }
    Ok(())
}

fn command(offsets: &Offsets) -> Command {
    let each = offsets.iter().map(
        |(it, offset)| json!({"topic": &*it.topic, "partition": it.partition, "offset": offset}),
    );
    let file = json!({"version": 1, "partitions": each.collect::<Vec<_>>()});
    Command::new("delete-records")
        .option("--offset-json-file", "/dev/stdin")
        .reading(file.to_string().as_bytes())
}
