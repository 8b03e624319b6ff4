//! Transactions while leaders and coordinators are killed.

use std::{collections::BTreeSet, time::Duration};

use odradek_client::{
    Address, ClientConfig,
    producer::{
        config::ProducerConfig,
        record::ProducerRecord,
        transactional::{TransactionalProducer, config::TransactionalConfig},
    },
};
use odradek_harness::{http, wait};
use odradek_protocol::messages::{
    find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
    init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::{KafkaError, RDKafkaErrorCode},
    producer::{FutureProducer, FutureRecord, Producer as _},
};

use super::{Cluster, NODES};
use crate::{
    librdkafka::{
        client::{self, send_all, values},
        closable::Closable,
    },
    raw::wire::Wire,
};

const PATIENCE: Duration = wait::PATIENCE;

pub(super) fn transactional(cluster: &Cluster, id: &str) -> Closable<FutureProducer> {
    let producer = client::producer(
        cluster.broker(1),
        &[
            ("bootstrap.servers", &cluster.bootstrap()),
            ("transactional.id", id),
            ("linger.ms", "1"),
            ("retry.backoff.ms", "20"),
        ],
    );
    producer.init_transactions(PATIENCE).unwrap();
    producer
}

fn coordinator(cluster: &Cluster, transactional_id: &str) -> i32 {
    let request = FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: vec![transactional_id.to_owned()],
        ..Default::default()
    };
    wait::until("a coordinator", || {
        let asked = NODES.iter().find_map(|node| {
            let mut wire = Wire::try_connect(cluster.broker(*node)).ok()?;
            wire.try_send(6, &request).ok()?;
            wire.try_receive::<FindCoordinatorResponse>(6).ok()
        });
        let found = asked?.coordinators.remove(0);
        (!found.error_code.is_error()).then_some(found.node_id)
    })
}

/// Every value of a topic's only partition, for readers of committed records.
pub(super) fn committed(cluster: &Cluster, topic: &str) -> Vec<String> {
    let settings = [
        ("bootstrap.servers", &*cluster.bootstrap()),
        ("isolation.level", "read_committed"),
    ];
    client::read_to_end(cluster.broker(1), topic, 0, &settings)
}

