//! KafkaClusters: created, disturbed, deleted and created again.

use std::time::Duration;

use http::StatusCode;
use kube::runtime::controller::Action;
use odradek_admin_api::cluster::LeaderChoice;
use odradek_admin_api::cluster::PendingElection;
use odradek_operator::{
    brokers::{Leaderless, Quorum},
    cluster::reconcile,
};
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator, world::World};

pub(crate) const SECRET: &str = "/api/v1/namespaces/default/secrets/demo-brokers";

/// Reconciles once with an operator that was just started.
pub(crate) async fn look(server: &ApiServer) -> Result<(), String> {
    let context = operator(server, &MemoryBrokers::new(3));
    let result = reconcile("demo", "default", &context).await;
    result.map(|_| ()).map_err(|error| error.to_string())
}

/// Reconciles until nothing is written any more.
async fn settle(server: &ApiServer) {
    for _ in 0..10 {
        look(server).await.expect("nothing fails now");
        let has_changed = server.run_pods();
        if server.take_writes().is_empty() && !has_changed {
            return;
        }
    }
    panic!("the operator goes on writing");
}

pub(crate) fn ready(cluster: &Value) -> (&Value, &Value) {
    let condition = &cluster["status"]["conditions"][0];
    (&condition["status"], &condition["reason"])
}

#[tokio::test]
async fn a_cluster_becomes_ready_and_then_costs_no_writes() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 3, "zones": ["a", "b", "c"] }));
    settle(&server).await;
    let cluster = server.cluster();
    assert_eq!(ready(&cluster), (&json!("True"), &json!("AllBrokersReady")));
    assert_eq!(cluster["status"]["clusterId"], "a-cluster");
    assert_eq!(cluster["status"]["readyReplicas"], 3);
    assert_eq!(cluster["status"]["zones"], json!(["a", "b", "c"]));
    look(&server).await.unwrap();
    assert_eq!(server.take_writes(), Vec::<String>::new());
}

#[tokio::test]
async fn a_partition_without_a_leader_is_explained_and_stalls_if_it_needs_a_person() {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    server.put_cluster(json!({ "replicas": 3 }));
    settle(&server).await;
    let conditions = async |needs_person: Option<bool>| {
        let partition = needs_person.map(|needs_person| Leaderless {
            topic: "orders".to_owned(),
            partition: 2,
            election: PendingElection {
                needs_person,
                cause: "it waits for broker 1".to_owned(),
                choices: vec![LeaderChoice {
                    broker: 0,
                    summary: "loses offsets 7 to 9".to_owned(),
                    ..LeaderChoice::default()
                }],
                ..PendingElection::default()
            },
        });
        *brokers.leaderless.lock() = Vec::from_iter(partition);
        let context = operator(&server, &brokers);
        reconcile("demo", "default", &context).await.unwrap();
        let cluster = server.cluster();
        let all = cluster["status"]["conditions"].as_array().unwrap();
        let find = |name| all.iter().find(|it| it["type"] == name).unwrap().clone();
        ["LeadersElected", "Stalled"].map(find)
    };
    let [leaders, stalled] = conditions(Some(false)).await;
    assert_eq!([&leaders["status"], &stalled["status"]], ["False"; 2]);
    let explained = "orders-2 has no leader: it waits for broker 1. Broker 0 as the leader loses \
                     offsets 7 to 9. To accept";
    assert!(leaders["message"].as_str().unwrap().starts_with(explained));
    let [_, stalled] = conditions(Some(true)).await;
    assert_eq!(stalled["status"], "True");
    assert_eq!(stalled["reason"], "PartitionWithoutLeader");
    let [leaders, stalled] = conditions(None).await;
    assert_eq!([&leaders["status"], &stalled["status"]], ["True", "False"]);
}

