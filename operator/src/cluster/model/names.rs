//! The names and labels of a cluster's objects.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{crd::pool::MAIN, kubernetes::manifest::Kind};

/// The label that every object of a cluster has, with the cluster's name.
pub const CLUSTER: &str = "kafka.odradek.io/cluster";
/// The label of pods and PVCs with the name of their StatefulSet.
pub const SET: &str = "kafka.odradek.io/set";

/// The annotation of pods whose change makes the kubelet update their mounted Secrets.
pub const SECRETS_CHANGED_AT: &str = "kafka.odradek.io/secrets-changed-at";

/// After the name of a mirror, the entry with its credentials in the brokers' Secret.
pub const MIRROR_FILE_SUFFIX: &str = ".properties";
/// The label that tells the pods of brokers from those of controller-only nodes.
pub const COMPONENT: &str = "app.kubernetes.io/component";
/// The [`COMPONENT`] of a controller-only node.
pub const CONTROLLER: &str = "controller";
/// The label with the name of a pool. The pods of the main pool lack it.
pub const POOL: &str = "kafka.odradek.io/pool";
/// The label that Kubernetes gives to each pod of a StatefulSet.
pub const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";

/// The port with mutual TLS for other brokers and for the operator.
pub const REPLICATION_PORT: u16 = 9091;
/// The default port for clients. Without TLS between brokers, the brokers use it too.
pub const CLIENT_PORT: u16 = 9092;
/// The port of the metadata quorum in a cluster that was created with a listener on 9093.
pub const OTHER_CONTROLLER_PORT: u16 = 9090;
/// The usual port of the metadata quorum.
pub const CONTROLLER_PORT: u16 = 9093;
/// The port of the web console. Without a public URL it is on the loopback address of a pod.
pub const CONSOLE_PORT: u16 = 9580;
/// The port for probes, metrics and the operator.
pub const ADMIN_PORT: u16 = 9644;

/// The names of one cluster's objects.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Names {
    cluster: String,
    namespace: String,
}

impl Names {
    /// The names of this cluster's objects.
    pub fn new(cluster: &str, namespace: &str) -> Self {
        Self {
            cluster: cluster.to_owned(),
            namespace: namespace.to_owned(),
        }
    }

    /// Name of the KafkaCluster.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The namespace of the cluster.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The name of objects that exist once per cluster, and of the Service that gives each pod an
    /// address.
    pub fn brokers(&self) -> String {
        format!("{}-brokers", self.cluster)
    }

    /// The Service for clients.
    pub fn bootstrap(&self) -> String {
        format!("{}-kafka", self.cluster)
    }

    /// All objects that can exist at most once, for any specification.
    pub fn objects(&self) -> Vec<(Kind, String)> {
        let once = Kind::ALL
            .into_iter()
            .filter(|kind| *kind != Kind::StatefulSet);
        let mut objects: Vec<_> = once.map(|kind| (kind, self.brokers())).collect();
        objects.push((Kind::Service, self.bootstrap()));
        objects
    }

    /// The Secret with the CA, and the ConfigMap with its public part.
    pub fn authority(&self) -> String {
        format!("{}-ca", self.bootstrap())
    }

    /// The Secret with a CA that was replaced.
    pub fn previous_authority(&self) -> String {
        format!("{}-previous", self.authority())
    }

    /// The Secret with the brokers' certificate.
    pub fn certificate(&self) -> String {
        format!("{}-certificate", self.brokers())
    }

    /// The Secret with the listeners' certificate, in a cluster with an own CA.
    pub fn listeners_certificate(&self) -> String {
        format!("{}-certificate", self.bootstrap())
    }

    /// The Certificate of cert-manager for a listener, and its Secret.
    pub fn issued_certificate(&self, listener: &str) -> String {
        format!("{}-{listener}-tls", self.bootstrap())
    }

    /// The host names that clients inside Kubernetes dial.
    pub fn internal_hosts(&self) -> [String; 5] {
        [
            self.host("*"),
            self.bootstrap(),
            format!("{}.{}", self.bootstrap(), self.namespace),
            self.bootstrap_host(),
            format!("{}.cluster.local", self.bootstrap_host()),
        ]
    }

