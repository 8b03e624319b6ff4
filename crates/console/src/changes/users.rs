//! Sets and deletes SCRAM passwords and quotas. No page, command or log line has a password.

use odradek_client::{
    Mechanism, ScramHash,
    admin::{
        quotas::{EntityName, QuotaEntity, QuotaFilter, QuotaKind},
        users::ScramAlteration,
    },
};

use super::plan::Plan;
use crate::{
    kafka::DEFAULT_ENTITY,
    show::{
        command::Command,
        form::{Control, Field},
        text::trim,
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

const MECHANISMS: [(&str, ScramHash); 2] = [
    ("SCRAM-SHA-512", ScramHash::Sha512),
    ("SCRAM-SHA-256", ScramHash::Sha256),
];

/// The default of the command line.
const ITERATIONS: u32 = 4096;

/// Before any listener has SCRAM, a person may prepare users for either mechanism.
pub(super) fn password_fields(visit: &Visit<'_>) -> Vec<Field> {
    let is_offered = |hash| visit.broker.offers(Mechanism::Scram(hash));
    let has_scram = MECHANISMS.iter().any(|it| is_offered(it.1));
    let mechanisms = MECHANISMS
        .iter()
        .filter(|it| !has_scram || is_offered(it.1));
    vec![
        Field::line("user", "User")
            .hint("The next page asks for the password.")
            .required(),
        Field::one_of("mechanism", "Mechanism", mechanisms.map(|it| it.0)),
    ]
}

pub(super) async fn set_password<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let typed = visit.params.required("user")?;
    let user = if mechanisms(visit, typed).await?.is_empty() {
        new_name("user", typed)?
    } else {
        typed
    };
    let (name, mechanism) = visit.params.choice("mechanism", &MECHANISMS)?;
    let command = alter_user(user).option("--add-config", format!("{name}=[password=PASSWORD]"));
    let action = async move {
        let password = Some((visit.params.required("password")?.into(), ITERATIONS));
        visit
            .admin
            .alter_scram_user(
                user,
                &[ScramAlteration {
                    mechanism,
                    password,
                }],
            )
            .await?;
        Ok(format!("Set the password of “{user}”."))
    };
    let plan = Plan::new(
        format!("Set the {name} password of “{user}”"),
        command,
        action,
    );
    let mut effects = password_effects(visit, user, mechanism).await?;
    if !visit.broker.offers(Mechanism::Scram(mechanism)) {
        effects.push(format!(
            "No listener offers {name}, so nobody can log in with it yet."
        ));
    }
    let password = Field::new("password", "Password", Control::Secret("new-password"));
    let plan = Plan {
        effects,
        secrets: vec![password.required()],
        ..plan
    };
    Ok(warn_of_own_account(visit, user, plan))
}

fn warn_of_own_account<'a>(visit: &Visit<'_>, user: &str, plan: Plan<'a>) -> Plan<'a> {
    if !visit.broker.logs_in_as(user) {
        return plan;
    }
    plan.dangerous().effect(
        "Warning: the brokers log in to each other as this user. Without the password of their \
         config, replication stops, and the cluster may refuse all writes.",
    )
}

/// The name of an entity that does not exist yet. An existing one keeps its exact name.
fn new_name<'a>(field: &str, typed: &'a str) -> Result<&'a str, Problem> {
    match trim(typed) {
        "" => Err(Problem::of_parameter(field, |it| {
            format!("{it} has only blanks.")
        })),
        name if field == "user" && name.starts_with("User:") => Err(Problem::invalid(
            "Write the user without “User:”. Only ACLs have that prefix.",
        )),
        name => Ok(name),
    }
}

async fn mechanisms(visit: &Visit<'_>, user: &str) -> Result<Vec<ScramHash>, Problem> {
    let described = visit.admin.describe_scram_users(&[user]).await?;
    Ok(described
        .into_values()
        .flatten()
        .flatten()
        .map(|it| it.0)
        .collect())
}

/// A user has a separate password for each mechanism.
async fn password_effects(
    visit: &Visit<'_>,
    user: &str,
    changed: ScramHash,
) -> Result<Vec<String>, Problem> {
    let existing = mechanisms(visit, user).await?;
    if existing.is_empty() {
        return Ok(vec!["This creates the user.".to_owned()]);
    }
    let effects = existing.into_iter().map(|hash| {
        let fate = if hash == changed {
            "stops working for new logins"
        } else {
            "keeps working until you change or delete it too"
        };
        format!("The old {} password {fate}.", Mechanism::Scram(hash))
    });
    Ok(effects.collect())
}

