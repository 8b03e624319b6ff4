//! Transactions of the project's own client, in both protocols.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_client::{
    Address, Admin, ClientConfig, Consumer, TopicPartition,
    admin::{features::LevelChange, topics::NewTopic},
    consumer::{
        config::{ConsumerConfig, IsolationLevel, OffsetReset},
        group::GroupMembership,
        record::ConsumerRecord,
    },
    producer::{
        config::ProducerConfig,
        record::ProducerRecord,
        transactional::{
            TransactionalProducer,
            config::TransactionalConfig,
            error::{Remedy, TransactionError},
        },
    },
};
use odradek_harness::{broker::Broker, wait};
use rustix::process::Signal;

use crate::librdkafka::client::read_to_end;

pub(crate) fn cluster(broker: &Broker) -> ClientConfig {
    ClientConfig::new(Address::parse_list(&broker.bootstrap()).unwrap())
}

async fn create(broker: &Broker, topic: &str, partitions: i32) {
    let topics = vec![NewTopic::new(topic).partitions(partitions)];
    let created = Admin::new(cluster(broker)).create_topics(topics).await;
    for (_, created) in created.unwrap() {
        created.unwrap();
    }
}

pub(crate) async fn producer(broker: &Broker, id: &str) -> TransactionalProducer {
    let config = TransactionalConfig::new(id, ProducerConfig::new(cluster(broker)));
    TransactionalProducer::new(config).await.unwrap()
}

/// The values that a `read_committed` consumer reads from a partition.
fn committed(broker: &Broker, topic: &str, partition: i32) -> Vec<String> {
    let settings = [("isolation.level", "read_committed")];
    read_to_end(broker, topic, partition, &settings)
}

fn record(topic: &str, partition: i32, value: &str) -> ProducerRecord {
    let mut record = ProducerRecord::new(topic, value.to_owned());
    record.partition = Some(partition);
    record
}

