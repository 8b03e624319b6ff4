//! Groups and new topics while a coordinator or the controller is gone.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    thread,
    time::Duration,
};

use odradek_client::TopicPartition;
use odradek_harness::{broker::Broker, http, wait};
use odradek_protocol::{
    ErrorCode,
    messages::{
        create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse},
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
            IncrementalAlterConfigsResponse,
        },
    },
};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, CommitMode, Consumer},
};
use rustix::process::Signal;

use super::{Cluster, NODES, Plan};
use crate::{
    librdkafka::{
        client::{self, send_all, values},
        closable::Closable,
    },
    raw::{self, groups::document, offsets::Position, wire::Wire},
};

/// Reads `count` records and commits the position after them.
fn read_and_commit(consumer: &BaseConsumer, count: usize) -> Vec<String> {
    let mut read = Vec::new();
    wait::until("the records come", || {
        while read.len() < count {
            let message = consumer.poll(Duration::from_millis(20))?.ok()?;
            let value = message.payload().unwrap_or_default();
            read.push(String::from_utf8(value.to_vec()).unwrap());
        }
        Some(())
    });
    wait::until("the coordinator takes the position", || {
        consumer.commit_consumer_state(CommitMode::Sync).ok()
    });
    read
}

async fn committed(cluster: &Cluster, group: &str, topic: &str) -> i64 {
    let offsets = cluster.admin().group_offsets(group).await.unwrap();
    offsets[&TopicPartition::new(topic, 0)].offset
}

