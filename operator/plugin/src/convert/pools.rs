//! The groups of nodes: KafkaNodePools, or the brokers and the ZooKeeper nodes of a Kafka.

use std::collections::BTreeSet;

use odradek_operator::crd::pool::MAIN;
use serde_json::{Value, json};

use super::{
    metadata,
    source::{Field, Source, copy},
};

/// Each pool has this many node ids, in the order of `spec.pools`. It cannot use all of them.
const IDS: usize = 100;

const JVM_FIELDS: [&str; 3] = ["jvmOptions", "jmxOptions", "logging"];

/// Nodes with the same settings.
#[derive(Debug)]
pub(super) struct Pool<'a> {
    /// Its name in Strimzi.
    pub(super) name: &'a str,
    /// `kafka` or `zookeeper`.
    pub(super) component: &'static str,
    /// The KafkaNodePool, or else the Kafka.
    pub(super) source: &'a Source,
    pub(super) replicas: usize,
    pub(super) is_broker: bool,
    is_controller: bool,
    spec: Field<'a>,
    /// The part of the Kafka with the defaults for `spec`.
    defaults: Field<'a>,
}

/// One broker in both clusters.
#[derive(Debug)]
pub(super) struct Broker<'a> {
    pub(super) id: usize,
    pub(super) old_id: usize,
    pub(super) old_pod: String,
    pub(super) pool: &'a Pool<'a>,
}

impl<'a> Pool<'a> {
    fn new(
        source: &'a Source,
        spec: Field<'a>,
        defaults: Field<'a>,
        component: &'static str,
    ) -> Self {
        let replicas = spec.get("replicas").required().count().unwrap_or(1);
        if IDS <= replicas {
            spec.get("replicas")
                .refuse("a pool has at most 99 nodes: split it");
        }
        for field in JVM_FIELDS {
            spec.get(field).discard("a setting of the JVM");
            defaults.get(field).discard("a setting of the JVM");
        }
        Self {
            name: component,
            component,
            source,
            replicas: replicas.min(IDS),
            is_broker: component == "kafka",
            is_controller: component != "kafka",
            spec,
            defaults,
        }
    }

    fn of_resource(source: &'a Source, kafka: &Field<'a>) -> Self {
        let spec = source.root().get("spec");
        let roles = spec.get("roles").required().items();
        let is_broker = |it: &Field<'_>| it.choice(&[("broker", true), ("controller", false)]);
        let roles: Vec<_> = roles.iter().filter_map(is_broker).collect();
        if roles.is_empty() {
            spec.get("roles").refuse("write broker, controller or both");
        }
        // Its other labels go to the pods.
        let kept = metadata::of_resource(source);
        for map in ["labels", "annotations"] {
            for (key, field) in source.root().get("metadata").get(map).entries() {
                if !kept[map][key].is_null() && (map == "annotations" || !is_inherited(key)) {
                    field.discard("a pool is not a resource of its own");
                }
            }
        }
        Self {
            name: source.name(),
            is_broker: roles.contains(&true),
            is_controller: roles.contains(&false),
            ..Self::new(source, spec, kafka.clone(), "kafka")
        }
    }

    /// A part of `template`, such as `pod`. Each part is inherited by itself (Strimzi's proposal
    /// 120).
    pub(super) fn template(&self, part: &str) -> Field<'a> {
        let [own, inherited] =
            [&self.spec, &self.defaults].map(|it| it.get("template").harmless().get(part));
        own.or(inherited)
    }

    pub(super) fn resources(&self) -> Value {
        let [own, inherited] =
            [&self.spec, &self.defaults].map(|it| it.get("resources").harmless());
        let mut resources = json!({});
        copy(&mut resources, &own.or(inherited), &["requests", "limits"]);
        resources
    }

    pub(super) fn roles(&self) -> Vec<&'static str> {
        let roles = [
            self.is_broker.then_some("broker"),
            self.is_controller.then_some("controller"),
        ];
        roles.into_iter().flatten().collect()
    }

    /// Its name at this position of `spec.pools`. Ours are shorter than Strimzi's may be.
    pub(super) fn new_name(&self, position: usize, cluster: &str) -> String {
        let name = if self.component == "zookeeper" {
            "quorum"
        } else {
            self.name
        };
        let fits = name.len() <= 24 && name.len() + cluster.len() <= 44;
        if fits && name != MAIN && name.starts_with(char::is_alphabetic) && !name.contains('.') {
            return name.to_owned();
        }
        self.spec.note(&format!(
            "the pool is named p{position}, because its name does not fit"
        ));
        format!("p{position}")
    }

    pub(super) fn storage(&self) -> Field<'a> {
        self.spec.get("storage").required()
    }

    /// The ids that its nodes have, and then those that it asks for, as in `[3, 10-12]`.
    fn preferred_ids(&self) -> Vec<usize> {
        let root = self.source.root();
        let mut ids: Vec<_> = root
            .at("status.nodeIds")
            .items()
            .iter()
            .filter_map(Field::count)
            .collect();
        let wish = root
            .at("metadata.annotations")
            .get("strimzi.io/next-node-ids")
            .text();
        for range in wish.unwrap_or_default().split(['[', ',', ']']) {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            if let (Ok(first), Ok(last)) = (first.trim().parse::<usize>(), last.trim().parse()) {
                ids.extend((first..=last).take(10 * IDS));
            }
        }
        ids
    }
}

