//! `KafkaTopic`: a topic of a `KafkaCluster`.
//!
//! The operator only turns resources into topics. A topic that a client creates never becomes a
//! resource.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    cluster::DeletionPolicy,
    conditions::Condition,
    scalar::Scalar,
    topic_restore::{TopicRestoreSpec, TopicRestoreStatus},
};

/// The desired state of a topic.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "kafka.odradek.io",
    version = "v1alpha1",
    kind = "KafkaTopic",
    doc = "A topic of a KafkaCluster.",
    namespaced,
    shortname = "kft",
    category = "kafka",
    derive = "PartialEq",
    status = "KafkaTopicStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(
        name = "Partitions",
        type_ = "integer",
        json_path = ".status.partitions"
    ),
    printcolumn(
        name = "Replicas",
        type_ = "integer",
        json_path = ".status.replicationFactor"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Under-replicated",
        type_ = "integer",
        json_path = ".status.underReplicated"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Topic-Id",
        type_ = "string",
        json_path = ".status.topicId",
        priority = 1
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    ),
    validation = (
        "!has(self.spec.partitions) || !has(oldSelf.status) || !has(oldSelf.status.partitions) || \
         self.spec.partitions >= oldSelf.status.partitions || \
         has(oldSelf.spec.partitions) && self.spec.partitions >= oldSelf.spec.partitions",
        "spec.partitions must not go below status.partitions: Kafka cannot remove partitions"
    ),
    validation = (
        "!has(self.spec.restore) || !has(oldSelf.spec.restore) || \
         !has(oldSelf.status) || !has(oldSelf.status.restore) || \
         self.spec.restore == oldSelf.spec.restore",
        "spec.restore cannot change after the restore has begun, but it can be removed. For \
         another restore, create a new KafkaTopic"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "self.cluster == oldSelf.cluster",
        "cluster cannot be changed: records do not move between clusters. Create a new KafkaTopic"
    ),
    validation = (
        "has(self.clusterNamespace) == has(oldSelf.clusterNamespace) && \
         (!has(self.clusterNamespace) || self.clusterNamespace == oldSelf.clusterNamespace)",
        "clusterNamespace cannot be changed: records do not move between clusters. Create a new \
         KafkaTopic"
    ),
    validation = (
        "has(self.topicName) == has(oldSelf.topicName) && \
         (!has(self.topicName) || self.topicName == oldSelf.topicName)",
        "topicName cannot be changed: Kafka cannot rename a topic. Create a new KafkaTopic"
    ),
    validation = (
        "!has(self.minInSyncReplicas) || !has(self.replicationFactor) || \
         self.minInSyncReplicas <= self.replicationFactor",
        "minInSyncReplicas must not be above replicationFactor: nobody could produce with acks=all"
    )
)]
pub struct KafkaTopicSpec {
    /// Name of the KafkaCluster.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// Namespace of the KafkaCluster. The default is the namespace of this resource. A cluster of
    /// another namespace must list this one in `allowedNamespaces.topics`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub cluster_namespace: Option<String>,
    /// Name of the topic. The default is the name of the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249), regex(pattern = "^[a-zA-Z0-9._-]+$"))]
    #[x_kube(validation = (
        "self != '.' && self != '..' && !self.startsWith('__')",
        "topicName must not be '.' or '..', and names that begin with '__' belong to the brokers"
    ))]
    pub topic_name: Option<String>,
    /// Number of partitions. If unset, a new topic uses the cluster's `topicDefaults`, and an
    /// existing topic keeps its partitions. The number cannot go below `status.partitions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10_000))]
    pub partitions: Option<i32>,
    /// Replicas of each partition. If unset, a new topic uses the cluster's `topicDefaults`, and an
    /// existing topic keeps its replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9))]
    pub replication_factor: Option<i32>,
    /// Replicas that must have a record before it is acknowledged with `acks=all`, or with `acks=1`
    /// unless the topic has write caching. The default comes from the cluster's `topicDefaults`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9))]
    pub min_in_sync_replicas: Option<i32>,
    /// How records reach followers in other zones: the topic config `replication.path`. `bucket`
    /// needs the cluster's `relayBucket` or `bucket`, and adds latency. The default is the brokers'
    /// `default.replication.path`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_path: Option<ReplicationPath>,
    /// The zones for the leaders, in order of preference: the topic config `leader.racks`. If none
    /// of them has an in-sync replica, a broker in another zone leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 9),
        inner(length(min = 1, max = 63), regex(pattern = "^[a-zA-Z0-9._-]+$"))
    )]
    pub leader_racks: Vec<String>,
    /// Topic configs, with Kafka's names. A config that is not set here has the brokers' default.
    /// A value is a text, a number or a boolean. It must not contradict `minInSyncReplicas`,
    /// `replicationPath` or `leaderRacks`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub config: BTreeMap<String, Scalar>,
    /// Whether the topic is retained or deleted when this resource is deleted. If the KafkaCluster
    /// is deleted first or at the same time, the topic stays on the cluster's volumes.
    #[serde(default = "delete")]
    pub deletion_policy: DeletionPolicy,
    /// Creates the topic from the cluster's backup, once. This namespace must have owned the topic
    /// in the backup. A restore never overwrites a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<TopicRestoreSpec>,
}

fn delete() -> DeletionPolicy {
    DeletionPolicy::Delete
}

/// How records reach followers in other zones.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum ReplicationPath {
    /// The leader sends them.
    Direct,
    /// The leader uploads them to a bucket, and the followers download them.
    Bucket,
}

/// The observed state of a topic.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaTopicStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The topic's id. For this resource, the operator deletes only the topic with this id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub topic_id: Option<String>,
    /// Number of partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i32>,
    /// Replicas of each partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<i32>,
    /// How many partitions each broker leads, by broker id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 99))]
    pub leaders: BTreeMap<String, i32>,
    /// Number of partitions without a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline: Option<i32>,
    /// Number of partitions with a replica that is not in sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub under_replicated: Option<i32>,
    /// The restore of `spec.restore`, once it has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<TopicRestoreStatus>,
    /// When the operator found that the topic was deleted and created again. It is kept for a week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub recreated_at: Option<String>,
    /// When the present wait began. After ten minutes the topic is `Stalled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub waiting_since: Option<String>,
    /// `Ready`, `Reconciling`, `Stalled` and `Warning`.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
