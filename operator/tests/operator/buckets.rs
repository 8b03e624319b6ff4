//! Clusters with a bucket: its Secrets, and the conditions of the bucket and the backup.
#![allow(clippy::unwrap_used)]

use std::{sync::Arc, time::Duration};

use kube::runtime::controller::Action;
use odradek_operator::{cluster::reconcile, kubernetes::secret::encode, run::Scope};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    handshakes::{CORE, Company, secret},
    operator,
    topic_world::condition,
    world::World,
};

pub(crate) fn bucket() -> Value {
    json!({ "url": "s3://backups/demo", "credentials": { "secret": "keys" } })
}

impl World {
    pub(crate) fn put_keys(&self, key: &str) {
        let data =
            json!({ "AWS_ACCESS_KEY_ID": encode("id"), "AWS_SECRET_ACCESS_KEY": encode(key) });
        let secret = json!({ "metadata": { "name": "keys" }, "data": data });
        self.server.put(&format!("{CORE}/secrets"), secret);
    }

    /// These brokers report a healthy bucket, except for `fields`.
    pub(crate) fn report(&self, brokers: impl IntoIterator<Item = usize>, fields: &Value) {
        let mut tier = json!({
            "url": "s3://backups/demo", "state": "active", "problem": null,
            "backup_enabled": true, "backup_age_ms": 4000, "backup_interval_ms": 10_000,
            "checkpoint": 7, "local_bytes": 1, "tiered_bytes": 2, "bucket_bytes": 3,
            "upload_lag_bytes": 0, "partitions_restoring": 0, "restore": null,
        });
        tier.as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let reports = brokers.into_iter().map(|id| (id, tier.clone()));
        self.brokers.tiers.lock().extend(reports);
    }

