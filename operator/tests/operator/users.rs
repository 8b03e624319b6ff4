//! KafkaUsers: from resources to Secrets and accounts. The whole operator runs, in virtual time.
#![allow(clippy::unwrap_used)]

use std::{sync::Arc, time::Duration};

use http::StatusCode;
use odradek_client::admin::quotas::QuotaKind;
use odradek_operator::{
    accounts::{Account, Change},
    kubernetes::secret::{encode, entry},
    run::{Scope, reconcile_all},
    telemetry::Metrics,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{operator, world::World};

const USERS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkausers";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

fn protected() -> Value {
    json!({
        "replicas": 1,
        "authorization": { "enabled": true },
        "listeners": [
            { "name": "scram", "port": 9094, "tls": true, "authentication": "scram" },
            { "name": "mutual", "port": 9095, "tls": true, "authentication": "tls" },
        ],
    })
}

fn writer(authentication: &str) -> Value {
    json!({
        "cluster": "demo",
        "authentication": authentication,
        "acls": [{ "resource": "topic", "name": "orders", "operations": ["Write"] }],
        "quotas": { "producerByteRate": 1000 },
    })
}

impl World {
    fn put_user(&self, name: &str, spec: &Value) {
        let user = json!({
            "apiVersion": "kafka.odradek.io/v1alpha1",
            "kind": "KafkaUser",
            "metadata": { "name": name },
            "spec": spec,
        });
        self.server.put(USERS, user);
    }

    /// Starts an operator, and kills it after five seconds.
    async fn run_operator(&self) {
        let context = Arc::new(operator(&self.server, &self.brokers));
        let scope = Scope::Namespace("default".to_owned());
        let running = Box::pin(reconcile_all(&scope, context, Metrics::default()));
        timeout(Duration::from_secs(5), running).await.unwrap_err();
    }

    fn user_reason(&self, name: &str, condition: &str) -> Value {
        let user = self.server.get(&format!("{USERS}/{name}")).unwrap();
        let mut all = user["status"]["conditions"].as_array().unwrap().iter();
        all.find(|it| it["type"] == condition).unwrap()["reason"].clone()
    }

    fn secret_entry(&self, name: &str, key: &str) -> Option<String> {
        entry(&self.server.get(&format!("{SECRETS}/{name}"))?, key)
    }

    fn account_names(&self) -> Vec<String> {
        self.brokers.accounts.lock().keys().cloned().collect()
    }

    fn take_changes(&self) -> Vec<Change> {
        std::mem::take(&mut self.brokers.account_changes.lock())
    }
}

#[tokio::test(start_paused = true)]
async fn users_get_secrets_and_accounts_and_then_cost_no_writes() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.put_user("bob", &writer("tls"));
    world.run_operator().await;
    assert_eq!(world.account_names(), ["CN=bob", "alice"]);
    for (name, protocol) in [("alice", "SASL_SSL"), ("bob", "SSL")] {
        assert_eq!(world.user_reason(name, "Ready"), "UserReady");
        assert_eq!(world.user_reason(name, "Protected"), "AclsEnforced");
        let file = world.secret_entry(name, "client.properties").unwrap();
        assert!(file.contains(&format!("security.protocol={protocol}\n")));
        assert!(
            file.contains(r"-----BEGIN CERTIFICATE-----\n"),
            "Java needs line breaks"
        );
    }
    world.server.take_writes();
    world.take_changes();
    world.run_operator().await;
    assert_eq!(
        (world.server.take_writes(), world.take_changes()),
        (vec![], vec![])
    );
}

#[tokio::test(start_paused = true)]
async fn a_running_operator_adds_denials_first_and_removes_old_acls_last() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    let change = async {
        sleep(Duration::from_millis(2500)).await;
        world.take_changes();
        let acls = json!([
            { "resource": "topic", "prefix": "o", "operations": ["Write"] },
            { "resource": "topic", "name": "other", "operations": ["All"], "deny": true },
        ]);
        let patch = json!({ "spec": { "acls": acls, "quotas": null } });
        world.server.patch(&format!("{USERS}/alice"), patch);
    };
    tokio::join!(world.run_operator(), change);
    let changes = world.take_changes();
    let [
        Change::CreateAcls(first),
        Change::CreateAcls(second),
        Change::DeleteAcls(old),
        quotas,
    ] = &changes[..]
    else {
        panic!("{changes:?}");
    };
    let acls = [&first[0], &second[0], &old[0]];
    assert_eq!(acls.map(|acl| &acl.resource.name), ["other", "o", "orders"]);
    assert_eq!(*quotas, Change::Quotas(vec![(QuotaKind::Produce, None)]));
}

