//! The metadata log in `tests/golden/quorum-v1` was written once. Every version must open it.
//!
//! The directory covers the format's features: a snapshot, purged and later segments, several
//! epochs, a removed topic, a clean and an unclean shutdown. Never rewrite it: add a new directory
//! for a new format.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeSet, fs, path::PathBuf};

use odradek_disk::RealDisk;
use odradek_logged_errors::ErrorCheck;
use odradek_metadata::records::{
    BrokerEndpoint, ConfigRecord, PartitionRecord, ProducerIdsRecord, Record, RegisterBrokerRecord,
    RemoveTopicRecord, TopicRecord, encode_batch,
};
use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use odradek_quorum::{QuorumLog, SEGMENT_BYTES, StateMachine as _};
use uuid::Uuid;

use super::{test_support::start_alone, *};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/golden/quorum-v1");

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

const VOTER: ReplicaKey = ReplicaKey {
    node_id: 1,
    directory_id: Uuid::from_u128(0xd1),
};

/// The entries that the golden cluster committed in its last run.
fn last_batches() -> Vec<Vec<Record>> {
    let removal = RemoveTopicRecord {
        topic_id: Uuid::from_u128(2),
    };
    let mut batches = vec![vec![broker(3).into()], vec![removal.into()]];
    batches.extend((3..15).map(|number| topic(&format!("topic-{number}"), number, 2)));
    batches.extend([
        vec![ids(2000)],
        vec![config_of("topic-14", "cleanup.policy")],
    ]);
    batches
}

/// The broker's registration at start number `start`.
fn broker(start: u128) -> RegisterBrokerRecord {
    let endpoint = BrokerEndpoint {
        listener: "PLAINTEXT".to_owned(),
        host: "127.0.0.1".to_owned(),
        port: 9092,
        security_protocol: 0,
    };
    RegisterBrokerRecord {
        broker_id: 1,
        incarnation_id: Uuid::from_u128(start),
        endpoints: vec![endpoint],
        directories: vec![VOTER.directory_id],
        rack: Some("zone-a".to_owned()),
        ..Default::default()
    }
}

fn topic(name: &str, id: u128, partitions: i32) -> Vec<Record> {
    let topic_id = Uuid::from_u128(id);
    let partitions = (0..partitions).map(|partition| {
        Record::from(PartitionRecord {
            topic_id,
            partition,
            replicas: vec![1],
            directories: vec![VOTER.directory_id],
            isr: vec![1],
            leader: 1,
            leader_epoch: partition,
            partition_epoch: 2 * partition,
            ..Default::default()
        })
    });
    let topic = TopicRecord {
        name: name.to_owned(),
        topic_id,
    };
    [topic.into()].into_iter().chain(partitions).collect()
}

fn config_of(topic: &str, key: &str) -> Record {
    ConfigRecord {
        resource_type: 2,
        resource_name: topic.to_owned(),
        key: key.to_owned(),
        value: Some("a value".to_owned()),
    }
    .into()
}

fn ids(next: i64) -> Record {
    ProducerIdsRecord { next }.into()
}

/// Puts the golden files where a node in `parent` looks for its metadata log.
fn copy_golden(parent: &Path) -> PathBuf {
    let directory = parent.join(DIRECTORY);
    fs::create_dir(&directory).unwrap();
    for entry in fs::read_dir(GOLDEN).unwrap() {
        let entry = entry.unwrap();
        fs::copy(entry.path(), directory.join(entry.file_name())).unwrap();
    }
    directory
}

#[tokio::test]
async fn the_golden_directory_opens_with_everything_in_it() {
    let _errors = ErrorCheck::begin();
    let parent = tempfile::tempdir().unwrap();
    copy_golden(parent.path());
    let metadata = start_alone(parent.path(), VOTER).await.unwrap();
    let image = metadata.handle().image();
    assert_eq!(image.cluster_id.as_deref(), Some(CLUSTER_ID));
    assert_eq!(image.features.get("metadata.version"), Some(&1));
    let names = image.topics.names().map(ToString::to_string);
    let expected = (3..15)
        .map(|number| format!("topic-{number}"))
        .chain(["flights".to_owned()]);
    assert_eq!(names.collect::<BTreeSet<_>>(), expected.collect());
    let flights = image.topic("flights").unwrap();
    assert_eq!(
        (flights.id, flights.partitions.len()),
        (Uuid::from_u128(1), 3)
    );
    let partition = flights.partition(2).unwrap();
    assert_eq!(partition.leader_epoch, LeaderEpoch(2));
    assert_eq!(partition.partition_epoch, PartitionEpoch(4));
    for (topic, key) in [("flights", "retention.ms"), ("topic-14", "cleanup.policy")] {
        let value = image.configs.of_topic(topic).get(key).cloned();
        assert_eq!(value.as_deref(), Some("a value"));
    }
    assert_eq!(image.next_producer_id, 2000);
    let broker = &image.brokers[&BrokerId(1)];
    assert_eq!(broker.incarnation_id, Uuid::from_u128(3));
    assert_eq!(
        broker.endpoint("PLAINTEXT").map(|endpoint| endpoint.port),
        Some(9092)
    );
    assert_eq!(broker.rack.as_deref(), Some("zone-a"));
    // The golden directory saw three starts; this is the fourth.
    assert_eq!(
        (
            image.applied_epoch,
            metadata.handle().quorum().active_epoch()
        ),
        (3, Some(4))
    );
    metadata.stop().await;
}

/// The frames around the records have their own golden test, in `crates/quorum`.
#[test]
fn records_still_have_their_golden_bytes() {
    let parent = tempfile::tempdir().unwrap();
    let directory = copy_golden(parent.path());
    let log = QuorumLog::open(Arc::new(RealDisk), &directory, SEGMENT_BYTES).unwrap();
    let found = log.read(log.first_index()..log.next_index()).unwrap();
    let payloads: Vec<_> = found.into_iter().map(|entry| entry.payload).collect();
    let batches = last_batches();
    let expected = batches.iter().map(encode_batch);
    let expected: Vec<_> = expected.skip(batches.len() - payloads.len()).collect();
    assert!(5 < payloads.len() && payloads == expected);

    let snapshot = log.read_snapshot().unwrap().unwrap();
    let (mut publisher, _) = Publisher::new();
    publisher
        .restore(snapshot.meta.last, &snapshot.data)
        .unwrap();
    assert!(publisher.snapshot() == snapshot.data);
}
