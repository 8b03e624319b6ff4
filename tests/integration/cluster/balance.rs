//! Partitions are spread over the existing brokers, and copied no faster than allowed.

use std::{collections::BTreeMap, time::Instant};

use odradek_client::{admin::topics::NewTopic, cluster::image::Partition};
use odradek_harness::wait;

use super::{
    Cluster, catch_up,
    followers::wait_for_fourth_broker,
    records::{Load, check_all_are_there},
};
use crate::{
    cli::said_by,
    librdkafka::client::{send_all, values},
};

async fn create(cluster: &Cluster, name: &str, partitions: i32, replicas: i16) {
    let topic = NewTopic::new(name)
        .partitions(partitions)
        .replication_factor(replicas);
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
}

/// The output of a tool that succeeds.
pub(super) fn ok(cluster: &Cluster, arguments: &str) -> String {
    let (code, output, problem) = said_by(&cluster.bootstrap(), arguments, "");
    assert_eq!(code, 0, "{arguments}: {output}{problem}");
    output
}

/// How many replicas and how many leaders each broker has of a topic.
async fn shares(cluster: &Cluster, topic: &str) -> BTreeMap<i32, (usize, usize)> {
    // Broker 1 describes the topic, and the tool may have seen the end of its work elsewhere.
    catch_up(cluster.broker(1));
    let mut shares = BTreeMap::new();
    let settled = cluster.wait_for(topic, |it| it.leader == it.replicas.first().copied());
    for partition in settled.await.partitions.into_values() {
        for broker in partition.replicas {
            shares.entry(broker).or_insert((0, 0)).0 += 1;
        }
        let leader = partition.leader.unwrap();
        shares.entry(leader).or_insert((0, 0)).1 += 1;
    }
    shares
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_broker_gets_its_share_while_clients_write() {
    let cluster = Cluster::start();
    create(&cluster, "spread", 8, 3).await;
    create(&cluster, "busy", 1, 3).await;
    let mut fourth = cluster.plan.launch_follower(4);
    fourth.wait_until_ready();
    wait_for_fourth_broker(&cluster);
    let load = Load::start(cluster.producer(), "busy");
    load.wait_for_more(50);

    let planned = ok(&cluster, "rebalance");
    assert!(planned.contains("Nothing was changed"), "{planned}");
    assert!(!shares(&cluster, "spread").await.contains_key(&4));
    let done = ok(&cluster, "rebalance --execute --concurrent-moves 2");
    assert!(done.ends_with("All partitions are in place.\n"), "{done}");
    let expected = (1..=4).map(|broker| (broker, (6, 2))).collect();
    assert_eq!(shares(&cluster, "spread").await, expected);
    let again = ok(&cluster, "rebalance --execute");
    assert_eq!(again, "Nothing has to move.\n");

    load.wait_for_more(50);
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(1), "busy", count);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_gets_more_replicas_and_fewer_again() {
    let cluster = Cluster::start_with_min_isr_of_two();
    create(&cluster, "grown", 3, 1).await;
    send_all(&cluster.producer(), "grown", None, &values("v", 30)).await;
    for replicas in [3, 2] {
        let change = format!("rebalance --topic grown --replication-factor {replicas} --execute");
        ok(&cluster, &change);
        let has_all = |it: &Partition| [it.replicas.len(), it.isr.len()] == [replicas; 2];
        cluster.wait_for("grown", has_all).await;
    }
    let too_many = "rebalance --topic grown --replication-factor 4";
    let (code, _, problem) = said_by(&cluster.bootstrap(), too_many, "");
    let expected = "grown-0 needs 4 replica(s), but only 3 broker(s) may hold them\n";
    assert_eq!((code, problem.as_str()), (1, expected));
    // The cluster keeps `min.insync.replicas=2`.
    let too_few = "rebalance --topic grown --replication-factor 1 --execute";
    let (code, _, problem) = said_by(&cluster.bootstrap(), too_few, "");
    assert_eq!(code, 1);
    assert!(problem.contains("min.insync.replicas=2"), "{problem}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_move_takes_its_time_and_no_write_waits_for_it() {
    let cluster = Cluster::start();
    create(&cluster, "slow", 1, 2).await;
    let before = cluster.topic("slow").await.partitions[&0].replicas.clone();
    let third = (1..=3).find(|broker| !before.contains(broker)).unwrap();
    let large = "x".repeat(1000);
    let records: Vec<_> = (0..4000).map(|_| (None, large.clone())).collect();
    send_all(&cluster.producer(), "slow", None, &records).await;

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("plan.json");
    let replicas = [third, before[1]];
    let partition = format!(r#"{{"topic":"slow","partition":0,"replicas":{replicas:?}}}"#);
    let plan = format!(r#"{{"version":1,"partitions":[{partition}]}}"#);
    std::fs::write(&file, plan).unwrap();
    let reassign = |action: &str| {
        let file = file.display();
        let tool = "reassign-partitions --reassignment-json-file";
        ok(&cluster, &format!("{tool} {file} {action}"))
    };
    let began = Instant::now();
    let started = reassign("--execute --throttle 1000");
    assert!(started.contains("throttle limit was set to 1000 B/s"));
    // The reassignment may have been sent to another broker than the one that `--verify` asks.
    cluster.wait_for("slow", |it| it.replicas.len() == 3).await;
    // At this rate the reassignment takes an hour, and so would a write that waits for it.
    let is_moving = || reassign("--verify --preserve-throttles").contains("still in progress");
    for _ in 0..3 {
        send_all(&cluster.producer(), "slow", None, &values("v", 1)).await;
    }
    assert!(is_moving());
    reassign("--execute --additional --throttle 1000000");
    wait::until("the end of the move", || (!is_moving()).then_some(()));
    // 4 MB at 1 MB a second; the first answer of 1 MB need not wait.
    assert!(2.0 < began.elapsed().as_secs_f64(), "{:?}", began.elapsed());
    let verified = reassign("--verify");
    assert!(verified.contains("slow-0 is completed"), "{verified}");
    assert!(verified.contains("Clearing broker-level throttles on brokers 1,2,3"));
    let describe = "configs --describe --entity-type topics --entity-name slow";
    wait::until("the topic has no throttle", || {
        (!ok(&cluster, describe).contains("throttled")).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_rebalance_can_be_cancelled_or_continued() {
    let cluster = Cluster::start();
    create(&cluster, "slow", 1, 2).await;
    let records: Vec<_> = (0..500).map(|_| (None, "x".repeat(10_000))).collect();
    send_all(&cluster.producer(), "slow", None, &records).await;
    let grow = "rebalance --topic slow --replication-factor 3 --execute";
    let faster = format!("{grow} --throttle 100000000");
    for (afterwards, replicas) in [("rebalance --cancel", 2), (&faster, 3)] {
        let mut tool = std::process::Command::new(odradek_harness::program::cli());
        tool.args(grow.split(' ')).args(["--throttle", "200000"]);
        tool.args(["--bootstrap-server", &cluster.bootstrap()]);
        let mut running = tool.stdout(std::process::Stdio::null()).spawn().unwrap();
        cluster.wait_for("slow", |it| it.replicas.len() == 3).await;
        running.kill().unwrap();
        running.wait().unwrap();
        ok(&cluster, afterwards);
        let is_settled = |it: &Partition| [it.replicas.len(), it.isr.len()] == [replicas; 2];
        cluster.wait_for("slow", is_settled).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_stops_a_rebalance_that_is_mostly_between_its_steps() {
    let cluster = Cluster::start();
    create(&cluster, "empty", 90, 1).await;
    let grow = "rebalance --topic empty --replication-factor 3 --concurrent-moves 1 --execute";
    let mut tool = std::process::Command::new(odradek_harness::program::cli());
    tool.args(grow.split(' '))
        .args(["--bootstrap-server", &cluster.bootstrap()]);
    let mut running = tool.stdout(std::process::Stdio::null()).spawn().unwrap();
    let commas = || {
        ok(&cluster, "topics --describe --topic empty")
            .matches(',')
            .count()
    };
    let before = commas();
    odradek_harness::wait::until("a move", || (before < commas()).then_some(()));
    assert!(ok(&cluster, "rebalance --cancel").contains("was cancelled"));
    assert!(!running.wait().unwrap().success());
    let partitions = cluster.topic("empty").await.partitions;
    assert!(partitions.values().any(|it| it.replicas.len() == 1));
}
