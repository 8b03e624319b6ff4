//! Requests of the older protocol that arrive after their producer has moved on.

use odradek_harness::{broker::Broker, cluster::Plan, wait};
use odradek_protocol::{
    ErrorCode, Message, Uuid,
    messages::{
        add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
    },
};

use super::{Producer, offsets::stable_offset, read_committed, start};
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

    fn commit_older_offset(&mut self, offset: i64) {
        let request = self.add_offsets_request();
        wait::until("the offsets are added", || {
            let answer: AddOffsetsToTxnResponse = self.wire.call(3, &request);
            (answer.error_code == ErrorCode::None).then_some(())
        });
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
