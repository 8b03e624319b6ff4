//! A deleted KafkaUser loses its certificates, and nobody else does. The TLS library of the brokers
//! judges each certificate with the files that the operator has written.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use http::StatusCode;
use k8s_openapi::jiff::Timestamp;
use odradek_operator::kubernetes::secret::encode;
use rustls::{
    CertificateError, Error, RootCertStore,
    pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime, pem::PemObject},
    server::WebPkiClientVerifier,
};
use serde_json::{Value, json};

use super::{
    definitions::CREATED,
    handshakes::{BEGIN, Company},
    users::{SECRETS, USERS, path, protected},
    world::World,
};

const REGISTER: &str = "/api/v1/namespaces/default/configmaps/demo-kafka-issued";
const OF_BROKERS: &str = "demo-brokers-certificate";
const REVOKED: Result<(), Error> = Err(Error::InvalidCertificate(CertificateError::Revoked));

async fn cluster() -> World {
    let mut spec = protected();
    spec["replicas"] = 3.into();
    World::new(spec).await
}

/// A user without ACLs, of which the brokers store nothing.
fn put(world: &World, user: &str) {
    world.put_user(user, &json!({ "cluster": "demo", "authentication": "tls" }));
    let created = json!({ "metadata": { "creationTimestamp": CREATED } });
    world.server.patch(&path(USERS, user), created);
}

fn delete(world: &World, user: &str) {
    world.server.delete(&path(USERS, user));
    world.server.delete(&path(SECRETS, user));
}

/// Runs the operator, and returns the user's certificate.
async fn certificate(world: &World, user: &str) -> String {
    world.run_operator().await;
    world.identity(user).chain
}

#[expect(
    deprecated,
    reason = "it concerns key exchanges, and this only verifies"
)]
fn verify(world: &World, chain: &str) -> Result<(), Error> {
    let read = |pem: &str| -> Vec<CertificateDer<'static>> {
        CertificateDer::pem_slice_iter(pem.as_bytes())
            .map(Result::unwrap)
            .collect()
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(read(&world.identity(OF_BROKERS).bundle));
    let text = world.secret_entry(OF_BROKERS, "ca.crl").unwrap();
    let crls = CertificateRevocationListDer::pem_slice_iter(text.as_bytes()).map(Result::unwrap);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
        .with_crls(crls)
        .enforce_revocation_expiration()
        .build()
        .unwrap();
    let now = BEGIN
        .parse::<Timestamp>()
        .unwrap()
        .as_duration()
        .unsigned_abs();
    let chain = read(chain);
    verifier
        .verify_client_cert(&chain[0], &chain[1..], UnixTime::since_unix_epoch(now))
        .map(|_| ())
}

