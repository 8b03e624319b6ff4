//! `KafkaMirror`: read-only copies of another cluster's topics in a `KafkaCluster`, and their
//! promotion.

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
    listener_options::{NAME, TrustedCertificates},
    user::PasswordSecret,
};

/// The most entries of each list in the status.
pub const ENTRIES_MAX: usize = 50;
/// The longest entry of such a list.
pub const ENTRY_BYTES_MAX: usize = 1024;

/// Copies topics from Kafka or Odradek with the same offsets. The mirror has the name of this
/// resource. Deleting the resource pauses the mirror, and deletes no topic.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "kafka.odradek.io",
    version = "v1alpha1",
    kind = "KafkaMirror",
    doc = "A mirror of another cluster's topics in a KafkaCluster.",
    namespaced,
    shortname = "kfm",
    category = "kafka",
    derive = "PartialEq",
    status = "KafkaMirrorStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "State", type_ = "string", json_path = ".status.state"),
    printcolumn(name = "Lag", type_ = "integer", json_path = ".status.lag"),
    printcolumn(name = "Checked", type_ = "date", json_path = ".status.checkedAt"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = ("size(self.metadata.name) <= 63", "metadata.name must be at most 63 characters")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = (
    "self.cluster == oldSelf.cluster",
    "cluster cannot be changed: create another KafkaMirror"
))]
pub struct KafkaMirrorSpec {
    /// The KafkaCluster that gets the copies. It must be in this namespace.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// The cluster to copy from. Its Secrets are in this namespace; a change restarts no broker.
    pub source: Source,
    /// The topics to copy, as regular expressions for whole names. A topic that is already copied
    /// stays in the mirror.
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 1000)))]
    pub topics: Vec<String>,
    /// Patterns of the topics to leave out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 1000)))]
    pub exclude_topics: Vec<String>,
    /// Patterns of the groups whose offsets are copied.
    #[serde(default = "all_groups")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 1000)))]
    pub groups: Vec<String>,
    /// Copies ACLs, except for principals that have a KafkaUser.
    #[serde(default)]
    pub acls: bool,
    /// Copies client quotas, except for principals that have a KafkaUser.
    #[serde(default)]
    pub quotas: bool,
    /// More principals whose ACLs and quotas are not copied, such as the mirror's own `User:NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 100),
        inner(length(max = 512), regex(pattern = "^[^:]+:."))
    )]
    pub exclude_principals: Vec<String>,
    /// The rate limit of the mirror, in MiB per second. The default is no limit.
    #[serde(
        default,
        rename = "throttleMiBps",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(range(min = 1))]
    pub throttle_mibps: Option<i32>,
    /// Stops all copying. The topics stay read-only.
    #[serde(default)]
    pub paused: bool,
    /// Makes topics writable. Each change of this field acts once, and only on a mirror that
    /// already exists. Removing it cancels an unfinished promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promote: Option<Promote>,
}

fn all_groups() -> Vec<String> {
    vec![".*".to_owned()]
}

/// The address of the source, and the credentials for it.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = (
    "!has(self.configSecret) || !has(self.tls) && !has(self.sasl)",
    "set either configSecret, or tls and sasl"
))]
pub struct Source {
    /// The brokers, as `host:port`, separated by commas.
    #[schemars(length(min = 1, max = 1000))]
    pub bootstrap_servers: String,
    /// A client properties file with inline PEM, such as in the Secret of a KafkaUser.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_secret: Option<ConfigSecret>,
    /// Connects with TLS. `{}` trusts the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<SourceTls>,
    /// Logs in with a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sasl: Option<SourceSasl>,
}

impl Source {
    /// The Secrets with its credentials.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let config = self.config_secret.as_ref().map(|it| &it.name);
        let certificate = (self.tls.as_ref()).and_then(|it| it.certificate_secret.as_ref());
        let password = self.sasl.as_ref().map(|it| &it.password_secret.name);
        [config, certificate, password]
            .into_iter()
            .flatten()
            .map(String::as_str)
    }
}

/// The entry of a Secret that has a client properties file.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
pub struct ConfigSecret {
    /// The name of the Secret.
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub name: String,
    /// The key of the entry.
    #[serde(default = "default_config_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

fn default_config_key() -> String {
    "client.properties".to_owned()
}

/// The certificates for the source.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SourceTls {
    /// The CAs of the brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<TrustedCertificates>,
    /// For mTLS: a Secret with `tls.crt` and `tls.key`, or with Strimzi's `user.crt` and
    /// `user.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub certificate_secret: Option<String>,
}

/// The login at the source.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SourceSasl {
    /// The SASL mechanism.
    #[schemars(extend("enum" = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]))]
    pub mechanism: String,
    /// The user's name.
    #[schemars(length(min = 1, max = 255))]
    pub user_name: String,
    /// The Secret with the user's password.
    pub password_secret: PasswordSecret,
}

/// A request to promote topics together.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
pub struct Promote {
    /// Patterns of the topics. Unless each matches a topic of the mirror, none is promoted.
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 1000)))]
    pub topics: Vec<String>,
    /// `FenceSource` denies writes in the source, and waits for all records. `ProducersStopped`
    /// waits without a fence. `Force` does not wait, and loses the records that are not copied yet.
    pub mode: PromotionMode,
    /// Any number. Change it to repeat an otherwise equal request.
    #[serde(default)]
    pub attempt: i32,
}

/// The ways to promote topics.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromotionMode {
    /// Planned, behind a fence.
    FenceSource,
    /// Planned, on the user's word.
    ProducersStopped,
    /// Without the source.
    Force,
}

/// The state of a mirror. Each list has at most 50 entries; `odradek mirror describe` shows all.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaMirrorStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When the brokers reported the state and the lag. The operator asks every 10 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub checked_at: Option<String>,
    /// `Idle`, `Copying`, `InSync`, `Paused`, `Promoting`, `Promoted`, `Failed` or `Unknown`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub state: Option<String>,
    /// The number of offsets that the copies lack. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// The time since the copies last had all records of the source. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<i64>,
    /// The cluster id of the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ENTRY_BYTES_MAX))]
    pub source_cluster_id: Option<String>,
    /// The number of topics in each state.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub topics: BTreeMap<String, i32>,
    /// Failures, each with its remedy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ENTRIES_MAX), inner(length(max = ENTRY_BYTES_MAX)))]
    pub problems: Vec<String>,
    /// When the present problems began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub failing_since: Option<String>,
    /// The conditions that a promotion waits for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ENTRIES_MAX), inner(length(max = ENTRY_BYTES_MAX)))]
    pub blockers: Vec<String>,
    /// The offsets and transactions that a forced promotion has lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ENTRIES_MAX), inner(length(max = ENTRY_BYTES_MAX)))]
    pub losses: Vec<String>,
    /// Facts that stop nothing, such as configs that are not copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ENTRIES_MAX), inner(length(max = ENTRY_BYTES_MAX)))]
    pub notes: Vec<String>,
    /// `Ready`, `Reconciling`, `Stalled` and `Promoted`.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
