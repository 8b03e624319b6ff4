//! The bucket of a `KafkaCluster`, and the restore of a new cluster from the backup in it.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::listener_options::{NAME, TrustedCertificates};

/// The place of a cluster in an object store: for its backup and old segments, or for the relay.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "self.url.matches('^(s3|gs|az)://[^/ ]+(/[^ ]*)?$')",
        "bucket.url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX"
    ),
    validation = (
        "!has(self.endpoint) || self.endpoint.matches('^https?://[^@ ]+$')",
        "bucket.endpoint must be an https:// or http:// URL without a user or a password"
    ),
    validation = (
        "self.url.startsWith('az:') == has(self.account)",
        "an az:// URL needs bucket.account, and bucket.account needs an az:// URL"
    ),
    validation = (
        "self.url.startsWith('s3:') || !has(self.region)",
        "bucket.region needs an s3:// URL"
    ),
    validation = (
        "!has(self.credentials.identity) || self.credentials.identity == 'instance' || \
         self.url.startsWith(self.credentials.identity == 'azureWorkload' ? 'az:' : 's3:')",
        "the identities awsWebIdentity and awsPodIdentity need an s3:// URL, and azureWorkload \
         needs an az:// URL"
    )
)]
pub struct Bucket {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`. The bucket must
    /// exist. Each cluster needs a prefix of its own, which may be empty.
    #[schemars(length(max = 1024))]
    pub url: String,
    /// The `https://` or `http://` URL of the store. The default is the address of the cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub endpoint: Option<String>,
    /// The region of an S3 bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// The storage account of an Azure container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub account: Option<String>,
    /// The CAs that brokers trust for `endpoint`. The default is the public CAs. A
    /// change of the certificates restarts the brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<TrustedCertificates>,
    /// How the brokers authenticate to the object store.
    pub credentials: BucketCredentials,
}

impl Bucket {
    /// The entries that the Secret with the keys must have for this kind of store.
    pub fn key_entries(&self) -> &'static [&'static str] {
        match self.url.split_once(':') {
            Some(("gs", _)) => &["credentials.json"],
            Some(("az", _)) => &["AZURE_STORAGE_ACCOUNT_KEY"],
            _ => &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
        }
    }
}

/// How the brokers authenticate to the object store.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[x_kube(validation = (
    "has(self.secret) != has(self.identity)",
    "bucket.credentials needs either secret or identity"
))]
pub struct BucketCredentials {
    /// A Secret with access keys: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY` for `s3://`,
    /// `credentials.json` for `gs://`, or `AZURE_STORAGE_ACCOUNT_KEY` for `az://`. Brokers use
    /// changed keys without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub secret: Option<String>,
    /// The identity that the cloud gives to the pods. `instance` is for Workload Identity on GKE,
    /// and for the identity of the node on any cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<CloudIdentity>,
}

/// The identity that a cloud gives to a pod.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum CloudIdentity {
    /// IAM roles for service accounts, on EKS.
    AwsWebIdentity,
    /// EKS Pod Identity.
    AwsPodIdentity,
    /// Workload identity on AKS.
    AzureWorkload,
    /// The metadata service of the node.
    Instance,
}

/// The backup from which a new cluster gets its topics, records, offsets and users.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = (
    "self.rehearsal || !has(self.checkpoint)",
    "restore.checkpoint needs restore.rehearsal: to take the prefix over, use restore.time"
))]
pub struct Restore {
    /// The `status.clusterId` of the cluster that has written the backup. The restored cluster gets
    /// an id of its own.
    #[schemars(length(max = 64), regex(pattern = "^[-_a-zA-Z0-9]+$"))]
    pub cluster_id: String,
    /// If true, the new cluster only reads the bucket, and has no backup itself. Otherwise it takes
    /// the prefix over, and the old cluster can never write to the prefix again.
    #[serde(default)]
    pub rehearsal: bool,
    /// The number of a checkpoint, for a read-only restore. The default is the newest checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub checkpoint: Option<i64>,
    /// Selects the newest restore point up to this time, such as `2026-03-01T14:30:00Z`. Do not set
    /// `checkpoint` too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub time: Option<String>,
    /// If true, the restore does not wait until the old cluster has stopped writing. That cluster
    /// loses its backup, and can lose its tiered records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub force: Option<bool>,
}

/// The backup from which the brokers restore or have restored a cluster.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// The id of the cluster that has written the backup.
    #[schemars(length(max = 64))]
    pub cluster_id: String,
    /// The number of the checkpoint.
    pub checkpoint: i64,
    /// When the checkpoint was written.
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub checkpoint_time: String,
    /// Whether the restore has ended.
    pub complete: bool,
}
