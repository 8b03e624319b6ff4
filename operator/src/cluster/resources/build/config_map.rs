//! The ConfigMap with each broker's `server.properties`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;

use super::{
    bucket, listeners, schema_registry,
    secret::{ADMIN_TOKEN, SECRETS},
};
use crate::{
    cluster::model::{
        names::{ADMIN_PORT, CONSOLE_PORT},
        pod_revision::Startup,
        pools::Roles,
        validate::ValidCluster,
    },
    kubernetes::manifest::{Kind, Manifest},
};

/// The folder of the data, inside the volume: the root of a volume has entries of its own, such as
/// `lost+found`.
const DATA: &str = "/var/lib/odradek/data";

/// The identity and location of one broker in its cluster.
#[derive(Debug, Clone, Copy)]
pub struct BrokerIdentity<'a> {
    /// The name of its pod.
    pub pod: &'a str,
    /// `node.id`.
    pub id: usize,
    /// Its zone, if zones matter.
    pub zone: Option<&'a str>,
    /// `process.roles`.
    pub roles: Roles,
    /// The addresses of the voters. Without them, the node looks behind the headless Service.
    pub controllers: Option<&'a str>,
}

/// One file for each broker, named by its pod.
pub(crate) fn config_map(cluster: &ValidCluster, startup: &Startup) -> Manifest {
    let ValidCluster {
        names,
        roster,
        voters,
        ..
    } = cluster;
    let port = startup.network().controller_port();
    let is_plain = roster.layout().is_plain();
    // DNS caches a failed lookup, so nobody may look for a future voter before its pod exists.
    let is_listed = |id: &usize| is_plain || voters.present().is_empty() || voters.may_vote(*id);
    let listed: Vec<_> = voters
        .iter()
        .filter(is_listed)
        .filter_map(|id| roster.get(id))
        .collect();
    let controllers = listed
        .iter()
        .map(|it| format!("{}:{port}", names.host(&it.pod)));
    let controllers = controllers.collect::<Vec<_>>().join(",");
    let mut files = BTreeMap::new();
    for node in roster.nodes() {
        let is_voter = voters.contains(node.id);
        // A voter that finds only itself in the list would not look for later voters.
        // The voters of a copy have all moved, and accept each other only at the listed addresses.
        let is_copy = !cluster.blocked_hosts.is_empty();
        let has_list = !is_voter || is_copy || !is_plain && listed != [node];
        let place = BrokerIdentity {
            pod: &node.pod,
            id: node.id,
            zone: node.zone.as_deref(),
            roles: match node.roles {
                Roles::Controller => Roles::Controller,
                _ if is_voter => Roles::Combined,
                _ => Roles::Broker,
            },
            controllers: has_list.then_some(&controllers),
        };
        let text = properties(cluster, startup, place);
        files.insert(format!("{}.properties", node.pod), text);
    }
    let map = ConfigMap {
        data: Some(files),
        ..ConfigMap::default()
    };
    let name = cluster.names.brokers();
    Manifest::of(Kind::ConfigMap, &name, &cluster.origin, &map)
}

/// The configuration of one broker.
pub fn properties(cluster: &ValidCluster, startup: &Startup, place: BrokerIdentity<'_>) -> String {
    let names = &cluster.names;
    let network = startup.network();
    let any_controller = format!("{}:{}", names.any_broker(), network.controller_port());
    let controllers = place.controllers.unwrap_or(&any_controller);
    let roles = match place.roles {
        Roles::Broker => "broker",
        Roles::Controller => "controller",
        Roles::Combined => "broker,controller",
    };
    let replication_factor = startup.replication_factor().to_string();
    let mut settings = BTreeMap::from([
        ("node.id", place.id.to_string()),
        ("process.roles", roles.to_owned()),
        (
            "controller.quorum.bootstrap.servers",
            controllers.to_owned(),
        ),
        ("admin.listener", format!(":{ADMIN_PORT}")),
        ("admin.token.file", format!("{SECRETS}/{ADMIN_TOKEN}")),
        // The operator gives new brokers their cluster id and voters.
        ("admin.bootstrap", "true".to_owned()),
        ("log.dirs", DATA.to_owned()),
        ("num.partitions", startup.partitions().to_string()),
        ("offsets.topic.replication.factor", replication_factor),
        // An application that starts before its KafkaTopic must not create the topic with other
        // settings.
        ("auto.create.topics.enable", "false".to_owned()),
    ]);
    settings.extend(replica_defaults(cluster, startup));
    if let Some(zone) = place.zone {
        settings.insert("broker.rack", zone.to_owned());
    }
    if place.roles.is_broker() {
        add_console(&mut settings, startup);
        settings.extend(schema_registry::settings(startup));
    }
    settings.extend(bucket::settings(startup));
    for (key, value) in startup.config() {
        settings.insert(key, value.to_string());
    }
    let addresses = listeners::addresses(names, network, (place.id, place.pod), place.roles);
    let protection = listeners::protection(network);
    for (key, value) in addresses.iter().chain(&protection) {
        settings.insert(key, value.clone());
    }
    let lines = settings
        .iter()
        .map(|(key, value)| format!("{}={}\n", escape(key, true), escape(value, false)));
    lines.collect()
}

/// The defaults for the replicas of topics. A 1 that nobody has specified is left out, so that it
/// does not outlast the small cluster that it was chosen for: brokers then follow the size of the
/// cluster and of each partition, and older images use 1 anyway.
fn replica_defaults(cluster: &ValidCluster, startup: &Startup) -> Vec<(&'static str, String)> {
    let factor = match startup.replication_factor() {
        specified if startup.specifies_replication_factor() => Some(specified),
        1 => None,
        chosen => Some(chosen.max(cluster.startup.chosen.replication_factor)),
    };
    let min_in_sync = Some(startup.min_in_sync_replicas());
    let min_in_sync = min_in_sync.filter(|it| 1 < *it || startup.specifies_min_in_sync());
    let keys = [
        ("default.replication.factor", factor),
        ("min.insync.replicas", min_in_sync),
    ];
    let keys = keys.into_iter();
    keys.filter_map(|(key, value)| Some((key, value?.to_string())))
        .collect()
}

/// Without these keys, a broker with `admin.bootstrap` serves no console.
fn add_console(settings: &mut BTreeMap<&str, String>, startup: &Startup) {
    if let Some(console) = &startup.network().console {
        settings.extend([
            ("console.listener", format!("127.0.0.1:{CONSOLE_PORT}")),
            ("console.kafka.listener", console.listener.to_uppercase()),
            ("console.read.only", console.read_only.to_string()),
        ]);
    }
    if let Some(public) = startup.network().public_console() {
        settings.extend([
            ("console.listener", format!(":{CONSOLE_PORT}")),
            ("console.public.url", public.url.clone()),
            ("console.anonymous", public.anonymous.to_string()),
        ]);
    }
}

/// Escapes characters that would end a key or a value, or continue the line.
fn escape(text: &str, is_key: bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let special =
            character == '\\' || is_key && "=:#! \t\u{c}\u{a0}\u{feff}".contains(character);
        match character {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            _ if special => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}
