//! The restore of the topic of a `KafkaTopic` from its cluster's backup.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A topic in the backup.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TopicRestoreSpec {
    /// The topic's name in the backup. The default is the name of this topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249), regex(pattern = "^[a-zA-Z0-9._-]+$"))]
    pub topic_name: Option<String>,
    /// The topic's id in the backup, if several deleted topics had that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 22), regex(pattern = "^[-_a-zA-Z0-9]{22}$"))]
    pub topic_id: Option<String>,
    /// Selects the newest restore point up to this time, such as `2026-03-01T14:30:00Z`. The
    /// default is the last restore point that has the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub time: Option<String>,
    /// Whether consumer groups get their offsets back. Their consumers must be stopped. A group
    /// keeps the offsets that it has committed in the restored topic.
    #[serde(default)]
    pub group_offsets: bool,
}

/// A restore that has begun.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TopicRestoreStatus {
    /// The topic's id in the backup. The restored topic has a new id.
    #[schemars(length(max = 36))]
    pub topic_id: String,
    /// The time of the restore point.
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub time: String,
    /// The number of consumer groups of the backup, once all have offsets in the restored topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<i32>,
    /// The records that the backup lacked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub losses: Option<String>,
    /// Whether the restore has ended.
    pub complete: bool,
}
