//! Brokers measure their partitions, a rebalance relieves a hot broker, and no reassignment fills a
//! disk.

use std::process::{Command, Stdio};

use odradek_client::{TopicPartition, cluster::image::Partition};
use odradek_harness::{program, wait};

use super::{Cluster, balance::ok, catch_up};
use crate::{
    cli::said_by,
    console::{confirmations::preview, visitor::Visitor},
    librdkafka::client::{send_all, values},
};

/// Creates the topic `hot`, and writes 1 MB to each of its partitions.
async fn create_hot(cluster: &Cluster, assignment: &str) {
    let create = "topics --create --topic hot --config min.insync.replicas=1";
    ok(
        cluster,
        &format!("{create} --replica-assignment {assignment}"),
    );
    let producer = cluster.producer();
    let records = vec![(None, "x".repeat(10_000)); 100];
    for (index, _) in (0..).zip(assignment.split(',')) {
        send_all(&producer, "hot", Some(index), &records).await;
    }
}

/// The sorted leaders of `hot`, when all its reassignments and elections are over.
async fn leaders(cluster: &Cluster, replicas: usize) -> Vec<i32> {
    catch_up(cluster.broker(1));
    let is_settled =
        |it: &Partition| it.replicas.len() == replicas && it.leader == Some(it.replicas[0]);
    let partitions = cluster.wait_for("hot", is_settled).await.partitions;
    let mut leaders: Vec<_> = partitions.values().filter_map(|it| it.leader).collect();
    leaders.sort_unstable();
    leaders
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hot_broker_hands_over_leaders_once_its_traffic_is_measured() {
    let cluster = Cluster::start();
    create_hot(&cluster, "1:2:3,1:2:3,1:2:3").await;
    let tool = |options: &str| said_by(&cluster.bootstrap(), &format!("rebalance {options}"), "");
    for (options, refusal) in [
        (
            "--by traffic --measured-for 300",
            "3 partition(s) is not measured",
        ),
        ("--tolerance 5", "need --by load"),
        ("--by disk --leaders-only", "free no disk space"),
    ] {
        let (code, _, problem) = tool(options);
        assert!(code == 1 && problem.contains(refusal), "{problem}");
    }
    let planned = wait::until("the traffic is measured", || {
        let (code, output, _) = tool("--by load --measured-for 2");
        (code == 0).then_some(output)
    });
    for text in ["TRAFFIC", "3 -> 1", "nothing has to be copied"] {
        assert!(planned.contains(text), "{planned}");
    }
    let done = ok(&cluster, "rebalance --by load --measured-for 2 --execute");
    assert!(done.ends_with("All partitions are in place.\n"), "{done}");
    assert_eq!(leaders(&cluster, 3).await, [1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_report_the_traffic_of_clients_since_their_role_began() {
    let cluster = Cluster::start();
    ok(
        &cluster,
        "topics --create --topic t --replica-assignment 1:2",
    );
    send_all(&cluster.producer(), "t", None, &values("v", 500)).await;
    let admin = cluster.admin();
    let seen = async |id| {
        let load = admin.describe_load(&[id]).await.remove(&id).unwrap();
        let it = load.unwrap().replicas[&TopicPartition::new("t", 0)]
            .traffic
            .unwrap();
        (it.is_leader, 0 < it.produced, 0 < it.consumed)
    };
    assert_eq!(seen(1).await, (true, true, false));
    assert_eq!(seen(2).await, (false, false, false));
    ok(
        &cluster,
        "console-consumer --topic t --partition 0 --offset earliest --max-messages 500",
    );
    assert_eq!(seen(1).await, (true, true, true));
    ok(&cluster, "broker drain 1");
    let stepped_down = async { while seen(1).await.0 {} };
    tokio::time::timeout(wait::PATIENCE, stepped_down)
        .await
        .unwrap();
    assert_eq!(seen(1).await, (false, false, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_begins_the_moves_of_its_preview_and_removes_its_throttle() {
    let cluster = Cluster::start_with(&[(1, "console.listener", "127.0.0.1:0")]);
    create_hot(&cluster, "1,1,1").await;
    let mut visitor = Visitor::anonymous(cluster.broker(1));
    let page = visitor.get("/brokers/balance?by=disk").expect(200);
    assert_eq!(page.column("Replicas"), ["3 → 1", "0 → 1", "0 → 1"]);
    let confirmed = preview(&mut visitor, "/brokers/rebalance", "by=disk");
    let others = [(); 2].map(|()| preview(&mut visitor, "/brokers/rebalance", "by=disk"));
    visitor.post("/brokers/rebalance", &confirmed).expect(303);
    // A second click gets the first answer, and another preview is out of date.
    visitor.post("/brokers/rebalance", &confirmed).expect(303);
    visitor.post("/brokers/rebalance", &others[0]).expect(409);
    wait::until("the cluster is balanced, and has no throttle", || {
        let is_done = !ok(&cluster, "configs --describe --topic hot").contains("throttled")
            && ok(&cluster, "rebalance --by disk").ends_with("Nothing has to move.\n");
        is_done.then_some(())
    });
    assert_eq!(leaders(&cluster, 1).await, [1, 2, 3]);
    visitor.post("/brokers/rebalance", &others[1]).expect(409);
}

#[tokio::test(flavor = "multi_thread")]
async fn weights_count_and_a_broker_without_space_gets_no_replica() {
    let mut cluster = Cluster::start_with(&[(3, "storage.min.free.bytes", "1000000000000000000")]);
    cluster
        .broker_mut(3)
        .expect_error("the disk is nearly full");
    create_hot(&cluster, "1,1,1,1").await;
    ok(
        &cluster,
        "configs --alter --broker 2 --add-config broker.traffic.weight=300",
    );
    wait::until("broker 2 gets three quarters of the traffic", || {
        let by_traffic = "rebalance --by traffic --measured-for 1";
        let (_, planned, _) = said_by(&cluster.bootstrap(), by_traffic, "");
        planned.contains("0 -> 3").then_some(())
    });
    let by_count = ok(&cluster, "rebalance");
    assert!(
        by_count.contains("4 -> 2") && by_count.contains("would fill a disk"),
        "{by_count}"
    );
    ok(&cluster, "broker remove 1");
    cluster.wait_for("hot", |it| it.replicas == [2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_moves_get_the_new_throttle_and_end_before_the_next_plan() {
    let cluster = Cluster::start();
    create_hot(&cluster, "1").await;
    let records = vec![(None, "x".repeat(10_000)); 400];
    send_all(&cluster.producer(), "hot", None, &records).await;
    let grow = "rebalance --topic hot --replication-factor 2 --execute --throttle 200000";
    let mut tool = Command::new(program::cli());
    tool.args(grow.split(' '))
        .args(["--bootstrap-server", &cluster.bootstrap()]);
    let mut running = tool.stdout(Stdio::null()).spawn().unwrap();
    cluster.wait_for("hot", |it| it.replicas.len() == 2).await;
    running.kill().unwrap();
    running.wait().unwrap();
    let resumed = ok(
        &cluster,
        "rebalance --by load --execute --throttle 100000000",
    );
    assert!(
        resumed.contains("The running moves have ended"),
        "{resumed}"
    );
    cluster.wait_for("hot", |it| it.isr.len() == 2).await;
}
