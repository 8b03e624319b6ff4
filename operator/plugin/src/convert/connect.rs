//! Maps a KafkaConnect.
//!
//! The new workers take over only the topic with the offsets. With the old group and config topic
//! they would join Strimzi's workers, and find connectors that the operator must leave alone.

use std::collections::BTreeSet;

use odradek_operator::connect::{CONTAINER, config::why_reserved};
use serde_json::{Value, json};

use super::{
    config,
    metadata::{self, Target},
    source::{Field, Source, copy, put},
    user,
};

const IMAGE_VERSION: &str = "4.3.1";
const EXACTLY_ONCE: &str = "exactly.once.source.support";

/// The Kafka of Strimzi that is converted, with its resources.
#[derive(Clone, Copy)]
pub(super) struct Old<'a> {
    pub(super) cluster: &'a str,
    pub(super) sources: &'a [Source],
}

/// The needs that connectors have of their KafkaConnect.
#[derive(Debug, Default)]
pub(super) struct Needs {
    pub(super) secrets: BTreeSet<String>,
    /// The consumer groups of sinks.
    pub(super) groups: Vec<String>,
}

pub(super) fn convert(source: &Source, old: Old<'_>, target: Target<'_>, needs: Needs) -> Value {
    let root = source.root();
    let from = root.get("spec");
    let mut spec = json!({ "replicas": from.get("replicas").count().unwrap_or(3) });
    let home = beside(source, target);
    let servers = from
        .get("bootstrapServers")
        .required()
        .text()
        .unwrap_or_default();
    if is_converted(&servers, old.cluster, home.namespace, target.namespace) {
        spec["cluster"] = target.name.into();
        let elsewhere = target.namespace.filter(|it| home.namespace != Some(it));
        if elsewhere.is_some() {
            root.at("metadata.namespace").note(
                "add it to topics and users in the KafkaCluster's spec.allowedNamespaces, and grant \
                 it this resource's spec.acls, and Read, Write and DescribeConfigs on its \
                 offsetsTopic",
            );
        }
        put(&mut spec, "clusterNamespace", elsewhere);
        put(&mut spec, "acls", acls(&from, old, &needs.groups));
    } else {
        spec["externalKafka"] = external(&from, &servers);
    }
    put(&mut spec, "secrets", Value::from_iter(needs.secrets));
    image(&from, &mut spec);
    configure(&from, &mut spec);
    copy(&mut spec, &from, &["resources"]);
    put(
        &mut spec,
        "jvmOptions",
        jvm_options(&from.get("jvmOptions").harmless()),
    );
    put(
        &mut spec,
        "podTemplate",
        pod(&from.get("template").harmless()),
    );
    let unmapped = "livenessProbe readinessProbe logging metricsConfig jmxOptions tracing rack \
                    clientRackInitImage";
    for key in unmapped.split_whitespace() {
        from.get(key).discard("it has no counterpart");
    }
    (from.get("externalConfiguration")).refuse("write ${secrets:NAME:KEY} in the connectors");
    if !has_connector_resources(source) {
        root.note("its connectors were made through the REST API: write KafkaConnectors for them");
    }
    if 40 < source.name().len() || source.name().contains('.') {
        root.at("metadata.name")
            .refuse("a KafkaConnect's name has at most 40 characters, and no dot");
    }
    home.resource(source, "KafkaConnect", source.name(), spec)
}

/// Workers and connectors stay in their namespace, with the Secrets that they name.
pub(super) fn beside<'a>(source: &'a Source, target: Target<'a>) -> Target<'a> {
    let namespace = source.namespace().or(target.namespace);
    Target {
        namespace,
        ..target
    }
}

pub(super) fn has_connector_resources(connect: &Source) -> bool {
    let annotations = connect.root().at("metadata.annotations");
    annotations.get("strimzi.io/use-connector-resources").flag() == Some(true)
}