pub(super) fn delete_password<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let user = visit.params.required("user")?;
    let (name, mechanism) = visit.params.choice("mechanism", &MECHANISMS)?;
    let command = alter_user(user).option("--delete-config", name);
    let action = async move {
        visit
            .admin
            .alter_scram_user(
                user,
                &[ScramAlteration {
                    mechanism,
                    password: None,
                }],
            )
            .await?;
        Ok(format!("Deleted the {name} password of “{user}”."))
    };
    let summary = format!("Delete the {name} password of “{user}”");
    let plan = Plan::new(summary, command, action)
        .effect("New logins with it fail, and its connections end. ACLs and quotas stay.");
    Ok(warn_of_own_account(visit, user, plan.dangerous()))
}

fn alter_user(user: &str) -> Command {
    Command::new("configs")
        .word("--alter")
        .option("--entity-type", "users")
        .option("--entity-name", user)
}

pub(super) fn quota_fields() -> Vec<Field> {
    vec![
        Field::line("user", "User").hint("A name, or <default> for each user without a quota."),
        Field::line("client", "Client ID").hint("Alone or with a user. It may be <default> too."),
        Field::line("ip", "IP").hint("Only alone, and only for connection_creation_rate."),
        Field::one_of("key", "Quota", QuotaKind::ALL.map(QuotaKind::key)),
        Field::line("value", "Limit").hint("Leave it empty to remove the quota."),
    ]
}

pub(super) async fn set_quota<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let params = &visit.params;
    let (key, kind) = params.choice("key", &QuotaKind::ALL.map(|it| (it.key(), it)))?;
    let value: Option<f64> = params.number("value")?;
    if value.is_some_and(|it| !it.is_normal()) {
        return Err(Problem::invalid("The limit must be a number above zero."));
    }
    let quotas = visit
        .admin
        .describe_client_quotas(&QuotaFilter::default())
        .await?;
    let (entity, owner, command) = match quota_entity(params, |_, exact| Ok(exact))? {
        exact if quotas.contains_key(&exact.0) => exact,
        _ => quota_entity(params, new_name)?,
    };
    if value.is_none() && !quotas.get(&entity).is_some_and(|it| it.contains_key(&kind)) {
        return Err(Problem::invalid(format!(
            "The {owner} has no {key} to remove. Enter a limit."
        )));
    }
    let (summary, command) = match value {
        Some(value) => (
            format!("Set {key} of {owner} to {value}"),
            command.option("--add-config", format!("{key}={value}")),
        ),
        None => (
            format!("Remove {key} of {owner}"),
            command.option("--delete-config", key),
        ),
    };
    let action = async move {
        visit
            .admin
            .alter_client_quotas(&entity, &[(kind, value)])
            .await?;
        Ok(format!("Changed {key} of {owner}."))
    };
    Ok(Plan::new(summary, command, action)
        .effect("The change applies at once. Each broker counts for itself."))
}

/// The entity of the form: as a value, in words, and as a command.
fn quota_entity<'a>(
    params: &'a Params,
    read: impl Fn(&str, &'a str) -> Result<&'a str, Problem>,
) -> Result<(QuotaEntity, String, Command), Problem> {
    let mut entity = QuotaEntity::default();
    let mut owners = Vec::new();
    let mut command = Command::new("configs").word("--alter");
    for (field, part) in [
        ("user", &mut entity.user),
        ("client", &mut entity.client_id),
        ("ip", &mut entity.ip),
    ] {
        let Some(name) = params.optional(field) else {
            continue;
        };
        let name = read(field, name)?;
        command = command.option("--entity-type", format!("{field}s"));
        (*part, command) = match name {
            DEFAULT_ENTITY => (Some(EntityName::Default), command.word("--entity-default")),
            _ => (
                Some(EntityName::Named(name.to_owned())),
                command.option("--entity-name", name),
            ),
        };
        owners.push(format!("{field} “{name}”"));
    }
    if owners.is_empty() {
        return Err(Problem::invalid("Enter a user, a client id or an address."));
    }
    Ok((entity, owners.join(" with "), command))
}
