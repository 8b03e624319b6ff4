//! Every failed reconciliation reaches the status, and harms no other cluster.

use std::{future::pending, sync::Arc, time::Duration};

use axum::body::Body as Answer;
use http::{Request, Response};
use kube::{Client, client::Body};
use odradek_operator::{
    cluster::{Context, reconcile},
    run::Scope,
};
use serde_json::json;
use tokio::time::sleep;
use tower::{ServiceExt, service_fn};

use super::{brokers::MemoryBrokers, operator, world::World};

const CLUSTERS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters";

/// The code and the message of an error. `None` for a request that is never answered.
type Fault = Option<(u16, &'static str)>;

/// An operator whose requests meet a fault if they contain all these words.
fn disturbed(world: &World, words: &'static str, fault: Fault) -> Context<MemoryBrokers> {
    let server = world.server.clone();
    let service = service_fn(move |request: Request<Body>| {
        let service = server.service();
        async move {
            let (parts, body) = request.into_parts();
            let body = body.collect_bytes().await?;
            let text = String::from_utf8_lossy(&body);
            let text = format!("{} {} {text}", parts.method, parts.uri);
            if !words.split(' ').all(|word| text.contains(word)) {
                return service
                    .oneshot(Request::from_parts(parts, body.into()))
                    .await;
            }
            let Some((code, message)) = fault else {
                return pending().await;
            };
            let status = json!({ "status": "Failure", "code": code, "message": message });
            Ok(Response::builder()
                .status(code)
                .body(Answer::from(status.to_string()))?)
        }
    });
    Context {
        client: Client::new(service, "default"),
        ..operator(&world.server, &world.brokers)
    }
}

async fn fail(world: &World, words: &'static str, fault: Fault) {
    let context = disturbed(world, words, fault);
    reconcile("demo", "default", &context)
        .await
        .expect_err(words);
}

/// A cluster with a change to make, and a pod that has just become Pending.
async fn changed_and_pending() -> World {
    let world = World::new(json!({})).await;
    world.change(json!({ "image": "odradek:2" }));
    let owner = json!({ "apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "a" });
    let owned = json!({ "metadata": { "ownerReferences": [owner] } });
    world.server.patch(&World::claim(0), owned);
    world.make_unschedulable(1);
    world
}

#[tokio::test(start_paused = true)]
async fn an_error_of_any_stage_is_reconciling_until_it_has_lasted() {
    let stages = [
        "GET statefulsets",
        "PATCH persistentvolumeclaims ownerReferences",
        "GET secrets/demo-kafka-ca",
        "PATCH statefulsets odradek:2",
    ];
    let faults = [Some((500, "etcd")), Some((429, "busy")), None];
    for (words, fault) in stages
        .into_iter()
        .flat_map(|it| faults.map(|fault| (it, fault)))
    {
        let world = changed_and_pending().await;
        let cause = fault.map_or("timed out after 50 s", |(_, message)| message);
        fail(&world, words, fault).await;
        world.assert_progress("Reconciling ReconcileFailed", cause);
        let cluster = world.server.cluster();
        assert_eq!(cluster["status"]["readyReplicas"], 2, "{words}");
        let generation = &cluster["metadata"]["generation"];
        assert_eq!(cluster["status"]["observedGeneration"], *generation);
        assert_eq!(cluster["status"]["clusterId"], "a-cluster");
        world.age_waits(120);
        fail(&world, words, fault).await;
        world.assert_progress("Stalled ReconcileFailed", "the log of the operator");
        world.server.delete(&World::pod(1));
        world.settle().await;
        world.assert_progress("Ready AllBrokersReady", "");
        assert!(world.server.cluster()["status"]["waits"].is_null());
    }
}

#[tokio::test]
async fn an_error_that_only_a_person_can_end_stalls_at_once() {
    let quantity = "failed to convert new object to proper version: quantities must match";
    let forbidden = r#"secrets is forbidden: User "operator" cannot get resource"#;
    for (words, fault, begin, remedy) in [
        (
            "PATCH statefulsets odradek:2",
            (500, quantity),
            "Stalled WriteRefused",
            "Correct",
        ),
        (
            "PATCH odradek:2",
            (403, "exceeded quota"),
            "Stalled WriteRefused",
            "ResourceQuota",
        ),
        (
            "GET secrets",
            (403, forbidden),
            "Stalled ReadRefused",
            "permission",
        ),
        (
            "PATCH /status Rolling",
            (422, "too long"),
            "Stalled WriteRefused",
            "whole status",
        ),
    ] {
        let world = changed_and_pending().await;
        fail(&world, words, Some(fault)).await;
        world.assert_progress(begin, remedy);
        assert_eq!(world.server.cluster()["status"]["readyReplicas"], 2);
    }
}

#[tokio::test]
async fn a_failed_step_with_the_brokers_reaches_the_status() {
    let world = World::new(json!({})).await;
    world.change(json!({ "image": "odradek:2" }));
    world.reconcile().await;
    world.server.run_pods();
    for words in ["PATCH persistentvolumeclaims", "POST /eviction"] {
        // The preflight and the canary's template take reconciliations of their own.
        let context = disturbed(&world, words, Some((500, "etcd")));
        let mut steps = 0..5;
        while reconcile("demo", "default", &context).await.is_ok() {
            steps.next().expect(words);
            world.server.run_pods();
        }
        world.assert_progress("Reconciling ReconcileFailed", "demo-broker-0: ");
    }
}

#[tokio::test]
async fn readiness_is_unknown_while_the_pods_cannot_be_read() {
    let world = World::new(json!({})).await;
    fail(&world, "GET /pods", Some((403, "no"))).await;
    world.assert_progress("Stalled ReadRefused", "");
    assert_eq!(
        world.server.cluster()["status"]["conditions"][0]["status"],
        "Unknown"
    );
}

#[tokio::test]
async fn an_error_with_ever_new_numbers_is_written_once() {
    let world = World::new(json!({})).await;
    fail(
        &world,
        "GET secrets",
        Some((500, "read tcp 10.0.0.1:50001")),
    )
    .await;
    world.server.take_writes();
    fail(
        &world,
        "GET secrets",
        Some((500, "read tcp 10.0.0.1:50002")),
    )
    .await;
    assert_eq!(world.server.take_writes(), Vec::<String>::new());
}

#[tokio::test]
async fn a_panic_is_an_error_of_its_cluster() {
    let world = changed_and_pending().await;
    let mut context = operator(&world.server, &world.brokers);
    context.new_token = || panic!("a bug");
    reconcile("demo", "default", &context).await.unwrap_err();
    world.assert_progress("Reconciling ReconcileFailed", "has a bug");
}

#[tokio::test]
async fn a_value_that_the_brokers_refuse_stalls() {
    let world = World::new(json!({})).await;
    world.change(json!({ "config": { "log.cleanup.policy": "refused" } }));
    world.settle().await;
    world.assert_progress("Ready Stalled ConfigRefused", "Correct the value");
}

#[tokio::test]
async fn a_cluster_that_cannot_be_parsed_says_where_and_keeps_its_objects() {
    let world = World::new(json!({})).await;
    world.change(json!({ "deletionPolicy": "Archive" }));
    fail(&world, "no-such-request", None).await;
    world.assert_progress(
        "Ready Stalled InvalidSpecification",
        "spec.deletionPolicy cannot be",
    );
    let writes = world.server.take_writes();
    let is_report = |write: &String| write.ends_with("/status") || write.ends_with("/events");
    assert!(writes.iter().all(is_report), "{writes:?}");
}

#[tokio::test(start_paused = true)]
async fn clusters_that_hang_or_cannot_be_parsed_hold_up_no_other_and_no_topic() {
    let world = World::new(json!({})).await;
    let put = |collection: &str, kind: &str, name: &str, spec| {
        let version = "kafka.odradek.io/v1alpha1";
        let metadata = json!({ "name": name });
        let it = json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec });
        world.server.put(collection, it);
    };
    put(
        CLUSTERS,
        "KafkaCluster",
        "bad",
        json!({ "replicas": "three" }),
    );
    for number in 0..6 {
        let spec = json!({ "storage": { "size": "1Gi" } });
        put(CLUSTERS, "KafkaCluster", &format!("hung{number}"), spec);
    }
    let topics = CLUSTERS.replace("kafkaclusters", "kafkatopics");
    put(
        &topics,
        "KafkaTopic",
        "orders",
        json!({ "cluster": "demo" }),
    );
    let context = Arc::new(disturbed(&world, "GET /hung -brokers", None));
    let scope = Scope::Namespace("default".to_owned());
    let story = async {
        sleep(Duration::from_secs(5)).await;
        let namespace = json!({ "metadata": { "namespace": "default" } });
        world.server.patch(&World::pod(1), namespace);
        world.make_unschedulable(1);
        sleep(Duration::from_secs(5)).await;
    };
    tokio::select! {
        () = crate::run(&scope, context) => panic!("the watches ended"),
        () = story => {}
    }
    world.assert_progress("Reconciling WaitingForNodes", "");
    assert!(world.brokers.existing.lock().topics.contains_key("orders"));
    let bad = world.server.get(&format!("{CLUSTERS}/bad")).unwrap();
    assert!(
        bad["status"]
            .to_string()
            .contains("spec.replicas cannot be read")
    );
}
