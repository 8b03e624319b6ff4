//! A CA that the user brings: its formats, its mistakes, and its rotation.
#![allow(clippy::unwrap_used)]

use std::{cell::Cell, fs, time::Duration};

use k8s_openapi::jiff::Timestamp;
use kube::runtime::controller::Action;
use odradek_operator::{
    cluster::reconcile,
    pki::{authority::Identity, own_authority::OwnAuthority},
};
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    handshakes::{BEGIN, CORE, Company, Dial, secret},
    operator,
    world::World,
};

/// A time at which the CAs of the folder `authorities` are valid.
const LATER: &str = "2070-01-01T00:00:00Z";
const BROKER: &str = "demo-broker-1.demo-brokers.default.svc";

/// The key and the certificate in a file of OpenSSL.
fn file(name: &str) -> (String, String) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/operator/authorities");
    let text = fs::read_to_string(format!("{folder}/{name}.pem")).unwrap();
    let (key, certificate) = text.split_at(text.find("-----BEGIN CERT").unwrap_or(text.len()));
    (key.to_owned(), certificate.to_owned())
}

/// The content of a Secret, from the names of files.
fn files(key: &str, chain: &[&str], bundle: &[&str]) -> Identity {
    let certificates = |names: &[&str]| names.iter().map(|it| file(it).1).collect();
    Identity {
        key: file(key).0.into(),
        chain: certificates(chain),
        bundle: certificates(bundle),
    }
}

fn issue(authority: &Identity, host: &str, at: &str) -> Result<Identity, String> {
    let now = at.parse().unwrap();
    let hosts = [host.to_owned()];
    let own = OwnAuthority::read(&secret("company", authority), now);
    let issued = own.and_then(|it| it.issue(&hosts, now, Duration::from_hours(1)));
    issued.map_err(|error| error.to_string())
}

#[test]
fn keys_and_chains_are_read_as_openssl_and_cert_manager_write_them() {
    let roots = [
        "rsa-pkcs1",
        "rsa-pkcs8",
        "p256-sec1",
        "p384-sec1",
        "ed25519",
    ];
    let mut cases = Vec::from(roots.map(|it| (files(it, &[it], &[]), it)));
    let issuing = "intermediate";
    let root = "rsa-pkcs1";
    cases.extend([
        (files(issuing, &[issuing, root], &[]), root),
        (files(issuing, &[issuing], &["ed25519", root]), root),
        (files("constrained", &["constrained"], &[root]), root),
    ]);
    for (authority, root) in cases {
        let windows = |text: &str| format!("\u{feff}{}", text.trim().replace('\n', "\r\n"));
        let from_windows = Identity {
            key: windows(authority.key.reveal()).into(),
            chain: windows(&authority.chain),
            bundle: authority.bundle.replace('\n', "\r\n"),
        };
        for authority in [authority, from_windows] {
            let host = "kafka.example.com";
            let trusted = &file(root).1;
            let server = &issue(&authority, host, LATER).unwrap();
            assert_eq!(server.bundle, *trusted);
            let dial = Dial {
                server,
                host,
                trusted,
                client: None,
                at: LATER,
            };
            dial.run().unwrap();
            // The certificate is useless as that of a client.
            let client = Some(server);
            Dial { client, ..dial }.run().unwrap_err();
        }
    }
}

#[test]
fn each_mistake_in_the_secret_is_named() {
    let issuing = "intermediate";
    let root = "rsa-pkcs1";
    let constrained = "constrained";
    for (authority, at, cause) in [
        (files(root, &[], &[]), LATER, "tls.crt is missing"),
        (
            files("encrypted", &[issuing, root], &[]),
            LATER,
            "encrypted",
        ),
        (files("p521", &["p521"], &[]), LATER, "not supported"),
        (files("ed25519", &[root], &[]), LATER, "is not the key of"),
        (
            files(issuing, &[root, issuing], &[]),
            LATER,
            "is not the key",
        ),
        (
            files("server", &["server", root], &[]),
            LATER,
            "may not sign",
        ),
        (files(issuing, &[issuing], &["ed25519"]), LATER, "issuer of"),
        (
            files(constrained, &[constrained, root], &[]),
            LATER,
            "refuse",
        ),
        (files(root, &[root], &[]), "2300-01-01T00:00:00Z", "ends at"),
        (files(root, &[root], &[]), "2020-01-01T00:00:00Z", "begins"),
    ] {
        let message = issue(&authority, "kafka.example.org", at).unwrap_err();
        assert!(message.contains(cause), "{cause}: {message}");
    }
}

fn specification(certificates: Value) -> Value {
    let listener = json!({ "name": "apps", "port": 9094, "tls": true, "authentication": "tls" });
    let mut spec = json!({ "listeners": [listener] });
    spec["certificates"] = certificates;
    spec
}

