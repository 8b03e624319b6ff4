//! Leaders that stay in the racks of `leader.racks`.

use std::collections::BTreeMap;

use odradek_client::admin::{
    configs::{ConfigChange, ConfigResource},
    elections::Election,
    topics::{NewPartitions, NewTopic},
};
use odradek_harness::wait;

use super::{Cluster, NODES};
use crate::broker::admin_port::metric;

const KEY: &str = "leader.racks";

async fn create(cluster: &Cluster, topic: NewTopic) {
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
}

async fn pin(cluster: &Cluster, change: ConfigChange) {
    let keys = BTreeMap::from([(KEY.to_owned(), change)]);
    let changes = BTreeMap::from([(ConfigResource::Topic("t".to_owned()), keys)]);
    for changed in cluster.admin().alter_configs(&changes).await.into_values() {
        changed.unwrap();
    }
}

fn wait_until_outside(cluster: &Cluster, partitions: u64) {
    let of = |node| metric(cluster.broker(node), "odradek_leaders_outside_racks") as u64;
    wait::until("the gauge counts the leaders outside their racks", || {
        (NODES.into_iter().map(of).sum::<u64>() == partitions).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partitions_with_one_replica_start_in_the_rack() {
    let cluster = Cluster::start();
    let topic = NewTopic::new("t").partitions(3).replication_factor(1);
    create(&cluster, topic.config(KEY, "rack-2")).await;
    let more = NewPartitions {
        topic: "t".to_owned(),
        total: 6,
        assignments: Vec::new(),
    };
    for (_, grown) in cluster.admin().create_partitions(vec![more]).await.unwrap() {
        grown.unwrap();
    }
    pin(&cluster, ConfigChange::Set("rack-1,rack-3".to_owned())).await;
    wait_until_outside(&cluster, 6);
    cluster.wait_for("t", |it| it.leader == Some(2)).await;
    pin(&cluster, ConfigChange::Delete).await;
    wait_until_outside(&cluster, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_follow_the_racks_without_automatic_rebalancing() {
    let settings = NODES.map(|node| {
        [
            (node, "auto.leader.rebalance.enable", "false"),
            (node, "leader.imbalance.check.interval.seconds", "1"),
        ]
    });
    let mut cluster = Cluster::start_with(settings.as_flattened());
    create(
        &cluster,
        NewTopic::new("t").partitions(6).replication_factor(3),
    )
    .await;
    pin(&cluster, ConfigChange::Set("rack-1".to_owned())).await;
    cluster
        .wait_for("t", |it| it.leader == Some(1) && it.isr.len() == 3)
        .await;

    pin(&cluster, ConfigChange::Delete).await;
    cluster
        .admin()
        .elect_all_leaders(Election::Preferred)
        .await
        .unwrap();
    cluster
        .wait_for("t", |it| it.leader == Some(it.replicas[0]))
        .await;

    pin(&cluster, ConfigChange::Set("rack-3,rack-2".to_owned())).await;
    cluster.wait_for("t", |it| it.leader == Some(3)).await;
    cluster.broker_mut(3).kill();
    cluster.wait_for("t", |it| it.leader == Some(2)).await;
}
