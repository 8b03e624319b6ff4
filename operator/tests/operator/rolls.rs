//! Brokers that are restarted for changed settings. Each reconciliation uses a newly started
//! operator, which shows that the operator needs no state in memory.

use std::time::Duration;

use http::StatusCode;
use kube::runtime::controller::Action;
use odradek_operator::{brokers::Order, cluster::reconcile};
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator};

/// Three brokers that serve.
async fn begin() -> (ApiServer, MemoryBrokers) {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    server.put_cluster(json!({ "replicas": 3 }));
    for _ in 0..4 {
        look(&server, &brokers).await;
        server.run_pods();
    }
    assert_eq!(ready_pods(&server), 3);
    server.take_writes();
    (server, brokers)
}

async fn look(server: &ApiServer, brokers: &MemoryBrokers) -> Action {
    let context = operator(server, brokers);
    let action = reconcile("demo", "default", &context).await;
    action.expect("nothing fails now")
}

fn change(server: &ApiServer) {
    server.put_cluster(json!({ "replicas": 3, "config": { "num.io.threads": 2 } }));
}

fn ready_pods(server: &ApiServer) -> usize {
    let pods = server.select(|path| path.contains("/pods/")).into_iter();
    let ready = pods.filter(|(_, pod)| pod["status"]["conditions"].is_array());
    ready.count()
}

/// The pods that were evicted since the last call.
fn evicted(server: &ApiServer) -> Vec<String> {
    let writes = server.take_writes();
    let evictions = writes.iter().filter_map(|it| it.strip_suffix("/eviction"));
    let pods = evictions.filter_map(|path| path.rsplit('/').next());
    pods.map(str::to_owned).collect()
}

/// Lets the operator and Kubernetes work in turns until nothing changes any more. Returns the pods
/// in the order in which they were evicted.
async fn settle(server: &ApiServer, brokers: &MemoryBrokers) -> Vec<String> {
    let mut order = Vec::new();
    for _ in 0..30 {
        let version = server.contents();
        look(server, brokers).await;
        assert!(2 <= ready_pods(server), "two brokers are away: {order:?}");
        order.extend(evicted(server));
        let has_changed = server.run_pods();
        if !has_changed && server.contents() == version {
            return order;
        }
    }
    panic!("the operator goes on after {order:?}");
}

/// Status and reason of `Ready`, and the message.
fn ready(server: &ApiServer) -> (Value, Value, String) {
    let condition = server.cluster()["status"]["conditions"][0].clone();
    let message = condition["message"].as_str().unwrap_or_default();
    let message = message.to_owned();
    (
        condition["status"].clone(),
        condition["reason"].clone(),
        message,
    )
}

#[tokio::test]
async fn every_broker_gets_new_settings_while_the_two_others_serve() {
    let (server, brokers) = begin().await;
    *brokers.controller.lock() = Some(0);
    change(&server);
    let order = settle(&server, &brokers).await;
    assert_eq!(order, ["demo-broker-1", "demo-broker-2", "demo-broker-0"]);
    let (status, reason, _) = ready(&server);
    assert_eq!((status, reason), (json!("True"), json!("AllBrokersReady")));
    let files = server
        .get("/api/v1/namespaces/default/configmaps/demo-brokers")
        .expect("the cluster was created");
    assert!(files["data"].to_string().contains("num.io.threads=2"));
    let events = server.events();
    let restarts = events
        .iter()
        .filter(|it| it["reason"] == "RestartingBroker");
    assert_eq!(restarts.count(), 3);
    // Each broker was drained before its restart, and none is drained any more.
    let orders = [1, 2, 0].map(|id| [(id, Order::Drain), (id, Order::Undrain)]);
    assert_eq!(*brokers.history.lock(), orders.concat());
}

#[tokio::test]
async fn a_broker_waits_until_others_can_replace_it() {
    let (server, brokers) = begin().await;
    *brokers.behind.lock() = Some("orders-3".to_owned());
    change(&server);
    let order = settle(&server, &brokers).await;
    assert_eq!(order, Vec::<String>::new());
    // The operator must poll: no event shows that the roll can continue.
    let action = look(&server, &brokers).await;
    assert_eq!(action, Action::requeue(Duration::from_secs(1)));
    let (status, reason, message) = ready(&server);
    assert_eq!((status, reason), (json!("False"), json!("Rolling")));
    assert_eq!(
        message,
        "restarting brokers for a new configuration: 0 of 3 done; \
         demo-broker-0 waits for orders-3 to be in sync"
    );
    *brokers.silent.lock() = true;
    *brokers.behind.lock() = None;
    assert_eq!(settle(&server, &brokers).await, Vec::<String>::new());
    assert!(ready(&server).2.ends_with("connection refused"));
    *brokers.silent.lock() = false;
    assert_eq!(settle(&server, &brokers).await.len(), 3);
}

