//! The variables of Bitnami's image: `KAFKA_CFG_*` for keys, and a few others for users and
//! certificates.
//!
//! That image has a default user with a well-known password. This broker has none.

use std::{collections::BTreeMap, path::Path};

use odradek_security::{mechanism::Mechanism, secret::Secret};
use odradek_text::jaas;

use crate::{
    problem::Problem,
    raw::{Entry, Origin, last},
    secrets::{self, class_of},
    security::jaas_key,
    surroundings::Surroundings,
    table::split_list,
};

pub(super) const PREFIX: &str = "KAFKA_CFG_";
const INITIAL_CONTROLLERS: &str = "KAFKA_INITIAL_CONTROLLERS";
const CERTIFICATE_PASSWORD: &str = "KAFKA_CERTIFICATE_PASSWORD";
const TLS_TYPE: &str = "KAFKA_TLS_TYPE";

/// The variables with the names and with the passwords of users.
const CLIENTS: [&str; 2] = ["KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"];
const BROKER: [&str; 2] = ["KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD"];
const CONTROLLER: [&str; 2] = ["KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD"];

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const DEFAULT_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";

const CERTIFICATE_FOLDERS: [&str; 2] = [
    "/bitnami/kafka/config/certs",
    "/opt/bitnami/kafka/config/certs",
];

/// In `KAFKA_CFG_*`, the usual names of listeners keep their single `_`.
pub(super) fn with_listener_names(key: &str) -> String {
    let key = key.replace("sasl.ssl", "sasl_ssl");
    key.replace("sasl.plaintext", "sasl_plaintext")
}

/// Whether a value comes from a `KAFKA_CFG_*` variable.
pub(super) fn is_origin(origin: &Origin) -> bool {
    matches!(origin, Origin::Variable(name) if name.starts_with(PREFIX))
}

/// Whether a variable of this image is not a key.
pub(super) fn is_own_variable(name: &str) -> bool {
    let others = [
        INITIAL_CONTROLLERS,
        CERTIFICATE_PASSWORD,
        "KAFKA_CLIENT_LISTENER_NAME",
        "KAFKA_CONF_FILE",
        "KAFKA_ENABLE_KRAFT",
        "KAFKA_SKIP_KRAFT_STORAGE_INIT",
    ];
    others.contains(&name)
        || [CLIENTS, BROKER, CONTROLLER].as_flattened().contains(&name)
        || name.starts_with("KAFKA_TLS_")
}

/// The initial controllers as a static quorum. Their directory ids are dropped: an empty volume
/// that got the id of a lost one could vote twice in one election.
pub(super) fn voters(surroundings: &Surroundings) -> Option<Entry> {
    let listed = surroundings.variable(INITIAL_CONTROLLERS)?.split(',');
    let voters = listed.map(|it| it.rsplit_once(':').map_or(it, |(voter, _)| voter).trim());
    let voters = voters.collect::<Vec<_>>().join(",");
    let key = "controller.quorum.voters";
    Some(Entry::of_variable(INITIAL_CONTROLLERS, key, &voters))
}

/// The TLS and SASL keys for the listeners in `known`.
pub(super) fn security(
    surroundings: &Surroundings,
    known: &[Entry],
    problems: &mut Vec<Problem>,
) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut uses_tls = false;
    if protocols(known)
        .iter()
        .any(|(_, it)| it.starts_with("SASL_"))
    {
        problems.extend(unequal_lists(surroundings));
    }
    for (listener, protocol) in protocols(known) {
        if protocol.starts_with("SASL_") {
            entries.extend(logins(surroundings, known, &listener));
        }
        uses_tls |= protocol.ends_with("SSL");
        let variable = format!("KAFKA_TLS_{listener}_CLIENT_AUTH");
        if let Some(value) = surroundings.variable(&variable) {
            let key = of_listener(&listener, "ssl.client.auth");
            entries.push(Entry::of_variable(&variable, &key, value));
        }
    }
    if uses_tls {
        entries.extend(certificates(surroundings, known, problems));
    }
    entries
}

/// The users for `--add-scram`.
pub(super) fn scram_users(surroundings: &Surroundings, known: &[Entry]) -> Vec<Secret> {
    let is_enabled = |mechanism: Mechanism| {
        let mut values = known.iter().filter(|it| it.key.contains("sasl."));
        values.any(|it| it.key.contains("mechanism") && it.value.contains(mechanism.name()))
    };
    let mut found = Vec::new();
    for mechanism in Mechanism::ALL {
        if matches!(mechanism, Mechanism::Scram(_)) && is_enabled(mechanism) {
            // A SCRAM user can log in on every listener, so brokers get one only if they need it.
            let mut all: BTreeMap<_, _> = users(surroundings, CLIENTS).into_iter().collect();
            for (names, key) in [
                (BROKER, "sasl.mechanism.inter.broker.protocol"),
                (CONTROLLER, "sasl.mechanism.controller.protocol"),
            ] {
                if last(known, key).is_some_and(|it| it.value == mechanism.name()) {
                    all.extend(users(surroundings, names));
                }
            }
            for (name, password) in all {
                found.push(format!("{mechanism}=[name={name},password={password}]").into());
            }
        }
    }
    found
}

/// The name and the protocol of each listener that this node opens or connects to, in capitals.
fn protocols(known: &[Entry]) -> Vec<(String, String)> {
    let list = |key: &str| split_list(last(known, key).map_or("", |it| &it.value));
    let names = list("listeners").filter_map(|text| Some(text.split_once("://")?.0));
    let names = names.chain(list("controller.listener.names"));
    let with_protocol = names.map(|name| {
        let mut map = list("listener.security.protocol.map").filter_map(|it| it.split_once(':'));
        let mapped = map.find(|(other, _)| other.trim().eq_ignore_ascii_case(name));
        let protocol = mapped.map_or(name, |(_, protocol)| protocol.trim());
        (name.to_ascii_uppercase(), protocol.to_ascii_uppercase())
    });
    with_protocol.collect()
}

