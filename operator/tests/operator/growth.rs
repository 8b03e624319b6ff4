//! Volumes that grow by themselves.

use http::StatusCode;
use odradek_operator::brokers::loads::FileSystem;
use serde_json::{Value, json};

use super::{replication::CLAIMS, world::World};

/// Three empty volumes of 1Gi, which may double up to 3Gi.
async fn growing() -> World {
    let world = World::new(json!({})).await;
    world.change(json!({ "storage": { "autoGrow": { "limit": "3Gi", "stepPercent": 100 } } }));
    provide(&world, 1);
    world
}

/// The storage driver gives all volumes this size.
fn provide(world: &World, gib: u64) {
    for id in 0..3 {
        let status = json!({ "status": { "capacity": { "storage": format!("{gib}Gi") } } });
        world.server.patch(&World::claim(id), status);
        fill(world, id as i32, gib, 0);
    }
}

fn fill(world: &World, id: i32, gib: u64, percent: u64) {
    let total_bytes = gib << 30;
    let free_bytes = total_bytes * (100 - percent) / 100;
    world.brokers.load.lock().file_systems.insert(
        id,
        FileSystem {
            total_bytes,
            free_bytes,
        },
    );
}

/// The requests of all PVCs when the operator has come to rest.
async fn requests(world: &World) -> Vec<Value> {
    assert!(world.settle().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
    let claims = world
        .server
        .select(|path| path.starts_with(CLAIMS))
        .into_values();
    claims
        .map(|mut it| it["spec"]["resources"]["requests"]["storage"].take())
        .collect()
}

#[track_caller]
fn assert_warning(world: &World, part: &str) {
    let shown = world.shown("Warning");
    assert!(shown.contains(part), "{shown}");
}

#[tokio::test]
async fn all_volumes_grow_one_step_at_a_time_up_to_the_limit() {
    let world = growing().await;
    fill(&world, 1, 1, 74);
    assert_eq!(requests(&world).await, ["1Gi"; 3]);
    fill(&world, 1, 1, 75);
    assert_eq!(requests(&world).await, ["2Gi"; 3]);
    assert_warning(&world, "waits for the storage driver");
    assert!(
        world
            .server
            .events()
            .iter()
            .any(|it| it["reason"] == "VolumesExpanding")
    );

    provide(&world, 2);
    world.server.delete(&World::claim(2));
    world.server.delete(&World::pod(2));
    assert_eq!(
        requests(&world).await,
        ["2Gi"; 3],
        "a new volume catches up"
    );
    assert_warning(&world, "NoWarnings");

    fill(&world, 0, 2, 90);
    assert_eq!(requests(&world).await, ["3Gi"; 3]);
    provide(&world, 3);
    fill(&world, 0, 3, 90);
    assert_eq!(requests(&world).await, ["3Gi"; 3]);
    assert_warning(
        &world,
        "broker-0 is over 75 % full, and has reached storage.autoGrow.limit",
    );
}

#[tokio::test]
async fn a_pool_grows_by_its_own_settings() {
    let world = growing().await;
    let storage = json!({ "size": "10Gi", "autoGrow": { "limit": "1Ti" } });
    world.change(json!({ "pools": [{ "name": "large", "replicas": 1, "storage": storage }] }));
    world.brokers.existing.lock().brokers.insert(100, None);
    world.settle().await;
    let status = json!({ "status": { "capacity": { "storage": "10Gi" } } });
    world
        .server
        .patch(&format!("{CLAIMS}/data-demo-pool-large-0"), status);
    fill(&world, 100, 10, 80);
    assert_eq!(requests(&world).await, ["1Gi", "1Gi", "1Gi", "15Gi"]);
}

#[tokio::test]
async fn a_failed_expansion_is_reported_and_its_request_stays() {
    let world = growing().await;
    fill(&world, 1, 1, 80);
    world.settle().await;
    let error = json!({ "type": "ControllerResizeError", "status": "True", "message": "no room" });
    world.server.patch(
        &World::claim(1),
        json!({ "status": { "conditions": [error] } }),
    );
    assert_eq!(requests(&world).await, ["2Gi"; 3]);
    assert_warning(&world, "cannot grow (no room)");
    assert_eq!(world.look().await.1, [""; 0]);
}

#[tokio::test]
async fn the_status_says_why_volumes_cannot_grow() {
    let world = growing().await;
    world.brokers.load.lock().file_systems.remove(&2);
    fill(&world, 1, 500, 80);
    assert_eq!(requests(&world).await, ["1Gi"; 3]);
    assert_warning(&world, "demo-broker-2 does not report");
    assert_warning(&world, "does not have the size of the PVC");

    fill(&world, 1, 1, 80);
    world
        .server
        .refuse("persistentvolumeclaims/data", StatusCode::FORBIDDEN);
    assert_eq!(requests(&world).await, ["1Gi"; 3]);
    assert_warning(&world, "cannot request 2Gi");
}

#[tokio::test]
async fn a_class_without_expansion_is_reported_before_a_volume_fills() {
    let world = growing().await;
    let class = json!({ "metadata": { "name": "fixed" }, "provisioner": "test" });
    world
        .server
        .put("/apis/storage.k8s.io/v1/storageclasses", class);
    world.server.patch(
        &World::claim(0),
        json!({ "spec": { "storageClassName": "fixed" } }),
    );
    world.settle().await;
    assert_warning(&world, "fixed lacks allowVolumeExpansion");
}