async fn use_protocol(broker: &Broker, level: i16) {
    if level < 2 {
        let levels = BTreeMap::from([("transaction.version".to_owned(), level)]);
        let admin = Admin::new(cluster(broker));
        let changed = admin.update_features(LevelChange::SafeDowngrade, &levels, false);
        changed.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_are_whole_in_both_protocols() {
    let broker = Broker::start();
    for level in [2, 1] {
        use_protocol(&broker, level).await;
        let topic = format!("whole-{level}");
        create(&broker, &topic, 2).await;
        let mut producer = producer(&broker, "own").await;
        let mut expected = Vec::new();
        for round in 0..6 {
            let value = format!("round-{round}");
            let mut transaction = producer.begin().await.unwrap();
            for partition in [0, 1] {
                let sent = transaction.send(record(&topic, partition, &value)).await;
                sent.unwrap().wait().await.unwrap();
            }
            match round % 3 {
                0 => transaction.abort().await.unwrap(),
                // The next `begin` aborts the dropped transaction.
                1 => drop(transaction),
                _ => {
                    transaction.commit().await.unwrap();
                    expected.push(value);
                }
            }
        }
        // An empty transaction has nothing to end on the broker.
        producer.begin().await.unwrap().commit().await.unwrap();
        for partition in [0, 1] {
            wait::until("the markers are written", || {
                (committed(&broker, &topic, partition) == expected).then_some(())
            });
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_takes_the_id_over_fences_the_last_producer() {
    let broker = Broker::start();
    create(&broker, "fenced", 1).await;
    let mut first = producer(&broker, "the one").await;
    let mut zombie = first.begin().await.unwrap();
    let sent = zombie.send(record("fenced", 0, "zombie")).await.unwrap();
    sent.wait().await.unwrap();
    let mut second = producer(&broker, "the one").await;
    let error = zombie.commit().await.unwrap_err();
    assert_eq!(error.remedy, Remedy::Close, "{error}");
    let mut living = second.begin().await.unwrap();
    let _ = living.send(record("fenced", 0, "living")).await.unwrap();
    living.commit().await.unwrap();
    wait::until("the second transaction is committed", || {
        (committed(&broker, "fenced", 0) == ["living"]).then_some(())
    });
}

/// Copies records and commits the offsets of the group in one transaction.
async fn copy(
    producer: &mut TransactionalProducer,
    consumer: &Consumer,
    records: &[ConsumerRecord],
) -> Result<(), TransactionError> {
    let mut transaction = producer.begin().await?;
    for read in records {
        let value = read.value.clone().unwrap_or_default();
        let _ = transaction.send(ProducerRecord::new("to", value)).await?;
    }
    let positions = records.iter().map(ConsumerRecord::position_after).collect();
    let group = consumer.group_membership().unwrap();
    transaction.commit_offsets(&group, &positions).await?;
    while let Err(error) = transaction.commit().await {
        if error.remedy != Remedy::Retry {
            return Err(error);
        }
    }
    Ok(())
}

/// Copies until the log has nothing more to read, as a member of the group `copiers`.
async fn copy_all(broker: &Broker, name: &str, count: usize) {
    let mut producer = producer(broker, name).await;
    let mut consumer = Consumer::new(ConsumerConfig {
        isolation: IsolationLevel::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        auto_commit: false,
        group_instance_id: Some(name.to_owned()),
        max_poll_records: 7,
        ..ConsumerConfig::new(cluster(broker)).in_group("copiers")
    });
    consumer.subscribe(&["from".to_owned()]).unwrap();
    let mut copied = 0;
    while copied < count {
        let records = consumer.poll(Duration::from_secs(1)).await.unwrap();
        if !records.is_empty() {
            copy(&mut producer, &consumer, &records).await.unwrap();
            copied += records.len();
        }
    }
    // Like a killed process, the consumer does not leave the group.
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_copied_exactly_once_by_processes_that_die_and_come_back() {
    let mut broker = Broker::start();
    create(&broker, "from", 1).await;
    create(&broker, "to", 1).await;
    let mut source = producer(&broker, "source").await;
    let mut all = source.begin().await.unwrap();
    for number in 0..100 {
        let _ = all
            .send(record("from", 0, &number.to_string()))
            .await
            .unwrap();
    }
    all.commit().await.unwrap();
    copy_all(&broker, "copier", 30).await;
    broker.kill();
    broker.start_again();
    copy_all(&broker, "copier", 30).await;
    copy_all(&broker, "copier", 20).await;
    let copied = wait::until("the last transaction is committed", || {
        let copied = committed(&broker, "to", 0);
        (80 <= copied.len()).then_some(copied)
    });
    let numbers: BTreeSet<_> = copied
        .iter()
        .map(|it| it.parse::<usize>().unwrap())
        .collect();
    assert_eq!(numbers.len(), copied.len(), "nothing is there twice");
    assert_eq!(numbers, (0..copied.len()).collect(), "nothing is left out");
}

/// An application repeats the work of an aborted transaction. A wrong outcome duplicates that work.
#[tokio::test(flavor = "multi_thread")]
async fn an_abort_after_a_commit_without_an_answer_tells_the_true_outcome() {
    let broker = Broker::start();
    for level in [2, 1] {
        use_protocol(&broker, level).await;
        let topic = format!("doubt-{level}");
        create(&broker, &topic, 1).await;
        let mut first = producer(&broker, "own").await;
        let mut transaction = first.begin().await.unwrap();
        let sent = transaction.send(record(&topic, 0, "once")).await.unwrap();
        sent.wait().await.unwrap();
        broker.signal(Signal::STOP);
        let answer = tokio::time::timeout(Duration::from_millis(200), transaction.commit()).await;
        broker.signal(Signal::CONT);
        if answer.is_ok() {
            // The broker was faster than the signal.
            continue;
        }
        let aborted = transaction.abort().await.map_err(|error| error.remedy);
        // A new producer waits for the markers.
        producer(&broker, "own").await;
        let is_committed = committed(&broker, &topic, 0) == ["once"];
        assert_eq!(
            aborted.err(),
            is_committed.then_some(Remedy::Close),
            "{topic}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_has_lost_its_membership_cannot_commit_offsets() {
    let broker = Broker::start();
    let lost = GroupMembership {
        group_id: "g".to_owned(),
        instance_id: None,
        member_id: String::new(),
        generation: -1,
    };
    let mut producer = producer(&broker, "own").await;
    let transaction = producer.begin().await.unwrap();
    let refused = transaction.commit_offsets(&lost, &BTreeMap::new()).await;
    assert_eq!(refused.unwrap_err().remedy, Remedy::Abort);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_leaves_no_offset_to_a_new_topic_of_the_same_name() {
    let broker = Broker::start();
    let admin = Admin::new(cluster(&broker));
    create(&broker, "from", 1).await;
    let mut producer = producer(&broker, "own").await;
    let mut transaction = producer.begin().await.unwrap();
    let _ = transaction.send(record("from", 0, "a")).await.unwrap();
    transaction.commit().await.unwrap();
    let mut consumer = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        auto_commit: false,
        ..ConsumerConfig::new(cluster(&broker)).in_group("g")
    });
    let topics = ["from".to_owned()];
    consumer.subscribe(&topics).unwrap();
    let records = consumer.poll(Duration::from_mins(1)).await.unwrap();
    let positions = [records[0].position_after()].into();

    let mut transaction = producer.begin().await.unwrap();
    let group = consumer.group_membership().unwrap();
    transaction
        .commit_offsets(&group, &positions)
        .await
        .unwrap();
    let deleted = admin.delete_topics(&topics).await.unwrap();
    assert!(deleted.iter().all(|it| it.1.is_ok()));
    create(&broker, "from", 1).await;
    transaction.commit().await.unwrap();
    // The next transaction of this id begins only after the markers of the last.
    drop(self::producer(&broker, "own").await);
    assert_eq!(admin.group_offsets("g").await.unwrap(), BTreeMap::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_with_a_refused_record_is_not_committed() {
    let broker = Broker::start();
    create(&broker, "t", 1).await;
    let mut producer = producer(&broker, "own").await;
    let mut transaction = producer.begin().await.unwrap();
    let _ = transaction.send(record("t", 0, "debit")).await.unwrap();
    let too_large = record("t", 0, &"x".repeat(2 << 20));
    assert!(transaction.send(too_large).await.is_err());
    let refused = transaction.commit().await.unwrap_err();
    assert_eq!(refused.remedy, Remedy::Abort);
    transaction.abort().await.unwrap();

    let mut transaction = producer.begin().await.unwrap();
    let _ = transaction.send(record("t", 0, "whole")).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(transaction.abort().await.unwrap_err().remedy, Remedy::Close);
    drop(self::producer(&broker, "own").await);
    assert_eq!(committed(&broker, "t", 0), ["whole"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_starts_at_the_end_gets_all_of_an_open_transaction() {
    let broker = Broker::start();
    create(&broker, "t", 1).await;
    let mut producer = producer(&broker, "own").await;
    let mut transaction = producer.begin().await.unwrap();
    let delivery = transaction.send(record("t", 0, "debit")).await.unwrap();
    delivery.wait().await.unwrap();
    let mut consumer = Consumer::new(ConsumerConfig {
        isolation: IsolationLevel::ReadCommitted,
        ..ConsumerConfig::new(cluster(&broker))
    });
    consumer.assign(&[TopicPartition::new("t", 0)]).unwrap();
    assert_eq!(wait::until("a position", || consumer.position("t", 0)), 0);
    let _ = transaction.send(record("t", 0, "credit")).await.unwrap();
    transaction.commit().await.unwrap();
    let records = consumer.poll(Duration::from_mins(1)).await.unwrap();
    assert_eq!(records[0].offset, 0);
}
