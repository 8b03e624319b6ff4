//! `KafkaUser`: the credentials, ACLs and quotas of one client of a `KafkaCluster`.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{conditions::Condition, scalar::Scalar};

/// A user and its ACLs. The operator writes the credentials to a Secret in its namespace.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "kafka.odradek.io",
    version = "v1alpha1",
    kind = "KafkaUser",
    doc = "A user of a KafkaCluster.",
    namespaced,
    shortname = "kfu",
    category = "kafka",
    derive = "PartialEq",
    status = "KafkaUserStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Principal", type_ = "string", json_path = ".status.principal"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Protected",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Protected\")].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = (
        "size(self.metadata.name) <= 64",
        "metadata.name must be at most 64 characters: it is the common name of a certificate"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "self.cluster == oldSelf.cluster",
        "cluster cannot be changed: create another KafkaUser"
    ),
    validation = (
        "has(self.clusterNamespace) == has(oldSelf.clusterNamespace) && \
         (!has(self.clusterNamespace) || self.clusterNamespace == oldSelf.clusterNamespace)",
        "clusterNamespace cannot be changed: create another KafkaUser"
    ),
    validation = (
        "self.authentication == 'scram' || !has(self.passwordSecret)",
        "passwordSecret needs authentication: scram"
    ),
    validation = (
        "self.authentication == 'external' || !has(self.userName) || \
         self.userName.matches('^[-A-Za-z0-9._@]+$')",
        "userName may have only letters, digits and - . _ @, unless authentication is external"
    ),
    validation = (
        "!has(self.userName) || !self.userName.startsWith('User:')",
        "write userName without User:"
    ),
    validation = (
        "!has(self.group) || self.authentication == 'external' && !has(self.userName)",
        "group needs authentication: external, and must not be set together with userName"
    )
)]
pub struct KafkaUserSpec {
    /// The name of the KafkaCluster.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// The namespace of the KafkaCluster, which must list this namespace in
    /// `allowedNamespaces.users`. The default is the namespace of this resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub cluster_namespace: Option<String>,
    /// `scram` gives the user a password and the principal `User:NAME`. `tls` gives it a
    /// certificate and the principal `User:CN=NAME`. `external` gives `User:NAME` only ACLs and
    /// quotas: the user authenticates with OAuth, or with a certificate from another CA.
    pub authentication: Credential,
    /// The listener that the Secret is for. By default, it is the first one that accepts the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 11), regex(pattern = "^[a-z][a-z0-9]*$"))]
    pub listener: Option<String>,
    /// The NAME in the principal. The default is the name of this resource. Outside the cluster's
    /// namespace, the default begins with the namespace and `_`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 250), regex(pattern = r"^[^\x00-\x1f\x7f]+$"))]
    pub user_name: Option<String>,
    /// Gives the ACLs to `Group:NAME`: all users whose tokens have this NAME in a listener's
    /// `oauth.groupsClaim`. A group has no quotas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 250), regex(pattern = r"^[^\x00-\x1f\x7f]+$"))]
    pub group: Option<String>,
    /// Takes the password from your own Secret in this namespace, and follows its changes. If
    /// unset, the operator makes a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<PasswordSecret>,
    /// The Secret that the operator writes. With `authentication: external`, the operator writes a
    /// Secret only if this field is set; that Secret has only `ca.crt` and, with `listener`, its
    /// address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<SecretTemplate>,
    /// The user's ACLs. The operator deletes all other ACLs of the principal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub acls: Vec<Acl>,
    /// The user's quotas on each broker.
    #[serde(default)]
    pub quotas: Quotas,
}

/// How a user authenticates.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum Credential {
    /// A password for SCRAM-SHA-512.
    Scram,
    /// A client certificate.
    Tls,
    /// Credentials that the operator does not issue.
    External,
}

/// The names that Kubernetes accepts for Secrets.
const SECRET_NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// The entry of a Secret that has a password.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
pub struct PasswordSecret {
    /// The name of the Secret. The operator only reads it.
    #[schemars(length(min = 1, max = 253), regex(pattern = SECRET_NAME))]
    pub name: String,
    /// The key of the entry. Line breaks at the end of its value are not part of the password.
    #[serde(default = "default_password_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

fn default_password_key() -> String {
    "password".to_owned()
}

/// The metadata of the Secret that the operator writes for a user.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
pub struct SecretTemplate {
    /// The name of the Secret. The default is the name of this resource. After a change, the
    /// operator moves the credentials, and deletes the old Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = SECRET_NAME))]
    pub name: Option<String>,
    /// More labels of the Secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub labels: BTreeMap<String, Scalar>,
    /// More annotations of the Secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub annotations: BTreeMap<String, Scalar>,
}

/// Allows or denies operations on a resource.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = (
    "self.resource == 'cluster' ? !has(self.name) && !has(self.prefix) : \
     has(self.name) != has(self.prefix)",
    "an ACL needs either name or prefix; an ACL for the resource cluster must have neither"
))]
pub struct Acl {
    /// The type of the resource.
    pub resource: AclResourceType,
    /// The name of the resource; `*` stands for all names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub name: Option<String>,
    /// The ACL covers all resources whose names begin with this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub prefix: Option<String>,
    /// The operations. A producer needs `Write` on its topic. A consumer needs `Read` on its topic
    /// and on its group.
    #[schemars(length(min = 1, max = 10))]
    pub operations: Vec<AclOperation>,
    /// Denies the operations, even if another ACL allows them.
    #[serde(default)]
    pub deny: bool,
    /// The client's IP address as the broker sees it, or a range such as `10.0.0.0/8`. The default
    /// is every address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub host: Option<String>,
}

/// The type of the resource of an ACL.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the variants are Kafka's resource types")]
pub enum AclResourceType {
    Topic,
    Group,
    TransactionalId,
    Cluster,
}

/// An operation, as `kafka-acls.sh` names it.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are Kafka's operations")]
pub enum AclOperation {
    All,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
}

/// The limits of a user on each broker.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Quotas {
    /// Bytes per second that the user may produce.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub producer_byte_rate: Option<i64>,
    /// Bytes per second that the user may fetch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub consumer_byte_rate: Option<i64>,
    /// The time that the user's requests may take, in percent of one thread (KIP-124).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub request_percentage: Option<i64>,
    /// Partitions per second that the user may create or delete (KIP-599).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub controller_mutation_rate: Option<i64>,
}

/// A Secret in the layout of the Service Binding specification.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The name of the Secret.
    #[schemars(length(max = 253))]
    pub name: String,
}

/// The state of a user.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaUserStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The user's name in ACLs, in `superUsers` and in the brokers' logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub principal: Option<String>,
    /// The listener that `client.properties` is for. The user keeps it while it accepts the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 11))]
    pub listener: Option<String>,
    /// The value of `bootstrap.servers` for that listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub bootstrap_servers: Option<String>,
    /// The name of the Secret that the operator has written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub secret_name: Option<String>,
    /// The same Secret, for implementations of the Service Binding specification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
    /// The `resourceVersion` of the Secret whose credentials the brokers accept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub secret_version: Option<String>,
    /// The uid of the KafkaCluster that got these credentials. A restored one gets them again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub cluster_uid: Option<String>,
    /// `Ready`, `Reconciling`, `Stalled`, `Protected` and `Warning`.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