/// Ends a transaction as the client has to: it is committed, or else aborted. Returns whether it
/// was committed.
fn end(producer: &FutureProducer) -> bool {
    wait::until("the transaction ends", || {
        match producer.commit_transaction(PATIENCE) {
            Ok(()) => Some(true),
            Err(KafkaError::Transaction(error)) if error.is_retriable() => None,
            Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => {
                producer.abort_transaction(PATIENCE).unwrap();
                Some(false)
            }
            Err(error) => panic!("{error}"),
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_survives_the_death_of_its_leader_and_of_its_coordinator() {
    let mut cluster = Cluster::start();
    cluster.create_topic("surviving").await;
    let writer = transactional(&cluster, "writer");
    let mut expected = Vec::new();
    for round in 0..6 {
        writer.begin_transaction().unwrap();
        let first = values(&format!("first-{round}"), 5);
        send_all(&writer, "surviving", Some(0), &first).await;
        let victim = if round % 2 == 0 {
            cluster.leader("surviving").await
        } else {
            coordinator(&cluster, "writer")
        };
        cluster.broker_mut(victim).kill();
        let second = values(&format!("second-{round}"), 5);
        let mut is_whole = true;
        for (_, value) in &second {
            let record = FutureRecord::<str, _>::to("surviving")
                .partition(0)
                .payload(value);
            is_whole &= writer.send(record, PATIENCE).await.is_ok();
        }
        let is_committed = end(&writer);
        assert!(is_whole || !is_committed, "round {round}");
        if is_committed {
            expected.extend(first.into_iter().chain(second).map(|(_, value)| value));
        }
        cluster.broker_mut(victim).start_again();
        cluster
            .wait_for("surviving", |partition| partition.isr.len() == 3)
            .await;
        cluster
            .wait_for("__transaction_state", |partition| partition.isr.len() == 3)
            .await;
    }
    assert!(!expected.is_empty());
    wait::until("every transaction is whole", || {
        (committed(&cluster, "surviving") == expected).then_some(())
    });
}

/// Up to twenty records with their offsets, at least one.
fn some_records(consumer: &BaseConsumer) -> Vec<(i64, Vec<u8>)> {
    let mut batch = Vec::new();
    wait::until("records to copy", || {
        while batch.len() < 20 {
            match consumer.poll(Duration::from_millis(100)) {
                Some(Ok(message)) => {
                    let value = message.payload().unwrap_or_default().to_vec();
                    batch.push((message.offset(), value));
                }
                _ if batch.is_empty() => return None,
                _ => break,
            }
        }
        Some(())
    });
    batch
}

/// Ends a transaction that copied the records below `next`. Returns whether it is committed.
///
/// librdkafka looks for the coordinator of the group without a time limit, and can stop asking
/// after an error. Then this returns `false`, and the next producer aborts the transaction.
fn commit(copier: &FutureProducer, consumer: &BaseConsumer, next: i64) -> bool {
    let mut position = TopicPartitionList::new();
    position
        .add_partition_offset("source", 0, Offset::Offset(next))
        .unwrap();
    wait::until("the position is sent", || {
        let group = consumer.group_metadata().unwrap();
        let sender = copier.clone();
        let position = position.clone();
        let send = move || sender.send_offsets_to_transaction(&position, &group, PATIENCE / 4);
        match wait::at_most(PATIENCE / 2, send) {
            None => Some(false),
            Some(Ok(())) => Some(end(copier)),
            Some(Err(KafkaError::Transaction(error))) if error.is_retriable() => None,
            Some(Err(KafkaError::Transaction(error))) if error.txn_requires_abort() => {
                assert_ne!(error.code(), RDKafkaErrorCode::Fenced);
                copier.abort_transaction(PATIENCE).unwrap();
                Some(false)
            }
            Some(Err(error)) => panic!("{error}"),
        }
    })
}

/// Copies records to another topic, and commits the offsets in the same transaction.
#[tokio::test(flavor = "multi_thread")]
async fn records_are_copied_exactly_once_while_brokers_are_killed() {
    const RECORDS: usize = 120;
    let leaders_stay = NODES.map(|node| (node, "auto.leader.rebalance.enable", "false"));
    let mut cluster = Cluster::start_with(&leaders_stay);
    cluster.create_topic("source").await;
    cluster.create_topic("copy").await;
    let sent = values("v", RECORDS);
    send_all(&cluster.producer(), "source", None, &sent).await;
    let settings = [
        ("bootstrap.servers", &*cluster.bootstrap()),
        ("group.id", "copiers"),
        ("enable.auto.commit", "false"),
        ("auto.offset.reset", "earliest"),
        ("isolation.level", "read_committed"),
        ("session.timeout.ms", "60000"),
    ];
    let consumer = Closable::consumer(&client::config(cluster.broker(1), &settings));
    consumer.subscribe(&["source"]).unwrap();
    let mut copied = 0;
    let mut rounds = 0;
    while copied < RECORDS {
        let batch = some_records(&consumer);
        // A producer of librdkafka does not notice that the coordinator of the group has moved.
        let copier = transactional(&cluster, "copier");
        copier.begin_transaction().unwrap();
        let victim = match rounds % 3 {
            0 => Some(cluster.leader("copy").await),
            1 => Some(coordinator(&cluster, "copier")),
            _ => None,
        };
        if let Some(victim) = victim {
            cluster.broker_mut(victim).kill();
        }
        for (_, value) in &batch {
            let record = FutureRecord::<str, _>::to("copy")
                .partition(0)
                .payload(value);
            // If it fails, the transaction cannot be committed.
            let _ = copier.send(record, PATIENCE).await;
        }
        if let Some(victim) = victim {
            cluster.broker_mut(victim).start_again();
        }
        let is_committed = commit(&copier, &consumer, batch.last().unwrap().0 + 1);
        if is_committed {
            copied += batch.len();
        } else {
            // The same records again.
            let first = Offset::Offset(batch[0].0);
            consumer.seek("source", 0, first, PATIENCE).unwrap();
        }
        if victim.is_some() {
            let internal = ["__transaction_state", "__consumer_offsets"];
            for topic in [["copy", "source"], internal].concat() {
                cluster
                    .wait_for(topic, |partition| partition.isr.len() == 3)
                    .await;
            }
        }
        rounds += 1;
        assert!(rounds <= 60, "only {copied} records are copied");
    }
    let expected: Vec<_> = sent.into_iter().map(|(_, value)| value).collect();
    wait::until("every record is there once", || {
        (committed(&cluster, "copy") == expected).then_some(())
    });
}

/// The first batch of a transaction reaches its leader before the marker of the last transaction.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_of_the_newer_protocol_follow_each_other_without_a_pause() {
    let cluster = Cluster::start();
    cluster.create_topic("quick").await;
    let client = ClientConfig::new(Address::parse_list(&cluster.bootstrap()).unwrap());
    // Some of these have their coordinator on another broker than the leader.
    for id in ["a", "b", "c"] {
        let config = TransactionalConfig::new(id, ProducerConfig::new(client.clone()));
        let mut producer = TransactionalProducer::new(config).await.unwrap();
        for _ in 0..15 {
            let mut transaction = producer.begin().await.unwrap();
            let _ = transaction
                .send(ProducerRecord::new("quick", id))
                .await
                .unwrap();
            transaction.commit().await.unwrap();
        }
    }
    wait::until("every record is there once", || {
        (committed(&cluster, "quick").len() == 45).then_some(())
    });
}

/// The answer of one broker to InitProducerId, unless it is an error.
fn init(
    cluster: &Cluster,
    node: i32,
    transactional_id: Option<&str>,
) -> Option<InitProducerIdResponse> {
    let request = InitProducerIdRequest {
        transactional_id: transactional_id.map(str::to_owned),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let answer: InitProducerIdResponse = Wire::connect(cluster.broker(node)).call(5, &request);
    (!answer.error_code.is_error()).then_some(answer)
}

/// KAFKA-9666.
#[tokio::test(flavor = "multi_thread")]
async fn a_fence_that_cannot_be_written_uses_up_no_epochs() {
    const ATTEMPTS: i16 = 20;
    let mut cluster =
        Cluster::start_with(&NODES.map(|node| (node, "transaction.state.log.min.isr", "3")));
    cluster.create_topic("fenced").await;
    let zombie = transactional(&cluster, "writer");
    zombie.begin_transaction().unwrap();
    send_all(&zombie, "fenced", Some(0), &values("zombie", 1)).await;
    let node = coordinator(&cluster, "writer");
    let follower = node % 3 + 1;
    cluster.broker_mut(follower).kill();
    cluster
        .wait_for("__transaction_state", |partition| partition.isr.len() < 3)
        .await;
    for _ in 0..ATTEMPTS {
        assert_eq!(init(&cluster, node, Some("writer")), None);
    }
    cluster.broker_mut(follower).start_again();
    let answer = wait::until("the fence is written", || {
        init(&cluster, coordinator(&cluster, "writer"), Some("writer"))
    });
    assert!(answer.producer_epoch < ATTEMPTS, "{answer:?}");
}

/// KAFKA-20031.
#[test]
fn producer_ids_are_not_given_out_again_after_a_change_of_controller() {
    let mut cluster = Cluster::start();
    let mut given = BTreeSet::new();
    let mut ask_all = |cluster: &Cluster| {
        for node in NODES {
            let id = wait::until("a producer id", || init(cluster, node, None)).producer_id;
            assert!(given.insert(id), "{id} is given out again");
        }
    };
    ask_all(&cluster);
    // One of the victims is the controller.
    for victim in NODES {
        cluster.broker_mut(victim).kill();
        cluster.broker_mut(victim).start_again();
        ask_all(&cluster);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_names_the_open_transaction_that_another_broker_coordinates() {
    let cluster = Cluster::start();
    cluster.create_topic("held").await;
    let leader = cluster.leader("held").await;
    let mut ids = ["a", "b", "c"].into_iter();
    let id = ids.find(|id| coordinator(&cluster, id) != leader).unwrap();
    let before = std::time::Instant::now();
    let writer = transactional(&cluster, id);
    writer.begin_transaction().unwrap();
    send_all(&writer, "held", Some(0), &values("open", 1)).await;
    let held = wait::until("the transaction has an age", || {
        let (_, page) = http::get(cluster.broker(leader).admin_port(), "/v1/broker").unwrap();
        let status: serde_json::Value = serde_json::from_str(&page).unwrap();
        let held = &status["held_back_partitions"][0];
        (0 < held["age_ms"].as_u64()?).then(|| held.clone())
    });
    assert_eq!(held["transactional_id"], id);
    assert_eq!(held["state"], "Ongoing");
    assert!(Duration::from_millis(held["age_ms"].as_u64().unwrap()) <= before.elapsed());
}
