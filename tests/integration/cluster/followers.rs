//! Brokers that are not controllers: they do not vote, and otherwise work like any other broker.

use odradek_client::{Address, Admin, ClientConfig, admin::topics::NewTopic};
use odradek_harness::{broker::Broker, http, wait};

use super::{
    Cluster, NODES, Plan,
    records::{Load, check_all_are_there},
    voters::quorum,
};
use crate::broker::admin_port::metric;

pub(super) const FOLLOWER: i32 = 4;

/// Three controllers, and a broker that was there before them.
pub(super) fn start() -> (Cluster, Broker) {
    let plan = Plan::new();
    let mut follower = plan.launch_follower(FOLLOWER);
    wait::until("the broker waits for a controller", || {
        let answer = http::get(follower.admin_port(), "/readyz").ok()?;
        (answer.0 == 503).then_some(())
    });
    let mut brokers: Vec<_> = NODES.iter().map(|node| plan.launch(*node)).collect();
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    follower.wait_until_ready();
    let cluster = Cluster { plan, brokers };
    wait_for_fourth_broker(&cluster);
    (cluster, follower)
}

/// Waits until each voter knows four unfenced brokers. A broker may be ready before that.
pub(super) fn wait_for_fourth_broker(cluster: &Cluster) {
    let name = "kafka_controller_kafkacontroller_activebrokercount";
    for voter in &cluster.brokers {
        wait::until("the voter knows all brokers", || {
            (metric(voter, name) as usize == NODES.len() + 1).then_some(())
        });
    }
}

pub(super) fn admin_of(broker: &Broker) -> Admin {
    let servers = Address::parse_list(&broker.bootstrap()).unwrap();
    Admin::new(ClientConfig::new(servers))
}

/// Creates a topic of one partition with these replicas, through a broker that is not a controller.
pub(super) async fn create_on(follower: &Broker, name: &str, replicas: &[i32]) {
    let topic = NewTopic {
        assignments: vec![replicas.to_vec()],
        ..NewTopic::new(name)
    };
    let admin = admin_of(follower);
    for (_, created) in admin.create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
}

/// The controllers from which the broker has read the metadata, in their order.
fn sources(follower: &Broker) -> Vec<i32> {
    let printed = follower.printed();
    let lines = printed.lines();
    let ids = lines.filter_map(|line| line.split_once("reading the metadata from controller "));
    ids.map(|(_, id)| id.trim().parse().unwrap()).collect()
}

/// The broker's lag, as `kafka-metadata-quorum describe --replication` shows it.
pub(super) fn lag(asked: &Broker, node: i32) -> Option<i64> {
    let (_, table, _) = quorum(asked, &["describe", "--replication"]);
    let columns = |row: &str| row.split('\t').map(|it| it.trim().to_owned()).collect();
    let mut rows = table.lines().map(columns);
    let row: Vec<String> = rows.find(|row: &Vec<String>| row[0] == node.to_string())?;
    assert_eq!(row[6], "Observer");
    row[3].parse().ok()
}

async fn check_is_observer(cluster: &Cluster, follower: &Broker) {
    for asked in [cluster.broker(1), follower] {
        wait::until("the broker has all metadata", || {
            (lag(asked, FOLLOWER) == Some(0)).then_some(())
        });
    }
    let described = admin_of(follower).describe_quorum().await.unwrap();
    let ids = |replicas: &[odradek_client::admin::quorum::QuorumReplica]| {
        let mut ids: Vec<_> = replicas.iter().map(|it| it.node_id).collect();
        ids.sort_unstable();
        ids
    };
    assert_eq!(ids(&described.voters), NODES);
    assert_eq!(ids(&described.observers), [FOLLOWER]);
    let brokers = cluster.admin().describe_cluster().await.unwrap().brokers;
    assert_eq!(brokers.len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_without_a_vote_is_an_observer_and_leads_on_when_its_controller_is_killed() {
    let (mut cluster, mut follower) = start();
    check_is_observer(&cluster, &follower).await;
    create_on(&follower, "led", &[FOLLOWER, 1, 2, 3]).await;
    cluster
        .wait_for("led", |partition| partition.isr.len() == 4)
        .await;
    assert_eq!(cluster.leader("led").await, FOLLOWER);
    let load = Load::start(cluster.producer(), "led");
    load.wait_for_more(50);

    let source = *sources(&follower).last().unwrap();
    cluster.broker_mut(source).kill();
    wait::until("the broker reads from another controller", || {
        (sources(&follower).last() != Some(&source)).then_some(())
    });
    load.wait_for_more(50);
    // The broker still gets new metadata, and still leads its partition.
    let others: Vec<_> = NODES.into_iter().filter(|node| *node != source).collect();
    create_on(&follower, "new", &[FOLLOWER, others[0]]).await;
    let asked = admin_of(&follower);
    let led = asked.describe_topics(&["led".to_owned()]).await.unwrap();
    assert_eq!(
        led[0].1.as_ref().unwrap().partitions[&0].leader,
        Some(FOLLOWER)
    );

    // Another broker leads while this one is stopped; then this one catches up.
    assert!(follower.stop().success());
    load.wait_for_more(50);
    follower.start_again();
    cluster.broker_mut(source).start_again();
    cluster
        .wait_for("led", |partition| partition.isr.len() == 4)
        .await;
    let (count, _) = load.end().await;
    check_all_are_there(&follower, "led", count);
}
