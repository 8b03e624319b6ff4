//! Requests of the older protocol that arrive after their producer has moved on.

use odradek_harness::{broker::Broker, cluster::Plan, wait};
use odradek_protocol::{
    ErrorCode, Message, Uuid,
    messages::{
        add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
        create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse},
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
        metadata::{MetadataRequest, MetadataResponse},
        peer_hello::{self, PeerHelloRequest, PeerHelloResponse},
        txn_offset_commit::TxnOffsetCommitResponse,
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
    },
};

use super::{Producer, mark_in, offsets::stable_offset, read_committed, start};
use crate::{librdkafka::client::create_topic, raw::wire::Wire};

impl Producer {
    /// Goes on with a new connection, and returns the old one.
    fn reconnect(&mut self, broker: &Broker) -> Wire {
        std::mem::replace(&mut self.wire, connect(broker))
    }

    fn add_offsets_request(&self) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest {
            transactional_id: self.transactional_id.to_owned(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: "readers".to_owned(),
        }
    }

    /// The same producer on another connection.
    const fn on(&self, wire: Wire) -> Self {
        Self {
            wire,
            transactional_id: self.transactional_id,
            id: self.id,
            epoch: self.epoch,
        }
    }

    /// Aborts a transaction with the partition `t`-0, and adds it to the next one.
    fn abort_and_go_on(&mut self) {
        assert_eq!(self.end(3, false).error_code, ErrorCode::None);
        self.wait_until_complete();
        assert_eq!(self.add("t", 0), ErrorCode::None);
    }

    fn add_offsets(&mut self) {
        let request = self.add_offsets_request();
        wait::until("the offsets are added", || {
            let answer: AddOffsetsToTxnResponse = self.wire.call(3, &request);
            (answer.error_code == ErrorCode::None).then_some(())
        });
    }

    fn commit_older_offset(&mut self, offset: i64) {
        self.add_offsets();
        let request = self.offset_request(Uuid::nil(), offset);
        assert_eq!(self.send_offsets(3, &request), ErrorCode::None);
    }
}

/// A connection that the broker has accepted.
fn connect(broker: &Broker) -> Wire {
    let mut wire = Wire::connect(broker);
    coordinator(&mut wire);
    wire
}

fn coordinator(wire: &mut Wire) -> i32 {
    let find = FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: vec!["p".to_owned()],
        ..Default::default()
    };
    wait::until("the id has a coordinator", || {
        let found: FindCoordinatorResponse = wire.call(6, &find);
        let found = &found.coordinators[0];
        (found.error_code == ErrorCode::None).then_some(found.node_id)
    })
}

