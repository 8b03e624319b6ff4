//! A change whose pod could not run stops no broker.

use std::collections::BTreeMap;

use http::StatusCode;
use serde_json::{Value, json};

use super::world::World;

const CORE: &str = "/api/v1/namespaces/default";
const PROBE: &str = "/api/v1/namespaces/default/pods/demo-brokers-preflight";

/// The API server's answer to a new pod. By default the pod has ended at once and is not stored.
/// `None` stores it, so that a test can play the kubelet.
pub(crate) fn admit(
    objects: &BTreeMap<String, Value>,
    query: &str,
    pod: &[u8],
) -> Option<(StatusCode, Value)> {
    let rule = objects.get("/admission/pods");
    if let Some(message) = rule.and_then(|it| it["refusal"].as_str()) {
        let status =
            json!({ "status": "Failure", "reason": "Forbidden", "code": 403, "message": message });
        return Some((StatusCode::FORBIDDEN, status));
    }
    let mut pod: Value = serde_json::from_slice(pod).expect("a pod");
    pod["status"] = json!({ "containerStatuses": [{ "state": { "terminated": {} } }] });
    (rule.is_none() || query.contains("dryRun")).then_some((StatusCode::CREATED, pod))
}

fn set_admission(world: &World, refusal: Option<&str>) {
    let rule = json!({ "metadata": { "name": "pods" }, "refusal": refusal });
    world.server.put("/admission", rule);
}

async fn assert_refused(world: &World, change: Value, part: &str) {
    world.change(change);
    assert_eq!(world.settle().await, [""; 0]);
    world.assert_progress("Ready Stalled PreflightFailed", part);
    assert!(world.brokers.history.lock().is_empty(), "nobody is drained");
}

fn memory(limit: &str) -> Value {
    json!({ "resources": { "limits": { "memory": limit } } })
}

/// Brokers on nodes with 4Gi.
async fn begin() -> World {
    let world = World::new(memory("1Gi")).await;
    let status = json!({ "status": { "allocatable": { "memory": "4Gi" } } });
    for id in 0..3 {
        world.server.patch(
            &format!("/api/v1/nodes/node-demo-broker-{id}"),
            status.clone(),
        );
    }
    world
}

fn pin_volume(world: &World, key: &str, value: &str) {
    let terms =
        json!([{ "matchExpressions": [{ "key": key, "operator": "In", "values": [value] }] }]);
    let volume = json!({
        "metadata": { "name": "volume-demo-broker-0" },
        "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": terms } } },
    });
    world.server.put("/api/v1/persistentvolumes", volume);
}

