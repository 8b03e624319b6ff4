//! Listeners whose certificates come from cert-manager. The tests play its part.
#![allow(clippy::unwrap_used)]

use http::StatusCode;
use serde_json::{Value, json};

use super::{
    handshakes::{BEGIN, CORE, Company, Dial, secret},
    users::writer,
    world::World,
};

const NAME: &str = "demo-kafka-out-tls";
const CERTIFICATE: &str =
    "/apis/cert-manager.io/v1/namespaces/default/certificates/demo-kafka-out-tls";

fn listeners(issuer: &str) -> Value {
    json!({ "listeners": [{
        "name": "out", "port": 9094, "tls": true, "type": "nodePort", "nodePort": 30_100,
        "advertisedHost": "k{broker}.example.com", "bootstrapHost": "192.0.2.1",
        "certificateIssuer": { "name": issuer, "kind": "ClusterIssuer" },
    }]})
}

/// Writes the Secret that the Certificate asks for.
pub(crate) fn issue(world: &World, company: &Company) {
    let spec = &world.server.get(CERTIFICATE).unwrap()["spec"];
    let hosts = ["dnsNames", "ipAddresses"].map(|it| spec[it].as_array().unwrap());
    let hosts: Vec<_> = hosts
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    let identity = company.issue(None, "kafka", &hosts);
    let mut secret = secret(spec["secretName"].as_str().unwrap(), &identity);
    secret["metadata"]["annotations"] = json!({ "cert-manager.io/certificate-name": NAME });
    world.put_certificate(secret);
}

fn fail(world: &World) {
    let failed = json!({ "type": "Issuing", "status": "False", "message": "no such zone" });
    let status = json!({ "status": { "conditions": [failed] } });
    world.server.patch(CERTIFICATE, status);
}

#[tokio::test]
async fn brokers_wait_until_the_issued_certificate_has_their_hosts() {
    let world = World::new(json!({})).await;
    let company = Company::new();
    world.change(listeners("company"));
    assert!(world.settle().await.is_empty());
    world.assert_says("Reconciling", "WaitingForCertificate", NAME);
    let expected = json!({
        "secretName": NAME,
        "issuerRef": { "name": "company", "kind": "ClusterIssuer", "group": "cert-manager.io" },
        "commonName": "k2.example.com",
        "dnsNames": ["k0.example.com", "k1.example.com", "k2.example.com"],
        "ipAddresses": ["192.0.2.1"],
        "usages": ["digital signature", "key encipherment", "server auth"],
        "privateKey": { "encoding": "PKCS8", "rotationPolicy": "Always" },
    });
    assert_eq!(world.server.get(CERTIFICATE).unwrap()["spec"], expected);
    issue(&world, &company);
    assert_eq!(world.settle().await.len(), 3);

    world.change(json!({ "replicas": 4 }));
    world.settle().await;
    world.assert_says("Reconciling", "WaitingForCertificate", "k3.example.com");
    assert!(world.server.get(&World::pod(3)).is_none());
    issue(&world, &company);
    assert!(world.settle().await.is_empty());
    assert!(world.server.get(&World::pod(3)).is_some());
    let dial = Dial {
        server: &world.presented("out"),
        host: "k3.example.com",
        trusted: &world.client_bundle(),
        client: None,
        at: BEGIN,
    };
    dial.run().unwrap();
    let between_brokers = world.presented("replication").bundle;
    assert!(!between_brokers.contains(&company.root()));
}

#[tokio::test]
async fn the_certificate_follows_the_issuer_and_stays_until_no_broker_presents_it() {
    let world = World::new(json!({})).await;
    world.change(listeners("one"));
    world.settle().await;
    issue(&world, &Company::new());
    world.settle().await;
    world.change(listeners("other"));
    assert!(world.settle().await.is_empty());
    let spec = &world.server.get(CERTIFICATE).unwrap()["spec"];
    assert_eq!(spec["issuerRef"]["name"], "other");
    fail(&world);
    world.settle().await;
    world.assert_says("Warning", "CertificateNotRenewed", "no such zone");

    world.change(json!({ "listeners": null }));
    world.reconcile().await;
    assert!(world.server.get(CERTIFICATE).is_some());
    world.settle().await;
    assert!(world.server.get(CERTIFICATE).is_none());
}

