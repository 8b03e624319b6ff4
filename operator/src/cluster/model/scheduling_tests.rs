use serde_json::{Value, from_value, json};

use super::*;

fn fit(pod: &Value, node: &Value) -> Fit {
    let pod: PodSettings = from_value(pod.clone()).unwrap();
    Demands::new(&pod).fit(&from_value(node.clone()).unwrap())
}

fn requiring(terms: &Value) -> Value {
    json!({ "affinity": { "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": terms },
    }}})
}

fn rule(key: &str, operator: &str, values: &[&str]) -> Value {
    json!({ "key": key, "operator": operator, "values": values })
}

fn node() -> Value {
    json!({ "metadata": { "name": "node1", "labels": { "pool": "kafka", "cores": "16" } } })
}

#[test]
fn each_operator_of_a_node_affinity_counts() {
    for (rule, is_met) in [
        (rule("pool", "In", &["web", "kafka"]), true),
        (rule("pool", "In", &["web"]), false),
        (rule("missing", "In", &[""]), false),
        (rule("pool", "NotIn", &["kafka"]), false),
        (rule("pool", "NotIn", &["web"]), true),
        (rule("missing", "NotIn", &["web"]), true),
        (rule("pool", "Exists", &[]), true),
        (rule("missing", "Exists", &[]), false),
        (rule("pool", "DoesNotExist", &[]), false),
        (rule("missing", "DoesNotExist", &[]), true),
        (rule("cores", "Gt", &["8"]), true),
        (rule("cores", "Gt", &["16"]), false),
        (rule("cores", "Lt", &["100"]), true),
        (rule("cores", "Lt", &["16"]), false),
        (rule("pool", "Lt", &["16"]), false),
        (rule("pool", "Like", &["kafka"]), false),
    ] {
        let pod = requiring(&json!([{ "matchExpressions": [rule] }]));
        assert_eq!(fit(&pod, &node()) == Fit::Now, is_met, "{rule}");
    }
}

#[test]
fn a_node_must_meet_all_rules_of_one_term() {
    let yes = rule("pool", "Exists", &[]);
    let no = rule("gpu", "Exists", &[]);
    let name = |operator| rule("metadata.name", operator, &["node1"]);
    for (terms, is_met) in [
        (json!([{ "matchExpressions": [yes, no] }]), false),
        (
            json!([{ "matchExpressions": [no] }, { "matchExpressions": [yes] }]),
            true,
        ),
        (json!([{ "matchFields": [name("In")] }]), true),
        (
            json!([{ "matchExpressions": [yes], "matchFields": [name("NotIn")] }]),
            false,
        ),
        (json!([{}]), false),
        (json!([]), false),
    ] {
        let fit = fit(&requiring(&terms), &node());
        assert_eq!(fit == Fit::Now, is_met, "{terms}");
    }
    let mut both = requiring(&json!([{ "matchExpressions": [yes] }]));
    both["nodeSelector"] = json!({ "pool": "web" });
    assert_eq!(fit(&both, &node()), Fit::Never);
}

#[test]
fn a_tainted_node_counts_for_pods_that_tolerate_the_taint() {
    let taint = json!({ "key": "only", "value": "kafka", "effect": "NoSchedule" });
    let node = json!({ "spec": { "taints": [taint] } });
    for (toleration, expected) in [
        (json!({ "operator": "Exists" }), Fit::Now),
        (json!({ "key": "only", "operator": "Exists" }), Fit::Now),
        (taint.clone(), Fit::Now),
        (json!({ "key": "only", "value": "web" }), Fit::Never),
        (
            json!({ "key": "only", "operator": "Exists", "effect": "NoExecute" }),
            Fit::Never,
        ),
        (json!({ "key": "other", "operator": "Exists" }), Fit::Never),
    ] {
        let pod = json!({ "tolerations": [toleration] });
        assert_eq!(fit(&pod, &node), expected, "{toleration}");
    }
}

#[test]
fn taints_of_maintenance_keep_a_pod_away_only_for_a_while() {
    for (keys, expected) in [
        (&["node.kubernetes.io/unschedulable"][..], Fit::Later),
        (&["node.kubernetes.io/not-ready"], Fit::Later),
        (&["node.cilium.io/agent-not-ready"], Fit::Later),
        (&["karpenter.sh/disrupted"], Fit::Later),
        (&[OUT_OF_SERVICE], Fit::Never),
        (&["node-role.kubernetes.io/control-plane"], Fit::Never),
        (&["node.kubernetes.io/not-ready", "gpu"], Fit::Never),
    ] {
        let taints = keys.iter();
        let taints = taints.map(|key| json!({ "key": key, "effect": "NoSchedule" }));
        let node = json!({ "spec": { "taints": taints.collect::<Value>() } });
        assert_eq!(fit(&json!({}), &node), expected, "{keys:?}");
    }
}

#[test]
fn a_number_is_a_fault_domain_only_on_azure() {
    for (provider, label, is_zone) in [
        ("azure:///subscriptions/1", "0", false),
        ("azure:///subscriptions/1", "westeurope-1", true),
        ("", "0", true),
        ("", "", false),
    ] {
        let node = json!({
            "metadata": { "labels": { ZONE: label } },
            "spec": { "providerID": provider },
        });
        let node: Node = from_value(node).unwrap();
        assert_eq!(node.zone().is_some(), is_zone, "{provider} {label}");
    }
}

#[test]
fn zones_are_listed_only_if_every_term_lists_some() {
    let zones = |terms: Value| {
        let pod: PodSettings = from_value(requiring(&terms)).unwrap();
        Demands::new(&pod).zones().map(Vec::from_iter)
    };
    let some = json!({ "matchExpressions": [
        rule(ZONE, "In", &["a", "b"]),
        rule(ZONE, "NotIn", &["b"]),
    ]});
    let more = json!({ "matchExpressions": [rule("topology.gke.io/zone", "In", &["c"])] });
    let any = json!({ "matchExpressions": [rule("pool", "Exists", &[])] });
    assert_eq!(zones(json!([some, more])).unwrap(), ["a", "c"]);
    assert_eq!(zones(json!([some, any])), None);
}
