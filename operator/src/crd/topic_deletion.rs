//! The safeguards of a `KafkaCluster` against deleted KafkaTopics.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The annotation of a KafkaCluster that confirms a mass deletion.
pub const CONFIRMATION: &str = "kafka.odradek.io/confirm-topic-deletion";

/// When the topic of a deleted KafkaTopic is deleted.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TopicDeletion {
    /// How long the topic stays and serves clients. Applying its KafkaTopic again cancels the
    /// deletion. A lower value applies only to later deletions.
    #[serde(default = "default_grace_period")]
    #[schemars(range(min = 0, max = 31_536_000))]
    pub grace_period_seconds: i32,
    /// If more deletions than this are pending, all of them wait for a confirmation. The condition
    /// `TopicDeletionPending` has the command. If unset, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub confirm_above: Option<i32>,
}

impl Default for TopicDeletion {
    fn default() -> Self {
        Self {
            grace_period_seconds: default_grace_period(),
            confirm_above: None,
        }
    }
}

/// A day is long enough for somebody to notice a wrong prune.
fn default_grace_period() -> i32 {
    86_400
}
