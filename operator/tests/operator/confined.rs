//! An operator with Roles in a list of namespaces, some of which refuse it.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use http::StatusCode;
use odradek_operator::run::Scope;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    definitions::CREATED,
    storage::VOLUMES,
    user_namespaces::{TOPICS, put_tenant, put_topic, shared},
    users::{USERS, path},
    world::World,
};

const NAMESPACES: &str = "/api/v1/namespaces";

/// Runs the operator until `story` ends.
async fn operate(world: &World, story: impl Future<Output = ()>) {
    let scope = Scope::Namespaces {
        managed: ["default", "kafka"].map(str::to_owned).into(),
        applications: ["shop", "bank", "default"].map(str::to_owned).into(),
    };
    tokio::select! {
        () = world.run_operator_in(&scope, 3600) => panic!("the story does not end"),
        () = story => {}
    }
}

/// Lets enough virtual time pass for a retry and a quiet period.
async fn pause() {
    sleep(Duration::from_secs(15)).await;
}

fn remove_role(world: &World, namespace: &str) {
    let paths = format!("/namespaces/{namespace}/");
    world.server.refuse(&paths, StatusCode::FORBIDDEN);
}

fn put_namespace(world: &World, metadata: &Value) {
    (world.server).put(NAMESPACES, json!({ "metadata": metadata }));
}

fn topics(world: &World) -> Vec<String> {
    let existing = world.brokers.existing.lock();
    let names = existing.topics.keys();
    names
        .filter_map(|it| it.strip_prefix("of-"))
        .map(str::to_owned)
        .collect()
}

/// A cluster in `default`, and a topic and a user in each of three other namespaces.
async fn tenants() -> World {
    let world = shared(json!([])).await;
    world.change(json!({ "topicDeletion": { "gracePeriodSeconds": 0 } }));
    for namespace in ["shop", "bank", "stranger"] {
        put_namespace(&world, &json!({ "name": namespace }));
        put_topic(&world, &format!("{namespace}/of-{namespace}"));
        put_tenant(&world, &format!("{namespace}/app"), json!({}));
    }
    world
}

