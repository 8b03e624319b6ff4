//! Seeded sequences of edits and accidents of Kafka Connect. After each write of the operator:
//! - no value of a Secret is outside of Secrets;
//! - it has stopped a serving worker only while all others serve, and all tasks are assigned.
//!
//! In the end each connector is as specified, a foreign one is untouched, and nothing is written.

use std::collections::BTreeSet;

use kube::CustomResourceExt;
use odradek_operator::crd::{connect::KafkaConnect, connector::KafkaConnector};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::edits::add_unset;
use crate::{
    connect_world::{Pipes, path},
    memory_workers::{Connector, DELAY, pod_path},
};

/// Each is a resource, and a merge patch for its specification.
const EDITS: &str = r"
- [pipes, {image: 'kafka:2', classPath: /libs/*}]
- [pipes, {replicas: 3}]
- [pipes, {listener: scram}]
- [pipes, {secrets: [database, other], acls: [{resource: topic, name: a, operations: [Read]}]}]
- [pipes, {acls: [{resource: topic, prefix: b, operations: [All], deny: true, host: '*'}]}]
- [pipes, {plugins: [{name: a, image: 'a:1', path: /a}], config: {plugin.path: /b}}]
- - pipes
  - jvmOptions: [-Xss1m]
    podTemplate: {spec: {containers: [{name: worker, env: [{name: A, value: 1}]}]}}
- - pipes
  - resources: {requests: &some {cpu: 1, memory: 1Gi, ephemeral-storage: 1Gi}, limits: *some}
- [orders, {state: paused}]
- [orders, {state: stopped}]
- [orders, {state: running, tasksMax: 2, class: Other}]
- [orders, {config: {invalid: '${secrets:database:password}'}}]
";

/// They never change, or `connects.rs` has them.
const UNTRIED: [&str; 6] = [
    "cluster",
    "clusterNamespace",
    "connect",
    "externalKafka",
    "groupId",
    "offsetsTopic",
];

fn edits() -> Vec<(String, Value)> {
    serde_yaml::from_str(EDITS).unwrap()
}

fn watch(pipes: &Pipes) {
    let workers = pipes.workers.clone();
    pipes.world.server.show_writes(move |write, objects| {
        let public = objects.iter().filter(|(path, _)| {
            path.contains("/kafkaconnect") || path.contains("/events/") && write.contains("/events")
        });
        for (path, object) in public {
            assert!(!object.to_string().contains("hunter"), "{path} shows a password");
        }
        let state = workers.0.lock();
        for (name, connector) in &state.connectors {
            assert!(!connector.config.to_string().contains("hunter"), "{name}");
        }
        let Some(pod) = write.strip_prefix(&format!("DELETE {}", pod_path(""))) else {
            return;
        };
        let serving = state.serving();
        let others = objects.keys().filter_map(|it| it.split_once("/pods/"));
        let mut others = others.filter(|(_, it)| it.starts_with("pipes-"));
        let is_assigned = |it: &Connector| {
            !matches!(state.left.get(&it.worker), Some((at, true)) if at.elapsed() < DELAY)
        };
        let is_safe = others.all(|(_, it)| serving.contains(it))
            && state.connectors.values().all(is_assigned);
        assert!(is_safe || !serving.contains(pod), "{write} while {serving:?} serve");
    });
}

async fn play(steps: &[(usize, u64)]) {
    let mut pipes = Pipes::new().await;
    let foreign = Connector::new(json!({ "a": "b" }), "PAUSED");
    pipes
        .workers
        .0
        .lock()
        .connectors
        .insert("theirs".to_owned(), foreign);
    let config = json!({ "password": "${secrets:database:password}" });
    pipes.put_connector("orders", config.clone());
    watch(&pipes);
    let edits = edits();
    let mut password = "hunter-1".to_owned();
    for (index, &(step, seconds)) in steps.iter().enumerate() {
        match step.checked_sub(edits.len()) {
            None => pipes.change(&edits[step].0, edits[step].1.clone()),
            Some(0) => pipes.kill_operator(),
            Some(1) => pipes.workers.kill("pipes-worker-1"),
            Some(2) => pipes.workers.0.lock().rebalances = 3,
            Some(3) => {
                let held = pipes.workers.resolved("orders", "password");
                pipes.workers.edit("orders", |it| it.failure = held);
            }
            Some(4) => {
                pipes.world.server.delete(&path("orders"));
                pipes.run(seconds).await;
                pipes.put_connector("orders", config.clone());
            }
            Some(_) => {
                password = format!("hunter-{}", index + 2);
                pipes.set_password(&password);
            }
        }
        pipes.run(seconds).await;
    }
    pipes.change(
        "orders",
        json!({ "state": "running", "config": { "invalid": null } }),
    );
    pipes.run(12).await;
    pipes.until("pipes", "WorkersReady").await;
    pipes.run(DELAY.as_secs()).await;
    pipes.until("orders", "Running").await;
    assert_eq!(pipes.workers.resolved("orders", "password"), Some(password));
    assert_eq!(pipes.workers.connector("orders").unwrap().target, "RUNNING");
    assert!(
        pipes
            .workers
            .take_changes()
            .iter()
            .all(|it| !it.contains("theirs"))
    );
    // The ledger of users forgets a removed account only in its next pass.
    pipes.kill_operator();
    pipes.assert_idle().await;
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: std::env::var("PROPTEST_CASES").map_or(6, |it| it.parse().unwrap()),
        max_shrink_iters: 20,
        ..ProptestConfig::default()
    })]

    #[test]
    fn edits_and_accidents_of_connect_keep_the_invariants_and_converge(
        steps in prop::collection::vec((0..edits().len() + 7, 0..12_u64), 8),
    ) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(true).build().unwrap();
        // The clock of each case begins anew in a thread of its own.
        std::thread::spawn(move || runtime.block_on(Box::pin(play(&steps)))).join().unwrap();
    }
}

#[test]
fn every_field_of_connect_has_an_edit_or_a_reason() {
    let edits = edits();
    let patches = Vec::from_iter(edits.iter().map(|(_, it)| it));
    let mut unset = BTreeSet::new();
    for crd in [KafkaConnect::crd(), KafkaConnector::crd()] {
        let schema = &json!(crd)["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        add_unset("", &schema["properties"]["spec"], &patches, &mut unset);
    }
    let fields: BTreeSet<_> = unset.iter().filter_map(|it| it.split('.').next()).collect();
    assert_eq!(fields, UNTRIED.into());
}
