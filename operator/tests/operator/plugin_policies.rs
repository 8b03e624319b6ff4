//! A new cluster beside the policies of Cilium, Calico and Antrea, and beside baseline policies.
//!
//! Invariant: it has its own NetworkPolicy unless that would override one of them.
#![allow(clippy::unwrap_used)]

use http::StatusCode;
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, world::World};

const CILIUM: &str = "cilium.io/v2/namespaces/default/ciliumnetworkpolicies";
const CILIUM_WIDE: &str = "cilium.io/v2/ciliumclusterwidenetworkpolicies";
const CLUSTER: &str = "kafka.odradek.io/cluster";

/// The cluster is created after a policy in this list below `/apis`.
async fn beside(list: &str, mut policy: Value, prepare: impl FnOnce(&ApiServer)) -> World {
    let server = ApiServer::default();
    server.install_groups(&[list.split_once('/').unwrap().0]);
    let namespace = json!({ "name": "default", "labels": { "team": "data" } });
    server.put("/api/v1/namespaces", json!({ "metadata": namespace }));
    policy["metadata"] = json!({ "name": "theirs" });
    server.put(&format!("/apis/{list}"), policy);
    prepare(&server);
    server.put_cluster(json!({}));
    let brokers = MemoryBrokers::new(3);
    let world = World { server, brokers };
    world.settle().await;
    world
}

fn assert_yields(world: &World, yields: bool, case: &Value) {
    assert_eq!(world.policy().is_none(), yields, "{case}");
    if yields {
        world.assert_says("Warning", "OtherNetworkPolicy", "/theirs closes");
    } else {
        assert_eq!(world.reason("Warning"), "NoWarnings");
    }
}

async fn check(list: &str, yields: bool, spec: Value) {
    let world = beside(list, json!({ "spec": spec }), |_| {}).await;
    assert_yields(&world, yields, &spec);
    if yields {
        world.server.delete(&format!("/apis/{list}/theirs"));
        world.settle().await;
        assert_yields(&world, false, &spec);
    }
}

fn label(key: &str, value: &str) -> Value {
    json!({ "matchLabels": { key: value } })
}

fn default_deny(selector: &Value) -> Value {
    json!({ "endpointSelector": selector, "ingress": [{}] })
}

#[tokio::test]
async fn a_default_deny_of_cilium_stays_closed() {
    let namespace = "k8s:io.kubernetes.pod.namespace";
    for (list, yields, selector) in [
        (CILIUM, true, label(&format!("k8s:{CLUSTER}"), "demo")),
        (CILIUM, false, label("app", "shop")),
        (&CILIUM.replace("default", "shop"), false, json!({})),
        (CILIUM_WIDE, true, label(namespace, "default")),
        (CILIUM_WIDE, false, label(namespace, "shop")),
        (
            CILIUM_WIDE,
            true,
            label("io.cilium.k8s.namespace.labels.team", "data"),
        ),
        (CILIUM_WIDE, false, label("reserved:health", "")),
    ] {
        check(list, yields, default_deny(&selector)).await;
    }
    let mut allowing = default_deny(&json!({}));
    allowing["enableDefaultDeny"] = json!({ "ingress": false });
    for spec in [
        allowing,
        json!({ "endpointSelector": {}, "egress": [{}] }),
        json!({ "nodeSelector": {}, "ingress": [{}] }),
    ] {
        check(CILIUM_WIDE, false, spec).await;
    }
    let several = json!({ "specs": [default_deny(&json!({}))] });
    let world = beside(CILIUM, several.clone(), |_| {}).await;
    assert_yields(&world, true, &several);
    world.change(json!({ "networkPolicy": true }));
    world.settle().await;
    assert_yields(&world, false, &several);
}

#[tokio::test]
async fn calico_counts_from_its_default_tier_on() {
    for api in ["crd.projectcalico.org/v1", "projectcalico.org/v3"] {
        let own = json!({ "selector": format!("{CLUSTER} == 'demo'") });
        let list = format!("{api}/namespaces/default/networkpolicies");
        check(&list, true, own).await;
        for (order, yields) in [(100, false), (2_000_000, true)] {
            let policy = json!({ "spec": { "tier": "ours", "selector": "all()" } });
            let tier = json!({ "metadata": { "name": "ours" }, "spec": { "order": order } });
            let prepare = |it: &ApiServer| it.put(&format!("/apis/{api}/tiers"), tier.clone());
            let world = beside(&format!("{api}/globalnetworkpolicies"), policy, prepare).await;
            assert_yields(&world, yields, &tier);
        }
    }
    let but_system = "projectcalico.org/name not in {'kube-system'} && team == 'data'";
    for (yields, spec) in [
        (true, json!({ "namespaceSelector": but_system })),
        (false, json!({ "namespaceSelector": "team == 'web'" })),
        (false, json!({ "serviceAccountSelector": "has(admin)" })),
        (false, json!({ "selector": "has(kubernetes-host)" })),
        (false, json!({ "types": ["Egress"] })),
        (false, json!({ "egress": [{ "action": "Deny" }] })),
    ] {
        let list = "crd.projectcalico.org/v1/globalnetworkpolicies";
        check(list, yields, spec).await;
    }
}

#[tokio::test]
async fn antrea_and_kubernetes_count_only_with_a_denial_in_the_baseline_tier() {
    let wide = "crd.antrea.io/v1beta1/clusternetworkpolicies";
    let own = "crd.antrea.io/v1beta1/namespaces/default/networkpolicies";
    for (list, yields, tier, action, team) in [
        (wide, true, "baseline", "Drop", "data"),
        (wide, false, "baseline", "Drop", "web"),
        (wide, false, "baseline", "Allow", "data"),
        (wide, false, "securityops", "Drop", "data"),
    ] {
        let to = json!([{ "namespaceSelector": label("team", team) }]);
        let spec = json!({ "tier": tier, "appliedTo": to, "ingress": [{ "action": action }] });
        check(list, yields, spec).await;
    }
    let rule = json!({ "action": "Reject", "appliedTo": [{ "podSelector": {} }] });
    check(own, true, json!({ "tier": "Baseline", "ingress": [rule] })).await;

    let old = "policy.networking.k8s.io/v1alpha1/baselineadminnetworkpolicies";
    let new = "policy.networking.k8s.io/v1alpha2/clusternetworkpolicies";
    let pods =
        |it| json!({ "pods": { "namespaceSelector": {}, "podSelector": label(CLUSTER, it) } });
    for (list, yields, tier, subject) in [
        (old, true, None, json!({ "namespaces": {} })),
        (new, true, Some("Baseline"), pods("demo")),
        (new, false, Some("Baseline"), pods("other")),
        (new, false, Some("Admin"), pods("demo")),
    ] {
        let spec = json!({ "tier": tier, "subject": subject, "ingress": [{ "action": "Deny" }] });
        check(list, yields, spec).await;
    }
}

#[tokio::test]
async fn policies_that_the_operator_may_not_read_change_no_decision() {
    let hide = |it: &ApiServer| it.refuse("/cilium.io/", StatusCode::FORBIDDEN);
    let policy = json!({ "spec": default_deny(&json!({})) });
    let world = beside(CILIUM, policy.clone(), hide).await;
    assert_yields(&world, false, &policy);

    let world = beside(CILIUM, policy.clone(), |_| {}).await;
    hide(&world.server);
    world.settle().await;
    assert_eq!(world.policy(), None);
    world.server.refuse_nothing();
    world.server.delete(&format!("/apis/{CILIUM}/theirs"));
    world.settle().await;
    assert_yields(&world, false, &policy);
}
