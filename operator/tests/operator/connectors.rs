//! KafkaConnectors. A number names the report of Strimzi's users that a test is made from.
#![allow(clippy::unwrap_used)]

use serde_json::json;
use tokio::time::Instant;

use super::{
    connect_world::{Pipes, path},
    memory_workers::{COPIES, Connector, DELAY, has_copy, pod_path},
    topic_world::reason,
};

const PASSWORD: &str = "${secrets:database:password}";

async fn with_orders() -> Pipes {
    let mut pipes = Pipes::new().await;
    pipes.put_connector(
        "orders",
        json!({ "url": format!("db?password={PASSWORD}&a=${{topic}}") }),
    );
    pipes.until("orders", "Running").await;
    pipes.workers.take_changes();
    pipes
}

/// Reports 2981 and 6438: connectors restart at every reconciliation.
#[tokio::test(start_paused = true)]
async fn an_unchanged_connector_gets_no_request() {
    let mut pipes = with_orders().await;
    pipes.put_connector(
        "sink",
        json!({ "tasks.max": 3, "topics": "a", "ratio": 0.5, "on": true }),
    );
    pipes.until("sink", "Running").await;
    let config = pipes.workers.connector("sink").unwrap().config;
    assert_eq!(
        config["consumer.override.group.id"],
        "default_pipes.connect-sink"
    );
    pipes.assert_idle().await;
}

#[tokio::test(start_paused = true)]
async fn a_task_that_starts_without_its_files_fails_and_gets_them() {
    let mut pipes = with_orders().await;
    pipes.kill_operator();
    pipes.world.server.delete(COPIES);
    pipes.workers.kill("pipes-worker-1");
    pipes.until("orders", "TaskFailed").await;
    pipes.until("orders", "Running").await;
}

#[tokio::test(start_paused = true)]
async fn a_changed_secret_reaches_the_task_and_restarts_no_worker() {
    let mut pipes = with_orders().await;
    let pods = pipes.pod_uids();
    pipes.set_password("hunter-2");
    pipes.run(30).await;
    let url = pipes.workers.resolved("orders", "url").unwrap();
    assert_eq!(url, "db?password=hunter-2&a=${topic}");
    assert_eq!(
        pipes.workers.take_changes(),
        ["PUT /connectors/orders/config"]
    );
    assert_eq!(pipes.pod_uids(), pods);
    pipes.run(600).await;
    let files = pipes.world.server.get(COPIES).unwrap()["data"].take();
    assert_eq!(
        files.as_object().unwrap().len(),
        2,
        "one value, and the version"
    );

    pipes.set_password("hunter-2");
    pipes.run(30).await;
    assert_eq!(
        pipes.workers.take_changes(),
        [""; 0],
        "the same value is no change"
    );
}

#[tokio::test(start_paused = true)]
async fn a_connector_is_stopped_and_has_no_copy_while_its_secret_is_not_allowed() {
    let mut pipes = with_orders().await;
    pipes.put_connector("bystander", json!({}));
    pipes.until("bystander", "Running").await;
    pipes.workers.take_changes();
    assert!(pipes.workers.holds("hunter-1"));

    pipes.change("pipes", json!({ "secrets": [] }));
    pipes.run(25).await;
    let message = pipes.until("orders", "SecretNotAllowed").await;
    assert!(message.contains("has stopped the connector"), "{message}");
    assert_eq!(pipes.status("orders")["state"], "Stopped");
    assert_eq!(
        pipes.workers.take_changes(),
        ["PUT /connectors/orders/stop"]
    );
    assert!(!pipes.workers.holds("hunter-1"));
    pipes.assert_idle().await;

    pipes.change("pipes", json!({ "secrets": ["database"] }));
    pipes.until("orders", "Running").await;
    assert_eq!(
        pipes.workers.take_changes(),
        ["PUT /connectors/orders/resume"]
    );
    assert!(pipes.workers.holds("hunter-1"));
}

/// Neither the resource nor the copies tell the next operator which Secret the connector runs with.
#[tokio::test(start_paused = true)]
async fn an_operator_killed_between_the_removal_of_a_copy_and_the_stop_forgets_nothing() {
    let mut pipes = with_orders().await;
    pipes.workers.0.lock().rebalances = usize::MAX;
    pipes
        .workers
        .edit("orders", |it| it.failure = Some("no hunter-1".to_owned()));
    pipes.change(
        "orders",
        json!({ "config": { "url": "${secrets:typo:password}" } }),
    );
    pipes.change("pipes", json!({ "secrets": ["typo"] }));
    for _ in 0..15 {
        pipes.run(1).await;
        assert!(!pipes.status("orders").to_string().contains("hunter"));
    }
    assert!(!pipes.workers.holds("hunter-1"));
    assert_eq!(pipes.workers.connector("orders").unwrap().target, "RUNNING");

    pipes.kill_operator();
    pipes.workers.0.lock().rebalances = 0;
    pipes.run(15).await;
    assert_eq!(pipes.workers.connector("orders").unwrap().target, "STOPPED");

    pipes.set_secret("typo", "password", "hunter-2");
    pipes.until("orders", "Running").await;
    assert_eq!(pipes.workers.resolved("orders", "url").unwrap(), "hunter-2");
}