#[tokio::test]
async fn a_refused_pod_stops_no_broker_unless_the_checks_are_off() {
    let world = begin().await;
    assert_refused(&world, memory("20Mi"), "at least 64Mi").await;
    set_admission(&world, Some("violates PodSecurity"));
    assert_refused(&world, memory("2Gi"), "Pod Security Standard").await;
    world.change(json!({ "rollout": { "skipPreflight": true } }));
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn a_missing_permission_is_a_warning() {
    let world = begin().await;
    set_admission(
        &world,
        Some("User \"operator\" cannot create resource \"pods\""),
    );
    world.server.refuse("/nodes", StatusCode::FORBIDDEN);
    world.change(json!({ "image": "odradek:2" }));
    assert_eq!(world.settle().await.len(), 3);
    assert!(
        world
            .server
            .events()
            .iter()
            .any(|it| it["reason"] == "PreflightSkipped")
    );
}

#[tokio::test]
async fn every_quota_is_checked_without_the_old_pod() {
    let world = begin().await;
    for (name, key, used, hard) in [
        ("a", "pods", "3", "3"),
        ("b", "limits.memory", "3Gi", "4Gi"),
    ] {
        let status = json!({ "used": { key: used }, "hard": { key: hard } });
        let quota = json!({ "metadata": { "name": name }, "status": status });
        world.server.put(&format!("{CORE}/resourcequotas"), quota);
    }
    set_admission(
        &world,
        Some("exceeded quota: a, requested: pods=1, used: pods=3, limited: pods=3"),
    );
    assert_refused(
        &world,
        memory("2049Mi"),
        "limits.memory of the ResourceQuota b",
    )
    .await;
    world.change(memory("2Gi"));
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn missing_objects_and_keys_are_named() {
    let world = begin().await;
    let secret = json!({ "metadata": { "name": "s" }, "data": { "a": "" } });
    world.server.put(&format!("{CORE}/secrets"), secret);
    let volume =
        |kind: &str, source| json!({ "pod": { "volumes": [{ "name": "v", kind: source }] } });
    let items = json!([{ "key": "b", "path": "b" }]);
    for (kind, source, part) in [
        (
            "secret",
            json!({ "secretName": "x" }),
            "secrets/x is missing",
        ),
        (
            "secret",
            json!({ "secretName": "s", "items": items }),
            "no key b",
        ),
        (
            "projected",
            json!({ "sources": [{ "configMap": { "name": "x" } }] }),
            "configmaps/x",
        ),
        (
            "persistentVolumeClaim",
            json!({ "claimName": "x" }),
            "claims/x",
        ),
    ] {
        assert_refused(&world, volume(kind, source), part).await;
    }
    world.change(volume(
        "configMap",
        json!({ "name": "x", "optional": true }),
    ));
    let variable = |key| {
        let source = json!({ "secretKeyRef": { "name": "s", "key": key } });
        json!({ "pod": { "env": [{ "name": "V", "valueFrom": source }] } })
    };
    assert_refused(&world, variable("c"), "no key c").await;
    world.change(variable("a"));
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn a_pod_must_fit_the_node_of_its_local_volume() {
    let world = begin().await;
    pin_volume(&world, "kubernetes.io/hostname", "node-demo-broker-0");
    let containers = [memory("2Gi")];
    let spec = json!({ "nodeName": "node-demo-broker-0", "containers": containers });
    let neighbour = json!({ "metadata": { "name": "app" }, "spec": spec });
    world.server.put("/api/v1/namespaces/other/pods", neighbour);
    for limit in ["5Gi", "3Gi"] {
        assert_refused(&world, memory(limit), "too little free memory").await;
    }
    let selector = json!({ "pod": { "nodeSelector": { "disk": "fast" } } });
    assert_refused(&world, selector, "nodeSelector").await;
}

#[tokio::test]
async fn a_pending_pod_asks_the_autoscaler_for_a_node_while_the_broker_serves() {
    let world = begin().await;
    pin_volume(&world, "topology.kubernetes.io/zone", "north");
    set_admission(&world, None);
    world.change(memory("8Gi"));
    assert_eq!(world.settle().await, [""; 0]);
    let spec = world.server.get(PROBE).unwrap()["spec"].to_string();
    assert!(spec.contains("8Gi") && spec.contains("north") && !spec.contains("nodeName"));
    let conditions = json!([{ "reason": "Unschedulable", "message": "Insufficient memory" }]);
    world
        .server
        .patch(PROBE, json!({ "status": { "conditions": conditions } }));
    assert_eq!(world.settle().await, [""; 0]);
    world.assert_progress("Reconciling WaitingForNodes", "Insufficient memory");
    let status =
        json!({ "conditions": [], "containerStatuses": [{ "state": { "terminated": {} } }] });
    world.server.patch(PROBE, json!({ "status": status }));
    assert_eq!(world.settle().await[0], "demo-broker-0");
}

#[tokio::test]
async fn an_image_is_pulled_first_and_a_revert_leaves_no_pod_behind() {
    let world = begin().await;
    set_admission(&world, None);
    world.change(json!({ "image": "typo:1" }));
    assert_eq!(world.settle().await, [""; 0]);
    let states = json!([{ "state": { "waiting": { "reason": "ErrImagePull" } } }]);
    world
        .server
        .patch(PROBE, json!({ "status": { "containerStatuses": states } }));
    assert_refused(&world, json!({}), "spec.image").await;
    world.change(json!({ "image": null }));
    assert_eq!(world.settle().await, ["demo-brokers-preflight"]);
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
}

#[tokio::test]
async fn a_pod_that_cannot_return_with_the_old_settings_gets_the_new_ones() {
    let world = begin().await;
    set_admission(&world, Some("maximum memory usage per Container is 512Mi"));
    assert_refused(&world, memory("512Mi"), "LimitRange").await;
    world.server.delete(&World::pod(2));
    world.reconcile().await;
    world.settle().await;
    let pod = world.server.get(&World::pod(2)).unwrap();
    assert_eq!(
        pod["spec"]["containers"][0]["resources"]["limits"]["memory"],
        "512Mi"
    );
}
