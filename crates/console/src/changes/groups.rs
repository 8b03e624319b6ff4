//! Resets and deletes the offsets of groups, and deletes groups.

use odradek_client::{TopicPartition, admin::group_offsets::CommittedOffset};
use odradek_protocol::acl::{Operation, ResourceType};

use super::{
    offsets::{Offsets, TARGETS, Target, pinned_or, report, resolve},
    plan::{Plan, only},
};
use crate::{
    kafka::{
        groups::{self, Group},
        topics,
    },
    pages::group::find,
    show::{
        command::Command,
        form::Field,
        table::{Cell, Table},
        units::{count, plural},
    },
    visit::Visit,
    web::problem::Problem,
};

pub(super) fn reset_fields() -> Vec<Field> {
    vec![
        Field::line("topic", "Topic")
            .hint("Empty for all topics of the group. Write orders:0,2 for some partitions."),
        Field::choice("to", "Reset to", TARGETS),
        Field::line("at", "Time or offset").hint("A time is in UTC: 2026-01-31 14:00."),
    ]
}

pub(super) async fn reset<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let params = &visit.params;
    let group = idle_group(visit).await?;
    let target = Target::parse(params, &TARGETS)?;
    let command = reset_command(&group, params.trimmed("topic"), target)?;
    let positions = groups::positions_of(&visit.admin, &group)
        .await?
        .into_iter();
    let current: Offsets = positions
        .map(|it| (TopicPartition::new(it.topic, it.partition), it.offset))
        .collect();
    let fresh = async { resolve(visit, &scope(visit, &current).await?, target).await };
    let (wanted, pinned) = pinned_or(visit, Box::pin(fresh)).await?;
    for partition in wanted.keys() {
        visit.require(Operation::Read, ResourceType::Topic, &partition.topic)?;
    }
    let summary = format!(
        "Reset “{}” to {target} in {}",
        group.id,
        plural(wanted.len(), "partition")
    );
    let effect = if group.is_share() {
        "The group starts at the new offsets, and forgets which records it has finished."
    } else {
        "Its consumers continue at the new offsets. The old offsets are not kept."
    };
    let preview = Some(preview(&current, &wanted, target));
    let plan = Plan::new(summary, command, write(visit, group, wanted));
    Ok(Plan {
        preview,
        pinned,
        ..plan.effect(effect).dangerous()
    })
}

/// Refuses the resets that the tool for share groups does not have.
fn reset_command(group: &Group, scope: Option<&str>, target: Target) -> Result<Command, Problem> {
    if group.is_share() && matches!(target, Target::Offset(_)) {
        return Err(Problem::invalid("A share group is not reset to an offset."));
    }
    let command = command(group).word("--reset-offsets").word("--execute");
    let command = match scope {
        Some(scope) => command.option("--topic", scope),
        None => command.word("--all-topics"),
    };
    Ok(match target {
        Target::Earliest => command.word("--to-earliest"),
        Target::Latest => command.word("--to-latest"),
        Target::Time(_) => command.option("--to-datetime", target),
        Target::Offset(offset) => command.option("--to-offset", offset),
    })
}

/// The partitions that the form names.
async fn scope(visit: &Visit<'_>, current: &Offsets) -> Result<Vec<TopicPartition>, Problem> {
    let Some(scope) = visit.params.trimmed("topic") else {
        if current.is_empty() {
            return Err(Problem::invalid(
                "The group has no offsets yet. Enter a topic.",
            ));
        }
        return Ok(current.keys().cloned().collect());
    };
    let (name, numbers) = scope
        .split_once(':')
        .map_or((scope, None), |it| (it.0, Some(it.1)));
    visit.require(Operation::Read, ResourceType::Topic, name)?;
    let topic = topics::find(&visit.admin, name).await?;
    let Some(numbers) = numbers else {
        return Ok(topic
            .partitions
            .iter()
            .map(|it| TopicPartition::new(name, it.partition_index))
            .collect());
    };
    let partitions = numbers.split(',').map(|number| {
        let index = number
            .trim()
            .parse()
            .map_err(|_| Problem::invalid("Write partitions as orders:0,2."))?;
        topic
            .require_partition(index)
            .map(|()| TopicPartition::new(name, index))
    });
    partitions.collect()
}