#[tokio::test(start_paused = true)]
async fn a_copy_goes_although_no_worker_answers() {
    let mut pipes = with_orders().await;
    pipes.change("pipes", json!({ "secrets": [] }));
    for _ in 0..5 {
        pipes.workers.kill("pipes-worker-0");
        pipes.workers.kill("pipes-worker-1");
        pipes.run(1).await;
    }
    assert_eq!(pipes.workers.take_changes(), [""; 0]);
    assert!(!has_copy(
        &pipes.world.server.get(COPIES).unwrap(),
        "hunter-1"
    ));
}

/// Report 2354: a connector with a wrong class stays Ready.
#[tokio::test(start_paused = true)]
async fn a_refused_config_keeps_the_working_one_and_does_not_prevent_a_stop() {
    let mut pipes = with_orders().await;
    pipes.change("orders", json!({ "config": { "invalid": PASSWORD } }));
    let message = pipes.until("orders", "InvalidConfig").await;
    assert!(message.ends_with("Invalid value [hidden]"), "{message}");
    assert_eq!(pipes.status("orders")["conditions"][0]["status"], "False");
    assert_eq!(pipes.status("orders")["runningTasks"], 1);
    for (state, target) in [("stopped", "STOPPED"), ("running", "STOPPED")] {
        pipes.change("orders", json!({ "state": state }));
        pipes.run(5).await;
        assert_eq!(pipes.workers.connector("orders").unwrap().target, target);
    }
    pipes.change("orders", json!({ "config": { "invalid": null } }));
    pipes.until("orders", "Running").await;
}

#[tokio::test(start_paused = true)]
async fn no_config_reaches_the_credentials_of_the_workers() {
    let mut pipes = with_orders().await;
    let own = ["pipes-workers", "pipes-workers-ca", "pipes-workers-config"];
    pipes.change(
        "pipes",
        json!({ "secrets": [own[0], own[1], own[2], "database"] }),
    );
    pipes.set_password("private");
    let invalid = "InvalidSpecification";
    for (key, value, reason) in [
        ("a", "${secrets:pipes-workers:tls.key}", "SecretNotAllowed"),
        (
            "a",
            "${secrets:pipes-workers-ca:tls.key}",
            "SecretNotAllowed",
        ),
        (
            "a",
            "${secrets:default/pipes-workers-config:tls.key}",
            "SecretNotAllowed",
        ),
        ("a", "${secrets:demo-kafka-ca:tls.key}", "SecretNotAllowed"),
        ("a", "${secrets:other/database:password}", invalid),
        ("a", "${file:/etc/passwd:root}", invalid),
        ("a", "${odradek-env:HOME}", invalid),
        (
            "file",
            "/tmp/../odradek.private/config/worker.properties",
            invalid,
        ),
        (
            "file",
            "/odradek.${secrets:database:password}/config",
            invalid,
        ),
        ("producer.override.bootstrap.servers", "thief:9092", invalid),
        ("consumer.override.config.providers", "file", invalid),
        ("odradek.owner", "somebody", invalid),
    ] {
        pipes.put_connector("thief", json!({ key: value }));
        pipes.until("thief", reason).await;
        assert!(pipes.workers.connector("thief").is_none(), "{value}");
    }
}

/// Reports 2621 and 3032: failed tasks stay failed. Strimzi's own restarts once ended after seven.
#[tokio::test(start_paused = true)]
async fn a_failed_task_shows_its_first_cause_and_restarts_with_a_backoff() {
    let mut pipes = with_orders().await;
    pipes.change("orders", json!({ "config": { "fails": true } }));
    pipes.until("orders", "Running").await;
    let trace = "ConnectException: wrapped\n\tat A\nCaused by: SQLException: no hunter-1\n\tat B";
    pipes
        .workers
        .edit("orders", |it| it.failure = Some(trace.to_owned()));
    let message = pipes.until("orders", "TaskFailed").await;
    assert!(
        message.ends_with(": SQLException: no [hidden]"),
        "{message}"
    );
    for _ in 0..4 {
        pipes.kill_operator();
        pipes.run(30).await;
    }
    assert_eq!(
        pipes.status("orders")["restarts"],
        5,
        "after 0, 5, 10, 20 and 40 seconds"
    );
    pipes.change("orders", json!({ "config": { "fails": null } }));
    pipes.until("orders", "Running").await;
    assert_eq!(pipes.status("orders")["restarts"], 0);
}

