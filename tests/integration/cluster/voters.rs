//! Controllers that come and go: a lost disk, and a cluster that grows.

use std::process::Command;

use odradek_harness::{broker::Broker, program};
use odradek_protocol::uuid_text;

use super::{
    Cluster, NODES, Plan, place,
    records::{Load, check_all_are_there},
};
use crate::{cli::said_by, librdkafka::client::watermarks, released::golden};

pub(super) const LATER: &[&str] = &["--no-initial-controllers"];

/// Runs `kafka-metadata-quorum`. Returns its success, standard output and standard error.
pub(super) fn quorum(asked: &Broker, arguments: &[&str]) -> (bool, String, String) {
    let mut tool = Command::new(program::cli());
    tool.args(["metadata-quorum", "--bootstrap-server", &asked.bootstrap()]);
    let output = tool.args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let said = text(output.stdout);
    let problem = text(output.stderr);
    (output.status.success(), said, problem)
}

/// Adds the controller of a waiting broker as a voter. Returns the tool's warnings.
pub(super) fn add(asked: &Broker, new: &Broker) -> String {
    new.wait_for_line("waits until it is added to the metadata quorum");
    let file = new.log_dir().with_file_name("server.properties");
    let file = file.to_str().unwrap();
    let (is_done, said, problem) = quorum(asked, &["--command-config", file, "add-controller"]);
    assert!(
        is_done && said.starts_with("Added controller "),
        "{problem}"
    );
    problem
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_has_lost_its_disk_is_replaced_while_records_are_written() {
    let mut cluster = Cluster::start();
    cluster.create_topic("kept").await;
    let load = Load::start(cluster.producer(), "kept");
    load.wait_for_more(50);
    cluster.broker_mut(3).kill();
    cluster.brokers[place(3)] = cluster.plan.launch_as(3, LATER);

    let lost = uuid_text::encode(cluster.plan.voters[place(3)].2);
    let id = format!("--controller-directory-id={lost}");
    let remove = ["remove-controller", "--controller-id", "3", &id];
    let (is_done, said, problem) = quorum(cluster.broker(1), &remove);
    if is_done {
        let expected = format!("Removed  KRaft controller 3 with directory id {lost}\n");
        assert_eq!(said, expected);
    } else {
        // The controller changed in the middle, and the next one found the work done.
        assert!(problem.contains("is not a voter"), "{problem}");
    }
    assert!(problem.contains("will have 2 controllers"), "{problem}");
    let (is_done, _, problem) = quorum(cluster.broker(2), &remove);
    assert!(!is_done && problem.contains("is not a voter"), "{problem}");

    assert_eq!(add(cluster.broker(2), cluster.broker(3)), "");
    let file = cluster.broker(3).log_dir();
    let file = file.with_file_name("server.properties");
    let again = ["--command-config", file.to_str().unwrap(), "add-controller"];
    let (is_done, _, problem) = quorum(cluster.broker(1), &again);
    assert!(!is_done && problem.contains("already"), "{problem}");
    cluster.broker_mut(3).wait_until_ready();
    cluster
        .wait_for("kept", |partition| partition.isr.len() == 3)
        .await;
    load.wait_for_more(50);
    // The new voter counts: it and one other voter are a majority.
    cluster.broker_mut(1).kill();
    load.wait_for_more(50);
    let (count, _) = load.end().await;
    cluster.broker_mut(2).kill();
    cluster.broker_mut(1).start_again();
    cluster
        .wait_for("kept", |partition| partition.leader.is_some())
        .await;
    check_all_are_there(cluster.broker(3), "kept", count);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_broker_grows_to_three_and_is_then_no_longer_needed() {
    let plan = Plan::new();
    let mut first = plan.launch_as(1, &["--standalone"]);
    first.wait_until_ready();
    // Creates `__consumer_offsets`, with one replica.
    said_by(
        &first.bootstrap(),
        "consumer-groups --describe --group any",
        "",
    );
    first.wait_for_line("created the topic of groups");
    let mut brokers = vec![first];
    for node in &NODES[1..] {
        let mut new = plan.launch_as(*node, LATER);
        let warning = add(&brokers[0], &new);
        assert_eq!(warning.contains("will have 2"), *node == 2, "{warning}");
        new.wait_until_ready();
        brokers.push(new);
    }
    let mut cluster = Cluster { plan, brokers };
    cluster
        .wait_for("__consumer_offsets", |it| it.isr.len() == 3)
        .await;
    cluster.create_topic("grown").await;
    let load = Load::start(cluster.producer(), "grown");
    load.wait_for_more(50);

    // A running controller leaves the quorum, and its broker stays.
    let (_, status, _) = quorum(cluster.broker(1), &["describe", "--replication"]);
    let row = status.lines().find(|line| line.starts_with("1 "));
    let directory = row.unwrap().split('\t').nth(1).unwrap();
    let id = format!("--controller-directory-id={}", directory.trim());
    let (is_done, _, problem) = quorum(cluster.broker(1), &["remove-controller", "-i", "1", &id]);
    assert!(is_done, "{problem}");
    cluster.create_topic("after").await;
    load.wait_for_more(50);
    cluster.broker_mut(1).stop();
    cluster.broker_mut(1).start_again();
    cluster
        .wait_for("grown", |partition| partition.isr.len() == 3)
        .await;
    cluster.broker_mut(1).kill();
    load.wait_for_more(50);
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(2), "grown", count);

    // The former voter also serves without the role of a controller.
    cluster.plan.launch_follower(1).wait_until_ready();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_folder_of_an_old_single_broker_grows_into_a_cluster() {
    let mut plan = Plan::new();
    let setup = plan.setup(1).controller_port(plan.voters[0].1);
    let first = setup.start_on(golden::restore);
    let status = crate::broker::admin_port::status(&first);
    plan.cluster_id = status["cluster_id"].as_str().unwrap().to_owned();
    let before = watermarks(&first, "every-codec", 1);
    assert!(before.0 < before.1, "{before:?}");
    let others = [2, 3].map(|node| {
        let mut new = plan.launch_as(node, LATER);
        add(&first, &new);
        new.wait_until_ready();
        new
    });
    let grow = "rebalance --topic every-codec --replication-factor 3 --execute";
    let (code, said, problem) = said_by(&first.bootstrap(), grow, "");
    assert_eq!(code, 0, "{said}{problem}");
    let brokers = std::iter::once(first).chain(others).collect();
    let mut cluster = Cluster { plan, brokers };
    cluster.broker_mut(1).stop();
    assert_eq!(watermarks(cluster.broker(2), "every-codec", 1), before);
}