#[tokio::test(start_paused = true)]
async fn an_edited_password_reaches_the_brokers_and_ends_with_a_change_to_tls() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    world.take_changes();
    let patch = json!({ "data": { "password": encode("mine") } });
    world.server.patch(&format!("{SECRETS}/alice"), patch);
    world.run_operator().await;
    assert_eq!(
        world.take_changes(),
        [Change::Password(Some("mine".into()))]
    );
    world.put_user("alice", &writer("tls"));
    world.run_operator().await;
    assert_eq!(world.account_names(), ["CN=alice"]);
}

#[tokio::test(start_paused = true)]
async fn a_user_that_is_deleted_without_an_operator_loses_access_after_a_kill_at_any_write() {
    let mut was_created = false;
    for writes in 0..5 {
        let world = World::new(protected()).await;
        let by_hand = Account {
            has_password: true,
            ..Account::default()
        };
        world
            .brokers
            .accounts
            .lock()
            .insert("by-hand".to_owned(), by_hand);
        world.put_user("alice", &writer("scram"));
        world.server.die_after(Some(writes));
        world.run_operator().await;
        was_created |= world.account_names().len() == 2;
        world.server.die_after(None);
        world.server.delete(&format!("{USERS}/alice"));
        world.run_operator().await;
        assert_eq!(
            world.account_names(),
            ["by-hand"],
            "killed after {writes} writes"
        );
    }
    assert!(was_created);
}

#[tokio::test(start_paused = true)]
async fn acls_of_a_deleted_user_do_not_return_with_retained_volumes_or_with_the_authorizer() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    world.server.delete(&format!("{USERS}/alice"));
    for (spec, accounts) in [(json!({ "replicas": 1 }), 1), (protected(), 0)] {
        world.server.delete_cluster();
        world.server.put_cluster(spec);
        world.settle().await;
        // The second run updates the ledger.
        world.run_operator().await;
        world.run_operator().await;
        assert_eq!(world.account_names().len(), accounts);
    }
}

#[tokio::test(start_paused = true)]
async fn no_account_is_removed_while_the_users_cannot_be_listed() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    world.server.refuse("kafkausers", StatusCode::FORBIDDEN);
    world.run_operator().await;
    assert_eq!(world.account_names(), ["alice"]);
}

#[tokio::test(start_paused = true)]
async fn the_problem_of_one_user_is_in_its_status_and_holds_up_no_other() {
    let world = World::new(protected()).await;
    for name in ["demo-kafka-ca", "refused", "zoe"] {
        world.put_user(name, &writer("scram"));
    }
    world.put_user(
        "stray",
        &json!({ "cluster": "mistyped", "authentication": "tls" }),
    );
    world.run_operator().await;
    let reasons =
        ["demo-kafka-ca", "refused", "stray", "zoe"].map(|it| world.user_reason(it, "Ready"));
    assert_eq!(
        reasons,
        ["NameTaken", "Refused", "WaitingForCluster", "UserReady"]
    );
    assert_eq!(world.secret_entry("demo-kafka-ca", "password"), None);
}

#[tokio::test(start_paused = true)]
async fn a_condition_says_if_the_rights_of_a_user_protect_nothing() {
    for (field, value, reasons) in [
        (
            "/authorization/enabled",
            json!(false),
            ["UserReady", "NoAuthorizer"],
        ),
        (
            "/listeners/1/authentication",
            json!("none"),
            ["UserReady", "OpenListener"],
        ),
        (
            "/listeners/0/authentication",
            json!("tls"),
            ["NoListener", "AclsEnforced"],
        ),
    ] {
        let mut spec = protected();
        *spec.pointer_mut(field).unwrap() = value;
        let world = World::new(spec).await;
        world.put_user("alice", &writer("scram"));
        world.run_operator().await;
        assert_eq!(
            ["Ready", "Protected"].map(|it| world.user_reason("alice", it)),
            reasons
        );
    }
}
