//! Transactions on the wire: the newer protocol (KIP-890), and requests that no client library
//! would send.

mod delayed;
mod offsets;

use std::{process::Command, time::Instant};

use odradek_harness::{broker::Broker, http, program, wait};
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        add_partitions_to_txn::{
            AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
        },
        describe_transactions::{
            DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
        },
        end_txn::{EndTxnRequest, EndTxnResponse},
        fetch::FetchResponse,
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
        init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
        list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
        produce::ProduceResponse,
        write_txn_markers::{
            WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
            WriteTxnMarkersResponse,
        },
    },
    records::BatchBuilder,
};

use crate::{
    librdkafka::client::{create_topic, delete_topic, topic_id},
    raw::{self, wire::Wire},
};

/// A transactional producer that sends only the requests that the test asks for.
struct Producer {
    wire: Wire,
    transactional_id: &'static str,
    id: i64,
    epoch: i16,
}

impl Producer {
    fn begin(broker: &Broker, transactional_id: &'static str) -> Self {
        let mut wire = Wire::connect(broker);
        let find = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec![transactional_id.to_owned()],
            ..Default::default()
        };
        let found: FindCoordinatorResponse = wire.call(6, &find);
        assert_eq!(found.coordinators[0].error_code, ErrorCode::None);
        let mut producer = Self {
            wire,
            transactional_id,
            id: -1,
            epoch: -1,
        };
        producer.renew(600_000);
        producer
    }

    /// Requests the next producer epoch, and sends the current one (KIP-360).
    fn renew(&mut self, transaction_timeout_ms: i32) {
        let answer = wait::until("the coordinator has a final answer", || {
            let answer = self.init(transaction_timeout_ms);
            (!answer.error_code.retriable()).then_some(answer)
        });
        assert_eq!(answer.error_code, ErrorCode::None);
        self.id = answer.producer_id;
        self.epoch = answer.producer_epoch;
    }

    fn init(&mut self, transaction_timeout_ms: i32) -> InitProducerIdResponse {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.transactional_id.to_owned()),
            transaction_timeout_ms,
            producer_id: self.id,
            producer_epoch: self.epoch,
        };
        self.wire.call(5, &request)
    }

    /// Sends one record in the given version of Produce.
    fn produce(&mut self, version: i16, topic: &str, id: Uuid, sequence: i32) -> ErrorCode {
        self.produce_value(version, topic, id, sequence, b"x")
    }

    fn produce_value(
        &mut self,
        version: i16,
        topic: &str,
        id: Uuid,
        sequence: i32,
        value: &[u8],
    ) -> ErrorCode {
        // With an old timestamp the metrics count an open transaction as late.
        let an_hour_ago = raw::produce::now_ms() - 3_600_000;
        let batch = BatchBuilder::new()
            .producer(self.id, self.epoch, sequence)
            .transactional()
            .record(an_hour_ago, None, Some(value));
        let mut request = raw::produce::request(id, 0, batch.build().to_bytes());
        request.transactional_id = Some(self.transactional_id.to_owned());
        topic.clone_into(&mut request.topic_data[0].name);
        let answer: ProduceResponse = self.wire.call(version, &request);
        answer.responses[0].partition_responses[0].error_code
    }

    fn end_request(&self, committed: bool) -> EndTxnRequest {
        EndTxnRequest {
            transactional_id: self.transactional_id.to_owned(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        }
    }

    fn end(&mut self, version: i16, committed: bool) -> EndTxnResponse {
        let request = self.end_request(committed);
        self.wire.call(version, &request)
    }

    fn add_request(&self, topic: &str, partition: i32) -> AddPartitionsToTxnRequest {
        AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id.to_owned(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: topic.to_owned(),
                partitions: vec![partition],
            }],
            ..Default::default()
        }
    }

    /// Adds a partition as clients of the older protocol do.
    fn add(&mut self, topic: &str, partition: i32) -> ErrorCode {
        let request = self.add_request(topic, partition);
        let answer: AddPartitionsToTxnResponse = self.wire.call(3, &request);
        answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
    }

    fn describe(&mut self) -> TransactionState {
        let request = DescribeTransactionsRequest {
            transactional_ids: vec![self.transactional_id.to_owned()],
        };
        let mut answer: DescribeTransactionsResponse = self.wire.call(0, &request);
        answer.transaction_states.remove(0)
    }

    fn wait_until_complete(&mut self) {
        wait::until("the transaction is complete", || {
            let state = self.describe().transaction_state;
            state.starts_with("Complete").then_some(())
        });
    }

    fn wait_for_state(&mut self, state: &str) -> TransactionState {
        wait::until(state, || {
            let found = self.describe();
            (found.transaction_state == state).then_some(found)
        })
    }
}

