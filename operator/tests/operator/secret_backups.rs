//! The CA, the admin token and the passwords last as long as the PVs, and go only where those go.
#![allow(clippy::unwrap_used)]

use http::StatusCode;
use odradek_operator::{cluster::reconcile, kubernetes::secret::encode};
use serde_json::{Value, json};

use super::{
    handshakes::CORE,
    operator,
    storage::{CLUSTER, VOLUMES},
    users::{SECRETS, path, protected, writer},
    volume_accidents::watch,
    world::World,
};

const CA: &str = "demo-kafka-ca";
const PREVIOUS: &str = "demo-kafka-ca-previous";
const BACKUPS: &str = "/api/v1/namespaces/odradek-system/";

fn create_namespace(world: &World) {
    world.server.put(
        "/api/v1/namespaces",
        json!({ "metadata": { "name": "default" } }),
    );
}

fn set_entry(world: &World, secret: &str, key: &str) {
    world.server.patch(
        &path(SECRETS, secret),
        json!({ "data": { key: encode("first") } }),
    );
}

async fn cluster(spec: Value) -> World {
    let world = World::with_storage(spec).await;
    create_namespace(&world);
    set_entry(&world, "demo-brokers", "admin-token");
    world.reconcile().await;
    world
}

fn paths(world: &World, part: &str) -> Vec<String> {
    world
        .server
        .contents()
        .into_keys()
        .filter(|it| it.contains(part))
        .collect()
}

fn delete_all(world: &World, part: &str) {
    for path in paths(world, part) {
        world.server.delete(&path);
    }
}

fn retain_volumes(world: &World, is_reserved: bool) {
    let claim = if is_reserved {
        json!({ "uid": null })
    } else {
        json!({})
    };
    let spec = json!({ "persistentVolumeReclaimPolicy": "Retain", "claimRef": claim });
    for path in paths(world, VOLUMES) {
        world.server.patch(&path, json!({ "spec": spec }));
    }
}

fn replace_namespace(world: &World) {
    delete_all(world, "/namespaces/default");
    world.run_storage();
    create_namespace(world);
}

fn warns(world: &World) -> bool {
    world.server.cluster()["status"]
        .to_string()
        .contains("CaReplaced")
}

#[tokio::test(start_paused = true)]
async fn secrets_return_with_the_pvs_and_a_stolen_ca_can_then_be_replaced() {
    for (deleted, policy) in [
        ("namespace", "Retain"),
        ("owner", "Delete"),
        ("owner, just now", "Delete"),
    ] {
        let spec = json!({ "deletionPolicy": policy });
        let world = cluster(spec.clone()).await;
        let ca = world.identity(CA);
        retain_volumes(&world, true);
        match deleted {
            "namespace" => replace_namespace(&world),
            "owner" => world.delete_under_operator().await,
            _ => {
                watch(&world, || world.server.delete(CLUSTER)).await;
                world
                    .server
                    .delete(&path(SECRETS, "demo-brokers-certificate"));
            }
        }
        world.server.put_cluster(spec);
        world.reconcile().await;
        assert!(world.identity(CA) == ca && !warns(&world), "{deleted}");
        assert_eq!(
            world.secret_entry("demo-brokers", "admin-token").unwrap(),
            "first"
        );
        assert!(
            json!(world.server.events())
                .to_string()
                .contains("SecretsRestored")
        );

        world.server.delete(&path(SECRETS, CA));
        world.reconcile().await;
        assert_ne!(world.identity(CA), ca, "{deleted}");
    }
}

#[tokio::test]
async fn a_cluster_that_does_not_get_the_pvs_does_not_get_the_ca() {
    for case in ["released", "discarded", "other PVs", "no backup"] {
        // PVs that are retained by default would return even if they are released.
        let world = cluster(json!({ "deletionPolicy": "Delete" })).await;
        let ca = world.identity(CA);
        retain_volumes(&world, case != "released");
        replace_namespace(&world);
        world.server.put_cluster(json!({}));
        match case {
            "discarded" => world.discard("a-cluster"),
            "no backup" => delete_all(&world, BACKUPS),
            "other PVs" => {
                let mut other = world.server.get(&paths(&world, VOLUMES)[0]).unwrap();
                other["metadata"]["name"] = json!("other");
                world.discard(&paths(&world, VOLUMES).join(",").replace('/', ","));
                world.server.put(VOLUMES, other);
            }
            _ => {}
        }
        world.reconcile().await;
        assert!(world.identity(CA) != ca && warns(&world), "{case}");
        assert_eq!(world.server.get(&path(SECRETS, PREVIOUS)), None, "{case}");
    }
}

