//! How Prometheus scrapes the brokers of a cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::pod::Open;

const DURATION: &str = "^([0-9]+h)?([0-9]+m)?([0-9]+s)?$";

/// How Prometheus scrapes the brokers.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
pub struct Metrics {
    /// The namespaces whose pods the NetworkPolicy admits to the admin port.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 8),
        inner(length(max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))
    )]
    pub namespaces: Vec<String>,
    /// The settings of the PodMonitor.
    #[serde(flatten)]
    pub endpoint: Endpoint,
}

/// Fields of an endpoint of a PodMonitor.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// The PodMonitor's scrape interval, such as `30s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = 16), regex(pattern = DURATION))]
    pub interval: Option<String>,
    /// The PodMonitor's `relabelings`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub relabelings: Vec<Open>,
    /// The PodMonitor's `metricRelabelings`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub metric_relabelings: Vec<Open>,
}
