//! Users and platforms add to the pods, PVCs and Services of a running cluster.

use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, world::World};

const SET: &str = "/apis/apps/v1/namespaces/default/statefulsets/demo-broker";
const SERVICE: &str = "/api/v1/namespaces/default/services/demo-kafka";
const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";

fn metadata(world: &World, path: &str) -> Value {
    world.server.get(path).expect("it exists")["metadata"].clone()
}

#[tokio::test]
async fn labels_reach_existing_claims_and_services_and_leave_again_without_a_restart() {
    let first = json!({ "labels": { "version": "1.1" }, "annotations": { "a.io/b": true } });
    let world = World::new(json!({ "volumeClaims": first, "services": first })).await;
    let by_hand = json!({ "metadata": { "labels": { "by": "hand" } } });
    world.server.patch(&World::claim(0), by_hand);

    let second = json!({ "labels": { "version": "1.10" }, "annotations": null });
    world.change(json!({ "volumeClaims": second, "services": second }));
    assert_eq!(world.settle().await, [""; 0]);
    for path in [&World::claim(0), SERVICE] {
        let metadata = metadata(&world, path);
        assert_eq!(metadata["labels"]["version"], "1.10", "{path}");
        assert_eq!(metadata["annotations"].get("a.io/b"), None, "{path}");
    }

    world.change(json!({ "volumeClaims": null, "services": null }));
    assert_eq!(world.settle().await, [""; 0]);
    for path in [&World::claim(0), SERVICE] {
        let labels = &metadata(&world, path)["labels"];
        assert_eq!(labels.get("version"), None, "{path}");
        assert_eq!(labels["kafka.odradek.io/cluster"], "demo", "{path}");
    }
    assert_eq!(metadata(&world, &World::claim(0))["labels"]["by"], "hand");
}

#[tokio::test]
async fn every_claim_is_protected_from_argo_cd() {
    let world = World::new(json!({})).await;
    for (id, options) in [(0, json!(null)), (1, json!("Prune=confirm, Replace=false"))] {
        let patch = json!({ "metadata": { "annotations": { SYNC_OPTIONS: options } } });
        world.server.patch(&World::claim(id), patch);
    }
    assert_eq!(world.settle().await, [""; 0]);
    let options = |id| metadata(&world, &World::claim(id))["annotations"][SYNC_OPTIONS].clone();
    assert_eq!(options(0), "Prune=false,Delete=false");
    assert_eq!(options(1), "Prune=false,Delete=false,Replace=false");

    for annotations in [json!({ SYNC_OPTIONS: "Prune=true" }), json!(null)] {
        world.change(json!({ "volumeClaims": { "annotations": annotations } }));
        world.settle().await;
        assert_eq!(options(2), "Prune=false,Delete=false");
    }
}

fn assign_ids(server: &ApiServer, first: u32) {
    let annotations = json!({ "openshift.io/sa.scc.uid-range": format!("{first}/10000") });
    let namespace = json!({ "metadata": { "name": "default", "annotations": annotations } });
    server.put("/api/v1/namespaces", namespace);
}

fn ids(world: &World) -> [Value; 2] {
    let pod = world.server.get(&World::pod(0)).expect("it runs");
    ["runAsUser", "fsGroup"].map(|id| pod["spec"]["securityContext"][id].clone())
}

#[tokio::test]
async fn a_cluster_that_never_ran_takes_the_ids_of_its_namespace_and_follows_them() {
    let world = World {
        server: ApiServer::default(),
        brokers: MemoryBrokers::new(1),
    };
    world.server.put_cluster(json!({ "replicas": 1 }));
    world.reconcile().await;
    assign_ids(&world.server, 1_000_680_000);
    world.settle().await;
    assert_eq!(ids(&world), [1_000_680_000; 2]);

    world.change(json!({ "pod": { "labels": { "team": "data" } } }));
    assert_eq!(world.settle().await.len(), 1);
    assert_eq!(ids(&world), [1_000_680_000; 2]);

    // A backup is restored in another namespace.
    assign_ids(&world.server, 1_000_990_000);
    world.server.delete(&World::pod(0));
    world.settle().await;
    assert_eq!(ids(&world), [1_000_990_000; 2]);
}

#[tokio::test]
async fn a_cluster_that_has_run_keeps_its_ids() {
    let world = World::new(json!({ "replicas": 1 })).await;
    assign_ids(&world.server, 1_000_680_000);
    assert_eq!(world.settle().await, [""; 0]);
    world.server.delete(&World::pod(0));
    world.settle().await;
    assert_eq!(ids(&world), [10_001; 2]);
}

#[tokio::test]
async fn brokers_that_serve_beside_stuck_sidecars_are_not_deleted_together() {
    let sidecar = |image| json!({ "pod": { "containers": [{ "name": "agent", "image": image }] } });
    let world = World::new(sidecar("agent:1")).await;
    let running = json!({ "running": { "startedAt": "2026-01-01T00:00:00Z" } });
    let statuses = json!([
        { "name": "agent", "state": { "waiting": { "reason": "CrashLoopBackOff" } } },
        { "name": "broker", "ready": true, "state": running },
    ]);
    for id in 0..3 {
        let patch = json!({
            "metadata": { "labels": { "controller-revision-hash": "old" } },
            "status": { "conditions": [], "containerStatuses": statuses },
        });
        world.server.patch(&World::pod(id), patch);
    }
    world
        .server
        .patch(SET, json!({ "status": { "updateRevision": "new" } }));
    world.change(sidecar("agent:2"));
    let removed = world.reconcile().await;
    assert!(removed.len() <= 1, "{removed:?}");
}

#[tokio::test]
async fn pods_get_the_specified_grace_period() {
    let world = World::new(json!({})).await;
    world.change(json!({ "pod": { "terminationGracePeriodSeconds": 180 } }));
    assert_eq!(world.settle().await.len(), 3);
    let pod = world.server.get(&World::pod(1)).expect("the pod is back");
    assert_eq!(pod["spec"]["terminationGracePeriodSeconds"], 180);
}
