//! Objects of applications with a cluster's labels, and the selectors that must leave them out.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{handshakes::CORE, world::World};

const BUDGET: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/demo-brokers";
const POLICY: &str = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/demo-brokers";
const MONITOR: &str = "/apis/monitoring.coreos.com/v1/namespaces/default/podmonitors/demo-brokers";
const BOOTSTRAP: &str = "/api/v1/namespaces/default/services/demo-kafka";

async fn world() -> World {
    World::new(json!({ "networkPolicy": true, "podMonitor": true })).await
}

fn spec(world: &World, path: &str) -> Value {
    world.server.get(path).unwrap()["spec"].take()
}

/// A broker's pod, with the label that Kubernetes adds.
fn broker(world: &World, id: usize) -> Option<Value> {
    let mut pod = world.server.get(&World::pod(id))?;
    let metadata = &mut pod["metadata"];
    metadata["labels"]["statefulset.kubernetes.io/pod-name"] = metadata["name"].clone();
    Some(pod)
}

/// The objects that apply to a pod, by the rules of Kubernetes.
fn selected_by(world: &World, pod: &Value) -> Vec<&'static str> {
    let labels = &pod["metadata"]["labels"];
    let has = |all: &Value| {
        all.as_object()
            .unwrap()
            .iter()
            .all(|(key, it)| labels[key] == *it)
    };
    let matches = |selector: &Value| {
        let mut more = selector["matchExpressions"]
            .as_array()
            .into_iter()
            .flatten();
        has(&selector["matchLabels"])
            && more.all(|it| {
                it["operator"] == "Exists" && labels[it["key"].as_str().unwrap()].is_string()
            })
    };
    let serves = |port: &Value| {
        let mut own = pod["spec"]["containers"][0]["ports"]
            .as_array()
            .into_iter()
            .flatten();
        port["targetPort"].is_number() || own.any(|it| it["name"] == port["targetPort"])
    };
    let bootstrap = spec(world, BOOTSTRAP);
    let policy = spec(world, POLICY);
    let mut rules = policy["ingress"].as_array().unwrap().iter();
    let for_brokers = rules.find(|it| it["ports"].is_null());
    let headless = spec(world, &format!("{CORE}/services/demo-brokers"));
    let ports = bootstrap["ports"].as_array().unwrap();
    let all = [
        (
            "bootstrap",
            has(&bootstrap["selector"]) && ports.iter().all(serves),
        ),
        ("headless", has(&headless["selector"])),
        ("budget", matches(&spec(world, BUDGET)["selector"])),
        ("monitor", matches(&spec(world, MONITOR)["selector"])),
        ("policy", matches(&policy["podSelector"])),
        (
            "peer",
            matches(&for_brokers.unwrap()["from"][0]["podSelector"]),
        ),
    ];
    all.iter().filter(|it| it.1).map(|it| it.0).collect()
}

fn put_application(world: &World, labels: &Value) -> Value {
    let pod = json!({
        "metadata": { "name": "demo-broker-ui-0", "labels": labels },
        "status": { "podIP": "10.9.9.9", "conditions": [{ "type": "Ready", "status": "True" }] },
    });
    world.server.put(&format!("{CORE}/pods"), pod.clone());
    pod
}

