//! Somebody deletes StatefulSets, PVCs, PVs, the namespace or the CRD.

use std::{ops::Range, sync::Arc, time::Duration};

use http::StatusCode;
use odradek_operator::run::Scope;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    operator,
    storage::{CLUSTER, VOLUMES},
    topic_namespaces::OWNERS,
    topic_world,
    users::writer,
    world::World,
};

const SET: &str = "/apis/apps/v1/namespaces/default/statefulsets/demo-broker";
const BUDGET: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/demo-brokers";
const READY: &str = "Ready AllBrokersReady";

/// With this policy no PV is retained in advance, so the operator must see the danger.
async fn unretained() -> World {
    World::with_storage(json!({ "deletionPolicy": "Delete" })).await
}

fn delete_claims(world: &World, ids: Range<usize>) {
    ids.for_each(|id| world.mark_deleted(&World::claim(id)));
}

fn delete_pods(world: &World, ids: Range<usize>) {
    ids.for_each(|id| world.server.delete(&World::pod(id)));
}

fn has_event(world: &World, reason: &str) -> bool {
    world
        .server
        .events()
        .iter()
        .any(|it| it["reason"] == reason)
}

/// Gives the PVCs the owner that earlier operators set for `deletionPolicy: Delete`.
fn own_claims(world: &World, uid: &Value) {
    let owner =
        json!({ "apiVersion": "v1alpha1", "kind": "KafkaCluster", "name": "demo", "uid": uid });
    for id in 0..3 {
        let patch = json!({ "metadata": { "ownerReferences": [owner] } });
        world.server.patch(&World::claim(id), patch);
    }
}

/// The whole operator sees an accident, and gets 50 ms: less than it waits before it reconciles.
pub(crate) async fn watch(world: &World, accident: impl FnOnce()) {
    let context = Arc::new(operator(&world.server, &world.brokers));
    let scope = Scope::Namespace("default".to_owned());
    let story = async {
        sleep(Duration::from_millis(1500)).await;
        accident();
        sleep(Duration::from_millis(50)).await;
    };
    tokio::select! {
        () = Box::pin(crate::run(&scope, context)) => panic!("it ended"),
        () = story => {}
    }
}

#[tokio::test]
async fn the_pvcs_of_a_released_operator_leave_their_statefulset_without_a_restart() {
    let world = World::new(json!({ "deletionPolicy": "Delete" })).await;
    let server = &world.server;
    let field = "persistentVolumeClaimRetentionPolicy";
    let policy = |it| json!({ "whenDeleted": it, "whenScaled": it });
    server.patch(SET, json!({ "spec": { field: policy("Delete") } }));
    let owner = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s", "uid": "s" });
    server.patch(
        &World::claim(0),
        json!({ "metadata": { "ownerReferences": [owner] } }),
    );
    assert!(world.settle().await.is_empty());
    assert_eq!(server.get(SET).unwrap()["spec"][field], policy("Retain"));
    let owners = server.get(&World::claim(0)).unwrap()["metadata"]["ownerReferences"].take();
    assert_eq!(owners, json!([]));
}

#[tokio::test]
async fn terminating_pvcs_stop_all_restarts_and_each_broker_gets_its_volume_back() {
    for (replicas, deleted, has_only_replica) in
        [(3, 3, false), (3, 2, false), (1, 1, false), (3, 1, true)]
    {
        let world =
            World::with_storage(json!({ "replicas": replicas, "deletionPolicy": "Delete" })).await;
        world
            .brokers
            .single
            .lock()
            .extend(has_only_replica.then(|| "notes-0".to_owned()));
        let volumes = world.bound_volumes();
        delete_claims(&world, 0..deleted);
        world.change(json!({ "image": "odradek:2" }));
        assert!(world.settle().await.is_empty());
        world.change(json!({ "image": null }));
        assert!(world.settle().await.is_empty());
        assert_eq!(
            world.server.get(BUDGET).unwrap()["spec"]["maxUnavailable"],
            0
        );
        assert!(has_event(&world, "VolumeRetained"));
        for id in 0..deleted {
            world.assert_progress(
                "Ready Stalled PvcTerminating",
                &format!("delete pod demo-broker-{id}"),
            );
            world.server.delete(&World::pod(id));
            world.settle_storage().await;
        }
        world.assert_progress(READY, "");
        assert_eq!(world.bound_volumes(), volumes);
        assert_eq!(world.reclaim_policies(), vec!["Delete"; replicas]);
    }
}

