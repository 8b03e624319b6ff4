//! Resets the offsets of groups, and deletes groups.
//!
//! **Invariant:** a confirmed reset writes the offsets of its preview, also if records have arrived
//! since then. It is refused if a topic was replaced.

use std::fmt;

use odradek_client::{
    TopicPartition,
    admin::group_offsets::{ByPartition, CommittedOffset},
    uuid_text,
};
use odradek_protocol::acl::{Operation, ResourceType};

use super::plan::{PINNED, Plan, only};
use crate::{
    kafka::{
        groups::{self, Group},
        topics::{self, Figures, Place, Topic},
    },
    show::{
        command::Command,
        form::Field,
        table::{Cell, Table},
        units::{self, count, plural},
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

const TARGETS: [(&str, &str); 4] = [
    ("earliest", "The oldest record"),
    ("latest", "The end"),
    ("time", "A time"),
    ("offset", "An offset"),
];

#[derive(Debug, Clone, Copy)]
enum Target {
    Earliest,
    Latest,
    Time(i64),
    Offset(i64),
}

type Offsets = ByPartition<i64>;

impl Target {
    fn parse(params: &Params) -> Result<Self, Problem> {
        Ok(match params.choice("to", &TARGETS)?.0 {
            "earliest" => Self::Earliest,
            "latest" => Self::Latest,
            "time" => Self::Time(params.time("at")?),
            _ => Self::Offset(params.required_number("at")?),
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Earliest => f.write_str("the oldest record"),
            Self::Latest => f.write_str("the end"),
            Self::Time(ms) => write!(f, "{}Z", units::time(*ms).replace(' ', "T")),
            Self::Offset(offset) => write!(f, "offset {offset}"),
        }
    }
}

pub(super) fn reset_fields() -> Vec<Field> {
    vec![
        Field::line("topic", "Topic")
            .hint("Empty for all topics of the group. Write orders:0,2 for some partitions."),
        Field::choice("to", "Reset to", TARGETS),
        Field::line("at", "Time or offset").hint("A time is in UTC: 2026-01-31 14:00."),
    ]
}

pub(super) async fn reset<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let (params, group) = (&visit.params, idle_group(visit).await?);
    let target = Target::parse(params)?;
    let command = reset_command(&group, params.optional("topic"), target)?;
    let positions = groups::positions_of(&visit.admin, &group)
        .await?
        .into_iter();
    let current: Offsets = positions
        .map(|it| (TopicPartition::new(it.topic, it.partition), it.offset))
        .collect();
    let seen = params.optional(PINNED);
    let wanted = match seen {
        Some(pinned) => unpin(pinned).ok_or_else(|| Problem::invalid("The preview is invalid."))?,
        None => resolve(visit, &scope(visit, &current).await?, target).await?,
    };
    for partition in wanted.keys() {
        visit.require(Operation::Read, ResourceType::Topic, &partition.topic)?;
    }
    let names = wanted.keys().map(|it| &*it.topic).collect();
    let pinned = pin(&topics::list(&visit.admin, Some(names)).await?, &wanted);
    if seen.is_some_and(|seen| seen != pinned) {
        return Err(Problem::conflict(
            "A topic of the preview was deleted. Nothing was reset.",
        ));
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
    let preview = Some(preview(&current, &wanted));
    let plan = Plan::new(summary, command, write(visit, group, wanted));
    Ok(Plan {
        preview,
        pinned,
        ..plan.effect(effect).dangerous()
    })
}

/// Refuses the resets that the tool for share groups does not have.
fn reset_command(group: &Group, scope: Option<&str>, target: Target) -> Result<Command, Problem> {
    let has_partitions = scope.is_some_and(|it| it.contains(':'));
    if group.is_share() && (has_partitions || matches!(target, Target::Offset(_))) {
        let message = "A share group is reset only for whole topics, and not to an offset.";
        return Err(Problem::invalid(message));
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
    let Some(scope) = visit.params.optional("topic") else {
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
            .parse()
            .map_err(|_| Problem::invalid("Write partitions as orders:0,2."))?;
        topic
            .require_partition(index)
            .map(|()| TopicPartition::new(name, index))
    });
    partitions.collect()
}

async fn resolve(
    visit: &Visit<'_>,
    partitions: &[TopicPartition],
    target: Target,
) -> Result<Offsets, Problem> {
    let names = partitions.iter().map(|it| &*it.topic).collect();
    let topics = topics::list(&visit.admin, Some(names)).await?;
    let offsets = |place| topics::offsets(&visit.admin, &topics, place);
    let (starts, ends) = tokio::join!(offsets(Place::Start), offsets(Place::End));
    let by_time = match target {
        Target::Time(ms) => offsets(Place::Time(ms)).await,
        _ => Figures::default(),
    };
    let each = partitions.iter().map(|it| {
        let silent = || Problem::unavailable(format!("The leader of {it} does not answer."));
        let get = |figures: &Figures| figures.get(&it.topic, it.partition).ok_or_else(silent);
        let offset = match target {
            Target::Earliest => get(&starts)?,
            Target::Offset(offset) => offset.max(get(&starts)?).min(get(&ends)?),
            Target::Time(_) if 0 <= get(&by_time)? => get(&by_time)?,
            Target::Latest | Target::Time(_) => get(&ends)?,
        };
        Ok((it.clone(), offset))
    });
    each.collect()
}

fn preview(current: &Offsets, wanted: &Offsets) -> Table {
    let rows = wanted.iter().map(|(partition, new)| {
        let now = current.get(partition);
        let effect = now.map(|now| match new - now {
            0 => "no change".to_owned(),
            ahead @ 1.. => format!("skips {}", count(ahead)),
            back => format!("repeats {}", count(-back)),
        });
        vec![
            Cell::text(partition),
            Cell::optional(now),
            Cell::text(new),
            Cell::optional(effect),
        ]
    });
    Table::new(
        "Preview",
        &["Partition", "#Offset now", "#New offset", "#Effect"],
    )
    .rows(rows)
}

/// The ids of the topics as one word, and then a word for each partition.
fn pin(topics: &[Topic], offsets: &Offsets) -> String {
    let ids: String = topics.iter().map(|it| uuid_text(it.id)).collect();
    let each = offsets
        .iter()
        .map(|(it, offset)| format!("{}*{}*{offset}", it.topic, it.partition));
    format!("{ids} {}", each.collect::<Vec<_>>().join(" "))
}

fn unpin(pinned: &str) -> Option<Offsets> {
    let each = pinned.split_once(' ')?.1.split(' ').map(|entry| {
        let (topic, numbers) = entry.split_once('*')?;
        let (partition, offset) = numbers.split_once('*')?;
        let offset = offset.parse().ok().filter(|it| 0 <= *it)?;
        Some((TopicPartition::new(topic, partition.parse().ok()?), offset))
    });
    each.collect()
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
    let done = plural(results.values().flatten().count(), "partition");
    match results.into_values().find_map(Result::err) {
        Some(error) => Err(Problem::conflict(format!("Reset only {done}. {error}"))),
        None => Ok(format!("Reset the offsets of {done}.")),
    }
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
    let group = groups::find(&visit.admin, visit.params.required("group")?).await?;
    if group.state != "Empty" {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offsets_of_a_preview_come_back_exactly() {
        let offsets = Offsets::from([
            (TopicPartition::new("a-1", 2), 9_007_199_254_740_993),
            (TopicPartition::new("b", 0), 0),
        ]);
        assert_eq!(unpin(&pin(&[], &offsets)), Some(offsets));
        assert_eq!(unpin("id a*0*-1"), None);
    }
}
