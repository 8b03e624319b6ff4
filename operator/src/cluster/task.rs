//! What the operator does with single brokers, remembered beside their volumes: pure.
//!
//! A task is written down before the broker is asked for anything, and erased after the broker was
//! told that it is over. So an operator that is killed leaves no broker drained, and a broker that
//! a person has drained stays so.

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The annotation of a volume claim with the [`Task`] of its broker.
pub const TASK: &str = "kafka.odradek.io/task";

/// What is being done with a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// It is drained and restarted, and then leads again.
    Restart,
    /// It is new, and gets its share of the partitions.
    Fill,
    /// It has a new volume, and copies the replicas that it had before.
    Rebuild,
    /// Its partitions move away, since there are to be fewer brokers.
    Leave,
    /// It has left the cluster, and its volume has no records that others lack.
    Left,
}

impl Task {
    /// The task in an annotation. One that a later operator wrote is none for this one.
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_value(text.into()).ok()
    }
}

/// The annotation of a volume claim with its [`Incident`].
pub const INCIDENT: &str = "kafka.odradek.io/incident";

/// A damage of a volume that the operator has seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Incident {
    /// The volume or its node is missing.
    Missing {
        /// When the operator first saw it.
        since: Timestamp,
    },
    /// The broker could not write to the volume.
    DiskFailed {
        /// When the operator first saw it.
        since: Timestamp,
        /// The uid of the pod. A failure in another pod is a second failure.
        pod: String,
    },
}
