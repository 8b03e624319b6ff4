use std::sync::Arc;

use odradek_client::{Uuid, cluster::image::Partition, uuid_text};
use serde_json::{Value, json};

use super::*;
use crate::{brokers::dynamic_configs::means_the_same, topic::status};

const DEFAULTS: &Defaults = &Defaults {
    leaving: std::collections::BTreeSet::new(),
    brokers: 3,
    staying: 3,
    partitions: 1,
    replication_factor: 1,
};

/// A KafkaTopic named `name`, created in that second, whose topic has this id.
fn resource(name: &str, second: u32, id: Option<u128>, spec: Value) -> Declared {
    let mut spec = spec;
    spec["cluster"] = json!("demo");
    let id = id.map(|id| uuid_text(Uuid::from_u128(id)));
    let stored = serde_json::from_value(json!({
        "apiVersion": "kafka.odradek.io/v1alpha1",
        "kind": "KafkaTopic",
        "metadata": {
            "name": name,
            "namespace": "default",
            "creationTimestamp": format!("2026-01-01T00:00:{second:02}Z"),
        },
        "spec": spec,
        "status": { "topicId": id },
    }));
    Declared::new(&stored.unwrap())
}

/// The steps by the names of their resources.
fn plan(
    resources: &[&Declared],
    existing: &Existing,
    defaults: &Defaults,
) -> BTreeMap<String, TopicStep> {
    let cluster = cluster(&Value::Null);
    let owners = Owners::default();
    let plan = super::plan(resources, &cluster, &owners, existing, defaults).into_iter();
    plan.map(|((_, name), it)| (name, it.step)).collect()
}

fn cluster(allowed: &Value) -> KafkaCluster {
    let spec = json!({ "storage": { "size": "1Gi" }, "allowedNamespaces": allowed });
    let metadata = json!({ "name": "demo", "namespace": "default" });
    serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
}

/// Brokers 0 to 2 and the topic `orders` with id 7, two partitions and `retention.ms=5`.
fn existing() -> Existing {
    let partition = |index| Partition {
        index,
        leader: Some(0),
        leader_epoch: None,
        replicas: vec![0],
        isr: vec![0],
        offline: Vec::new(),
    };
    let topic = Topic {
        name: Arc::from("orders"),
        id: Uuid::from_u128(7),
        internal: false,
        partitions: [(0, partition(0)), (1, partition(1))].into(),
    };
    let config = BTreeMap::from([("retention.ms".to_owned(), "5".to_owned())]);
    Existing {
        brokers: (0..3).map(|id| (id, None)).collect(),
        topics: BTreeMap::from([("orders".to_owned(), topic)]),
        configs: BTreeMap::from([("orders".to_owned(), config)]),
        ..Existing::default()
    }
}

fn step_of(resource: &Declared) -> TopicStep {
    plan(&[resource], &existing(), DEFAULTS)
        .remove(&resource.key().1)
        .unwrap()
}

fn reason(step: &TopicStep) -> &str {
    match step {
        TopicStep::Stall { reason, .. } => reason,
        _ => "",
    }
}

#[test]
fn a_topic_that_is_missing_is_created_where_there_is_room() {
    let config = json!({ "partitions": 2, "minInSyncReplicas": 1, "config": { "a": 1 } });
    let TopicStep::Create {
        assignments,
        config,
    } = step_of(&resource("new", 0, None, config))
    else {
        panic!("the topic does not exist");
    };
    assert_eq!(assignments, [[1], [2]]);
    let expected = [("a", "1"), ("min.insync.replicas", "1")];
    assert_eq!(
        config,
        expected
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    );
    let refused = step_of(&resource("new", 0, None, json!({ "replicationFactor": 4 })));
    assert_eq!(reason(&refused), "TooFewBrokers");
}

#[test]
fn a_topic_waits_for_a_broker_that_starts_again() {
    let mut existing = existing();
    existing.brokers.remove(&2);
    let new = resource("new", 0, None, json!({ "replicationFactor": 3 }));
    let grown = json!({ "partitions": 3, "config": { "retention.ms": 5 } });
    let grown = resource("orders", 0, Some(7), grown);
    let steps = plan(&[&new, &grown], &existing, DEFAULTS);
    let message = "the replication factor is 3, but only 2 of 3 brokers are ready".to_owned();
    assert_eq!(steps["new"], TopicStep::Wait { message });
    assert!(matches!(steps["orders"], TopicStep::Grow { .. }));
}

