//! Compares the topics of a cluster with their last state, to notice that records go. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_client::{Uuid, parse_uuid};
use tokio::time::Instant;

use super::declared::Declared;
use crate::brokers::topics::{Existing, Retention};

/// The metadata of one broker may lag, so a topic counts as deleted after it was missing this long.
const MISSING_MIN: Duration = Duration::from_secs(5);
/// For the same reason, a deleted topic that is listed again is ignored this long.
const TOMBSTONE_LIFE: Duration = Duration::from_mins(10);
/// The most topics without a KafkaTopic whose configs are read. The answer takes memory.
const UNMANAGED_MAX: usize = 1_000;

/// The topics of one cluster, as they were last seen.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// `None` before the first comparison.
    topics: Option<BTreeMap<Uuid, Known>>,
    tombstones: BTreeMap<Uuid, Instant>,
}

#[derive(Debug)]
struct Known {
    name: String,
    retention: Retention,
    missing_since: Option<Instant>,
}

impl Known {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            retention: Retention::new(),
            missing_since: None,
        }
    }
}

/// The changes that have cost records, or will.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// Topics that the operator has not deleted itself.
    pub(super) deleted: Vec<String>,
    /// Topics by the change of their config.
    pub(super) reduced: BTreeMap<String, Vec<String>>,
}

impl Inventory {
    /// The topics whose configs must be read.
    pub(super) fn watched(&self, resources: &[&Declared]) -> Vec<String> {
        let managed: BTreeSet<_> = resources.iter().map(|it| it.topic()).collect();
        let known = self.topics.iter().flatten().map(|(_, it)| it.name.as_str());
        let others = known.filter(|it| !managed.contains(it)).take(UNMANAGED_MAX);
        others
            .chain(managed.iter().copied())
            .map(str::to_owned)
            .collect()
    }

    /// Notes that the operator deletes this topic, and has said so.
    pub(super) fn forget(&mut self, id: Uuid, now: Instant) {
        self.tombstones.insert(id, now);
        self.topics.get_or_insert_default().remove(&id);
    }

    /// A new operator compares with the ids in the statuses of the resources.
    pub(super) fn compare(
        &mut self,
        resources: &[&Declared],
        existing: &Existing,
        now: Instant,
    ) -> Losses {
        let topics = self.topics.get_or_insert_with(|| {
            let known = |it: &Declared| Some((parse_uuid(it.topic_id()?)?, Known::new(it.topic())));
            resources.iter().copied().filter_map(known).collect()
        });
        let mut losses = Losses::default();
        self.tombstones.retain(|_, at| now < *at + TOMBSTONE_LIFE);
        let mut listed = BTreeMap::new();
        for (name, topic) in &existing.topics {
            if self.tombstones.contains_key(&topic.id) {
                continue;
            }
            listed.insert(name, topic.id);
            let known = topics.entry(topic.id).or_insert_with(|| Known::new(name));
            known.name.clone_from(name);
            known.missing_since = None;
            for (key, new) in existing.retention.get(name).into_iter().flatten() {
                let old = known.retention.insert(key, new.clone());
                if let Some(old) = old.filter(|old| keeps_less(key, old, new)) {
                    let change = format!("{key} went from {old:.40} to {new:.40}");
                    losses.reduced.entry(change).or_default().push(name.clone());
                }
            }
        }
        topics.retain(|id, known| {
            let is_deleted = match listed.get(&known.name) {
                Some(present) => present != id,
                None => *known.missing_since.get_or_insert(now) + MISSING_MIN <= now,
            };
            if is_deleted {
                self.tombstones.insert(*id, now);
                losses.deleted.push(known.name.clone());
            }
            !is_deleted
        });
        losses.deleted.sort();
        losses
    }

    /// The time until a missing topic counts as deleted.
    pub(super) fn due_in(&self) -> Option<Duration> {
        let mut topics = self.topics.iter().flatten();
        topics
            .any(|(_, it)| it.missing_since.is_some())
            .then_some(MISSING_MIN)
    }
}

/// Whether the new value of a config lets the brokers delete records that the old one kept.
fn keeps_less(key: &str, old: &str, new: &str) -> bool {
    // A negative limit is no limit.
    let limit = |text: &str| text.trim().parse().unwrap_or(u64::MAX);
    let is_on = |text: &str| text.eq_ignore_ascii_case("true");
    match key {
        "cleanup.policy" => new.split(',').any(|it| !old.contains(it.trim())),
        "remote.storage.enable" => is_on(old) && !is_on(new),
        "retention.timestamps.only" => !is_on(old) && is_on(new),
        _ => limit(new) < limit(old),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lower_limit_or_one_more_cleanup_policy_keeps_less() {
        for (key, more, less) in [
            ("retention.ms", "10", "9"),
            ("retention.bytes", "-1", "5"),
            ("cleanup.policy", "compact", "delete, compact"),
            ("cleanup.policy", "", "delete"),
            ("remote.storage.enable", "true", "false"),
            ("retention.timestamps.only", "false", "true"),
        ] {
            assert!(keeps_less(key, more, less), "{key}");
            assert!(
                !keeps_less(key, less, more) && !keeps_less(key, less, less),
                "{key}"
            );
        }
    }
}
