//! The values of `replication.path` and `leader.racks` that a cluster refuses, takes and restores.

use std::fs;

use odradek_harness::{broker::Broker, cluster::Plan};
use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_configs::{
            AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse, AlterableConfig,
        },
        create_topics::{
            CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
        },
    },
};

use super::topic_policies::expect;
use crate::{
    bucket::{Bucket, cluster_id, wait_for_backup},
    raw::{
        config::{ALL_BROKERS, BROKER, SET, TOPIC, accepted, alter, changes, set, value},
        wire::Wire,
    },
};

const PATH: &str = "replication.path";
const DEFAULT_PATH: &str = "default.replication.path";
const RACKS: &str = "leader.racks";
const CREATE: &str = "topics --create --topic zoned";

fn replace(broker: &Broker, key: &str, text: &str, validate_only: bool) -> (ErrorCode, String) {
    let request = AlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: "zoned".to_owned(),
            configs: vec![AlterableConfig {
                name: key.to_owned(),
                value: Some(text.to_owned()),
            }],
        }],
        validate_only,
    };
    let mut response: AlterConfigsResponse = Wire::connect(broker).call(2, &request);
    let result = response.responses.remove(0);
    (result.error_code, result.error_message.unwrap_or_default())
}

fn create(broker: &Broker, key: &str, text: &str, validate_only: bool) -> (ErrorCode, String) {
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "new".to_owned(),
            num_partitions: 1,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: vec![CreatableTopicConfig {
                name: key.to_owned(),
                value: Some(text.to_owned()),
            }],
        }],
        timeout_ms: 30_000,
        validate_only,
        ..Default::default()
    };
    let mut response: CreateTopicsResponse = Wire::connect(broker).call(7, &request);
    let result = response.topics.remove(0);
    (result.error_code, result.error_message.unwrap_or_default())
}

/// Each API must refuse the value with these words. The topic `zoned` must exist.
#[track_caller]
fn check_refused(broker: &Broker, key: &str, text: &str, words: &str) {
    for validate_only in [true, false] {
        let change = changes(TOPIC, "zoned", &[(key, SET, Some(text))]);
        for (code, message) in [
            create(broker, key, text, validate_only),
            replace(broker, key, text, validate_only),
            alter(broker, vec![change], validate_only).remove(0),
        ] {
            assert_eq!(code, ErrorCode::InvalidConfig, "{key}={text}: {message}");
            assert!(message.contains(words), "{message}");
        }
    }
}

#[test]
fn every_api_names_what_the_cluster_lacks() {
    let bucket = Bucket::new();
    let mut broker = Broker::start();
    expect(&broker, CREATE, "", "");
    check_refused(&broker, PATH, "s3", "direct, bucket");
    check_refused(&broker, PATH, "bucket", "tier.relay.url");
    check_refused(&broker, RACKS, "a", "no broker has a rack");
    broker.stop();
    broker.set("broker.rack", "a");
    broker.set("tier.relay.url", &bucket.url());
    broker.start_again();
    check_refused(&broker, PATH, "bucket", "two racks");
    check_refused(&broker, RACKS, "b,c", "known racks: a");
    check_refused(&broker, RACKS, "a,b,a", "each rack once");
    set(&broker, TOPIC, "zoned", RACKS, "a, b");
    assert_eq!(value(&broker, TOPIC, "zoned", RACKS).0, "a,b");
    set(&broker, BROKER, ALL_BROKERS, DEFAULT_PATH, "bucket");
    assert_eq!(value(&broker, TOPIC, "zoned", PATH).0, "bucket");
}

#[test]
fn both_keys_are_restored_without_racks_and_leave_the_topic_editable() {
    let bucket = Bucket::new();
    let mut plan = Plan::new();
    // Neither the claim nor a restore may mind a leftover of the relay.
    let relay = bucket.path().join("relay");
    fs::create_dir_all(&relay).unwrap();
    fs::write(relay.join(format!("{:032x}.relay", 1)), "batches").unwrap();
    let url: &'static str = bucket.url().leak();
    for node in 1..=3 {
        plan.settings.push((node, "tier.url", url));
        plan.settings.push((node, "tier.backup.interval.ms", "100"));
    }
    let mut brokers = [1, 2, 3].map(|node| plan.launch(node));
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    let options = "--replica-assignment 1 --config replication.path=bucket \
                   --config leader.racks=rack-1";
    expect(&brokers[0], CREATE, options, "");
    wait_for_backup(&brokers[0]);
    let id = cluster_id(&brokers[0]);
    drop(brokers);

    let broker = bucket.restoring(&id).start();
    wait_for_backup(&broker);
    let restore = "backup restore-topic --topic zoned --new-name again";
    expect(&broker, restore, "--config leader.racks=x", "names no rack");
    expect(&broker, restore, "", "");
    for topic in ["zoned", "again"] {
        set(&broker, TOPIC, topic, "retention.ms", "-1");
        assert_eq!(value(&broker, TOPIC, topic, PATH).0, "bucket");
        assert_eq!(value(&broker, TOPIC, topic, RACKS).0, "rack-1");
    }
    assert_eq!(replace(&broker, PATH, "bucket", false), accepted());
}
