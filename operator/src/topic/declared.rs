//! One KafkaTopic, with the mistakes that it shows by itself. Pure.
//!
//! Invariant: every stored resource can be read. Its name and its configs reach the brokers only if
//! they cannot make a request for many topics fail.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use odradek_client::{
    admin::restores::RestoreSource, cluster::image::Topic, parse_uuid, uuid_text,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::zones;
use crate::{
    brokers::topics::MIN_IN_SYNC,
    crd::{
        admission::cluster_key,
        conditions::{ConditionStatus, STALLED},
        topic::{KafkaTopic, KafkaTopicSpec},
        topic_restore::TopicRestoreStatus,
    },
    kubernetes::stored::Stored,
};

/// Namespace and name of a resource.
pub type Key = (String, String);

/// Kafka's limit. The name of a resource may be longer.
const NAME_BYTES_MAX: usize = 249;
/// No key of Kafka is nearly so long.
const KEY_BYTES_MAX: usize = 255;
/// Enough for 1024 characters of any script.
const VALUE_BYTES_MAX: usize = 4_096;

/// A KafkaTopic.
#[derive(Debug, Clone, PartialEq)]
pub struct Declared {
    /// The resource. If its specification cannot be parsed, it has only the fields that say which
    /// topic it means.
    pub resource: KafkaTopic,
    /// Why the specification cannot be applied.
    pub mistake: Option<String>,
}

impl Declared {
    /// Reads a stored resource. A status that cannot be parsed counts as missing.
    pub fn new(stored: &Stored<KafkaTopic>) -> Self {
        let (spec, mistake) = match KafkaTopicSpec::deserialize(&stored.spec) {
            Ok(spec) => (spec, None),
            Err(error) => (identity(&stored.spec), Some(unreadable(&error))),
        };
        let resource = KafkaTopic {
            metadata: stored.metadata.clone(),
            spec,
            status: Deserialize::deserialize(&stored.status).ok().flatten(),
        };
        let mut declared = Self { resource, mistake };
        declared.mistake = declared.mistake.take().or_else(|| declared.check());
        declared
    }

    /// Namespace and name of the resource.
    pub fn key(&self) -> Key {
        (self.namespace().to_owned(), self.resource.name_any())
    }

    /// The namespace of the resource.
    pub fn namespace(&self) -> &str {
        self.resource.metadata.namespace.as_deref().unwrap_or("")
    }

    /// Namespace and name of the cluster.
    pub fn cluster(&self) -> Key {
        let spec = &self.resource.spec;
        let home = spec.cluster_namespace.as_deref();
        cluster_key(self.namespace(), home, &spec.cluster)
    }

    /// Whether it is deleted with `--cascade=orphan`, which asks to keep what it manages.
    pub fn is_orphaning(&self) -> bool {
        self.resource.finalizers().iter().any(|it| it == "orphan")
    }

    /// The name of the topic.
    pub fn topic(&self) -> &str {
        let name = self.resource.spec.topic_name.as_deref();
        name.or(self.resource.metadata.name.as_deref())
            .unwrap_or("")
    }

    /// The topic id in the status. Others can write the status, so this id proves nothing to
    /// another namespace.
    pub fn topic_id(&self) -> Option<&str> {
        self.resource.status.as_ref()?.topic_id.as_deref()
    }

    /// Whether this resource has created or adopted the topic, as its status says.
    pub fn knows(&self, topic: &Topic) -> bool {
        self.topic_id() == Some(uuid_text(topic.id).as_str())
    }

    /// The configs that the resource asks for.
    pub fn config(&self) -> BTreeMap<String, String> {
        let spec = &self.resource.spec;
        let mut config: BTreeMap<String, String> = spec
            .config
            .iter()
            .map(|(key, value)| (key.clone(), value.to_string().trim().to_owned()))
            .collect();
        if let Some(replicas) = spec.min_in_sync_replicas {
            config.insert(MIN_IN_SYNC.to_owned(), replicas.to_string());
        }
        for (_, key, value) in zones::settings(spec) {
            config.insert(key.to_owned(), value);
        }
        config
    }

    /// Whether the status says that the present specification waits for a person.
    pub(super) fn is_stalled(&self) -> bool {
        let mut conditions = self.resource.status.iter().flat_map(|it| &it.conditions);
        conditions.any(|it| {
            it.type_ == STALLED
                && it.status == ConditionStatus::True
                && it.observed_generation == self.resource.metadata.generation
        })
    }