#[tokio::test]
async fn lost_records_cause_one_event_and_a_condition_until_they_are_dismissed() {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    server.put_cluster(json!({ "replicas": 3 }));
    settle(&server).await;
    let message = "orders-0: offsets 100 to 1099 are lost";
    let lost = json!({ "records": 1000, "total": 1, "reports": [{ "message": message }] });
    *brokers.lost_records.lock() = serde_json::from_value(lost).unwrap();
    let is_shown = async || {
        reconcile("demo", "default", &operator(&server, &brokers))
            .await
            .unwrap();
        server.cluster()["status"]["conditions"]
            .to_string()
            .contains(message)
    };
    assert!(is_shown().await && is_shown().await);
    let events = server
        .events()
        .into_iter()
        .filter(|it| it["reason"] == "RecordsLost");
    assert_eq!(
        events.filter(|it| it.to_string().contains(message)).count(),
        1
    );
    *brokers.lost_records.lock() = odradek_admin_api::lost_records::LostRecords::default();
    assert!(!is_shown().await);
}

#[tokio::test]
async fn a_cluster_that_is_applied_again_is_the_same_cluster() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 3 }));
    settle(&server).await;
    server.delete_cluster();
    server.put_cluster(json!({ "replicas": 3 }));
    let brokers = MemoryBrokers::new(3);
    let mut context = operator(&server, &brokers);
    context.new_cluster_id = || "another-cluster".to_owned();
    for _ in 0..3 {
        reconcile("demo", "default", &context).await.unwrap();
        server.run_pods();
    }
    let told = brokers.told.lock().clone();
    assert_eq!(told.len(), 3);
    for quorum in told {
        assert_eq!(quorum.cluster_id, "a-cluster");
        let first = "0@demo-broker-0.demo-brokers.default.svc:9093:AAAAAAAAAA10011409644A,1@";
        assert!(quorum.voters.starts_with(first), "{}", quorum.voters);
    }
    assert_eq!(server.cluster()["status"]["clusterId"], "a-cluster");
}

#[tokio::test]
async fn two_operators_give_the_brokers_of_a_new_cluster_one_id() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 3 }));
    let quorum = json!({ "cluster_id": "of-the-other", "voters": "0@a:1:x,1@b:1:y,2@c:1:z" });
    let annotations = json!({ "kafka.odradek.io/quorum": quorum.to_string() });
    server.overtake(
        "/api/v1/namespaces/default/persistentvolumeclaims/data-demo-broker-0",
        json!({ "metadata": { "annotations": annotations } }),
    );
    let brokers = MemoryBrokers::new(3);
    look(&server).await.unwrap();
    server.run_pods();
    // The first reconciliation finds that the other operator was faster.
    for _ in 0..2 {
        let context = operator(&server, &brokers);
        reconcile("demo", "default", &context).await.unwrap();
    }
    let told = brokers.told.lock().clone();
    assert!(!told.is_empty());
    assert!(
        told.iter().all(|it| it.cluster_id == "of-the-other"),
        "{told:?}"
    );
    assert_eq!(server.cluster()["status"]["clusterId"], "of-the-other");
}

#[tokio::test]
async fn brokers_out_of_reach_are_told_with_the_likely_reason_and_asked_less_and_less() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 3 }));
    look(&server).await.unwrap();
    server.run_pods();
    let brokers = MemoryBrokers::new(3);
    *brokers.silent.lock() = true;
    let mut context = operator(&server, &brokers);
    let action = reconcile("demo", "default", &context).await.unwrap();
    assert_eq!(action, Action::requeue(Duration::from_secs(1)));
    let message = || {
        let cluster = server.cluster();
        assert_eq!(ready(&cluster).1, "WaitingForBrokers");
        cluster["status"]["conditions"][0]["message"].to_string()
    };
    assert_eq!(message(), "\"0 of 3 brokers are ready\"");

    context.now = || "2026-01-01T00:01:00Z".parse().unwrap();
    let action = reconcile("demo", "default", &context).await.unwrap();
    assert_eq!(action, Action::requeue(Duration::from_secs(15)));
    let silent =
        "demo-broker-0 does not answer the operator at 10.0.114.0:9644: connection refused";
    assert!(message().contains(silent), "{}", message());
    assert!(message().contains("set spec.networkPolicy to true"));
}

