//! Creates, configures, grows and deletes topics.

use std::{collections::BTreeMap, time::Duration};

use odradek_client::{
    admin::{
        configs::{ConfigChange, ConfigResource, is_ignored_topic_config},
        topics::{NewPartitions, NewTopic},
    },
    uuid_text,
};

use super::plan::{PINNED, Plan, only};
use crate::{
    kafka::topics,
    show::{
        command::Command,
        form::{Control, Field},
        units::plural,
    },
    visit::Visit,
    web::{
        params::{Params, topic_url},
        problem::Problem,
    },
};

const DEFAULT_HINT: &str = "Leave it empty for the cluster's default.";

pub(super) fn create_fields() -> Vec<Field> {
    vec![
        Field::line("topic", "Name")
            .hint("Letters, digits, dots, dashes and underscores.")
            .required(),
        Field::line("partitions", "Partitions").hint(DEFAULT_HINT),
        Field::line("replicas", "Replication factor").hint(DEFAULT_HINT),
        Field::new("configs", "Configuration", Control::Lines)
            .hint("One key=value on each line, such as cleanup.policy=compact."),
    ]
}

pub(super) async fn create<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let params = &visit.params;
    let name = visit.params.required("topic")?;
    let configs = params.pairs("configs")?.into_iter();
    let topic = NewTopic {
        partitions: params.number("partitions")?,
        replication_factor: params.number("replicas")?,
        configs: configs
            .map(|(key, value)| (key.trim().into(), value.trim().into()))
            .collect(),
        ..NewTopic::new(name)
    };
    if topic
        .configs
        .iter()
        .any(|(key, value)| key.is_empty() || value.is_empty())
    {
        return Err(Problem::invalid("Each config needs a key and a value."));
    }
    let checked = only(visit.admin.validate_topics(vec![topic.clone()]).await?)?;
    let mut command = Command::new("topics")
        .word("--create")
        .option("--topic", name)
        .optional("--partitions", topic.partitions)
        .optional("--replication-factor", topic.replication_factor);
    let amount = |number: Option<i32>, noun| {
        number.map_or_else(
            || format!("the default number of {noun}s"),
            |it| plural(it, noun),
        )
    };
    let replicas = amount(
        checked
            .replication_factor
            .or(topic.replication_factor)
            .map(i32::from),
        "replica",
    );
    let mut effects = vec![format!(
        "It gets {}, with {replicas}.",
        amount(checked.partitions.or(topic.partitions), "partition")
    )];
    for (key, value) in &topic.configs {
        command = command.option("--config", format!("{key}={value}"));
        effects.push(format!("{key} is {value}."));
        effects.extend(ignored(key, value));
    }
    let action = async move {
        only(visit.admin.create_topics(vec![topic]).await?)?;
        wait_for_metadata(|| visit.broker.topic(name).is_some()).await;
        Ok(format!("Created the topic “{name}”."))
    };
    let next = if visit.sees_topic(name) {
        topic_url(name)
    } else {
        "/topics".to_owned()
    };
    Ok(Plan {
        effects,
        ..Plan::new(format!("Create the topic “{name}”"), command, action).then_open(next)
    })
}

pub(super) fn config_fields() -> Vec<Field> {
    vec![
        Field::line("key", "Key").required(),
        Field::line("value", "Value").hint(DEFAULT_HINT),
    ]
}

pub(super) async fn configure<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let name = visit.params.required("topic")?;
    let key = visit.params.required_trimmed("key")?;
    let command = Command::new("configs")
        .word("--alter")
        .option("--entity-type", "topics")
        .option("--entity-name", name);
    let value = visit.params.trimmed("value").unwrap_or_default();
    let (summary, change, command) = match value {
        "" => (
            format!("Reset {key} of “{name}” to its default"),
            ConfigChange::Delete,
            command.option("--delete-config", key),
        ),
        value => {
            // The tool divides its argument at commas outside of brackets.
            let pair = if value.contains(',') {
                format!("{key}=[{value}]")
            } else {
                format!("{key}={value}")
            };
            (
                format!("Set {key} of “{name}” to {value}"),
                ConfigChange::Set(value.to_owned()),
                command.option("--add-config", pair),
            )
        }
    };
    let changes = BTreeMap::from([(
        ConfigResource::Topic(name.to_owned()),
        [(key.to_owned(), change)].into(),
    )]);
    only(visit.admin.validate_configs(&changes).await)?;
    let action = async move {
        only(visit.admin.alter_configs(&changes).await)?;
        Ok(format!("Changed {key}."))
    };
    let next = Params::of(&[("topic", name), ("tab", "configuration")]).url("/topic");
    let mut plan = Plan::new(summary, command, action)
        .effect("The change applies at once.")
        .then_open(next);
    plan.effects.extend(ignored(key, value));
    let Some(risk) = risk(key, value) else {
        return Ok(plan);
    };
    plan.effects.push(risk.to_owned());
    if visit.sees_topic(name) && topics::find(&visit.admin, name).await?.is_internal {
        plan = plan.effect("This topic is internal: groups or transactions can lose their state.");
    }
    Ok(plan.dangerous())
}

