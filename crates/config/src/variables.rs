//! The configuration of a broker that is started without a file: environment variables, by the
//! rules of the images `apache/kafka` and `bitnami/kafka`.
//!
//! `KAFKA_NUM_PARTITIONS` and `KAFKA_CFG_NUM_PARTITIONS` both set `num.partitions`. Only our own
//! image, which sets [`IMAGE`], has defaults that listen on more than loopback.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
};

use odradek_security::secret::Secret;
use odradek_text::properties;

use crate::{
    bitnami,
    listeners::Address,
    problem::{Problem, Warning},
    raw::{Entry, IMAGE, Origin, last},
    secrets,
    surroundings::Surroundings,
    table::{Key, split_list},
};

/// The first line of a file that includes the variables. Kafka's images generate a file from them,
/// and start scripts append to that file and pass it to `kafka-storage`.
pub(super) const INCLUDE: &str = "#include KAFKA_*";

const CLUSTER_IDS: [&str; 3] = ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];

/// Where the two images look for a mounted configuration.
const MOUNTED_FILES: [&str; 2] = [
    "/mnt/shared/config/server.properties",
    "/bitnami/kafka/config/server.properties",
];

const SECRETS_FOLDER: &str = "/etc/kafka/secrets";

/// The variables that name a file in [`SECRETS_FOLDER`], with their keys. A key for a password gets
/// the content of the file.
const SECRET_FILES: [(&str, &str); 5] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
    (
        "KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
        "ssl.truststore.password",
    ),
];

/// How to format the log directory, if it is not formatted yet.
#[derive(Debug, Clone)]
pub struct FirstStart {
    /// The id of the cluster, if a variable has one.
    pub cluster_id: Option<String>,
    /// Values of `--add-scram`.
    pub users: Vec<Secret>,
}

/// Whether this process runs in our container image.
pub fn is_image(surroundings: &Surroundings) -> bool {
    surroundings.variable(IMAGE).is_some()
}

/// The `server.properties` that is mounted into the image. Variables override its keys.
pub(super) fn mounted_file(surroundings: &Surroundings) -> Option<&'static Path> {
    surroundings.variable(IMAGE)?;
    let mut files = MOUNTED_FILES.into_iter().map(Path::new);
    // A file that this user cannot reach must stop the start: it may turn security on.
    files.find(|file| file.try_exists().unwrap_or(true))
}

/// The keys that the variables set. A later entry overrides an earlier one.
pub(super) fn entries(surroundings: &Surroundings, problems: &mut Vec<Problem>) -> Vec<Entry> {
    let mut entries: Vec<_> = direct_entries(surroundings).collect();
    entries.sort_by_key(|entry| bitnami::is_origin(&entry.origin));
    for (variable, key) in SECRET_FILES {
        let Some(name) = surroundings.variable(variable) else {
            continue;
        };
        let path = Path::new(SECRETS_FOLDER).join(name);
        if key.ends_with("password") {
            let mut found = Vec::new();
            entries.extend(secrets::of_file(variable, key, &path, &mut found));
            if is_needed(surroundings, key) {
                problems.extend(found);
            }
        } else {
            entries.push(Entry::of_variable(variable, key, &path.to_string_lossy()));
        }
    }
    entries
}

/// Whether a password's file must exist. The image `apache/kafka` does not read it without a TLS
/// listener, nor the one of the truststore without client certificates.
fn is_needed(surroundings: &Surroundings, key: &str) -> bool {
    let mentions = |word: &str, of: &[&str]| {
        let mut entries = direct_entries(surroundings);
        entries.any(|it| of.iter().any(|end| it.key.ends_with(end)) && it.value.contains(word))
    };
    let has_tls = mentions("SSL", &["listeners", "protocol.map"]);
    // `required` or `requested`.
    let asks_clients = mentions("requ", &["ssl.client.auth"]);
    has_tls && (asks_clients || key != "ssl.truststore.password")
}

fn direct_entries(surroundings: &Surroundings) -> impl Iterator<Item = Entry> {
    surroundings.variables.iter().filter_map(|(name, value)| {
        let value = value.reveal();
        let rest = name.strip_prefix("KAFKA_")?;
        if is_of_java(rest) || is_of_service(name, value) || has_other_use(name) {
            return None;
        }
        let key = match name.strip_prefix(bitnami::PREFIX) {
            Some(rest) => bitnami::with_listener_names(&key_of(rest)),
            None => key_of(rest),
        };
        let is_unset = key == "listeners" && value.is_empty();
        (!is_unset).then(|| Entry::of_variable(name, &key, &unescaped(value)))
    })
}

/// One `_` stands for a dot, two stand for `_`, and three for `-`.
fn key_of(name: &str) -> String {
    let dotted = name.to_lowercase().replace('_', ".");
    dotted.replace("...", "-").replace("..", "_")
}

/// Both images write the value into a properties file, so `\n` and `\\` are escapes.
fn unescaped(value: &str) -> String {
    match properties::parse(&format!("key={value}")).as_deref() {
        Ok([entry]) => entry.value.clone(),
        _ => value.to_owned(),
    }
}

/// Whether `KAFKA_` and this name is for the JVM, its log, or Kafka's scripts.
fn is_of_java(name: &str) -> bool {
    let starts = ["JMX_", "LOG4J_", "TOOLS_LOG4J_", "GC_", "JVM_"];
    ["OPTS", "VERSION", "HOME", "DEBUG"].contains(&name)
        || name.ends_with("_OPTS")
        || starts.iter().any(|start| name.starts_with(start))
}