#[tokio::test]
async fn a_failed_disk_is_told_in_the_words_of_the_broker() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1 }));
    look(&server).await.unwrap();
    server.run_pods();
    let brokers = MemoryBrokers::new(1);
    let context = operator(&server, &brokers);
    for (said, expected) in [
        ("starting: reading logs, 3 of 10", "WaitingForBrokers"),
        ("the log directory cannot be written", "BrokerFailed"),
    ] {
        said.clone_into(&mut brokers.readiness.lock());
        reconcile("demo", "default", &context).await.unwrap();
        let cluster = server.cluster();
        assert_eq!(ready(&cluster), (&json!("False"), &json!(expected)));
        let message = &cluster["status"]["conditions"][0]["message"];
        let begin = format!("0 of 1 brokers are ready; demo-broker-0: {said}");
        assert!(message.as_str().unwrap().starts_with(&begin), "{message}");
    }
}

#[tokio::test]
async fn pods_that_a_quota_forbids_are_told() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1 }));
    look(&server).await.unwrap();
    let event = |time: &str, message: &str| {
        let metadata = json!({ "name": time });
        json!({ "metadata": metadata, "lastTimestamp": time, "message": message })
    };
    let events = "/api/v1/namespaces/default/events";
    server.put(events, event("2025-12-31T23:50:00Z", "an earlier reason"));
    server.put(
        events,
        event("2025-12-31T23:59:00Z", "exceeded quota: compute"),
    );
    look(&server).await.unwrap();
    let cluster = server.cluster();
    assert_eq!(ready(&cluster), (&json!("False"), &json!("PodsRefused")));
    let message = cluster["status"]["conditions"][0]["message"].to_string();
    let expected = "demo-broker: exceeded quota: compute";
    assert!(message.contains(expected), "{message}");
    let passing = "pvc data-demo-broker-0 is being deleted";
    server.put(events, event("2025-12-31T23:59:30Z", passing));
    look(&server).await.unwrap();
    assert_eq!(ready(&server.cluster()).1, "WaitingForBrokers");
}

#[tokio::test]
async fn a_broker_with_the_volume_of_another_cluster_is_named() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 3 }));
    let brokers = MemoryBrokers::new(3);
    let quorum = |id: &str| Quorum {
        cluster_id: id.to_owned(),
        voters: "0@a:1:x,1@b:1:y,2@c:1:z".to_owned(),
    };
    let known = [("10.0.114.0:9644", "first"), ("10.0.114.1:9644", "second")];
    let known = known.map(|(address, id)| (address.to_owned(), quorum(id)));
    *brokers.known.lock() = known.into();
    look(&server).await.unwrap();
    server.run_pods();
    let context = operator(&server, &brokers);
    reconcile("demo", "default", &context).await.unwrap();
    let cluster = server.cluster();
    assert_eq!(ready(&cluster).1, "VolumeOfAnotherCluster");
    let message = cluster["status"]["conditions"][0]["message"].as_str();
    assert!(
        message
            .unwrap()
            .starts_with("demo-broker-1 has the volume of the Kafka cluster second")
    );
}

#[tokio::test]
async fn volumes_grow_and_a_class_that_forbids_it_is_told() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1 }));
    settle(&server).await;
    let claim = "/api/v1/namespaces/default/persistentvolumeclaims/data-demo-broker-0";
    let size = || {
        let claim = server.get(claim).expect("the broker has a volume");
        claim["spec"]["resources"]["requests"]["storage"].clone()
    };
    assert_eq!(size(), "1Gi");
    server.put_cluster_of_size(json!({ "replicas": 1 }), "2Gi");
    settle(&server).await;
    assert_eq!(size(), "2Gi");

    server.refuse("persistentvolumeclaims/", StatusCode::FORBIDDEN);
    server.put_cluster_of_size(json!({ "replicas": 1 }), "3Gi");
    look(&server).await.unwrap_err();
    let cluster = server.cluster();
    assert_eq!(ready(&cluster), (&json!("True"), &json!("WriteRefused")));
    // The API server lets the specification go back to this size.
    assert_eq!(cluster["status"]["storageSize"], "2Gi");
}

#[tokio::test]
async fn a_cluster_whose_objects_were_orphaned_goes_on_with_them() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 3 }));
    settle(&server).await;
    let before = server.contents();
    server.orphan_cluster();
    server.put_cluster(json!({ "replicas": 3 }));
    settle(&server).await;
    let cluster = server.cluster();
    assert_eq!(ready(&cluster), (&json!("True"), &json!("AllBrokersReady")));
    let after = server.contents();
    assert!(before.keys().eq(after.keys()));
    for (path, object) in &after {
        let uid = |object: &Value| object["metadata"]["uid"].clone();
        let is_same = uid(object) == uid(&before[path]);
        assert_eq!(is_same, !path.contains("/kafkaclusters/"), "{path}");
        assert_eq!(object["data"], before[path]["data"], "{path}");
    }
}

