//! `KafkaCluster`: brokers with their volumes, and the Services that lead to them.
#![allow(
    clippy::struct_excessive_bools,
    reason = "independent fields of the API"
)]
#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use super::node::{PodSettings, Resources, ShortText, Storage, Toleration};
use super::{
    audit::Audit,
    auto_rebalance::RebalanceStatus,
    bucket::{Bucket, Restore, RestoreStatus},
    budget::{Budget, BudgetStatus},
    conditions::Condition,
    console::Console,
    metrics::Metrics,
    namespaces::AllowedNamespaces,
    pod::Metadata,
    pool::{IdRange, NodePool, PoolStatus},
    scalar::Scalar,
    security::{Authorization, Certificates, Listener, ListenerStatus},
    services::Services,
    topic_deletion::TopicDeletion,
    topic_policy::TopicPolicy,
    upkeep::{Failover, Moves, Rebalance, Repair, Upgrade, Wait},
};

/// The desired state of a cluster. Brokers read `image`, `resources`, `pod`, `config` and
/// `topicDefaults` when they start. After a change, the operator restarts the brokers one at a
/// time, and clients continue to work.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "kafka.odradek.io",
    version = "v1alpha1",
    kind = "KafkaCluster",
    doc = "A Kafka-compatible cluster of Odradek brokers.",
    namespaced,
    shortname = "kfc",
    category = "kafka",
    derive = "PartialEq",
    status = "KafkaClusterStatus",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Brokers", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Bootstrap",
        type_ = "string",
        json_path = ".status.bootstrapServers",
        priority = 1
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    ),
    validation = (
        "self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')",
        "metadata.name must be at most 40 lower case letters, digits and hyphens, begin with a \
         letter and not end with a hyphen: it becomes part of the names of Services"
    ),
    validation = (
        "!has(oldSelf.status) || !has(oldSelf.status.storageSize) || \
         !quantity(string(self.spec.storage.size))\
         .isLessThan(quantity(oldSelf.status.storageSize)) || \
         !quantity(string(self.spec.storage.size))\
         .isLessThan(quantity(string(oldSelf.spec.storage.size)))",
        "spec.storage.size must not go below status.storageSize: a volume cannot shrink"
    ),
    validation = (
        "!has(self.spec.restore) || has(oldSelf.spec.restore) || \
         !has(oldSelf.status) || !has(oldSelf.status.clusterId)",
        "spec.restore cannot be added to a cluster that has started: create a new KafkaCluster, \
         or first delete this one and its volume claims"
    ),
    validation = (
        "!has(self.spec.restore) || !has(oldSelf.spec.restore) || \
         !has(oldSelf.status) || !has(oldSelf.status.restore) || \
         self.spec.restore == oldSelf.spec.restore",
        "spec.restore cannot change after the restore has begun, but it can be removed. For \
         another restore, create a new KafkaCluster"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "self.replicas > 0 || \
         has(self.pools) && self.pools.exists(it, it.replicas > 0 && 'broker' in it.roles)",
        "spec.replicas must be at least 1, unless one of the pools has brokers"
    ),
    validation = (
        "!has(self.topicDefaults) || !has(self.topicDefaults.replicationFactor) || \
         self.topicDefaults.replicationFactor <= self.replicas",
        "topicDefaults.replicationFactor must not be above replicas: each replica needs its own \
         broker. With pools, set default.replication.factor in config instead"
    ),
    validation = (
        "!has(self.interBrokerTls) || self.interBrokerTls || \
         !has(self.listeners) && !self.authorization.enabled",
        "interBrokerTls must not be false together with listeners or authorization: without TLS, \
         brokers use the default listener and are anonymous"
    ),
    validation = (
        "!has(self.restore) || has(self.bucket)",
        "restore needs bucket, with the URL of the cluster that has written the backup"
    ),
    validation = (
        "!has(self.bucket) || !has(self.bucket.credentials.identity) || \
         !(self.bucket.credentials.identity in ['awsWebIdentity', 'azureWorkload']) || \
         has(self.pod) && has(self.pod.serviceAccountName)",
        "the identities awsWebIdentity and azureWorkload need pod.serviceAccountName: an \
         annotation of that ServiceAccount names the identity"
    )
)]
pub struct KafkaClusterSpec {
    /// Number of brokers in the main pool. It may be 0 if one of `pools` has brokers.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 0, max = 99))]
    pub replicas: i32,
    /// More brokers or controllers, with their own size, storage and placement. A removed pool
    /// first gives away its partitions and votes. Its volumes are kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub pools: Vec<NodePool>,
    /// The volume of each broker.
    pub storage: Storage,
    /// A bucket in an object store. With it, the cluster has a backup, and topics may set
    /// `remote.storage.enable`. A change restarts the brokers, one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<Bucket>,
    /// Creates a new cluster from the backup in `bucket`. You can correct the field until the
    /// restore begins, and remove it afterwards without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// The bucket for topics with `replicationPath: bucket`. It should keep no versions. The
    /// default is `bucket`; beside that field, only `url` may differ. A change restarts the
    /// brokers, one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay_bucket: Option<Bucket>,
    /// Whether a consumer whose `client.rack` is its zone reads from a replica there. The default
    /// is true with `relayBucket`. `replica.selector.class` in `config` takes precedence. A change
    /// restarts the brokers, one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack_aware_reads: Option<bool>,
    /// The ports for clients. The default is `[{name: plaintext, port: 9092}]`: inside Kubernetes,
    /// without encryption or authentication. A change restarts the brokers, one at a time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8))]
    #[x_kube(
        merge_strategy = ListMerge::Map(vec!["name".into()]),
        validation = (
            "self.all(one, self.exists_one(other, other.port == one.port))",
            "each listener needs a port of its own"
        )
    )]
    pub listeners: Vec<Listener>,
    /// Whether ACLs decide what a client may do. A change restarts the brokers, one at a time.
    #[serde(default)]
    pub authorization: Authorization,
    /// The audit log, on the brokers' standard output. It is deleted with its pod unless a log
    /// collector runs. It is off by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<Audit>,
    /// The web console. It is off by default. A change restarts the brokers, one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<Console>,
    /// Whether the brokers and the operator use mutual TLS with each other. The default is true for
    /// a new cluster and for one with `listeners` or `authorization`; other clusters stay as they
    /// are. A change restarts each broker three times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inter_broker_tls: Option<bool>,
    /// The certificates that the operator issues. Their renewal restarts no broker.
    #[serde(default)]
    pub certificates: Certificates,
    /// The zones for the brokers: values of the node label `topology.kubernetes.io/zone`. Brokers
    /// are assigned to zones round-robin. By default, the operator uses the zones of the nodes that
    /// the pods may run on. It reads them when it creates the cluster, if it has permission to read
    /// nodes. The result is in `status.zones`. After a change, brokers move to the new zones one at
    /// a time, with new volumes. A longer list starts new brokers in the new zones, and then
    /// removes the surplus ones. The list may name a zone twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 9), inner(length(min = 1, max = 63)))]
    pub zones: Option<Vec<String>>,
    /// The image of the brokers. Set it to upgrade them. Without it, a new cluster gets the image
    /// of the operator, and an existing cluster keeps the image that its brokers last ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// CPU and memory of each broker. By default, a broker requests 250m and 256Mi, and may use
    /// more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Where the brokers' pods may run, and what else they have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodSettings>,
    /// Labels and annotations of the PVCs, including existing ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_claims: Option<Metadata>,
    /// Labels, annotations and IP families of all Services. A listener's settings take precedence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub services: Option<Services>,
    /// Broker configs, with Kafka's names. A value is a string, a number or a boolean. A new
    /// value of a dynamic config, like `log.retention.ms`, needs no restart. The operator refuses
    /// the configs that it sets itself, such as `listeners`, and values that contradict
    /// `topicDefaults`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 128))]
    pub config: BTreeMap<String, Scalar>,
    /// Whether brokers fsync each record before they acknowledge it, so that it survives a power
    /// loss on all replicas. They do if this is unset, and a topic can opt out with
    /// `write.caching=true`. `false` sets `log.write.caching=true`. `true` sets
    /// `log.flush.interval.messages=1`, so that topics with `write.caching=true` sync too. A change
    /// restarts no broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durable_acks: Option<bool>,
    /// Defaults for topics that do not set these values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_defaults: Option<TopicDefaults>,
    /// Limits for new and changed topics, whoever asks for them. A change restarts no broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_policy: Option<TopicPolicy>,
    /// A grace period and a limit for the deletion of topics. If unset, a topic is deleted a day
    /// after its KafkaTopic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_deletion: Option<TopicDeletion>,
    /// Other namespaces that may have KafkaTopics or KafkaUsers for this cluster. By default, only
    /// the cluster's own namespace may have them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_namespaces: Option<AllowedNamespaces>,
    /// Change this timestamp to restart all brokers, one at a time. Any time is valid, such as the
    /// current time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub restart_at: Option<String>,
    /// How brokers are restarted after a change.
    #[serde(default)]
    pub rollout: Rollout,
    /// When a rolling restart may begin that no change of this resource asks for. Each entry is a
    /// Quartz cron expression in UTC that matches every second of a window, such as
    /// `* * 0-3 ? * SAT,SUN`. By default, such a restart begins at once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 256)))]
    pub maintenance_time_windows: Vec<String>,
    /// The next step after all brokers run a newer version.
    #[serde(default)]
    pub upgrade: Upgrade,
    /// Partition reassignment and leader balancing.
    #[serde(default)]
    pub rebalance: Rebalance,
    /// The reaction to a lost volume of a broker.
    #[serde(default)]
    pub repair: Repair,
    /// Whether the volumes are retained or deleted when the cluster is deleted. A later cluster
    /// with the same name reuses retained volumes, with all their records. The value at the time of
    /// the deletion decides. If no operator runs at that time, the volumes are retained.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
    /// Whether the cluster has a NetworkPolicy. Only the brokers and the operator then reach the
    /// ports that are not for clients, and `metrics.namespaces` admits Prometheus. A listener
    /// inside Kubernetes without authentication admits this namespace and `allowedNamespaces`. If
    /// unset, it is on, unless another policy already selects the brokers. A cluster from an
    /// earlier operator keeps its clients, and its status names the open ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<bool>,
    /// Creates a PodMonitor for the Prometheus operator, which must be installed.
    #[serde(default)]
    pub pod_monitor: bool,
    /// Labels of the PodMonitor, by which a Prometheus selects it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub pod_monitor_labels: BTreeMap<String, Scalar>,
    /// How Prometheus scrapes the brokers. A change restarts no broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<Metrics>,
    /// Pauses the reconciliation of this cluster, its topics and its users. The operator still
    /// applies `deletionPolicy` and renews the brokers' certificate. The brokers continue to run.
    #[serde(default)]
    pub paused: bool,
}

