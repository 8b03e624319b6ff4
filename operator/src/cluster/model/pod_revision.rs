//! Settings that brokers read only when they start: image, configuration, and settings of the pods.
//!
//! The template of the StatefulSets has these settings in an annotation, and each new pod gets a
//! copy. So a pod shows the settings with which it was started, and a rolling update restarts
//! pods with old ones. The operator's own image is only the default for new clusters. Without
//! `spec.image`, brokers keep the image that they last ran.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    field_keys, listener_keys,
    network::{Network, TlsStage},
    pools::{MAIN, Pool, Pools},
    relay,
    restore::RestoreSettings,
};
use crate::{
    brokers::dynamic_configs::is_dynamic,
    crd::{
        bucket::{Bucket, Restore},
        cluster::{KafkaClusterSpec, PodSettings, Resources},
        scalar::Scalar,
        topic_numbers::{self, TopicNumbers},
    },
};

/// The annotation of pods, and of the template that they are made from, with their [`Startup`].
pub const STARTUP: &str = "kafka.odradek.io/startup";

/// The annotation that `kubectl rollout restart` writes to a template, and that new pods inherit.
pub const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// Node autoscalers read these annotations from running pods, so a change needs no restart.
pub const AUTOSCALER_ANNOTATIONS: [&str; 2] = [
    "karpenter.sh/do-not-disrupt",
    "cluster-autoscaler.kubernetes.io/safe-to-evict",
];

/// The settings with which brokers are started.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Startup {
    /// The settings from the specification.
    pub specified: Specified,
    /// The settings that the operator has chosen.
    pub chosen: Chosen,
    /// The settings that `spec.pools` have in place of those in `specified`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pools: BTreeMap<String, PoolSettings>,
    /// The only pool that it describes, in the pods and templates of `spec.pools`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
}

/// The settings in which the pods of pools differ.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PoolSettings {
    resources: Resources,
    pod: PodSettings,
}

impl PoolSettings {
    fn of(pool: &Pool) -> Self {
        Self {
            resources: pool.resources.clone(),
            pod: pool.pod.clone(),
        }
    }

    /// Without the parts that change in running pods.
    fn static_part(&self) -> Self {
        let mut part = self.clone();
        let annotations = &mut part.pod.additions.metadata.annotations;
        annotations.retain(|key, _| !AUTOSCALER_ANNOTATIONS.contains(&key.as_str()));
        part
    }
}

/// The broker config that `spec.durableAcks` sets.
pub(super) fn durability(spec: &KafkaClusterSpec) -> Option<(&'static str, Scalar)> {
    Some(if spec.durable_acks? {
        ("log.flush.interval.messages", Scalar::Number(1))
    } else {
        ("log.write.caching", Scalar::Text("true".to_owned()))
    })
}

/// The fields of the specification that brokers read at their start.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Specified {
    image: Option<String>,
    resources: Resources,
    pod: PodSettings,
    config: BTreeMap<String, Scalar>,
    topic_defaults: TopicNumbers,
    #[serde(default)]
    restart_at: Option<String>,
    #[serde(default)]
    network: Network,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bucket: Option<Bucket>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    relay_bucket: Option<Bucket>,
    /// The fingerprint of the certificates in the Secret of `bucket.authority`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bucket_authorities: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restore: Option<Restore>,
}

/// Values that the operator chooses if the specification has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Chosen {
    /// The image that the brokers ran last; in a new cluster, the image of the operator.
    pub image: String,
    /// Three replicas, or as many as there were brokers.
    pub replication_factor: i32,
    /// Dynamic keys that were in `spec.config` and are not any more.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed_keys: BTreeSet<String>,
    /// How often such a key was specified again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned_keys: Option<u32>,
    /// Whether the default of `min.insync.replicas` was specified earlier, or has changed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_min_in_sync: bool,
    /// The image with which the first operator created this cluster, if it did. It is part of the
    /// revision, so dropping it would restart the brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standalone_image: Option<String>,
    /// The ids of the pods, if their namespace assigns them. A change restarts no broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ids: Option<Ids>,
    /// The number of brokers that a restore waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_brokers: Option<usize>,
    /// The number of changes that needed a restart, if there were any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u32>,
    /// When the first CA of the bucket expires. Only a cluster with maintenance windows notes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket_authorities_expiry: Option<Timestamp>,
}

/// The user of a pod's processes, and the group of its volumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ids {
    /// `runAsUser`.
    pub user: u32,
    /// `runAsGroup` and `fsGroup`.
    pub group: u32,
}

