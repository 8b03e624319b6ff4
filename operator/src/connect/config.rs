//! The properties files of the workers. Pure.

use std::collections::BTreeMap;

use k8s_openapi::jiff::SignedDuration;

use super::{
    error::Hindrance,
    identity::{KEYSTORE, STORE_PASSWORD, TRUSTSTORE},
    names::{CONFIG_FOLDER, PLUGINS_FOLDER, REST_PORT, SECRETS_FOLDER, group_id, internal_topics},
};
use crate::{crd::connect::KafkaConnect, credentials::client_properties::property};

/// The config provider that reads the copies of Secrets.
pub(crate) const SECRETS_PROVIDER: &str = "odradek-secrets";
/// The environment variable with the host name of a worker.
pub(super) const HOST_VARIABLE: &str = "ODRADEK_WORKER_HOST";

const REBALANCE_DELAY: &str = "scheduled.rebalance.max.delay.ms";
const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";

/// The configs that `spec.config` may replace.
const DEFAULTS: [(&str, &str); 8] = [
    ("key.converter", JSON),
    ("value.converter", JSON),
    ("exactly.once.source.support", "enabled"),
    ("consumer.isolation.level", "read_committed"),
    // The tasks of a restarted worker wait this long for it, even if it returns earlier.
    (REBALANCE_DELAY, "30000"),
    ("config.storage.replication.factor", "-1"),
    ("offset.storage.replication.factor", "-1"),
    ("status.storage.replication.factor", "-1"),
];

/// A worker has clients of its own, and these for its tasks.
const CLIENTS: [&str; 4] = ["", "producer.", "consumer.", "admin."];
/// The beginnings of the configs with which a client reaches Kafka.
const CONNECTION: [&str; 4] = ["bootstrap.servers", "security.", "sasl.", "ssl."];

/// Kafka and Debezium log their configs, with the values of Secrets in keys that are no passwords.
/// The operator's probe for the files of Secrets would be logged as an error.
pub(super) const LOGGING: &str = "\
appender.out.type=Console
appender.out.name=out
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=%d{ISO8601} %p %X{connector.context}%m (%c)%n
appender.out.filter.configs.type=RegexFilter
appender.out.filter.configs.regex=(?s)([A-Za-z0-9]* values: \\\\R|\
Starting [A-Za-z0-9]* with configuration:|Uncaught .* /connector-plugins/Probe/).*
appender.out.filter.configs.onMatch=DENY
appender.out.filter.configs.onMismatch=NEUTRAL
rootLogger.level=INFO
rootLogger.appenderRef.out.ref=out
logger.requests.name=org.apache.kafka.connect.runtime.rest.RestServer
logger.requests.level=WARN
";

/// Why `spec.config` may not have this key, if it is so.
pub fn why_reserved(key: &str) -> Option<&'static str> {
    let is_connection = |client: &&str| {
        let rest = key.strip_prefix(client);
        rest.is_some_and(|rest| CONNECTION.iter().any(|it| rest.starts_with(it)))
    };
    let is_legal = |it: char| it.is_ascii_alphanumeric() || ".-_".contains(it);
    let rest_api = ["listeners", "admin.listeners", "rest.advertised."];
    if key.is_empty() || !key.chars().all(is_legal) {
        Some("a key has only letters, digits and . - _")
    } else if CLIENTS.iter().any(is_connection) {
        Some("it follows from spec.cluster or spec.externalKafka")
    } else if key == "group.id" || key.ends_with(".storage.topic") {
        Some("it follows from spec.groupId and spec.offsetsTopic")
    } else if key == "consumer.group.id" || key == "producer.transactional.id" {
        Some("all connectors would share it")
    } else if key == "connector.client.config.override.policy" {
        Some("each sink gets its consumer group through an override")
    } else if rest_api.iter().any(|it| key.starts_with(it)) {
        Some("the operator sets up the REST API")
    } else if key.contains("config.providers") {
        Some("connectors could read the workers' credentials with it: use spec.secrets")
    } else {
        None
    }
}

/// Refuses a `spec.config` with a mistake.
pub(super) fn check(connect: &KafkaConnect) -> Result<(), Hindrance> {
    for (key, value) in &connect.spec.config {
        let refers = value.to_string().contains("${secrets:");
        let secret = refers.then_some("only the config of a KafkaConnector may refer to a Secret");
        if let Some(reason) = why_reserved(key).or(secret) {
            let message = format!("remove {key:?} from spec.config: {reason}");
            return Err(Hindrance::invalid(message));
        }
    }
    Ok(())
}

/// How long the tasks of a worker that has left stay unassigned.
pub(crate) fn rebalance_delay(connect: &KafkaConnect) -> SignedDuration {
    let millis = specified(connect).remove(REBALANCE_DELAY);
    let millis = millis.and_then(|it| it.trim().parse::<i32>().ok());
    SignedDuration::from_millis(millis.unwrap_or_default().into())
}

fn specified(connect: &KafkaConnect) -> BTreeMap<String, String> {
    let defaults = DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let own = connect.spec.config.iter();
    let own = own.map(|(key, value)| (key.clone(), value.to_string()));
    defaults.into_iter().chain(own).collect()
}

/// The file of all workers. `client` is a properties file for Kafka's clients.
pub(super) fn properties(connect: &KafkaConnect, client: &str) -> Result<String, Hindrance> {
    let mut all = specified(connect);
    let plugins = all.remove("plugin.path").map_or_default(|it| it + ",") + PLUGINS_FOLDER;
    let mut set = |key: &str, value: &str| all.insert(key.to_owned(), value.to_owned());
    set("plugin.path", &plugins);
    set("group.id", &group_id(connect));
    for topic in internal_topics(connect) {
        set(&format!("{}.storage.topic", topic.role), &topic.name);
    }

    let entries = odradek_text::properties::parse(client).map_err(|error| {
        let message = format!("line {} of the client properties is malformed", error.line);
        Hindrance::permanent("NoCredentials", message)
    })?;
    for entry in entries {
        if CONNECTION.iter().any(|it| entry.key.starts_with(it)) {
            for client in CLIENTS {
                set(&format!("{client}{}", entry.key), &entry.value);
            }
        }
    }

    set(
        "config.providers",
        &format!("odradek-env,{SECRETS_PROVIDER}"),
    );
    for (name, class, limit, allowed) in [
        ("odradek-env", "EnvVar", "allowlist.pattern", HOST_VARIABLE),
        (SECRETS_PROVIDER, "File", "allowed.paths", SECRETS_FOLDER),
    ] {
        let class = format!("org.apache.kafka.common.config.provider.{class}ConfigProvider");
        set(&format!("config.providers.{name}.class"), &class);
        set(&format!("config.providers.{name}.param.{limit}"), allowed);
    }

    let host = format!("${{odradek-env:{HOST_VARIABLE}}}");
    set("listeners", &format!("https://:{REST_PORT}"));
    set("rest.advertised.listener", "https");
    set("rest.advertised.host.name", &host);
    set("listeners.https.ssl.client.auth", "required");
    for (store, file) in [("keystore", KEYSTORE), ("truststore", TRUSTSTORE)] {
        let key = |end| format!("listeners.https.ssl.{store}.{end}");
        set(&key("type"), "PKCS12");
        set(&key("location"), &format!("{CONFIG_FOLDER}/{file}"));
        set(&key("password"), STORE_PASSWORD);
    }
    Ok(all.iter().map(|(key, it)| property(key, it)).collect())
}
