//! The settings that brokers get when a wish is taken back, and `kubectl rollout restart`.

use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, world::World};

const SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";

fn set_path() -> String {
    format!("{SETS}/demo-broker")
}

/// The image of the next pod.
fn image(world: &World) -> Value {
    let set = world.server.get(&set_path()).expect("it was created");
    set["spec"]["template"]["spec"]["containers"][0]["image"].clone()
}

fn has_line(world: &World, file: &str, line: &str) -> bool {
    let files = world
        .server
        .get("/api/v1/namespaces/default/configmaps/demo-brokers");
    let file = &files.expect("it was created")["data"][file];
    file.as_str().expect("a text").lines().any(|it| it == line)
}

/// Sets an image, and goes on until the first broker's pod has it and does not become ready.
async fn try_image(world: &World, image: &str) {
    world.change(json!({ "image": image }));
    let waiting = json!({ "state": { "waiting": { "reason": "ImagePullBackOff" } } });
    let stuck = json!({ "status": { "conditions": [], "containerStatuses": [waiting] } });
    let mut tried = 0;
    for _ in 0..12 {
        let removed = world.reconcile().await;
        world.server.run_pods();
        for name in removed {
            let path = format!("/api/v1/namespaces/default/pods/{name}");
            let pod = world.server.get(&path).unwrap_or_default();
            if pod["spec"]["containers"][0]["image"] == image {
                world.server.patch(&path, stuck.clone());
                tried += 1;
            }
        }
    }
    assert_eq!(tried, 1, "pods with {image}: {}", world.progress());
}

#[tokio::test]
async fn removing_a_bad_image_returns_to_the_image_that_ran() {
    for replicas in [1, 3] {
        let world = World::new(json!({ "replicas": replicas })).await;
        try_image(&world, "typo:1").await;
        try_image(&world, "typo:2").await;
        world.change(json!({ "image": null }));
        assert_eq!(world.settle().await.len(), 1);
        assert_eq!(image(&world), "odradek:1");
        assert_eq!(world.reason("Ready"), "AllBrokersReady");

        world.change(json!({ "image": "odradek:2" }));
        world.settle().await;
        try_image(&world, "typo:3").await;
        world.change(json!({ "image": null }));
        world.settle().await;
        assert_eq!(image(&world), "odradek:2");
    }
}

#[tokio::test]
async fn removing_a_good_image_is_no_downgrade_even_while_all_brokers_are_down() {
    let world = World::new(json!({})).await;
    world.change(json!({ "image": "odradek:2" }));
    world.settle().await;
    (0..3).for_each(|id| world.make_unready(id));
    world.change(json!({ "image": null }));
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(image(&world), "odradek:2");
}

#[tokio::test]
async fn pods_that_outlive_their_stateful_set_keep_image_and_defaults() {
    let world = World::new(json!({ "image": "odradek:2" })).await;
    world.change(json!({ "image": null }));
    world.settle().await;
    world.server.delete(&set_path());
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(image(&world), "odradek:2");
}

#[tokio::test]
async fn a_wish_for_fewer_brokers_leaves_the_defaults_for_replication() {
    let world = World::new(json!({})).await;
    *world.brokers.silent.lock() = true;
    world.change(json!({ "replicas": 1, "config": { "log.preallocate": false } }));
    world.settle().await;
    assert_eq!(world.server.wanted_pods(), 3);
    for line in [
        "log.preallocate=false",
        "default.replication.factor=3",
        "min.insync.replicas=2",
    ] {
        assert!(
            has_line(&world, "demo-broker-0.properties.1", line),
            "{line}"
        );
    }
}

#[tokio::test]
async fn a_size_that_never_ran_sets_no_default() {
    let world = World {
        server: ApiServer::default(),
        brokers: MemoryBrokers::new(1),
    };
    world.server.put_cluster(json!({ "replicas": 3 }));
    world.reconcile().await;
    world.change(json!({ "replicas": 1 }));
    world.settle().await;
    assert!(has_line(
        &world,
        "demo-broker-0.properties",
        "offsets.topic.replication.factor=1"
    ));
    let file = "demo-broker-0.properties";
    assert!(!has_line(&world, file, "default.replication.factor=3"));
}

/// Does what `kubectl rollout restart` does.
fn request_restart(world: &World, set: &str, at: &str) {
    let annotations = json!({ "kubectl.kubernetes.io/restartedAt": at });
    let template = json!({ "metadata": { "annotations": annotations } });
    let path = format!("{SETS}/{set}");
    world
        .server
        .patch(&path, json!({ "spec": { "template": template } }));
}

#[tokio::test]
async fn rollout_restart_restarts_each_broker_of_its_stateful_sets_once() {
    let world = World::new(json!({ "zones": ["a", "b", "c"] })).await;
    request_restart(&world, "demo-broker-b", "2026-01-01T00:00:00Z");
    assert_eq!(world.settle().await, ["demo-broker-b-0"]);
    assert_eq!(world.brokers.history.lock().len(), 2, "it was drained");

    let sets = ["demo-broker-a", "demo-broker-b", "demo-broker-c"];
    for (second, set) in sets.iter().enumerate() {
        request_restart(&world, set, &format!("2026-01-02T00:00:0{second}Z"));
    }
    let mut restarted = world.settle().await;
    restarted.sort();
    assert_eq!(restarted, sets.map(|set| format!("{set}-0")));
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
}

#[tokio::test]
async fn a_request_from_before_an_upgrade_of_the_operator_restarts_nobody() {
    let world = World::new(json!({})).await;
    let annotations = json!({ "kafka.odradek.io/ignored-restart": null });
    world.server.patch(
        &set_path(),
        json!({ "metadata": { "annotations": annotations } }),
    );
    request_restart(&world, "demo-broker", "2025-01-01T00:00:00Z");
    assert_eq!(world.settle().await, [""; 0]);
    // Kubernetes keeps the field of another manager, which this API server has dropped.
    request_restart(&world, "demo-broker", "2025-01-01T00:00:00Z");
    assert_eq!(world.settle().await, [""; 0]);
    request_restart(&world, "demo-broker", "2026-01-01T00:00:00Z");
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn the_memory_request_reaches_an_old_template_without_a_restart_and_can_be_overridden() {
    let world = World::new(json!({})).await;
    let container = || {
        let set = world.server.get(&set_path()).expect("it was created");
        set["spec"]["template"]["spec"]["containers"][0].clone()
    };
    let mut old = container();
    old["env"] = json!([old["env"][0]]);
    let template = json!({ "spec": { "containers": [old] } });
    for id in 0..3 {
        world.server.patch(&World::pod(id), template.clone());
    }
    let set = json!({ "spec": { "template": template } });
    world.server.patch(&set_path(), set);
    assert_eq!(world.settle().await, [""; 0]);
    let source = &container()["env"][1]["valueFrom"]["resourceFieldRef"];
    assert_eq!(source["resource"], "requests.memory");

    let own = json!({ "name": "ODRADEK_MEMORY_REQUEST", "value": "0" });
    world.change(json!({ "pod": { "env": [own] } }));
    world.settle().await;
    let env = container()["env"].take();
    assert_eq!(env[1]["name"], "ODRADEK_NAMESPACE");
    assert_eq!(env, json!([old["env"][0], env[1], own]));
}