/// Whether Strimzi passes a label of a resource on to its pods.
pub(super) fn is_inherited(label: &str) -> bool {
    label == "app.kubernetes.io/part-of" || !label.starts_with("app.kubernetes.io/")
}

/// The pools with nodes. The first one becomes the main pool.
pub(super) fn read<'a>(source: &'a Source, resources: &[&'a Source]) -> Vec<Pool<'a>> {
    let root = source.root();
    let kafka = root.at("spec.kafka").required();
    let zookeeper = root.at("spec.zookeeper");
    let is_enabled = |key| root.at("metadata.annotations").get(key).take() == "enabled";
    let mut pools = Vec::new();
    if zookeeper.is_set() && !is_enabled("strimzi.io/node-pools") {
        pools.push(Pool::new(source, kafka.clone(), kafka.clone(), "kafka"));
        for resource in resources {
            resource
                .root()
                .discard("its Kafka does not enable strimzi.io/node-pools");
        }
    } else {
        pools.extend(resources.iter().map(|it| Pool::of_resource(it, &kafka)));
        for field in ["replicas", "storage"] {
            kafka
                .get(field)
                .discard("Strimzi ignores it beside node pools");
        }
        for path in [
            "resources",
            "template.kafkaContainer",
            "template.persistentVolumeClaim",
            "template.pod",
        ] {
            if !pools.is_empty() && pools.iter().all(|it| it.spec.at(path).is_set()) {
                kafka.at(path).discard("each pool replaces it");
            }
        }
    }
    for pool in pools.extract_if(.., |it| it.replicas == 0) {
        pool.spec.discard("the pool has no nodes");
    }
    if pools.iter().any(|it| it.is_controller) || is_enabled("strimzi.io/kraft") {
        zookeeper.discard("the cluster has controllers");
    } else if zookeeper.is_set() {
        zookeeper.note("these nodes become a pool of controllers");
        let zookeeper = zookeeper.harmless();
        zookeeper
            .get("metricsConfig")
            .discard("a setting of the JVM");
        pools.push(Pool::new(source, zookeeper.clone(), zookeeper, "zookeeper"));
    }
    // The main pool is the one that can have both roles.
    pools.sort_by_key(|it| (!it.is_broker, !it.is_controller, it.name != MAIN, it.name));
    check_roles(&pools, &kafka);
    pools
}

fn check_roles(pools: &[Pool<'_>], kafka: &Field<'_>) {
    let controllers = || pools.iter().filter(|it| it.is_controller);
    let before: usize = controllers().map(|it| it.replicas).sum();
    let after = match controllers()
        .filter(|it| !it.is_broker)
        .map(|it| it.replicas)
        .sum()
    {
        0 => before.min(3),
        dedicated => dedicated,
    };
    if before == 0 || !pools.iter().any(|it| it.is_broker) {
        kafka.refuse("it needs brokers and controllers: add all its KafkaNodePools to the input");
    } else if after.div_ceil(2) < before.div_ceil(2) {
        kafka.refuse(&format!(
            "the quorum would have {after} voters instead of {before}: move the role controller \
             to a pool of its own, or give it to only three nodes"
        ));
    }
}

/// The brokers with their old and new ids. Without a status or a wish, pools take the lowest free
/// ids in the order of their names.
pub(super) fn brokers<'a>(cluster: &str, pools: &'a [Pool<'a>]) -> Vec<Broker<'a>> {
    let of_kafka = pools
        .iter()
        .enumerate()
        .filter(|(_, it)| it.component == "kafka");
    let mut order: Vec<_> = of_kafka
        .map(|(at, it)| (at, it, it.preferred_ids()))
        .collect();
    order.sort_by_key(|(_, pool, preferred)| (preferred.is_empty(), pool.name));
    let mut taken = BTreeSet::new();
    let mut brokers = Vec::new();
    for (position, pool, preferred) in order {
        let free = preferred
            .into_iter()
            .chain(0..)
            .filter(|it| taken.insert(*it));
        for (ordinal, old_id) in free.take(pool.replicas).enumerate() {
            let old_pod = format!("{cluster}-{}-{old_id}", pool.name);
            brokers.push(Broker {
                id: position * IDS + ordinal,
                old_id,
                old_pod,
                pool,
            });
        }
    }
    brokers.retain(|it| it.pool.is_broker);
    brokers.sort_by_key(|it| it.id);
    brokers
}
