//! Sets, removes and describes quotas (KIP-546).

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_client_quotas::{self, OpData},
        describe_client_quotas::{
            ComponentData, DescribeClientQuotasRequest, EntityData, EntryData, ValueData,
        },
    },
    primitives::Float64,
    quota::{CLIENT_ID, IP, MATCH_ANY, MATCH_DEFAULT, MATCH_NAME, QuotaKind, USER},
};

use super::Refusal;
use crate::{
    image::{MetadataImage, QuotaEntity},
    records::Record,
};

/// The changes of one entity.
pub type QuotaAlteration = alter_client_quotas::EntryData;

/// Decides for each entity, in order. An entity gets all of its changes or none.
///
/// Refuses with `InvalidRequest` an invalid entity, key or limit, and an entity that is named more
/// than once.
pub fn alter_quotas(
    image: &MetadataImage,
    alterations: &[QuotaAlteration],
) -> Vec<Result<Vec<Record>, Refusal>> {
    let entities = alterations
        .iter()
        .map(|it| QuotaEntity::from_parts(&it.entity));
    let entities: Vec<_> = entities.collect();
    let mut times_named = BTreeMap::new();
    for entity in entities.iter().flatten() {
        *times_named.entry(entity).or_insert(0) += 1;
    }
    let decided = entities
        .iter()
        .zip(alterations)
        .map(|(entity, alteration)| match entity {
            Err(error) => Err(invalid(format!("Invalid quota entity: {error}."))),
            Ok(entity) if times_named.get(entity) != Some(&1) => {
                Err(invalid("The entity is named more than once."))
            }
            Ok(entity) => alter_entity(image, entity, &alteration.ops),
        });
    decided.collect()
}

/// The entities that the filter selects, with their quotas.
///
/// Refuses an unknown entity type with `UnsupportedVersion`, as Kafka does, and other mistakes in
/// the filter with `InvalidRequest`.
pub fn describe_quotas(
    image: &MetadataImage,
    filter: &DescribeClientQuotasRequest,
) -> Result<Vec<EntryData>, Refusal> {
    let conditions = &filter.components;
    check_conditions(conditions)?;
    let selected = image.quotas.iter().filter_map(|(entity, limits)| {
        let entity = entity.to_parts();
        let is_met = |condition| entity.iter().any(|part| meets(part, condition));
        if !conditions.iter().all(is_met) || filter.strict && conditions.len() < entity.len() {
            return None;
        }
        let values = limits.iter().map(|(kind, limit)| ValueData {
            key: kind.key().to_owned(),
            value: Float64(*limit),
        });
        let values = values.collect();
        Some(EntryData { entity, values })
    });
    Ok(selected.collect())
}

fn alter_entity(
    image: &MetadataImage,
    entity: &QuotaEntity,
    changes: &[OpData],
) -> Result<Vec<Record>, Refusal> {
    let is_address = matches!(entity, QuotaEntity::Address(_));
    let mut seen = BTreeSet::new();
    let mut records = Vec::new();
    for OpData { key, value, remove } in changes {
        let kind = QuotaKind::from_key(key)
            .filter(|kind| is_address == (*kind == QuotaKind::ConnectionCreation))
            .ok_or_else(|| invalid(format!("The entity cannot have a quota {key:.255}.")))?;
        if !seen.insert(kind) {
            return Err(invalid(format!("The quota {key} is named more than once.")));
        }
        let limit = (!remove).then(|| check_limit(kind, value.0)).transpose()?;
        if limit != image.quotas.limit(entity, kind) {
            records.push(entity.record(kind, limit).into());
        }
    }
    Ok(records)
}

fn check_limit(kind: QuotaKind, limit: f64) -> Result<f64, Refusal> {
    let key = kind.key();
    if !limit.is_finite() || limit <= 0.0 {
        return Err(invalid(format!(
            "The quota {key} must be a number above 0."
        )));
    }
    let max = match kind {
        QuotaKind::Request | QuotaKind::ControllerMutation => return Ok(limit),
        QuotaKind::Produce | QuotaKind::Fetch => i64::MAX,
        QuotaKind::ConnectionCreation => i32::MAX.into(),
    };
    if limit.fract() != 0.0 || (max as f64) < limit {
        let message = format!("The quota {key} must be a whole number, at most {max}.");
        return Err(invalid(message));
    }
    Ok(limit)
}

fn check_conditions(conditions: &[ComponentData]) -> Result<(), Refusal> {
    let mut types = BTreeSet::new();
    for condition in conditions {
        let entity_type = condition.entity_type.as_str();
        if ![USER, CLIENT_ID, IP].contains(&entity_type) {
            let message = format!("The entity type {entity_type:.255} is not supported.");
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
        }
        if !types.insert(entity_type) {
            return Err(invalid(format!("The filter names {entity_type} twice.")));
        }
        match (condition.match_type, &condition.r#match) {
            (MATCH_NAME, Some(_)) | (MATCH_DEFAULT | MATCH_ANY, None) => {}
            _ => return Err(invalid("The match type does not fit the name.")),
        }
    }
    if types.contains(IP) && 1 < types.len() {
        return Err(invalid(
            "A filter with an ip cannot have other entity types.",
        ));
    }
    Ok(())
}

fn meets(part: &EntityData, condition: &ComponentData) -> bool {
    // An IPv6 address has several spellings.
    let address = |name: Option<&str>| Some(name?.parse::<IpAddr>().ok()?.to_canonical());
    let name = part.entity_name.as_deref();
    let wanted = condition.r#match.as_deref();
    part.entity_type == condition.entity_type
        && (condition.match_type == MATCH_ANY
            || name == wanted
            || part.entity_type == IP && name.is_some() && address(name) == address(wanted))
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

#[cfg(test)]
#[path = "quotas_tests.rs"]
mod tests;
