//! Restores a topic from the backup.
//!
//! **Invariant:** the brokers copy the topic id and the restore point that the person has seen.

use std::collections::BTreeMap;

use jiff::Timestamp;
use odradek_client::{
    Error,
    admin::restores::{GroupRestore, RestoreSource},
    parse_uuid, uuid_text,
};
use odradek_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};

use super::{
    plan::{PINNED, Plan},
    topics::wait_for_metadata,
};
use crate::{
    show::{
        command::Command,
        form::Field,
        text::shorten,
        units::{plural, time},
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

/// A notice is kept in the session.
const NOTICE_CHARACTERS_MAX: usize = 500;

pub(super) fn fields() -> Vec<Field> {
    vec![
        Field::line("topic", "Topic in the backup").required(),
        Field::line("id", "Topic id").hint("Needed only if several deleted topics had that name."),
        Field::line("at", "Time")
            .hint("Such as 2026-01-31 14:00 (UTC). Leave it empty for the last restore point."),
        Field::line("name", "New name").hint("Leave it empty for the same name."),
        Field::choice(
            "offsets",
            "Offsets of groups",
            [("no", "Do not restore"), ("yes", "Restore")],
        ),
    ]
}

pub(super) async fn restore<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let params = &visit.params;
    let wanted = source(params)?;
    let topic = params.required_trimmed("topic")?;
    let name = params.trimmed("name").unwrap_or(topic);
    let (_, with_offsets) = params.choice("offsets", &[("no", false), ("yes", true)])?;
    visit.require(Operation::Read, ResourceType::Topic, topic)?;
    visit.require(Operation::Write, ResourceType::Topic, name)?;
    if !visit.may(Operation::Create, ResourceType::Cluster, CLUSTER_NAME) {
        visit.require(Operation::Create, ResourceType::Topic, name)?;
    }
    if visit.broker.topic(name).is_some() {
        return Err(Problem::conflict(format!(
            "The topic “{name}” exists, and a restore never overwrites a topic. Enter a new name."
        )));
    }
    let found = visit.admin.find_backup_topic(&wanted).await?;
    let id = uuid_text(found.id);
    let point = time(found.time_ms);
    let mut command = Command::new("backup")
        .word("restore-topic")
        .option("--topic", topic)
        .option("--topic-id", &id)
        .optional("--time", Timestamp::from_millisecond(found.time_ms).ok())
        .optional("--new-name", (name != topic).then_some(name));
    let mut effects = vec![
        format!(
            "It gets {} with at most {}, as of {point} UTC.",
            plural(found.partitions, "partition"),
            plural(found.offsets, "record")
        ),
        "It gets its old configs. Retention applies again after tier.restore.hold.ms.".to_owned(),
    ];
    if with_offsets {
        command = command.word("--all-groups");
        effects.push("Consumer groups without members get their offsets back.".to_owned());
    }
    let source = RestoreSource {
        id: Some(found.id),
        time_ms: Some(found.time_ms),
        ..wanted
    };
    let action = async move {
        visit
            .admin
            .restore_topic(&source, name, &BTreeMap::new())
            .await?;
        wait_for_metadata(|| visit.broker.topic(name).is_some()).await;
        let mut notice = format!("The brokers restore the topic “{name}”.");
        if with_offsets {
            notice += &offsets_notice(visit.admin.restore_group_offsets(name, None, &[]).await);
        }
        Ok(notice)
    };
    Ok(Plan {
        effects,
        pinned: format!("{id} {}", found.time_ms),
        ..Plan::new(
            format!("Restore the topic “{topic}” as “{name}”"),
            command,
            action,
        )
    })
}

/// The source that the confirmation has shown, or else that of the form.
fn source(params: &Params) -> Result<RestoreSource, Problem> {
    let pinned = params.text(PINNED).split_once(' ');
    let pinned = pinned.map(|(id, at)| Params::of(&[("id", id), ("at", at)]));
    let selector = pinned.as_ref().unwrap_or(params);
    let invalid = || Problem::invalid("A topic id has 22 letters, digits, dashes or underscores.");
    let id = selector
        .trimmed("id")
        .map(|it| parse_uuid(it).ok_or_else(invalid));
    Ok(RestoreSource {
        name: params.required_trimmed("topic")?.to_owned(),
        id: id.transpose()?,
        time_ms: selector
            .trimmed("at")
            .map(|_| selector.time("at"))
            .transpose()?,
    })
}

/// The restore has begun, so a failure here is only a part of the notice.
fn offsets_notice(groups: Result<BTreeMap<String, GroupRestore>, Error>) -> String {
    let mut failures = Vec::from_iter(groups.as_ref().err().map(Error::to_string));
    let mut committed = 0;
    for (group, outcome) in groups.unwrap_or_default() {
        match outcome {
            GroupRestore::Committed => committed += 1,
            GroupRestore::Kept => failures.push(format!("“{group}” has new offsets")),
            GroupRestore::Active => failures.push(format!("“{group}” has members")),
            GroupRestore::Failed(error) => failures.push(format!("“{group}”: {error}")),
        }
    }
    let done = format!(" Restored the offsets of {}.", plural(committed, "group"));
    if failures.is_empty() {
        return done;
    }
    let failures = shorten(&failures.join("; "), NOTICE_CHARACTERS_MAX);
    format!("{done} Not restored: {failures}. Try again with odradek backup restore-offsets.")
}