/// Whether an address is that of the bootstrap Service of the converted Kafka.
pub(super) fn is_converted(
    servers: &str,
    cluster: &str,
    own: Option<&str>,
    home: Option<&str>,
) -> bool {
    let mut labels = servers
        .split([':', ','])
        .next()
        .unwrap_or_default()
        .split('.');
    let service = labels.next().and_then(|it| it.strip_prefix(cluster));
    let namespace = labels.next().or(own);
    service.is_some_and(|it| it.starts_with("-kafka-") && it.ends_with("-bootstrap"))
        && namespace.zip(home).is_none_or(|(one, other)| one == other)
}

/// The rights of Strimzi's KafkaUser for these workers, and those on the groups of their sinks.
fn acls(from: &Field<'_>, old: Old<'_>, groups: &[String]) -> Vec<Value> {
    let login = from.get("authentication");
    let secret = login.at("certificateAndKey.secretName").text();
    let name = login.get("username").text().or(secret);
    for field in [login.clone(), from.get("tls")] {
        field.discard("the operator gives the workers a KafkaUser and the cluster's CA");
    }
    let mut users = old.sources.iter().filter(|it| it.kind() == "KafkaUser");
    let user = users.find(|it| name.as_deref() == Some(it.name()));
    let rules = user.map_or_default(|it| it.root().at("spec.authorization.acls").items());
    if rules.is_empty() {
        login.note("if the cluster has authorization, add the connectors' topics to spec.acls");
    }
    let of_sinks = groups.iter();
    let of_sinks = of_sinks
        .map(|it| json!({ "resource": "group", "name": it, "operations": ["Read", "Delete"] }));
    let own = rules.iter().filter_map(|it| user::acl(it, false));
    own.chain(of_sinks).collect()
}

fn external(from: &Field<'_>, servers: &str) -> Value {
    from.get("bootstrapServers").note(
        "the workers get a new group, and new config and status topics. Give their user the \
         rights on the names that begin with status.groupId",
    );
    let mut kafka = json!({ "bootstrapServers": servers });
    if from.get("tls").is_set() {
        kafka["tls"] = json!({});
    }
    match &from.at("tls.trustedCertificates").items()[..] {
        [] => {}
        [only] => {
            let [secret, key] =
                ["secretName", "certificate"].map(|it| only.get(it).required().text());
            kafka["tls"]["authority"] = json!({ "secret": secret, "key": key });
        }
        _ => from
            .at("tls.trustedCertificates")
            .refuse("put all CAs into one entry of one Secret"),
    }
    let login = from.get("authentication");
    if !login.is_set() {
        return kafka;
    }
    let types = [
        ("tls", None),
        ("plain", Some("PLAIN")),
        ("scram-sha-256", Some("SCRAM-SHA-256")),
        ("scram-sha-512", Some("SCRAM-SHA-512")),
    ];
    let text = |path| login.at(path).required().text();
    if let Some(Some(mechanism)) = login.get("type").required().choice(&types) {
        let (name, key) = (
            text("passwordSecret.secretName"),
            text("passwordSecret.password"),
        );
        kafka["sasl"] = json!({
            "mechanism": mechanism,
            "userName": text("username"),
            "passwordSecret": { "name": name, "key": key },
        });
    } else if login.get("certificateAndKey").is_set() {
        kafka["tls"]["certificateSecret"] = text("certificateAndKey.secretName").into();
        for (field, end) in [("certificate", "crt"), ("key", "key")] {
            let names = ["user", "tls"].map(|it| format!("{it}.{end}"));
            let field = login.get("certificateAndKey").get(field);
            field.choice(&names.each_ref().map(|it| (it.as_str(), ())));
        }
    }
    kafka
}