/// A cluster that has had this CA from its first day.
async fn world_of(company: &Company) -> World {
    let world = World {
        server: ApiServer::default(),
        brokers: MemoryBrokers::new(3),
    };
    let spec = specification(json!({ "authoritySecret": "company" }));
    world.server.put_cluster(spec);
    world.settle().await;
    world.assert_says("Stalled", "InvalidAuthority", "does not exist");
    assert!(world.server.get(&World::pod(0)).is_none());
    world.put_certificate(secret("company", &company.authority()));
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
    world
}

/// Reconciles at this time. Returns the names of the written objects, none of which is the user's
/// Secret or a pod.
async fn reconcile_at(world: &World, time: &str) -> (Action, Vec<String>) {
    thread_local!(static NOW: Cell<Timestamp> = const { Cell::new(Timestamp::UNIX_EPOCH) });
    NOW.set(time.parse().unwrap());
    let mut context = operator(&world.server, &world.brokers);
    context.now = || NOW.get();
    let action = reconcile("demo", "default", &context).await.unwrap();
    let mut writes = world.server.take_writes();
    writes.retain(|it| !it.ends_with("/status") && !it.contains("/events"));
    let is_forbidden = |it: &String| it.ends_with("/company") || it.contains("/pods/");
    assert!(!writes.iter().any(is_forbidden), "{writes:?}");
    let names = writes.iter().filter_map(|it| it.rsplit('/').next());
    (action, names.map(str::to_owned).collect())
}

fn is_accepted(server: &Identity, trusted: &str, at: &str) -> bool {
    ["demo-kafka", BROKER].into_iter().all(|host| {
        let dial = Dial {
            server,
            host,
            trusted,
            client: None,
            at,
        };
        dial.run().is_ok()
    })
}

