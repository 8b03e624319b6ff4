//! The configs of the brokers. Periodic work comes more often than by default, so that a run has
//! much of it.

use std::time::Duration;

use super::plan::{End, Plan};
use crate::{relay::Store, s3::Server};

/// The prefix of the backup and of the tiered segments.
pub(super) const BACKUP_PREFIX: &str = "backup";

/// The usual delay of each request to the store.
pub(super) const STORE_LATENCY: Duration = Duration::from_millis(50);

/// Unsets the keys that the harness sets for Apache Kafka and for the last release.
pub(super) const AT_DEFAULTS: [&str; 2] = ["default.replication.factor=", "min.insync.replicas="];

pub(super) const STANDBY: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "log.retention.check.interval.ms=5000",
    "log.segment.delete.delay.ms=500",
];

const FREQUENT_WORK: &[&str] = &[
    "log.retention.check.interval.ms=200",
    "log.segment.delete.delay.ms=500",
    "log.cleaner.backoff.ms=500",
    "log.recovery.flush.bytes=134217728",
    "offsets.topic.num.partitions=3",
    "offsets.topic.segment.bytes=1048576",
    "transaction.state.log.num.partitions=3",
    "transaction.state.log.segment.bytes=1048576",
    "share.coordinator.state.topic.num.partitions=3",
    "share.coordinator.state.topic.segment.bytes=1048576",
];

const FOLLOWER_FETCHING: &str =
    "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Only the guest has a certificate of its own.
const SECURITY: &[&str] = &[
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS;User:CN=broker",
    "ssl.client.auth=requested",
    "audit.output=stdout",
];

/// With these times, the sweeper deletes while brokers that were away still name old objects.
const BUCKET: &[&str] = &[
    "tier.backup.interval.ms=2000",
    "tier.backup.fold.ms=20000",
    "tier.backup.retention.ms=60000",
    "tier.restore.hold.ms=30000",
    "tier.upload.pause.intervals=0",
    "replication.bucket.min.bytes=0",
];

/// After a burst, each thread may keep a 128th of the budget. With the default of a large machine,
/// the first burst would look like a leak, and later ones would hide one.
const MEMORY_BUDGET: &str = "memory.budget.bytes=268435456";

pub(super) fn of_plan(plan: &Plan) -> Vec<&'static str> {
    match (plan.end, plan.crowd) {
        // With the default of five minutes, the flood would fill the disk.
        (End::Overload, _) => vec!["log.retention.check.interval.ms=2000"],
        (_, Some(_)) => Vec::new(),
        _ => {
            let mut settings = [FREQUENT_WORK, &[FOLLOWER_FETCHING]].concat();
            settings.extend(if plan.has_everything { SECURITY } else { &[] });
            settings.extend(plan.spares_after.map(|_| MEMORY_BUDGET));
            settings
        }
    }
}

pub(super) fn of_store(store: &Store) -> Vec<String> {
    let mut settings = store.settings(BUCKET);
    settings.push(format!("tier.url={}", Server::location(BACKUP_PREFIX)));
    settings
}