#[tokio::test]
async fn a_paused_cluster_is_protected_and_no_pod_is_named_while_partitions_need_it() {
    let world = unretained().await;
    world.change(json!({ "paused": true }));
    world.brokers.in_sync.lock().push(vec![0, 1]);
    delete_claims(&world, 0..3);
    world.reconcile().await;
    world.assert_progress("Ready Stalled PvcTerminating", "Next: wait");
    assert_eq!(world.reclaim_policies(), ["Retain"; 3]);
}

#[tokio::test]
async fn one_replicated_or_discarded_volume_is_replaced() {
    for is_discarded in [false, true] {
        let world = World::with_storage(json!({})).await;
        let old = world.bound_volumes().remove(0);
        world
            .brokers
            .single
            .lock()
            .extend(is_discarded.then(|| "notes-0".to_owned()));
        delete_claims(&world, 0..1);
        world.reconcile().await;
        world.discard(if is_discarded { &old } else { "" });
        world.reconcile().await;
        delete_pods(&world, 0..1);
        world.run_storage();
        world.settle().await;
        world.assert_progress(READY, "");
        assert!(!world.bound_volumes().contains(&old) && has_event(&world, "VolumeReleased"));
        assert!(world.server.get(&format!("{VOLUMES}/{old}")).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_loses_pvcs_pods_and_statefulsets_at_once_returns_by_itself() {
    let world = unretained().await;
    let volumes = world.bound_volumes();
    watch(&world, || delete_claims(&world, 0..3)).await;
    assert!(has_event(&world, "PvcDeleted"));
    world.server.delete(SET);
    delete_pods(&world, 0..3);
    world.settle_storage().await;
    world.assert_progress(READY, "");
    assert_eq!(world.bound_volumes(), volumes);
}

#[tokio::test]
async fn volumes_that_were_retained_in_advance_replace_the_empty_ones_after_an_outage() {
    let world = World::with_storage(json!({})).await;
    let volumes = world.bound_volumes();
    delete_claims(&world, 0..3);
    delete_pods(&world, 0..3);
    world.run_storage();
    assert_ne!(world.bound_volumes(), volumes);
    world.brokers.told.lock().clear();
    *world.brokers.silent.lock() = true;
    assert!(
        world.reconcile().await.is_empty(),
        "the new volumes may have records"
    );
    *world.brokers.silent.lock() = false;
    assert_eq!(world.reconcile().await.len(), 3);
    assert!(world.brokers.told.lock().is_empty());
    world.settle_storage().await;
    world.assert_progress(READY, "");
    assert_eq!(world.bound_volumes(), volumes);
    assert_eq!(world.reclaim_policies(), ["Retain"; 3]);
}

#[tokio::test]
async fn without_the_right_on_pvs_a_person_gets_the_command_and_only_a_person_resets() {
    let world = unretained().await;
    world.server.refuse(VOLUMES, StatusCode::FORBIDDEN);
    delete_claims(&world, 0..3);
    assert!(world.settle().await.is_empty());
    let command = format!("kubectl patch pv {} -p", world.bound_volumes().join(" "));
    world.assert_progress("Ready Stalled PvcTerminating", &command);
    delete_pods(&world, 0..3);
    world.discard("another-cluster");
    world.settle_storage().await;
    world.assert_progress("Stalled AllVolumesLost", "discard-volumes=a-cluster");
    world.discard("a-cluster");
    world.settle_storage().await;
    world.assert_progress(READY, "");
}

#[tokio::test]
async fn a_new_cluster_whose_pvcs_miss_the_saved_pvs_starts_empty_only_on_request() {
    let world = World::with_storage(json!({})).await;
    for (id, name) in world.bound_volumes().iter().enumerate() {
        let of_a_zone = json!({ "uid": null, "name": format!("data-demo-broker-a-{id}") });
        let saved = json!({ "persistentVolumeReclaimPolicy": "Retain", "claimRef": of_a_zone });
        let path = format!("{VOLUMES}/{name}");
        world.server.patch(&path, json!({ "spec": saved }));
    }
    delete_claims(&world, 0..3);
    world.server.delete_cluster();
    world.run_storage();
    world.server.put_cluster(json!({}));
    world.settle_storage().await;
    world.assert_progress("Stalled CannotRebindVolume", "discard-volumes=a-cluster");
    world.discard("a-cluster");
    world.settle_storage().await;
    world.assert_progress(READY, "");
}

#[tokio::test]
async fn pvs_that_are_retained_in_advance_return_after_a_deletion_without_an_operator() {
    let world = World::with_storage(json!({})).await;
    let volumes = world.bound_volumes();
    delete_claims(&world, 0..3);
    world.server.delete_cluster();
    world.run_storage();
    world.server.put_cluster(json!({}));
    world.settle_storage().await;
    world.assert_progress(READY, "");
    assert_eq!(world.bound_volumes(), volumes);
}

#[tokio::test(start_paused = true)]
async fn pvs_are_retained_while_no_pods_delay_the_deletion_of_their_pvcs() {
    let world = unretained().await;
    for (pods, policy) in [(1, "Delete"), (3, "Retain")] {
        watch(&world, || delete_pods(&world, 0..pods)).await;
        assert_eq!(world.reclaim_policies(), [policy; 3]);
        world.settle_storage().await;
        assert_eq!(world.reclaim_policies(), ["Delete"; 3]);
    }
    let world = unretained().await;
    let volumes = world.bound_volumes();
    watch(&world, || delete_pods(&world, 0..3)).await;
    delete_claims(&world, 0..3);
    world.server.delete(SET);
    world.settle_storage().await;
    world.assert_progress(READY, "");
    assert_eq!(world.bound_volumes(), volumes);
}

#[tokio::test]
async fn a_deleted_pv_is_retained_and_stays_bound() {
    let world = unretained().await;
    let path = format!("{VOLUMES}/{}", world.bound_volumes()[0]);
    world.mark_deleted(&path);
    world.reconcile().await;
    world.assert_progress("Ready Stalled PvTerminating", "kubectl create -f pv.yaml");
    assert_eq!(world.reclaim_policies(), ["Retain", "Delete", "Delete"]);
    delete_claims(&world, 0..3);
    world.reconcile().await;
    assert!(world.server.get(&path).unwrap()["spec"]["claimRef"]["uid"].is_string());
    world.assert_progress("Ready Stalled PvTerminating", "Delete no PVC and no pod");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_gets_its_volumes_back_unless_somebody_meant_them_to_go() {
    for (deleted, policy, survives) in [
        ("crd", "Delete", true),
        ("namespace", "Retain", true),
        ("namespace", "Delete", false),
        ("cluster", "Delete", false),
        ("cluster", "Retain", true),
    ] {
        let spec = json!({ "deletionPolicy": policy });
        let world = World::with_storage(spec.clone()).await;
        let server = &world.server;
        let volumes = world.bound_volumes();
        let ca = world.identity("demo-kafka-ca");
        let namespace = |deleted: Option<&str>| {
            let metadata = json!({ "name": "default", "deletionTimestamp": deleted });
            server.put("/api/v1/namespaces", json!({ "metadata": metadata }));
        };
        watch(&world, || {
            if deleted == "namespace" {
                namespace(Some("2026-01-01T00:00:00Z"));
                world.mark_deleted(&World::pod(0));
                return server.delete(CLUSTER);
            }
            if deleted == "crd" {
                own_claims(&world, &server.cluster()["metadata"]["uid"]);
                server.terminate_crd("kafkaclusters");
            }
            server.delete(CLUSTER);
            delete_claims(&world, 0..3);
        })
        .await;
        if deleted != "namespace" {
            let events = json!(server.events()).to_string();
            assert_eq!(events.contains("records stay on the PV"), survives);
            assert_eq!(events.contains("records are deleted with"), !survives);
        }
        delete_claims(&world, 0..3);
        server.delete_cluster();
        world.run_storage();
        namespace(None);
        server.reinstall_crd("kafkaclusters");
        server.put_cluster(spec);
        world.settle_storage().await;
        world.assert_progress(READY, "");
        assert_eq!(
            world.bound_volumes() == volumes,
            survives,
            "{deleted} {policy}"
        );
        let has_ca = world.identity("demo-kafka-ca") == ca;
        assert_eq!(has_ca, survives || policy == "Retain", "{deleted} {policy}");
    }
}

#[tokio::test(start_paused = true)]
async fn pvcs_that_outlive_the_crd_lose_their_owner() {
    let world = World::with_storage(json!({ "deletionPolicy": "Delete" })).await;
    own_claims(&world, &world.server.cluster()["metadata"]["uid"]);
    world.server.terminate_crd("kafkaclusters");
    world.server.delete(CLUSTER);
    watch(&world, || ()).await;
    world.server.delete_cluster();
    assert_eq!(world.bound_volumes().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn beside_strimzi_a_deleted_cluster_leaves_its_data_whatever_its_policy() {
    let spec = json!({
        "deletionPolicy": "Delete",
        "allowedNamespaces": { "topics": ["shop"] },
        "listeners": [{ "name": "apps", "port": 9092, "tls": true, "authentication": "scram" }],
    });
    let world = World::with_storage(spec.clone()).await;
    let server = &world.server;
    let volumes = world.bound_volumes();
    let ca = world.identity("demo-kafka-ca");
    topic_world::put(server, "shop/orders", json!({}));
    world.put_user("alice", &writer("scram"));
    world.run_operator_in(&Scope::Cluster, 5).await;
    server.install_strimzi();
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reason("Warning"), "DeletionPolicyNotApplied");
    world.run_operator_in(&Scope::Cluster, 5).await;

    world.delete_under_operator().await;
    world.run_storage();
    for kept in [
        OWNERS,
        "/api/v1/namespaces/default/secrets/demo-kafka-passwords",
    ] {
        assert!(server.get(kept).is_some(), "{kept}");
    }
    server.put_cluster(spec);
    world.settle_storage().await;
    world.assert_progress(READY, "");
    assert_eq!(world.bound_volumes(), volumes);
    assert_eq!(world.identity("demo-kafka-ca"), ca);

    server.remove_strimzi();
    assert!(world.settle().await.is_empty());
    world.delete_under_operator().await;
    world.run_storage();
    assert!(world.reclaim_policies().is_empty());
}

#[tokio::test(start_paused = true)]
async fn pvs_are_retained_unless_somebody_has_asked_for_something_else() {
    let world = World::with_storage(json!({})).await;
    assert_eq!(world.reclaim_policies(), ["Retain"; 3]);
    assert!(!has_event(&world, "VolumeRetained"));
    for (policy, retains, expected) in [
        ("Delete", None, "Delete"),
        ("Retain", None, "Retain"),
        ("Retain", Some(false), "Delete"),
        ("Delete", Some(true), "Retain"),
        ("Delete", None, "Retain"),
    ] {
        let storage = json!({ "retainPersistentVolumes": retains });
        world.change(json!({ "deletionPolicy": policy, "storage": storage }));
        assert!(world.settle().await.is_empty());
        assert_eq!(
            world.reclaim_policies(),
            [expected; 3],
            "{policy} {retains:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_of_the_last_moment_deletes_the_pvs_that_only_the_default_has_retained() {
    let world = World::with_storage(json!({})).await;
    let by_class = format!("{VOLUMES}/{}", world.bound_volumes()[0]);
    let unmarked = json!({ "annotations": { "kafka.odradek.io/retained-for": null } });
    world
        .server
        .patch(&by_class, json!({ "metadata": unmarked }));
    watch(&world, || {
        world.change(json!({ "deletionPolicy": "Delete" }));
        world.server.delete(CLUSTER);
    })
    .await;
    assert_eq!(world.reclaim_policies(), ["Retain", "Delete", "Delete"]);
}

#[tokio::test]
async fn a_default_that_the_operator_may_not_apply_is_a_warning() {
    let world = World::with_storage(json!({})).await;
    world.server.refuse(VOLUMES, StatusCode::FORBIDDEN);
    world.settle().await;
    world.assert_progress(READY, "");
    assert_eq!(world.reason("Warning"), "VolumesNotRetained");
}