impl Startup {
    /// The settings for the current specification.
    pub fn wanted(spec: &KafkaClusterSpec, operator_image: &str) -> Self {
        let mut config = spec.config.clone();
        config.retain(|key, _| !topic_numbers::is_key(key));
        config.extend(field_keys::settings(spec));
        config.extend(relay::selector(spec));
        config.extend(durability(spec).map(|(key, value)| (key.to_owned(), value)));
        let pools = Pools::of(spec);
        let brokers = pools.brokers();
        let others = pools.all().filter(|it| it.name != MAIN);
        Self {
            pools: others
                .map(|it| (it.name.clone(), PoolSettings::of(it)))
                .collect(),
            pool: None,
            specified: Specified {
                image: spec.image.clone(),
                resources: spec.resources.clone().unwrap_or_default(),
                pod: spec.pod.clone().unwrap_or_default(),
                config,
                topic_defaults: TopicNumbers::of(spec),
                restart_at: spec.restart_at.clone(),
                network: Network::new(spec, TlsStage::Required),
                bucket: spec.bucket.clone(),
                relay_bucket: spec.relay_bucket.clone(),
                bucket_authorities: None,
                restore: spec.restore.clone(),
            },
            chosen: Chosen {
                image: operator_image.to_owned(),
                replication_factor: brokers.clamp(1, 3) as i32,
                removed_keys: BTreeSet::new(),
                returned_keys: None,
                keeps_min_in_sync: false,
                standalone_image: None,
                ids: None,
                revision: None,
                bucket_authorities_expiry: None,
                restore_brokers: spec.restore.as_ref().map(|_| brokers),
            },
        }
    }

    /// The settings for the pods of one pool. They say nothing of the other pools.
    #[must_use]
    pub fn of_pool(&self, name: &str) -> Self {
        let pool = (name != MAIN).then(|| name.to_owned());
        let settings = self
            .pools
            .get(name)
            .cloned()
            .unwrap_or_else(|| self.main_settings());
        Self {
            specified: self.specified.clone(),
            chosen: self.chosen.clone(),
            pools: pool.clone().map(|it| (it, settings)).into_iter().collect(),
            pool,
        }
    }

    /// The settings of the whole cluster, in which `other` supplies the missing pools.
    #[must_use]
    pub fn with_pools_of(self, other: &Self) -> Self {
        let pools = other.pools.clone().into_iter().chain(self.pools).collect();
        Self {
            pools,
            pool: None,
            ..self
        }
    }

    /// Whether the image is that of the first operator, which this one cannot run.
    pub fn is_standalone(&self) -> bool {
        self.chosen.standalone_image.as_deref() == Some(self.image())
    }

    /// Returns `earlier`, unless the specification has changed since. `proven_image` is the image
    /// that brokers last served with.
    #[must_use]
    pub fn after(&self, earlier: Self, proven_image: &str) -> Self {
        if self.specified == earlier.specified && !self.has_other_pods_than(&earlier) {
            return Self {
                pools: self.pools.clone(),
                ..earlier
            };
        }
        let mut chosen = earlier.chosen.clone();
        proven_image.clone_into(&mut chosen.image);
        if self
            .config()
            .keys()
            .any(|it| chosen.removed_keys.contains(it))
        {
            chosen.returned_keys = Some(chosen.returned_keys.unwrap_or(0).wrapping_add(1));
        }
        chosen.removed_keys.extend(earlier.config().keys().cloned());
        chosen.removed_keys.retain(|key| {
            let may_be_stored = is_dynamic(key) || listener_keys::split(key).is_some();
            may_be_stored && !self.config().contains_key(key)
        });
        let mut next = Self {
            chosen,
            ..self.clone()
        };
        next.chosen.keeps_min_in_sync = earlier.manages_min_in_sync()
            || next.min_in_sync_replicas() != earlier.min_in_sync_replicas();
        if next.needs_restart_of(&earlier) {
            next.chosen.revision = Some(earlier.chosen.revision.unwrap_or(0).wrapping_add(1));
        }
        next
    }

    /// The config file that a pod with these settings reads.
    pub fn file_name(&self, pod: &str) -> String {
        match self.chosen.revision {
            Some(revision) => format!("{pod}.properties.{revision}"),
            None => format!("{pod}.properties"),
        }
    }

    /// Whether the operator sets `min.insync.replicas` as a dynamic default. It never stops again,
    /// because the last dynamic value would hide the value in the brokers' files.
    pub fn manages_min_in_sync(&self) -> bool {
        self.chosen.keeps_min_in_sync || self.specifies_min_in_sync()
    }

    /// Whether the specification names the default number of replicas.
    pub(crate) const fn specifies_replication_factor(&self) -> bool {
        self.specified.topic_defaults.replication_factor.is_some()
    }

    /// Whether the specification names the default of `min.insync.replicas`.
    pub(crate) const fn specifies_min_in_sync(&self) -> bool {
        self.specified.topic_defaults.min_in_sync_replicas.is_some()
    }