#[tokio::test]
async fn one_or_two_brokers_become_three() {
    for first in [1, 2] {
        let server = ApiServer::default();
        server.put_cluster(json!({ "replicas": first }));
        settle(&server).await;
        server.put_cluster(json!({ "replicas": 3 }));
        settle(&server).await;
        let cluster = server.cluster();
        assert_eq!(ready(&cluster), (&json!("True"), &json!("AllBrokersReady")));
        assert_eq!(cluster["status"]["replicas"], 3);
    }
}

#[tokio::test]
async fn a_refused_write_is_told_with_the_words_of_the_api_server() {
    let server = ApiServer::default();
    server.refuse("statefulsets/demo-broker", StatusCode::FORBIDDEN);
    server.put_cluster(json!({ "replicas": 1 }));
    look(&server).await.unwrap_err();
    let cluster = server.cluster();
    assert_eq!(ready(&cluster), (&json!("False"), &json!("WriteRefused")));
    let message = cluster["status"]["conditions"][0]["message"]
        .as_str()
        .unwrap();
    assert!(
        message.contains("cannot write StatefulSet demo-broker: refused with 403"),
        "{message}"
    );
}

#[tokio::test]
async fn a_cluster_forms_though_nobody_knows_pod_monitors() {
    let server = ApiServer::default();
    server.refuse("podmonitors", StatusCode::NOT_FOUND);
    server.put_cluster(json!({ "replicas": 3, "podMonitor": true }));
    look(&server).await.unwrap_err();
    server.run_pods();
    let brokers = MemoryBrokers::new(3);
    let context = operator(&server, &brokers);
    reconcile("demo", "default", &context).await.unwrap_err();
    assert_eq!(brokers.told.lock().len(), 3);
    server.run_pods();
    look(&server).await.unwrap_err();
    let cluster = server.cluster();
    assert_eq!(ready(&cluster), (&json!("True"), &json!("WriteRefused")));
    let message = cluster["status"]["conditions"][0]["message"].to_string();
    assert!(
        message.contains("set spec.podMonitor to false"),
        "{message}"
    );
}

#[tokio::test]
async fn a_mistyped_setting_is_told_and_no_broker_is_created() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1, "config": { "no.such.key": 1 } }));
    settle(&server).await;
    assert_eq!(
        ready(&server.cluster()),
        (&json!("False"), &json!("InvalidConfig"))
    );
    // The KafkaCluster, and the three objects with its certificates.
    assert_eq!(server.contents().len(), 4);
}

#[tokio::test]
async fn a_cluster_cannot_declare_config_providers() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1, "config": { "config.providers": "env" } }));
    settle(&server).await;
    assert_eq!(
        ready(&server.cluster()),
        (&json!("False"), &json!("InvalidSpecification"))
    );
}

#[tokio::test]
async fn a_mistyped_setting_of_a_running_cluster_is_told_and_changes_nothing() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1 }));
    settle(&server).await;
    let objects = || {
        let mut contents = server.contents();
        contents.retain(|path, _| !path.contains("kafkaclusters"));
        contents
    };
    let before = objects();
    server.put_cluster(json!({ "replicas": 1, "config": { "no.such.key": 1 } }));
    settle(&server).await;
    assert_eq!(
        ready(&server.cluster()),
        (&json!("True"), &json!("InvalidConfig"))
    );
    assert_eq!(objects(), before);
}

#[tokio::test]
async fn a_broker_that_stops_is_seen_also_while_nothing_is_reconciled() {
    let pod = "/api/v1/namespaces/default/pods/demo-broker-1";
    let mistyped = json!({ "affinity": { "nodeAfinity": {} } });
    for (other, value) in [("paused", json!(true)), ("pod", mistyped)] {
        let server = ApiServer::default();
        server.put_cluster(json!({ "replicas": 3 }));
        settle(&server).await;
        server.put_cluster(json!({ "replicas": 3, other: value }));
        look(&server).await.unwrap();
        assert_eq!(ready(&server.cluster()).0, "True", "with {other}");
        server.delete(pod);
        look(&server).await.unwrap();
        let cluster = server.cluster();
        assert_eq!(ready(&cluster).0, "False", "with {other}");
        assert_eq!(cluster["status"]["readyReplicas"], 2);
    }
}

