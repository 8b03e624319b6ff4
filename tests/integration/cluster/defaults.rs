//! With nothing configured, one disk is never the only copy, and an empty disk begins no cluster.

use std::{fs, process::Command};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::broker::{self, Broker, Setup};

use super::{Cluster, NODES, place};
use crate::cli::said;

const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2QA";

fn described(broker: &Broker, what: &str) -> String {
    let (code, output, error) = said(broker, &format!("configs --describe --all {what}"), "");
    assert_eq!(code, 0, "{error}");
    output
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_get_three_replicas_of_which_two_must_have_each_record() {
    let cluster = Cluster::start();
    let topics = vec![
        NewTopic::new("plain"),
        NewTopic::new("pair").replication_factor(2),
    ];
    for (_, created) in cluster.admin().create_topics(topics).await.unwrap() {
        created.unwrap();
    }
    cluster.wait_for_new_topic("plain", 3).await;
    cluster.wait_for_new_topic("pair", 2).await;
    for (what, expected) in [
        ("--topic plain", " min.insync.replicas=2 "),
        ("--topic pair", " min.insync.replicas=1 "),
        ("--broker 1", " default.replication.factor=3 "),
    ] {
        let output = described(cluster.broker(1), what);
        assert!(output.contains(expected), "{what}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn voters_that_are_formatted_with_the_first_list_again_elect_nobody() {
    let mut cluster = Cluster::start();
    cluster.create_topic("kept").await;
    for node in NODES {
        cluster.broker_mut(node).kill();
    }
    let mut empty = [1, 2].map(|node| cluster.plan.launch(node));
    empty[0].wait_for_line("waits for the voters [3]");
    cluster.broker_mut(3).launch_again();
    for voter in &mut empty {
        voter.wait_for_line("the metadata quorum exists already");
    }
    // One real volume is back. With node 3, it is a majority that has forgotten nothing.
    let [mut first, second] = empty;
    first.kill();
    assert!(!first.printed().contains("creating the metadata quorum"));
    cluster.brokers[place(2)] = second;
    cluster.broker_mut(1).launch_again();
    for node in NODES {
        cluster.broker_mut(node).wait_until_ready();
    }
    cluster.wait_for("kept", |it| it.isr.len() == 3).await;
}

#[test]
fn a_formatted_broker_does_not_start_without_its_volume_until_it_is_formatted_again() {
    let mut broker = Setup::default().start_on(|folder| {
        broker::format(folder, "", CLUSTER_ID, &["--standalone"]);
    });
    assert!(broker.stop().success());
    let folder = broker.log_dir();
    fs::remove_dir_all(&folder).unwrap();
    fs::create_dir(&folder).unwrap();
    let file = folder.with_file_name("server.properties");
    for variables in [vec![], vec![("CLUSTER_ID", CLUSTER_ID)]] {
        let refused = broker::run(Command::new(broker::binary()).arg(&file).envs(variables));
        let reason = String::from_utf8_lossy(&refused.stderr);
        assert!(reason.contains("would create a second cluster"), "{reason}");
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    }
    broker::format(&folder, "", CLUSTER_ID, &["--standalone"]);
    broker.start_again();
}
