//! Voters whose log directory comes back from a snapshot, and voters with a new address.

use std::{fs, path::Path, process::Command};

use odradek_harness::{broker::Broker, port, wait};

use super::{Cluster, NODES, address, place, voters::quorum};

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

fn status(asked: &Broker) -> String {
    wait::until("the quorum is described", || {
        let (is_done, said, _) = quorum(asked, &["describe", "--status"]);
        is_done.then_some(said)
    })
}

/// Starts the folders of `nodes` on new ports. Only these nodes learn the new addresses.
fn move_voters(cluster: &mut Cluster, nodes: &[i32]) {
    let old = cluster.plan.voters.clone();
    for &node in nodes {
        cluster.broker_mut(node).kill();
        cluster.plan.voters[place(node)].1 = port::unused();
    }
    for &node in nodes {
        let folder = cluster.broker(node).log_dir();
        let port = cluster.plan.voters[place(node)].1;
        let setup = cluster.plan.setup(node).controller_port(port);
        cluster.brokers[place(node)] = setup.launch_on(|to| copy(&folder, to));
    }
    for &node in nodes {
        cluster.broker_mut(node).wait_until_ready();
        let [stored, configured] =
            [&old, &cluster.plan.voters].map(|it| address(it[place(node)].1));
        let broker = cluster.broker(node);
        broker.wait_for_line(&stored);
        wait::until("the new address is stored", || {
            status(broker).contains(&configured).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_from_a_snapshot_rejoins() {
    let mut cluster = Cluster::start();
    let described = status(cluster.broker(1));
    let leader = described
        .lines()
        .find_map(|it| it.strip_prefix("LeaderId:"));
    let leader: i32 = leader.unwrap().trim().parse().unwrap();
    let node = leader % 3 + 1;
    let folder = cluster.broker(node).log_dir();
    let snapshot = folder.with_file_name("snapshot");
    cluster.broker_mut(node).stop();
    copy(&folder, &snapshot);
    cluster.broker_mut(node).start_again();
    cluster.create_topic("later").await;

    cluster.broker_mut(node).stop();
    fs::remove_dir_all(&folder).unwrap();
    fs::rename(&snapshot, &folder).unwrap();
    cluster.broker_mut(node).start_again();
    cluster.wait_for("later", |it| it.isr.len() == 3).await;
    cluster.topic_on(node, "later").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_voter_moves_and_then_all_move_at_once() {
    let mut cluster = Cluster::start();
    move_voters(&mut cluster, &[3]);
    move_voters(&mut cluster, &NODES);
    cluster.create_topic("moved").await;
}