#[tokio::test(start_paused = true)]
async fn only_the_listed_namespaces_are_served() {
    let world = tenants().await;
    put_tenant(&world, "shop/lost", json!({ "clusterNamespace": "bank" }));
    world.server.take_requests();
    operate(&world, async {
        pause().await;
        world.change_user("shop/app", json!({ "secret": { "name": "login" } }));
        world.change_user("bank/app", json!({ "secret": { "labels": { "a": "b" } } }));
        pause().await;
    })
    .await;
    assert_eq!(topics(&world), ["bank", "shop"]);
    assert_eq!(world.account_names(), ["bank_app", "shop_app"]);
    assert!(world.secret_entry("shop/login", "password").is_some());
    world.assert_user_stalled("shop/lost", "ClusterNotWatched", "namespaces.managed");
    let listed = ["default", "kafka", "shop", "bank"];
    let unnamespaced = [
        "nodes",
        "persistentvolumes",
        "storageclasses",
        "customresourcedefinitions",
    ];
    for request in world.server.take_requests() {
        let is_allowed = |part| listed.contains(&part) || unnamespaced.contains(&part);
        assert!(request.split('/').any(is_allowed), "{request}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_without_its_role_holds_up_no_other_and_loses_nothing() {
    let world = tenants().await;
    put_topic(&world, "shop/of-orphan");
    operate(&world, pause()).await;
    world.server.delete(&path(TOPICS, "shop/of-orphan"));
    remove_role(&world, "bank");
    remove_role(&world, "kafka");
    // Without the CRDs, only an unbroken watch shows that a deletion was meant.
    world
        .server
        .refuse("/customresourcedefinitions", StatusCode::FORBIDDEN);
    put_tenant(&world, "shop/far", json!({ "clusterNamespace": "kafka" }));
    put_topic(&world, "bank/of-later");
    put_topic(&world, "shop/of-carts");
    operate(&world, async {
        pause().await;
        world.assert_user_stalled("shop/far", "ClusterNotWatched", "helm upgrade");
        for condition in ["TopicsDescribed", "UsersDescribed"] {
            assert_eq!(world.reason(condition), "NamespaceNotWatched");
        }
        let status = world.server.cluster()["status"].to_string();
        assert!(status.contains("of-orphan: these topics have no KafkaTopic"));
        world.brokers.existing.lock().topics.remove("of-orphan");
        world.server.delete(&path(TOPICS, "shop/of-shop"));
        world.server.delete(&path(USERS, "shop/app"));
        pause().await;
        assert_eq!(topics(&world), ["bank", "carts"]);
        assert_eq!(world.account_names(), ["bank_app"]);

        // The late list of one namespace does not replace the resources of the others.
        world.server.refuse_nothing();
        pause().await;
        world.brokers.existing.lock().topics.remove("of-carts");
        sleep(Duration::from_mins(2)).await;
        assert_eq!(topics(&world), ["bank", "carts", "later"]);
        assert_eq!(world.account_names(), ["bank_app"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_users_of_a_deleted_namespace_are_revoked_although_its_role_went_first() {
    let later = "2026-01-01T00:00:00Z";
    let bank = |field: &str, time| Some(json!({ "name": "bank", field: time }));
    for (namespace, is_readable, is_revoked) in [
        (None, true, true),
        (bank("deletionTimestamp", later), true, true),
        (bank("creationTimestamp", later), true, true),
        (bank("creationTimestamp", CREATED), true, false),
        (None, false, false),
    ] {
        let world = tenants().await;
        let created = json!({ "metadata": { "creationTimestamp": CREATED } });
        world.server.patch(&path(USERS, "bank/app"), created);
        operate(&world, pause()).await;
        remove_role(&world, "bank");
        operate(&world, async {
            pause().await;
            assert_eq!(world.account_names(), ["bank_app", "shop_app"]);
            let path = format!("{NAMESPACES}/bank");
            match &namespace {
                Some(metadata) => put_namespace(&world, metadata),
                None => world.server.delete(&path),
            }
            if !is_readable {
                world.server.refuse(&path, StatusCode::FORBIDDEN);
            }
            sleep(Duration::from_secs(40)).await;
        })
        .await;
        let expected = &["bank_app", "shop_app"][usize::from(is_revoked)..];
        assert_eq!(world.account_names(), expected, "{namespace:?}");
        assert_eq!(topics(&world), ["bank", "shop"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_cannot_be_checked_keeps_its_topic_and_delays_no_other() {
    let world = tenants().await;
    operate(&world, async {
        pause().await;
        remove_role(&world, "bank");
        world.server.delete(&path(TOPICS, "bank/of-bank"));
        world.server.delete(&path(TOPICS, "shop/of-shop"));
        pause().await;
    })
    .await;
    assert_eq!(topics(&world), ["bank"]);
    let mut events = world.server.events().into_iter();
    let event = events.find(|it| it["reason"] == "TopicsRetained").unwrap();
    assert!(event["note"].as_str().unwrap().ends_with("of-bank"));
}

#[tokio::test(start_paused = true)]
async fn no_grace_period_begins_for_the_topics_of_a_deleted_namespace() {
    let world = tenants().await;
    world.change(json!({ "topicDeletion": { "gracePeriodSeconds": 60 } }));
    operate(&world, async {
        pause().await;
        world.server.delete(&path(TOPICS, "bank/of-bank"));
        world.server.delete(&path(TOPICS, "shop/of-shop"));
        // Kubernetes deletes the kinds of a namespace one after the other.
        sleep(Duration::from_secs(2)).await;
        remove_role(&world, "bank");
        pause().await;
        world.server.refuse_nothing();
        pause().await;
    })
    .await;
    let pending = world.server.cluster()["status"]["conditions"].to_string();
    assert_eq!(world.reason("TopicDeletionPending"), "GracePeriod");
    assert!(pending.contains("of-shop"), "{pending}");
    let mut events = world.server.events().into_iter();
    let event = events.find(|it| it["reason"] == "TopicsRetained").unwrap();
    assert!(event["note"].as_str().unwrap().ends_with("of-bank"));
}

#[tokio::test(start_paused = true)]
async fn pvs_are_saved_if_their_namespace_deletes_the_role_first() {
    for deleted in [Some("2026-01-01T00:00:00Z"), None] {
        let world = World::with_storage(json!({})).await;
        operate(&world, async {
            pause().await;
            let metadata = json!({ "name": "default", "deletionTimestamp": deleted });
            put_namespace(&world, &metadata);
            remove_role(&world, "default");
            world.mark_deleted(&World::pod(0));
            sleep(Duration::from_millis(50)).await;
        })
        .await;
        let volumes = world.server.select(|it| it.starts_with(VOLUMES));
        let saved = volumes.values().map(|it| &it["spec"]).filter(|it| {
            it["persistentVolumeReclaimPolicy"] == "Retain" && it["claimRef"]["uid"].is_null()
        });
        assert_eq!(saved.count(), if deleted.is_some() { 3 } else { 0 });
    }
}