#[tokio::test]
async fn a_restarted_broker_leads_again_when_it_has_every_record() {
    let (server, brokers) = begin().await;
    change(&server);
    let mut gone = Vec::new();
    while gone.is_empty() {
        look(&server, &brokers).await;
        gone = evicted(&server);
        server.run_pods();
    }
    *brokers.behind.lock() = Some("orders-3".to_owned());
    assert_eq!(settle(&server, &brokers).await, Vec::<String>::new());
    assert_eq!(*brokers.history.lock(), [(0, Order::Drain)]);
    *brokers.behind.lock() = None;
    assert_eq!(settle(&server, &brokers).await.len(), 2);
    assert_eq!(brokers.history.lock().len(), 6);
}

#[tokio::test]
async fn an_operator_killed_after_any_write_leaves_a_roll_that_its_successor_ends() {
    let (undisturbed, brokers) = begin().await;
    change(&undisturbed);
    settle(&undisturbed, &brokers).await;
    let (server, brokers) = begin().await;
    for writes in 0.. {
        let server = server.fork();
        let brokers = brokers.fork();
        change(&server);
        server.die_after(Some(writes));
        let mut killed = false;
        for _ in 0..20 {
            let context = operator(&server, &brokers);
            killed = reconcile("demo", "default", &context).await.is_err();
            assert!(2 <= ready_pods(&server), "killed after {writes} writes");
            if killed {
                break;
            }
            server.run_pods();
        }
        server.die_after(None);
        settle(&server, &brokers).await;
        assert_eq!(
            server.contents(),
            undisturbed.contents(),
            "killed after {writes} writes"
        );
        if !killed {
            assert!(8 < writes, "the sweep ended after {writes} writes");
            return;
        }
    }
}

#[tokio::test]
async fn a_pause_stops_a_roll_and_its_end_goes_on_with_it() {
    let (server, brokers) = begin().await;
    change(&server);
    let mut order = Vec::new();
    while order.is_empty() {
        look(&server, &brokers).await;
        order = evicted(&server);
        server.run_pods();
    }
    let config = json!({ "num.io.threads": 2 });
    server.put_cluster(json!({ "replicas": 3, "config": config, "paused": true }));
    assert_eq!(settle(&server, &brokers).await, Vec::<String>::new());
    change(&server);
    order.extend(settle(&server, &brokers).await);
    assert_eq!(order, ["demo-broker-0", "demo-broker-1", "demo-broker-2"]);
}

#[tokio::test]
async fn a_newer_operator_neither_restarts_nor_upgrades_brokers() {
    let (server, brokers) = begin().await;
    let image = |server: &ApiServer| {
        let pod = server.get("/api/v1/namespaces/default/pods/demo-broker-0");
        pod.expect("it runs")["spec"]["containers"][0]["image"].clone()
    };
    let newer = async || {
        let mut context = operator(&server, &brokers);
        "odradek:2".clone_into(&mut context.environment.image);
        let action = reconcile("demo", "default", &context).await;
        action.expect("nothing fails now");
        server.run_pods();
    };
    newer().await;
    assert_eq!(server.take_writes(), Vec::<String>::new());
    server.put_cluster(json!({ "replicas": 3, "restartAt": "2026-01-01T00:00:00Z" }));
    for _ in 0..20 {
        newer().await;
    }
    assert_eq!(evicted(&server).len(), 3);
    assert_eq!(image(&server), "odradek:1");
}

#[tokio::test]
async fn what_keeps_a_pod_from_going_is_told() {
    for (status, expected) in [
        (StatusCode::FORBIDDEN, "cannot evict Pod demo-broker-0"),
        (StatusCode::TOO_MANY_REQUESTS, "PodDisruptionBudget"),
    ] {
        let (server, brokers) = begin().await;
        server.refuse("/eviction", status);
        change(&server);
        settle(&server, &brokers).await;
        assert_eq!(ready_pods(&server), 3);
        let message = ready(&server).2;
        assert!(message.contains(expected), "{message}");
    }
}

#[tokio::test]
async fn partitions_with_too_few_replicas_are_named_before_each_pod_goes() {
    let (server, brokers) = begin().await;
    brokers.single.lock().push("lonely-0".to_owned());
    change(&server);
    // One operator does the whole roll, so its recorder could merge the events.
    let context = operator(&server, &brokers);
    for _ in 0..20 {
        reconcile("demo", "default", &context).await.unwrap();
        server.run_pods();
    }
    let writes = server.take_writes();
    let events = server.events();
    for id in 0..3 {
        let pod = format!("demo-broker-{id}");
        let event = events.iter().find(|it| it["related"]["name"] == pod);
        assert!(event.unwrap()["note"].to_string().contains("lonely-0"));
        let eviction = format!("/{pod}/eviction");
        let at = writes.iter().position(|it| it.ends_with(&eviction));
        assert!(writes[at.unwrap() - 1].ends_with("/events"), "{writes:?}");
    }
}
