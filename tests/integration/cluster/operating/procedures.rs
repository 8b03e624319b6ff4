//! The procedures of the operations guide keep the fault tolerance, and a repair does not need the
//! broken broker.

use std::{collections::BTreeMap, fs};

use odradek_client::{
    TopicPartition,
    admin::{
        configs::{ConfigDetail, ConfigResource},
        reassignments::Reassignment,
    },
};
use odradek_harness::{broker::Broker, http, port, wait};
use odradek_protocol::{
    ErrorCode,
    messages::list_partition_reassignments::{
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    },
};
use rustix::process::Signal;
use serde_json::Value;

use crate::cluster::{
    Cluster, Plan, catch_up,
    followers::{self, admin_of},
    operating::create,
    voters::quorum,
};
use crate::{cli::said_by, raw::wire::Wire};

const LATER: &[&str] = &["--no-initial-controllers"];

/// Runs a tool that must succeed. Returns its standard output and its standard error.
fn tool(servers: &str, arguments: &str) -> (String, String) {
    let (code, out, error) = said_by(servers, arguments, "");
    assert_eq!(code, 0, "{arguments}: {out}{error}");
    (out, error)
}

async fn voters(asked: &Broker) -> Vec<i32> {
    let voters = admin_of(asked).describe_quorum().await.unwrap().voters;
    let mut ids: Vec<_> = voters.iter().map(|voter| voter.node_id).collect();
    ids.sort_unstable();
    ids
}

/// Starts a broker that has the controller role and no vote.
fn start_observer(cluster: &mut Cluster, node: i32) -> Broker {
    let entry = (node, port::unused(), odradek_protocol::Uuid::nil());
    cluster.plan.voters.push(entry);
    let mut observer = cluster.plan.launch_as(node, LATER);
    observer.wait_until_ready();
    observer
}

