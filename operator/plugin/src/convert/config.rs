//! Maps `spec.kafka.config`.

use odradek_config::table::{Key, Kind, Status};
use serde_json::{Value, json};

use super::{checks, cipher_suites, source::Field};

/// Strimzi ignores the keys with these beginnings, so they must not take effect now.
const IGNORED: [&str; 17] = [
    "advertised.",
    "authorizer.",
    "broker.",
    "controller.",
    "host.name",
    "inter.broker.listener.name",
    "listeners",
    "log.dir",
    "metadata.log.dir",
    "node.id",
    "password.",
    "port",
    "process.roles",
    "sasl.",
    "security.",
    "ssl.",
    "super.user",
];

/// The exceptions from [`IGNORED`] that have an effect here.
const OBEYED: [&str; 3] = [
    "sasl.server.max.receive.size",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
];

/// The key that opens each resource without ACLs.
pub(super) const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The key that lets brokers acknowledge unsynced records. No conversion sets it.
const WRITE_CACHING: &str = "log.write.caching";

/// The remedy for each setting of tiered storage.
pub(super) const TIERED: &str = "tiered storage needs spec.bucket instead of a plugin: convert \
    without it, and add it to the result";

/// The `config` of a cluster with this number of brokers.
pub(super) fn convert(config: &Field<'_>, brokers: usize) -> Value {
    let mut kept = json!({});
    for (key, field) in config.entries() {
        if let Some(value) = entry(key, &field) {
            kept[key] = value;
        }
    }
    cipher_suites::adapt(config, &mut kept);
    if kept[ALLOW_EVERYONE] == true {
        config.get(ALLOW_EVERYONE).note(
            "each resource is open to all clients until its ACLs exist. Before you admit clients \
             or copy records, wait until all KafkaUsers are Ready, and add the ACLs that have no \
             KafkaUser",
        );
    }
    if !config.get(WRITE_CACHING).is_set() {
        config.get(WRITE_CACHING).note(
            "unlike Kafka, the brokers sync each record before they acknowledge it. To trade that \
             for speed, set write.caching=true on a topic",
        );
    }
    for (key, default) in [
        (
            "default.replication.factor",
            "three replicas, or one for each broker if there are fewer",
        ),
        ("min.insync.replicas", "2 from three replicas up"),
    ] {
        if !config.get(key).is_set() {
            config.get(key).note(&format!(
                "the default is {default}. Kafka's 1 can lose records with one disk; set it in \
                 config if you want it"
            ));
        }
    }
    // The operator has other defaults than Kafka.
    for (key, value) in [
        ("auto.create.topics.enable", json!(true)),
        (
            "offsets.topic.replication.factor",
            json!(brokers.clamp(1, 3)),
        ),
    ] {
        if !config.get(key).is_set() {
            config
                .get(key)
                .note(&format!("set to {value}, to keep Kafka's behaviour"));
            kept[key] = value;
        }
    }
    kept
}

fn entry(name: &str, field: &Field<'_>) -> Option<Value> {
    let key = Key::find(name);
    let text = text(field, key.map(|it| it.kind))?;
    if let Some(remedy) = danger(name).filter(|_| key.and_then(|it| it.default) != Some(&text)) {
        field.refuse(remedy);
    } else if IGNORED.iter().any(|it| name.starts_with(it)) && !OBEYED.contains(&name) {
        field.discard("Strimzi reserves this key for its operator");
    } else {
        match key.map(|it| it.status) {
            Some(Status::Effective | Status::Refused(_)) => return Some(typed(text)),
            Some(Status::Accepted(reason)) => field.discard(reason),
            None => match checks::unknown_key(name) {
                Ok(()) => field.discard("brokers have no such key"),
                Err(remedy) => field.refuse(&remedy),
            },
        }
    }
    None
}

/// Why a key is only safe with its default value.
fn danger(key: &str) -> Option<&'static str> {
    Some(match key {
        "principal.builder.class" => {
            "principals would change without this Java class: remove it, and check the ACLs"
        }
        "remote.log.storage.system.enable" => TIERED,
        _ if key.starts_with("config.providers") => "write the values themselves",
        _ if key.starts_with("listener.") => {
            "convert without it, and add it to the result with the listener's new name"
        }
        _ => return None,
    })
}

/// The value of a broker or topic config, as Kafka would get it.
pub(super) fn text(field: &Field<'_>, kind: Option<Kind>) -> Option<String> {
    if kind == Some(Kind::Boolean) {
        field.flag().map(|it| it.to_string())
    } else if field.take().is_array() {
        Some(field.texts().join(","))
    } else {
        field.text().map(|it| it.trim().to_owned())
    }
}

/// Writes booleans and small numbers without quotes. Some tools round large numbers.
pub(super) fn typed(text: String) -> Value {
    match (text.parse::<i32>(), text.parse::<bool>()) {
        (Ok(number), _) if number.to_string() == text => number.into(),
        (_, Ok(flag)) => flag.into(),
        _ => text.into(),
    }
}
