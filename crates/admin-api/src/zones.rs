//! The JSON document of `/v1/zones`: the traffic of one broker with other racks, and its relay.
//!
//! Only one broker counts each byte, so the figures of a cluster are the sums of its brokers'.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The whole document.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ZonesStatus {
    /// `node.id`.
    pub node_id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// All rates are averages over this time.
    pub period_ms: u64,
    /// The total, with omitted and deleted topics. `None` if the broker has no rack.
    pub rates: Option<RackRates>,
    /// The topics with traffic in the period, by their bytes between racks, the most first.
    pub topics: Vec<TopicZones>,
    /// The number of topics with traffic that `topics` has no room for.
    pub topics_omitted: usize,
    /// The relay since the start of the broker.
    pub relay: RelayStatus,
    /// The relay in the period.
    pub relay_rates: RelayRates,
}

/// The traffic that has crossed racks, or may have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RackRates {
    /// The other side is in another rack.
    pub cross_rack: CauseRates,
    /// The rack of the other side is unknown.
    pub unknown_rack: CauseRates,
}

/// Bytes of record batches per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CauseRates {
    /// Sent directly to followers.
    pub replication: f64,
    /// Received from producers.
    pub producer: f64,
    /// Sent to consumers and share consumers.
    pub consumer: f64,
}

/// One topic on one broker.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicZones {
    /// Its name.
    pub topic: String,
    /// `replication.path`, or the broker's default.
    pub replication_path: String,
    /// `leader.racks`.
    pub leader_racks: Vec<String>,
    /// Its traffic on this broker.
    pub rates: RackRates,
}

/// Replication through the bucket. The counters are totals since the start of the broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayStatus {
    /// The relay's bucket, if the broker has one.
    pub url: Option<String>,
    /// Bytes of successful uploads.
    pub uploaded_bytes: u64,
    /// Bytes of successful downloads.
    pub downloaded_bytes: u64,
    /// Requests to the store, by operation: `put`, `get`, `delete` and `list`.
    pub requests: BTreeMap<String, u64>,
    /// Failed requests, by operation.
    pub failed_requests: BTreeMap<String, u64>,
    /// Bytes of relayed topics that went directly to a follower outside the rack, by reason.
    pub direct_bytes: BTreeMap<String, u64>,
    /// Objects that the broker has written and not yet deleted.
    pub objects: u64,
    /// The messages of all `problems`, joined.
    pub problem: Option<String>,
    /// The faults of about the last minute.
    pub problems: Vec<RelayProblem>,
    /// Up to 20 producers whose partitions go directly, because the bucket is too slow for them.
    pub saturated_producers: Vec<SaturatedProducer>,
    /// Whether the bucket is that of the backup, because `tier.relay.url` is not set.
    pub uses_backup_bucket: bool,
}

/// The warning for [`RelayStatus::uses_backup_bucket`].
pub const BACKUP_BUCKET_WARNING: &str = "the relay writes to the backup's bucket. With versioning \
    or soft delete, that bucket keeps and bills each relayed byte for days, which is 60 TB a week \
    at 100 MB/s: set tier.relay.url to a bucket without them";

/// One fault of the relay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayProblem {
    /// A key of [`RelayStatus::direct_bytes`], or `default_path`.
    pub reason: String,
    /// Whether it has sent records directly.
    pub falls_back: bool,
    /// A sentence for people.
    pub message: String,
}

/// A producer that needs other settings to use the relay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SaturatedProducer {
    /// Its `client.id`.
    pub client_id: String,
    /// The setting that it should raise first: `linger.ms` or `batch.size`.
    pub setting: String,
}

/// The growth of the counters of [`RelayStatus`], per second.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayRates {
    /// Of successful uploads.
    pub uploaded_bytes: f64,
    /// Of successful downloads.
    pub downloaded_bytes: f64,
    /// By operation.
    pub requests: BTreeMap<String, f64>,
    /// By operation.
    pub failed_requests: BTreeMap<String, f64>,
    /// By reason.
    pub direct_bytes: BTreeMap<String, f64>,
}
