//! KafkaUsers outside the namespace of their cluster.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use odradek_operator::{brokers::accounts::Change, run::Scope};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    users::{SECRETS, USERS, locate, path, protected},
    world::World,
};

pub(crate) const TOPICS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkatopics";

/// A cluster that allows the namespaces `shop` and `bank`.
pub(crate) async fn shared(grants: Value) -> World {
    let mut spec = protected();
    spec["allowedNamespaces"] = json!({ "topics": ["*"], "users": ["shop", "bank"] });
    spec["allowedNamespaces"]["grants"] = grants;
    World::new(spec).await
}

/// Creates a user with a password and a quota, and with these changes.
pub(crate) fn put_tenant(world: &World, user: &str, changes: Value) {
    let spec = json!({
        "cluster": "demo",
        "clusterNamespace": "default",
        "authentication": "scram",
        "quotas": { "producerByteRate": 1000 },
    });
    world.put_user(user, &spec);
    world.change_user(user, changes);
}

pub(crate) fn put_topic(world: &World, topic: &str) {
    let (collection, name) = locate(TOPICS, topic);
    let topic = json!({
        "apiVersion": "kafka.odradek.io/v1alpha1",
        "kind": "KafkaTopic",
        "metadata": { "name": name },
        "spec": { "cluster": "demo", "clusterNamespace": "default" },
    });
    world.server.put(&collection, topic);
}

fn reading(topics: &[&str]) -> Value {
    let acl = |name| json!({ "resource": "topic", "name": name, "operations": ["Read"] });
    topics.iter().map(acl).collect()
}

fn readable(world: &World, account: &str) -> Vec<String> {
    let accounts = world.brokers.accounts.lock();
    let acls = accounts[account].acls.iter();
    acls.map(|acl| acl.resource.name.clone()).collect()
}

async fn run(world: &World) {
    world.run_operator_in(&Scope::Cluster, 15).await;
}

#[tokio::test(start_paused = true)]
async fn equal_names_in_three_namespaces_are_three_users_and_then_cost_no_writes() {
    let world = shared(json!([])).await;
    for user in ["app", "shop/app", "stranger/app"] {
        put_tenant(&world, user, json!({}));
    }
    put_tenant(&world, "bank/app", json!({ "authentication": "tls" }));
    run(&world).await;
    assert_eq!(world.account_names(), ["CN=bank_app", "app", "shop_app"]);
    assert_eq!(
        world.secret_entry("shop/app", "username").unwrap(),
        "shop_app"
    );
    let user = world.server.get(&path(USERS, "shop/app")).unwrap();
    assert_eq!(
        user["status"]["bootstrapServers"],
        "demo-kafka.default.svc:9094"
    );
    let secret = world.server.get(&path(SECRETS, "shop/app")).unwrap();
    assert_eq!(
        secret["metadata"]["ownerReferences"][0]["uid"],
        user["metadata"]["uid"]
    );

    world.assert_user_stalled(
        "stranger/app",
        "NamespaceNotAllowed",
        "allowedNamespaces.users",
    );
    assert_eq!(world.server.get(&path(SECRETS, "stranger/app")), None);
    world.server.take_writes();
    world.take_changes();
    run(&world).await;
    assert_eq!(
        (world.server.take_writes(), world.take_changes()),
        (vec![], vec![])
    );
}

#[tokio::test(start_paused = true)]
async fn a_namespace_gets_no_name_that_belongs_to_somebody_else() {
    let world = shared(json!([{ "namespace": "*", "userNames": ["shared"] }])).await;
    world.put_account("bank_by-hand");
    put_tenant(&world, "app", json!({}));
    put_tenant(&world, "shop/app", json!({}));
    put_tenant(&world, "shop/shared", json!({ "userName": "shared" }));
    run(&world).await;
    world.take_changes();
    let cases = [
        (
            "bank/a",
            "app",
            "NameNotAllowed",
            "begin spec.userName with bank_",
        ),
        ("bank/b", "shop_app", "NameNotAllowed", "does not belong"),
        ("bank/c", "shared", "Conflict", "of another namespace"),
        (
            "bank/d",
            "bank_by-hand",
            "Conflict",
            "no KafkaUser has made",
        ),
        ("e", "shop_app", "Conflict", "of another namespace"),
    ];
    for (user, name, ..) in cases {
        put_tenant(&world, user, json!({ "userName": name, "quotas": null }));
    }
    run(&world).await;
    for (user, _, reason, text) in cases {
        world.assert_user_stalled(user, reason, text);
        assert_eq!(world.server.get(&path(SECRETS, user)), None);
        world.server.delete(&path(USERS, user));
    }
    run(&world).await;
    assert_eq!(world.take_changes(), []);
}

