//! All brokers go down together, and one of them returns with an old or an empty log.

use std::{fs, path::Path, process::Command};

use odradek_harness::{http, wait};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Cluster, NODES, operating::create, records::log_file};
use crate::{
    broker::admin_port::metric,
    cli::said_by,
    librdkafka::client::{send_all, values},
};

/// Copies a folder, and replaces the target.
pub(super) fn copy(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).unwrap();
    }
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

/// Writes 10 records to `t`, takes a snapshot of its leader (broker 1), writes 90 more, and kills
/// all brokers at once. Then the leader gets its partition back from the snapshot. Returns the
/// complete log.
async fn restore_last_leader(cluster: &mut Cluster) -> Vec<u8> {
    create(cluster, "t", &NODES).await;
    let producer = cluster.producer();
    let snapshot = TempDir::new().unwrap();
    let folder = cluster.broker(1).log_dir();
    let copied = snapshot.path().join("data");
    send_all(&producer, "t", None, &values("old", 10)).await;
    cluster.broker(1).signal(Signal::STOP);
    copy(&folder, &copied);
    cluster.broker(1).signal(Signal::CONT);
    send_all(&producer, "t", None, &values("new", 90)).await;
    drop(producer);
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
    let log = fs::read(log_file(cluster.broker(1), "t")).unwrap();
    for broker in &cluster.brokers {
        broker.signal(Signal::STOP);
    }
    for broker in &mut cluster.brokers {
        broker.kill();
    }
    // The metadata log stays, so that any two brokers make a quorum.
    copy(&folder.join("__quorum"), &copied.join("__quorum"));
    copy(&copied, &folder);
    log
}

/// The folder looks as after a restart of its machine.
fn reboot(cluster: &Cluster, node: i32) {
    let file = cluster.broker(node).log_dir().join(".boot-identity");
    let identity = fs::read_to_string(&file).unwrap();
    fs::write(file, identity.replace("boot.id=", "boot.id=earlier-")).unwrap();
}

fn start(cluster: &mut Cluster, nodes: &[i32]) {
    for node in nodes {
        cluster.broker_mut(*node).launch_again();
    }
    for node in nodes {
        cluster.broker_mut(*node).wait_until_ready();
    }
}

async fn wait_until_all_have(cluster: &Cluster, log: &[u8]) {
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
    for broker in &cluster.brokers {
        wait::until("the replica has every record", || {
            (fs::read(log_file(broker, "t")).ok()? == log).then_some(())
        });
    }
}

/// The election that broker 2 shows, if it waits only for broker 3.
fn election(cluster: &Cluster) -> Option<Value> {
    let (_, body) = http::get(cluster.broker(2).admin_port(), "/v1/cluster").ok()?;
    let mut document: Value = serde_json::from_str(&body).ok()?;
    let election = document.pointer_mut("/troubled_partitions/0/election")?;
    (election["waits_for"] == json!([3])).then(|| election.take())
}

fn wait_until_copied_or_waiting(cluster: &Cluster, log: &[u8]) {
    wait::until("broker 1 has all records, or the partition waits", || {
        let is_copied = fs::read(log_file(cluster.broker(1), "t")).ok()? == log;
        (is_copied || election(cluster).is_some()).then_some(())
    });
}

fn wait_for_election(cluster: &Cluster) -> Value {
    wait::until("two replicas have reported their logs", || {
        election(cluster)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_leader_copies_from_a_synced_replica_after_a_reboot_of_all() {
    let mut cluster = Cluster::start();
    let log = restore_last_leader(&mut cluster).await;
    for node in NODES {
        reboot(&cluster, node);
    }
    start(&mut cluster, &[1, 2]);
    // If broker 2 registers first, it leaves the ISR, and broker 3 could have more records.
    wait_until_copied_or_waiting(&cluster, &log);
    start(&mut cluster, &[3]);
    wait_until_all_have(&cluster, &log).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_write_caching_a_restored_leader_waits_for_all_and_the_longest_log_leads() {
    let mut cluster = Cluster::start_with(&NODES.map(|it| (it, "log.write.caching", "true")));
    let log = restore_last_leader(&mut cluster).await;
    for node in NODES {
        reboot(&cluster, node);
    }
    start(&mut cluster, &[1, 2]);
    let election = wait_for_election(&cluster);
    assert_eq!(election["needs_person"], false);
    let [best, restored] = [0, 1].map(|place| &election["choices"][place]);
    assert_eq!((&best["broker"], &best["loses"]), (&json!(2), &json!([])));
    let lost = &restored["loses"][0];
    assert_eq!([&lost["first_offset"], &lost["last_offset"]], [10, 99]);
    let (code, out, error) = said_by(&cluster.broker(2).bootstrap(), "leaderless", "");
    assert_eq!(code, 0, "{error}");
    assert!(out.contains("t-0 has no leader: it waits for "), "{out}");

    start(&mut cluster, &[3]);
    wait_until_all_have(&cluster, &log).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_leader_that_seems_complete_loses_the_partition() {
    let mut cluster = Cluster::start();
    let log = restore_last_leader(&mut cluster).await;
    // Broker 2 is no longer eligible, so it cannot lead before broker 1.
    reboot(&cluster, 2);
    start(&mut cluster, &[1, 2]);
    // If broker 1 registers while the others count as in sync, it is not eligible either.
    wait_until_copied_or_waiting(&cluster, &log);
    start(&mut cluster, &[3]);
    wait_until_all_have(&cluster, &log).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_that_a_person_accepts_is_logged_and_counted() {
    let mut cluster = Cluster::start();
    restore_last_leader(&mut cluster).await;
    for node in [1, 2] {
        reboot(&cluster, node);
    }
    let restored = fs::read(log_file(cluster.broker(1), "t")).unwrap();
    fs::remove_dir_all(cluster.broker(2).log_dir().join("t-0")).unwrap();
    // The broker misses the log only if a checkpoint file named it before the kill.
    cluster.broker_mut(2).allow_error("partition is offline");
    start(&mut cluster, &[1, 2]);
    wait_for_election(&cluster);
    let elect = "leader-election --election-type unclean --topic t --partition 0";
    wait::until("broker 1 leads", || {
        let (_, out, _) = said_by(&cluster.broker(1).bootstrap(), elect, "");
        out.contains("Successfully").then_some(())
    });

    start(&mut cluster, &[3]);
    wait_until_all_have(&cluster, &restored).await;
    let loser = cluster.broker(3);
    loser.wait_for_line("first_offset=10 last_offset=99");
    let lost = metric(loser, "odradek_unclean_election_lost_records_total");
    assert_eq!(lost as u64, 90);
}
