//! Generated Secrets that are deleted, edited or restored, and that outlive their cluster.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use odradek_operator::{
    cluster::{Context, reconcile},
    credentials::access::Access,
    kubernetes::secret::{encode, entry},
    pki::authority::Identity,
};
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    handshakes::{BEGIN, CORE, Company, Dial, secret},
    operator,
    world::World,
};

const CLUSTER: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";
const CA: &str = "demo-kafka-ca";
const PREVIOUS: &str = "demo-kafka-ca-previous";
const BROKERS: &str = "demo-brokers-certificate";
const TOKEN: &str = "demo-brokers";

fn path(secret: &str) -> String {
    format!("{CORE}/secrets/{secret}")
}

fn spec() -> Value {
    json!({ "listeners": [{ "name": "apps", "port": 9092, "tls": true, "authentication": "tls" }] })
}

/// A cluster, and an operator that keeps running.
struct Managed {
    world: World,
    context: Context<MemoryBrokers>,
}

impl Managed {
    /// The operator has not seen the cluster yet.
    async fn new() -> Self {
        let world = World::new(spec()).await;
        let mut context = operator(&world.server, &world.brokers);
        context.new_token = || "another token".to_owned();
        Self { world, context }
    }

    /// Reconciles, and asserts that the operator and the brokers accept each other.
    async fn reconcile(&self) -> Arc<Access> {
        reconcile("demo", "default", &self.context).await.unwrap();
        let cluster = serde_json::from_value(self.world.server.cluster()).unwrap();
        let access = self.context.keyring.get(&cluster).unwrap();
        assert!(self.accepts(&access.identity));
        access
    }

    fn accepts(&self, client: &Identity) -> bool {
        let dial = Dial {
            server: &self.world.identity(BROKERS),
            host: "demo-kafka",
            trusted: &self.world.client_bundle(),
            client: Some(client),
            at: BEGIN,
        };
        dial.run().is_ok()
    }

    fn secret(&self, name: &str) -> Option<Value> {
        self.world.server.get(&path(name))
    }

    fn event(&self, reason: &str) -> Option<String> {
        let event = self
            .world
            .server
            .events()
            .into_iter()
            .find(|it| it["reason"] == reason)?;
        event["note"].as_str().map(str::to_owned)
    }

    fn warns(&self) -> bool {
        self.world.server.cluster()["status"]
            .to_string()
            .contains("CaReplaced")
    }
}

#[tokio::test]
async fn secrets_of_an_earlier_operator_stay_as_long_as_the_volumes() {
    let world = World::new(spec()).await;
    let uid = &world.server.cluster()["metadata"]["uid"];
    let paths = [
        path(CA),
        path(BROKERS),
        path(TOKEN),
        format!("{CORE}/configmaps/{CA}"),
    ];
    for path in &paths {
        world.server.patch(
            path,
            json!({ "metadata": { "ownerReferences": [{ "uid": uid }] } }),
        );
    }
    let data = || {
        paths
            .each_ref()
            .map(|it| Some(world.server.get(it)?["data"].take()))
    };
    let before = data();
    assert!(world.settle().await.is_empty());
    world.server.delete_cluster();
    assert_eq!(data(), before);
    world.server.put_cluster(spec());
    world.settle().await;
    assert_eq!(
        (data(), world.reason("Ready")),
        (before, json!("AllBrokersReady"))
    );

    world.change(json!({ "deletionPolicy": "Delete" }));
    world.settle().await;
    tokio::time::pause();
    world.delete_under_operator().await;
    assert_eq!(data(), [None, None, None, None]);
}

#[tokio::test]
async fn a_running_operator_saves_a_deleted_ca_and_keeps_the_token() {
    for deleted in [&[CA][..], &[CA, BROKERS, TOKEN]] {
        let it = Managed::new().await;
        let old = it.reconcile().await;
        for name in deleted {
            it.world.server.delete(&path(name));
        }
        assert_eq!(it.reconcile().await.token, old.token);
        assert_eq!(
            entry(&it.secret(TOKEN).unwrap(), "admin-token").unwrap(),
            "a token"
        );
        assert!(it.world.settle().await.is_empty());
        assert!(it.warns() && !it.accepts(&old.identity));
        let note = it.event("CaReplaced").unwrap();
        assert!(
            note.contains("listeners apps") && note.contains(PREVIOUS),
            "{note}"
        );
        let pod = it.world.server.get(&World::pod(0)).unwrap();
        assert!(pod.to_string().contains("secrets-changed-at"));

        let saved = json!({ "data": it.secret(PREVIOUS).unwrap()["data"] });
        it.world.server.patch(&path(CA), saved);
        it.reconcile().await;
        assert!(!it.warns() && it.accepts(&old.identity));
        assert!(it.event("CaRestored").is_some() && it.secret(PREVIOUS).is_none());
    }
}

