//! Reads the input of a [transition](crate::cluster::model::transition) from the existing objects.
//! Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    cluster::{
        model::{
            names::Names,
            pod_revision::Startup,
            task::Task,
            transition::running::{Exposure, LiveService, Reach, Running},
        },
        observe::objects::{Observed, annotation},
        resources::{
            optional::OptionalObjects,
            revision::{next_pod_startup, template_startup},
            rollout,
        },
    },
    crd::{cluster::KafkaCluster, security::ListenerType},
    credentials::served::{ACLS_STORED, acls_mark},
    kubernetes::manifest::Kind,
};

/// The annotation of the CA's ConfigMap with the allocated addresses. That object stays with the
/// volumes when the cluster is deleted.
pub(super) const ALLOCATED: &str = "kafka.odradek.io/allocated";

/// The listeners of the templates and the pods, without the exposure.
pub(super) fn brokers(names: &Names, observed: &Observed) -> Running {
    let mut running = Running::default();
    let targets = observed.sets.values().filter_map(template_startup);
    let stable = rollout::stored(observed).map(|it| it.1.stable);
    let templates = observed.sets.iter();
    let templates = templates.filter_map(|(name, set)| Some((name, next_pod_startup(set)?)));
    let templates: BTreeMap<_, _> = templates.collect();
    let written: Vec<_> = targets.chain(stable).collect();
    // Without StatefulSets, terminating pods belong to a deleted cluster of the same name.
    let pods = observed.pods.iter();
    let pods: Vec<_> = pods
        .filter(|it| !it.terminating || !observed.sets.is_empty())
        .collect();
    let of_pods = pods.iter().filter_map(|it| it.startup.as_ref());
    for startup in written.iter().chain(templates.values()).chain(of_pods) {
        running.add(startup.network());
    }
    let Some(newest) = running.networks().first().cloned() else {
        return running;
    };
    let layout = observed.layout().unwrap_or_default();
    let mut ids = observed.nodes_in_sets(names, &layout);
    let members = observed
        .claims
        .iter()
        .filter(|it| it.task != Some(Task::Left));
    let named = members
        .map(|it| &it.pod)
        .chain(pods.iter().map(|it| &it.name));
    ids.extend(named.filter_map(|it| layout.broker_of(names, it)));
    for id in ids {
        let Some(range) = layout.range_of(id).filter(|it| !it.controller_only) else {
            continue;
        };
        let name = range.pod(names, id);
        let pod = pods.iter().find(|it| it.name == name);
        let startup = pod.and_then(|it| it.startup.as_ref());
        let startup = startup.or_else(|| templates.get(&range.set(names, id)));
        let node = pod.and_then(|it| it.node_address.as_deref());
        let is_ready = pod.is_some_and(|it| it.ready);
        running.add_broker(
            id,
            startup.map_or(&newest, Startup::network),
            is_ready,
            node,
        );
    }
    running
}

pub(super) fn exposure(names: &Names, observed: &Observed, routes: &OptionalObjects) -> Exposure {
    let object = |kind, name| observed.objects.get(&(kind, name));
    let services = observed.objects.iter().filter(|it| it.0.0 == Kind::Service);
    let hosts = routes.all().filter_map(|((kind, name), route)| {
        let (type_, host) = match kind {
            Kind::Route => (ListenerType::Route, &route["spec"]["host"]),
            _ => (ListenerType::TlsRoute, &route["spec"]["hostnames"][0]),
        };
        Some(((type_, name.clone()), text(host)?))
    });
    let policy = object(Kind::NetworkPolicy, names.brokers());
    let rules = policy.map(|it| serde_json::from_value(it["spec"]["ingress"].clone()));
    let public = object(Kind::ConfigMap, names.authority());
    let allocated = public.and_then(|it| serde_json::from_str(annotation(it, ALLOCATED)?).ok());
    Exposure {
        services: services
            .map(|(key, it)| (key.1.clone(), service(it)))
            .collect(),
        hosts: hosts.collect(),
        rules: rules.map(Result::unwrap_or_default),
        allocated: allocated.unwrap_or_default(),
    }
}

/// Whether the cluster has users, and their ACLs were not stored since its last edit. Only brokers
/// that serve can store them.
pub(super) fn lacks_acls(cluster: &KafkaCluster, names: &Names, observed: &Observed) -> bool {
    let ledger = observed.objects.get(&(Kind::ConfigMap, names.ledger()));
    0 < observed.serving() && ledger.is_some_and(|it| it["data"][ACLS_STORED] != acls_mark(cluster))
}

fn service(service: &Value) -> LiveService {
    let spec = &service["spec"];
    let items = |field: &str| spec[field].as_array().into_iter().flatten();
    let number = |value: &Value| i32::try_from(value.as_i64()?).ok();
    let node_ports =
        items("ports").filter_map(|it| number(&it["port"]).zip(number(&it["nodePort"])));
    let balancer = &service["status"]["loadBalancer"]["ingress"][0];
    LiveService {
        reach: Reach::parse(spec["type"].as_str()),
        address: text(&balancer["hostname"]).or_else(|| text(&balancer["ip"])),
        node_ports: node_ports.collect(),
        source_ranges: items("loadBalancerSourceRanges").filter_map(text).collect(),
    }
}

fn text(value: &Value) -> Option<String> {
    value
        .as_str()
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
}