#[tokio::test(flavor = "multi_thread")]
async fn the_controller_and_a_dead_voter_hand_their_votes_to_observers() {
    let mut cluster = Cluster::start();
    let observers = [4, 5].map(|node| start_observer(&mut cluster, node));
    let asked = &observers[0];
    assert_eq!(voters(asked).await, [1, 2, 3]);
    let controller = admin_of(asked).describe_quorum().await.unwrap().leader_id;
    let controller = controller.unwrap();
    let dead = controller % 3 + 1;
    let stays = (controller + 1) % 3 + 1;

    let (_, warning) = tool(&asked.bootstrap(), &format!("broker remove {controller}"));
    assert_eq!(warning.find("Warning"), None, "{warning}");
    cluster.broker_mut(controller).stop();
    cluster.broker_mut(dead).kill();
    let (_, warning) = tool(&asked.bootstrap(), &format!("broker remove {dead}"));
    // The tool may also say that it cannot reach one of the two brokers.
    assert_eq!(warning.find("voters"), None, "{warning}");
    assert_eq!(voters(asked).await, [stays, 4, 5]);

    // The two new voters are a majority.
    cluster.broker_mut(stays).kill();
    followers::create_on(asked, "after", &[4, 5]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_without_a_successor_warns_of_two_voters_and_no_restart_is_safe() {
    let cluster = Cluster::start();
    let asked = cluster.broker(1);
    // Broker 1 may have become ready before broker 3 registered.
    catch_up(asked);
    for command in ["broker remove 3", "broker status"] {
        let (_, warning) = tool(&asked.bootstrap(), command);
        let has_remedy = warning.contains("add-controller");
        assert!(warning.contains("two voters") && has_remedy, "{warning}");
    }
    wait::until("the controller logs the warning", || {
        let mut logs = cluster.brokers.iter().map(Broker::printed);
        logs.find(|log| log.contains("only two voters"))
    });
    wait::until("the restart of a voter is not safe", || {
        let (_, body) = http::get(asked.admin_port(), "/v1/restart-safety?broker=2").ok()?;
        let safety: Value = serde_json::from_str(&body).unwrap();
        (safety["is_safe"] == false && safety["too_few_voters"] == true).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_move_needs_no_broker_that_hangs_or_is_dead() {
    let mut cluster = Cluster::start();
    create(&cluster, "moved", &[1, 3]).await;
    create(&cluster, "kept", &[1, 3]).await;
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("plan.json");
    let moves = r#"{"version": 1, "partitions": [
        {"topic": "moved", "partition": 0, "replicas": [1, 2]},
        {"topic": "kept", "partition": 0, "replicas": [1, 2, 3]}]}"#;
    fs::write(&plan, moves).unwrap();
    let plan = plan.display();
    let reassign = format!("reassign-partitions --reassignment-json-file {plan}");
    let [hanging, running] = [3, 1].map(|node| cluster.broker(node).bootstrap());
    let servers = format!("{hanging},{running}");

    cluster.broker(3).signal(Signal::STOP);
    let (_, warning) = tool(
        &servers,
        &format!("{reassign} --execute --throttle 5000000"),
    );
    let is_about_waiting = |line: &str| line.ends_with("does not answer. Still waiting.");
    assert!(warning.lines().all(is_about_waiting), "{warning}");
    cluster.broker_mut(3).kill();
    wait::until("the throttles are removed", || {
        let (out, _) = tool(&servers, &format!("{reassign} --verify"));
        out.contains("throttles on brokers 1,2,3").then_some(())
    });
    let alter = "configs --alter --entity-type brokers --entity-name 3";
    tool(
        &servers,
        &format!("{alter} --add-config log.retention.ms=7200000"),
    );

    cluster.broker_mut(3).start_again();
    let admin = cluster.admin();
    let resource = ConfigResource::Broker(3);
    let resources = std::slice::from_ref(&resource);
    let mut described = admin
        .describe_configs(resources, ConfigDetail::default())
        .await;
    let configs = described.remove(&resource).unwrap().unwrap();
    let has = |value| configs.iter().any(|it| it.value.as_deref() == Some(value));
    assert!(has("7200000") && !has("5000000"), "{configs:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_has_not_heard_of_a_move_lists_it_all_the_same() {
    let (mut cluster, follower) = followers::start();
    let topics = ["a", "b", "c", "d", "e"];
    for topic in topics {
        create(&cluster, topic, &[1, 3]).await;
        let strict = format!("configs --alter --topic {topic} --add-config min.insync.replicas=2");
        assert_eq!(crate::cli::said(cluster.broker(1), &strict, "").0, 0);
    }
    // A reassignment never ends while too few replicas are in sync.
    cluster.broker_mut(3).stop();
    let admin = admin_of(cluster.broker(1));
    let mut wire = Wire::connect(&follower);
    // In each round, the request and the news of the change reach the follower together.
    for (moves, topic) in (1..).zip(topics) {
        follower.signal(Signal::STOP);
        let change = [(TopicPartition::new(topic, 0), Reassignment::To(vec![3, 1]))];
        for (_, outcome) in admin.alter_reassignments(&BTreeMap::from(change)).await {
            outcome.unwrap();
        }
        wire.send(0, &ListPartitionReassignmentsRequest::default());
        follower.signal(Signal::CONT);
        let answer: ListPartitionReassignmentsResponse = wire.receive(0);
        assert_eq!(
            (answer.error_code, answer.topics.len()),
            (ErrorCode::None, moves)
        );
    }
}

#[test]
fn the_first_broker_warns_until_it_names_the_others_and_then_founds_no_second_cluster() {
    const SERVERS: &str = "controller.quorum.bootstrap.servers";
    let mut plan = Plan::new();
    plan.settings.push((1, SERVERS, ""));
    let mut first = plan.launch_as(1, &["--standalone"]);
    first.wait_until_ready();
    let mut second = plan.launch_as(2, LATER);
    second.wait_until_ready();
    let file = second.log_dir().with_file_name("server.properties");
    let add = ["--command-config", file.to_str().unwrap(), "add-controller"];
    let (is_done, _, problem) = quorum(&first, &add);
    assert!(is_done, "{problem}");
    first.wait_for_line(&format!("{SERVERS} names no other controller"));

    first.kill();
    first.set(SERVERS, &crate::cluster::address(plan.voters[1].1));
    fs::remove_dir_all(first.log_dir()).unwrap();
    first.launch_again();
    assert!(!first.wait_for_end().success());
    assert!(first.printed().contains("check that its volume is mounted"));
    assert!(!first.log_dir().exists());
}

#[test]
fn a_healthy_single_broker_logs_no_warning_when_it_starts() {
    let mut broker = Broker::start();
    let (code, _, error) = said_by(&broker.bootstrap(), "console-producer --topic t", "one\n");
    assert_eq!(code, 0, "{error}");
    let read = "console-consumer --topic t --from-beginning --max-messages 1";
    broker.stop();
    broker.start_again();
    broker.kill();
    broker.start_again();
    assert_eq!(
        tool(&broker.bootstrap(), &format!("{read} --partition 0")).0,
        "one\n"
    );
    let printed = broker.printed();
    assert!(!printed.contains(" WARN "), "{printed}");
}