#[tokio::test]
async fn a_new_operator_notices_that_all_secrets_are_gone_and_takes_the_ca_from_saved_files() {
    for has_config_map in [true, false] {
        let it = Managed::new().await;
        let mut files = it.world.identity(CA);
        let client = it.world.identity(BROKERS);
        for name in [CA, BROKERS, TOKEN] {
            it.world.server.delete(&path(name));
        }
        if !has_config_map {
            it.world.server.delete(&format!("{CORE}/configmaps/{CA}"));
        }
        it.reconcile().await;
        assert!(it.warns() && it.event("CaReplaced").unwrap().contains("BACKUP"));
        assert!(it.event("AdminTokenReplaced").is_some());

        files.bundle = format!("\u{feff}{}", files.bundle.trim().replace('\n', "\r\n"));
        it.world.server.delete(&path(CA));
        it.world.put_certificate(secret(CA, &files));
        it.reconcile().await;
        assert!(!it.warns() && it.accepts(&client));
    }
}

#[tokio::test]
async fn a_stolen_ca_is_replaced_and_its_return_from_a_backup_is_reported() {
    let it = Managed::new().await;
    let thief = it.reconcile().await;
    let backup = it.secret(CA).unwrap();
    it.world.server.delete(&path(CA));
    it.reconcile().await;
    let note = it.event("CaReplaced").unwrap();
    let (key, id) = note.rsplit(' ').next().unwrap().split_once('=').unwrap();
    it.world.server.patch(
        CLUSTER,
        json!({ "metadata": { "annotations": { key: id } } }),
    );
    it.reconcile().await;
    assert!(!it.warns() && !it.accepts(&thief.identity) && it.secret(PREVIOUS).is_none());

    let accepted = it.world.identity(CA);
    it.world.put_certificate(backup);
    it.reconcile().await;
    assert!(it.warns());
    assert_eq!(it.world.identity(PREVIOUS), accepted);
}

#[tokio::test]
async fn a_running_operator_repairs_edited_secrets() {
    let it = Managed::new().await;
    let old = it.reconcile().await;
    let ca = it.world.identity(CA);
    let foreign = secret(CA, &Company::new().authority())["data"].take();
    let mut edits = vec![
        json!({ "data": foreign }),
        json!({ "metadata": { "labels": null } }),
    ];
    for key in ["tls.key", "tls.crt", "ca.crt"] {
        let values = [Value::Null, encode("text"), foreign[key].clone()];
        edits.extend(values.map(|value| json!({ "data": { key: value } })));
    }
    edits.push(json!({ "data": { "admin-token": "" } }));
    for edit in edits {
        for name in [CA, BROKERS, TOKEN] {
            it.world.server.patch(&path(name), edit.clone());
        }
        assert_eq!(it.reconcile().await.token, old.token, "{edit}");
        assert_eq!(it.world.identity(CA), ca, "{edit}");
        assert_eq!(it.world.reason("Ready"), "AllBrokersReady", "{edit}");
    }
    assert!(it.event("SecretRepaired").is_some() && !it.warns());
}

#[tokio::test]
async fn a_new_operator_manages_a_cluster_whose_ca_is_corrupt() {
    let it = Managed::new().await;
    let key = encode(Company::new().authority().key.reveal());
    it.world
        .server
        .patch(&path(CA), json!({ "data": { "tls.key": key } }));
    it.reconcile().await;
    it.world
        .assert_says("Stalled", "CannotIssueCertificate", "Restore the Secret");
    it.world.change(json!({ "replicas": 4 }));
    it.reconcile().await;
    assert_eq!(it.world.server.wanted_pods(), 4);
}

#[tokio::test]
async fn a_cluster_of_which_only_a_pv_is_left_reports_its_new_ca() {
    let world = World {
        server: ApiServer::default(),
        brokers: MemoryBrokers::new(3),
    };
    let volume = json!({
        "metadata": {
            "name": "left",
            "labels": {
                "kafka.odradek.io/volume-of": "demo",
                "kafka.odradek.io/volume-of-namespace": "default",
            },
            "annotations": { "kafka.odradek.io/quorum": r#"{"cluster_id":"c","voters":""}"# },
        },
        "spec": {
            "persistentVolumeReclaimPolicy": "Retain",
            "claimRef": { "name": "data-demo-broker-0", "namespace": "default" },
        },
    });
    world.server.put("/api/v1/persistentvolumes", volume);
    world.server.put_cluster(spec());
    world.reconcile().await;
    world.assert_says("Warning", "CaReplaced", "BACKUP");
}
