//! The values that apply to a group, from the file and from the metadata.
#![allow(clippy::unwrap_used)]

use std::{path::Path, time::Duration};

use odradek_metadata::{
    MetadataImage, ResourceKind, features::SHARE_VERSION, records::ConfigRecord,
};

use super::*;
use crate::{Config, Surroundings, load_strictly};

fn config(text: &str) -> Config {
    Config::for_test(Path::new("/data"), text)
}

/// An image in which the group `g` has these values.
fn image(values: &[(&str, &str)]) -> MetadataImage {
    let mut image = MetadataImage::default();
    image.features.insert(SHARE_VERSION.into(), 2);
    for (key, value) in values {
        let record = ConfigRecord {
            resource_type: ResourceKind::Group.code(),
            resource_name: "g".to_owned(),
            key: (*key).to_owned(),
            value: Some(keys::check(key, value).unwrap()),
        };
        image.apply(record.into(), 1).unwrap();
    }
    image
}

#[test]
fn each_key_of_a_queue_has_its_field() {
    let mut image = image(&[
        ("share.record.lock.duration.ms", "20000"),
        ("share.delivery.count.limit", "3"),
        ("share.partition.max.record.locks", "150"),
        ("share.auto.offset.reset", "by_duration:P1DT0.5S"),
        ("share.isolation.level", "read_committed"),
        ("share.renew.acknowledge.enable", "false"),
        ("share.retry.backoff.ms", "7"),
        ("share.retry.backoff.max.ms", "8"),
        ("share.delivery.delay.ms", "9"),
        ("errors.deadletterqueue.topic.name", "dlq.g"),
        ("errors.deadletterqueue.copy.record.enable", "TRUE"),
    ]);
    let config = config("");
    let ms = Duration::from_millis;
    let expected = QueueConfig {
        lock_duration: ms(20_000),
        delivery_count_limit: 3,
        record_locks_max: 150,
        offset_reset: OffsetReset::ByDuration(ms(86_400_500)),
        read_committed: true,
        may_renew: false,
        retry_backoff: ms(7),
        retry_backoff_max: ms(8),
        delivery_delay: ms(9),
        dead_letter_topic: Some("dlq.g".into()),
        dead_letter_copies_record: true,
    };
    assert_eq!(GroupConfig::of(&config, &image, "g").queue, expected);
    let other = GroupConfig::of(&config, &image, "other").queue;
    assert!(other.retry_backoff.is_zero() && other.delivery_delay.is_zero());

    image.features.insert(SHARE_VERSION.into(), 1);
    assert_eq!(
        GroupConfig::of(&config, &image, "g")
            .queue
            .dead_letter_topic,
        None
    );
}

#[test]
fn stored_values_stay_within_the_bounds_of_this_broker() {
    let image = image(&[
        ("consumer.session.timeout.ms", "1"),
        ("consumer.heartbeat.interval.ms", "9000"),
        ("share.session.timeout.ms", "99000"),
        ("share.retry.backoff.ms", "900000"),
    ]);
    let config = config("group.consumer.min.session.timeout.ms=6000");
    let found = GroupConfig::of(&config, &image, "g");
    assert_eq!(found.consumer.session_timeout.as_secs(), 6);
    assert_eq!(found.consumer.heartbeat_interval.as_secs(), 2);
    assert_eq!(found.share.session_timeout.as_secs(), 60);
    assert_eq!(found.queue.retry_backoff_max.as_secs(), 900);
}

#[test]
fn the_broker_chooses_protocols_assignors_and_migrations() {
    let groups = config(
        "group.coordinator.rebalance.protocols=classic\n\
         group.consumer.migration.policy=UPGRADE\n\
         group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor,range",
    )
    .consumer_groups;
    assert!(!groups.enabled && config("").consumer_groups.enabled);
    assert!(groups.migration.allows_upgrade() && !groups.migration.allows_downgrade());
    assert_eq!(groups.assignors, ["range"]);
}

#[test]
fn a_value_that_a_released_broker_accepts_is_at_most_a_warning() {
    let load = |line: &str| {
        let overrides = ["log.dirs=/data".to_owned(), line.to_owned()];
        load_strictly(None, &overrides, &Surroundings::default())
    };
    for (line, part) in [
        ("group.share.max.size=-1", "1 to 1000"),
        ("group.consumer.assignors=com.example.Own", "are ignored"),
        ("group.consumer.migration.policy=never", "bidirectional"),
        ("group.share.max.session.timeout.ms=1", "not between"),
        ("group.consumer.heartbeat.interval.ms=45000", "a third"),
    ] {
        let loaded = load(line).unwrap();
        let warnings = loaded.warnings;
        assert!(
            warnings.iter().any(|it| it.what.contains(part)),
            "{warnings:?}"
        );
        assert_eq!(loaded.config.share_groups.members_max, 200);
        assert_eq!(
            loaded.config.consumer_groups.assignors,
            ["uniform", "range"]
        );
    }
    load("group.share.max.size=many").unwrap_err();
}