#[tokio::test]
async fn a_running_cluster_uses_the_authority_only_after_clients_had_time_to_trust_it() {
    let world = World::new(specification(json!({}))).await;
    let company = Company::new();
    let old_files = world.client_bundle();
    world.change(json!({ "certificates": { "authoritySecret": "company" } }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidAuthority", "does not exist");

    world.put_certificate(secret("company", &company.authority()));
    assert_eq!(world.settle().await.len(), 3);
    let new_files = world.client_bundle();
    let switch = "2026-01-02T00:00:00Z";
    assert_eq!(
        world.server.cluster()["status"]["authoritySwitchAt"],
        switch
    );
    let waiting = reconcile_at(&world, "2026-01-01T23:59:00Z").await;
    assert_eq!(waiting, (Action::requeue(Duration::from_mins(1)), vec![]));
    assert!(is_accepted(&world.presented("apps"), &old_files, BEGIN));
    assert!(is_accepted(&world.presented("apps"), &new_files, BEGIN));

    let written = reconcile_at(&world, switch).await.1;
    // The first one has the CRL, which is a day old by now.
    assert_eq!(
        written,
        ["demo-brokers-certificate", "demo-kafka-certificate"]
    );
    assert!(is_accepted(&world.presented("apps"), &new_files, switch));
    assert!(is_accepted(
        &world.presented("apps"),
        &company.root(),
        switch
    ));
    assert!(world.server.cluster()["status"]["authoritySwitchAt"].is_null());
    assert!(reconcile_at(&world, switch).await.1.is_empty());
}

#[tokio::test]
async fn every_client_accepts_every_broker_during_a_rotation() {
    let old = Company::new();
    let new = Company::new();
    let world = world_of(&old).await;
    let before = world.presented("apps");
    assert!(is_accepted(&before, &old.root(), BEGIN));
    world.put_certificate(secret("company", &new.authority()));
    let written = reconcile_at(&world, BEGIN).await.1;
    assert_eq!(written, ["demo-kafka-ca", "demo-kafka-certificate"]);
    assert_eq!(world.presented("apps"), before);
    let files = world.client_bundle();
    let switch = "2026-01-02T00:00:00Z";

    reconcile_at(&world, switch).await;
    assert!(is_accepted(&world.presented("apps"), &new.root(), switch));
    // The kubelets update the brokers' files at different times.
    for server in [&before, &world.presented("apps")] {
        assert!(is_accepted(server, &files, switch));
        assert!(is_accepted(server, &world.client_bundle(), switch));
    }
    reconcile_at(&world, "2026-01-03T00:00:00Z").await;
    assert!(!world.client_bundle().contains(&old.root()));

    let before = world.presented("apps");
    let half_a_year = "2026-07-04T00:00:00Z";
    reconcile_at(&world, half_a_year).await;
    assert_ne!(world.presented("apps").key, before.key);
    assert!(is_accepted(
        &world.presented("apps"),
        &new.root(),
        half_a_year
    ));
}

#[tokio::test]
async fn a_new_host_waits_for_the_end_of_a_rotation_and_the_field_can_be_removed() {
    let world = world_of(&Company::new()).await;
    world.put_certificate(secret("company", &Company::new().authority()));
    let mut change = specification(json!({}));
    change["listeners"][0]["advertisedHost"] = json!("k{broker}.example.com");
    world.change(change);
    assert!(world.settle().await.is_empty());
    world.assert_says("Reconciling", "WaitingForTrust", "k0.example.com");
    world.change(json!({ "certificates": { "trustPeriod": "0s" } }));
    assert_eq!(world.settle().await.len(), 3);

    let files = world.client_bundle();
    world.change(json!({ "certificates": { "authoritySecret": null } }));
    assert_eq!(world.settle().await.len(), 3);
    assert!(is_accepted(&world.presented("apps"), &files, BEGIN));
    assert_eq!(world.client_bundle().matches("BEGIN").count(), 1);

    // Clients have forgotten the root, although the old Secret is still there.
    let files = world.client_bundle();
    let again = json!({ "authoritySecret": "company", "trustPeriod": "1h" });
    world.change(json!({ "certificates": again }));
    assert_eq!(world.settle().await.len(), 3);
    assert!(is_accepted(&world.presented("apps"), &files, BEGIN));
}

#[tokio::test]
async fn brokers_keep_working_while_the_secret_is_missing_wrong_or_expired() {
    let company = Company::until(2026, 1, 20);
    let world = world_of(&company).await;
    world.assert_says("Warning", "AuthorityExpires", "2026-01-20T00:00:00Z");
    let before = world.presented("apps");
    let files = world.client_bundle();
    world.server.delete(&format!("{CORE}/secrets/company"));
    assert!(reconcile_at(&world, BEGIN).await.1.is_empty());
    world.assert_says("Stalled", "InvalidAuthority", "does not exist");
    world.put_certificate(secret("company", &company.issue(None, "web", &[])));
    assert!(reconcile_at(&world, BEGIN).await.1.is_empty());
    world.assert_says("Stalled", "InvalidAuthority", "may not sign");
    assert_eq!(world.presented("apps"), before);

    world.put_certificate(secret("company", &company.authority()));
    reconcile_at(&world, "2026-01-19T23:55:00Z").await;
    world.assert_says("Stalled", "InvalidAuthority", "ends at 2026-01-20");
    let afterwards = "2026-02-01T00:00:00Z";
    assert!(is_accepted(&world.presented("apps"), &files, afterwards));
    let presented = world.presented("apps");
    // Only the CRL is renewed.
    assert_eq!(
        reconcile_at(&world, afterwards).await.1,
        ["demo-brokers-certificate"]
    );
    assert_eq!(world.presented("apps"), presented);
}

#[tokio::test]
async fn a_deleted_certificate_comes_back_from_the_same_authority() {
    let company = Company::new();
    let world = world_of(&company).await;
    let path = format!("{CORE}/secrets/demo-kafka-certificate");
    world.server.delete(&path);
    assert!(world.settle().await.is_empty());
    assert!(is_accepted(
        &world.presented("apps"),
        &company.root(),
        BEGIN
    ));
}

#[tokio::test]
async fn a_secret_with_a_name_of_the_operator_is_refused_and_not_written() {
    let world = World::new(specification(json!({}))).await;
    let name = "demo-kafka-certificate";
    let authority = Company::new().authority();
    world.put_certificate(secret(name, &authority));
    world.change(json!({ "certificates": { "authoritySecret": name } }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidAuthority", "needs this name");
    assert_eq!(world.identity(name), authority);
}

#[tokio::test]
async fn no_certificate_of_the_company_passes_as_a_broker_the_operator_or_a_user() {
    let company = Company::new();
    let world = world_of(&company).await;
    let context = operator(&world.server, &world.brokers);
    reconcile("demo", "default", &context).await.unwrap();
    let access = context
        .keyring
        .get(&serde_json::from_value(world.server.cluster()).unwrap());
    let access = access.unwrap();
    assert!(access.authority.0.bundle.contains(&company.root()));
    let foreign = company.issue(Some("odradek"), "broker", &[BROKER]);
    for listener in ["apps", "replication", "controller"] {
        let trusted =
            world.mounted_secret(&format!("listener.name.{listener}.ssl.truststore.location"));
        let bundle = world
            .identity(trusted["secretName"].as_str().unwrap())
            .bundle;
        let server = &Identity {
            bundle,
            ..world.presented(listener)
        };
        let dial = Dial {
            server,
            host: BROKER,
            trusted: &access.authority.0.bundle,
            client: Some(&access.identity),
            at: BEGIN,
        };
        dial.run().unwrap();
        let client = Some(&foreign);
        Dial { client, ..dial }.run().unwrap_err();
    }
    for trusted in [
        &access.identity.bundle,
        &world.presented("replication").bundle,
    ] {
        let dial = Dial {
            server: &foreign,
            host: BROKER,
            trusted,
            client: None,
            at: BEGIN,
        };
        dial.run().unwrap_err();
    }
}