/// Report 12542: a failed connector does not stop.
/// The warning is that of a worker of Kafka 4.3.1.
#[tokio::test(start_paused = true)]
async fn a_source_whose_topic_is_missing_is_not_ready_and_keeps_its_task() {
    let mut pipes = with_orders().await;
    pipes.put_connector("orders-0", json!({}));
    pipes.until("orders-0", "Running").await;
    pipes.workers.take_changes();
    let warn = |pipes: &Pipes, topic: &str, seconds: u32| {
        let lines = (0..seconds).map(|second| {
            format!(
                "2026-01-01T00:00:{second:02}.000000001Z 2026-01-01T00:00:{second:02},000 WARN \
                 [Producer clientId=connector-producer-orders-0, transactionalId=g-orders-0] The \
                 metadata response from the cluster reported a recoverable issue with correlation \
                 id 6 : {{a=LEADER_NOT_AVAILABLE, {topic}=UNKNOWN_TOPIC_OR_PARTITION}} \
                 (org.apache.kafka.clients.NetworkClient)"
            )
        });
        let log = Vec::from_iter(lines).join("\n");
        (pipes.world.server).set_log(pod_path("pipes-worker-1"), log);
    };
    warn(&pipes, "being-created", 3);
    pipes.run(60).await;
    assert_eq!(reason(&pipes.status("orders")), "Running");

    warn(&pipes, "db.hunter-1", 15);
    let message = pipes.until("orders", "WaitingForTopic").await;
    assert!(message.contains("db.[hidden] does not exist"), "{message}");
    assert_eq!(reason(&pipes.status("orders-0")), "Running");

    warn(&pipes, "", 0);
    pipes.until("orders", "Running").await;
    assert_eq!(pipes.workers.take_changes(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_connector_stops() {
    let mut pipes = with_orders().await;
    pipes
        .workers
        .edit("orders", |it| it.has_failed_itself = true);
    pipes.change("orders", json!({ "state": "stopped" }));
    pipes.until("orders", "Stopped").await;
    assert_eq!(
        pipes.workers.take_changes()[0],
        "PUT /connectors/orders/stop"
    );
}

/// Report 3225: the status topic keeps the states of a worker that is gone.
#[tokio::test(start_paused = true)]
async fn the_task_of_a_killed_worker_is_unknown_until_it_runs_again() {
    let mut pipes = with_orders().await;
    pipes.run(5).await;
    let killed = Instant::now();
    pipes.workers.kill("pipes-worker-1");
    pipes.until("orders", "WaitingForTasks").await;
    assert_eq!(pipes.status("orders")["tasks"][0]["state"], "Unknown");
    pipes.until("orders", "Running").await;
    assert!(DELAY < killed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn only_the_deletion_of_its_own_resource_deletes_a_connector() {
    let mut pipes = with_orders().await;
    for (name, config) in [
        ("theirs", json!({})),
        ("kin", json!({ "odradek.owner": "a/pipes" })),
    ] {
        let connector = Connector::new(config, "RUNNING");
        pipes
            .workers
            .0
            .lock()
            .connectors
            .insert(name.to_owned(), connector);
    }
    pipes.put_connector("theirs", json!({}));
    pipes.change("theirs", json!({ "state": "stopped" }));
    pipes.until("theirs", "Conflict").await;
    pipes.world.server.terminate_crd("kafkaconnectors");
    for name in ["orders", "theirs"] {
        pipes.world.server.delete(&path(name));
    }
    pipes.run(15).await;
    assert_eq!(pipes.workers.take_changes(), [""; 0]);
    pipes.world.server.reinstall_crd("kafkaconnectors");
    pipes.run(15).await;
    assert_eq!(pipes.workers.take_changes(), ["DELETE /connectors/orders"]);
}

#[tokio::test(start_paused = true)]
async fn slow_validations_and_rebalances_hold_up_no_other_edit() {
    let mut pipes = with_orders().await;
    for index in 0..10 {
        pipes.put_connector(&format!("late-{index}"), json!({ "database": "slow" }));
    }
    pipes.run(5).await;
    pipes.workers.0.lock().rebalances = 2;
    let began = Instant::now();
    pipes.change("orders", json!({ "tasksMax": 2 }));
    pipes.until("orders", "Running").await;
    assert!(began.elapsed().as_secs() <= 5, "{:?}", began.elapsed());
    assert_eq!(
        pipes.workers.connector("orders").unwrap().config["tasks.max"],
        "2"
    );
}
