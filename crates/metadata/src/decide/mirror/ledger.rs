//! A mirror's ledger of ACLs and quotas: its keys, and its changes between two merges.

use std::collections::{BTreeMap, BTreeSet};

use odradek_protocol::{
    acl::{EVERY_NAME, LITERAL, ResourceType},
    messages::describe_client_quotas::EntityData,
    quota::USER,
};

use crate::{
    decide::Refusal,
    image::{AccessRule, MetadataImage, ResourcePattern},
    mirror::{FORMER_FENCE, MirrorLedgerRecord, MirrorRecord, Takeover},
    records::Record,
};

/// The prefix of ACLs in the ledger.
pub const ACL: &str = "acl ";
/// The prefix of quotas in the ledger.
pub const QUOTA: &str = "quota ";

/// The prefix of a rule that was made here, and that the source has too. The source may have copied
/// it from here, so it must not come back after its deletion.
pub(super) const OWN: &str = "own ";

/// The entry of the ledger that says that the source has taken over with our rules.
const SHARED: &str = "shared";

/// The longest string in a record.
pub(super) const KEY_BYTES_MAX: usize = i16::MAX as usize;

/// Keeps an entry of the metadata log small. The next merge does the rest.
pub(super) const RECORDS_MAX: usize = 2000;

/// Whether the mirror follows a source that mirrors our rules, too.
pub fn is_shared(image: &MetadataImage, mirror: &str) -> bool {
    image.mirrors.in_ledger(mirror, SHARED)
}

/// Notes the rules that the source has taken over as copies of its own, so that they end here if it
/// has deleted them since.
pub(super) fn share(
    image: &MetadataImage,
    mirror: &str,
    taken: &Takeover,
) -> Result<Vec<Record>, Refusal> {
    let mirror = super::lookup::running_mirror(image, mirror)?;
    let acls = taken.acls && mirror.settings.copies_acls;
    let quotas = taken.quotas && mirror.settings.copies_quotas;
    let is_copied = |principal: &str| !taken.excluded_principals.iter().any(|it| it == principal);
    let topics: BTreeSet<_> = taken.topics.iter().map(String::as_str).collect();
    // `None` leaves the entry of a rule as it is.
    let mut wanted = BTreeMap::from([(SHARED.to_owned(), Some(String::new()))]);
    for (pattern, rule) in image.acls.iter() {
        let is_taken = if names_topic(pattern) {
            topics.contains(&*pattern.name)
        } else {
            taken.is_complete
        };
        wanted.insert(
            acl_key(pattern, rule),
            (acls && is_taken && is_copied(&rule.principal)).then(String::new),
        );
    }
    for (entity, limits) in image.quotas.iter() {
        let parts = entity.to_parts();
        let is_taken =
            quotas && taken.is_complete && principal_of(&parts).is_none_or(|it| is_copied(&it));
        wanted.extend(limits.iter().map(|(kind, limit)| {
            (
                quota_key(&parts, kind.key()),
                is_taken.then(|| limit.to_string()),
            )
        }));
    }
    let mut changed = Vec::new();
    for (key, copied) in image.mirrors.ledger(&mirror.name) {
        let is_rule = acls && key.starts_with(ACL) || quotas && key.starts_with(QUOTA);
        match wanted.get(key) {
            Some(value) if value.as_deref() == Some(copied) => drop(wanted.remove(key)),
            None if is_rule && taken.is_complete => changed.push((key.to_owned(), None)),
            _ => {}
        }
    }
    changed.extend(
        wanted
            .into_iter()
            .filter(|it| it.1.is_some() && it.0.len() <= KEY_BYTES_MAX),
    );
    let record = |(key, value)| entry(&mirror.name, key, value);
    Ok(changed.into_iter().map(record).collect())
}

/// The owner of the ledger between two mirrors of one source. No mirror can have this name.
fn estate(cluster_id: &str) -> String {
    format!("/{cluster_id}")
}

/// Empties the ledger of a deleted mirror. The next mirror of its source gets the entries, so the
/// copies follow again. Rules that a promoted topic may need belong to this cluster from now on.
pub(super) fn bequeath(image: &MetadataImage, mirror: &MirrorRecord) -> Vec<Record> {
    let has_promoted = image.mirrors.topics_of(&mirror.name).next().is_some();
    let of_topics = image.acls.iter().filter(|it| names_topic(it.0));
    let of_topics: BTreeSet<_> = of_topics
        .map(|(pattern, rule)| acl_key(pattern, rule))
        .collect();
    let is_kept = |key: &str| {
        let is_rule = key.starts_with(ACL) || key.starts_with(QUOTA);
        key.starts_with(FORMER_FENCE) || of_topics.contains(key) || is_rule && !has_promoted
    };
    move_ledger(
        image,
        &mirror.name,
        &estate(&mirror.source_cluster_id),
        is_kept,
    )
}

/// Gives a new mirror the entries that [`bequeath`] has kept for its source.
pub(super) fn inherit(image: &MetadataImage, mirror: &str, cluster_id: &str) -> Vec<Record> {
    move_ledger(image, &estate(cluster_id), mirror, |_| true)
}

fn move_ledger(
    image: &MetadataImage,
    from: &str,
    to: &str,
    is_kept: impl Fn(&str) -> bool,
) -> Vec<Record> {
    let mut records = Vec::new();
    for (key, value) in image.mirrors.ledger(from) {
        records.push(entry(from, key.to_owned(), None));
        if is_kept(key) {
            records.push(entry(to, key.to_owned(), Some(value.to_owned())));
        }
    }
    records
}

/// The record that sets or removes one entry.
pub(super) fn entry(mirror: &str, key: String, value: Option<String>) -> Record {
    let mirror = mirror.to_owned();
    MirrorLedgerRecord { mirror, key, value }.into()
}

pub(super) fn principal_of(entity: &[EntityData]) -> Option<String> {
    let user = entity.iter().find(|it| it.entity_type == USER)?;
    Some(format!("User:{}", user.entity_name.as_ref()?))
}

pub(super) fn names_topic(pattern: &ResourcePattern) -> bool {
    pattern.resource_type == ResourceType::Topic.number()
        && pattern.pattern_type == LITERAL
        && &*pattern.name != EVERY_NAME
}

/// DENY sorts before ALLOW, so a merge in several entries never grants too much in between.
pub(super) fn acl_key(pattern: &ResourcePattern, rule: &AccessRule) -> String {
    let numbers = [
        rule.permission,
        rule.operation,
        pattern.resource_type,
        pattern.pattern_type,
    ];
    let numbers = numbers.map(|it| it.to_string()).join(" ");
    let names = [&*pattern.name, &*rule.principal, &*rule.host].map(delimited);
    format!("{ACL}{numbers} {}", names.join(" "))
}

pub(super) fn quota_key(entity: &[EntityData], key: &str) -> String {
    let parts = entity.iter().map(|it| {
        let name = it.entity_name.as_deref().map(delimited);
        format!("{}={}", it.entity_type, name.unwrap_or_default())
    });
    format!("{QUOTA}{key} {}", parts.collect::<Vec<_>>().join(" "))
}

/// A name may have any character, so its length marks its end.
fn delimited(name: &str) -> String {
    format!("{}:{name}", name.len())
}
