//! Volumes that grow, that are in the wrong place, or that only seem to be lost.

use http::StatusCode;
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, world::World};

const ZONE: &str = "topology.kubernetes.io/zone";
const NODE_NAME: &str = "node-demo-broker-1";
const NODE: &str = "/api/v1/nodes/node-demo-broker-1";
const TOPOLVM: &str = "topology.topolvm.io/node";

fn put_volume(world: &World, pod: &str, key: &str, value: &str) {
    let rule = json!({ "key": key, "operator": "In", "values": [value] });
    let required = json!({ "nodeSelectorTerms": [{ "matchExpressions": [rule] }] });
    let volume = json!({
        "metadata": { "name": format!("volume-{pod}") },
        "spec": { "nodeAffinity": { "required": required } },
    });
    world.server.put("/api/v1/persistentvolumes", volume);
}

/// Three brokers. The volume of broker 1 needs a node with this label, and its pod finds none.
async fn pending(key: &str, value: &str) -> World {
    let world = World::new(json!({ "repair": { "afterSeconds": 0 } })).await;
    put_volume(&world, "demo-broker-1", key, value);
    world.make_unschedulable(1);
    world
}

/// The reason and the message of the condition `Stalled`, if it is true.
fn stall(world: &World) -> String {
    let cluster = world.server.cluster();
    let conditions = cluster["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    let stalled = conditions.find(|it| it["type"] == "Stalled" && it["status"] == "True");
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    stalled.map_or_else(String::new, |it| {
        format!("{}: {}", text(&it["reason"]), text(&it["message"]))
    })
}

#[track_caller]
fn assert_stalled(world: &World, reason: &str, remedy: &str) {
    let stall = stall(world);
    assert!(
        stall.starts_with(reason) && stall.contains(remedy),
        "{stall}"
    );
}

#[tokio::test]
async fn a_local_volume_of_any_driver_is_lost_only_with_its_node() {
    for key in [TOPOLVM, "openebs.io/nodename", "openebs.io/nodeid"] {
        // The Node has just registered, and lacks the label of the driver.
        let world = pending(key, NODE_NAME).await;
        assert!(world.settle().await.is_empty(), "{key}");
        world.server.delete(NODE);
        let removed = world.settle().await;
        assert_eq!(removed, ["data-demo-broker-1", "demo-broker-1"], "{key}");
    }
}

#[tokio::test]
async fn a_disk_that_has_moved_to_another_node_with_its_label_is_not_lost() {
    let world = pending("openebs.io/nodeid", "pool7").await;
    let labels = json!({ "openebs.io/nodeid": "pool7" });
    let successor = json!({ "metadata": { "name": "successor", "labels": labels } });
    world.server.put("/api/v1/nodes", successor);
    world.server.delete(NODE);
    assert!(world.settle().await.is_empty());
}

#[tokio::test]
async fn a_network_volume_in_a_zone_without_nodes_is_not_lost() {
    for key in [ZONE, "topology.ebs.csi.aws.com/zone", "example.com/san"] {
        let world = pending(key, "west").await;
        let annotations = json!({ "volume.kubernetes.io/selected-node": NODE_NAME });
        let patch = json!({ "metadata": { "annotations": annotations } });
        world.server.patch(&World::claim(1), patch);
        world.server.delete(NODE);
        assert!(world.settle().await.is_empty(), "{key}");
    }
}

#[tokio::test]
async fn a_list_of_nodes_that_fails_proves_no_loss() {
    let world = pending(TOPOLVM, NODE_NAME).await;
    world.server.delete(NODE);
    world.server.refuse("/nodes", StatusCode::BAD_GATEWAY);
    assert!(world.settle().await.is_empty());
}

#[tokio::test]
async fn a_local_volume_on_a_node_that_is_out_of_service_needs_a_person() {
    let world = pending(TOPOLVM, NODE_NAME).await;
    for (key, remedy) in [
        ("node.kubernetes.io/unschedulable", None),
        ("gpu", Some("change the node, or spec.pod")),
        (
            "node.kubernetes.io/out-of-service",
            Some("kubectl delete node node-demo-broker-1"),
        ),
    ] {
        let taints = json!([{ "key": key, "effect": "NoSchedule" }]);
        let patch = json!({ "spec": { "taints": taints } });
        world.server.patch(NODE, patch);
        assert!(world.settle().await.is_empty());
        match remedy {
            Some(remedy) => assert_stalled(&world, "VolumeOnUnusableNode", remedy),
            None => assert_eq!(stall(&world), ""),
        }
    }
}

#[tokio::test]
async fn a_volume_in_another_zone_stalls_a_new_cluster() {
    for (key, value) in [("topology.gke.io/zone", "y"), (TOPOLVM, "in-y")] {
        let world = World {
            server: ApiServer::default(),
            brokers: MemoryBrokers::new(3),
        };
        let node = json!({ "metadata": { "name": "in-y", "labels": { ZONE: "y" } } });
        world.server.put("/api/v1/nodes", node);
        world.server.put_cluster(json!({ "zones": ["x", "y"] }));
        world.reconcile().await;
        world.server.run_pods();
        for pod in ["demo-broker-b-0", "demo-broker-a-0"] {
            assert!(!stall(&world).starts_with("VolumeInOtherZone"));
            put_volume(&world, pod, key, value);
            let condition = json!({ "type": "PodScheduled", "reason": "Unschedulable" });
            let status = json!({ "conditions": [condition], "containerStatuses": [] });
            let patch = json!({ "spec": { "nodeName": null }, "status": status });
            let path = format!("/api/v1/namespaces/default/pods/{pod}");
            world.server.patch(&path, patch);
            assert!(world.reconcile().await.is_empty());
        }
        let remedy = "delete pvc data-demo-broker-a-0";
        assert_stalled(&world, "VolumeInOtherZone", remedy);
    }
}

#[tokio::test]
async fn a_pod_that_has_the_next_zone_of_its_set_does_not_blame_its_volume() {
    let world = World::new(json!({ "zones": ["x", "y", "z"] })).await;
    put_volume(&world, "demo-broker-a-0", ZONE, "x");
    let condition = json!({ "type": "PodScheduled", "reason": "Unschedulable" });
    let patch = json!({
        "spec": { "nodeName": null, "nodeSelector": { ZONE: "w" } },
        "status": { "conditions": [condition], "containerStatuses": [] },
    });
    let pod = "/api/v1/namespaces/default/pods/demo-broker-a-0";
    world.server.patch(pod, patch);
    world.reconcile().await;
    assert_eq!(stall(&world), "");
}

#[tokio::test]
async fn each_lost_volume_that_stays_names_its_remedy() {
    type Gate = fn(&World);
    let gates: [(Gate, &str); 4] = [
        (
            |it| it.change(json!({ "repair": { "replaceVolumes": false } })),
            "Set that field to true, or run: kubectl -n default annotate --overwrite kafkacluster \
             demo kafka.odradek.io/discard-volumes=volume-demo-broker-1 && kubectl -n default \
             delete pvc data-demo-broker-1",
        ),
        (|it| it.make_unready(2), "Bring back the other brokers"),
        (
            |it| it.brokers.single.lock().push("orders-0".to_owned()),
            "To give up the records that only this volume has",
        ),
        (
            |it| it.server.refuse("claims/data", StatusCode::FORBIDDEN),
            "volumes.replace",
        ),
    ];
    for (close, remedy) in gates {
        let world = pending(TOPOLVM, NODE_NAME).await;
        world.server.delete(NODE);
        world.reconcile().await;
        close(&world);
        assert!(world.settle().await.is_empty());
        assert_stalled(&world, "VolumeLost", remedy);
    }
}

#[tokio::test]
async fn a_deleted_volume_is_replaced_although_its_pod_has_a_node() {
    let world = World::new(json!({ "repair": { "afterSeconds": 0 } })).await;
    let status = json!({ "status": { "conditions": [], "containerStatuses": [] } });
    world.server.patch(&World::pod(1), status);
    let lost = json!({ "status": { "phase": "Lost" } });
    world.server.patch(&World::claim(1), lost);
    let removed = world.settle().await;
    assert_eq!(removed, ["data-demo-broker-1", "demo-broker-1"]);
}

#[tokio::test]
async fn a_full_volume_is_kept() {
    let world = World::new(json!({})).await;
    world.make_unready(1);
    let said = "the log directory has failed: No space left on device";
    said.clone_into(&mut world.brokers.readiness.lock());
    assert!(world.settle().await.is_empty());
    assert_stalled(&world, "VolumeFull", "raise spec.storage.size");
}

#[tokio::test]
async fn a_size_that_one_volume_cannot_reach_is_taken_back() {
    let world = World::new(json!({})).await;
    let report = |id, capacity: &str, state: Option<&str>| {
        let status = json!({
            "capacity": { "storage": capacity },
            "allocatedResourceStatuses": { "storage": state },
        });
        let patch = json!({ "status": status });
        world.server.patch(&World::claim(id), patch);
    };
    let reached = || world.server.cluster()["status"]["storageSize"].clone();
    for id in 0..3 {
        report(id, "1Gi", Some("ControllerResizeInProgress"));
    }
    world.change(json!({ "storage": { "size": "9Gi" } }));
    world.settle().await;
    assert_eq!(world.reason("Ready"), "GrowingVolumes");

    report(0, "9Gi", None);
    report(1, "9Gi", None);
    report(2, "1Gi", Some("ControllerResizeInfeasible"));
    world.settle().await;
    assert_stalled(&world, "VolumesCannotGrow", "lower spec.storage.size");
    assert_eq!(reached(), "1Gi");

    world.change(json!({ "storage": { "size": "2Gi" } }));
    world.settle().await;
    let claim = world.server.get(&World::claim(2)).unwrap();
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "2Gi");
    report(2, "1Gi", Some("NodeResizePending"));
    world.settle().await;
    assert_eq!(world.reason("Ready"), "GrowingFileSystems");

    report(2, "2Gi", None);
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
    assert_eq!(world.reason("Warning"), "NoWarnings");
    assert_eq!(reached(), "2Gi");
}