/// Whether Kubernetes, or a link of Docker, made this variable for a service whose name begins with
/// `kafka`.
fn is_of_service(name: &str, value: &str) -> bool {
    let after_port = name.rsplit_once("_PORT_").map(|(_, after)| after);
    let is_url = ["tcp://", "udp://", "sctp://"].map(|scheme| value.starts_with(scheme));
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || after_port.is_some_and(|after| after.starts_with(|c: char| c.is_ascii_digit()))
        || (name.ends_with("_PORT") && is_url.contains(&true))
}

fn has_other_use(name: &str) -> bool {
    CLUSTER_IDS.contains(&name)
        || SECRET_FILES.iter().any(|(variable, _)| *variable == name)
        || bitnami::is_own_variable(name)
}

/// The keys that follow from the others. `written` has all keys of files, variables and flags, and
/// each of them overrides the result.
pub(super) fn defaults(
    surroundings: &Surroundings,
    written: &[Entry],
    problems: &mut Vec<Problem>,
) -> Vec<Entry> {
    let is_image = is_image(surroundings);
    let is_bitnami = written.iter().any(|it| bitnami::is_origin(&it.origin));
    let mut defaults = Vec::new();
    let mut of_image = |key: &str, value: &str| {
        defaults.push(Entry::of_variable(IMAGE, key, value));
    };
    if is_image && last(written, "log.dir").is_none() && surroundings.data_home.is_none() {
        let (folder, problem) = data_folder(surroundings, is_bitnami);
        problems.extend(problem.filter(|_| last(written, "log.dirs").is_none()));
        of_image("log.dirs", &folder.to_string_lossy());
    }
    let advertised = last(written, "advertised.listeners").filter(|it| !it.value.is_empty());
    match (last(written, "listeners"), advertised) {
        (None, None) if is_image => {
            of_image("listeners", "PLAINTEXT://:9092");
            if !is_bitnami {
                of_image("advertised.listeners", "PLAINTEXT://localhost:9092");
            }
        }
        (None, Some(entry)) if is_image || matches!(entry.origin, Origin::Variable(_)) => {
            defaults.push(Entry {
                key: "listeners".to_owned(),
                value: listeners_for(&entry.value, is_image),
                origin: entry.origin.clone(),
            });
        }
        _ => {}
    }
    let mut names = surroundings.variables.keys();
    if is_bitnami || names.any(|name| name.starts_with("KAFKA_TLS_")) {
        defaults.extend(bitnami::voters(surroundings));
        let known = [&defaults[..], written].concat();
        defaults.extend(bitnami::security(surroundings, &known, problems));
    }
    defaults.retain(|entry| last(written, &entry.key).is_none());
    defaults
}

/// The default log directory in the image. It is a problem if it bypasses the user's volume.
fn data_folder(surroundings: &Surroundings, is_bitnami: bool) -> (PathBuf, Option<Problem>) {
    let mountinfo = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mounted = crate::surroundings::mounted_elsewhere(&mountinfo);
    let folder = surroundings.folder_of_image(Path::new("/"), is_bitnami, mounted);
    let bypassed = mounted.filter(|_| folder.starts_with("/var/lib/kafka"));
    let problem = bypassed.map(|mounted| Problem {
        place: "log.dirs".to_owned(),
        what: format!(
            "the data is on the anonymous volume /var/lib/kafka, not on the one that you have \
             mounted for /{mounted}"
        ),
        remedy: format!(
            "copy /var/lib/kafka/data to /{mounted}, or start empty with docker compose up \
             --renew-anon-volumes"
        ),
    });
    (folder, problem)
}

/// The advertised listeners with other hosts: every interface in the image, loopback elsewhere.
fn listeners_for(advertised: &str, is_image: bool) -> String {
    let listeners = split_list(advertised).filter_map(|text| {
        let (name, address) = text.split_once("://")?;
        let Address { host, port } = Address::parse(address)?;
        let host = if is_image {
            String::new()
        } else if host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()) {
            host
        } else {
            "127.0.0.1".to_owned()
        };
        Some(format!("{name}://{}", Address { host, port }))
    });
    listeners.collect::<Vec<_>>().join(",")
}

/// `None` if the variables say nothing about the cluster. A single broker then draws its own id.
pub(super) fn first_start(surroundings: &Surroundings, entries: &[Entry]) -> Option<FirstStart> {
    let mut names = CLUSTER_IDS.into_iter();
    let given = names.find_map(|name| surroundings.variable(name));
    let names_quorum = entries.iter().any(|entry| {
        let keys = [
            "controller.quorum.voters",
            "controller.quorum.bootstrap.servers",
        ];
        keys.contains(&&*entry.key) && entry.origin != Origin::Override
    });
    let users = bitnami::scram_users(surroundings, entries);
    (given.is_some() || names_quorum || !users.is_empty()).then(|| FirstStart {
        cluster_id: given.map(|id| id.trim().to_owned()),
        users,
    })
}

/// A warning for a broker with a file, if variables would set keys without that file.
pub(super) fn ignored(surroundings: &Surroundings) -> Option<Warning> {
    let known = direct_entries(surroundings).filter(|entry| Key::find(&entry.key).is_some());
    let names: Vec<_> = known.map(|entry| entry.origin.to_string()).collect();
    (!names.is_empty()).then(|| Warning {
        place: names.join(", "),
        what: "no effect. The broker reads such variables only if it is started without a file."
            .to_owned(),
    })
}
