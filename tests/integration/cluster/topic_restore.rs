//! The restore of one topic, while its leader and the controller are killed.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::symlink,
    time::{Duration, Instant},
};

use odradek_client::admin::restores::{RestoreSource, TopicRestore};
use odradek_harness::wait::PATIENCE;
use rdkafka::producer::Producer as _;
use tokio::time::{sleep, timeout};

use super::{
    Cluster, NODES,
    bucket::{create, start, texts},
};
use crate::{
    bucket::{Bucket, tier_when, wait_for_backup, wait_until_tiered},
    cli::said,
    librdkafka::client::{delete_topic, producer, read_to_end, send_all, values},
};

/// Repeats the request for the restore until its state is as wanted.
async fn restore_until(
    cluster: &Cluster,
    is_wanted: impl Fn(&TopicRestore) -> bool,
) -> TopicRestore {
    let source = RestoreSource {
        name: "t".to_owned(),
        ..Default::default()
    };
    let admin = cluster.admin();
    let configs = BTreeMap::new();
    let wanted = async {
        loop {
            let restore = admin.restore_topic(&source, "t", &configs).await.unwrap();
            if is_wanted(&restore) {
                return restore;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, wanted).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn another_leader_and_another_controller_continue_a_restore() {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket, &[]);
    create(&cluster, &NODES).await;
    send_all(&cluster.producer(), "t", Some(0), &values("cold", 50)).await;
    wait_until_tiered(cluster.broker(1), "t", 50);
    let keep = "configs --alter --topic t --add-config local.retention.ms=-1";
    assert_eq!(said(cluster.broker(1), keep, "").0, 0);
    send_all(&cluster.producer(), "t", Some(0), &values("hot", 5)).await;
    cluster.brokers.iter().for_each(wait_for_backup);
    delete_topic(cluster.broker(1), "t").await;

    // A link to itself cannot be read, but is not lost. So the copy stops before the tails.
    let tails = bucket.objects(".tail");
    for tail in &tails {
        fs::rename(tail, tail.with_extension("away")).unwrap();
        symlink(tail, tail).unwrap();
    }
    let stuck = restore_until(&cluster, |it| {
        it.copied_offsets == 50 && !it.problems.is_empty()
    })
    .await;
    for node in NODES {
        cluster.broker_mut(node).kill();
        cluster.broker_mut(node).start_again();
    }
    for tail in &tails {
        fs::rename(tail.with_extension("away"), tail).unwrap();
    }
    let done = restore_until(&cluster, TopicRestore::is_done).await;
    assert_eq!((done.id, done.losses), (stuck.id, Vec::new()));

    cluster.wait_for("t", |it| it.isr.len() == 3).await;
    let leader = cluster.leader("t").await;
    cluster.broker_mut(leader).kill();
    let read = read_to_end(cluster.broker(leader % 3 + 1), "t", 0, &[]);
    assert_eq!(read, [texts("cold", 50), texts("hot", 5)].concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_comes_back_in_all_partitions_or_in_none() {
    let bucket = Bucket::new();
    let cluster = start(&bucket, &[]);
    let broker = cluster.broker(1);
    assert_eq!(
        said(
            broker,
            "topics --create --topic t --replica-assignment 1,2,3",
            ""
        )
        .0,
        0
    );
    let writer = producer(broker, &[("transactional.id", "w"), ("linger.ms", "0")]);
    writer.init_transactions(PATIENCE).unwrap();
    let commit = async || {
        writer.begin_transaction().unwrap();
        for partition in 0..3 {
            send_all(&writer, "t", Some(partition), &values("v", 1)).await;
        }
        writer.commit_transaction(PATIENCE).unwrap();
    };
    // The second begins after the markers of the first.
    commit().await;
    commit().await;
    cluster.brokers.iter().for_each(wait_for_backup);
    // Each broker uploads at its own moment, so the backups end in different transactions.
    let checkpoint = || {
        tier_when(broker, "the status", |_| true)["checkpoint"]
            .as_i64()
            .unwrap()
    };
    let first = checkpoint();
    let began = Instant::now();
    while checkpoint() < first + 3 {
        assert!(began.elapsed() < PATIENCE);
        commit().await;
    }
    let (code, _, error) = said(broker, "backup restore-topic --topic t --new-name copy", "");
    assert!(code == 0 || error.contains("had reached"), "{error}");
    let committed = [("isolation.level", "read_committed")];
    let counts = [0, 1, 2].map(|it| read_to_end(broker, "copy", it, &committed).len());
    assert_eq!(counts, [counts[0].max(1); 3]);
}
