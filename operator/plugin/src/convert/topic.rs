//! Maps a KafkaTopic.

use std::collections::BTreeMap;

use odradek_config::topic::{self, IS_TIERED, TopicKey};
use serde_json::{Value, json};

use super::{
    checks, config,
    metadata::Target,
    source::{Field, Source, put},
};

/// The beginnings of the internal topics for which older versions of Strimzi create resources.
const INTERNAL: [&str; 4] = [
    "__consumer_offsets",
    "__transaction_state",
    "__strimzi",
    "strimzi.cruisecontrol.",
];

pub(super) fn is_internal(source: &Source) -> bool {
    let name = source.root().at("spec.topicName").text();
    let topic = name.as_deref().unwrap_or_else(|| source.name());
    INTERNAL.iter().any(|it| topic.starts_with(it))
}

/// `None` for an internal topic. `owners` has the resource of each topic so far.
pub(super) fn convert(
    source: &Source,
    target: Target<'_>,
    owners: &mut BTreeMap<String, String>,
) -> Option<Value> {
    let root = source.root();
    let mut spec = json!({ "cluster": target.name });
    let from = root.get("spec");
    let name = root.at("spec.topicName").text();
    let topic = name.as_deref().unwrap_or_else(|| source.name());
    if is_internal(source) {
        root.discard("an internal topic of Kafka or Strimzi");
        return None;
    }
    // The older resource wins, and the new ones all have the same age.
    if let Some(other) = owners.insert(topic.to_owned(), source.name().to_owned()) {
        root.refuse(&format!(
            "KafkaTopic/{other} has the same topic: keep the one that is Ready"
        ));
    }
    if topic.starts_with("__") {
        from.get("topicName")
            .refuse("a KafkaTopic cannot begin with __: create it with kafka-topics.sh");
    }
    put(&mut spec, "topicName", name);
    put(&mut spec, "partitions", from.get("partitions").count());
    put(&mut spec, "replicationFactor", from.get("replicas").count());
    for (key, field) in from.get("config").entries() {
        if let Some(value) = entry(key, &field) {
            spec["config"][key] = value;
        }
    }
    let managed = root.at("metadata.annotations").get("strimzi.io/managed");
    if managed.flag() == Some(false) {
        managed.note("the topic outlives its resource, but the operator applies its spec");
        spec["deletionPolicy"] = "Retain".into();
    }
    let resource = target.resource(source, "KafkaTopic", source.name(), spec);
    if let Err(mistake) = checks::topic(&resource) {
        root.refuse(&mistake);
    }
    Some(resource)
}

fn entry(name: &str, field: &Field<'_>) -> Option<Value> {
    let key = TopicKey::find(name);
    let text = config::text(field, key.map(TopicKey::kind))?;
    if name.ends_with(".replication.throttled.replicas") {
        field.discard("it names the replicas of the old cluster");
    } else if ["message.format.version", "message.downconversion.enable"].contains(&name) {
        field.discard(odradek_config::table::accepted::REMOVED);
    } else if name == IS_TIERED && text == "true" {
        field.refuse(config::TIERED);
    } else if let Some(reason) = key.and_then(TopicKey::why_ignored) {
        field.discard(reason);
    } else {
        match topic::check(name, &text) {
            Ok(text) => return Some(config::typed(text)),
            Err(error) => field.refuse(&error.to_string()),
        }
    }
    None
}
