//! `--entity-type users`, `clients` and `ips`: quotas. Passwords are passed on to [`users`].

use odradek_client::admin::{
    configs::ConfigChange,
    quotas::{EntityMatch, EntityName, QuotaEntity, QuotaFilter, QuotaKind},
};

use super::{ConfigsFailure, Options, alter::changes, entity::UsageError, users};
use crate::{java_number::java_number, output};

/// The order in which Kafka's tool prints up to three quotas. It comes from a hash map.
const ORDER: [QuotaKind; 5] = [
    QuotaKind::Fetch,
    QuotaKind::ControllerMutation,
    QuotaKind::Request,
    QuotaKind::Produce,
    QuotaKind::ConnectionCreation,
];

/// Prints the quotas of the selected entities, and for users their SCRAM mechanisms.
pub(super) async fn describe(
    options: &Options,
    filter: &QuotaFilter,
) -> Result<(), ConfigsFailure> {
    for (entity, quotas) in options.admin().describe_client_quotas(filter).await? {
        let parts = parts(&entity, ["user-principal", "client-id", "ip"]);
        let parts = parts.map(|(label, name)| match name {
            EntityName::Default => format!("the default {label}"),
            EntityName::Named(name) => format!("{label} '{name}'"),
        });
        let limits = ORDER.iter().filter_map(|kind| {
            Some(format!(
                "{}={}",
                kind.key(),
                java_number(*quotas.get(kind)?)
            ))
        });
        output::line(&format!(
            "Quota configs for {} are {}",
            parts.collect::<Vec<_>>().join(", "),
            limits.collect::<Vec<_>>().join(", ")
        ));
    }
    match (&filter.user, &filter.client_id) {
        (Some(EntityMatch::Any), None) => users::describe(options, None).await,
        (Some(EntityMatch::Exactly(EntityName::Named(name))), None) => {
            users::describe(options, Some(name)).await
        }
        _ => Ok(()),
    }
}

/// Sets and removes quotas of one entity, or the passwords of one user.
pub(super) async fn alter(options: &Options, filter: QuotaFilter) -> Result<(), ConfigsFailure> {
    let entity = only_entity(filter.clone())?;
    let changes = changes(options)?;
    if let (Some(EntityName::Named(name)), None) = (&entity.user, &entity.client_id)
        && changes.keys().any(|key| key.starts_with("SCRAM-"))
    {
        return users::alter(options, name).await;
    }
    let changes = changes.into_iter().map(|(key, change)| limit(key, change));
    let changes = changes.collect::<Result<Vec<_>, _>>()?;
    let admin = options.admin();
    if changes.iter().any(|(_, limit)| limit.is_none()) {
        let present = admin.describe_client_quotas(&filter).await?;
        let is_set = |kind| present.values().any(|quotas| quotas.contains_key(kind));
        let missing = changes
            .iter()
            .filter(|(kind, limit)| limit.is_none() && !is_set(kind));
        let missing: Vec<_> = missing.map(|(kind, _)| kind.key()).collect();
        if !missing.is_empty() {
            return Err(UsageError::NotSet(missing.join(",")).into());
        }
    }
    admin.alter_client_quotas(&entity, &changes).await?;
    if let Some((label, name)) = parts(&entity, ["user", "client", "ip"]).next() {
        output::line(&match name {
            EntityName::Named(name) => format!("Completed updating config for {label} {name}."),
            EntityName::Default => {
                format!("Completed updating default config for {label}s in the cluster.")
            }
        });
    }
    Ok(())
}

/// The parts that the entity has. `labels` are for the user, the client id and the address.
fn parts<'a>(
    entity: &'a QuotaEntity,
    labels: [&'static str; 3],
) -> impl Iterator<Item = (&'static str, &'a EntityName)> {
    let parts = labels
        .into_iter()
        .zip([&entity.user, &entity.client_id, &entity.ip]);
    parts.filter_map(|(label, name)| Some((label, name.as_ref()?)))
}

fn only_entity(filter: QuotaFilter) -> Result<QuotaEntity, UsageError> {
    let name = |condition| match condition {
        None => Ok(None),
        Some(EntityMatch::Exactly(name)) => Ok(Some(name)),
        Some(EntityMatch::Any) => Err(UsageError::NoOwner),
    };
    Ok(QuotaEntity {
        user: name(filter.user)?,
        client_id: name(filter.client_id)?,
        ip: name(filter.ip)?,
    })
}

fn limit(key: String, change: ConfigChange) -> Result<(QuotaKind, Option<f64>), UsageError> {
    let Some(kind) = QuotaKind::from_key(&key) else {
        return Err(UsageError::NoQuota(key));
    };
    let ConfigChange::Set(value) = change else {
        return Ok((kind, None));
    };
    match value.parse() {
        Ok(limit) => Ok((kind, Some(limit))),
        Err(_) => Err(UsageError::NoLimit { key, value }),
    }
}