impl KafkaCluster {
    /// The budgets of all namespaces.
    pub fn budgets(&self) -> &[Budget] {
        let allowed = self.spec.allowed_namespaces.as_ref();
        allowed.map_or_default(|it| &it.budgets[..])
    }

    /// The budget of one namespace.
    pub fn budget(&self, namespace: &str) -> Option<&Budget> {
        let home = self.metadata.namespace.as_deref().unwrap_or_default();
        Budget::of(self.budgets(), namespace, home)
    }
}

fn default_replicas() -> i32 {
    3
}

/// Defaults for topics that do not set these values.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = (
    "!has(self.minInSyncReplicas) || !has(self.replicationFactor) || self.minInSyncReplicas == 1 || \
     self.minInSyncReplicas < self.replicationFactor",
    "topicDefaults.minInSyncReplicas must be below topicDefaults.replicationFactor, or 1: otherwise \
     one missing broker stops all producers"
))]
pub struct TopicDefaults {
    /// Number of partitions.
    #[serde(default = "default_partitions")]
    #[schemars(range(min = 1, max = 10_000))]
    pub partitions: i32,
    /// Replicas of each partition. The default is 3, or `replicas` if there are fewer brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9))]
    pub replication_factor: Option<i32>,
    /// Replicas that must have a record before it is acknowledged with `acks=all`, or with `acks=1`
    /// unless the topic has write caching. The default is `replicationFactor` minus 1, but at least
    /// 2 for a topic with three or more replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9))]
    pub min_in_sync_replicas: Option<i32>,
}

