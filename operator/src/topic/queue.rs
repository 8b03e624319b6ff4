//! Decides when the topics of deleted KafkaTopics are due. Pure.
//!
//! A deletion is *observed* until the quiet period ends, and then *pending* until its grace period
//! ends. Invariant: an acknowledgement covers exactly the deletions that its token was made from.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    ops::Not,
    time::Duration,
};

use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::declared::{Declared, Key};
use crate::{
    crd::topic_deletion::TopicDeletion,
    kubernetes::definition::{Definition, QUIET_PERIOD},
};

/// A steady stream of deletions delays each of them only this long.
const OBSERVED_MAX: Duration = Duration::from_mins(10);
/// A saved deletion that is overdue by more than this may come from an old backup.
const OVERDUE_MAX: SignedDuration = SignedDuration::from_hours(1);

/// The topic of a deleted KafkaTopic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub(super) topic: String,
    /// A new topic of the same name has another id.
    pub(super) id: String,
    /// This and the next fields describe the KafkaTopic.
    pub(super) namespace: String,
    uid: Option<String>,
    created: Option<Time>,
    /// Whether Strimzi's KafkaTopic may have been meant.
    #[serde(default, rename = "ambiguous", skip_serializing_if = "Not::not")]
    pub(super) is_ambiguous: bool,
}

impl Deletion {
    /// `None` if the resource has no topic.
    pub(super) fn of(declared: &Declared) -> Option<Self> {
        let metadata = &declared.resource.metadata;
        Some(Self {
            topic: declared.topic().to_owned(),
            id: declared.topic_id()?.to_owned(),
            namespace: declared.namespace().to_owned(),
            uid: metadata.uid.clone(),
            created: metadata.creation_timestamp.clone(),
            is_ambiguous: false,
        })
    }

    fn key(&self) -> Key {
        (self.namespace.clone(), self.topic.clone())
    }
}

#[derive(Debug)]
struct Observed {
    deletion: Deletion,
    at: Instant,
    is_interrupted: bool,
}

/// A deletion that somebody has asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pending {
    #[serde(flatten)]
    pub(super) deletion: Deletion,
    requested: Time,
    pub(super) due: Time,
    confirmation: Confirmation,
}

