//! The namespaces that may have KafkaTopics and KafkaUsers for a cluster.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{budget::Budget, grants::Grant, namespace_pattern::NamespacePattern};

/// Other namespaces that may have resources for a cluster. An entry is the name of a namespace, or
/// the beginning of names and a `*`, such as `team-*`.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct AllowedNamespaces {
    /// Namespaces that may have KafkaTopics. Each one can change and delete only its own topics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub topics: Vec<NamespacePattern>,
    /// Namespaces that may have KafkaUsers. This is a separate list, because a KafkaUser sets its
    /// own ACLs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub users: Vec<NamespacePattern>,
    /// More names and ACLs for the KafkaUsers of these namespaces. Without a grant, they have
    /// only the topics of their namespace, and the names that begin with the namespace and `_`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub grants: Vec<Grant>,
    /// Limits for the topics and the quotas of each namespace. A resource beyond them is refused.
    /// Lowering a budget deletes nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["namespace".into()]))]
    pub budgets: Vec<Budget>,
}
