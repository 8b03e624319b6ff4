//! The survivor of a lost quorum becomes its only voter, as the manual says.

use std::process::Command;

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{
    broker::{self, Broker},
    wait,
};

use super::{
    Cluster, NODES, place,
    transactions::committed,
    voters::{LATER, add, quorum},
};
use crate::librdkafka::client::{send_all, values};

/// Runs `odradek-broker recover-quorum`. Returns its success, and all that it prints.
fn recover(survivor: &Broker, cluster: &Cluster, flags: &[&str]) -> (bool, String) {
    let file = survivor.log_dir().with_file_name("recovery.properties");
    let properties = format!(
        "node.id=1\nprocess.roles=broker,controller\nlog.dirs={}\n\
         listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n\
         controller.quorum.bootstrap.servers={}\n",
        survivor.log_dir().display(),
        cluster.plan.controllers("127.0.0.1")
    );
    std::fs::write(&file, properties).unwrap();
    let mut command = Command::new(broker::binary());
    command.args(["recover-quorum", "--config"]).arg(file);
    let output = command.args(flags).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(printed).unwrap())
}

async fn write(cluster: &Cluster, prefix: &str) {
    send_all(&cluster.producer(), "t", Some(0), &values(prefix, 10)).await;
}

fn written(prefixes: [&str; 2]) -> Vec<String> {
    let records = prefixes.into_iter().flat_map(|it| values(it, 10));
    records.map(|(_, value)| value).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_disk_of_three_brings_back_the_cluster_with_its_records() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t").await;
    write(&cluster, "before").await;
    let epoch = cluster.topic("t").await.partitions[&0].leader_epoch;
    let (is_done, said) = recover(cluster.broker(1), &cluster, &[]);
    assert!(
        !is_done && said.contains("the quorum has a leader"),
        "{said}"
    );

    for node in [2, 3] {
        cluster.broker_mut(node).kill();
    }
    let (is_done, said) = recover(cluster.broker(1), &cluster, &[]);
    assert!(is_done && said.contains("Nothing has changed"), "{said}");
    assert!(said.contains("lose their votes: 2, 3."), "{said}");
    let (is_done, said) = recover(cluster.broker(1), &cluster, &["--execute"]);
    assert!(!is_done && said.contains("stop this node first"), "{said}");
    cluster.broker_mut(1).kill();
    let (is_done, said) = recover(cluster.broker(1), &cluster, &["--execute"]);
    assert!(is_done && said.contains("is now the only voter"), "{said}");
    assert!(cluster.broker(1).log_dir().join("__quorum.old1").is_dir());

    cluster.broker_mut(1).launch_again();
    for node in [2, 3] {
        cluster.brokers[place(node)] = cluster.plan.launch_as(node, LATER);
    }
    cluster.broker_mut(1).wait_until_ready();
    for node in [2, 3] {
        add(cluster.broker(1), cluster.broker(node));
        cluster.broker_mut(node).wait_until_ready();
    }
    let topic = cluster.wait_for("t", |it| it.isr.len() == 3).await;
    assert!(epoch < topic.partitions[&0].leader_epoch);
    cluster.broker_mut(1).kill();
    write(&cluster, "after").await;
    let expected = written(["before", "after"]);
    assert_eq!(committed(&cluster, "t"), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_for_the_next_start_is_dropped_if_the_quorum_is_back_by_then() {
    let mut cluster = Cluster::start();
    let request = cluster.broker(1).log_dir().join("recover-quorum");
    for is_back in [true, false] {
        for node in [2, 3] {
            cluster.broker_mut(node).kill();
        }
        let (is_done, said) = recover(cluster.broker(1), &cluster, &["--at-next-start"]);
        assert!(is_done && request.exists(), "{said}");
        if is_back {
            for node in [2, 3] {
                cluster.broker_mut(node).start_again();
            }
        }
        cluster.broker_mut(1).kill();
        cluster.broker_mut(1).start_again();
        let old_log = cluster.broker(1).log_dir().join("__quorum.old1");
        assert_eq!((request.exists(), old_log.exists()), (false, !is_back));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_controllers_that_return_join_the_survivor_and_keep_their_records() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t").await;
    write(&cluster, "seen").await;
    cluster.broker_mut(1).kill();
    cluster.wait_for("t", |it| it.isr.len() == 2).await;
    write(&cluster, "missed").await;
    let unknown = NewTopic {
        assignments: vec![vec![2, 3]],
        ..NewTopic::new("unknown")
    };
    let created = cluster.admin().create_topics(vec![unknown]).await;
    created.unwrap().remove(0).1.unwrap();
    send_all(&cluster.producer(), "unknown", Some(0), &values("v", 1)).await;
    for node in [2, 3] {
        cluster.broker_mut(node).kill();
    }
    let (is_done, said) = recover(cluster.broker(1), &cluster, &["--execute"]);
    assert!(is_done, "{said}");

    cluster.broker_mut(1).start_again();
    for node in [2, 3] {
        cluster.broker_mut(node).launch_again();
    }
    for node in [2, 3] {
        cluster
            .broker(node)
            .wait_for_line("joins it without a vote");
        cluster.broker_mut(node).wait_until_ready();
    }
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
    let expected = written(["seen", "missed"]);
    assert_eq!(committed(&cluster, "t"), expected);
    for node in NODES {
        wait::until("the survivor leads the quorum", || {
            let (_, said, _) = quorum(cluster.broker(node), &["describe", "--status"]);
            let leader = said.lines().find(|it| it.starts_with("LeaderId:"))?;
            leader.ends_with(" 1").then_some(())
        });
    }
    let mut folders = std::fs::read_dir(cluster.broker(2).log_dir()).unwrap();
    assert!(folders.any(|it| {
        let name = it.unwrap().file_name().into_string().unwrap();
        name.starts_with("unknown-0.") && name.ends_with("-stray")
    }));
}
