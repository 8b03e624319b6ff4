//! The config that a KafkaConnector asks for, and the mistakes that it shows by itself. Pure.

use std::collections::BTreeMap;

use crate::{
    connect::{
        error::Hindrance,
        names::{ConnectNames, PRIVATE, group_id},
    },
    crd::{connect::KafkaConnect, connector::KafkaConnectorSpec},
};

/// The config with the namespace and the name of the KafkaConnect whose operator has written it.
pub(super) const OWNER: &str = "odradek.owner";
/// The config with the consumer group of a sink.
pub const GROUP: &str = "consumer.override.group.id";

/// The usual names of other config providers, and a typo of ours. The workers would pass a
/// reference to them on as a literal text.
const FOREIGN_PROVIDERS: &str = "configmap configmaps dir directory env file k8s secret strimzidir \
    strimzienv strimzifile strimzisecrets vault";

pub(super) type Config = BTreeMap<String, String>;

/// A piece of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece<'a> {
    /// It stands for itself.
    Text(&'a str),
    /// `${secrets:NAME:KEY}`.
    Secret {
        /// The name of the Secret.
        name: &'a str,
        /// The key of its entry.
        key: &'a str,
    },
}

/// Splits a value at its references. They may name their own `namespace`, as Strimzi's do.
pub fn pieces<'a>(value: &'a str, namespace: &str) -> Result<Vec<Piece<'a>>, String> {
    let is_used = |provider: &&str| value.contains(&format!("${{{provider}:"));
    if let Some(provider) = FOREIGN_PROVIDERS.split(' ').find(is_used) {
        return Err(format!(
            "the workers have no config provider {provider}: write ${{secrets:NAME:KEY}}"
        ));
    }
    let mut parts = value.split("${secrets:");
    let mut pieces = Vec::from_iter(parts.next().map(Piece::Text));
    for part in parts {
        let malformed = || "write a reference as ${secrets:NAME:KEY}".to_owned();
        let (reference, text) = part.split_once('}').ok_or_else(malformed)?;
        let (path, key) = reference.split_once(':').ok_or_else(malformed)?;
        let (home, name) = path.split_once('/').unwrap_or((namespace, path));
        if home != namespace {
            return Err("a Secret must be in the namespace of the KafkaConnector".to_owned());
        }
        pieces.extend([Piece::Secret { name, key }, Piece::Text(text)]);
    }
    Ok(pieces)
}

/// Refuses a value, with its Secrets filled in, that leads to the workers' own files.
pub(super) fn check_resolved(key: &str, resolved: &str) -> Result<(), Hindrance> {
    if resolved.contains(PRIVATE) || resolved.contains("${odradek-") {
        return Err(mistake(key, "it refers to the workers' own credentials"));
    }
    Ok(())
}

pub(super) fn mistake(key: &str, cause: &str) -> Hindrance {
    Hindrance::invalid(format!("correct {key:?} in spec.config: {cause}"))
}

pub(super) fn owner(connect: &KafkaConnect) -> String {
    let ConnectNames { name, namespace } = ConnectNames::of(connect);
    format!("{namespace}/{name}")
}

/// Whether a config is that of a sink, by the keys that Connect demands of one.
pub fn is_sink<V>(config: &BTreeMap<String, V>) -> bool {
    config.contains_key("topics") || config.contains_key("topics.regex")
}

/// The whole config, with the references as the user has written them.
pub(super) fn wanted(
    connect: &KafkaConnect,
    name: &str,
    spec: &KafkaConnectorSpec,
) -> Result<Config, Hindrance> {
    let own = spec.config.iter();
    let mut config: Config = own.map(|(key, it)| (key.clone(), it.to_string())).collect();
    check_clients(&config)?;
    let tasks = spec.tasks_max.map(|it| it.to_string());
    for (key, value, field) in [
        ("name", Some(name.to_owned()), "metadata.name"),
        ("connector.class", Some(spec.class.clone()), "spec.class"),
        ("tasks.max", tasks, "spec.tasksMax"),
        (OWNER, Some(owner(connect)), "spec.connect"),
    ] {
        if let Some(value) = value
            && *config
                .entry(key.to_owned())
                .or_insert_with(|| value.clone())
                != value
        {
            return Err(mistake(key, &format!("it contradicts {field}")));
        }
    }
    if is_sink(&config) {
        // Kafka's default would be the same for equal names in two KafkaConnects.
        let group = format!("{}-{name}", group_id(connect));
        config.entry(GROUP.to_owned()).or_insert(group);
    }
    Ok(config)
}

/// A task's clients inherit the workers' login, and would show it to any server that they reach.
pub fn check_clients(config: &BTreeMap<String, String>) -> Result<(), Hindrance> {
    if let Some(key) = config.keys().find(|it| it.contains("config.providers")) {
        return Err(mistake(key, "a connector may not add config providers"));
    }
    for client in ["producer", "consumer", "admin"] {
        let [servers, login] =
            ["bootstrap.servers", "sasl.jaas.config"].map(|it| format!("{client}.override.{it}"));
        if config.contains_key(&servers) && !config.contains_key(&login) {
            let cause = format!(
                "other brokers would get the workers' own credentials. Also set {login}, to an \
                 empty text if they need no login"
            );
            return Err(mistake(&servers, &cause));
        }
    }
    Ok(())
}
