//! The operator's task for each broker, stored in the broker's PVC. Pure.
//!
//! A task is stored before the broker gets any order, and removed after the broker was told that
//! the task is over. So a killed operator leaves no broker drained, and a broker that a person has
//! drained stays drained.

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The annotation of a PVC with the [`Task`] of its broker.
pub const TASK: &str = "kafka.odradek.io/task";

/// The scheduling gate that keeps the new pod of a broker from starting during [`Task::Release`].
pub const GATE: &str = "kafka.odradek.io/volume-replacement";

/// The operator's current work on a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// It is drained and restarted, and then leads again.
    Restart,
    /// It is new, and gets its share of the partitions.
    Fill,
    /// It has a new volume, and copies the replicas that it had before.
    Rebuild,
    /// It needs a volume in another zone or of another class. It gives away its leaderships, and
    /// the partitions that depend on it.
    Replace,
    /// It is stopped and stays so, until its PVC is deleted or it is needed again.
    Release,
    /// Its partitions move away, because the cluster is scaled down.
    Leave,
    /// It has left the cluster, and its volume has no records that others lack.
    Left,
}

impl Task {
    /// Parses the annotation. An unknown task from a newer operator gives `None`.
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_value(text.into()).ok()
    }
}

/// The annotation of a PVC with its [`Incident`].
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