/// A CA without its annotation is due.
async fn rotate(world: &World) {
    let patch = json!({ "metadata": { "annotations": { "kafka.odradek.io/issued": null } } });
    world.server.patch(&path(SECRETS, "demo-kafka-ca"), patch);
    assert!(world.settle().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_user_loses_its_certificates_of_the_old_and_the_new_ca() {
    let world = cluster().await;
    put(&world, "alice");
    put(&world, "bob");
    let first = certificate(&world, "alice").await;
    let of_bob = world.identity("bob").chain;
    rotate(&world).await;
    let second = certificate(&world, "alice").await;
    assert_ne!(first, second);
    assert_eq!(verify(&world, &first), Ok(()));
    delete(&world, "alice");
    world.run_operator().await;
    assert_eq!(verify(&world, &first), REVOKED);
    assert_eq!(verify(&world, &second), REVOKED);
    assert_eq!(verify(&world, &of_bob), Ok(()));
    world.server.take_writes();
    world.run_operator().await;
    assert_eq!(world.server.take_writes(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn neither_a_new_user_of_the_name_nor_deleted_objects_bring_a_certificate_back() {
    let world = cluster().await;
    put(&world, "alice");
    let old = certificate(&world, "alice").await;
    let orphan = json!({ "metadata": { "ownerReferences": null } });
    world.server.patch(&path(SECRETS, "alice"), orphan);
    world.server.delete(&path(USERS, "alice"));
    put(&world, "alice");
    let new = certificate(&world, "alice").await;
    world.server.delete(REGISTER);
    world.server.delete(&path(SECRETS, OF_BROKERS));
    world.run_operator().await;
    assert_eq!(verify(&world, &old), REVOKED);
    assert_eq!(verify(&world, &new), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_crd_revokes_no_certificate() {
    let world = cluster().await;
    put(&world, "alice");
    let old = certificate(&world, "alice").await;
    world.server.terminate_crd("kafkausers");
    delete(&world, "alice");
    world.server.reinstall_crd("kafkausers");
    world.run_operator().await;
    assert_eq!(verify(&world, &old), Ok(()));
    put(&world, "alice");
    world.run_operator().await;
    assert_eq!(verify(&world, &old), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_is_restored_before_its_users_revokes_no_certificate() {
    let world = cluster().await;
    put(&world, "alice");
    let old = certificate(&world, "alice").await;
    let spec = world.server.cluster()["spec"].clone();
    world.server.delete_cluster();
    delete(&world, "alice");
    world.server.put_cluster(spec);
    world.settle().await;
    world.run_operator().await;
    assert_eq!(verify(&world, &old), Ok(()));
    assert_eq!(world.reason("UsersDescribed"), "UsersRetained");
    put(&world, "alice");
    world.run_operator().await;
    assert_eq!(verify(&world, &old), Ok(()));
    delete(&world, "alice");
    world.run_operator().await;
    assert_eq!(verify(&world, &old), REVOKED);
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_of_the_register_revokes_no_certificate_of_a_restored_user() {
    let world = cluster().await;
    put(&world, "alice");
    let old = certificate(&world, "alice").await;
    let orphan = json!({ "metadata": { "ownerReferences": null } });
    world.server.patch(&path(SECRETS, "alice"), orphan);
    world.server.terminate_crd("kafkausers");
    world.server.delete(&path(USERS, "alice"));
    world.server.reinstall_crd("kafkausers");
    world.run_operator().await;
    put(&world, "alice");
    world
        .server
        .refuse(&format!("PATCH {REGISTER}"), StatusCode::FORBIDDEN);
    world.run_operator().await;
    world.server.refuse_nothing();
    world.run_operator().await;
    assert_eq!(verify(&world, &old), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn nobody_gets_a_certificate_that_is_not_recorded() {
    let world = cluster().await;
    world
        .server
        .refuse(&format!("PATCH {REGISTER}"), StatusCode::FORBIDDEN);
    put(&world, "alice");
    world.run_operator().await;
    assert_eq!(world.secret_entry("alice", "tls.crt"), None);
    world.server.refuse_nothing();
    let chain = certificate(&world, "alice").await;
    assert_eq!(verify(&world, &chain), Ok(()));
}

const CRL_KEY: &str = "listener.name.mutual.ssl.crl.location";

/// Whether each broker was started with CRLs.
fn enforcing(world: &World) -> Vec<bool> {
    let pods = (0..3).map(|id| world.server.get(&World::pod(id)).unwrap());
    let startup = |it: Value| it["metadata"]["annotations"]["kafka.odradek.io/startup"].clone();
    let startups = pods.map(|it| startup(it).as_str().unwrap().parse::<Value>().unwrap());
    startups
        .map(|it| it["specified"]["network"]["revocation"] == true)
        .collect()
}

/// A cluster whose brokers run without CRLs, as under an earlier operator.
async fn running_without_crls(image: &str) -> World {
    let mut spec = protected();
    spec["replicas"] = 3.into();
    spec["image"] = image.into();
    spec["certificates"] = json!({ "revocation": false });
    World::new(spec).await
}

#[tokio::test(start_paused = true)]
async fn the_default_restarts_no_broker_and_the_next_image_refuses_users_deleted_meanwhile() {
    let world = running_without_crls("odradek:0").await;
    world.change(json!({ "certificates": null }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Warning", "NoRevocation", "next spec.image");
    put(&world, "alice");
    let old = certificate(&world, "alice").await;
    delete(&world, "alice");
    world.run_operator().await;
    assert_eq!(world.broker_property(CRL_KEY), None);

    world.change(json!({ "restartAt": "2026-01-01T00:00:00Z" }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(
        enforcing(&world),
        [false; 3],
        "an old image may not know CRLs"
    );
    world.change(json!({ "image": "odradek:2" }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(enforcing(&world), [true; 3]);
    assert_eq!(verify(&world, &old), REVOKED);
    assert_eq!(world.reason("Warning"), "NoWarnings");
}

#[tokio::test(start_paused = true)]
async fn the_default_locks_out_no_certificate_of_a_ca_whose_key_is_gone() {
    let world = running_without_crls("odradek:1").await;
    rotate(&world).await;
    world.change(json!({ "certificates": null, "image": "odradek:2" }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(enforcing(&world), [false; 3]);
    world.assert_says("Warning", "NoRevocation", "earlier cluster CA");
    world.change(json!({ "certificates": { "revocation": true } }));
    world.settle().await;
    assert_eq!(enforcing(&world), [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_ca_without_a_crl_ends_the_checks_only_on_its_own_listener() {
    let company = Company::new();
    let world = cluster().await;
    let data = json!({ "ca.crt": encode(&company.root()) });
    world.put_certificate(json!({ "metadata": { "name": "company" }, "data": data }));
    let mut listeners = protected()["listeners"].take();
    listeners.as_array_mut().unwrap().push(json!({
        "name": "both", "port": 9099, "tls": true, "authentication": "tls",
        "clientAuthority": { "secret": "company", "trustClusterAuthority": true },
    }));
    world.change(json!({ "listeners": listeners }));
    assert_eq!(world.settle().await.len(), 3);
    world.assert_says("Warning", "NoRevocation", "the listener both");
    let files = world
        .server
        .get("/api/v1/namespaces/default/configmaps/demo-brokers");
    let files = files.unwrap()["data"].to_string();
    assert!(files.contains("listener.name.both.") && files.contains(CRL_KEY));
    assert!(!files.contains("listener.name.both.ssl.crl.location"));
}

#[tokio::test(start_paused = true)]
async fn only_mtls_listeners_for_clients_have_crls() {
    let world = cluster().await;
    for name in ["mutual", "scram", "replication", "controller"] {
        let file = world.broker_property(&format!("listener.name.{name}.ssl.crl.location"));
        assert_eq!(file.is_some(), name == "mutual", "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_listener_with_two_kinds_of_ca_waits_for_both_crls_and_keeps_the_last_one() {
    let world = cluster().await;
    let change = |crl: Value| {
        let mut spec = json!({ "listeners": protected()["listeners"] });
        let authority = &mut spec["listeners"][1]["clientAuthority"];
        *authority = json!({ "secret": "company", "trustClusterAuthority": true });
        authority["crl"] = crl;
        world.change(spec);
    };
    let company = Company::new();
    let put_crl = |text: &str| {
        let data = json!({ "ca.crt": encode(&company.root()), "ca.crl": encode(text) });
        world.put_certificate(json!({ "metadata": { "name": "company" }, "data": data }));
    };
    put_crl("no CRL");
    world.change(json!({ "certificates": { "revocation": true } }));
    change(Value::Null);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidSpecification", "set both");
    change(json!({ "secret": "company" }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidCrl", "company");
    let own = world.secret_entry(OF_BROKERS, "ca.crl").unwrap();
    let good = company.crl();
    let of_other_key = Company::new().crl();
    for text in [&good, "no CRL", &of_other_key] {
        put_crl(text);
        world.settle().await;
        assert_eq!(
            world.secret_entry(OF_BROKERS, "mutual-clients.crl"),
            Some(format!("{good}{own}"))
        );
    }
    world.assert_says("Stalled", "InvalidCrl", "has not signed");
}