#[test]
fn a_topic_of_somebody_else_is_taken_over_only_as_it_is() {
    let same = json!({ "partitions": 2, "config": { "retention.ms": 5 } });
    assert_eq!(
        step_of(&resource("orders", 0, None, same.clone())),
        TopicStep::Nothing
    );
    let more = json!({ "partitions": 3, "config": { "retention.ms": 5 } });
    for other_id in [None, Some(8)] {
        let step = step_of(&resource("orders", 0, other_id, more.clone()));
        assert_eq!(reason(&step), "TopicDiffers");
        let step = step_of(&resource("orders", 0, other_id, json!({ "partitions": 2 })));
        assert_eq!(reason(&step), "TopicDiffers");
    }
}

#[test]
fn a_topic_of_ours_follows_its_resource() {
    let ours = |spec| step_of(&resource("orders", 0, Some(7), spec));
    let same = json!({ "retention.ms": 5 });
    let grown = ours(json!({ "partitions": 3, "config": same }));
    assert!(matches!(grown, TopicStep::Grow { total: 3, assignments } if assignments.len() == 1));
    let changed = ours(json!({ "config": { "cleanup.policy": "compact" } }));
    let changes = [("cleanup.policy", Some("compact")), ("retention.ms", None)];
    let changes = changes.map(|(key, value)| (key.to_owned(), value.map(str::to_owned)));
    assert_eq!(
        changed,
        TopicStep::Configure {
            changes: changes.into()
        }
    );
    assert_eq!(
        reason(&ours(json!({ "partitions": 1 }))),
        "TooManyPartitions"
    );
    assert_eq!(
        reason(&ours(json!({ "replicationFactor": 4 }))),
        "TooFewBrokers"
    );
}

#[test]
fn a_topic_gets_more_replicas_where_its_partitions_are_and_on_other_brokers() {
    let resource = resource("orders", 0, Some(7), json!({ "replicationFactor": 2 }));
    let mut existing = existing();
    let step = |existing: &Existing| plan(&[&resource], existing, DEFAULTS).remove("orders");
    let Some(TopicStep::Move { targets }) = step(&existing) else {
        panic!("{:?}", step(&existing));
    };
    assert_eq!(targets.len(), 2);
    let topic = existing.topics.get_mut("orders").unwrap();
    for (index, brokers) in targets {
        assert_eq!((brokers[0], brokers.len()), (0, 2));
        topic.partitions.get_mut(&index).unwrap().replicas = brokers;
    }
    // Only the configuration still differs.
    assert!(matches!(step(&existing), Some(TopicStep::Configure { .. })));
}

#[test]
fn a_value_that_the_brokers_write_in_their_own_way_is_no_change() {
    for (specified, stored) in [
        ("compact, delete", "compact,delete"),
        ("compact,compact", "compact"),
        ("True", "true"),
        ("+5", "5"),
        ("0.50", "0.50"),
    ] {
        assert!(means_the_same(specified, stored), "{specified}");
    }
    for (one, other) in [
        ("compact", "compact,delete"),
        ("-1", "1"),
        ("", "5"),
        ("a", "A"),
    ] {
        assert!(!means_the_same(one, other), "{one}, {other}");
    }
    let spec = json!({ "config": { "retention.ms": "+5" } });
    assert_eq!(
        step_of(&resource("orders", 0, Some(7), spec)),
        TopicStep::Nothing
    );
}

#[test]
fn of_two_resources_for_one_topic_the_older_has_it() {
    let older = resource("z", 1, None, json!({ "topicName": "events" }));
    let younger = resource("events", 2, None, json!({}));
    let steps = plan(&[&younger, &older], &existing(), DEFAULTS);
    assert!(matches!(steps["z"], TopicStep::Create { .. }));
    assert_eq!(reason(&steps["events"]), "Conflict");
}

#[test]
fn a_resource_that_has_its_topic_keeps_it_against_an_older_one() {
    let older = resource("a", 1, None, json!({ "topicName": "orders" }));
    let holder = resource("orders", 2, Some(7), json!({}));
    let steps = plan(&[&older, &holder], &existing(), DEFAULTS);
    assert!(matches!(steps["orders"], TopicStep::Configure { .. }));
    assert_eq!(reason(&steps["a"]), "Conflict");
}