    /// Status, reason and message of a condition; empty if the cluster does not have it.
    pub(crate) fn shown(&self, type_: &str) -> String {
        let found = condition(&self.server.cluster()["status"], type_);
        let words = ["status", "reason", "message"].map(|it| found[it].as_str());
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    pub(crate) fn assert_shown(&self, type_: &str, begin: &str) {
        let shown = self.shown(type_);
        assert!(shown.starts_with(begin), "{type_}: {shown}");
    }

    /// Reconciles once. Returns the pause until the next time, and the writes.
    pub(crate) async fn look(&self) -> (Action, Vec<String>) {
        let context = operator(&self.server, &self.brokers);
        let action = reconcile("demo", "default", &context).await.unwrap();
        (action, self.server.take_writes())
    }
}

/// A cluster of three brokers that has got a bucket.
async fn backed_up() -> World {
    let world = World::new(json!({})).await;
    world.put_keys("right");
    world.report(0..3, &json!({}));
    world.change(json!({ "bucket": bucket() }));
    assert_eq!(world.settle().await.len(), 3);
    world.assert_shown(
        "BucketUsable",
        "True PrefixOwned this cluster owns s3://backups/demo",
    );
    world.assert_shown("BackupCurrent", "True BackupOnTime");
    world
}

fn problem(reason: &str, message: &str) -> Value {
    json!({ "problem": { "reason": reason, "message": message } })
}

#[tokio::test]
async fn only_a_cluster_with_a_bucket_has_its_keys_and_its_conditions() {
    let world = backed_up().await;
    assert_eq!(
        world.broker_property("tier.url").unwrap(),
        "s3://backups/demo"
    );
    assert_eq!(
        world.mounted_secret("tier.credentials.path")["secretName"],
        "keys"
    );
    assert_eq!(world.shown("Restored"), "");
    world.change(json!({ "bucket": null }));
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reason("Stalled"), "BucketInUse");
    world.report(0..3, &json!({ "tiered_bytes": 0 }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(world.broker_property("tier.url"), None);
    assert_eq!(
        world.shown("BucketUsable") + &world.shown("BackupCurrent"),
        ""
    );
}

#[tokio::test]
async fn a_missing_secret_or_entry_changes_nothing_but_the_status() {
    let world = World::new(json!({})).await;
    world.change(json!({ "bucket": bucket() }));
    let (action, writes) = world.look().await;
    assert!(
        writes
            .iter()
            .all(|it| it.ends_with("/status") || it.contains("/events")),
        "{writes:?}"
    );
    assert_eq!(action, Action::requeue(Duration::from_secs(10)));
    world.assert_progress(
        "Ready Stalled InvalidBucketSecret",
        "there is no Secret keys",
    );
    world.assert_shown("BucketUsable", "False InvalidBucketSecret");
    world.assert_shown("BackupCurrent", "False BackupMissing");

    world.put_keys("");
    assert!(world.settle().await.is_empty());
    world.assert_progress(
        "Ready Stalled InvalidBucketSecret",
        "lacks AWS_SECRET_ACCESS_KEY",
    );
    world.put_keys("right");
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn no_broker_restarts_while_its_next_pod_could_not_mount_the_keys() {
    let world = backed_up().await;
    world.change(json!({ "restartAt": "2026-01-01T00:00:00Z" }));
    world.reconcile().await;
    world.server.delete(&format!("{CORE}/secrets/keys"));
    assert!(world.settle().await.is_empty());
    world.put_keys("right");
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn new_keys_restart_no_broker_and_new_authorities_restart_all() {
    let world = backed_up().await;
    let company = Company::new();
    world.put_keys("next");
    assert_eq!(world.look().await.1, [""; 0]);

    world.change(json!({ "bucket": { "authority": { "secret": "company" } } }));
    assert!(world.settle().await.is_empty());
    world.assert_progress("Ready Stalled InvalidBucketSecret", "spec.bucket.authority");
    world.put_certificate(secret("company", &company.authority()));
    assert_eq!(world.settle().await.len(), 3);
    let items = &world.mounted_secret("tier.ca.file")["items"];
    assert_eq!(*items, json!([{ "key": "ca.crt", "path": "ca.crt" }]));
    world.put_certificate(secret("company", &company.issue(None, "store", &[])));
    assert!(world.settle().await.is_empty());
    world.put_certificate(secret("company", &Company::new().authority()));
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn the_problem_of_one_broker_is_a_condition_and_changes_nothing_else() {
    let world = backed_up().await;
    world.report(
        [2],
        &problem("AccessDenied", "request 4F1 was refused: correct the keys"),
    );
    let (_, writes) = world.look().await;
    assert!(
        matches!(&writes[..], [only] if only.ends_with("/demo/status")),
        "{writes:?}"
    );
    let expected = "False AccessDenied demo-broker-2: request 4F1 was refused: correct the keys";
    assert_eq!(world.shown("BucketUsable"), expected);
    world.assert_progress("Ready AllBrokersReady", "");

    world.report(
        [2],
        &problem("AccessDenied", "request 9B7 was refused: correct the keys"),
    );
    assert_eq!(
        world.look().await,
        (Action::requeue(Duration::from_secs(10)), vec![])
    );
    world.report([2], &problem("no word", "odd"));
    world.look().await;
    world.assert_shown("BucketUsable", "False BucketFailed demo-broker-2: odd");
    world.report([2], &json!({}));
    assert!(world.settle().await.is_empty());
    world.assert_shown("BucketUsable", "True PrefixOwned");
}

#[tokio::test]
async fn the_oldest_data_of_any_broker_decides_and_an_age_alone_causes_no_write() {
    let world = backed_up().await;
    for (age_ms, expected, is_written) in [
        (60_000, "True BackupOnTime", false),
        (60_001, "False BackupLate", true),
        (900_000, "False BackupLate", false),
        (45_000, "False BackupLate", false),
        (30_000, "True BackupOnTime", true),
    ] {
        world.report(
            [1],
            &json!({ "backup_age_ms": age_ms, "checkpoint": age_ms }),
        );
        let (_, writes) = world.look().await;
        world.assert_shown("BackupCurrent", expected);
        assert_eq!(!writes.is_empty(), is_written, "{age_ms}: {writes:?}");
    }
}

#[tokio::test]
async fn an_offline_partition_or_a_lost_object_is_no_current_backup() {
    let world = backed_up().await;
    let mut offline = problem("PartitionOffline", "t-0 had no leader");
    offline["backup_age_ms"] = 70_000.into();
    world.report([1], &offline);
    world.look().await;
    world.assert_shown("BucketUsable", "True PrefixOwned");
    world.assert_shown("BackupCurrent", "False BackupLate");
    world.report([1], &problem("ObjectLost", "a segment is missing"));
    world.look().await;
    world.assert_shown("BackupCurrent", "False BackupIncomplete");
}

#[tokio::test]
async fn a_cluster_without_a_backup_says_why() {
    let world = backed_up().await;
    for (state, is_enabled, of_bucket, of_backup) in [
        (
            "claiming",
            true,
            "Unknown WaitingForBrokers",
            "False BackupMissing",
        ),
        ("active", false, "True PrefixOwned", "False BackupDisabled"),
        ("rehearsal", true, "True Rehearsal", "False Rehearsal"),
        ("fenced", true, "False Fenced", "False BackupMissing"),
    ] {
        let fields = json!({ "state": state, "backup_enabled": is_enabled, "backup_age_ms": null });
        world.report(0..3, &fields);
        world.look().await;
        world.assert_shown("BucketUsable", of_bucket);
        world.assert_shown("BackupCurrent", of_backup);
    }
    world.brokers.tiers.lock().clear();
    world.look().await;
    world.assert_shown("BucketUsable", "False ImageTooOld");
    world.assert_shown("BackupCurrent", "False BackupMissing");
    *world.brokers.silent.lock() = true;
    world.look().await;
    world.assert_shown("BucketUsable", "Unknown");
    world.assert_shown("BackupCurrent", "Unknown");
}

#[tokio::test]
async fn a_paused_cluster_still_shows_a_late_backup() {
    let world = backed_up().await;
    world.change(json!({ "paused": true }));
    world.report([0], &json!({ "backup_age_ms": 100_000 }));
    world.look().await;
    world.assert_shown("BackupCurrent", "False BackupLate");
}

#[tokio::test(start_paused = true)]
async fn a_running_operator_notices_a_late_backup_without_polling_the_api_server() {
    let world = backed_up().await;
    let story = async {
        sleep(Duration::from_mins(1)).await;
        world.server.take_requests();
        world.report(0..3, &json!({ "backup_age_ms": 9000 }));
        sleep(Duration::from_mins(2)).await;
        assert_eq!(world.server.take_requests(), [""; 0]);
        for (fields, type_, expected) in [
            (
                json!({ "backup_age_ms": 70_000 }),
                "BackupCurrent",
                "False BackupLate",
            ),
            (json!({}), "BackupCurrent", "True"),
            (
                problem("Unreachable", "no answer"),
                "BucketUsable",
                "False Unreachable",
            ),
        ] {
            world.report([2], &fields);
            sleep(Duration::from_secs(11)).await;
            world.assert_shown(type_, expected);
        }
    };
    let context = Arc::new(operator(&world.server, &world.brokers));
    let scope = Scope::Namespace("default".to_owned());
    let running = Box::pin(crate::run(&scope, context));
    tokio::select! {
        () = running => panic!("the watches ended"),
        () = story => {}
    }
}

#[tokio::test]
async fn the_retention_of_restore_points_and_a_pause_restart_no_broker() {
    let world = backed_up().await;
    let config = json!({ "tier.backup.retention.ms": 7_200_000, "tier.delete.paused": true });
    world.change(json!({ "config": config }));
    world.report(0..3, &json!({ "deletion": { "paused": true } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(
        world.brokers.defaults.lock()["tier.backup.retention.ms"],
        "7200000"
    );
    assert!(world.shown("BucketUsable").contains("is paused"));
    world.change(json!({ "config": null }));
    assert!(world.settle().await.is_empty());
    assert_eq!(
        world.brokers.defaults.lock()["tier.backup.retention.ms"],
        "-2"
    );
}

#[tokio::test]
async fn the_options_of_s3_reach_the_brokers_through_the_config() {
    let world = backed_up().await;
    let config = json!({
        "tier.s3.checksum.enable": "false", "tier.s3.virtual.hosted.enable": "true",
        "tier.s3.sse.kms.key.id": "alias/kafka", "tier.s3.sts.endpoint": "https://sts.example",
    });
    world.change(json!({ "config": config }));
    assert_eq!(world.settle().await.len(), 3);
    for (key, value) in config.as_object().unwrap() {
        assert_eq!(world.broker_property(key).as_deref(), value.as_str());
    }
}
