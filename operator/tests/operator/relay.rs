//! The relay's bucket, and reads from a consumer's own zone.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{
    buckets::bucket,
    handshakes::{Company, secret},
    world::World,
};

const SELECTOR: &str = "replica.selector.class";
const URL: &str = "s3://relay/demo";

fn relay() -> Value {
    json!({ "url": URL, "credentials": { "secret": "keys" } })
}

#[tokio::test]
async fn a_relay_bucket_alone_brings_its_secrets_and_no_backup() {
    let world = World::new(json!({})).await;
    world.change(json!({ "relayBucket": relay() }));
    world.change(json!({ "relayBucket": { "authority": { "secret": "company" } } }));
    for field in ["spec.relayBucket.credentials", "spec.relayBucket.authority"] {
        assert!(world.settle().await.is_empty());
        world.assert_progress("Ready Stalled InvalidBucketSecret", field);
        world.put_keys("right");
    }
    for _ in 0..2 {
        world.put_certificate(secret("company", &Company::new().authority()));
        assert_eq!(world.settle().await.len(), 3);
    }
    assert_eq!(world.broker_property("tier.relay.url").unwrap(), URL);
    assert_eq!(world.broker_property("tier.url"), None);
    assert!(world.broker_property(SELECTOR).is_some());
    for (key, name) in [
        ("tier.credentials.path", "keys"),
        ("tier.ca.file", "company"),
    ] {
        assert_eq!(world.mounted_secret(key)["secretName"], name);
    }
    assert_eq!(world.shown("BackupCurrent"), "");

    world.change(json!({ "relayBucket": null }));
    assert_eq!(world.settle().await.len(), 3);
    for key in ["tier.relay.url", "tier.credentials", SELECTOR] {
        assert_eq!(world.broker_property(key), None);
    }
}

#[tokio::test]
async fn both_buckets_share_a_store_and_a_new_url_restarts_the_brokers() {
    let world = World::new(json!({})).await;
    world.put_keys("right");
    world.report(0..3, &json!({}));
    world.change(json!({ "bucket": bucket(), "relayBucket": relay() }));
    for url in [URL, "s3://other"] {
        world.change(json!({ "relayBucket": { "url": url } }));
        assert_eq!(world.settle().await.len(), 3);
        assert_eq!(world.broker_property("tier.relay.url").unwrap(), url);
        assert_eq!(
            world.broker_property("tier.url").unwrap(),
            "s3://backups/demo"
        );
    }
}

#[tokio::test]
async fn the_condition_of_the_relay_bucket_is_true_only_after_it_has_worked() {
    const CONDITION: &str = "RelayBucketUsable";
    let world = World::new(json!({})).await;
    assert_eq!(world.shown(CONDITION), "");
    world.put_keys("right");
    world.change(json!({ "relayBucket": relay() }));
    let problem = |reason| json!({ "downloaded_bytes": 5, "problems": [{ "reason": reason }] });
    for (report, reason) in [
        (json!({}), "RelayUnused"),
        (problem("upload"), "RelayFailed"),
        (problem("backlog"), "RelayUsed"),
    ] {
        world.brokers.relays.lock().insert(1, report);
        world.settle().await;
        assert_eq!(world.reason(CONDITION), reason);
    }
    world.brokers.relays.lock().clear();
    world.change(json!({ "relayBucket": null }));
    world.settle().await;
    assert_eq!(world.shown(CONDITION), "");
}

#[tokio::test]
async fn rack_aware_reads_are_off_by_default_and_config_wins() {
    let world = World::new(json!({})).await;
    let class = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    assert_eq!(world.broker_property(SELECTOR), None);
    for (wanted, own, restarts, expected) in [
        (false, None, 0, None),
        (true, None, 3, Some(class)),
        (false, Some(class), 0, Some(class)),
        (true, Some(""), 3, Some("")),
    ] {
        let config = own.map(|it| json!({ "replica.selector.class": it }));
        world.change(json!({ "rackAwareReads": wanted, "config": config }));
        assert_eq!(world.settle().await.len(), restarts);
        assert_eq!(world.broker_property(SELECTOR).as_deref(), expected);
    }
}