#[tokio::test]
async fn a_paused_cluster_is_left_alone() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1, "paused": true }));
    settle(&server).await;
    assert_eq!(
        ready(&server.cluster()),
        (&json!("False"), &json!("Paused"))
    );
    assert_eq!(server.contents().len(), 1);
}

#[tokio::test]
async fn a_paused_or_invalid_cluster_gives_up_the_ownership_of_its_pvcs() {
    let server = ApiServer::default();
    server.put_cluster(json!({ "replicas": 1, "deletionPolicy": "Delete" }));
    settle(&server).await;
    let uid = server.cluster()["metadata"]["uid"].take();
    let owner =
        json!({ "apiVersion": "v1alpha1", "kind": "KafkaCluster", "name": "demo", "uid": uid });
    let owners = || server.get(&World::claim(0)).unwrap()["metadata"]["ownerReferences"].take();
    let mistyped = json!({ "affinity": { "nodeAfinity": {} } });
    for (other, value) in [("paused", json!(true)), ("pod", mistyped)] {
        let patch = json!({ "metadata": { "ownerReferences": [owner] } });
        server.patch(&World::claim(0), patch);
        server.put_cluster(json!({ "replicas": 1, "deletionPolicy": "Delete", other: value }));
        look(&server).await.unwrap();
        assert_eq!(owners(), json!([]), "with {other}");
    }
}

#[tokio::test]
async fn the_secret_has_the_cluster_id_of_the_claims() {
    let world = World::new(json!({})).await;
    let server = &world.server;
    // "a token" and "a-cluster".
    let expected = json!({ "admin-token": "YSB0b2tlbg==", "cluster-id": "YS1jbHVzdGVy" });
    assert_eq!(server.get(SECRET).unwrap()["data"], expected);
    let mut context = operator(server, &world.brokers);
    context.new_cluster_id = || "another-cluster".to_owned();
    context.new_token = || "another token".to_owned();
    for wrong in [Value::Null, json!("b3RoZXI=")] {
        server.patch(SECRET, json!({ "data": { "cluster-id": wrong } }));
        for _ in 0..2 {
            reconcile("demo", "default", &context).await.unwrap();
        }
        assert_eq!(server.take_writes(), [format!("PATCH {SECRET}")]);
        assert_eq!(server.get(SECRET).unwrap()["data"], expected);
    }
    server.delete_cluster();
    server.put_cluster(json!({}));
    reconcile("demo", "default", &context).await.unwrap();
    let secret = server.get(SECRET).unwrap();
    assert_eq!(secret["data"]["cluster-id"], expected["cluster-id"]);
}

#[tokio::test]
async fn a_secret_of_another_owner_gets_no_cluster_id() {
    let world = World::new(json!({})).await;
    let owner = json!({ "apiVersion": "v1", "kind": "Pod", "name": "other", "uid": "other" });
    let patch = json!({ "metadata": { "ownerReferences": [owner] }, "data": null });
    world.server.patch(SECRET, patch);
    let before = world.server.get(SECRET);
    world.settle().await;
    assert_eq!(world.reason("Stalled"), "NameTaken");
    assert_eq!(world.server.get(SECRET), before);
}

#[tokio::test]
async fn fewer_replicas_than_retained_members_stall_and_removed_brokers_do_not_count() {
    let world = World::new(json!({ "replicas": 5 })).await;
    world.change(json!({ "replicas": 4 }));
    world.settle().await;
    world.server.delete_cluster();
    world.server.put_cluster(json!({ "replicas": 3 }));
    world.settle().await;
    assert_eq!(world.reason("Stalled"), "TooFewReplicas");
    let status = world.server.cluster()["status"].to_string();
    assert!(status.contains("set spec.replicas to 4"), "{status}");
    assert_eq!(world.server.get(&World::pod(0)), None);

    world.change(json!({ "replicas": 4 }));
    world.settle().await;
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
    assert!(world.server.get(&World::claim(4)).is_some());
}
