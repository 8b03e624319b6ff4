//! `KafkaConnect`: workers of Apache Kafka's Connect runtime.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    cluster::Resources, conditions::Condition, listener_options::NAME, mirror::Source, pod::Open,
    scalar::Scalar, user::Acl,
};

/// Workers of Kafka Connect, for the KafkaConnectors of this namespace. After a change, the
/// operator restarts them one at a time. Deleting the resource keeps the connectors' offsets.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "kafka.odradek.io",
    version = "v1alpha1",
    kind = "KafkaConnect",
    doc = "A cluster of Kafka Connect workers.",
    namespaced,
    shortname = "kfcn",
    category = "kafka",
    derive = "PartialEq",
    status = "KafkaConnectStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Workers", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = (
        "self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')",
        "metadata.name must be at most 40 lower case letters, digits and hyphens, begin with a \
         letter and not end with a hyphen: it becomes part of the name of a Service"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "has(self.cluster) != has(self.externalKafka)",
        "set either cluster or externalKafka"
    ),
    validation = (
        "has(self.cluster) || !has(self.clusterNamespace) && !has(self.listener) && !has(self.acls)",
        "clusterNamespace, listener and acls need cluster"
    ),
    validation = (
        "(has(self.cluster) ? self.cluster : '') == (has(oldSelf.cluster) ? oldSelf.cluster : '') && \
         (has(self.clusterNamespace) ? self.clusterNamespace : '') == \
         (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '')",
        "cluster and clusterNamespace cannot be changed, because the offsets do not move: create \
         another KafkaConnect"
    ),
    validation = (
        "(has(self.groupId) ? self.groupId : '') == (has(oldSelf.groupId) ? oldSelf.groupId : '') && \
         (has(self.offsetsTopic) ? self.offsetsTopic : '') == \
         (has(oldSelf.offsetsTopic) ? oldSelf.offsetsTopic : '')",
        "groupId and offsetsTopic cannot be changed, because the connectors would lose their \
         offsets: create another KafkaConnect"
    )
)]
pub struct KafkaConnectSpec {
    /// The name of the KafkaCluster. The operator creates the internal topics, and a KafkaUser.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40))]
    pub cluster: Option<String>,
    /// The namespace of the KafkaCluster, which must allow this one for topics and users. The
    /// default is the namespace of this resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = NAME))]
    pub cluster_namespace: Option<String>,
    /// The listener of the KafkaCluster. By default, it is the most secure internal one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 11), regex(pattern = "^[a-z][a-z0-9]*$"))]
    pub listener: Option<String>,
    /// The rights of the connectors, as in a KafkaUser: `Write` on the topics of sources, and
    /// `Read` on those of sinks. The operator adds the rights that the workers need themselves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 240))]
    pub acls: Vec<Acl>,
    /// Any other Kafka, in place of `cluster`. The workers create their internal topics there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_kafka: Option<Source>,
    /// An image with `java` and Apache Kafka 4.0 or newer, such as `apache/kafka:4.3.1`.
    #[schemars(length(min = 1, max = 512))]
    pub image: String,
    /// The jars of Kafka in the image.
    #[serde(default = "default_class_path")]
    #[schemars(length(min = 1, max = 1024))]
    pub class_path: String,
    /// The number of workers.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 0, max = 99))]
    pub replicas: i32,
    /// Plugins from further images. Each is copied into the pod before its worker starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub plugins: Vec<Plugin>,
    /// The Secrets of this namespace that connectors may refer to. A change restarts no worker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(max = 253), regex(pattern = NAME)))]
    pub secrets: Vec<String>,
    /// The workers' `group.id`. The names of the internal topics, of the sinks' groups and of the
    /// transactional ids begin with it. The default is `NAMESPACE_NAME.connect`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200), regex(pattern = "^[a-zA-Z0-9][a-zA-Z0-9._-]*$"))]
    pub group_id: Option<String>,
    /// An existing topic with the offsets of source connectors, for a migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249), regex(pattern = "^[a-zA-Z0-9._-]+$"))]
    pub offsets_topic: Option<String>,
    /// Worker configs, with Kafka's names. The operator refuses those that it sets itself.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 128))]
    pub config: BTreeMap<String, Scalar>,
    /// CPU and memory of each worker. The default requests 250m and 1Gi. The heap gets 70 % of a
    /// memory limit, and otherwise 768 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// More options for `java`, such as `-Xmx2g`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 1024), regex(pattern = "^-")))]
    pub jvm_options: Vec<String>,
    /// A pod template that is merged into the operator's. The container is named `worker`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<Open>,
}

fn default_class_path() -> String {
    "/opt/kafka/libs/*".to_owned()
}

fn default_replicas() -> i32 {
    2
}

/// A folder of jars in an image.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
pub struct Plugin {
    /// A name for the plugin's folder in the workers.
    #[schemars(length(max = 56), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The image. It needs the program `cp`.
    #[schemars(length(min = 1, max = 512))]
    pub image: String,
    /// The folder with the plugin's jars in that image.
    #[schemars(length(max = 1024), regex(pattern = "^/[^/]"))]
    pub path: String,
}

/// The state of the workers.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaConnectStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The number of workers that are in their group and answer the operator.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The workers' `group.id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200))]
    pub group_id: Option<String>,
    /// `Ready`, `Reconciling` and `Stalled`.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
