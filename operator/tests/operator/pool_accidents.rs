//! Somebody deletes the PVCs of a few nodes that have the last copies, in a large cluster.

use serde_json::{Value, json};

use super::{
    storage::{CLAIMS, PODS},
    volume_accidents::watch,
    world::World,
};

fn controllers(brokers: usize, replicas: usize) -> Value {
    let pool = json!({ "name": "q", "roles": ["controller"], "replicas": replicas });
    json!({ "replicas": brokers, "pools": [pool] })
}

/// Clusters, each with nodes that it cannot lose although they are fewer than half of all.
fn minorities() -> [(Value, &'static [&'static str]); 4] {
    let pool = json!({ "name": "b", "roles": ["broker"], "replicas": 2 });
    [
        (controllers(4, 3), &["pool-q-0", "pool-q-1", "pool-q-2"]),
        (controllers(2, 1), &["pool-q-0"]),
        (controllers(1, 3), &["broker-0"]),
        (
            json!({ "replicas": 3, "pools": [pool] }),
            &["pool-b-0", "pool-b-1"],
        ),
    ]
}

/// With this policy no PV is retained in advance, so the operator must see the danger.
async fn unretained(mut spec: Value) -> World {
    spec["deletionPolicy"] = "Delete".into();
    World::with_storage(spec).await
}

fn delete(world: &World, kind: &str, nodes: &[&str]) {
    for node in nodes {
        world.server.delete(&format!("{kind}demo-{node}"));
    }
}

/// The PVCs go at once, and Kubernetes reclaims their PVs before the operator looks.
async fn assert_survives_without_claims(world: &World, nodes: &[&str]) {
    let volumes = world.bound_volumes();
    delete(world, CLAIMS, nodes);
    world.settle_storage().await;
    assert_eq!(
        world.bound_volumes(),
        volumes,
        "{nodes:?}: {}",
        world.progress()
    );
    world.assert_progress("Ready AllBrokersReady", "");
}

#[tokio::test(start_paused = true)]
async fn nodes_whose_pods_and_then_pvcs_are_deleted_get_their_pvs_back() {
    for (spec, nodes) in minorities() {
        let world = unretained(spec).await;
        watch(&world, || delete(&world, PODS, nodes)).await;
        assert_survives_without_claims(&world, nodes).await;
    }
}

#[tokio::test]
async fn pending_nodes_whose_pvcs_are_deleted_get_their_pvs_back() {
    let with_only_replica = (controllers(4, 3), &["broker-3"][..]);
    for (spec, nodes) in minorities().into_iter().chain([with_only_replica]) {
        let world = unretained(spec).await;
        world.brokers.single.lock().push("notes-0".to_owned());
        for node in nodes {
            world.make_pod_unschedulable(&format!("{PODS}demo-{node}"));
        }
        world.settle().await;
        // Only a new pod gets a node here.
        delete(&world, PODS, nodes);
        assert_survives_without_claims(&world, nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_retains_no_pv_and_an_outage_only_until_it_ends() {
    for (nodes, policy) in [
        (["broker-0", "pool-q-0"], "Delete"),
        (["pool-q-0", "pool-q-1"], "Retain"),
    ] {
        let world = unretained(controllers(4, 3)).await;
        watch(&world, || delete(&world, PODS, &nodes)).await;
        world.reconcile().await;
        assert_eq!(world.reclaim_policies(), [policy; 7]);
        world.settle().await;
        assert_eq!(world.reclaim_policies(), ["Delete"; 7]);
    }
}

#[tokio::test]
async fn a_broker_whose_pod_cannot_be_created_gets_its_pv_back() {
    let world = unretained(json!({})).await;
    world.brokers.single.lock().push("notes-0".to_owned());
    delete(&world, PODS, &["broker-0"]);
    world.reconcile().await;
    world.age_waits(10);
    world.reconcile().await;
    assert_survives_without_claims(&world, &["broker-0"]).await;
}

#[tokio::test]
async fn a_broker_that_is_pending_for_any_reason_is_explained_and_gets_its_pv_back() {
    let refused = json!({
        "type": "PodScheduled", "status": "False", "reason": "SchedulerError", "message": "denied",
    });
    for (conditions, said) in [(json!([refused]), "denied"), (json!([]), "no scheduler")] {
        let world = unretained(json!({})).await;
        world.brokers.single.lock().push("notes-0".to_owned());
        let pending = json!({
            "metadata": { "creationTimestamp": "2025-12-31T23:59:00Z" },
            "spec": { "nodeName": null },
            "status": { "conditions": conditions, "containerStatuses": [] },
        });
        world.server.patch(&World::pod(0), pending);
        world.reconcile().await;
        world.age_waits(10);
        world.reconcile().await;
        world.assert_progress("Reconciling", &format!("0 is not scheduled: {said}"));
        assert_eq!(world.reclaim_policies(), ["Retain", "Delete", "Delete"]);
        delete(&world, PODS, &["broker-0"]);
        assert_survives_without_claims(&world, &["broker-0"]).await;
    }
}