fn ignored(key: &str, value: &str) -> Option<String> {
    (!value.is_empty() && is_ignored_topic_config(key, value))
        .then(|| format!("{key} has no effect on Odradek's brokers."))
}

/// How a config can cost records.
fn risk(key: &str, value: &str) -> Option<&'static str> {
    let turns_on = value.eq_ignore_ascii_case("true");
    Some(match key {
        "remote.storage.enable" if !turns_on => {
            "The brokers delete the records that only the bucket has."
        }
        "remote.log.copy.disable" if turns_on => {
            "The topic is no longer backed up. Only its tiered records stay in the bucket."
        }
        "unclean.leader.election.enable" => {
            "If it is true, an outdated replica may lead, and committed records are lost."
        }
        "min.insync.replicas" => {
            "A lower value can lose records in a failure. A higher one can stop writes."
        }
        "retention.ms"
        | "retention.bytes"
        | "retention.timestamps.only"
        | "cleanup.policy"
        | "delete.retention.ms"
        | "min.compaction.lag.ms" => {
            "The brokers delete the records that the new value does not keep."
        }
        _ => return None,
    })
}

pub(super) fn partition_fields() -> Vec<Field> {
    vec![
        Field::line("total", "Partitions")
            .hint("The new total number.")
            .required(),
    ]
}

pub(super) async fn add_partitions<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let name = visit.params.required("topic")?;
    let total: i32 = visit.params.required_number("total")?;
    let now = topics::find(&visit.admin, name)
        .await?
        .unless_internal()?
        .partitions
        .len();
    if total as usize <= now {
        return Err(Problem::invalid(format!(
            "The topic has {}. Enter a higher number.",
            plural(now, "partition")
        )));
    }
    let command = Command::new("topics")
        .word("--alter")
        .option("--topic", pattern(name))
        .option("--partitions", total);
    let action = async move {
        let wanted = NewPartitions {
            topic: name.to_owned(),
            total,
            assignments: Vec::new(),
        };
        only(visit.admin.create_partitions(vec![wanted]).await?)?;
        Ok(format!("The topic has {total} partitions now."))
    };
    Ok(Plan::new(
        format!("Grow “{name}” from {now} to {total} partitions"),
        command,
        action,
    )
    .effect("New records of a key may go to another partition than its old records.")
    .effect("Partitions cannot be removed.")
    .dangerous())
}

pub(super) async fn delete<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let name = visit.params.required("topic")?;
    let topic = topics::find(&visit.admin, name).await?.unless_internal()?;
    let id = topic.id;
    let partitions = plural(topic.partitions.len(), "partition");
    let pinned = uuid_text(id);
    if visit
        .params
        .optional(PINNED)
        .is_some_and(|seen| seen != pinned)
    {
        return Err(Problem::conflict(
            "Another topic has this name now. Nothing was deleted.",
        ));
    }
    let command = Command::new("topics")
        .word("--delete")
        .option("--topic", pattern(name));
    let action = async move {
        only(visit.admin.delete_topics_by_id(&[id]).await?)?;
        wait_for_metadata(|| visit.broker.topic(name).is_none()).await;
        Ok(format!("Deleted the topic “{name}”."))
    };
    let undo = if visit.settings.has_bucket {
        "Records that are in the backup can be restored until their restore points expire."
    } else {
        "This cannot be undone."
    };
    let plan = Plan::new(format!("Delete the topic “{name}”"), command, action)
        .effect(format!("All records in its {partitions} are lost. {undo}"))
        .effect("Each group loses its offsets in this topic.");
    Ok(Plan {
        pinned,
        ..plan.dangerous().then_open("/topics")
    })
}

/// The next page asks this broker, which learns of a change a moment after the controller. Waits
/// for one second at most.
pub(super) async fn wait_for_metadata(has_arrived: impl Fn() -> bool) {
    for _ in (0..100).take_while(|_| !has_arrived()) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// The tool reads `--topic` as a regular expression, so `a.b` would also delete `a-b`.
fn pattern(topic: &str) -> String {
    topic.replace('.', "\\.")
}
