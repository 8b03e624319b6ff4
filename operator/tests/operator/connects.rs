//! KafkaConnects: their access to Kafka, and the restarts of their workers.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use serde_json::json;

use super::{
    connect_world::{Pipes, path},
    users::{SECRETS, protected},
};

fn properties(pipes: &Pipes) -> BTreeMap<String, String> {
    let text = pipes
        .world
        .secret_entry("pipes-workers-config", "worker.properties");
    let entries = odradek_text::properties::parse(&text.unwrap()).unwrap();
    entries.into_iter().map(|it| (it.key, it.value)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_name_and_an_image_give_workers_with_tls_and_only_their_own_rights() {
    let mut pipes = Pipes::new().await;
    let properties = properties(&pipes);
    assert_eq!(properties["producer.security.protocol"], "SSL");
    assert_eq!(
        properties["bootstrap.servers"],
        "demo-kafka.default.svc:9095"
    );
    assert_eq!(properties["listeners.https.ssl.client.auth"], "required");
    let acls = pipes.world.brokers.accounts.lock()["CN=pipes-workers"]
        .acls
        .clone();
    for acl in acls {
        assert!(
            acl.resource.name.contains("default_pipes.connect"),
            "{acl:?}"
        );
    }
    let configs = pipes.world.brokers.existing.lock().configs.clone();
    for role in ["config", "offset", "status"] {
        let topic = &properties[&format!("{role}.storage.topic")];
        assert_eq!(configs[topic]["cleanup.policy"], "compact");
    }
    pipes.assert_idle().await;

    pipes.world.server.delete(&path("pipes"));
    pipes.world.server.collect_garbage();
    pipes.run(20).await;
    assert_eq!(pipes.world.brokers.existing.lock().configs, configs);
    assert_eq!(pipes.world.account_names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_without_a_login_and_an_outside_kafka_need_no_user() {
    let mut pipes = Pipes::on(json!({ "replicas": 1 }), json!({})).await;
    pipes.until("pipes", "WorkersReady").await;
    assert_eq!(properties(&pipes)["admin.security.protocol"], "PLAINTEXT");
    assert_eq!(pipes.world.account_names(), [""; 0]);

    let kafka = json!({ "bootstrapServers": "far:1", "configSecret": { "name": "far" } });
    let changes = json!({ "cluster": null, "externalKafka": kafka, "secrets": ["far"] });
    let mut pipes = Pipes::on(json!({ "replicas": 1 }), changes).await;
    assert!(
        pipes
            .until("pipes", "NoCredentials")
            .await
            .contains("spec.externalKafka")
    );
    let file = "\u{feff}security.protocol=SASL_SSL\r\ngroup.id=mine\r\n";
    pipes.set_secret("far", "client.properties", file);
    pipes.until("pipes", "WorkersReady").await;
    let properties = properties(&pipes);
    assert_eq!(properties["consumer.bootstrap.servers"], "far:1");
    assert_eq!(properties["security.protocol"], "SASL_SSL");
    assert_eq!(properties["group.id"], "default_pipes.connect");
    pipes.put_connector("thief", json!({ "a": "${secrets:far:client.properties}" }));
    pipes.until("thief", "SecretNotAllowed").await;
}

#[tokio::test(start_paused = true)]
async fn no_worker_starts_with_a_mistake() {
    for (changes, reason, part) in [
        (json!({ "cluster": "typo" }), "WaitingForCluster", "typo"),
        (json!({ "listener": "typo" }), "NoListener", "typo"),
        (json!({ "offsetsTopic": "typo" }), "NoOffsetsTopic", "typo"),
        (
            json!({ "clusterNamespace": "other" }),
            "NamespaceNotAllowed",
            "other",
        ),
        (
            json!({ "config": { "listeners": "http://:1" } }),
            "InvalidSpecification",
            "REST",
        ),
        (
            json!({ "config": { "a\nlisteners": "b" } }),
            "InvalidSpecification",
            "letters",
        ),
        (
            json!({ "podTemplate": { "spec": { "typo": 1 } } }),
            "InvalidSpecification",
            "typo",
        ),
    ] {
        let mut pipes = Pipes::on(protected(), changes).await;
        let message = pipes.until("pipes", reason).await;
        assert!(message.contains(part), "{message}");
        assert_eq!(pipes.pod_uids().len(), 0, "{reason}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_foreign_object_is_left_alone() {
    let mut pipes = Pipes::on(protected(), json!({})).await;
    pipes.set_secret("pipes-workers-ca", "mine", "kept");
    pipes.until("pipes", "NameTaken").await;
    assert_eq!(
        pipes
            .world
            .secret_entry("pipes-workers-ca", "mine")
            .unwrap(),
        "kept"
    );
}

#[tokio::test(start_paused = true)]
async fn a_bad_image_stops_one_worker_and_its_correction_restarts_no_other() {
    let mut pipes = Pipes::new().await;
    pipes.put_connector("orders", json!({}));
    let first = pipes.pod_uids().remove(0);
    pipes.change("pipes", json!({ "image": "broken" }));
    assert!(
        pipes
            .until("pipes", "WorkerFailing")
            .await
            .contains("pipes-worker-1")
    );
    pipes.until("orders", "Running").await;
    pipes.change("pipes", json!({ "image": "kafka:1" }));
    pipes.until("pipes", "WorkersReady").await;
    assert_eq!(pipes.pod_uids()[0], first);
}

#[tokio::test(start_paused = true)]
async fn a_roll_stops_at_a_worker_that_cannot_run_a_connector() {
    for (image, cause) in [
        ("bare", "lacks a.SourceConnector"),
        ("kafka:2", "has failed"),
    ] {
        let mut pipes = Pipes::new().await;
        pipes.put_connector("orders", json!({ "fails": "after a restart too" }));
        pipes.until("orders", "Running").await;
        let first = pipes.pod_uids().remove(0);
        pipes.change("pipes", json!({ "image": image }));
        pipes.until("pipes", "WorkersStarting").await;
        pipes.run(10).await;
        if image != "bare" {
            pipes
                .workers
                .edit("orders", |it| it.failure = Some("Error".to_owned()));
        }
        pipes.run(200).await;
        assert!(pipes.until("pipes", "WorkerFailing").await.contains(cause));
        pipes.change("pipes", json!({ "image": "kafka:1" }));
        pipes.until("pipes", "WorkersReady").await;
        assert_eq!(pipes.pod_uids()[0], first);
    }
}

#[tokio::test(start_paused = true)]
async fn new_credentials_restart_every_worker() {
    let mut pipes = Pipes::new().await;
    for secret in ["pipes-workers", "pipes-workers-ca"] {
        let old = pipes.pod_uids();
        pipes.world.server.delete(&format!("{SECRETS}/{secret}"));
        pipes.until("pipes", "WorkersStarting").await;
        pipes.until("pipes", "WorkersReady").await;
        assert!(
            pipes.pod_uids().iter().all(|it| !old.contains(it)),
            "{secret}"
        );
    }
}
