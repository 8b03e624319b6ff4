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
    /// A sentence for people, if a fault has sent records directly in about the last minute.
    pub problem: Option<String>,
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