fn arrives_late(mut abandoned: Wire, request: &impl Message) {
    abandoned.send(3, request);
    assert!(abandoned.is_closed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_commit_or_abort_does_not_end_the_next_transaction() {
    for committed in [true, false] {
        let (broker, id, mut producer) = start(&[]).await;
        assert_eq!(producer.add("t", 0), ErrorCode::None);
        assert_eq!(producer.produce(9, "t", id, 0), ErrorCode::None);
        let abandoned = producer.reconnect(&broker);
        assert_eq!(producer.end(3, committed).error_code, ErrorCode::None);
        producer.wait_until_complete();

        assert_eq!(producer.add("t", 0), ErrorCode::None);
        assert_eq!(producer.produce(9, "t", id, 1), ErrorCode::None);
        arrives_late(abandoned, &producer.end_request(committed));
        assert_eq!(producer.describe().transaction_state, "Ongoing");
        assert_eq!(producer.end(3, !committed).error_code, ErrorCode::None);
        producer.wait_until_complete();
        assert_eq!(read_committed(&mut producer.wire, id), (4, 4, 1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delayed_partitions_and_offsets_begin_no_transaction_and_join_none() {
    let (broker, _, mut producer) = start(&[]).await;
    let [partitions, group, offsets] = [(); 3].map(|()| producer.reconnect(&broker));
    producer.commit_older_offset(3);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    producer.wait_until_complete();
    arrives_late(partitions, &producer.add_request("t", 0));
    arrives_late(group, &producer.add_offsets_request());
    assert_eq!(producer.describe().transaction_state, "CompleteCommit");

    producer.commit_older_offset(7);
    arrives_late(offsets, &producer.offset_request(Uuid::nil(), 3));
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    assert_eq!(stable_offset(&mut producer.wire), 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_coordinator_trusts_no_connection_from_before_its_election() {
    let plan = Plan::new();
    let mut brokers = [1, 2, 3].map(|node| plan.launch(node));
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    create_topic(&brokers[0], "t", 1, &[]).await;
    let mut wires: Vec<_> = brokers.iter().map(connect).collect();
    let place = |node: i32| usize::try_from(node - 1).unwrap();
    let first = place(coordinator(&mut wires[0]));
    let mut producer = Producer::begin(&brokers[first], "p");
    wait::until("the partition is added", || {
        (producer.add("t", 0) == ErrorCode::None).then_some(())
    });

    brokers[first].stop();
    let second = wait::until("another broker coordinates", || {
        Some(place(coordinator(&mut wires[(first + 1) % 3]))).filter(|it| *it != first)
    });
    producer.wire = wires.swap_remove(second);
    producer.wait_for_state("Ongoing");
    let old = producer.reconnect(&brokers[second]);
    arrives_late(old, &producer.end_request(true));
    assert_eq!(producer.end(3, false).error_code, ErrorCode::None);
}

/// The answer to a batch that its client has to send again.
const SEND_AGAIN: ErrorCode = ErrorCode::NotEnoughReplicas;

#[tokio::test(flavor = "multi_thread")]
async fn delayed_batches_of_an_aborted_transaction_do_not_join_the_next_one() {
    let (broker, id, mut producer) = start(&[]).await;
    let mut abandoned = producer.on(connect(&broker));
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    producer.abort_and_go_on();
    let mut new = producer.on(connect(&broker));
    assert_eq!(new.produce(9, "t", id, 0), ErrorCode::None);
    assert_eq!(abandoned.produce(9, "t", id, 0), SEND_AGAIN);
    // This one was in flight behind the first, and has the expected sequence number.
    assert_eq!(abandoned.produce(9, "t", id, 1), SEND_AGAIN);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    producer.wait_until_complete();
    assert_eq!(read_committed(&mut producer.wire, id), (3, 3, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_batch_that_comes_first_stops_the_next_transaction() {
    let (broker, id, mut producer) = start(&[]).await;
    let mut abandoned = producer.on(connect(&broker));
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    producer.abort_and_go_on();
    assert_eq!(abandoned.produce(9, "t", id, 0), ErrorCode::None);
    let mut new = producer.on(connect(&broker));
    let refused = new.produce_value(9, "t", id, 0, b"other");
    assert_eq!(refused, ErrorCode::OutOfOrderSequenceNumber);
}

/// librdkafka's `abort_transaction` waits until the transaction's timeout for a batch that gets a
/// retriable error meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn an_abort_costs_a_producer_that_keeps_its_connection_no_retry() {
    let (_broker, id, mut producer) = start(&[]).await;
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    for sequence in 0..2 {
        producer.abort_and_go_on();
        assert_eq!(producer.produce(9, "t", id, sequence), ErrorCode::None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_of_an_aborted_transaction_does_not_stand_for_one_of_the_next() {
    let (_broker, id, mut producer) = start(&[]).await;
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    for _ in 0..2 {
        assert_eq!(producer.produce(7, "t", id, 0), ErrorCode::None);
    }
    producer.abort_and_go_on();
    let refused = producer.produce(7, "t", id, 0);
    assert_eq!(refused, ErrorCode::OutOfOrderSequenceNumber);
}

#[tokio::test(flavor = "multi_thread")]
async fn delayed_offsets_of_an_aborted_transaction_do_not_join_the_next_one() {
    let (broker, _, mut producer) = start(&[]).await;
    producer.commit_older_offset(3);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    producer.add_offsets();
    let mut abandoned = producer.reconnect(&broker);
    assert_eq!(producer.end(3, false).error_code, ErrorCode::None);

    producer.add_offsets();
    let late = producer.offset_request(Uuid::nil(), 9);
    let answer: TxnOffsetCommitResponse = abandoned.call(3, &late);
    let code = answer.topics[0].partitions[0].error_code;
    assert_eq!(code, ErrorCode::CoordinatorLoadInProgress);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    producer.wait_until_complete();
    assert_eq!(stable_offset(&mut producer.wire), 3);

    producer.commit_older_offset(7);
    assert_eq!(producer.end(3, true).error_code, ErrorCode::None);
    assert_eq!(stable_offset(&mut producer.wire), 7);
}

/// A connection like the one on which a coordinator sends markers.
fn connect_as_coordinator(broker: &Broker) -> Wire {
    let mut wire = Wire::connect(broker);
    let metadata: MetadataResponse = wire.call(12, &MetadataRequest::default());
    let hello = PeerHelloRequest {
        cluster_id: metadata.cluster_id.unwrap(),
        node_id: 9,
        purpose: peer_hello::TRANSACTIONS,
        ..Default::default()
    };
    let greeted: PeerHelloResponse = wire.call(0, &hello);
    assert_eq!(greeted.error_code, ErrorCode::None);
    wire
}

fn commit_marker(producer: &Producer) -> WritableTxnMarker {
    WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        transaction_result: true,
        topics: vec![WritableTxnMarkerTopic {
            name: "t".to_owned(),
            partition_indexes: vec![0],
        }],
        ..Default::default()
    }
}

fn marker_arrives_late(mut abandoned: Wire, marker: WritableTxnMarker) {
    let markers = vec![marker];
    abandoned.send(1, &WriteTxnMarkersRequest { markers });
    assert!(abandoned.is_closed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_marker_does_not_end_the_next_transaction() {
    let (broker, id, mut producer) = start(&[]).await;
    let [abandoned, mut new] = [(); 2].map(|()| connect_as_coordinator(&broker));
    let marker = commit_marker(&producer);
    assert_eq!(mark_in(1, &mut new, "t", &marker), ErrorCode::None);
    assert_eq!(producer.add("t", 0), ErrorCode::None);
    assert_eq!(producer.produce(9, "t", id, 0), ErrorCode::None);
    marker_arrives_late(abandoned, marker);
    assert_eq!(read_committed(&mut producer.wire, id), (2, 1, 0));
}

#[test]
fn a_new_leader_trusts_no_connection_from_before_its_election() {
    let plan = Plan::new();
    let mut brokers = [1, 2, 3].map(|node| plan.launch(node));
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    let mut wires: Vec<_> = brokers.iter().map(connect).collect();
    let mut lanes: Vec<_> = brokers.iter().map(connect_as_coordinator).collect();
    let create = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "t".to_owned(),
            num_partitions: 1,
            replication_factor: 3,
            ..Default::default()
        }],
        ..Default::default()
    };
    let id = wait::until("the topic is created", || {
        let created: CreateTopicsResponse = wires[0].call(7, &create);
        let created = &created.topics[0];
        (created.error_code == ErrorCode::None).then_some(created.topic_id)
    });
    let place = |node: i32| usize::try_from(node - 1).ok();
    let leader = |wire: &mut Wire| {
        let everything = MetadataRequest {
            topics: None,
            ..Default::default()
        };
        let metadata: MetadataResponse = wire.call(12, &everything);
        let topic = metadata.topics.iter().find(|it| it.topic_id == id)?;
        place(topic.partitions.first()?.leader_id)
    };
    let first = wait::until("the topic has a leader", || leader(&mut wires[0]));
    brokers[first].stop();
    let other = &mut wires[(first + 1) % 3];
    let second = wait::until("another broker leads", || {
        leader(other).filter(|it| *it != first)
    });
    let coordinating = wait::until("a running broker coordinates", || {
        place(coordinator(other)).filter(|it| *it != first)
    });
    let mut producer = Producer::begin(&brokers[coordinating], "p");
    // The first connection may be from before this coordinator took over.
    producer.reconnect(&brokers[coordinating]);
    wait::until("the partition is added", || {
        (producer.add("t", 0) == ErrorCode::None).then_some(())
    });
    let mut new = producer.on(connect(&brokers[second]));
    wait::until("the batch is written", || {
        (new.produce(9, "t", id, 0) == ErrorCode::None).then_some(())
    });

    let mut old = producer.on(wires.swap_remove(second));
    assert_eq!(old.produce(9, "t", id, 1), SEND_AGAIN);
    assert_eq!(old.produce(9, "t", id, 1), ErrorCode::None);
    marker_arrives_late(lanes.swap_remove(second), commit_marker(&producer));
    assert_eq!(read_committed(&mut new.wire, id), (2, 0, 0));
}