fn default_partitions() -> i32 {
    1
}

/// How brokers are restarted.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Rollout {
    /// Pauses a rolling restart before the next broker, until you set it to `false`. A restart that
    /// has already begun is completed.
    pub paused: bool,
    /// For how many seconds the first restarted broker must lead its partitions without a failure,
    /// before other brokers get the change.
    #[schemars(range(min = 0))]
    pub canary_seconds: i32,
    /// Stops a broker without checking that its next pod can be created and run.
    pub skip_preflight: bool,
}

impl Default for Rollout {
    fn default() -> Self {
        Self {
            paused: false,
            canary_seconds: 30,
            skip_preflight: false,
        }
    }
}

/// Whether data is retained or deleted when its resource is deleted.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum DeletionPolicy {
    /// The data is retained.
    #[default]
    Retain,
    /// The data is deleted too.
    Delete,
}

/// The observed state of a cluster.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaClusterStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Number of existing broker pods.
    #[serde(default)]
    pub replicas: i32,
    /// Number of brokers that serve clients.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The label selector for the brokers' pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub selector: Option<String>,
    /// The cluster's id, as clients see it. A restore of its backup needs this id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub cluster_id: Option<String>,
    /// The backup from which this cluster comes, once its restore has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreStatus>,
    /// The size that all volumes of `spec.storage` have reached. `spec.storage.size` cannot go
    /// below it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub storage_size: Option<String>,
    /// The progress of partition reassignments while brokers are added or removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moves: Option<Moves>,
    /// The state of `spec.rebalance.auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebalance: Option<RebalanceStatus>,
    /// The present waits that make the cluster `Stalled` if they last too long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub waits: Vec<Wait>,
    /// The last time that a broker stopped without handing over its partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failover: Option<Failover>,
    /// The zones to which brokers are assigned round-robin. Empty if the cluster uses no zones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9), inner(length(max = 63)))]
    pub zones: Vec<String>,
    /// The pools that have nodes, including the main pool and those that are being removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub pools: Vec<PoolStatus>,
    /// The node ids of pools and of added zones. Retained volumes keep theirs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub id_ranges: Vec<IdRange>,
    /// The value of `bootstrap.servers` for the first listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub bootstrap_servers: Option<String>,
    /// The listeners that most brokers serve, with their addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub listeners: Vec<ListenerStatus>,
    /// Whether all brokers require mutual TLS on their ports for other brokers.
    #[serde(default)]
    pub inter_broker_tls: bool,
    /// The expiry time of the brokers' certificate that the operator has issued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub certificate_expires_at: Option<String>,
    /// The time from which listeners present a certificate of the new CA in
    /// `certificates.authoritySecret`. Clients must have read the new `ca.crt` by then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub authority_switch_at: Option<String>,
    /// The usage of each namespace that has a budget and a topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10_000))]
    pub budgets: Vec<BudgetStatus>,
    /// `Ready`, `Reconciling`, `Stalled` and others.
    #[serde(default)]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
