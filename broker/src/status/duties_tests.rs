#![allow(clippy::unwrap_used)]

use odradek_metadata::{
    duty::{DRAINED, LEAVING},
    records::{ConfigRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord},
};
use odradek_quorum::{Member, ReplicaKey};
use uuid::Uuid;

use super::*;

/// The replicas, the in-sync replicas, and the leader.
type Partition<'a> = (&'a [i32], &'a [i32], i32);

/// Brokers 1 to 4 and the topic `t`. Broker 4 is down, and broker 1 has `duty`.
fn image(duty: &str, partitions: &[Partition<'_>]) -> MetadataImage {
    let mut image = MetadataImage::default();
    for broker_id in 1..=4 {
        let broker = RegisterBrokerRecord {
            broker_id,
            fenced: broker_id == 4,
            ..Default::default()
        };
        image.apply(broker.into(), 1).unwrap();
    }
    let configured = ConfigRecord {
        resource_type: 4,
        resource_name: "1".to_owned(),
        key: duty.to_owned(),
        value: Some("true".to_owned()),
    };
    image.apply(configured.into(), 1).unwrap();
    let topic_id = Uuid::from_u128(1);
    let name = "t".to_owned();
    let topic = TopicRecord { name, topic_id };
    image.apply(topic.into(), 1).unwrap();
    for (partition, (replicas, isr, leader)) in (0..).zip(partitions) {
        let record = PartitionRecord {
            topic_id,
            partition,
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            leader: *leader,
            ..Default::default()
        };
        image.apply(record.into(), 1).unwrap();
    }
    image
}

fn quorum(voters: &[i32]) -> QuorumStatus {
    let member = |node_id: &i32| Member {
        key: ReplicaKey {
            node_id: *node_id,
            directory_id: Uuid::nil(),
        },
        address: bytes::Bytes::new(),
        is_voter: true,
        log_end: None,
        last_contact: None,
    };
    QuorumStatus {
        leader: None,
        epoch: 1,
        active_epoch: None,
        log_end: 1,
        high_watermark: 1,
        applied_end: 1,
        members: voters.iter().map(member).collect(),
    }
}

#[test]
fn a_drained_broker_is_done_when_waiting_does_not_help_any_more() {
    let status = |partitions: &[Partition<'_>]| {
        of(BrokerId(1), &image(DRAINED, partitions), &quorum(&[1])).unwrap()
    };
    let drained = status(&[(&[1, 2], &[1, 2], 2)]);
    assert_eq!(
        (drained.is_done, drained.leaders, drained.replicas),
        (true, 0, 1)
    );
    let waiting = status(&[(&[1], &[1], 1), (&[1, 2], &[1], 1)]);
    assert!(!waiting.is_done, "{waiting:?}");
    let passes: Vec<_> = waiting.left.iter().map(|left| left.passes).collect();
    assert_eq!(passes, [false, true]);
    assert!(
        waiting
            .message
            .contains("Partition t-0: it has no other replica")
    );
    assert!(
        waiting.left[1].reason.contains("broker 2 is catching up"),
        "{waiting:?}"
    );
    assert!(status(&[(&[1], &[1], 1)]).is_done);
}

#[test]
fn a_broker_that_leaves_is_done_when_it_may_be_stopped() {
    let status = |partitions: &[Partition<'_>], voters| {
        of(BrokerId(1), &image(LEAVING, partitions), &quorum(voters)).unwrap()
    };
    let held = status(&[(&[1, 2], &[1, 2], 2), (&[1, 2, 3], &[1, 2, 3], 2)], &[1]);
    let reasons: Vec<_> = held.left.iter().map(|left| &*left.reason).collect();
    assert_eq!(
        reasons[0],
        "it waits for its turn to move, or for disk space"
    );
    assert!(reasons[1].contains("add a broker"), "{reasons:?}");
    let voting = status(&[], &[1]);
    assert!(!held.is_done && !voting.is_done);
    assert!(voting.message.contains("quorum"), "{}", voting.message);
    let waiting = status(&[], &[1, 2, 4]).message;
    assert!(waiting.contains("start broker 4"), "{waiting}");
    let done = status(&[], &[2]);
    assert!(
        done.is_done && done.message.contains("stop its process"),
        "{done:?}"
    );
}

#[test]
fn a_broker_that_nobody_knows_has_no_document() {
    assert_eq!(of(BrokerId(9), &image(DRAINED, &[]), &quorum(&[])), None);
}
