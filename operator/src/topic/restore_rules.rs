//! Decides when a KafkaTopic restores its topic, and when it adopts the result. Pure.
//!
//! Invariant: a resource gets the id of a restored topic only after the restore, and only if its
//! configs keep the records. Until then it neither creates, changes nor deletes the topic.

use std::collections::BTreeMap;

use odradek_client::{admin::restores::TopicRestore, uuid_text};

use super::declared::Declared;
use crate::brokers::topics::Existing;

/// A higher value of these configs keeps more records. `-1` is the highest.
const LIMITS: [&str; 5] = [
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
];

/// Whether the topic of a resource still has to come from the backup.
pub(super) fn is_pending(declared: &Declared, existing: &Existing) -> bool {
    let has_topic = declared.topic_id().is_some() || existing.topics.contains_key(declared.topic());
    declared.resource.spec.restore.is_some() && !(declared.is_restored() && has_topic)
}

/// The restore that has created the topic of a resource, if the resource may have asked for it.
pub(super) fn matching<'a>(
    declared: &Declared,
    existing: &'a Existing,
) -> Option<&'a TopicRestore> {
    let wanted = declared.restore_source().ok()??;
    let topic = existing.topics.get(declared.topic())?;
    let restore = existing.restores.iter().find(|it| it.id == topic.id)?;
    let source = &restore.source;
    let is_same = match declared.restore_status() {
        Some(status) => status.topic_id == uuid_text(source.id),
        None => !declared.knows(topic),
    };
    (is_same && wanted.name == source.name && wanted.id.is_none_or(|id| id == source.id))
        .then_some(restore)
}

/// The changes that can delete records of a topic with the configs `present`, each as the edit of
/// the specification that avoids it. Inherited values are unknown, and count as the worst.
pub(super) fn corrections(
    changes: &BTreeMap<String, Option<String>>,
    present: Option<&BTreeMap<String, String>>,
) -> Vec<String> {
    let limit = |value: Option<&String>| {
        let number: i64 = value?.parse().ok()?;
        Some(if number == -1 { i64::MAX } else { number })
    };
    let corrections = changes.iter().filter_map(|(key, new)| {
        let old = present.and_then(|it| it.get(key));
        let deletes = match key.as_str() {
            "cleanup.policy" => true,
            "remote.storage.enable" => old.is_some_and(|it| it == "true"),
            "retention.timestamps.only" => {
                old.is_none_or(|it| it != "true") && new.as_deref() != Some("false")
            }
            key if LIMITS.contains(&key) => {
                limit(new.as_ref()).unwrap_or(0) < limit(old).unwrap_or(i64::MAX)
            }
            _ => false,
        };
        deletes.then(|| match old {
            Some(old) => format!("set {key} to {old}"),
            None => format!("remove {key}"),
        })
    });
    corrections.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_that_can_delete_records_needs_a_correction() {
        for (key, old, new, deletes) in [
            ("retention.ms", Some("5"), Some("4"), true),
            ("retention.ms", Some("5"), Some("6"), false),
            ("retention.ms", Some("-1"), Some("6"), true),
            ("retention.ms", Some("5"), None, true),
            ("retention.bytes", None, Some("6"), true),
            ("retention.bytes", None, Some("-1"), false),
            ("cleanup.policy", Some("compact"), None, true),
            ("cleanup.policy", None, Some("compact"), true),
            ("remote.storage.enable", Some("true"), None, true),
            ("remote.storage.enable", None, Some("true"), false),
            ("retention.timestamps.only", None, Some("true"), true),
            ("retention.timestamps.only", None, Some("false"), false),
            ("max.message.bytes", Some("5"), None, false),
        ] {
            let changes = [(key.to_owned(), new.map(str::to_owned))].into();
            let present = old.map(|it| BTreeMap::from([(key.to_owned(), it.to_owned())]));
            let found = corrections(&changes, present.as_ref());
            assert_eq!(!found.is_empty(), deletes, "{key}: {old:?} to {new:?}");
        }
    }
}
