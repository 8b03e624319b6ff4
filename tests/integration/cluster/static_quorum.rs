//! A static quorum: `controller.quorum.voters` lists the voters, and each log directory is
//! formatted with only the cluster id.

use odradek_harness::broker::Broker;

use super::{Cluster, NODES, Plan, place};

/// Starts a voter on a new folder, without waiting for it.
fn launch(plan: &Plan, node: i32) -> Broker {
    plan.launch_static(node, plan.setup(node))
}

fn start() -> Cluster {
    let plan = Plan::new();
    let mut brokers: Vec<_> = NODES.iter().map(|node| launch(&plan, *node)).collect();
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    Cluster { plan, brokers }
}

/// Kills a voter, and starts it on an empty folder.
fn lose_volume(cluster: &mut Cluster, node: i32) {
    cluster.broker_mut(node).kill();
    cluster.brokers[place(node)] = launch(&cluster.plan, node);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_voter_gets_its_vote_back_on_an_empty_folder() {
    let mut cluster = start();
    cluster.create_topic("kept").await;
    lose_volume(&mut cluster, 1);
    cluster.broker_mut(1).wait_until_ready();
    assert!(
        !cluster
            .broker(1)
            .printed()
            .contains("creating the metadata quorum")
    );
    cluster.wait_for("kept", |it| it.isr.len() == 3).await;
    // The new voter counts: it and one other voter are a majority.
    cluster.broker_mut(2).kill();
    cluster.wait_for("kept", |it| it.isr.len() == 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_empty_voters_begin_no_second_quorum_beside_the_third() {
    let mut cluster = start();
    for node in NODES {
        cluster.broker_mut(node).kill();
    }
    for node in [1, 2] {
        cluster.brokers[place(node)] = launch(&cluster.plan, node);
    }
    cluster.broker(1).wait_for_line("waits for the voters [3]");
    cluster.broker_mut(3).launch_again();
    cluster
        .broker(1)
        .wait_for_line("the metadata quorum exists already");
    let printed = cluster.broker(1).printed();
    assert!(
        !printed.contains("creating the metadata quorum"),
        "{printed}"
    );
}
