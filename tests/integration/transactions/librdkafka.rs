//! Transactions of librdkafka, which uses the older protocol. They stay atomic when a producer or
//! the broker is killed.

use std::time::Duration;

use odradek_harness::{broker::Broker, wait};
use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::KafkaError,
    producer::{FutureProducer, Producer as _},
};

use crate::librdkafka::{
    client::{config, create_topic, producer, read_to_end, send_all, values},
    closable::Closable,
};

/// How long one call of a transactional producer may take.
const PATIENCE: Duration = wait::PATIENCE;

/// A producer that has initialized its transactional id.
fn transactional(broker: &Broker, id: &str, settings: &[(&str, &str)]) -> Closable<FutureProducer> {
    let mut all = vec![("transactional.id", id), ("linger.ms", "1")];
    all.extend(settings);
    let producer = producer(broker, &all);
    producer.init_transactions(PATIENCE).unwrap();
    producer
}

/// The values that a `read_committed` consumer reads from a partition.
fn committed(broker: &Broker, topic: &str, partition: i32) -> Vec<String> {
    let settings = [("isolation.level", "read_committed")];
    read_to_end(broker, topic, partition, &settings)
}

fn texts(prefix: &str, count: usize) -> Vec<String> {
    values(prefix, count)
        .into_iter()
        .map(|(_, value)| value)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_seen_whole_when_it_is_committed_and_never_if_it_is_aborted() {
    let broker = Broker::start();
    create_topic(&broker, "whole", 2, &[]).await;
    let writer = transactional(&broker, "writer", &[]);
    for (round, is_committed) in [(0, true), (1, false), (2, true)] {
        writer.begin_transaction().unwrap();
        for partition in [0, 1] {
            let sent = values(&format!("round-{round}"), 20);
            send_all(&writer, "whole", Some(partition), &sent).await;
        }
        // The records are not visible before the transaction ends.
        let seen = committed(&broker, "whole", 0);
        assert!(!seen.contains(&format!("round-{round}-0")), "{seen:?}");
        if is_committed {
            writer.commit_transaction(PATIENCE).unwrap();
        } else {
            writer.abort_transaction(PATIENCE).unwrap();
        }
    }
    let expected = [texts("round-0", 20), texts("round-2", 20)].concat();
    for partition in [0, 1] {
        wait::until("the markers are written", || {
            (committed(&broker, "whole", partition) == expected).then_some(())
        });
        let everything = [("isolation.level", "read_uncommitted")];
        let all = read_to_end(&broker, "whole", partition, &everything);
        assert_eq!(all.len(), 60);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_goes_on_when_the_broker_was_killed_in_the_middle() {
    let mut broker = Broker::start();
    create_topic(&broker, "killed", 1, &[]).await;
    let writer = transactional(&broker, "writer", &[]);
    writer.begin_transaction().unwrap();
    send_all(&writer, "killed", Some(0), &values("aborted", 10)).await;
    writer.abort_transaction(PATIENCE).unwrap();

    writer.begin_transaction().unwrap();
    send_all(&writer, "killed", Some(0), &values("before", 10)).await;
    broker.kill();
    broker.start_again();
    assert_eq!(committed(&broker, "killed", 0), [""; 0]);
    send_all(&writer, "killed", Some(0), &values("after", 10)).await;
    writer.commit_transaction(PATIENCE).unwrap();
    let expected = [texts("before", 10), texts("after", 10)].concat();
    wait::until("the transaction is committed", || {
        (committed(&broker, "killed", 0) == expected).then_some(())
    });
    // The broker still knows the aborted transactions after every restart.
    for _ in 0..2 {
        broker.kill();
        broker.start_again();
        assert_eq!(committed(&broker, "killed", 0), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_decision_is_carried_out_after_a_kill() {
    let mut broker = Broker::start();
    create_topic(&broker, "decided", 1, &[]).await;
    let writer = transactional(&broker, "writer", &[]);
    let mut expected = Vec::new();
    for round in 0..5 {
        writer.begin_transaction().unwrap();
        let sent = values(&format!("round-{round}"), 5);
        send_all(&writer, "decided", Some(0), &sent).await;
        writer.commit_transaction(PATIENCE).unwrap();
        // The markers may not be written yet.
        broker.kill();
        broker.start_again();
        expected.extend(texts(&format!("round-{round}"), 5));
        wait::until("the decision is carried out", || {
            (committed(&broker, "decided", 0) == expected).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_producer_with_the_same_id_aborts_and_fences_the_first() {
    let broker = Broker::start();
    create_topic(&broker, "fenced", 1, &[]).await;
    let first = transactional(&broker, "the one", &[]);
    first.begin_transaction().unwrap();
    send_all(&first, "fenced", Some(0), &values("zombie", 5)).await;

    let second = transactional(&broker, "the one", &[]);
    second.begin_transaction().unwrap();
    send_all(&second, "fenced", Some(0), &values("living", 5)).await;
    let refused = first.commit_transaction(PATIENCE).unwrap_err();
    let KafkaError::Transaction(error) = refused else {
        panic!("{refused}");
    };
    assert!(error.is_fatal(), "{error}");
    second.commit_transaction(PATIENCE).unwrap();
    wait::until("the second transaction is committed", || {
        (committed(&broker, "fenced", 0) == texts("living", 5)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_takes_too_long_is_aborted() {
    let interval = "transaction.abort.timed.out.transaction.cleanup.interval.ms";
    let broker = Broker::start_with(&[(interval, "100")]);
    create_topic(&broker, "slow", 1, &[]).await;
    // Long enough for the records to arrive on a busy machine.
    let timeout = [("transaction.timeout.ms", "5000")];
    let slow = transactional(&broker, "slow", &timeout);
    slow.begin_transaction().unwrap();
    send_all(&slow, "slow", Some(0), &values("slow", 5)).await;
    let other = producer(&broker, &[]);
    send_all(&other, "slow", Some(0), &values("plain", 5)).await;
    // Records of other producers become visible as soon as the transaction ends.
    wait::until("the transaction is aborted", || {
        (committed(&broker, "slow", 0) == texts("plain", 5)).then_some(())
    });
    slow.commit_transaction(PATIENCE).unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_count_if_their_transaction_is_committed() {
    let mut broker = Broker::start_with(&[("group.initial.rebalance.delay.ms", "0")]);
    create_topic(&broker, "in", 1, &[]).await;
    create_topic(&broker, "out", 1, &[]).await;
    let feeder = producer(&broker, &[]);
    send_all(&feeder, "in", Some(0), &values("v", 10)).await;
    let settings = [
        ("group.id", "copiers"),
        ("enable.auto.commit", "false"),
        ("auto.offset.reset", "earliest"),
    ];
    let consumer = Closable::consumer(&config(&broker, &settings));
    consumer.subscribe(&["in"]).unwrap();
    wait::until("a record is read", || {
        consumer.poll(Duration::from_millis(50))?.ok().map(drop)
    });
    let position = |offset| {
        let mut list = TopicPartitionList::new();
        list.add_partition_offset("in", 0, Offset::Offset(offset))
            .unwrap();
        list
    };
    let stored = |consumer: &BaseConsumer| {
        let committed = consumer.committed_offsets(position(0), PATIENCE).unwrap();
        committed.find_partition("in", 0).unwrap().offset()
    };
    let copier = transactional(&broker, "copier", &[]);
    let group = consumer.group_metadata().unwrap();
    for (offset, is_committed) in [(3, false), (5, true)] {
        copier.begin_transaction().unwrap();
        send_all(&copier, "out", Some(0), &values("copy", 1)).await;
        copier
            .send_offsets_to_transaction(&position(offset), &group, PATIENCE)
            .unwrap();
        if is_committed {
            copier.commit_transaction(PATIENCE).unwrap();
        } else {
            copier.abort_transaction(PATIENCE).unwrap();
        }
    }
    // librdkafka retries while a transactional offset commit is pending.
    assert_eq!(stored(&consumer), Offset::Offset(5));
    broker.kill();
    broker.start_again();
    assert_eq!(stored(&consumer), Offset::Offset(5));
}