#[tokio::test]
async fn an_application_is_no_broker_whichever_labels_it_copies() {
    let world = world().await;
    let pod = put_application(&world, &json!({ "kafka.odradek.io/cluster": "demo" }));
    assert!(world.settle().await.is_empty());
    assert_eq!(selected_by(&world, &pod), [""; 0]);
    assert_eq!(world.reason("Warning"), "NoWarnings");

    let set = spec(
        &world,
        "/apis/apps/v1/namespaces/default/statefulsets/demo-broker",
    );
    let pod = put_application(&world, &set["template"]["metadata"]["labels"]);
    world.change(json!({ "restartAt": "2026-01-01T00:00:00Z" }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(selected_by(&world, &pod), ["headless"]);
    world.assert_says("Warning", "ForeignPod", "demo-broker-ui-0");
    assert_eq!(world.evictions(), 1);

    let pod = put_application(&world, &broker(&world, 0).unwrap()["metadata"]["labels"]);
    assert!(world.settle().await.is_empty());
    assert!(!selected_by(&world, &pod).contains(&"bootstrap"));
    assert_eq!(spec(&world, BUDGET)["maxUnavailable"], 0);
    assert_eq!(world.server.cluster()["status"]["readyReplicas"], 3);
}

#[tokio::test]
async fn the_objects_of_an_application_are_left_alone() {
    let world = world().await;
    let labels = &world.server.get(BOOTSTRAP).unwrap()["metadata"]["labels"];
    let crashing = json!([{ "state": { "waiting": { "reason": "CrashLoopBackOff" } } }]);
    let objects = [
        (format!("{CORE}/pods"), "app-0"),
        (format!("{CORE}/services"), "demo-kafka-metrics"),
        (format!("{CORE}/persistentvolumeclaims"), "data-app-0"),
        (
            "/apis/apps/v1/namespaces/default/statefulsets".into(),
            "app",
        ),
    ];
    let before = objects.map(|(collection, name)| {
        let mut object = json!({
            "metadata": { "name": name, "labels": labels },
            "spec": { "replicas": 1, "volumeName": "app" },
            "status": { "containerStatuses": crashing },
        });
        object["metadata"]["labels"]["controller-revision-hash"] = json!("app-1");
        world.server.put(&collection, object);
        let path = format!("{collection}/{name}");
        (world.server.get(&path), path)
    });
    world.change(json!({ "deletionPolicy": "Delete" }));
    world.settle().await;
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
    for (object, path) in before {
        assert_eq!(world.server.get(&path), object);
    }
}

#[tokio::test]
async fn every_broker_stays_selected_while_its_port_gets_another_name() {
    let world = world().await;
    world.change(json!({ "listeners": [{ "name": "plaintext", "port": 9092, "tls": true }] }));
    for _ in 0..15 {
        world.reconcile().await;
        world.server.run_pods();
        for pod in (0..3).filter_map(|id| broker(&world, id)) {
            assert_eq!(selected_by(&world, &pod).len(), 6);
        }
    }
    assert_eq!(
        spec(&world, BOOTSTRAP)["ports"][0]["targetPort"],
        "tls-9092"
    );
}

#[tokio::test]
async fn an_annotation_for_the_autoscaler_comes_and_goes_without_a_restart() {
    const KEY: &str = "karpenter.sh/do-not-disrupt";
    let world = world().await;
    let annotation = || broker(&world, 1).unwrap()["metadata"]["annotations"][KEY].take();
    for value in [json!("true"), Value::Null] {
        world.change(json!({ "pod": { "annotations": { KEY: value } } }));
        assert!(world.settle().await.is_empty());
        assert_eq!(annotation(), value);
    }
    let by_hand = json!({ "metadata": { "annotations": { KEY: "true" } } });
    world.server.patch(&World::pod(1), by_hand);
    world.settle().await;
    assert_eq!(annotation(), "true");
}

#[tokio::test]
async fn prometheus_gets_the_admin_port_and_its_settings_until_they_are_removed() {
    let world = world().await;
    let before = [POLICY, MONITOR].map(|it| spec(&world, it));
    let rules = json!([{ "action": "labeldrop", "regex": "topic" }]);
    let metrics = json!({ "namespaces": ["watch"], "interval": "5s", "metricRelabelings": rules });
    world.change(json!({ "metrics": metrics }));
    assert!(world.settle().await.is_empty());
    let namespace = json!({ "matchLabels": { "kubernetes.io/metadata.name": "watch" } });
    let rule = &spec(&world, POLICY)["ingress"][2];
    assert_eq!(rule["from"], json!([{ "namespaceSelector": namespace }]));
    assert_eq!(rule["ports"], json!([{ "port": 9644, "protocol": "TCP" }]));
    assert_eq!(
        spec(&world, MONITOR)["podMetricsEndpoints"],
        json!([{ "port": "metrics", "interval": "5s", "metricRelabelings": rules }])
    );
    world.change(json!({ "metrics": null }));
    world.settle().await;
    assert_eq!([POLICY, MONITOR].map(|it| spec(&world, it)), before);
}
