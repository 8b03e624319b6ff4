//! The certificates that the operator issues: when they are renewed, and who accepts them.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::runtime::controller::Action;
use odradek_operator::{
    cluster::reconcile,
    kubernetes::secret::entry,
    pki::authority::{Authority, BROKERS_SUBJECT, Identity, OPERATOR_SUBJECT, Subject},
};
use odradek_security::{
    distinguished_name,
    tls::{TlsSettings, server::ClientAuth},
};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384};
use rustls::{ClientConnection, Connection, ServerConnection};
use serde_json::json;

use super::{handshakes::transfer, operator, world::World};

const AUTHORITY: &str = "/api/v1/namespaces/default/secrets/demo-kafka-ca";
const BROKERS: &str = "/api/v1/namespaces/default/secrets/demo-brokers-certificate";

/// A handshake with mutual TLS, in memory. Returns the client's subject as a broker sees it.
fn handshake(client: &Identity, server: &Identity) -> Result<String, rustls::Error> {
    let settings = |identity: &Identity| {
        let settings = TlsSettings::read(|key| match key {
            "ssl.keystore.key" => Some(identity.key.reveal()),
            "ssl.keystore.certificate.chain" => Some(&identity.chain),
            "ssl.truststore.certificates" => Some(&identity.bundle),
            _ => None,
        });
        settings.unwrap()
    };
    let host = "one.brokers.example".try_into().unwrap();
    let mut client = ClientConnection::new(settings(client).client().unwrap(), host)?.into();
    let server = settings(server).server(ClientAuth::Required).unwrap();
    let mut server: Connection = ServerConnection::new(server.config)?.into();
    while server.is_handshaking() {
        transfer(&mut client, &mut server)?;
        transfer(&mut server, &mut client)?;
    }
    Ok(distinguished_name::subject(&server.peer_certificates().unwrap()[0]).unwrap())
}

fn issue(authority: &Authority, subject: &Subject) -> Identity {
    authority
        .issue(subject, Timestamp::now(), Duration::from_hours(1))
        .unwrap()
}

fn broker(authority: &Authority) -> Identity {
    issue(
        authority,
        &Subject::Brokers(vec!["*.brokers.example".to_owned()]),
    )
}

#[test]
fn peers_accept_each_other_across_two_renewals_of_the_authority_but_not_three() {
    let first = Authority::new(Timestamp::now()).ok();
    let authorities = std::iter::successors(first, |it| it.successor(Timestamp::now()).ok());
    let peers: Vec<_> = authorities.take(4).map(|it| broker(&it)).collect();
    for client in 0..4 {
        for server in 0..4 {
            let result = handshake(&peers[client], &peers[server]);
            assert_eq!(
                result.is_ok(),
                client.abs_diff(server) < 3,
                "{client} to {server}: {result:?}"
            );
        }
    }
}

#[test]
fn a_stored_p384_authority_issues_p256_keys_and_hands_over_to_a_p256_authority() {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
    let stored = Authority::with_key(&key, Timestamp::now()).unwrap();
    let next = stored.successor(Timestamp::now()).unwrap();
    let peers = [broker(&stored), broker(&next)];
    for identity in peers.iter().chain([&next.0]) {
        let key = KeyPair::from_pem(identity.key.reveal()).unwrap();
        assert_eq!(key.algorithm(), &PKCS_ECDSA_P256_SHA256);
    }
    for client in &peers {
        for server in &peers {
            assert_eq!(handshake(client, server).unwrap(), BROKERS_SUBJECT);
        }
    }
}

#[test]
fn a_user_cannot_pose_as_a_broker() {
    let authority = Authority::new(Timestamp::now()).unwrap();
    let user = |name: &str| issue(&authority, &Subject::User(name.to_owned()));
    let broker = broker(&authority);
    let operator = issue(&authority, &Subject::Operator);
    assert_eq!(handshake(&broker, &broker).unwrap(), BROKERS_SUBJECT);
    assert_eq!(handshake(&operator, &broker).unwrap(), OPERATOR_SUBJECT);
    assert_eq!(handshake(&user("broker"), &broker).unwrap(), "CN=broker");
    handshake(&operator, &user("one.brokers.example")).unwrap_err();
}

/// Reconciles `MINUTE` minutes after the cluster was created. Returns the names of the written
/// objects.
async fn at_minute<const MINUTE: u8>(world: &World) -> (Action, Vec<String>) {
    let mut context = operator(&world.server, &world.brokers);
    context.now = || format!("2026-01-01T00:{MINUTE:02}:00Z").parse().unwrap();
    let action = reconcile("demo", "default", &context).await.unwrap();
    let writes = world.server.take_writes();
    let names = writes.iter().filter_map(|it| it.rsplit('/').next());
    (
        action,
        names
            .filter(|it| *it != "status")
            .map(str::to_owned)
            .collect(),
    )
}

#[tokio::test]
async fn a_certificate_is_renewed_on_time_without_a_restart_whatever_the_specification_says() {
    for change in [
        json!({}),
        json!({ "paused": true }),
        json!({ "config": { "no.such.key": 1 } }),
    ] {
        let world = World::new(json!({ "certificates": { "validity": "10m" } })).await;
        // A stalled cluster is reconciled more often.
        let seconds = if change["config"].is_null() { 60 } else { 30 };
        world.change(change);
        world.settle().await;
        let key = || entry(&world.server.get(BROKERS).unwrap(), "tls.key");
        let before = key();
        let soon = Action::requeue(Duration::from_secs(seconds));
        assert_eq!(at_minute::<4>(&world).await, (soon, vec![]));
        assert_eq!(at_minute::<5>(&world).await.1, ["demo-brokers-certificate"]);
        assert_ne!(key(), before);
        let status = &world.server.cluster()["status"];
        assert_eq!(status["certificateExpiresAt"], "2026-01-01T00:15:00Z");
    }
}

#[tokio::test]
async fn the_authority_is_renewed_once_when_the_requested_time_has_come() {
    let certificates = json!({ "renewAuthorityAt": "2026-01-01T00:02:00Z" });
    let world = World::new(json!({ "certificates": certificates })).await;
    let bundle = || entry(&world.server.get(BROKERS).unwrap(), "ca.crt").unwrap();
    let before = bundle();
    assert!(at_minute::<1>(&world).await.1.is_empty());
    let written = ["demo-kafka-ca", "demo-kafka-ca", "demo-brokers-certificate"];
    assert_eq!(at_minute::<2>(&world).await.1, written);
    assert!(bundle() != before && bundle().ends_with(&before));
    assert!(at_minute::<3>(&world).await.1.is_empty());
}

#[tokio::test]
async fn an_orphaned_damaged_or_foreign_authority_is_never_replaced() {
    let owners = |owners| json!({ "metadata": { "ownerReferences": owners } });
    for (patch, reason) in [
        (owners(json!([])), "AllBrokersReady"),
        (
            json!({ "data": { "tls.key": "AAAA" } }),
            "CannotIssueCertificate",
        ),
        (
            json!({ "data": { "tls.key": null } }),
            "CannotIssueCertificate",
        ),
        (owners(json!([{ "uid": "another" }])), "NameTaken"),
    ] {
        let world = World::new(json!({})).await;
        world.server.patch(AUTHORITY, patch);
        let data = || world.server.get(AUTHORITY).unwrap()["data"].clone();
        let before = data();
        world.settle().await;
        assert_eq!((world.reason("Ready"), data()), (json!(reason), before));
    }
}
