//! KafkaUsers: from resources to Secrets and accounts. The whole operator runs, in virtual time.
#![allow(clippy::unwrap_used)]

use std::{sync::Arc, time::Duration};

use http::StatusCode;
use odradek_client::admin::quotas::QuotaKind;
use odradek_operator::{
    brokers::accounts::{Account, Change},
    kubernetes::secret::{encode, entry},
    run::Scope,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{operator, world::World};

pub(crate) const USERS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkausers";
pub(crate) const SECRETS: &str = "/api/v1/namespaces/default/secrets";
pub(crate) const LEDGER: &str = "/api/v1/namespaces/default/configmaps/demo-kafka-users";

pub(crate) fn protected() -> Value {
    json!({
        "replicas": 1,
        "authorization": { "enabled": true },
        "listeners": [
            { "name": "scram", "port": 9094, "tls": true, "authentication": "scram" },
            { "name": "mutual", "port": 9095, "tls": true, "authentication": "tls" },
        ],
    })
}

pub(crate) fn writer(authentication: &str) -> Value {
    json!({
        "cluster": "demo",
        "authentication": authentication,
        "acls": [{ "resource": "topic", "name": "orders", "operations": ["Write"] }],
        "quotas": { "producerByteRate": 1000 },
    })
}

/// The path of a collection, and the name of an object in it: `NAME` or `NAMESPACE/NAME`.
pub(crate) fn locate<'a>(collection: &str, object: &'a str) -> (String, &'a str) {
    let (namespace, name) = object.split_once('/').unwrap_or(("default", object));
    (collection.replace("default", namespace), name)
}

/// The path of such an object.
pub(crate) fn path(collection: &str, object: &str) -> String {
    let (collection, name) = locate(collection, object);
    format!("{collection}/{name}")
}

impl World {
    pub(crate) fn put_user(&self, user: &str, spec: &Value) {
        let (collection, name) = locate(USERS, user);
        let user = json!({
            "apiVersion": "kafka.odradek.io/v1alpha1",
            "kind": "KafkaUser",
            "metadata": { "name": name },
            "spec": spec,
        });
        self.server.put(&collection, user);
    }

    pub(crate) fn change_user(&self, user: &str, spec: Value) {
        let patch = Value::from_iter([("spec", spec)]);
        self.server.patch(&path(USERS, user), patch);
    }

    /// Starts an operator, and kills it after five seconds.
    pub(crate) async fn run_operator(&self) {
        self.run_operator_in(&Scope::Namespace("default".to_owned()), 5)
            .await;
    }

    pub(crate) async fn run_operator_in(&self, scope: &Scope, seconds: u64) {
        let context = Arc::new(operator(&self.server, &self.brokers));
        let running = Box::pin(crate::run(scope, context));
        timeout(Duration::from_secs(seconds), running)
            .await
            .unwrap_err();
    }

    pub(crate) fn user_condition(&self, user: &str, condition: &str) -> Value {
        let user = self.server.get(&path(USERS, user)).unwrap();
        let mut all = user["status"]["conditions"].as_array().unwrap().iter();
        all.find(|it| it["type"] == condition).unwrap().clone()
    }

    pub(crate) fn user_reason(&self, user: &str, condition: &str) -> Value {
        self.user_condition(user, condition)["reason"].clone()
    }

    /// Checks that a user is stalled, and that the message has this text.
    #[track_caller]
    pub(crate) fn assert_user_stalled(&self, user: &str, reason: &str, text: &str) {
        let stalled = self.user_condition(user, "Stalled");
        assert!(
            stalled["status"] == "True" && stalled["reason"] == reason,
            "{stalled}"
        );
        assert!(
            stalled["message"].as_str().unwrap().contains(text),
            "{stalled}"
        );
    }

    pub(crate) fn secret_entry(&self, secret: &str, key: &str) -> Option<String> {
        entry(&self.server.get(&path(SECRETS, secret))?, key)
    }

    pub(crate) fn account_names(&self) -> Vec<String> {
        self.brokers.accounts.lock().keys().cloned().collect()
    }

    pub(crate) fn take_changes(&self) -> Vec<Change> {
        std::mem::take(&mut self.brokers.account_changes.lock())
    }