#[test]
fn leaving_brokers_get_a_new_topic_only_if_it_needs_them() {
    let shrinking = &Defaults {
        leaving: [2].into(),
        staying: 2,
        ..*DEFAULTS
    };
    for (replicas, highest) in [(2, 1), (3, 2)] {
        let spec = json!({ "partitions": 6, "replicationFactor": replicas });
        let steps = plan(&[&resource("new", 0, None, spec)], &existing(), shrinking);
        let TopicStep::Create { assignments, .. } = &steps["new"] else {
            panic!("{steps:?}");
        };
        assert_eq!(assignments.iter().flatten().max(), Some(&highest));
    }
}

#[test]
fn a_move_to_a_stopped_broker_is_a_wait_for_that_broker() {
    let mut existing = existing();
    existing.moving.insert(TopicPartition::new("orders", 0));
    assert!(!wait_for_moves(&existing).is_change());
    assert!(matches!(wait_for_moves(&existing), TopicStep::Move { .. }));
    existing.brokers.remove(&0);
    assert!(matches!(wait_for_moves(&existing), TopicStep::Wait { .. }));
}

#[test]
fn a_guest_gets_a_name_that_is_granted_to_others_only_from_the_owner_of_the_cluster() {
    let acl = json!({ "resource": "topic", "prefix": "{namespace}_", "operations": ["All"] });
    let grants = json!([{ "namespace": "team-*", "acls": [acl] }]);
    let cluster = cluster(&json!({ "users": ["team-*"], "grants": grants }));
    let given = json!({ "data": { "team-a_log": "team-b" } });
    for (namespace, record, expected) in [
        ("team-b", None, "Conflict"),
        ("team-b", Some(&given), ""),
        ("team-a", None, ""),
        ("default", None, ""),
    ] {
        let mut log = resource("log", 0, None, json!({ "topicName": "team-a_log" }));
        log.resource.metadata.namespace = Some(namespace.to_owned());
        let owners = Owners::read(record);
        let plan = super::plan(&[&log], &cluster, &owners, &existing(), DEFAULTS);
        assert_eq!(reason(&plan[&log.key()].step), expected, "{namespace}");
    }
}

#[test]
fn large_topics_of_one_namespace_leave_room_for_a_thousand_of_another() {
    let topic = |namespace: &str, nth: usize, second, partitions: i32| {
        let spec = json!({ "partitions": partitions });
        let mut topic = resource(&format!("{namespace}-{nth}"), second, None, spec);
        topic.resource.metadata.namespace = Some(namespace.to_owned());
        topic
    };
    let large = (0..150).map(|nth| topic("bank", nth, 0, 10_000));
    let all: Vec<_> = large
        .chain((0..1_000).map(|nth| topic("shop", nth, 1, 12)))
        .collect();
    let steps = plan(&all.iter().collect::<Vec<_>>(), &existing(), DEFAULTS);
    let created = |prefix: &str| {
        let own = steps.iter().filter(|(name, _)| name.starts_with(prefix));
        own.filter(|(_, step)| step.is_change()).count()
    };
    assert_eq!((created("bank"), created("shop")), (4, 1_000));
    assert!(matches!(steps["bank-99"], TopicStep::Wait { .. }));
}

#[test]
fn refused_topics_come_last_and_keep_their_message() {
    let spec = json!({ "partitions": 10_000 });
    let failure = status::TopicFailure::Refused("no such config".to_owned());
    let refused = |nth: u32| {
        let mut topic = resource(&format!("old-{nth}"), nth, None, spec.clone());
        let step = TopicStep::Configure {
            changes: BTreeMap::new(),
        };
        let planned = Planned {
            step,
            manages: true,
        };
        let now = k8s_openapi::jiff::Timestamp::UNIX_EPOCH;
        let status = status::status(&topic, &planned, Some(&failure), &existing(), now);
        topic.resource.status = Some(status);
        topic
    };
    let mut all: Vec<_> = (0..5).map(refused).collect();
    all.push(resource("new", 9, None, spec.clone()));
    let steps = plan(&all.iter().collect::<Vec<_>>(), &existing(), DEFAULTS);
    assert!(steps["new"].is_change() && steps["old-3"].is_change());
    let message = "the brokers refuse the change: no such config".to_owned();
    assert_eq!(steps["old-4"], TopicStep::stall("Refused", message));
}