    /// Whether a broker that was started with `running` must restart. It need not if the
    /// specification now names a value that was the default before. The settings of a restore do
    /// not count, because they mean nothing to a broker that serves.
    pub fn needs_restart_of(&self, running: &Self) -> bool {
        let numbers = |it: &Self| (it.partitions(), it.replication_factor());
        let restart_at = &self.specified.restart_at;
        self.image() != running.image()
            || self.has_other_pods_than(running)
            || self.bucket() != running.bucket()
            || self.relay_bucket() != running.relay_bucket()
            || self.specified.bucket_authorities != running.specified.bucket_authorities
            || self.network().needs_restart_of(running.network())
            || self.static_config().ne(running.static_config())
            || numbers(self) != numbers(running)
            || restart_at.is_some() && *restart_at != running.specified.restart_at
    }

    /// Compares only the pools that both describe, so a pool comes and goes without a restart.
    fn has_other_pods_than(&self, other: &Self) -> bool {
        let main = |it: &Self| it.pool.is_none().then(|| it.main_settings());
        let own = main(self);
        let others = main(other);
        let pools = self.pools.iter();
        let shared = pools.filter_map(|(name, it)| Some((it, other.pools.get(name)?)));
        let mut shared = shared.chain(own.as_ref().zip(others.as_ref()));
        shared.any(|(one, other)| one.static_part() != other.static_part())
    }

    fn main_settings(&self) -> PoolSettings {
        PoolSettings {
            resources: self.specified.resources.clone(),
            pod: self.specified.pod.clone(),
        }
    }

    fn own_pool(&self) -> Option<&PoolSettings> {
        self.pools.get(self.pool.as_ref()?)
    }

    fn static_config(&self) -> impl Iterator<Item = (&String, &Scalar)> {
        let config = self.config().iter();
        config
            .filter(|(key, _)| !is_dynamic(key) && !listener_keys::is_dynamic(key, self.network()))
    }

    /// The image that brokers run.
    pub fn image(&self) -> &str {
        self.specified
            .image
            .as_deref()
            .unwrap_or(&self.chosen.image)
    }

    /// Whether the specification names the image.
    pub(crate) const fn specifies_image(&self) -> bool {
        self.specified.image.is_some()
    }

    /// Listeners and their protection.
    pub fn network(&self) -> &Network {
        &self.specified.network
    }

    /// Replaces the specified listeners with the next ones that the running cluster can accept.
    pub fn set_network(&mut self, network: Network) {
        self.specified.network = network;
    }

    /// The bucket for the backup and for old segments.
    pub fn bucket(&self) -> Option<&Bucket> {
        self.specified.bucket.as_ref()
    }

    /// The bucket of the relay, if it has one of its own.
    pub fn relay_bucket(&self) -> Option<&Bucket> {
        self.specified.relay_bucket.as_ref()
    }

    /// Either bucket, for the endpoint, the CAs and the credentials that both share.
    pub fn store(&self) -> Option<&Bucket> {
        self.bucket().or_else(|| self.relay_bucket())
    }

    /// Notes the fingerprint of the bucket's CAs, so that new ones restart the brokers.
    pub fn set_bucket_authorities(&mut self, fingerprint: Option<String>) {
        self.specified.bucket_authorities = fingerprint;
    }

    /// Takes over the CAs that come from Secrets.
    pub fn keep_authorities_of(&mut self, running: &Self) {
        let own = &mut self.specified;
        let other = &running.specified;
        own.bucket_authorities.clone_from(&other.bucket_authorities);
        own.network
            .provider_authorities
            .clone_from(&other.network.provider_authorities);
        self.chosen.bucket_authorities_expiry = running.chosen.bucket_authorities_expiry;
    }

