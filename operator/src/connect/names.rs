//! The names of a KafkaConnect's objects, and its names in Kafka.

use kube::ResourceExt;
use serde_json::{Value, json};

use crate::{crd::connect::KafkaConnect, user};

/// The label that every object of a KafkaConnect has, with its name.
pub const CONNECT: &str = "kafka.odradek.io/connect";

/// The port of the REST API.
pub const REST_PORT: u16 = 8443;

/// The name of the folder at the root that has the workers' credentials. No connector may name it.
pub(crate) const PRIVATE: &str = "odradek.private";
pub(super) const CONFIG_FOLDER: &str = "/odradek.private/config";
pub(crate) const SECRETS_FOLDER: &str = "/odradek.private/secrets";
pub(super) const PLUGINS_FOLDER: &str = "/opt/odradek-plugins";

/// The names for one KafkaConnect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectNames {
    /// The name of the resource.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
}

impl ConnectNames {
    /// The names for this resource.
    pub fn of(connect: &KafkaConnect) -> Self {
        Self {
            name: connect.name_any(),
            namespace: connect.namespace().unwrap_or_default(),
        }
    }

    /// The Service, the PodDisruptionBudget, and the KafkaUser with its Secret.
    pub fn workers(&self) -> String {
        format!("{}-workers", self.name)
    }

    pub(super) fn stateful_set(&self) -> String {
        format!("{}-worker", self.name)
    }

    pub(super) fn pod(&self, ordinal: i64) -> String {
        format!("{}-{ordinal}", self.stateful_set())
    }

    /// The host name of a pod, which stays when the pod is replaced.
    pub fn host(&self, pod: &str) -> String {
        format!("{pod}.{}.{}.svc", self.workers(), self.namespace)
    }

    /// The Secret with the CA of the REST API. No pod mounts it.
    pub(crate) fn authority(&self) -> String {
        format!("{}-ca", self.workers())
    }

    /// The Secret with the workers' properties and certificate.
    pub fn config(&self) -> String {
        format!("{}-config", self.workers())
    }

    /// The Secret with copies of the values that connectors refer to.
    pub(crate) fn copies(&self) -> String {
        format!("{}-secrets", self.workers())
    }

    pub(super) fn selector(&self) -> Value {
        json!({ CONNECT: self.name })
    }

    pub(super) fn labels(&self) -> Value {
        json!({
            "app.kubernetes.io/name": "kafka-connect",
            "app.kubernetes.io/instance": self.name,
            "app.kubernetes.io/managed-by": "odradek-operator",
            CONNECT: self.name,
        })
    }
}

/// The workers' `group.id`. No default is the beginning of another one, so prefixed ACLs keep
/// KafkaConnects apart.
pub fn group_id(connect: &KafkaConnect) -> String {
    let ConnectNames { name, namespace } = ConnectNames::of(connect);
    let default = || format!("{}{name}.connect", user::prefix(&namespace));
    connect.spec.group_id.clone().unwrap_or_else(default)
}

/// One of the workers' internal topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct InternalTopic {
    /// `config`, `offset` or `status`, as in `config.storage.topic`.
    pub(super) role: &'static str,
    pub(super) name: String,
    /// `None` for a topic that the user brings.
    pub(super) partitions: Option<i32>,
}

pub(super) fn internal_topics(connect: &KafkaConnect) -> [InternalTopic; 3] {
    let group = group_id(connect);
    let own = |role, suffix, partitions| InternalTopic {
        role,
        name: format!("{group}-{suffix}"),
        partitions: Some(partitions),
    };
    let offsets = match connect.spec.offsets_topic.clone() {
        Some(name) => InternalTopic {
            role: "offset",
            name,
            partitions: None,
        },
        None => own("offset", "offsets", 5),
    };
    [
        own("config", "configs", 1),
        offsets,
        own("status", "status", 1),
    ]
}
