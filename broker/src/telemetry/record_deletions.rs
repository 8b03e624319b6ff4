//! The topics from which clients have deleted records (DeleteRecords), for `/v1/record-deletions`.
//!
//! Retention moves log start offsets too, so only the leader can tell the two apart. The list is in
//! memory, and has one entry per topic.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use serde::Serialize;

/// How long a topic stays in the list.
const LIFE_MS: i64 = 60 * 60 * 1_000;

/// The recent deletions on this broker.
#[derive(Debug, Default)]
pub(crate) struct RecordDeletions(Mutex<RecentDeletions>);

/// The response. Fields are never removed.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct RecentDeletions {
    /// The time of the last deletion by topic, in milliseconds since the epoch.
    topics: BTreeMap<Arc<str>, i64>,
}

impl RecentDeletions {
    fn expire(&mut self, now_ms: i64) {
        self.topics.retain(|_, at_ms| now_ms - *at_ms < LIFE_MS);
    }
}

impl RecordDeletions {
    /// Notes the topics of one request.
    pub(crate) fn note(&self, topics: impl IntoIterator<Item = Arc<str>>, now_ms: i64) {
        let mut recent = self.0.lock();
        recent.expire(now_ms);
        recent
            .topics
            .extend(topics.into_iter().map(|it| (it, now_ms)));
    }

    pub(crate) fn recent(&self, now_ms: i64) -> RecentDeletions {
        let mut recent = self.0.lock().clone();
        recent.expire(now_ms);
        recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_listed_for_an_hour_after_its_last_deletion() {
        let deletions = RecordDeletions::default();
        deletions.note(["a".into(), "b".into()], 0);
        deletions.note(["b".into()], 5);
        assert_eq!(deletions.recent(LIFE_MS).topics, [("b".into(), 5)].into());
    }
}