    /// An account with a password that somebody has made with tools.
    pub(crate) fn put_account(&self, name: &str) {
        let account = Account {
            has_password: true,
            has_foreign_password: true,
            ..Account::default()
        };
        self.brokers
            .accounts
            .lock()
            .insert(name.to_owned(), account);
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
async fn a_password_that_a_tool_has_replaced_is_set_again_once() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    let replace = async {
        sleep(Duration::from_secs(5)).await;
        world.take_changes();
        let mut accounts = world.brokers.accounts.lock();
        accounts.get_mut("alice").unwrap().has_foreign_password = true;
    };
    let scope = Scope::Namespace("default".to_owned());
    tokio::join!(world.run_operator_in(&scope, 25 * 60), replace);
    let password = world.secret_entry("alice", "password").unwrap();
    assert_eq!(
        world.take_changes(),
        [Change::Password(Some(password.into()))]
    );
    assert_eq!(world.user_reason("alice", "Ready"), "UserReady");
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
        world.put_account("by-hand");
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
    // Without an authorizer, the brokers cannot remove ACLs.
    let open = json!({ "replicas": 1 });
    world.server.put_cluster(open.clone());
    world.settle().await;
    world.server.delete(&format!("{USERS}/alice"));
    world.run_operator().await;
    for (spec, accounts) in [(open, 1), (protected(), 0)] {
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

#[tokio::test(start_paused = true)]
async fn a_user_is_not_protected_while_a_broker_still_has_an_open_listener() {
    let mut open = protected();
    open["listeners"][1]["authentication"] = json!("none");
    let world = World::new(open).await;
    world.put_user("alice", &writer("scram"));
    world.change(json!({ "rollout": { "paused": true } }));
    world.change(protected());
    world.run_operator().await;
    assert_eq!(world.user_reason("alice", "Protected"), "OpenListener");
}

#[tokio::test(start_paused = true)]
async fn a_user_keeps_its_old_listener_until_all_brokers_have_the_new_one() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    let told = || {
        let user = world.server.get(&path(USERS, "alice")).unwrap();
        let properties = world.secret_entry("alice", "client.properties").unwrap();
        (user["status"]["bootstrapServers"].to_string(), properties)
    };
    let before = told();

    let mut changed = protected();
    changed["listeners"][0] = json!({ "name": "scram", "port": 9096, "authentication": "scram" });
    world.change(json!({ "rollout": { "paused": true } }));
    world.change(changed);
    world.run_operator().await;
    assert_eq!(told(), before);
    assert_eq!(world.user_reason("alice", "Ready"), "WaitingForBrokers");

    world.change(json!({ "rollout": null }));
    world.settle().await;
    world.run_operator().await;
    let (servers, properties) = told();
    assert!(servers.contains(":9096") && properties.contains("SASL_PLAINTEXT"));
    assert_eq!(world.user_reason("alice", "Ready"), "UserReady");
}

#[tokio::test(start_paused = true)]
async fn authorization_waits_for_the_acls_unless_the_image_cannot_store_them() {
    for refuses in [false, true] {
        let mut open = protected();
        open["authorization"]["enabled"] = false.into();
        let world = World::new(open).await;
        *world.brokers.refuse_acls.lock() = refuses;
        world.put_user("alice", &writer("scram"));
        world.run_operator().await;
        world.change(protected());
        assert!(world.settle().await.is_empty());
        assert_eq!(world.reason("Reconciling"), "WaitingForAcls");

        world.run_operator().await;
        assert_eq!(
            world.brokers.accounts.lock()["alice"].acls.is_empty(),
            refuses
        );
        assert_eq!(world.settle().await, ["demo-broker-0"]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_external_user_gets_acls_and_quotas_and_keeps_a_password_from_elsewhere() {
    let world = World::new(protected()).await;
    world.put_account("by-hand");
    for (user, name) in [("partner", "CN=a,O=Acme"), ("old", "by-hand"), ("all", "*")] {
        world.put_user(user, &writer("external"));
        world.change_user(user, json!({ "userName": name }));
    }
    world.run_operator().await;
    assert_eq!(world.account_names(), ["*", "CN=a,O=Acme", "by-hand"]);
    assert_eq!(world.user_reason("partner", "Ready"), "UserReady");
    assert_eq!(world.user_reason("all", "Warning"), "QuotasWithoutEffect");
    assert_eq!(world.server.get(&path(SECRETS, "partner")), None);
    let partner = world.brokers.accounts.lock()["CN=a,O=Acme"].clone();
    assert_eq!(partner.acls.first().unwrap().principal, "User:CN=a,O=Acme");
    assert_eq!((partner.quotas.len(), partner.has_password), (1, false));

    world.server.delete(&path(USERS, "old"));
    world.run_operator().await;
    let left = world.brokers.accounts.lock()["by-hand"].clone();
    assert!(left.has_password && left.acls.is_empty() && left.quotas.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_user_of_the_first_release_loses_password_and_secret_when_it_becomes_external() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    world
        .server
        .patch(LEDGER, json!({ "data": { "owners.json": null } }));
    let status = json!({ "status": { "secretName": null } });
    world.server.patch(&path(USERS, "alice"), status);
    world.put_user("alice", &writer("external"));
    world.take_changes();
    world.run_operator().await;
    assert_eq!(world.take_changes(), [Change::Password(None)]);
    assert_eq!(world.server.get(&path(SECRETS, "alice")), None);
}

#[tokio::test(start_paused = true)]
async fn the_first_user_keeps_a_name_and_the_second_gets_no_certificate_until_it_is_free() {
    let world = World::new(protected()).await;
    world.put_user("zoe", &writer("tls"));
    world.run_operator().await;
    world.take_changes();
    world.put_user("alice", &writer("tls"));
    world.change_user("alice", json!({ "userName": "zoe", "quotas": null }));
    world.run_operator().await;
    world.assert_user_stalled("alice", "Conflict", "belongs to the KafkaUser zoe");
    assert_eq!(world.secret_entry("alice", "tls.key"), None);
    assert_eq!(world.take_changes(), []);

    world.server.delete(&path(USERS, "zoe"));
    world.run_operator().await;
    assert_eq!(world.user_reason("alice", "Ready"), "UserReady");
    let quotas = Change::Quotas(vec![(QuotaKind::Produce, None)]);
    assert_eq!(world.take_changes(), [quotas], "the ACLs stay");
}

#[tokio::test(start_paused = true)]
async fn no_user_gets_the_name_of_the_operator_or_a_name_that_cannot_work() {
    let world = World::new(protected()).await;
    let long = "a".repeat(65);
    let cases = [
        ("a", "external", "CN=operator,O=odradek", "the operator"),
        ("b", "external", "CN=broker,O=odradek", "the brokers"),
        ("c", "scram", "ANONYMOUS", "many clients"),
        ("d", "tls", long.as_str(), "64 characters"),
    ];
    for (user, authentication, name, _) in cases {
        world.put_user(user, &writer(authentication));
        world.change_user(user, json!({ "userName": name }));
    }
    world.run_operator().await;
    for (user, _, _, text) in cases {
        world.assert_user_stalled(user, "NameNotAllowed", text);
    }
    assert_eq!(world.take_changes(), []);
    world.server.take_writes();
    world.run_operator().await;
    assert_eq!(world.server.take_writes(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_status_secret_or_removal_holds_up_no_other_user() {
    let world = World::new(protected()).await;
    world.put_account("refused");
    world.put_user("refused", &writer("scram"));
    world.run_operator().await;
    world.server.delete(&path(USERS, "refused"));
    for name in ["alice", "bob", "zoe"] {
        world.put_user(name, &writer("scram"));
    }
    world.server.refuse("alice/status", StatusCode::FORBIDDEN);
    world.server.refuse("secrets/bob", StatusCode::FORBIDDEN);
    world.run_operator().await;
    world.assert_user_stalled("bob", "RequestRefused", "Secret bob");
    assert_eq!(world.user_reason("zoe", "Stalled"), "UserReady");
}

#[tokio::test(start_paused = true)]
async fn a_failure_for_all_users_is_in_each_status_and_ready_users_stay_ready() {
    let world = World::new(protected()).await;
    world.put_user("alice", &writer("scram"));
    world.run_operator().await;
    world.put_user("bob", &writer("scram"));
    world.server.refuse(LEDGER, StatusCode::FORBIDDEN);
    world.run_operator().await;
    for (user, ready) in [("alice", "True"), ("bob", "False")] {
        world.assert_user_stalled(user, "RequestRefused", "ConfigMap demo-kafka-users");
        assert_eq!(world.user_condition(user, "Ready")["status"], ready);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_a_missing_or_paused_cluster_is_stalled_unless_the_user_is_new() {
    let world = World::new(protected()).await;
    world.change(json!({ "paused": true }));
    world.put_user("alice", &writer("scram"));
    for (user, created) in [
        ("new", "2025-12-31T23:59:30Z"),
        ("old", "2025-12-31T23:58:00Z"),
    ] {
        world.put_user(
            user,
            &json!({ "cluster": "mistyped", "authentication": "tls" }),
        );
        let patch = json!({ "metadata": { "creationTimestamp": created } });
        world.server.patch(&path(USERS, user), patch);
    }
    world.run_operator().await;
    world.assert_user_stalled("alice", "ClusterPaused", "spec.paused");
    world.assert_user_stalled("old", "WaitingForCluster", "spec.cluster");
    assert_eq!(world.user_condition("new", "Reconciling")["status"], "True");
}

#[tokio::test(start_paused = true)]
async fn a_group_gets_only_acls_and_is_not_the_user_of_that_name() {
    let world = World::new(protected()).await;
    for (name, field, value) in [("ops", "group", "ops"), ("odd", "userName", "Group:ops")] {
        let mut spec = writer("external");
        spec[field] = value.into();
        world.put_user(name, &spec);
    }
    world.run_operator().await;
    let accounts = world.brokers.accounts.lock().clone();
    for principal in ["Group:ops", "User:Group:ops"] {
        assert_eq!(
            accounts[principal].acls.first().unwrap().principal,
            principal
        );
    }
    assert!(accounts["Group:ops"].quotas.is_empty());
    assert_eq!(world.user_condition("ops", "Warning")["status"], "True");
    world.server.delete(&path(USERS, "ops"));
    world.run_operator().await;
    assert_eq!(world.account_names(), ["User:Group:ops"]);
}