fn users<'a>(surroundings: &'a Surroundings, variables: [&str; 2]) -> Vec<(&'a str, &'a str)> {
    let [names, passwords] = names_and_passwords(surroundings, variables);
    names.into_iter().zip(passwords).collect()
}

fn names_and_passwords<'a>(
    surroundings: &'a Surroundings,
    variables: [&str; 2],
) -> [Vec<&'a str>; 2] {
    // Only the variables for clients are lists.
    let is_list = variables == CLIENTS;
    variables.map(|variable| {
        let text = surroundings.variable(variable).unwrap_or_default();
        let parts = text.split(move |c: char| is_list && matches!(c, ',' | ';' | ' '));
        parts.filter(|part| !part.is_empty()).collect()
    })
}

/// A password with a blank would become several short passwords.
fn unequal_lists(surroundings: &Surroundings) -> Option<Problem> {
    let [users, passwords] = names_and_passwords(surroundings, CLIENTS).map(|it| it.len());
    (users != passwords).then(|| Problem {
        place: CLIENTS[1].to_owned(),
        what: format!("there are {passwords} passwords for {users} users"),
        remedy: "give each user one password without commas, semicolons or blanks".to_owned(),
    })
}

fn of_listener(listener: &str, key: &str) -> String {
    format!("listener.name.{}.{key}", listener.to_lowercase())
}

/// The users that a listener accepts, and this node's own login on it.
fn logins(surroundings: &Surroundings, known: &[Entry], listener: &str) -> Vec<Entry> {
    let value = |key: &str| last(known, key).map(|it| it.value.as_str());
    let mut controllers = split_list(value("controller.listener.names").unwrap_or("CONTROLLER"));
    let of_brokers = value("inter.broker.listener.name");
    let of_brokers = of_brokers.or_else(|| value("security.inter.broker.protocol"));
    let mut entries = vec![Entry::of_variable(
        CLIENTS[0],
        MECHANISMS,
        DEFAULT_MECHANISMS,
    )];
    let (own, mut accepted) = if controllers.any(|it| it.eq_ignore_ascii_case(listener)) {
        let key = of_listener(listener, MECHANISMS);
        let mechanism = value("sasl.mechanism.controller.protocol");
        entries.extend(mechanism.map(|it| Entry::of_variable(CONTROLLER[0], &key, it)));
        (users(surroundings, CONTROLLER), Vec::new())
    } else if listener.eq_ignore_ascii_case(of_brokers.unwrap_or("INTERNAL")) {
        (users(surroundings, BROKER), users(surroundings, CLIENTS))
    } else {
        (Vec::new(), users(surroundings, CLIENTS))
    };
    accepted.extend(own.iter().copied());
    if accepted.is_empty() {
        return entries;
    }
    for mechanism in Mechanism::ALL {
        let mut config = format!("{} required", class_of(mechanism));
        for (name, password) in &own {
            config += &jaas::option("username", name);
            config += &jaas::option("password", password);
        }
        match mechanism {
            Mechanism::Plain => {
                for (name, password) in &accepted {
                    config += &jaas::option(&format!("user_{name}"), password);
                }
            }
            Mechanism::Scram(_) => {}
            Mechanism::OAuthBearer => continue,
        }
        let key = of_listener(listener, &jaas_key(mechanism));
        entries.push(Entry::of_variable(CLIENTS[0], &key, &(config + ";")));
    }
    entries
}

/// The keys for the files that are mounted into one of the [`CERTIFICATE_FOLDERS`].
fn certificates(
    surroundings: &Surroundings,
    known: &[Entry],
    problems: &mut Vec<Problem>,
) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut set = |variable: &str, key: &str| {
        let value = surroundings.variable(variable);
        entries.extend(value.map(|value| Entry::of_variable(variable, key, value)));
    };
    for store in ["key", "keystore", "truststore"] {
        set(CERTIFICATE_PASSWORD, &format!("ssl.{store}.password"));
    }
    set("KAFKA_TLS_TRUSTSTORE_FILE", "ssl.truststore.location");
    let variable = "KAFKA_TLS_CLIENT_AUTH";
    let client_auth = surroundings.variable(variable).unwrap_or("required");
    entries.push(Entry::of_variable(variable, "ssl.client.auth", client_auth));

    let mut folders = CERTIFICATE_FOLDERS.into_iter().map(Path::new);
    let folder = folders.find(|folder| folder.exists());
    let Some(folder) = folder.filter(|_| last(known, "ssl.keystore.location").is_none()) else {
        return entries;
    };
    let location =
        |key, name| Entry::of_variable(TLS_TYPE, key, &folder.join(name).to_string_lossy());
    let mut files = Vec::new();
    let kind = surroundings.variable(TLS_TYPE);
    if kind.is_some_and(|kind| kind.eq_ignore_ascii_case("PEM")) {
        for (key, name) in [
            ("ssl.keystore.key", "kafka.keystore.key"),
            ("ssl.keystore.certificate.chain", "kafka.keystore.pem"),
        ] {
            let path = folder.join(name);
            files.extend(secrets::of_file(TLS_TYPE, key, &path, problems));
        }
        files.push(location("ssl.truststore.location", "kafka.truststore.pem"));
    } else {
        files.push(location("ssl.keystore.location", "kafka.keystore.jks"));
        files.push(location("ssl.truststore.location", "kafka.truststore.jks"));
    }
    [files, entries].concat()
}