/// The high watermark, the last stable offset and the number of aborted transactions in a
/// `read_committed` fetch.
pub(crate) fn read_committed(wire: &mut Wire, id: Uuid) -> (i64, i64, usize) {
    let mut request = raw::fetch::request(id, vec![raw::fetch::asked(0, 0)]);
    request.isolation_level = 1;
    let answer: FetchResponse = wire.call(raw::fetch::VERSION, &request);
    let found = raw::fetch::only_partition(&answer);
    let aborted = found.aborted_transactions.as_ref().unwrap().len();
    (found.high_watermark, found.last_stable_offset, aborted)
}

#[tokio::test(flavor = "multi_thread")]
async fn in_the_newer_protocol_the_leader_adds_the_partition_and_each_transaction_has_an_epoch() {
    let broker = Broker::start();
    create_topic(&broker, "newer", 1, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "newer");
    let mut producer = Producer::begin(&broker, "newer");
    assert_eq!(producer.produce(12, "newer", id, 0), ErrorCode::None);
    assert_eq!(producer.produce(12, "newer", id, 1), ErrorCode::None);
    let open = producer.describe();
    assert_eq!(open.transaction_state, "Ongoing");
    assert_eq!(open.topics[0].partitions, [0]);
    assert_eq!(read_committed(&mut wire, id), (2, 0, 0));

    let ended = producer.end(5, false);
    assert_eq!(ended.error_code, ErrorCode::None);
    assert_eq!(
        (ended.producer_id, ended.producer_epoch),
        (producer.id, producer.epoch + 1)
    );
    // The producer continues at once. The broker itself waits for the last transaction to end.
    let late = producer.epoch;
    producer.epoch = ended.producer_epoch;
    assert_eq!(producer.produce(12, "newer", id, 0), ErrorCode::None);
    assert_eq!(read_committed(&mut wire, id), (4, 3, 1));

    // A commit, a record and an abort that come late do not reach this transaction.
    let present = std::mem::replace(&mut producer.epoch, late);
    for committed in [true, false] {
        let refused = producer.end(5, committed);
        assert_eq!(refused.error_code, ErrorCode::ProducerFenced);
    }
    let refused = producer.produce(12, "newer", id, 2);
    assert_eq!(refused, ErrorCode::InvalidProducerEpoch);
    producer.epoch = present;
    assert_eq!(producer.end(5, true).error_code, ErrorCode::None);
    producer.wait_for_state("CompleteCommit");
    assert_eq!(read_committed(&mut wire, id), (5, 5, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn in_the_older_protocol_nothing_is_written_to_a_partition_that_was_not_added() {
    let broker = Broker::start();
    create_topic(&broker, "older", 1, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "older");
    let mut producer = Producer::begin(&broker, "older");
    for (version, expected) in [
        (9, ErrorCode::InvalidTxnState),
        (11, ErrorCode::TransactionAbortable),
    ] {
        assert_eq!(producer.produce(version, "older", id, 0), expected);
    }
    assert_eq!(producer.add("older", 7), ErrorCode::UnknownTopicOrPartition);
    assert_eq!(producer.add("older", 0), ErrorCode::None);
    assert_eq!(producer.produce(9, "older", id, 0), ErrorCode::None);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    producer.wait_for_state("CompleteCommit");
    // The next transaction has to add the partition again.
    let refused = producer.produce(9, "older", id, 1);
    assert_eq!(refused, ErrorCode::InvalidTxnState);
    assert_eq!(read_committed(&mut wire, id), (2, 2, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_get_kafkas_codes() {
    let broker = Broker::start();
    create_topic(&broker, "mistakes", 1, &[]).await;
    let mut producer = Producer::begin(&broker, "mistaken");
    for timeout_ms in [-1, 0, 900_001] {
        let refused = producer.init(timeout_ms).error_code;
        assert_eq!(refused, ErrorCode::InvalidTransactionTimeout);
    }
    let end = |producer: &mut Producer, committed| producer.end(4, committed).error_code;
    assert_eq!(end(&mut producer, true), ErrorCode::InvalidTxnState);
    producer.id += 1;
    let refused = end(&mut producer, true);
    assert_eq!(refused, ErrorCode::InvalidProducerIdMapping);
    producer.id -= 1;
    producer.epoch += 1;
    assert_eq!(end(&mut producer, true), ErrorCode::ProducerFenced);
    assert_eq!(
        producer.end(1, true).error_code,
        ErrorCode::InvalidProducerEpoch
    );
    let mut nobody = Producer {
        wire: Wire::connect(&broker),
        transactional_id: "nobody",
        id: 1,
        epoch: 0,
    };
    // This id is in another partition, which may load later.
    wait::until("all transactional ids are loaded", || {
        let request = ListTransactionsRequest::default();
        let listed: ListTransactionsResponse = nobody.wire.call(1, &request);
        (listed.error_code != ErrorCode::CoordinatorLoadInProgress).then_some(())
    });
    let refused = end(&mut nobody, true);
    assert_eq!(refused, ErrorCode::InvalidProducerIdMapping);
    assert_eq!(
        nobody.describe().error_code,
        ErrorCode::TransactionalIdNotFound
    );
    let listed: ListTransactionsResponse = nobody.wire.call(1, &ListTransactionsRequest::default());
    let listed: Vec<_> = listed
        .transaction_states
        .iter()
        .map(|it| (&*it.transactional_id, &*it.transaction_state))
        .collect();
    assert_eq!(listed, [("mistaken", "Empty")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_over_a_topic_that_is_deleted_ends_all_the_same() {
    let broker = Broker::start();
    create_topic(&broker, "deleted", 1, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "deleted");
    let mut producer = Producer::begin(&broker, "deleting");
    assert_eq!(producer.produce(12, "deleted", id, 0), ErrorCode::None);
    delete_topic(&broker, "deleted").await;
    assert_eq!(producer.end(5, true).error_code, ErrorCode::None);
    producer.wait_for_state("CompleteCommit");
}

fn mark(wire: &mut Wire, topic: &str, marker: &WritableTxnMarker) -> ErrorCode {
    mark_in(2, wire, topic, marker)
}

fn mark_in(version: i16, wire: &mut Wire, topic: &str, marker: &WritableTxnMarker) -> ErrorCode {
    let request = WriteTxnMarkersRequest {
        markers: vec![WritableTxnMarker {
            topics: vec![WritableTxnMarkerTopic {
                name: topic.to_owned(),
                partition_indexes: vec![0],
            }],
            ..marker.clone()
        }],
    };
    let answer: WriteTxnMarkersResponse = wire.call(version, &request);
    answer.markers[0].topics[0].partitions[0].error_code
}

/// A new coordinator sends all markers again (KAFKA-19999).
#[tokio::test(flavor = "multi_thread")]
async fn markers_are_taken_from_the_newest_coordinator_and_may_come_twice() {
    let broker = Broker::start();
    create_topic(&broker, "marked", 1, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "marked");
    let mut producer = Producer::begin(&broker, "marked");
    assert_eq!(producer.produce(12, "marked", id, 0), ErrorCode::None);
    let marker = WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch + 1,
        coordinator_epoch: 7,
        transaction_version: 2,
        ..Default::default()
    };
    let same_epoch = WritableTxnMarker {
        producer_epoch: producer.epoch,
        ..marker.clone()
    };
    assert_eq!(
        mark(&mut wire, "marked", &same_epoch),
        ErrorCode::InvalidProducerEpoch
    );
    for _ in 0..2 {
        let written = mark(&mut wire, "marked", &marker);
        assert_eq!(written, ErrorCode::None);
    }
    let fenced = WritableTxnMarker {
        coordinator_epoch: 6,
        ..marker
    };
    assert_eq!(
        mark(&mut wire, "marked", &fenced),
        ErrorCode::TransactionCoordinatorFenced
    );
    assert_eq!(read_committed(&mut wire, id), (3, 3, 1));
}

const TIMEOUT_CHECK: &str = "transaction.abort.timed.out.transaction.cleanup.interval.ms";

/// A broker with the topic `t`, the id of the topic, and a producer.
async fn start(settings: &[(&str, &str)]) -> (Broker, Uuid, Producer) {
    let few = [
        ("transaction.state.log.num.partitions", "1"),
        ("offsets.topic.num.partitions", "1"),
    ];
    let broker = Broker::start_with(&[&few, settings].concat());
    create_topic(&broker, "t", 1, &[]).await;
    let mut producer = Producer::begin(&broker, "p");
    let id = topic_id(&mut producer.wire, "t");
    (broker, id, producer)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_must_match_the_whole_transactional_id() {
    let (broker, _, mut producer) = start(&[]).await;
    Producer::begin(&broker, "pq");
    let mut list = |pattern: &str| {
        let request = ListTransactionsRequest {
            transactional_id_pattern: Some(pattern.to_owned()),
            ..Default::default()
        };
        let listed: ListTransactionsResponse = producer.wire.call(2, &request);
        (listed.error_code, listed.transaction_states.len())
    };
    for (pattern, count) in [("", 2), ("p.*", 2), ("p|x", 1), ("q", 0)] {
        assert_eq!(list(pattern), (ErrorCode::None, count), "{pattern}");
    }
    assert_eq!(list("["), (ErrorCode::InvalidRegularExpression, 0));
}

/// During an upgrade a leader may know only version 1, which cannot name the protocol
/// (KAFKA-20322).
#[tokio::test(flavor = "multi_thread")]
async fn a_marker_of_the_newer_protocol_can_be_sent_in_the_older_version() {
    let (_broker, id, mut producer) = start(&[]).await;
    assert_eq!(producer.produce(12, "t", id, 0), ErrorCode::None);
    let marker = WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch + 1,
        transaction_version: 2,
        ..Default::default()
    };
    assert_eq!(
        mark_in(1, &mut producer.wire, "t", &marker),
        ErrorCode::None
    );
    assert_eq!(read_committed(&mut producer.wire, id), (2, 2, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_request_of_a_replaced_producer_gets_kafkas_code() {
    let (broker, id, mut zombie) = start(&[]).await;
    assert_eq!(zombie.produce(12, "t", id, 0), ErrorCode::None);
    let successor = Producer::begin(&broker, "p");
    assert_eq!((successor.id, successor.epoch), (zombie.id, 2));
    for (produce, end) in [(9, 3), (12, 5)] {
        let refused = zombie.produce(produce, "t", id, 1);
        assert_eq!(refused, ErrorCode::InvalidProducerEpoch);
        assert_eq!(zombie.end(end, true).error_code, ErrorCode::ProducerFenced);
    }
    assert_eq!(zombie.add("t", 0), ErrorCode::ProducerFenced);
    assert_eq!(zombie.init(1000).error_code, ErrorCode::ProducerFenced);
    assert_eq!(read_committed(&mut zombie.wire, id), (2, 2, 1));
}

/// KAFKA-19367.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_that_renews_its_epoch_aborts_its_transaction_and_is_not_fenced() {
    let (_broker, id, mut producer) = start(&[]).await;
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    assert_eq!(producer.produce(9, "t", id, 0), ErrorCode::None);
    producer.renew(600_000);
    assert_eq!(producer.epoch, 1);
    assert_eq!(read_committed(&mut producer.wire, id), (2, 2, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_whose_transactional_id_has_expired_gets_a_new_id() {
    let (_broker, _, mut producer) = start(&[
        ("transactional.id.expiration.ms", "1"),
        (
            "transaction.remove.expired.transaction.cleanup.interval.ms",
            "100",
        ),
    ])
    .await;
    wait::until("the id has expired", || {
        (producer.describe().error_code == ErrorCode::TransactionalIdNotFound).then_some(())
    });
    let expired = producer.id;
    producer.renew(600_000);
    assert_ne!(producer.id, expired);
}

/// redpanda#30003 and redpanda#18324.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_without_records_ends_after_a_restart_and_by_its_time_out() {
    let (mut broker, _, mut producer) = start(&[(TIMEOUT_CHECK, "50")]).await;
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    broker.stop();
    broker.start_again();
    producer.wire = Wire::connect(&broker);
    producer.wait_for_state("Ongoing");
    // The coordinator trusts no connection from before it took over, which may follow `/readyz`.
    producer.wire = Wire::connect(&broker);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    producer.wait_for_state("CompleteCommit");

    producer.renew(1);
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    producer.wait_for_state("CompleteAbort");
    assert_eq!(producer.end(3, true).error_code, ErrorCode::ProducerFenced);
}

/// redpanda#28360, redpanda#28346 and redpanda#10671.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_stable_offset_is_the_same_after_a_kill_and_after_a_stop() {
    let (mut broker, id, mut producer) = start(&[]).await;
    assert_eq!(producer.produce(12, "t", id, 0), ErrorCode::None);
    producer.epoch = producer.end(5, false).producer_epoch;
    assert_eq!(producer.produce(12, "t", id, 0), ErrorCode::None);
    assert_eq!(read_committed(&mut producer.wire, id), (3, 2, 1));
    // The first start replays the log, the second one loads a snapshot.
    broker.kill();
    broker.start_again();
    assert_eq!(read_committed(&mut Wire::connect(&broker), id), (3, 2, 1));
    broker.stop();
    broker.start_again();
    assert_eq!(read_committed(&mut Wire::connect(&broker), id), (3, 2, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_admin_port_counts_open_transactions_and_shows_the_age_of_the_oldest() {
    let (broker, id, mut old) = start(&[]).await;
    let mut young = Producer::begin(&broker, "q");
    let page = |path| http::get(broker.admin_port(), path).unwrap().1;
    let gauge = |name: &str| -> u64 {
        let metrics = page("/metrics");
        let prefix = format!("odradek_transactions_{name} ");
        let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
        value.unwrap().parse().unwrap()
    };
    let begun = Instant::now();
    assert_eq!(old.produce(12, "t", id, 0), ErrorCode::None);
    wait::until("the transaction is a second old", || {
        (1 <= gauge("oldest_seconds")).then_some(())
    });
    assert_eq!(young.produce(12, "t", id, 0), ErrorCode::None);
    assert_eq!(gauge("open"), 2);
    let oldest = gauge("oldest_seconds");
    assert!(
        (1..=begun.elapsed().as_secs() + 1).contains(&oldest),
        "{oldest}"
    );
    let status: serde_json::Value = serde_json::from_str(&page("/v1/broker")).unwrap();
    assert!(
        1000 <= status["held_back_partitions"][0]["age_ms"]
            .as_u64()
            .unwrap()
    );

    for producer in [&mut old, &mut young] {
        assert_eq!(producer.end(5, true).error_code, ErrorCode::None);
        producer.wait_for_state("CompleteCommit");
    }
    assert_eq!(["open", "oldest_seconds", "ending"].map(gauge), [0; 3]);
}

/// The steps of docs/operations/transactions.md.
#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_transaction_is_found_and_aborted() {
    let (broker, id, mut producer) = start(&[]).await;
    assert_eq!(producer.produce(12, "t", id, 0), ErrorCode::None);
    let tool = |arguments: &str| {
        let output = Command::new(program::cli())
            .args(["transactions", "--bootstrap-server", &broker.bootstrap()])
            .args(arguments.split(' '))
            .output()
            .unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    // The first line has the titles.
    let hanging = || {
        tool("find-hanging --topic t --max-transaction-timeout 0")
            .lines()
            .count()
            - 1
    };
    assert!(tool("list").contains("Ongoing"));
    assert!(tool("describe --transactional-id p").contains("t-0"));
    assert!(tool("list --transactional-id-pattern p.*").contains("Ongoing"));
    assert!(!tool("list --transactional-id-pattern q.*").contains("Ongoing"));
    assert_eq!(hanging(), 0);
    let page = |path| http::get(broker.admin_port(), path).unwrap().1;
    let held_back = || {
        let status: serde_json::Value = serde_json::from_str(&page("/v1/broker")).unwrap();
        status["held_back_partitions"][0].clone()
    };
    assert_eq!(held_back()["transactional_id"], "p");
    assert_eq!(held_back()["state"], "Ongoing");

    // The coordinator forgets the transaction.
    delete_topic(&broker, "__transaction_state").await;
    wait::until("the transaction hangs", || (hanging() == 1).then_some(()));
    wait::until("no coordinator knows it", || {
        held_back()["state"].is_null().then_some(())
    });
    assert_eq!(held_back()["producer_id"], producer.id);
    assert!(page("/metrics").contains("_partitionswithlatetransactionscount 1"));
    tool("abort --topic t --partition 0 --start-offset 0");
    assert!(page("/metrics").contains("_partitionswithlatetransactionscount 0"));
    assert_eq!(read_committed(&mut producer.wire, id), (2, 2, 1));
}
