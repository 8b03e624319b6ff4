//! The document of `/v1/restart-safety`: the partitions that clients could not use while some
//! brokers are down together.

use serde::{Deserialize, Serialize};

/// The document, according to the metadata of this broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartSafety {
    /// The brokers in the request.
    pub brokers: Vec<i32>,
    /// Whether the brokers may stop now. True if the first two lists are empty and the metadata
    /// quorum keeps a majority. `never_safe` does not count, because waiting would not change it.
    pub is_safe: bool,
    /// Partitions without another replica in sync. They would have no leader.
    pub offline: Vec<String>,
    /// Partitions with too few other replicas in sync for writes with `acks=all`.
    pub under_min_isr: Vec<String>,
    /// Partitions that have too few replicas on other brokers. Waiting does not help.
    pub never_safe: Vec<String>,
    /// The `never_safe` partitions without any other replica. They go offline with their broker.
    pub single_replica: Vec<String>,
    /// How many partitions the lists leave out, because each has a limit.
    pub omitted: Omitted,
    /// Whether the remaining voters of the metadata quorum are a majority. Also true for a cluster
    /// of one broker, which leaves no broker that would need the quorum. False while this node is
    /// out of touch with the quorum, because its metadata may be outdated.
    pub quorum_goes_on: bool,
    /// Whether the quorum has so few voters that it needs this broker. Waiting does not help.
    pub too_few_voters: bool,
    /// Why a restarted broker could not connect to the others. No restart is safe then.
    pub lockout: Option<String>,
    /// The node whose files or login `lockout` is about.
    pub locked_out: Option<i32>,
}

/// The number of further partitions for each list of [`RestartSafety`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Omitted {
    /// See [`RestartSafety::offline`].
    pub offline: usize,
    /// See [`RestartSafety::under_min_isr`].
    pub under_min_isr: usize,
    /// See [`RestartSafety::never_safe`].
    pub never_safe: usize,
}