    /// The topic that `spec.restore` selects, or the mistake in that field.
    pub(super) fn restore_source(&self) -> Result<Option<RestoreSource>, &'static str> {
        let Some(restore) = &self.resource.spec.restore else {
            return Ok(None);
        };
        let id = |text| parse_uuid(text).ok_or("spec.restore.topicId is not the id of a topic");
        let time = restore
            .time
            .as_deref()
            .map(str::parse::<Timestamp>)
            .transpose();
        let time = time.or(Err("write spec.restore.time like 2026-03-01T14:30:00Z"))?;
        let name = restore.topic_name.as_deref();
        Ok(Some(RestoreSource {
            name: name.unwrap_or_else(|| self.topic()).to_owned(),
            id: restore.topic_id.as_deref().map(id).transpose()?,
            time_ms: time.map(Timestamp::as_millisecond),
        }))
    }

    /// `status.restore`, until `spec.restore` is removed.
    pub(super) fn restore_status(&self) -> Option<&TopicRestoreStatus> {
        let status = self.resource.status.as_ref()?.restore.as_ref();
        status.filter(|_| self.resource.spec.restore.is_some() || self.mistake.is_some())
    }

    /// Whether the restore of this resource has ended, as its status says.
    pub(super) fn is_restored(&self) -> bool {
        self.restore_status().is_some_and(|it| it.complete)
    }

    /// The API server's rules see only the field, and not the key in `config`.
    fn check_min_in_sync(&self) -> Option<String> {
        let spec = &self.resource.spec;
        let text = spec.config.get(MIN_IN_SYNC)?.to_string();
        let Ok(least @ 1..) = text.trim().parse::<i32>() else {
            return Some(format!(
                "{MIN_IN_SYNC} in spec.config must be a whole number above 0"
            ));
        };
        let mistake = match (spec.min_in_sync_replicas, spec.replication_factor) {
            (Some(other), _) if other != least => {
                format!("spec.minInSyncReplicas is {other}: remove one of them")
            }
            (_, Some(factor)) if factor < least => {
                format!("spec.replicationFactor is only {factor}: change one of them")
            }
            _ => return None,
        };
        Some(format!(
            "spec.config sets {MIN_IN_SYNC} to {least}, but {mistake}"
        ))
    }

    fn check(&self) -> Option<String> {
        if let Err(mistake) = self.restore_source() {
            return Some(mistake.to_owned());
        }
        if NAME_BYTES_MAX < self.topic().len() {
            return Some(format!(
                "the name of a topic has at most {NAME_BYTES_MAX} characters: create a KafkaTopic \
                 with a shorter name, or with spec.topicName"
            ));
        }
        if let Some(mistake) = self.check_min_in_sync() {
            return Some(mistake);
        }
        if let Some(mistake) = zones::contradiction(&self.resource.spec) {
            return Some(mistake);
        }
        let is_long = |(key, value): &(String, String)| {
            KEY_BYTES_MAX < key.len() || VALUE_BYTES_MAX < value.len()
        };
        let (key, _) = self.config().into_iter().find(is_long)?;
        Some(format!(
            "the entry {key:.64} of spec.config is too long: a key has at most {KEY_BYTES_MAX} \
             bytes, and a value at most {VALUE_BYTES_MAX}"
        ))
    }
}

/// The fields of a specification that say which topic it means. In doubt the topic is retained.
fn identity(spec: &Value) -> KafkaTopicSpec {
    let deletes = spec["deletionPolicy"] == "Delete";
    let fields = json!({
        "cluster": spec["cluster"].as_str().unwrap_or_default(),
        "clusterNamespace": spec["clusterNamespace"].as_str(),
        "topicName": spec["topicName"].as_str(),
        "deletionPolicy": if deletes { "Delete" } else { "Retain" },
    });
    serde_json::from_value(fields).expect("all other fields are optional")
}

fn unreadable(error: &serde_json::Error) -> String {
    let error = error.to_string();
    format!("the specification cannot be read: {error:.256}. Correct that value")
}

/// Kafka takes `.` and `_` for the same character when it checks that a name is free.
pub(super) fn collision_key(name: &str) -> String {
    name.replace('.', "_")
}
