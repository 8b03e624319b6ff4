//! Merges the ACLs of a source that has promoted its copy of our topic without a planned switch.
//!
//! **Invariant:** that may be a drill. So only the ACLs that name one topic follow the source, and
//! its other new ACLs stay out until it takes over.

use odradek_protocol::messages::create_acls::AclCreation;
use uuid::Uuid;

use super::{
    access::{Merged, binding, copy_access, creation_of},
    ledger::{DRILL, KEY_BYTES_MAX, OWN, RECORDS_MAX, acl_key, entry, names_topic},
};
use crate::{
    image::{AccessRule, MetadataImage, ResourcePattern},
    records::Record,
};

/// Like [`copy_access`]. `original` is our topic; its deletion shows a failover.
pub fn copy_in_drill(
    image: &MetadataImage,
    mirror: &str,
    original: Uuid,
    acls: &[AclCreation],
) -> Merged {
    let mut frozen = acls.to_vec();
    freeze_general_rules(image, mirror, &mut frozen);
    let mut merged = copy_access(image, mirror, Some(&frozen), None);
    if image.has_durability_level() && image.topic_by_id(original).is_some() {
        merged.records.extend(keep_out(image, mirror, acls));
    }
    merged
}

/// Changes the source's `acls` so that a merge leaves all rules as they are, except those that name
/// one topic.
fn freeze_general_rules(image: &MetadataImage, mirror: &str, acls: &mut Vec<AclCreation>) {
    let is_known = |pattern: &ResourcePattern, rule: &AccessRule| {
        let key = acl_key(pattern, rule);
        let has = |key: &str| image.mirrors.in_ledger(mirror, key);
        has(&key) || has(&format!("{OWN}{key}"))
    };
    acls.retain(|it| {
        let (pattern, rule) = binding(it);
        names_topic(&pattern) || !image.acls.contains(&pattern, &rule) && is_known(&pattern, &rule)
    });
    let ours = image.acls.iter();
    let ours = ours.filter(|(pattern, rule)| !names_topic(pattern) && is_known(pattern, rule));
    acls.extend(ours.map(|(pattern, rule)| creation_of(pattern, rule)));
}

/// Notes the general rules that only the source has.
fn keep_out(image: &MetadataImage, mirror: &str, acls: &[AclCreation]) -> Vec<Record> {
    let new = acls.iter().map(binding);
    let new = new.filter(|it| !names_topic(&it.0) && !image.acls.contains(&it.0, &it.1));
    let keys = new.map(|it| format!("{DRILL}{}", acl_key(&it.0, &it.1)));
    let keys = keys.filter(|it| it.len() <= KEY_BYTES_MAX && !image.mirrors.in_ledger(mirror, it));
    let records = keys.map(|key| entry(mirror, key, Some(String::new())));
    records.take(RECORDS_MAX).collect()
}