    /// The objects with certificates, in the order of writing.
    pub fn certificate_objects(&self) -> [(Kind, String); 3] {
        [
            (Kind::Secret, self.authority()),
            (Kind::ConfigMap, self.authority()),
            (Kind::Secret, self.certificate()),
        ]
    }

    /// The ConfigMap that lists the accounts of KafkaUsers.
    pub fn ledger(&self) -> String {
        format!("{}-users", self.bootstrap())
    }

    /// The ConfigMap that lists the certificates of KafkaUsers, in a cluster with revocation.
    pub fn register(&self) -> String {
        format!("{}-issued", self.bootstrap())
    }

    /// The ConfigMap that says which namespace owns each topic.
    pub fn topic_owners(&self) -> String {
        format!("{}-topic-owners", self.bootstrap())
    }

    /// The ConfigMap with the pending deletions of topics.
    pub fn topic_deletions(&self) -> String {
        format!("{}-topic-deletions", self.bootstrap())
    }

    /// The ConfigMap that lists the objects of a deleted KafkaCluster while they are deleted.
    pub fn deletion(&self) -> String {
        format!("{}-deletion", self.bootstrap())
    }

    /// The Secret with a copy of the passwords of KafkaUsers.
    pub fn passwords(&self) -> String {
        format!("{}-passwords", self.bootstrap())
    }

    /// The host name of the Service for clients inside Kubernetes.
    pub fn bootstrap_host(&self) -> String {
        format!("{}.{}.svc", self.bootstrap(), self.namespace)
    }

    /// A host name that leads to all pods, ready or not.
    pub fn any_broker(&self) -> String {
        format!("{}.{}.svc", self.brokers(), self.namespace)
    }

    /// The host name of a pod, which stays when the pod is replaced.
    pub fn host(&self, pod: &str) -> String {
        format!("{pod}.{}", self.any_broker())
    }

    /// The StatefulSet of a pool without zones. With zones, each has a letter after this name.
    pub fn pool(&self, pool: &str) -> String {
        match pool {
            MAIN => format!("{}-broker", self.cluster),
            pool => format!("{}-pool-{pool}", self.cluster),
        }
    }

    /// Whether a StatefulSet or a pod is named like one of `spec.pools`.
    pub fn is_of_pool(&self, name: &str) -> bool {
        name.starts_with(&self.pool(""))
    }

    /// Whether a StatefulSet of this name is the cluster's. Applications may have its label, too.
    pub fn is_set(&self, name: &str) -> bool {
        let zone = name.strip_prefix(&self.pool(MAIN));
        matches!(zone.map(str::as_bytes), Some([] | [b'-', b'a'..=b'z'])) || self.is_of_pool(name)
    }

    /// Whether a pod of this name is a broker's.
    pub fn is_pod(&self, name: &str) -> bool {
        // A Job or a DaemonSet appends five random characters, which may all be digits.
        let parts = name.rsplit_once('-');
        parts.is_some_and(|(set, ordinal)| self.is_set(set) && ordinal.parse::<u8>().is_ok())
    }

    /// The labels of every object of this cluster. The pods of all releases have them.
    pub fn label_texts(&self) -> BTreeMap<String, String> {
        let labels = [
            ("app.kubernetes.io/name", "odradek"),
            ("app.kubernetes.io/instance", &self.cluster),
            (COMPONENT, "broker"),
            ("app.kubernetes.io/managed-by", "odradek-operator"),
            (CLUSTER, &self.cluster),
        ];
        labels.map(|(key, it)| (key.into(), it.into())).into()
    }

    /// The same labels as JSON.
    pub fn labels(&self) -> Value {
        json!(self.label_texts())
    }

    /// The labels of a broker's pod and of its PVC.
    pub fn pod_labels(&self, pod: &str) -> BTreeMap<String, String> {
        let mut labels = self.label_texts();
        labels.extend(
            pod.rsplit_once('-')
                .map(|(set, _)| (SET.into(), set.into())),
        );
        labels
    }

    /// The selector of the brokers' pods, as text.
    pub fn pod_selector_text(&self) -> String {
        format!("{},{SET},{POD_NAME}", self.selector_text())
    }

    /// The label by which the cluster's objects are listed.
    pub fn selector(&self) -> Value {
        json!({ CLUSTER: self.cluster })
    }

    /// The same labels as text, for the API server.
    pub fn selector_text(&self) -> String {
        format!("{CLUSTER}={}", self.cluster)
    }
}
