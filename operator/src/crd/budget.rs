//! Budgets: how much of a cluster each namespace may use.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{namespace_pattern::NamespacePattern, user::Quotas};

/// The limits of one namespace. A limit that is not set does not apply.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Budget {
    /// The namespace, or the beginning of names and a `*`. Each matching namespace gets the whole
    /// budget, and the longest match applies. The cluster's own namespace matches only by its name.
    pub namespace: NamespacePattern,
    /// The most topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub topics: Option<i64>,
    /// The most partitions of all its topics together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub partitions: Option<i64>,
    /// The most bytes of all its replicas on the brokers' volumes, such as `500Gi`. Each replica
    /// counts with `retention.bytes` plus `segment.bytes`, or with its size if that is more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 24),
        regex(pattern = r"^[0-9]{1,15}(\.[0-9]{1,3})?([KMGTP]i|[kMGTP])$")
    )]
    pub storage: Option<String>,
    /// The quotas of a KafkaUser that does not set them. The default is `maxQuotas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_quotas: Option<Quotas>,
    /// The highest quotas of each KafkaUser.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_quotas: Option<Quotas>,
}

impl Budget {
    /// The budget of a namespace. `home` is the namespace of the cluster.
    pub fn of<'a>(budgets: &'a [Self], namespace: &str, home: &str) -> Option<&'a Self> {
        let exact = budgets.iter().find(|it| it.namespace.0 == namespace);
        let matching = budgets.iter().filter(|it| it.namespace.matches(namespace));
        let longest = matching.max_by_key(|it| it.namespace.0.len());
        exact.or_else(|| longest.filter(|_| namespace != home))
    }

    /// Whether it limits topics in any way.
    pub fn limits_topics(&self) -> bool {
        self.topics.is_some() || self.partitions.is_some() || self.storage.is_some()
    }
}

/// The part of its budget that a namespace uses.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BudgetStatus {
    /// The namespace.
    #[schemars(length(max = 63))]
    pub namespace: String,
    /// The number of its topics.
    pub topics: i64,
    /// The number of their partitions.
    pub partitions: i64,
    /// The bytes that they reserve or hold, rounded up. Absent without a budget for `storage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 24))]
    pub storage: Option<String>,
}