#[tokio::test]
async fn a_failed_request_is_stalled_and_goes_with_its_listener() {
    let world = World::new(json!({})).await;
    world.change(listeners("company"));
    world.settle().await;
    fail(&world);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "CertificateNotIssued", "no such zone");
    world.change(json!({ "listeners": null }));
    world.settle().await;
    assert!(world.server.get(CERTIFICATE).is_none());
}

#[tokio::test]
async fn a_missing_cert_manager_or_permission_is_stalled_with_the_remedy() {
    for (status, reason, remedy) in [
        (
            StatusCode::NOT_FOUND,
            "KindNotInstalled",
            "install cert-manager",
        ),
        (
            StatusCode::FORBIDDEN,
            "KindNotPermitted",
            "listeners.certManager",
        ),
    ] {
        let world = World::new(json!({})).await;
        world.server.refuse("cert-manager.io", status);
        world.change(listeners("company"));
        assert!(world.settle().await.is_empty());
        world.assert_says("Stalled", reason, remedy);
        world.change(json!({ "listeners": null }));
        world.settle().await;
        assert_eq!(world.reason("Ready"), "AllBrokersReady");
    }
}

#[tokio::test]
async fn cert_manager_is_not_asked_to_overwrite_the_secret_of_somebody_else() {
    let world = World::new(json!({})).await;
    let company = Company::new();
    world.put_certificate(secret(NAME, &company.authority()));
    world.change(listeners("company"));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "NameTaken", NAME);
    assert!(world.server.get(CERTIFICATE).is_none());
    assert!(!world.client_bundle().contains(&company.root()));
}

#[tokio::test(start_paused = true)]
async fn a_user_trusts_a_private_issuer_and_leaves_a_public_one_to_the_system() {
    let world = World::new(json!({ "replicas": 1 })).await;
    let company = Company::new();
    let mut spec = listeners("company");
    spec["listeners"][0]["authentication"] = json!("scram");
    world.change(spec);
    world.settle().await;
    issue(&world, &company);
    world.settle().await;
    world.put_user("alice", &writer("scram"));
    let has_truststore = || {
        let properties = world.secret_entry("alice", "client.properties").unwrap();
        properties.contains("ssl.truststore.certificates")
    };
    world.run_operator().await;
    let bundle = world.secret_entry("alice", "ca.crt").unwrap();
    assert!(has_truststore() && bundle.contains(&company.root()));

    let path = format!("{CORE}/secrets/{NAME}");
    let public = json!({ "ca.crt": null });
    world.server.patch(&path, json!({ "data": public }));
    world.run_operator().await;
    assert!(!has_truststore());
}

#[tokio::test]
async fn settings_of_the_certificate_come_and_go_and_a_success_is_no_warning() {
    let world = World::new(json!({ "replicas": 1 })).await;
    let mut spec = listeners("company");
    spec["listeners"][0]["certificateIssuer"] = json!({
        "name": "company", "kind": "ClusterIssuer", "durationHours": 48,
        "keyAlgorithm": "ECDSA-384", "subject": { "organizations": ["Acme"] },
    });
    world.change(spec);
    world.settle().await;
    let spec = || world.server.get(CERTIFICATE).unwrap()["spec"].take();
    assert_eq!(spec()["duration"], "48h0m0s");
    assert_eq!(spec()["privateKey"]["algorithm"], "ECDSA");
    assert_eq!(spec()["privateKey"]["size"], 384);
    assert_eq!(spec()["subject"]["organizations"][0], "Acme");

    issue(&world, &Company::new());
    let done = json!({ "type": "Issuing", "status": "False", "reason": "Issued", "message": "ok" });
    world
        .server
        .patch(CERTIFICATE, json!({ "status": { "conditions": [done] } }));
    world.settle().await;
    assert_eq!(world.reason("Warning"), "NoWarnings");

    world.change(listeners("company"));
    assert!(world.settle().await.is_empty());
    assert!(spec()["duration"].is_null() && spec()["subject"].is_null());
}