fn preview(current: &Offsets, wanted: &Offsets, target: Target) -> Table {
    let rows = wanted.iter().map(|(partition, new)| {
        let now = current.get(partition).filter(|it| 0 <= **it);
        let effect = now.map(|now| match new - now {
            0 => "no change".to_owned(),
            ahead @ 1.. => format!("skips {}", count(ahead)),
            back => format!("repeats {}", count(-back)),
        });
        let limit = match target {
            Target::Offset(asked) if asked < *new => Some("raised to the earliest offset"),
            Target::Offset(asked) if *new < asked => Some("lowered to the latest offset"),
            _ => None,
        };
        vec![
            Cell::text(partition),
            Cell::optional(now),
            Cell::text(new).notes(limit),
            Cell::optional(effect),
        ]
    });
    Table::new(
        "Preview",
        &["Partition", "#Current offset", "#New offset", "#Effect"],
    )
    .rows(rows)
}

async fn write(visit: &Visit<'_>, group: Group, offsets: Offsets) -> Result<String, Problem> {
    let results = if group.is_share() {
        visit
            .admin
            .alter_share_group_offsets(&group.id, &offsets)
            .await?
    } else {
        let committed = |offset| CommittedOffset {
            offset,
            leader_epoch: None,
            metadata: String::new(),
        };
        let offsets = offsets
            .into_iter()
            .map(|(it, offset)| (it, committed(offset)))
            .collect();
        visit.admin.alter_group_offsets(&group.id, &offsets).await?
    };
    report("Reset the offsets of", results)
}

/// A consumer group may keep its members, if they do not subscribe to the topic.
pub(super) async fn delete_offsets<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let admin = &visit.admin;
    let topic = visit.params.required("topic")?;
    visit.require(Operation::Read, ResourceType::Topic, topic)?;
    let group = find(visit, visit.params.required("group")?).await?;
    let mut positions = groups::positions_of(admin, &group).await?;
    positions.retain(|it| it.topic == topic);
    if positions.is_empty() {
        return Err(Problem::not_found(format!(
            "The group has no offsets in “{topic}”."
        )));
    }
    let partitions: Vec<_> = positions
        .iter()
        .map(|it| TopicPartition::new(topic, it.partition))
        .collect();
    let rows = partitions.iter().zip(&positions).map(|(partition, it)| {
        vec![
            Cell::text(partition),
            Cell::optional(it.known_offset()),
            Cell::count(it.lag),
        ]
    });
    let preview = Some(Table::new("Preview", &["Partition", "#Current offset", "#Lag"]).rows(rows));
    let (key, condition) = if group.is_share() {
        ("share.auto.offset.reset", "the group has members")
    } else {
        ("auto.offset.reset", "a member subscribes to the topic")
    };
    let mut effects = vec![format!(
        "If the group reads the topic again, it starts by {key}."
    )];
    effects.extend((!group.is_idle()).then(|| format!("The broker refuses while {condition}.")));
    let summary = format!("Delete the offsets of “{}” in “{topic}”", group.id);
    let command = command(&group)
        .word("--delete-offsets")
        .option("--topic", topic);
    let action = async move {
        if group.is_share() {
            only(
                admin
                    .delete_share_group_offsets(&group.id, &[topic.to_owned()])
                    .await?,
            )?;
            return Ok(format!("Deleted the offsets in “{topic}”."));
        }
        report(
            "Deleted the offsets of",
            admin.delete_group_offsets(&group.id, &partitions).await?,
        )
    };
    Ok(Plan {
        effects,
        preview,
        ..Plan::new(summary, command, action).dangerous()
    })
}

pub(super) async fn delete<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let group = idle_group(visit).await?;
    let command = command(&group).word("--delete");
    let summary = format!("Delete the group “{}”", group.id);
    let action = async move {
        only(
            visit
                .admin
                .delete_groups(std::slice::from_ref(&group.id))
                .await,
        )?;
        Ok(format!("Deleted the group “{}”.", group.id))
    };
    Ok(Plan::new(summary, command, action)
        .effect("Its offsets are lost. A consumer with this group id starts as a new group.")
        .dangerous()
        .then_open("/groups"))
}

async fn idle_group(visit: &Visit<'_>) -> Result<Group, Problem> {
    let group = find(visit, visit.params.required("group")?).await?;
    if !group.is_idle() {
        return Err(Problem::conflict(
            "The group has members. Stop its consumers first.",
        ));
    }
    Ok(group)
}

fn command(group: &Group) -> Command {
    let tool = if group.is_share() {
        "share-groups"
    } else {
        "consumer-groups"
    };
    Command::new(tool).option("--group", &group.id)
}
