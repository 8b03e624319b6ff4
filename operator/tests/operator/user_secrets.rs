//! The Secret that gives a KafkaUser its password, and the Secret that the operator writes.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use odradek_operator::{brokers::accounts::Change, kubernetes::secret::encode, run::Scope};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    users::{SECRETS, USERS, path, protected, writer},
    world::World,
};

/// A cluster with the user `alice`, and these changes of her specification.
async fn with_alice(spec: Value) -> World {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.change_user("alice", spec);
    world
}

fn put_secret(world: &World, name: &str, password: &str) {
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name },
        "data": { "password": encode(password) },
    });
    world.server.put(SECRETS, secret);
}

fn secret(world: &World, name: &str) -> Option<Value> {
    world.server.get(&path(SECRETS, name))
}

fn sent_passwords(world: &World) -> Vec<String> {
    let password = |change| match change {
        Change::Password(password) => Some(password.unwrap().reveal().to_owned()),
        _ => None,
    };
    world
        .take_changes()
        .into_iter()
        .filter_map(password)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_running_operator_follows_the_password_and_keeps_the_last_good_one() {
    let world = with_alice(json!({ "passwordSecret": { "name": "mine" } })).await;
    let steps = async {
        let pause = || sleep(Duration::from_secs(13));
        pause().await;
        world.assert_user_stalled("alice", "NoPassword", "no Secret mine");
        assert_eq!(
            (secret(&world, "alice"), sent_passwords(&world)),
            (None, vec![])
        );

        put_secret(&world, "mine", "first\n");
        pause().await;
        assert_eq!(sent_passwords(&world), ["first"]);
        assert_eq!(world.user_reason("alice", "Ready"), "UserReady");
        assert_eq!(
            world.user_reason("alice", "Warning"),
            "PasswordEndsWithLineBreak"
        );

        put_secret(&world, "mine", "");
        pause().await;
        world.assert_user_stalled("alice", "NoPassword", "is empty");
        assert_eq!(world.secret_entry("alice", "password").unwrap(), "first");
        assert_eq!(world.take_changes(), []);

        put_secret(&world, "mine", "second");
        pause().await;
        assert_eq!(sent_passwords(&world), ["second"]);
        world.server.take_writes();
        world.server.take_requests();
        pause().await;
        assert_eq!(world.server.take_writes(), [""; 0]);
        // One check of the two versions, and no reconciliation.
        let mut requests = world.server.take_requests();
        requests.sort();
        assert_eq!(
            requests,
            ["alice", "mine"].map(|it| format!("GET {SECRETS}/{it}"))
        );
    };
    let scope = Scope::Namespace("default".to_owned());
    tokio::join!(world.run_operator_in(&scope, 70), steps);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_secret_is_neither_changed_nor_deleted() {
    let world = with_alice(json!({ "passwordSecret": { "name": "alice" } })).await;
    put_secret(&world, "alice", "mine");
    let foreign = secret(&world, "alice");
    world.run_operator().await;
    world.assert_user_stalled("alice", "NameTaken", "spec.secret.name");
    for source in [json!({ "name": "alice" }), Value::Null] {
        let spec = json!({ "secret": { "name": "login" }, "passwordSecret": source });
        world.change_user("alice", spec);
        let status = json!({ "status": { "secretName": "alice" } });
        world.server.patch(&path(USERS, "alice"), status);
        world.run_operator().await;
        assert_eq!(world.secret_entry("login", "password").unwrap(), "mine");
        assert_eq!(secret(&world, "alice"), foreign);
    }
}

#[tokio::test(start_paused = true)]
async fn a_secret_without_an_owner_returns_only_to_the_user_that_it_was_made_for() {
    let world = with_alice(json!({ "secret": { "name": "bob" } })).await;
    world.run_operator().await;
    world.server.delete(&path(USERS, "alice"));
    let orphan = json!({ "metadata": { "ownerReferences": null } });
    world.server.patch(&path(SECRETS, "bob"), orphan);
    world.put_user("bob", &writer("scram"));
    world.run_operator().await;
    world.assert_user_stalled("bob", "NameTaken", "Secret bob");

    world.put_user("alice", &writer("scram"));
    world.change_user("alice", json!({ "secret": { "name": "bob" } }));
    world.run_operator().await;
    let owner = &secret(&world, "bob").unwrap()["metadata"]["ownerReferences"][0];
    assert_eq!(owner["name"], "alice");
}

#[tokio::test(start_paused = true)]
async fn a_new_name_moves_the_password_and_deletes_the_old_secret_after_a_kill_at_any_write() {
    for writes in 0..5 {
        let world = with_alice(json!({})).await;
        world.run_operator().await;
        let patch = json!({ "data": { "password": encode("mine") } });
        world.server.patch(&path(SECRETS, "alice"), patch);
        world.change_user("alice", json!({ "secret": { "name": "login" } }));
        world.server.die_after(Some(writes));
        world.run_operator().await;
        world.server.die_after(None);
        world.run_operator().await;
        assert_eq!(world.secret_entry("login", "password").unwrap(), "mine");
        assert_eq!(sent_passwords(&world).last().unwrap(), "mine");
        assert_eq!(
            secret(&world, "alice"),
            None,
            "killed after {writes} writes"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_operator_removes_its_own_labels_and_entries_and_keeps_those_of_others() {
    let template = json!({ "labels": { "team": "a", "tier": 1 }, "annotations": { "note": "x" } });
    let world = with_alice(json!({ "secret": template })).await;
    world.run_operator().await;
    let metadata = || secret(&world, "alice").unwrap()["metadata"].clone();
    assert_eq!(metadata()["labels"]["tier"], "1");
    assert_eq!(metadata()["annotations"]["note"], "x");
    let theirs =
        json!({ "metadata": { "labels": { "backup": "y" } }, "data": { "x": encode("y") } });
    world.server.patch(&path(SECRETS, "alice"), theirs);

    let template = json!({ "labels": { "team": null, "tier": "1000m" }, "annotations": null });
    world.change_user(
        "alice",
        json!({ "secret": template, "authentication": "external" }),
    );
    world.run_operator().await;
    let labels = ["team", "tier", "backup"].map(|key| metadata()["labels"][key].clone());
    assert_eq!(json!(labels), json!([null, "1000m", "y"]));
    assert_eq!(metadata()["annotations"].get("note"), None);
    let data = secret(&world, "alice").unwrap()["data"].take();
    assert_eq!(
        data.as_object().unwrap().keys().collect::<Vec<_>>(),
        ["ca.crt", "x"]
    );

    let template = json!({ "labels": { "kafka.odradek.io/cluster": "other" } });
    world.change_user("alice", json!({ "secret": template }));
    world.run_operator().await;
    world.assert_user_stalled("alice", "ReservedKey", "kafka.odradek.io/cluster");
}

#[tokio::test(start_paused = true)]
async fn a_secret_that_changes_its_owner_after_the_read_is_not_written() {
    let world = with_alice(json!({})).await;
    world.run_operator().await;
    world.change_user("alice", json!({ "authentication": "tls" }));
    let theirs = json!({ "metadata": { "ownerReferences": [{
        "apiVersion": "v1", "kind": "ConfigMap", "name": "other", "uid": "other",
    }] } });
    world.server.overtake(&path(SECRETS, "alice"), theirs);
    world.run_operator().await;
    assert_eq!(world.secret_entry("alice", "tls.key"), None);
    assert_eq!(world.user_reason("alice", "Ready"), "RequestFailed");
}
