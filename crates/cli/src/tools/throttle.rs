//! Sets and removes replication throttles, with the messages of Kafka's tool.

use std::collections::BTreeSet;

use odradek_client::{Admin, Error, admin::offsets::ByPartition};
use odradek_rebalance::throttle::{self, Skipped};

use super::{joined, plural};
use crate::output;

/// The lowest useful rate according to Kafka's documentation, in bytes per second.
const LOWEST_USEFUL_RATE: u64 = 1000;

/// Throttles the replication that moves partitions from `current` to `wanted`.
pub(super) async fn set(
    admin: &Admin,
    wanted: &ByPartition<Vec<i32>>,
    current: &ByPartition<Vec<i32>>,
    bytes_per_second: u64,
) -> Result<(), Error> {
    if bytes_per_second < LOWEST_USEFUL_RATE {
        output::error(&format!(
            "{bytes_per_second} B/s is a very low throttle: a broker then copies one batch in ten \
             seconds"
        ));
    }
    throttle::set(admin, wanted, current, bytes_per_second)
        .await
        .map(warn)
}

/// Removes the throttles of these topics and of all brokers, also of those that are down, and
/// prints that. Other moves that still run keep theirs.
pub(super) async fn clear(admin: &Admin, topics: &BTreeSet<String>) -> Result<(), Error> {
    let ongoing = admin.list_reassignments(None).await?;
    if !ongoing.is_empty() {
        let mut finished = topics.clone();
        finished.retain(|topic| ongoing.keys().all(|it| *it.topic != **topic));
        output::line("Other partitions are still moving, so their throttles stay.");
        return throttle::clear_topics(admin, &finished).await;
    }
    let brokers = admin.describe_registered_brokers().await?.brokers;
    let brokers: BTreeSet<i32> = brokers.into_keys().collect();
    output::line(&format!(
        "Clearing broker-level throttles on broker{} {}",
        plural(brokers.len()),
        joined(&brokers)
    ));
    warn(throttle::clear_brokers(admin, &brokers).await?);
    output::line(&format!(
        "Clearing topic-level throttles on topic{} {}",
        plural(topics.len()),
        joined(topics)
    ));
    throttle::clear_topics(admin, topics).await
}

fn warn(skipped: Skipped) {
    for (id, error) in skipped {
        output::error(&format!(
            "Warning: broker {id} is down, and its throttle was not changed: {error}"
        ));
    }
}