impl Pending {
    pub(super) fn needs_confirmation(&self) -> bool {
        self.confirmation == Confirmation::Required
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Confirmation {
    NotRequired,
    Required,
    Given,
}

/// The deletions of one cluster, by namespace and topic.
#[derive(Debug, Default)]
pub(super) struct Queue {
    observed: BTreeMap<Key, Observed>,
    pending: BTreeMap<Key, Pending>,
    /// The topics of cancelled deletions that no Event has named yet.
    pub(super) cancelled: Vec<String>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.observed.is_empty() && self.pending.is_empty()
    }

    pub(super) fn pending(&self) -> impl Iterator<Item = &Pending> {
        self.pending.values()
    }

    pub(super) fn observe(&mut self, deletion: Deletion, at: Instant) {
        self.pending.remove(&deletion.key());
        let observed = Observed {
            deletion,
            at,
            is_interrupted: false,
        };
        self.observed.insert(observed.deletion.key(), observed);
    }

    /// Notes that the watch has broken.
    pub(super) fn interrupt(&mut self) {
        for observed in self.observed.values_mut() {
            observed.is_interrupted = true;
        }
    }

    pub(super) fn observed_namespaces(&self) -> BTreeSet<String> {
        self.observed.keys().map(|key| key.0.clone()).collect()
    }

    /// Notes that Strimzi is installed. The observed deletions then need an acknowledgement, also
    /// if Strimzi is removed next.
    pub(super) fn mark_ambiguous(&mut self) {
        for observed in self.observed.values_mut() {
            observed.deletion.is_ambiguous = true;
        }
    }

    /// Adds a deletion that an earlier operator has saved.
    pub(super) fn resume(&mut self, mut saved: Pending, now: Timestamp) {
        if OVERDUE_MAX < now.duration_since(saved.due.0) {
            saved.confirmation = Confirmation::Required;
        }
        // A later deletion of the same topic has its own grace period.
        if !self.observed.contains_key(&saved.deletion.key()) {
            self.pending.insert(saved.deletion.key(), saved);
        }
    }

    /// Keeps the topic of a resource that exists now.
    pub(super) fn cancel(&mut self, declared: &Declared) {
        let key = (declared.namespace().to_owned(), declared.topic().to_owned());
        self.observed.remove(&key);
        self.cancel_pending(declared);
    }

    /// The same for a resource that may have been deleted since it was read.
    pub(super) fn cancel_pending(&mut self, declared: &Declared) {
        let key = (declared.namespace().to_owned(), declared.topic().to_owned());
        let pending = self.pending.remove(&key);
        self.cancelled.extend(pending.map(|it| it.deletion.topic));
    }

    pub(super) fn retain(&mut self, is_valid: impl Fn(&Deletion) -> bool) {
        self.observed.retain(|_, it| is_valid(&it.deletion));
        self.pending.retain(|_, it| is_valid(&it.deletion));
    }

    /// Drops the deletions of a namespace, and returns their topics.
    pub(super) fn drop_namespace(&mut self, namespace: &str) -> Vec<String> {
        let keys = self.observed.keys().chain(self.pending.keys());
        let topics = keys.filter(|key| key.0 == namespace);
        let topics = topics.map(|key| key.1.clone()).collect();
        self.retain(|it| it.namespace != namespace);
        topics
    }

    /// Drops the deletions whose CRD may have gone too, and returns their topics.
    pub(super) fn drop_unintended(&mut self, definition: &Definition) -> Vec<String> {
        let mut topics = Vec::new();
        let mut check = |deletion: &Deletion, is_interrupted| {
            let is_intended = definition.has_outlived(deletion.created.as_ref(), is_interrupted);
            topics.extend((!is_intended).then(|| deletion.topic.clone()));
            is_intended
        };
        self.observed
            .retain(|_, it| check(&it.deletion, it.is_interrupted));
        self.pending.retain(|_, it| check(&it.deletion, false));
        topics
    }

    /// Names the deletions that wait for an acknowledgement; `None` if there are none.
    pub(super) fn token(&self) -> Option<String> {
        let held = self.pending().filter(|it| it.needs_confirmation());
        let held: Vec<_> = held.map(|it| (&it.deletion.id, &it.deletion.uid)).collect();
        let mut hasher = DefaultHasher::new();
        held.hash(&mut hasher);
        (!held.is_empty()).then(|| format!("{}-topics-{:016x}", held.len(), hasher.finish()))
    }

    /// Ignores a token of other deletions.
    pub(super) fn confirm(&mut self, token: &str) {
        if self.token().as_deref() == Some(token.trim()) {
            for pending in self
                .pending
                .values_mut()
                .filter(|it| it.needs_confirmation())
            {
                pending.confirmation = Confirmation::Given;
            }
        }
    }

    /// Applies the policy. Returns the topics that have become pending. `checked` is a time before
    /// the CRD and the cluster were read.
    pub(super) fn schedule(
        &mut self,
        policy: TopicDeletion,
        checked: Instant,
        now: Timestamp,
    ) -> Vec<String> {
        let is_quiet = self.quiet_at().is_some_and(|at| at <= checked);
        let is_ready = |_: &Key, it: &mut Observed| is_quiet || it.at + OBSERVED_MAX <= checked;
        let mut topics = Vec::new();
        for (key, Observed { deletion, .. }) in self.observed.extract_if(.., is_ready) {
            topics.push(deletion.topic.clone());
            let pending = Pending {
                deletion,
                requested: Time(now),
                due: Time(now),
                confirmation: Confirmation::NotRequired,
            };
            self.pending.insert(key, pending);
        }
        let unconfirmed = self
            .pending()
            .filter(|it| it.confirmation != Confirmation::Given);
        let count = unconfirmed.count() + self.observed.len();
        let limit = policy
            .confirm_above
            .map(|it| usize::try_from(it).unwrap_or(0));
        let grace = SignedDuration::from_secs(policy.grace_period_seconds.into());
        for pending in self.pending.values_mut() {
            let end = pending.requested.0.checked_add(grace);
            pending.due.0 = pending.due.0.max(end.unwrap_or(Timestamp::MAX));
            let is_doubtful = pending.deletion.is_ambiguous || limit.is_some_and(|it| it < count);
            if is_doubtful && pending.confirmation != Confirmation::Given {
                pending.confirmation = Confirmation::Required;
            }
        }
        topics
    }

    pub(super) fn due(&self, now: Timestamp) -> Vec<Deletion> {
        let due = self
            .pending()
            .filter(|it| !it.needs_confirmation() && it.due.0 <= now);
        due.map(|it| it.deletion.clone()).collect()
    }

    /// The time until the next quiet period or grace period ends.
    pub(super) fn due_in(&self, instant: Instant, now: Timestamp) -> Option<Duration> {
        let waiting = self.pending().filter(|it| now < it.due.0);
        let waits = waiting.map(|it| it.due.0.duration_since(now).unsigned_abs());
        waits
            .chain(self.quiet_at().map(|at| at.duration_since(instant)))
            .min()
    }

    fn quiet_at(&self) -> Option<Instant> {
        self.observed.values().map(|it| it.at + QUIET_PERIOD).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Deletes a KafkaTopic at each of these seconds. Returns the seconds at which topics go.
    fn deletions(seconds: &[u64], grace: i32, limit: Option<i32>) -> Vec<u64> {
        let policy = TopicDeletion {
            grace_period_seconds: grace,
            confirm_above: limit,
        };
        let mut queue = Queue::default();
        let begin = Instant::now();
        let mut found = Vec::new();
        for second in 0..700 {
            let passed = Duration::from_secs(second);
            if seconds.contains(&second) {
                let deletion = Deletion {
                    topic: second.to_string(),
                    id: second.to_string(),
                    namespace: String::new(),
                    uid: None,
                    created: None,
                    is_ambiguous: false,
                };
                queue.observe(deletion, begin + passed);
            }
            let now = Timestamp::UNIX_EPOCH + passed;
            queue.schedule(policy, begin + passed, now);
            let due = queue.due(now);
            queue.retain(|it| !due.contains(it));
            found.extend(due.iter().map(|_| second));
        }
        found
    }

    #[test]
    fn deletions_wait_for_the_last_one_but_not_forever() {
        assert_eq!(deletions(&[0, 4, 20], 0, None), [9, 9, 25]);
        let stream: Vec<_> = (0..700).step_by(4).collect();
        assert_eq!(deletions(&stream, 0, None)[0], 600);
    }

    #[test]
    fn the_limit_counts_all_deletions_of_a_grace_period() {
        assert_eq!(deletions(&[0, 30, 70], 60, Some(2)), [65, 95, 135]);
        assert!(deletions(&[0, 30, 64], 60, Some(2)).is_empty());
        assert!(deletions(&[0, 4, 8], 0, Some(2)).is_empty());
        assert!(deletions(&[0], 0, Some(0)).is_empty());
    }
}