#[tokio::test(start_paused = true)]
async fn the_password_of_a_namespace_never_gets_the_rights_of_the_next_owner_of_its_name() {
    let world = shared(json!([{ "namespace": "*", "userNames": ["shared"] }])).await;
    put_tenant(&world, "shop/app", json!({ "userName": "shared" }));
    run(&world).await;
    world.server.delete(&path(USERS, "shop/app"));
    let acls = json!([{ "resource": "group", "prefix": "bank_", "operations": ["Read"] }]);
    let spec = json!({ "userName": "shared", "acls": acls, "passwordSecret": { "name": "none" } });
    put_tenant(&world, "bank/app", spec);
    world.take_changes();
    run(&world).await;
    assert_eq!(world.take_changes()[0], Change::Password(None));
    assert_eq!(readable(&world, "shared"), ["bank_"]);
    assert!(!world.brokers.accounts.lock()["shared"].has_password);
}

#[tokio::test(start_paused = true)]
async fn acls_follow_the_topics_that_a_namespace_owns() {
    let world = shared(json!([])).await;
    world.change(json!({ "topicDeletion": { "gracePeriodSeconds": 0 } }));
    put_topic(&world, "bank/payments");
    put_tenant(
        &world,
        "shop/app",
        json!({ "acls": reading(&["orders", "payments"]) }),
    );
    let steps = async {
        let pause = || sleep(Duration::from_secs(15));
        pause().await;
        assert_eq!(readable(&world, "shop_app"), [""; 0]);
        put_topic(&world, "shop/orders");
        put_topic(&world, "shop/payments");
        pause().await;
        assert_eq!(readable(&world, "shop_app"), ["orders"]);
        world.assert_user_stalled("shop/app", "AclNotAllowed", "ACLs Read on Topic payments:");
        world.server.delete(&path(TOPICS, "shop/orders"));
        pause().await;
        assert_eq!(readable(&world, "shop_app"), [""; 0]);
    };
    tokio::join!(world.run_operator_in(&Scope::Cluster, 50), steps);
}

#[tokio::test(start_paused = true)]
async fn a_right_ends_with_its_grant_even_if_the_brokers_refuse_another_change() {
    let world = shared(json!([{ "namespace": "shop", "acls": reading(&["payments"]) }])).await;
    let mut acls = reading(&["payments"]);
    put_tenant(&world, "shop/app", json!({ "acls": acls }));
    run(&world).await;
    assert_eq!(world.user_reason("shop/app", "Ready"), "UserReady");
    assert_eq!(readable(&world, "shop_app"), ["payments"]);

    let bad =
        json!({ "resource": "group", "name": "shop_a", "operations": ["Read"], "host": "refused" });
    acls.as_array_mut().unwrap().push(bad);
    world.change_user("shop/app", json!({ "acls": acls }));
    world.change(json!({ "allowedNamespaces": { "grants": null } }));
    run(&world).await;
    assert_eq!(readable(&world, "shop_app"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_is_no_longer_allowed_loses_its_accounts_until_it_is_allowed_again() {
    let world = shared(json!([])).await;
    put_tenant(&world, "shop/app", json!({}));
    run(&world).await;
    let secret = world.server.get(&path(SECRETS, "shop/app"));
    for (allowed, reason, accounts) in [("bank", "NamespaceNotAllowed", 0), ("s*", "UserReady", 1)]
    {
        world.change(json!({ "allowedNamespaces": { "users": [allowed] } }));
        run(&world).await;
        assert_eq!(world.user_reason("shop/app", "Ready"), reason);
        assert_eq!(world.account_names().len(), accounts);
    }
    assert!(world.brokers.accounts.lock()["shop_app"].has_password);
    assert_eq!(world.server.get(&path(SECRETS, "shop/app")), secret);
}

#[tokio::test(start_paused = true)]
async fn an_operator_for_one_namespace_keeps_the_accounts_of_allowed_namespaces() {
    let world = shared(json!([])).await;
    let namespace = json!({ "metadata": { "name": "shop" } });
    world.server.put("/api/v1/namespaces", namespace);
    put_tenant(&world, "shop/app", json!({}));
    put_tenant(&world, "bank/app", json!({}));
    run(&world).await;
    world.change(json!({ "allowedNamespaces": { "users": ["shop"] } }));
    put_tenant(&world, "app", json!({ "clusterNamespace": "elsewhere" }));
    world.run_operator().await;
    assert_eq!(world.account_names(), ["shop_app"]);
    world.assert_user_stalled("app", "ClusterNotWatched", "scope: Cluster");
}