#[tokio::test]
async fn a_cluster_that_gets_its_pvs_only_after_a_new_ca_can_put_the_old_one_back() {
    let world = cluster(json!({ "deletionPolicy": "Delete" })).await;
    let ca = world.identity(CA);
    retain_volumes(&world, false);
    replace_namespace(&world);
    world.server.put_cluster(json!({}));
    world.reconcile().await;
    retain_volumes(&world, true);
    world.reconcile().await;
    assert_eq!(world.identity(PREVIOUS), ca);
    world.assert_says("Warning", "CaReplaced", PREVIOUS);
}

#[tokio::test]
async fn a_ca_that_is_deleted_between_two_kafkaclusters_is_replaced() {
    let world = cluster(json!({})).await;
    let ca = world.identity(CA);
    world.server.delete_cluster();
    world.server.delete(&path(SECRETS, CA));
    world.server.put_cluster(json!({}));
    world.reconcile().await;
    assert!(world.identity(CA) != ca && warns(&world));
}

#[tokio::test]
async fn the_first_ca_outlasts_repeated_deletions_until_the_new_one_is_accepted() {
    let world = cluster(json!({})).await;
    let ca = world.identity(CA);
    let key = encode(ca.key.reveal());
    for reconciliations in [1, 2, 1, 2] {
        delete_all(&world, SECRETS);
        world.server.delete(&format!("{CORE}/configmaps/{CA}"));
        for _ in 0..reconciliations {
            world.reconcile().await;
        }
        assert!(world.identity(PREVIOUS) == ca && world.identity(CA) != ca);
        world.assert_says("Warning", "CaReplaced", PREVIOUS);
    }
    let status = world.server.cluster()["status"].to_string();
    let id = status
        .split("accept-ca=")
        .nth(1)
        .unwrap()
        .split(['"', '\\'])
        .next();
    let accepted = json!({ "annotations": { "kafka.odradek.io/accept-ca": id } });
    world.server.patch(CLUSTER, json!({ "metadata": accepted }));
    world.settle().await;
    for path in paths(&world, "/secrets/") {
        assert_ne!(
            world.server.get(&path).unwrap()["data"]["tls.key"],
            key,
            "{path}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_user_that_is_applied_later_than_its_cluster_keeps_account_and_password() {
    // The brokers in memory accept only the generated admin token when they start again.
    let world = World::with_storage(protected()).await;
    create_namespace(&world);
    let volumes = world.bound_volumes();
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    set_entry(&world, "alice", "password");
    world.run_operator().await;
    world.reconcile().await;
    world.take_changes();
    retain_volumes(&world, true);
    replace_namespace(&world);
    world.server.put_cluster(protected());
    world.settle_storage().await;
    world.run_operator().await;
    assert_eq!(world.bound_volumes(), volumes);
    assert_eq!(world.take_changes(), []);
    assert_eq!(world.reason("UsersDescribed"), "UsersRetained");
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    assert_eq!(world.secret_entry("alice", "password").unwrap(), "first");
}

#[tokio::test]
async fn without_the_backup_no_request_is_about_the_secrets_of_the_operator() {
    let world = cluster(json!({})).await;
    delete_all(&world, BACKUPS);
    world.server.take_requests();
    for is_on in [false, true] {
        let mut context = operator(&world.server, &world.brokers);
        context.backs_up_secrets = is_on;
        reconcile("demo", "default", &context).await.unwrap();
        let requests = world.server.take_requests();
        let mut requests = requests.iter().filter(|it| it.contains(BACKUPS));
        assert_eq!(requests.any(|it| it.contains("/secrets")), is_on);
        assert_eq!(paths(&world, BACKUPS).is_empty(), !is_on);
        assert!(
            !world
                .server
                .cluster()
                .to_string()
                .contains("SecretsNotBackedUp")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_backup_the_users_of_a_deleted_namespace_stay_the_operators() {
    let world = cluster(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    delete_all(&world, BACKUPS);
    let mut context = operator(&world.server, &world.brokers);
    context.backs_up_secrets = false;
    reconcile("demo", "default", &context).await.unwrap();
    assert_eq!(paths(&world, BACKUPS).len(), 1);
    retain_volumes(&world, true);
    replace_namespace(&world);
    world.server.put_cluster(protected());
    world.settle_storage().await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    assert_eq!(world.user_condition("alice", "Ready")["status"], "True");
}

#[tokio::test]
async fn a_refused_backup_is_only_a_warning() {
    let world = cluster(json!({})).await;
    world.server.refuse(BACKUPS, StatusCode::FORBIDDEN);
    world.reconcile().await;
    world.assert_says("Warning", "SecretsNotBackedUp", "odradek-system");
    world.assert_progress("Ready AllBrokersReady", "");
}
