//! The web console of a `KafkaCluster`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The web console of the brokers.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Console {
    /// If true, each broker serves the console on port 9580 of its pod's loopback address, where
    /// `kubectl port-forward` reaches it.
    pub enabled: bool,
    /// The name of the listener that the console connects to. By default an internal listener
    /// comes before an external one, and then a listener with authentication before one without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 11), regex(pattern = "^[a-z][a-z0-9]*$"))]
    pub listener: Option<String>,
    /// If true, the console refuses all changes.
    #[serde(default)]
    pub read_only: bool,
}
