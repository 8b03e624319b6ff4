//! Remembers in a mirror's ledger which ACLs and quotas a client has deleted here.
//!
//! A source that mirrors this cluster keeps its copy of such a rule for a while. A merge would take
//! that copy for a new rule, because it may never have seen the rule here.
//!
//! A tombstone's value is the time since which the source lacks the rule, or empty.

use std::collections::BTreeSet;

use odradek_protocol::messages::{create_acls::AclCreation, describe_client_quotas::EntryData};

use super::{
    access::{binding, parts_of},
    ledger::{ACL, DELETED, KEY_BYTES_MAX, acl_key, entry, is_shared, quota_key},
};
use crate::{
    image::{MetadataImage, access_rule_of},
    mirror::MirrorRecord,
    records::Record,
};

/// The source may have read a rule before its deletion, and commit the copy this much later.
pub(super) const GRACE_MS: i64 = 120_000;

/// Whether the mirror has tombstones.
pub fn exist(image: &MetadataImage, mirror: &str) -> bool {
    image
        .mirrors
        .ledger(mirror)
        .any(|it| it.0.starts_with(DELETED))
}

/// The changes of ledgers that belong in one batch with a client's change of ACLs or quotas.
pub fn of_change(image: &MetadataImage, records: &[Record]) -> Vec<Record> {
    let mut entries = Vec::new();
    for mirror in image
        .mirrors
        .iter()
        .filter(|_| image.has_durability_level())
    {
        let has = |key: &str| image.mirrors.in_ledger(&mirror.name, key);
        for (key, is_removed) in records.iter().filter_map(|it| changed_rule(mirror, it)) {
            let tombstone = format!("{DELETED}{key}");
            if is_removed {
                // The entry of a copied rule serves as its tombstone.
                if !has(&key) && tombstone.len() <= KEY_BYTES_MAX {
                    entries.push(entry(&mirror.name, tombstone, Some(String::new())));
                }
                continue;
            }
            if has(&tombstone) {
                entries.push(entry(&mirror.name, tombstone, None));
            }
            // The source may have copied a deletion that this change takes back.
            if has(&key) && is_shared(image, &mirror.name) {
                entries.push(entry(&mirror.name, key, None));
            }
        }
    }
    entries
}

/// Removes the tombstones that are no longer needed. `acls` and `quotas` are those of the source,
/// or `None` if it does not copy that kind of rule from this cluster.
pub fn expire(
    image: &MetadataImage,
    mirror: &str,
    acls: Option<&[AclCreation]>,
    quotas: Option<&[EntryData]>,
    now_ms: i64,
) -> Vec<Record> {
    let mut present = BTreeSet::new();
    for (pattern, rule) in acls.unwrap_or_default().iter().map(binding) {
        present.insert(acl_key(&pattern, &rule));
    }
    for quota in quotas.unwrap_or_default() {
        present.extend(
            quota
                .values
                .iter()
                .map(|it| quota_key(&parts_of(quota), &it.key)),
        );
    }
    let changed = image
        .mirrors
        .ledger(mirror)
        .filter_map(|(tombstone, since)| {
            let key = tombstone.strip_prefix(DELETED)?;
            let is_copied = if key.starts_with(ACL) {
                acls.is_some()
            } else {
                quotas.is_some()
            };
            let value = match (present.contains(key), since.parse::<i64>().ok()) {
                _ if !is_copied => None,
                (false, Some(since_ms)) if GRACE_MS <= now_ms.saturating_sub(since_ms) => None,
                (false, None) => Some(now_ms.to_string()),
                (true, Some(_)) => Some(String::new()),
                _ => return None,
            };
            Some(entry(mirror, tombstone.to_owned(), value))
        });
    changed.collect()
}

/// The key of the rule in `record` and whether it is removed, if the mirror copies such rules.
fn changed_rule(mirror: &MirrorRecord, record: &Record) -> Option<(String, bool)> {
    match record {
        Record::AccessRule(it) if mirror.settings.copies_acls => {
            let (pattern, rule) = access_rule_of(it);
            Some((acl_key(&pattern, &rule), it.is_removed))
        }
        Record::ClientQuota(it) if mirror.settings.copies_quotas => {
            Some((quota_key(&it.entity, &it.key), it.is_removed))
        }
        _ => None,
    }
}