fn image(from: &Field<'_>, spec: &mut Value) {
    let version = from.get("version").text();
    let is_old = version.as_ref().is_some_and(|it| it.as_str() < "4");
    let built = from.at("build.output.image").text();
    from.get("build")
        .discard("the operator builds no image, and runs the one that Strimzi has built");
    from.get("plugins").refuse(
        "a plugin's image needs the program cp here: convert without it, and add spec.plugins to \
         the result",
    );
    let own = built.or_else(|| from.get("image").text());
    if own.is_some() {
        spec["config"]["plugin.path"] = "/opt/kafka/plugins".into();
        if is_old {
            from.get("version")
                .refuse("the image needs Kafka 4.0 or newer: upgrade it first");
        }
    }
    let version = version.filter(|_| !is_old);
    let default = || {
        format!(
            "apache/kafka:{}",
            version.as_deref().unwrap_or(IMAGE_VERSION)
        )
    };
    spec["image"] = own.unwrap_or_else(default).into();
}

fn configure(from: &Field<'_>, spec: &mut Value) {
    let config = from.get("config");
    let offsets = from
        .get("offsetStorageTopic")
        .or(config.get("offset.storage.topic"));
    spec["offsetsTopic"] = offsets
        .text()
        .unwrap_or_else(|| "connect-cluster-offsets".into())
        .into();
    for key in ["groupId", "configStorageTopic", "statusStorageTopic"] {
        from.get(key)
            .discard("the new workers have their own, and keep only the offsets");
    }
    for (key, field) in config.entries() {
        match why_reserved(key) {
            Some(_) if key == "offset.storage.topic" => field.settle(),
            Some(reason) if key.contains("ssl.") || key.contains("sasl.") => field.refuse(reason),
            Some(reason) => field.discard(reason),
            None if key == "plugin.path" => field.discard("Strimzi ignores it"),
            None => match config::text(&field, None) {
                Some(text) if text.contains("${") => field.refuse(
                    "the workers have no config providers: move it to the connectors that need it",
                ),
                text => spec["config"][key] = text.map(config::typed).into(),
            },
        }
    }
    if !config.get(EXACTLY_ONCE).is_set() {
        config
            .get(EXACTLY_ONCE)
            .note("set to disabled, to keep Kafka's behaviour");
        spec["config"][EXACTLY_ONCE] = "disabled".into();
    }
    if !config.get("consumer.isolation.level").is_set() {
        (config.get("consumer.isolation.level")).note("sinks now read only committed records");
    }
}

fn jvm_options(from: &Field<'_>) -> Vec<String> {
    let heap = ["-Xms", "-Xmx"].into_iter();
    let heap = heap.filter_map(|it| Some(format!("{it}{}", from.get(it).text()?)));
    let flags = from
        .get("-XX")
        .entries()
        .into_iter()
        .filter_map(|(name, it)| {
            Some(match it.text()?.as_str() {
                "true" => format!("-XX:+{name}"),
                "false" => format!("-XX:-{name}"),
                value => format!("-XX:{name}={value}"),
            })
        });
    let properties = from.get("javaSystemProperties").items().into_iter();
    let properties = properties.filter_map(|it| {
        Some(format!(
            "-D{}={}",
            it.get("name").text()?,
            it.get("value").text()?
        ))
    });
    heap.chain(flags).chain(properties).collect()
}

fn pod(template: &Field<'_>) -> Value {
    let from = template.get("pod");
    let mut spec = json!({});
    let same = "hostAliases imagePullSecrets nodeSelector priorityClassName securityContext \
                terminationGracePeriodSeconds tolerations volumes";
    copy(&mut spec, &from, &Vec::from_iter(same.split_whitespace()));
    for key in ["affinity", "topologySpreadConstraints"] {
        if from.get(key).take().to_string().contains("strimzi") {
            from.get(key)
                .discard("it selects Strimzi's pods; the new ones spread over zones");
        } else {
            copy(&mut spec, &from, &[key]);
        }
    }
    let mut container = json!({});
    let own = ["env", "securityContext", "volumeMounts"];
    copy(&mut container, &template.get("connectContainer"), &own);
    if container != json!({}) {
        container["name"] = CONTAINER.into();
        spec["containers"] = json!([container]);
    }
    let mut pod = json!({});
    put(
        &mut pod,
        "metadata",
        metadata::of_objects(&from.get("metadata")),
    );
    put(&mut pod, "spec", spec);
    pod
}
