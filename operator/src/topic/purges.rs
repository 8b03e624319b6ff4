//! Decides which deletions of records (DeleteRecords) get an Event. Pure.
//!
//! Each broker lists its deletions of the last hour, so a deletion that must wait for its Event is
//! reported again. Times are compared only with those of the same broker.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

use crate::brokers::RecordDeletions;

/// The least time between two polls of the brokers.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(10);
/// The least time between two Events about one topic.
const EVENT_INTERVAL_MIN: Duration = Duration::from_mins(10);

/// The deletions of one cluster that have had their Event.
#[derive(Debug, Default)]
pub(super) struct Purges {
    polled_at: Option<Instant>,
    announced: BTreeMap<i32, RecordDeletions>,
    muted_until: BTreeMap<String, Instant>,
}

impl Purges {
    /// Whether the brokers must be polled now.
    pub(super) fn begin_poll(&mut self, now: Instant) -> bool {
        let is_due = self
            .polled_at
            .is_none_or(|at| at + POLL_INTERVAL_MIN <= now);
        if is_due {
            self.polled_at = Some(now);
        }
        is_due
    }

    /// The topics to announce, and the time of their last deletion in milliseconds since the epoch.
    pub(super) fn compare(
        &mut self,
        reports: impl IntoIterator<Item = (i32, RecordDeletions)>,
        now: Instant,
    ) -> (Vec<String>, i64) {
        self.muted_until.retain(|_, until| now < *until);
        let mut topics = BTreeSet::new();
        let mut last_ms = 0;
        for (broker, report) in reports {
            let announced = &mut self.announced.entry(broker).or_default().topics;
            announced.retain(|topic, _| report.topics.contains_key(topic));
            for (topic, at_ms) in report.topics {
                let is_muted = is_repartition(&topic) || self.muted_until.contains_key(&topic);
                if !is_muted && announced.insert(topic.clone(), at_ms) != Some(at_ms) {
                    last_ms = last_ms.max(at_ms);
                    topics.insert(topic);
                }
            }
        }
        let muted = topics
            .iter()
            .map(|it| (it.clone(), now + EVENT_INTERVAL_MIN));
        self.muted_until.extend(muted);
        (topics.into_iter().collect(), last_ms)
    }
}

/// Whether Kafka Streams purges a topic of this name all the time, instead of using retention.
fn is_repartition(topic: &str) -> bool {
    topic.ends_with("-repartition")
        || topic.ends_with("-subscription-registration-topic")
        || topic.ends_with("-subscription-response-topic")
        || topic.ends_with("-topic") && topic.contains("-KTABLE-FK-JOIN-SUBSCRIPTION-")
}
