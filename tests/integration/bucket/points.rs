//! Restore points: how long they stay, a cluster restored to a time, and the hold afterwards.

use std::{fs, process::Command};

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{ErrorCode, messages::list_offsets::EARLIEST_TIMESTAMP};

use super::{
    Bucket, TIERED, append, cluster_id, configure, files_in, numbers, offset_of, problem, status,
    tier_when, tool, wait_for_backup, wait_until_tiered,
};
use crate::{
    librdkafka::client::{create_topic, delete_topic, read_to_end},
    raw::{
        offsets::{Committed, Offsets, Position, commit_for, fetch, find_coordinator, is_loaded},
        produce::now_ms,
        wire::Wire,
    },
};

/// A broker whose topic `t` has its ten records only in the bucket.
async fn original(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..10);
    wait_until_tiered(&broker, "t", 10);
    wait_for_backup(&broker);
    broker
}

fn set(broker: &Broker, keys: &str) {
    tool(
        broker,
        &format!("configs --alter --broker-defaults --add-config {keys}"),
    );
}

fn checkpoint(broker: &Broker) -> i64 {
    status(broker)["tier"]["checkpoint"].as_i64().unwrap()
}

/// Waits for longer than a sweep with a retention of 100 ms needs.
fn wait_for_sweeps(broker: &Broker) {
    let last = checkpoint(broker) + 6;
    wait::until("more checkpoints", || {
        (last <= checkpoint(broker)).then_some(())
    });
}

fn wait_until_swept(bucket: &Bucket) {
    wait::until("the sweep", || {
        bucket.objects(".segment").is_empty().then_some(())
    });
}

fn now() -> String {
    jiff::Timestamp::now().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_outlasts_a_restart_and_the_retention_changes_without_one() {
    let bucket = Bucket::new();
    let mut broker = original(&bucket).await;
    assert_eq!(status(&broker)["tier"]["deletion"]["delay_ms"], 86_400_000);
    let described = tool(&broker, "configs --describe --entity-type brokers --all");
    assert!(
        described.contains("tier.delete.delay.ms=86400000 "),
        "{described}"
    );
    let before = bucket.objects(".segment");
    tool(&broker, "backup pause-deletion");
    set(&broker, "tier.backup.retention.ms=100");
    delete_topic(&broker, "t").await;
    broker.kill();
    broker.start_again();
    wait_for_sweeps(&broker);
    assert_eq!(status(&broker)["tier"]["deletion"]["paused"], true);
    assert_eq!(bucket.objects(".segment"), before);
    tool(&broker, "backup resume-deletion");
    wait_until_swept(&bucket);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_returns_to_a_time_and_the_later_points_stay() {
    let bucket = Bucket::new();
    let broker = original(&bucket).await;
    let id = cluster_id(&broker);
    let early = now();
    append(&broker, "t", 10..15);
    wait_for_backup(&broker);
    let late = now();
    delete_topic(&broker, "t").await;
    set(
        &broker,
        "tier.restore.hold.ms=0,tier.delete.delay.ms=5000000",
    );
    wait_for_backup(&broker);
    let newest = checkpoint(&broker);
    drop(broker);

    let at = |time: &str| bucket.restoring(&id).set("tier.restore.time", time);
    let too_early = at("2001-01-01T00:00:00Z").launch_on(|_| {});
    too_early.wait_for_line("before all restore points");
    drop(too_early);

    let restored = at(&early).start();
    assert_eq!(read_to_end(&restored, "t", 0, &[]), numbers(0..10));
    assert!(newest <= checkpoint(&restored));
    assert_eq!(status(&restored)["tier"]["deletion"]["delay_ms"], 5_000_000);
    set(&restored, "tier.backup.retention.ms=100");
    delete_topic(&restored, "t").await;
    wait_for_sweeps(&restored);

    let without_volume = at(&early).launch_on(|_| {});
    without_volume.wait_for_line("this restore has already run");
    drop(without_volume);

    let rehearsal = at(&late).set("tier.restore.rehearsal", "true").start();
    assert_eq!(read_to_end(&rehearsal, "t", 0, &[]), numbers(0..15));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_retention_deletes_restored_records_until_the_hold_ends() {
    let bucket = Bucket::new();
    let broker = original(&bucket).await;
    create_topic(&broker, "plain", 1, &[]).await;
    append(&broker, "plain", 0..10);
    let mut wire = Wire::connect(&broker);
    find_coordinator(&mut wire, "g");
    wait::until("an offset with a retention of 1 ms is committed", || {
        (commit_for(&mut wire, "g", 1, &[Position::at("t", 0, 7)]) == [ErrorCode::None])
            .then_some(())
    });
    wait_for_backup(&broker);
    let id = cluster_id(&broker);
    drop(broker);

    let setup = bucket.restoring(&id).set("tier.delete.delay.ms", "100");
    let mut restored = setup
        .set("offsets.retention.check.interval.ms", "50")
        .start();
    for topic in ["t", "plain"] {
        configure(&restored, topic, "retention.ms=1,retention.bytes=1");
    }
    restored.kill();
    restored.start_again();
    let wait_for_expiry = |topic| {
        let start = || offset_of(&restored, topic, EARLIEST_TIMESTAMP).offset;
        wait::until("the expiry", || (start() == 10).then_some(()));
    };
    create_topic(&restored, "new", 1, &[("retention.ms", "1")]).await;
    append(&restored, "new", 0..10);
    wait_for_expiry("new");
    wait_for_sweeps(&restored);
    for topic in ["t", "plain"] {
        assert_eq!(read_to_end(&restored, topic, 0, &[]), numbers(0..10));
    }
    tier_when(&restored, "the end of the hold is known", |it| {
        Some(now_ms()) < it["deletion"]["holds"][0]["until_ms"].as_i64()
    });
    let mut wire = Wire::connect(&restored);
    wait::until("the groups are loaded", || {
        is_loaded(&mut wire).then_some(())
    });
    let committed = Offsets::of(&[("t", 0, Committed::at(7))]);
    assert_eq!(fetch(&mut wire, "g", &[("t", 0)]), committed);

    set(&restored, "tier.restore.hold.ms=0");
    wait::until("the offset expires", || {
        (fetch(&mut wire, "g", &[("t", 0)]) != committed).then_some(())
    });
    wait_for_expiry("t");
    wait_for_expiry("plain");
    wait_until_swept(&bucket);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_twin_writes_nothing_into_a_gap_between_restore_points() {
    let bucket = Bucket::new();
    let folder = tempfile::tempdir().unwrap();
    let mut broker = original(&bucket).await;
    let copy = folder.path().join("data");
    let points = bucket.path().join("checkpoints");
    assert!(broker.stop().success());
    let copied = Command::new("cp")
        .arg("-a")
        .args([&broker.log_dir(), &copy])
        .status();
    assert!(copied.unwrap().success());
    let next = points.join(format!("000001-{:012}", files_in(&points).len() + 1));
    broker.start_again();
    wait_for_sweeps(&broker);
    drop(broker);
    fs::remove_file(&next).unwrap();

    let mut twin = bucket.setup().start_on(|to| fs::rename(&copy, to).unwrap());
    twin.expect_error("another cluster writes to the bucket");
    problem(&twin, "Twin");
    assert!(!next.exists());
}
