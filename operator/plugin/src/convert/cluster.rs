//! Maps a Kafka and its KafkaNodePools to one KafkaCluster.

use serde_json::{Value, json};

use super::{
    checks, config, listeners,
    metadata::{self, Target},
    pod::Pods,
    pools::{self, Pool},
    secrets::Copies,
    security,
    source::{Field, Source, copy, put},
    storage,
};

/// Fields of `spec`, and why they are dropped.
const DROPPED: [(&[&str], &str); 6] = [
    (
        &[
            "kafka.version",
            "kafka.metadataVersion",
            "kafka.image",
            "kafka.brokerRackInitImage",
        ],
        "brokers run the operator's image, or spec.image",
    ),
    (
        &["kafka.livenessProbe", "kafka.readinessProbe"],
        "the operator sets the probes",
    ),
    (
        &["kafka.metricsConfig"],
        "a setting of the JVM. For Prometheus, set spec.podMonitor and spec.metrics.namespaces",
    ),
    (
        &["kafka.quotas"],
        "set default quotas with kafka-configs.sh",
    ),
    (
        &["kafkaExporter", "jmxTrans"],
        "a separate service. Brokers export their metrics and the lag",
    ),
    (
        &["entityOperator"],
        "a separate service. The operator manages topics and users",
    ),
];

const ZONE_LABELS: [&str; 2] = [
    "topology.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/zone",
];

pub(super) fn convert(
    source: &Source,
    node_pools: &[&Source],
    target: Target<'_>,
    copies: &mut Copies,
) -> Value {
    let root = source.root();
    let pools = pools::read(source, node_pools);
    let from = root.get("spec");
    let kafka = root.at("spec.kafka");
    let brokers = pools::brokers(source.name(), &pools);
    let template = kafka.get("template").harmless();
    let mut spec = nodes(&Pods {
        old_cluster: source.name(),
        new_cluster: target.name,
        pools: &pools,
    });
    deletion_policy(&pools, &mut spec);
    let mut config = config::convert(&kafka.get("config"), brokers.len());
    let listeners = kafka.get("listeners").required().items();
    if listeners.is_empty() {
        kafka
            .get("listeners")
            .refuse("add a listener: the default one has no authentication");
    }
    let listener = |it| listeners::convert(it, &template, &brokers, &mut config, copies);
    let mut listeners: Vec<_> = listeners.iter().map(listener).collect();
    put(
        &mut spec,
        "certificates",
        security::certificates(&from, source.name(), &mut listeners, copies),
    );
    put(
        &mut spec,
        "authorization",
        security::authorization(&kafka.get("authorization")),
    );
    put(&mut spec, "services", services(&template, &listeners));
    put(&mut spec, "listeners", listeners);
    put(&mut spec, "config", config);
    // Strimzi creates one by default.
    spec["networkPolicy"] = true.into();
    operations(&from, &mut spec);
    if target.name == source.name() {
        root.at("metadata.name")
            .note("to run beside Strimzi's cluster, choose another name with --name");
    }
    let resource = target.resource(source, "KafkaCluster", target.name, spec);
    if !source.is_refused() && !node_pools.iter().any(|it| it.is_refused()) {
        match checks::cluster(&resource) {
            Ok(warnings) => warnings.iter().for_each(|it| root.note(it)),
            Err(mistake) => root.refuse(&format!("the KafkaCluster would not start: {mistake}")),
        }
    }
    resource
}

/// The fields of the main pool, and `pools`.
fn nodes(pods: &Pods<'_>) -> Value {
    let mut spec = json!({});
    let mut others = Vec::new();
    let empty = json!({});
    for (position, pool) in pods.pools.iter().enumerate() {
        let storage = storage::convert(&pool.storage());
        let mut fields = json!({ "replicas": pool.replicas, "storage": storage });
        let claims = pool.template("persistentVolumeClaim").get("metadata");
        for (key, value) in [
            ("pod", pods.convert(pool)),
            ("resources", pool.resources()),
            ("volumeClaims", metadata::of_objects(&claims)),
        ] {
            // Without the field, a pool inherits that of the main pool.
            if value != *spec.get(key).unwrap_or(&empty) {
                fields[key] = value;
            }
        }
        if position == 0 {
            spec = fields;
        } else {
            fields["name"] = pool.new_name(position, pods.new_cluster).into();
            fields["roles"] = pool.roles().into();
            others.push(fields);
        }
    }
    put(&mut spec, "pools", others);
    spec
}

fn deletion_policy(pools: &[Pool<'_>], spec: &mut Value) {
    let volumes = || pools.iter().flat_map(|it| storage::volumes(&it.storage()));
    let deleting = volumes().map(|it| it.get("deleteClaim"));
    let deleting: Vec<_> = deleting.filter(|it| it.flag() == Some(true)).collect();
    if deleting.len() == volumes().count() {
        spec["deletionPolicy"] = "Delete".into();
    } else {
        for field in deleting {
            field.discard("all volumes share one deletionPolicy, and another one keeps its PVCs");
        }
    }
}

/// `spec.services`. It covers the Services of external listeners too, which must not get
/// annotations that were meant for internal ones.
fn services(template: &Field<'_>, listeners: &[Value]) -> Value {
    let templates = ["bootstrapService", "brokersService"].map(|it| template.get(it));
    let mut services = json!({});
    if listeners.iter().all(|it| it["type"] == "internal") {
        services = shared_metadata(&templates);
    }
    for key in ["ipFamilyPolicy", "ipFamilies"] {
        for field in templates.iter().map(|it| it.get(key)) {
            match services.get(key) {
                None => put(&mut services, key, field.take()),
                Some(first) if *first == field.take() => {}
                Some(_) => field.discard("all Services get the value of bootstrapService"),
            }
        }
    }
    services
}

/// The union of the labels and annotations of several templates.
fn shared_metadata(templates: &[Field<'_>]) -> Value {
    let all: Vec<_> = templates
        .iter()
        .map(|it| metadata::of_objects(&it.get("metadata")))
        .collect();
    let mut shared = json!({});
    for own in &all {
        metadata::merge(&mut shared, own);
    }
    for (template, _) in templates
        .iter()
        .zip(&all)
        .filter(|(_, own)| **own != shared)
    {
        template.note(&format!("all Services get the same metadata: {shared}"));
    }
    shared
}

/// Racks, maintenance, and the services beside the brokers.
fn operations(from: &Field<'_>, spec: &mut Value) {
    for (paths, reason) in DROPPED {
        for path in paths {
            from.at(path).discard(reason);
        }
    }
    from.at("kafka.tieredStorage").refuse(config::TIERED);
    copy(spec, from, &["maintenanceTimeWindows"]);
    let rack = from.at("kafka.rack");
    if rack
        .get("topologyKey")
        .text()
        .is_some_and(|it| ZONE_LABELS.contains(&it.as_str()))
    {
        rack.get("type").settle();
        rack.note("the operator finds the zones if it may read Nodes. Otherwise set spec.zones");
    } else {
        rack.refuse(&format!(
            "racks come from the node label {}: label the nodes, and use that key",
            ZONE_LABELS[0]
        ));
    }
    let cruise_control = from.get("cruiseControl");
    if cruise_control.is_set() {
        spec["rebalance"] = json!({ "auto": {} });
        cruise_control.note(
            "spec.rebalance.auto moves partitions without asking. Remove it to rebalance by hand",
        );
        for (_, field) in cruise_control.entries() {
            field.discard("a setting of a separate service");
        }
    }
}
