//! The operator is killed after each write while it creates a cluster.

use std::collections::BTreeMap;

use odradek_operator::cluster::reconcile;
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    clusters::{SECRET, look, ready},
    operator,
    world::World,
};

/// Runs an operator, and kills it after `writes` writes. Returns whether it was killed.
async fn kill_after(server: &ApiServer, brokers: &MemoryBrokers, writes: Option<usize>) -> bool {
    let mut context = operator(server, brokers);
    // A successor draws other random values, and must prefer the stored ones.
    if server.get(SECRET).is_some() {
        context.new_token = || "another token".to_owned();
    }
    if has_quorum(server, 0) {
        context.new_cluster_id = || "another-cluster".to_owned();
    }
    server.die_after(writes);
    let mut killed = false;
    for _ in 0..10 {
        let before = (server.version(), brokers.told.lock().len());
        killed = reconcile("demo", "default", &context).await.is_err();
        let is_stored = (0..3).all(|id| has_quorum(server, id));
        assert!(is_stored || brokers.told.lock().is_empty(), "{writes:?}");
        if killed {
            break;
        }
        server.run_pods();
        if before == (server.version(), brokers.told.lock().len()) {
            break;
        }
    }
    server.die_after(None);
    killed
}

fn has_quorum(server: &ApiServer, id: usize) -> bool {
    let claim = server.get(&World::claim(id)).unwrap_or_default();
    claim["metadata"]["annotations"]["kafka.odradek.io/quorum"].is_string()
}

/// Deletes the cluster while no operator watches, so that its data stays.
async fn delete_without_writes(server: &ApiServer) {
    assert!(server.cluster()["metadata"]["finalizers"].is_null());
    server.take_writes();
    server.delete_cluster();
    look(server).await.expect("nothing fails now");
    assert_eq!(server.take_writes(), Vec::<String>::new());
    for path in server.contents().keys() {
        let stays = path.contains("/persistentvolumeclaims/") || path.contains("/nodes/");
        let is_identity = path.contains("/secrets/") || path.ends_with("/demo-kafka-ca");
        assert!(stays || is_identity, "{path} is left behind");
    }
}

/// Creates a cluster, deletes it, creates it again, changes its deletion policy and deletes it. In
/// each stage the operator is killed after `writes` writes. Returns the objects after each stage,
/// and whether any operator was killed.
async fn create_and_delete(writes: Option<usize>) -> (Vec<BTreeMap<String, Value>>, bool) {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    let mut stages = Vec::new();
    let mut killed = false;
    for policies in [&["Retain"][..], &["Retain", "Delete"]] {
        for policy in policies {
            server.put_cluster(json!({ "networkPolicy": true, "deletionPolicy": policy }));
            killed |= kill_after(&server, &brokers, writes).await;
            assert!(!kill_after(&server, &brokers, None).await);
            assert_eq!(ready(&server.cluster()).1, "AllBrokersReady");
            stages.push(server.contents());
        }
        let told = std::mem::take(&mut *brokers.told.lock());
        assert!(3 <= told.len() && told.iter().all(|it| it.cluster_id == "a-cluster"));
        delete_without_writes(&server).await;
        stages.push(server.contents());
    }
    (stages, killed)
}

#[tokio::test]
async fn an_operator_killed_after_any_write_leaves_what_its_successor_completes() {
    let (undisturbed, _) = create_and_delete(None).await;
    for writes in 0..100 {
        let (stages, killed) = create_and_delete(Some(writes)).await;
        assert_eq!(stages, undisturbed, "killed after {writes} writes");
        if !killed {
            assert!(15 < writes, "the sweep ended after {writes} writes");
            return;
        }
    }
    panic!("the operator goes on writing");
}

#[tokio::test]
async fn a_cluster_deleted_after_any_write_leaves_volumes_that_serve_again() {
    for writes in 0..100 {
        let server = ApiServer::default();
        let brokers = MemoryBrokers::new(3);
        server.put_cluster(json!({ "networkPolicy": true }));
        let killed = kill_after(&server, &brokers, Some(writes)).await;
        delete_without_writes(&server).await;
        server.put_cluster(json!({}));
        assert!(!kill_after(&server, &brokers, None).await);
        let cluster = server.cluster();
        assert_eq!(ready(&cluster).1, "AllBrokersReady", "{writes} writes");
        assert_eq!(cluster["status"]["clusterId"], "a-cluster");
        if !killed {
            return;
        }
    }
    panic!("the operator goes on writing");
}
