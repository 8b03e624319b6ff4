#![allow(clippy::unwrap_used)]

use odradek_config::schema::Schema;
use odradek_metadata::{
    decide::create_topics::{NewTopic, TopicRules, create_topics},
    records::{PartitionRecord, RegisterBrokerRecord},
};
use uuid::Uuid;

use super::*;

fn register(image: &mut MetadataImage, id: i32, fenced: bool) {
    let record = RegisterBrokerRecord {
        broker_id: id,
        fenced,
        broker_epoch: 7,
        ..Default::default()
    };
    image.apply(record.into(), 7).unwrap();
}

/// Three brokers and the topic `t`, whose five partitions have replicas on all of them.
fn image() -> MetadataImage {
    let mut image = MetadataImage::default();
    (1..=3).for_each(|id| register(&mut image, id, false));
    let topic = NewTopic {
        name: "t".to_owned(),
        partitions: 5,
        replication_factor: 3,
        ..Default::default()
    };
    let rules = TopicRules {
        default_partitions: 1,
        default_replication_factor: 1,
        schema: &Schema,
    };
    let created = create_topics(&image, &[topic], rules, Uuid::new_v4).remove(0);
    for record in created.unwrap().records {
        image.apply(record, 8).unwrap();
    }
    image
}

fn change(image: &mut MetadataImage, index: i32, leader: i32, isr: &[i32], elr: &[i32]) {
    let topic = image.topic("t").unwrap();
    let record = PartitionRecord {
        topic_id: topic.id,
        partition: index,
        replicas: vec![1, 2, 3],
        isr: isr.to_vec(),
        elr: elr.to_vec(),
        leader,
        leader_epoch: 1,
        partition_epoch: 1,
        ..Default::default()
    };
    image.apply(record.into(), 9).unwrap();
}

fn quorum() -> QuorumStatus {
    QuorumStatus {
        leader: None,
        epoch: 4,
        active_epoch: None,
        log_end: 10,
        high_watermark: 10,
        applied_end: 10,
        members: Vec::new(),
    }
}

#[test]
fn each_partition_is_counted_where_it_is_worst_off_and_says_why() {
    let mut image = image();
    register(&mut image, 1, true);
    change(&mut image, 1, 2, &[2, 3], &[]);
    change(&mut image, 2, 2, &[2], &[1]);
    change(&mut image, 3, -1, &[], &[1]);
    let status = status(&image, &quorum(), &Unopened::new(), |_| MinInSync::Set(2));
    let counts = PartitionCounts {
        total: 5,
        offline: 1,
        under_min_isr: 1,
        under_replicated: 1,
    };
    assert_eq!(status.partitions, counts);
    let troubled = status.troubled_partitions.iter();
    let troubled: Vec<_> = troubled
        .map(|it| (it.partition, it.trouble, it.reasons.join("; ")))
        .collect();
    let gone = "broker 1 is fenced";
    let eligible = format!("{gone}; it has every acknowledged record and may lead again");
    let lacks = |id| format!("broker {id} may lack acknowledged records, so it cannot lead");
    assert_eq!(
        troubled,
        [
            (
                3,
                Trouble::Offline,
                [eligible.clone(), lacks(2), lacks(3)].join("; ")
            ),
            (
                2,
                Trouble::UnderMinIsr,
                format!("{eligible}; broker 3 is catching up")
            ),
            (1, Trouble::UnderReplicated, gone.to_owned()),
        ]
    );
    let states: Vec<_> = status.brokers.iter().map(|it| (it.id, it.state)).collect();
    assert_eq!(
        states,
        [
            (1, BrokerState::Fenced),
            (2, BrokerState::Serving),
            (3, BrokerState::Serving)
        ]
    );
}
