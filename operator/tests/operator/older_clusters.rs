//! An upgrade of the operator brings the safe defaults to a running cluster. It restarts no broker,
//! cuts off no client, and overrules no user.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{
    firewall::{POLICIES, deny},
    storage::CLUSTER,
    world::World,
};

const PORTS: [i64; 5] = [8080, 9091, 9092, 9093, 9644];

/// A cluster as an earlier operator has left it, with the defaults of its CRD. `metadata` has the
/// traces of the tool that created it.
async fn older(metadata: Value) -> World {
    let world = World::with_storage(json!({ "networkPolicy": false })).await;
    world.change(json!({ "storage": { "retainPersistentVolumes": false } }));
    world.settle().await;
    let mark = "kafka.odradek.io/safe-defaults";
    for (path, object) in world.server.contents() {
        if object["metadata"]["annotations"][mark].is_string() {
            let patch = json!({ "metadata": { "annotations": { mark: null } } });
            world.server.patch(&path, patch);
        }
    }
    assert_eq!(world.reclaim_policies(), ["Delete"; 3]);
    world
        .server
        .patch(CLUSTER, Value::from_iter([("metadata", metadata)]));
    assert!(world.settle().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
    world
}

fn managed(operation: &str, owns_both: bool) -> Value {
    let mut spec = json!({ ".": {}, "f:storage": { ".": {}, "f:size": {} } });
    if owns_both {
        spec["f:networkPolicy"] = json!({});
        spec["f:storage"]["f:retainPersistentVolumes"] = json!({});
    }
    let entry =
        json!({ "manager": "tool", "operation": operation, "fieldsV1": { "f:spec": spec } });
    json!({ "managedFields": [entry] })
}

fn applied(spec: &Value) -> Value {
    let mut metadata = managed("Update", true);
    let manifest = json!({ "spec": spec }).to_string();
    metadata["annotations"]["kubectl.kubernetes.io/last-applied-configuration"] = manifest.into();
    metadata
}

fn warnings(world: &World) -> String {
    world.server.cluster()["status"]["conditions"].to_string()
}

#[tokio::test]
async fn a_stored_false_gives_way_and_a_chosen_one_stays() {
    let chosen = json!({ "networkPolicy": false, "storage": { "retainPersistentVolumes": false } });
    for (metadata, is_obeyed, is_doubtful) in [
        (applied(&json!({})), false, false),
        (applied(&chosen), true, false),
        (managed("Apply", false), false, false),
        (managed("Apply", true), true, false),
        (managed("Update", true), false, true),
    ] {
        let world = older(metadata.clone()).await;
        let policy = if is_obeyed { "Delete" } else { "Retain" };
        assert_eq!(world.reclaim_policies(), [policy; 3], "{metadata}");
        assert_eq!(world.policy().is_none(), is_obeyed, "{metadata}");
        assert_eq!(warnings(&world).contains("StoredDefault"), is_doubtful);
    }
}

#[tokio::test]
async fn only_the_ports_without_clients_are_closed_and_the_status_names_the_rest() {
    let world = older(applied(&json!({}))).await;
    assert_eq!(world.reached_from("stranger", &PORTS), [8080, 9092, 9644]);
    world.assert_says("Warning", "OpenPorts", "the listener plaintext");
    world.assert_says("Warning", "OpenPorts", "the admin port");
    world.server.delete(&format!("{POLICIES}/demo-brokers"));
    world.change(json!({ "restartAt": "2026-01-01T00:00:00Z" }));
    world.settle().await;
    assert_eq!(world.reached_from("stranger", &PORTS), [8080, 9092, 9644]);

    world.change(json!({ "networkPolicy": true }));
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reached_from("stranger", &PORTS), [9092]);
    let peers = json!([{ "podSelector": {} }]);
    let listener = json!({ "name": "plaintext", "port": 9092, "networkPolicyPeers": peers });
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    assert!(world.reached_from("stranger", &PORTS).is_empty());
    assert_eq!(world.reason("Warning"), "NoWarnings");
}

#[tokio::test]
async fn the_open_ports_never_override_another_policy() {
    for is_native in [true, false] {
        let world = older(applied(&json!({}))).await;
        if is_native {
            deny(&world.server, &json!({}), "Ingress");
        } else {
            world.server.install_cilium();
        }
        world.settle().await;
        assert_eq!(world.policy(), None);
        assert_eq!(world.reason("Warning"), "OtherNetworkPolicy");
    }
}
