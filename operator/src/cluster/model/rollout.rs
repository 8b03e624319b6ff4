//! The state of a rolling restart, as an annotation of the StatefulSets stores it. Pure.

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::pod_revision::Startup;

/// The annotation of a StatefulSet with the [`RolloutState`], or `null` between two rollouts.
pub(crate) const ROLLOUT: &str = "kafka.odradek.io/rollout";

/// A change that some brokers still lack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RolloutState {
    /// The settings that brokers served with before the change.
    pub(crate) stable: Startup,
    pub(crate) target: Startup,
    pub(crate) phase: Phase,
}

/// How far the target settings are trusted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// No new pod gets them.
    Pending,
    /// Only the next pod of this name gets them.
    Starting(String),
    /// The canary leads its partitions.
    #[serde(rename_all = "camelCase")]
    Soaking {
        /// By the operator's clock.
        since: Timestamp,
        /// By the node's clock. Another value means that the canary was away in between.
        ready_since: Timestamp,
    },
    /// Every new pod gets them.
    Promoted,
    /// A broker crashed with them, as the message says. No new pod gets them.
    Failed(String),
}

impl RolloutState {
    pub(crate) fn of(set: &Value) -> Option<Self> {
        serde_json::from_str(set["metadata"]["annotations"][ROLLOUT].as_str()?).ok()
    }

    /// Whether the templates keep the stable settings.
    pub(crate) fn is_held(&self) -> bool {
        self.phase != Phase::Promoted
    }
}
