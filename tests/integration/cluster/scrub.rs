//! Disks change and lose records that nobody reads.

use std::{fs, os::unix::fs::FileExt, path::PathBuf};

use odradek_harness::{broker::Broker, wait};

use super::{Cluster, NODES, followers::create_on};
use crate::{
    broker::admin_port::metric,
    librdkafka::client,
    raw::{self, produce::batch_of, wire::Wire},
};

const CORRUPT: &str = "odradek_log_corrupt_replicas";
const NO_REMEDY: &str = "no reachable replica can repair that";

/// Broker 1 leads `t-0`, which has four segments of three batches. Returns the bytes of the log.
async fn start() -> (Cluster, Vec<u8>) {
    let settings = NODES.map(|it| {
        [
            (it, "log.scrub.interval.ms", "500"),
            (it, "log.segment.bytes", "1048576"),
        ]
    });
    let mut cluster = Cluster::start_with(settings.as_flattened());
    for broker in &mut cluster.brokers {
        broker.allow_error(NO_REMEDY);
    }
    create_on(cluster.broker(1), "t", &NODES).await;
    let id = cluster.topic_on(1, "t").await.id;
    let mut wire = Wire::connect(cluster.broker(1));
    for _ in 0..12 {
        wait::until("a record is committed", || {
            raw::produce::produce(&mut wire, id, 0, batch_of(1, 300_000)).ok()
        });
    }
    let sound = log(&cluster, 1);
    assert!(12 * 300_000 < sound.len());
    (cluster, sound)
}

fn segment(cluster: &Cluster, node: i32, base_offset: i64) -> PathBuf {
    cluster
        .broker(node)
        .log_dir()
        .join(format!("t-0/{base_offset:020}.log"))
}

fn log(cluster: &Cluster, node: i32) -> Vec<u8> {
    let segments = (0..12).filter_map(|it| fs::read(segment(cluster, node, it)).ok());
    segments.collect::<Vec<_>>().concat()
}

fn open(cluster: &Cluster, node: i32, base_offset: i64) -> fs::File {
    fs::File::options()
        .write(true)
        .open(segment(cluster, node, base_offset))
        .unwrap()
}

async fn wait_for_repair(cluster: &Cluster, sound: &[u8]) {
    for node in NODES {
        wait::until("the log is repaired", || {
            (log(cluster, node) == sound && metric(cluster.broker(node), CORRUPT) == 0.0)
                .then_some(())
        });
    }
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_replicas_repair_each_other_without_an_election_and_lost_files_come_back() {
    let (mut cluster, sound) = start().await;
    // A value, a base offset, a leader epoch, a length, and the border of two batches.
    for (node, base_offset, position, bytes) in [
        (1, 0, 999, 1),
        (2, 3, 7, 1),
        (3, 9, 15, 1),
        (2, 6, 9, 1),
        (1, 9, 598_000, 4096),
    ] {
        open(&cluster, node, base_offset)
            .write_all_at(&vec![0x2a; bytes], position)
            .unwrap();
    }
    wait_for_repair(&cluster, &sound).await;
    for broker in &cluster.brokers {
        broker.wait_for_line("repaired from another replica");
        assert!(!broker.printed().contains("another replica takes over"));
    }

    for (node, base_offset) in [(1, 3), (2, 0), (3, 9)] {
        fs::remove_file(segment(&cluster, node, base_offset)).unwrap();
        wait_for_repair(&cluster, &sound).await;
    }
    open(&cluster, 2, 6).set_len(400_000).unwrap();
    wait_for_repair(&cluster, &sound).await;
    cluster.broker_mut(3).stop();
    fs::remove_file(segment(&cluster, 3, 3)).unwrap();
    cluster.broker_mut(3).allow_error("partition is offline");
    cluster.broker_mut(3).start_again();
    wait_for_repair(&cluster, &sound).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_keeps_the_last_sound_copy_of_a_batch() {
    let (mut cluster, sound) = start().await;
    for node in NODES {
        cluster
            .broker_mut(node)
            .allow_error("records cannot be read");
    }
    cluster.broker_mut(3).stop();
    // Each of the other two has the last reachable copy of a file.
    cluster.broker(1).signal(rustix::process::Signal::STOP);
    fs::remove_file(segment(&cluster, 2, 3)).unwrap();
    open(&cluster, 2, 9).write_all_at(&[0x2a], 999).unwrap();
    open(&cluster, 1, 6).set_len(0).unwrap();
    cluster.broker(1).signal(rustix::process::Signal::CONT);
    for node in [1, 2] {
        wait::until("the log is repaired", || {
            (log(&cluster, node) == sound).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_without_a_copy_is_reported_until_a_replica_returns() {
    let (mut cluster, sound) = start().await;
    cluster.broker_mut(3).stop();
    cluster.broker_mut(2).kill();
    open(&cluster, 1, 3).write_all_at(&[0x2a], 999).unwrap();
    cluster.broker(1).wait_for_line(NO_REMEDY);
    assert!(0.0 < metric(cluster.broker(1), CORRUPT));
    assert_eq!(log(&cluster, 1).len(), sound.len());
    cluster.broker_mut(2).start_again();
    cluster.broker_mut(3).start_again();
    wait_for_repair(&cluster, &sound).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_its_first_file_moves_no_log_start() {
    let (mut cluster, sound) = start().await;
    cluster.broker_mut(3).stop();
    cluster.broker_mut(1).kill();
    cluster.broker_mut(2).kill();
    fs::remove_file(segment(&cluster, 1, 0)).unwrap();
    cluster.broker_mut(1).allow_error("records are damaged");
    // Broker 3 is not eligible, so broker 1 leads.
    cluster.broker_mut(1).launch_again();
    cluster.broker_mut(3).start_again();
    cluster.broker_mut(1).wait_until_ready();
    cluster.broker_mut(2).start_again();
    wait_for_repair(&cluster, &sound).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_files_that_a_person_has_deleted_everywhere_stay_deleted() {
    let (mut cluster, _) = start().await;
    cluster.brokers.iter_mut().for_each(Broker::kill);
    for node in NODES {
        fs::remove_file(segment(&cluster, node, 0)).unwrap();
    }
    let rest = log(&cluster, 1);
    cluster.brokers.iter_mut().for_each(Broker::launch_again);
    cluster
        .brokers
        .iter_mut()
        .for_each(Broker::wait_until_ready);
    wait_for_repair(&cluster, &rest).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_checks_no_crc_gets_no_corrupt_batch() {
    let settings = NODES.map(|it| (it, "log.scrub.max.bytes.per.second", "0"));
    let mut cluster = Cluster::start_with(&settings);
    cluster.broker_mut(1).allow_error("records are damaged");
    create_on(cluster.broker(1), "t", &NODES).await;
    let written = client::values("value", 100);
    client::send_all(&cluster.producer(), "t", Some(0), &written).await;
    let at = log(&cluster, 1).windows(8).position(|it| it == b"value-50");
    open(&cluster, 1, 0)
        .write_all_at(b"V", at.unwrap() as u64)
        .unwrap();
    let read = client::read_to_end(cluster.broker(1), "t", 0, &[("check.crcs", "false")]);
    assert!(read.iter().eq(written.iter().map(|it| &it.1)), "{read:?}");
}
