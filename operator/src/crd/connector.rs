//! `KafkaConnector`: one connector on the workers of a `KafkaConnect`.

#![expect(
    clippy::duplicated_attributes,
    reason = "several columns have one type"
)]
#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    conditions::Condition,
    scalar::{self, Scalar},
};

/// The most tasks of a connector.
pub const TASKS_MAX: usize = 1000;
/// The longest cause of a failure in a status.
pub const CAUSE_BYTES_MAX: usize = 768;

/// A connector with the name of this resource. Deleting the resource keeps its offsets.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "kafka.odradek.io",
    version = "v1alpha1",
    kind = "KafkaConnector",
    doc = "A connector of a KafkaConnect.",
    namespaced,
    shortname = "kfcr",
    category = "kafka",
    derive = "PartialEq",
    status = "KafkaConnectorStatus",
    printcolumn(name = "Connect", type_ = "string", json_path = ".spec.connect"),
    printcolumn(name = "Tasks", type_ = "integer", json_path = ".status.runningTasks"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(name = "Restarts", type_ = "integer", json_path = ".status.restarts"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = (
    "self.connect == oldSelf.connect",
    "connect cannot be changed, because the offsets do not move: create another KafkaConnector"
))]
pub struct KafkaConnectorSpec {
    /// The name of the KafkaConnect. It must be in this namespace.
    #[schemars(length(min = 1, max = 40))]
    pub connect: String,
    /// The connector's Java class.
    #[schemars(length(max = 512), regex(pattern = r"^[A-Za-z0-9_.$]+$"))]
    pub class: String,
    /// The most tasks that the connector may start. The default is 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = TASKS_MAX))]
    pub tasks_max: Option<i32>,
    /// `paused` keeps the tasks, and `stopped` ends them. Only a stopped connector's offsets can
    /// be changed.
    #[serde(default)]
    pub state: TargetState,
    /// The connector's config. In a value, `${secrets:NAME:KEY}` stands for an entry of a Secret
    /// that the KafkaConnect lists. A config that the workers refuse replaces no working one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 512, "additionalProperties" = scalar::schema(65_536)))]
    pub config: BTreeMap<String, Scalar>,
}

/// The wanted state of a connector.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub enum TargetState {
    /// Its tasks copy records.
    #[default]
    Running,
    /// Its tasks exist, and copy nothing.
    Paused,
    /// It has no tasks.
    Stopped,
}

/// The state of a connector or of a task. It is `Unknown` if its worker does not answer.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are Kafka Connect's states")]
pub enum RunState {
    Running,
    Paused,
    Stopped,
    Failed,
    Restarting,
    Unassigned,
    Unknown,
}

impl From<TargetState> for RunState {
    fn from(target: TargetState) -> Self {
        match target {
            TargetState::Running => Self::Running,
            TargetState::Paused => Self::Paused,
            TargetState::Stopped => Self::Stopped,
        }
    }
}

/// The state of one task.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
pub struct TaskStatus {
    /// The number of the task.
    pub id: i32,
    /// Its state.
    pub state: RunState,
    /// The pod of its worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub worker: Option<String>,
    /// The exception with which its failure began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = CAUSE_BYTES_MAX))]
    pub cause: Option<String>,
}

/// The state of a connector.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaConnectorStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The state of the connector itself. Absent if the workers do not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<RunState>,
    /// The number of tasks that are known to run.
    #[serde(default)]
    pub running_tasks: i32,
    /// All tasks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = TASKS_MAX))]
    pub tasks: Vec<TaskStatus>,
    /// How often the operator has restarted failed tasks. The count ends with a new config, or
    /// when nothing is failed 20 minutes after the last restart.
    #[serde(default)]
    pub restarts: i32,
    /// The time of the last of these restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub restarted_at: Option<String>,
    /// `Ready`, `Reconciling` and `Stalled`.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
