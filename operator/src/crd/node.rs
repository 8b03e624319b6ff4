//! The volume, the resources and the placement of a node, in the main pool or in any other.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    pod::PodAdditions,
    quantity,
    scalar::{self, Scalar},
    upkeep::AutoGrow,
};

/// The volume of each broker.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "(has(self.ephemeral) && self.ephemeral) == (has(oldSelf.ephemeral) && oldSelf.ephemeral)",
        "storage.ephemeral cannot change: create another KafkaCluster or pool"
    ),
    validation = (
        "!has(self.ephemeral) || !self.ephemeral || \
         !has(self.class) && !has(self.autoGrow) && \
         !(has(self.retainPersistentVolumes) && self.retainPersistentVolumes)",
        "ephemeral storage has no PVCs: remove class, autoGrow and retainPersistentVolumes"
    )
)]
pub struct Storage {
    /// Size of each broker's volume, such as `10Gi`. Volumes grow to a larger size if their
    /// StorageClass has `allowVolumeExpansion`. They never shrink.
    #[serde(deserialize_with = "scalar::text")]
    #[schemars(schema_with = "quantity::size")]
    pub size: String,
    /// The StorageClass. If unset, Kubernetes uses its default StorageClass. After a change to
    /// another class, the brokers get new volumes one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class: Option<String>,
    /// Whether the PVs get the reclaim policy `Retain` in advance, so that they also survive a
    /// deletion while no operator runs. If unset, they do unless `deletionPolicy` is `Delete`. With
    /// `true`, you delete PVs and disks yourself with any policy. Needs the chart's
    /// `volumes.replace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retain_persistent_volumes: Option<bool>,
    /// Expands the volumes beyond `size` before they are full. Their StorageClass needs
    /// `allowVolumeExpansion`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_grow: Option<AutoGrow>,
    /// For tests: an `emptyDir` of at most `size` instead of a PVC. A broker loses its data with
    /// its pod. The field cannot change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ephemeral: bool,
}

/// CPU and memory, as in the `resources` of a container.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = quantity::requests_within_limits()))]
pub struct Resources {
    /// The resources that a node must reserve for the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "quantity::amounts")]
    pub requests: BTreeMap<String, Scalar>,
    /// The maximum resources that the container may use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "quantity::amounts")]
    pub limits: BTreeMap<String, Scalar>,
}

/// Where pods may run, and how they get their image.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct PodSettings {
    /// Labels that a node must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub node_selector: BTreeMap<String, ShortText>,
    /// Node and pod affinity, as in the spec of a pod.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
    pub affinity: Map<String, Value>,
    /// Tolerations of the brokers' pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// Names of the Secrets for pulling the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub image_pull_secrets: Vec<String>,
    /// The other fields.
    #[serde(flatten)]
    pub additions: PodAdditions,
}

/// The value of a label.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(transparent)]
#[schemars(inline)]
pub struct ShortText(#[schemars(length(max = 63))] pub String);

/// A toleration, as in the spec of a pod.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Toleration {
    /// Key of the taint. If unset, all taints match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 316))]
    pub key: Option<String>,
    /// How the value is compared. The default is `Equal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), regex(pattern = "^(Exists|Equal)$"))]
    pub operator: Option<String>,
    /// Value of the taint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub value: Option<String>,
    /// Effect of the taint. If unset, all effects match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 32),
        regex(pattern = "^(NoSchedule|PreferNoSchedule|NoExecute)$")
    )]
    pub effect: Option<String>,
    /// How long a pod stays on a node that gets a `NoExecute` taint. If unset, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<i64>,
}
