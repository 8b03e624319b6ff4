//! The last `deletionPolicy` of a KafkaCluster decides, and without evidence the data stays.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use http::StatusCode;
use odradek_operator::run::Scope;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{storage::CLUSTER, topic_world, users::writer, world::World};

const RECORD: &str = "/api/v1/namespaces/default/configmaps/demo-kafka-deletion";

impl World {
    /// Runs the whole operator around an edit, and then the garbage collector.
    async fn while_operator_runs(&self, edit: impl FnOnce()) {
        let story = async {
            sleep(Duration::from_secs(2)).await;
            edit();
        };
        tokio::join!(self.run_operator_in(&Scope::Cluster, 10), story);
        self.server.collect_garbage();
    }

    /// Deletes the KafkaCluster while an operator watches. Needs a paused clock.
    pub(crate) async fn delete_under_operator(&self) {
        self.while_operator_runs(|| self.server.delete(CLUSTER))
            .await;
    }
}

fn spec(policy: &str) -> Value {
    json!({
        "deletionPolicy": policy,
        "allowedNamespaces": { "topics": ["shop"] },
        "certificates": { "revocation": true },
        "listeners": [{ "name": "apps", "port": 9092, "tls": true, "authentication": "scram" }],
    })
}

/// A cluster with all objects that stay with its PVCs.
async fn cluster(policy: &str) -> World {
    let world = World::with_storage(spec(policy)).await;
    topic_world::put(&world.server, "shop/orders", json!({}));
    world.put_user("alice", &writer("scram"));
    world.run_operator_in(&Scope::Cluster, 5).await;
    assert_eq!(data(&world).len(), 11, "{:?}", data(&world));
    world
}

/// The uids of the PVCs, and of the Secrets and ConfigMaps that describe their content.
fn data(world: &World) -> Vec<Value> {
    let kinds = [
        "persistentvolumeclaims/",
        "secrets/demo-",
        "configmaps/demo-kafka-",
    ];
    let is_data = |path: &str| {
        kinds
            .iter()
            .any(|it| path.contains(&format!("/default/{it}")))
    };
    let objects = world.server.select(is_data).into_values();
    objects.map(|mut it| it["metadata"]["uid"].take()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_policy_that_changes_right_before_the_deletion_decides() {
    for (first, last) in [
        ("Delete", "Retain"),
        ("Retain", "Delete"),
        ("Delete", "Delete"),
    ] {
        let world = cluster(first).await;
        let mut expected = data(&world);
        expected.retain(|_| last == "Retain");
        let edit = || {
            world.change(json!({ "deletionPolicy": last }));
            world.server.delete(CLUSTER);
        };
        world.while_operator_runs(edit).await;
        assert_eq!(data(&world), expected, "{first}, then {last}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_no_operator_has_seen_keeps_the_data() {
    for last in ["Retain", "Delete"] {
        let world = cluster("Delete").await;
        let before = data(&world);
        world.change(json!({ "deletionPolicy": last }));
        world.server.delete_cluster();
        world.while_operator_runs(|| ()).await;
        assert_eq!(data(&world), before, "{last}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_orphans_or_comes_with_the_crd_keeps_the_data() {
    for case in [
        "orphan",
        "orphan, then another finalizer",
        "crd",
        "hidden crd",
    ] {
        let world = cluster("Delete").await;
        let server = &world.server;
        let before = data(&world);
        let hold = |finalizer: &str| {
            let patch = json!({ "metadata": { "finalizers": [finalizer] } });
            server.patch(CLUSTER, patch);
        };
        let edit = || {
            match case {
                "orphan" => hold("orphan"),
                "crd" => server.terminate_crd("kafkaclusters"),
                "hidden crd" => {
                    server.hide_crds();
                    server.terminate_crd("kafkaclusters");
                }
                _ => ["orphan", "example.com/audit"].into_iter().for_each(hold),
            }
            server.delete(CLUSTER);
        };
        world.while_operator_runs(edit).await;
        assert_eq!(data(&world), before, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_namespace_follows_the_last_policy() {
    for (first, last) in [("Delete", "Retain"), ("Retain", "Delete")] {
        for is_cluster_gone in [false, true] {
            let world = World::with_storage(json!({ "deletionPolicy": first })).await;
            let edit = || {
                world.change(json!({ "deletionPolicy": last }));
                let time = "2026-01-01T00:00:00Z";
                let metadata = json!({ "name": "default", "deletionTimestamp": time });
                let namespace = json!({ "metadata": metadata });
                world.server.put("/api/v1/namespaces", namespace);
                world.mark_deleted(&World::pod(0));
                if is_cluster_gone {
                    world.server.delete(CLUSTER);
                }
            };
            world.while_operator_runs(edit).await;
            assert_eq!(world.reclaim_policies(), [last; 3], "{is_cluster_gone}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_operator_or_the_next_cluster_finishes_a_deletion_that_has_begun() {
    for writes in 1..12 {
        for is_applied_again in [false, true] {
            let world = cluster("Delete").await;
            let before = data(&world);
            let edit = || {
                world.server.die_after(Some(writes));
                world.server.delete(CLUSTER);
            };
            world.while_operator_runs(edit).await;
            world.server.die_after(None);
            assert!(world.server.get(RECORD).is_some(), "{writes} writes");
            if is_applied_again {
                world.server.put_cluster(spec("Delete"));
            }
            world.while_operator_runs(|| ()).await;
            let left = data(&world);
            assert!(left.iter().all(|it| !before.contains(it)), "{left:?}");
            assert!(world.server.get(RECORD).is_none());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_is_applied_again_at_once_starts_empty() {
    let world = cluster("Delete").await;
    let before = data(&world);
    let edit = || {
        world.server.hide_crds();
        world.server.delete_cluster();
        world.server.put_cluster(spec("Delete"));
    };
    world.while_operator_runs(edit).await;
    world.settle_storage().await;
    world.assert_progress("Ready AllBrokersReady", "");
    assert!(data(&world).iter().all(|it| !before.contains(it)));
}

#[tokio::test(start_paused = true)]
async fn pvcs_that_cannot_get_an_owner_stay_with_an_event() {
    let world = cluster("Delete").await;
    let server = &world.server;
    server.refuse("/persistentvolumeclaims/", StatusCode::FORBIDDEN);
    world.delete_under_operator().await;
    assert_eq!(world.bound_volumes().len(), 3);
    assert!(
        json!(server.events())
            .to_string()
            .contains("DeletionPolicyNotApplied")
    );
    assert!(server.get(RECORD).is_none());
}

#[tokio::test(start_paused = true)]
async fn the_owners_that_an_earlier_operator_has_set_are_removed() {
    let world = cluster("Delete").await;
    let before = data(&world);
    let owner = json!({
        "apiVersion": "kafka.odradek.io/v1alpha1", "kind": "KafkaCluster", "name": "demo",
        "uid": world.server.cluster()["metadata"]["uid"],
    });
    for (path, object) in world.server.select(|_| true) {
        if before.contains(&object["metadata"]["uid"]) {
            let patch = json!({ "metadata": { "ownerReferences": [owner] } });
            world.server.patch(&path, patch);
        }
    }
    world.while_operator_runs(|| ()).await;
    world.server.delete_cluster();
    assert_eq!(data(&world), before);
}