async fn coordinator(cluster: &Cluster, group: &str) -> i32 {
    let groups = cluster.admin().describe_groups(&[group.to_owned()]).await;
    groups[group].as_ref().unwrap().coordinator.id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_shows_the_lag_of_a_partition_that_another_broker_leads() {
    let cluster = Cluster::start();
    cluster.create_topic("read").await;
    send_all(&cluster.producer(), "read", Some(0), &values("v", 10)).await;
    let leader = cluster.leader("read").await;
    let mut groups = (0..).map(|number| format!("g{number}"));
    let (group, broker) = wait::until("a group has another coordinator", || {
        let request = FindCoordinatorRequest {
            key: groups.next()?,
            ..Default::default()
        };
        let found: FindCoordinatorResponse = Wire::connect(cluster.broker(1)).call(3, &request);
        let is_other = !found.error_code.is_error() && found.node_id != leader;
        is_other.then(|| (request.key, cluster.broker(found.node_id)))
    });
    let mut wire = Wire::connect(broker);
    wait::until("the offset is committed", || {
        let codes = raw::offsets::commit(&mut wire, &group, &[Position::at("read", 0, 3)]);
        (codes == [ErrorCode::None]).then_some(())
    });
    let series =
        format!("odradek_consumer_group_lag{{group=\"{group}\",topic=\"read\",partition=\"0\"}} 7");
    wait::until("the metric and the document have the lag", || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
        let lag = &document(broker, &group)["offsets"][0]["lag"];
        (metrics.lines().any(|line| line == series) && *lag == 7).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_goes_on_from_its_offsets_when_its_coordinator_is_killed() {
    let mut cluster = Cluster::start();
    cluster.create_topic("read").await;
    let producer = cluster.producer();
    send_all(&producer, "read", None, &values("before", 10)).await;
    let consumer = Closable::consumer(&client::config(
        cluster.broker(1),
        &[
            ("bootstrap.servers", &cluster.bootstrap()),
            ("group.id", "readers"),
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
            // No session may time out, even on a busy machine.
            ("session.timeout.ms", "60000"),
            ("heartbeat.interval.ms", "200"),
        ],
    ));
    consumer.subscribe(&["read"]).unwrap();
    assert_eq!(read_and_commit(&consumer, 10).len(), 10);
    let topic = cluster.topic("__consumer_offsets").await;
    let replicas = topic.partitions.values().map(|it| it.replicas.len());
    assert_eq!(replicas.collect::<Vec<_>>(), [3, 3, 3]);

    let victim = coordinator(&cluster, "readers").await;
    let generation = document(cluster.broker(victim), "readers")["generation"].clone();
    cluster.broker_mut(victim).kill();
    assert_eq!(committed(&cluster, "readers", "read").await, 10);
    send_all(&producer, "read", None, &values("after", 10)).await;
    let read = read_and_commit(&consumer, 10);
    let expected: Vec<_> = (0..10).map(|number| format!("after-{number}")).collect();
    assert_eq!(read, expected);
    assert_eq!(committed(&cluster, "readers", "read").await, 20);
    let successor = coordinator(&cluster, "readers").await;
    assert_ne!(successor, victim);
    let now = document(cluster.broker(successor), "readers")["generation"].clone();
    assert_eq!(now, generation, "the member did not have to join again");
}

/// Creates a topic through this broker only, and checks that the broker knows it at once.
fn create_through(broker: &Broker, name: &str) {
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: 1,
        replication_factor: 3,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 10_000,
        ..Default::default()
    };
    let mut wire = Wire::connect(broker);
    let mut answer: CreateTopicsResponse = wire.call(7, &request);
    let created = answer.topics.remove(0);
    assert_eq!(created.error_code, ErrorCode::None, "{created:?}");
    assert_eq!(client::topic_id(&mut wire, name), created.topic_id);
}

/// If the controller dies during a request, the requester does not know whether the topic was
/// created. The next controller recognises the topic.
#[tokio::test(flavor = "multi_thread")]
async fn topics_are_created_through_every_broker_while_the_controller_is_killed() {
    const TOPICS: usize = 12;
    let mut cluster = Cluster::start();
    for round in 0..2 {
        let quorum = cluster.admin().describe_quorum().await.unwrap();
        let controller = quorum.leader_id.unwrap();
        let created = AtomicUsize::new(0);
        thread::scope(|scope| {
            for node in NODES.into_iter().filter(|node| *node != controller) {
                let broker = cluster.broker(node);
                let created = &created;
                scope.spawn(move || {
                    for number in 0..TOPICS {
                        create_through(broker, &format!("round-{round}-{node}-{number}"));
                        created.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            wait::until("some topics are created", || {
                (TOPICS / 2 < created.load(Ordering::Relaxed)).then_some(())
            });
            cluster.broker(controller).signal(Signal::KILL);
        });
        cluster.broker_mut(controller).kill();
        cluster.broker_mut(controller).start_again();
    }
    let topics = cluster.admin().list_topics().await.unwrap();
    assert_eq!(topics.len(), 4 * TOPICS, "{topics:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_goes_to_the_successor_of_a_controller_that_hangs() {
    let cluster = Cluster::start();
    let quorum = cluster.admin().describe_quorum().await.unwrap();
    let controller = quorum.leader_id.unwrap();
    let asked = cluster.broker(controller % 3 + 1);
    // This also opens the connection to the controller.
    create_through(asked, "changed");
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: 2,
            resource_name: "changed".to_owned(),
            configs: vec![AlterableConfig {
                name: "retention.ms".to_owned(),
                config_operation: 0,
                value: Some("60000".to_owned()),
            }],
        }],
        validate_only: false,
    };
    let mut wire = Wire::connect(asked);
    cluster.broker(controller).signal(Signal::STOP);
    let answer: IncrementalAlterConfigsResponse = wire.call(1, &request);
    assert_eq!(answer.responses[0].error_code, ErrorCode::None);
}

/// Two of three brokers serve clients. If `__consumer_offsets` were created now, it would keep only
/// two replicas.
#[tokio::test(flavor = "multi_thread")]
async fn groups_of_a_new_cluster_wait_until_their_topic_can_have_all_replicas() {
    // Only the quorum of the Kubernetes operator can begin without one of its voters.
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "secret").unwrap();
    let mut plan = Plan::new();
    plan.base = (plan.base.set("admin.bootstrap", "true"))
        .set("admin.token.file", token.path().to_str().unwrap());
    let mut brokers: Vec<_> = [1, 2].map(|node| plan.launch(node)).into();
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    let request = FindCoordinatorRequest {
        key: "readers".to_owned(),
        ..Default::default()
    };
    let mut wire = Wire::connect(&brokers[0]);
    let found: FindCoordinatorResponse = wire.call(3, &request);
    assert_eq!(found.error_code, ErrorCode::CoordinatorNotAvailable);
    let mut third = plan.launch(3);
    third.wait_until_ready();
    // Broker 1 may learn of the third broker after that broker is ready.
    let error = wait::until("the group has a coordinator", || {
        let found: FindCoordinatorResponse = wire.call(3, &request);
        Some(found.error_code).filter(|it| *it != ErrorCode::CoordinatorNotAvailable)
    });
    assert_eq!(error, ErrorCode::None);
    brokers.push(third);
    let cluster = Cluster { plan, brokers };
    let topic = cluster.topic("__consumer_offsets").await;
    assert_eq!(topic.partitions[&0].replicas.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_is_created_while_a_broker_is_away_has_a_replica_there() {
    let mut cluster = Cluster::start();
    cluster.broker_mut(3).kill();
    create_through(cluster.broker(1), "early");
    send_all(&cluster.producer(), "early", None, &values("v", 10)).await;
    cluster.broker_mut(3).start_again();
    cluster
        .wait_for("early", |partition| partition.isr.len() == 3)
        .await;
}