    /// The restore that the brokers of an empty cluster carry out.
    pub fn restore(&self) -> Option<RestoreSettings<'_>> {
        Some(RestoreSettings {
            source: self.specified.restore.as_ref()?,
            brokers: self.chosen.restore_brokers?,
        })
    }

    /// CPU and memory.
    pub fn resources(&self) -> &Resources {
        self.own_pool()
            .map_or(&self.specified.resources, |it| &it.resources)
    }

    /// Where the pods may run, and what else they have.
    pub fn pod(&self) -> &PodSettings {
        self.own_pool().map_or(&self.specified.pod, |it| &it.pod)
    }

    /// Settings of the brokers, by Kafka's names.
    pub fn config(&self) -> &BTreeMap<String, Scalar> {
        &self.specified.config
    }

    /// The default number of partitions.
    pub fn partitions(&self) -> i32 {
        self.specified.topic_defaults.partitions
    }

    /// The default number of replicas.
    pub fn replication_factor(&self) -> i32 {
        let specified = self.specified.topic_defaults.replication_factor;
        specified.unwrap_or(self.chosen.replication_factor)
    }

    /// The default of `min.insync.replicas`.
    pub fn min_in_sync_replicas(&self) -> i32 {
        let specified = self.specified.topic_defaults.min_in_sync_replicas;
        specified.unwrap_or_else(|| (self.replication_factor() - 1).max(1))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn startup(spec: serde_json::Value, image: &str) -> Startup {
        let spec: KafkaClusterSpec = serde_json::from_value(spec).unwrap();
        Startup::wanted(&spec, image)
    }

    #[test]
    fn defaults_follow_the_number_of_brokers() {
        for (replicas, replication_factor, min_in_sync) in [(1, 1, 1), (2, 2, 1), (5, 3, 2)] {
            let spec = json!({ "replicas": replicas, "storage": { "size": "1Gi" } });
            let startup = startup(spec, "odradek:1");
            assert_eq!(startup.replication_factor(), replication_factor);
            assert_eq!(startup.min_in_sync_replicas(), min_in_sync);
        }
    }

    #[test]
    fn a_newer_operator_and_more_brokers_change_neither_image_nor_defaults() {
        let old = startup(
            json!({ "storage": { "size": "1Gi" }, "replicas": 1 }),
            "odradek:1",
        );
        let grown = json!({ "storage": { "size": "1Gi" }, "replicas": 3 });
        assert_eq!(
            startup(grown, "odradek:2").after(old.clone(), "odradek:1"),
            old
        );
        let changed = json!({
            "storage": { "size": "1Gi" },
            "config": { "num.io.threads": 2 },
        });
        let new = startup(changed, "odradek:2").after(old.clone(), "odradek:1");
        assert!(new.needs_restart_of(&old));
        assert_eq!((new.image(), new.replication_factor()), ("odradek:1", 1));
    }

    #[test]
    fn only_what_brokers_would_notice_needs_a_restart() {
        let with = |field: &str, value: serde_json::Value| {
            let mut spec = json!({ "storage": { "size": "1Gi" } });
            spec[field] = value;
            startup(spec, "odradek:1")
        };
        let old = with("config", json!({}));
        for (field, value, expected) in [
            ("image", json!("odradek:1"), false),
            ("image", json!("odradek:2"), true),
            ("topicDefaults", json!({ "replicationFactor": 3 }), false),
            ("topicDefaults", json!({ "partitions": 2 }), true),
            ("resources", json!({ "limits": { "cpu": 1 } }), true),
            ("pod", json!({ "nodeSelector": { "disk": "fast" } }), true),
            ("restartAt", json!("2026-01-01T00:00:00Z"), true),
            ("console", json!({ "enabled": false }), false),
            ("console", json!({ "enabled": true }), true),
            (
                "bucket",
                json!({ "url": "gs://a", "credentials": {} }),
                true,
            ),
            ("restore", json!({ "clusterId": "old" }), false),
        ] {
            let new = with(field, value.clone()).after(old.clone(), "odradek:1");
            assert_eq!(new.needs_restart_of(&old), expected, "{field}: {value}");
        }
        let restarted = with("restartAt", json!("2026-01-01T00:00:00Z"));
        let removed = startup(json!({ "storage": { "size": "1Gi" } }), "odradek:2");
        let removed = removed.after(restarted.clone(), "odradek:1");
        assert!(!removed.needs_restart_of(&restarted));
    }

    #[test]
    fn a_restore_without_newer_fields_keeps_its_released_annotation() {
        let restore = json!({ "clusterId": "old", "rehearsal": false });
        let spec = json!({ "storage": { "size": "1Gi" }, "restore": restore });
        assert_eq!(
            json!(startup(spec, "odradek:1"))["specified"]["restore"],
            restore
        );
    }

    #[test]
    fn quotes_are_no_change() {
        let with = |threads: serde_json::Value| {
            let spec = json!({
                "storage": { "size": "1Gi" },
                "config": { "num.io.threads": threads },
                "resources": { "requests": { "cpu": threads } },
            });
            startup(spec, "odradek:1")
        };
        let unquoted = with(json!(8));
        assert!(!with(json!("8")).needs_restart_of(&unquoted));
        assert!(with(json!("9")).needs_restart_of(&unquoted));
    }

    #[test]
    fn what_is_remembered_is_read_back() {
        let spec = json!({
            "storage": { "size": "1Gi" },
            "config": { "a": 1, "b": "c" },
            "pod": { "affinity": { "nodeAffinity": {} }, "tolerations": [{ "operator": "Exists" }] },
        });
        let startup = startup(spec, "odradek:1");
        let text = serde_json::to_string(&startup).unwrap();
        assert_eq!(serde_json::from_str::<Startup>(&text).unwrap(), startup);
    }
}
