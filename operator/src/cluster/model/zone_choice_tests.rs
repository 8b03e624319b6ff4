use k8s_openapi::api::storage::v1 as storage;
use serde_json::{Value, from_value, json};

use super::*;
use crate::{cluster::model::scheduling::ZONE, crd::cluster::PodSettings};

const NOW: &str = "2026-01-01T12:00:00Z";

fn node(zone: &str) -> Value {
    json!({ "metadata": { "labels": { ZONE: zone } } })
}

fn tainted(zone: &str, key: &str, since: &str) -> Value {
    let mut node = node(zone);
    let taint = json!({ "key": key, "effect": "NoExecute", "timeAdded": since });
    node["spec"] = json!({ "taints": [taint] });
    node
}

fn requiring(rules: &Value) -> Value {
    json!({ "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{ "matchExpressions": rules }],
    }}}})
}

fn class_in(zones: &[&str]) -> StorageClass {
    let rule = json!({ "key": "topology.ebs.csi.aws.com/zone", "values": zones });
    let class = json!({ "allowedTopologies": [{ "matchLabelExpressions": [rule] }] });
    from_value::<storage::StorageClass>(class).unwrap().into()
}

/// The chosen zones and the doubt, as one text.
fn choose(pod: &Value, class: &StorageClass, nodes: &[Value]) -> String {
    let pod: PodSettings = from_value(pod.clone()).unwrap();
    let mut survey = Survey::new(Demands::new(&pod), class, NOW.parse().unwrap());
    for node in nodes {
        survey.add(&from_value(node.clone()).unwrap());
    }
    let Choice { zones, doubt } = survey.choose();
    format!("[{}]{}", zones.join(" "), doubt.unwrap_or_default())
}

fn of_nodes(nodes: &[Value]) -> String {
    choose(&json!({}), &StorageClass::default(), nodes)
}

#[test]
fn three_zones_and_one_zone_leave_no_doubt() {
    assert_eq!(of_nodes(&["c", "a", "b", "a"].map(node)), "[a b c]");
    assert_eq!(of_nodes(&["a", "a"].map(node)), "[]");
    assert_eq!(of_nodes(&[json!({})]), "[]");
    assert!(of_nodes(&["a", "b"].map(node)).starts_with("[a b]only two zones"));
    let many: Vec<Value> = (10..30).map(|it| node(&format!("z{it}"))).collect();
    assert!(of_nodes(&many).ends_with("z17 z18]"));
}

#[test]
fn a_zone_in_maintenance_comes_last_and_only_if_it_is_needed() {
    let cordoned = tainted("a", "node.kubernetes.io/unschedulable", NOW);
    assert_eq!(
        of_nodes(&[cordoned.clone(), node("b"), node("c")]),
        "[b c a]the nodes in a are cordoned or not ready"
    );
    let nodes = [cordoned.clone(), node("b"), node("c"), node("d")];
    assert_eq!(of_nodes(&nodes), "[b c d]");
    let nodes = [node("a"), cordoned, node("b"), node("c")];
    assert_eq!(of_nodes(&nodes), "[a b c]");
}

#[test]
fn a_node_that_is_down_for_long_is_no_evidence() {
    let with_down = |since| {
        let down = tainted("c", "node.kubernetes.io/unreachable", since);
        of_nodes(&[node("a"), node("b"), down])
    };
    assert!(with_down("2026-01-01T11:55:00Z").starts_with("[a b c]"));
    let late = with_down("2026-01-01T11:00:00Z");
    assert_eq!(late, "[a b]no node in c takes the pods");
}

#[test]
fn the_affinity_and_the_class_exclude_zones() {
    let nodes = ["a", "b", "c", "d", "e"].map(node);
    let pod = requiring(&json!([{ "key": ZONE, "operator": "NotIn", "values": ["a"] }]));
    let class = class_in(&["a", "b", "c", "d"]);
    assert_eq!(choose(&pod, &class, &nodes), "[b c d]");
    assert_eq!(choose(&pod, &class_in(&["a", "b"]), &nodes), "[]");
}

#[test]
fn a_pool_without_nodes_gets_only_zones_that_somebody_has_listed() {
    let others = ["a", "b", "c"].map(node);
    let any = StorageClass::default();
    let pool = json!({ "key": "pool", "operator": "Exists" });
    let pod = requiring(&json!([pool]));
    let unlisted = choose(&pod, &any, &others);
    assert_eq!(unlisted, "[]no node in a, b, c takes the pods");
    let by_class = choose(&pod, &class_in(&["a", "x", "y"]), &others);
    assert_eq!(by_class, "[a x y]no node takes the pods yet");
    let zones = json!({ "key": ZONE, "operator": "In", "values": ["a", "b", "x"] });
    let by_affinity = choose(&requiring(&json!([pool, zones])), &any, &others);
    assert_eq!(by_affinity, "[a b x]no node takes the pods yet");
    let partly = choose(&requiring(&json!([zones])), &any, &others);
    assert_eq!(partly, "[a b]no node in x takes the pods");
}

#[test]
fn fault_domains_are_no_zones() {
    let nodes = ["0", "1", "2"].map(|domain| {
        let mut node = node(domain);
        node["spec"] = json!({ "providerID": "azure:///subscriptions/1" });
        node
    });
    assert_eq!(of_nodes(&nodes), "[]");
}
