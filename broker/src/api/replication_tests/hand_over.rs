//! A change of the leader loses no record with `acks=1`: a failover, an election, a reassignment.

use tokio::time::timeout;

use super::{
    SOON,
    cluster::{ALL, Cluster},
    in_sync, produce_soon,
};
use crate::replica::{
    RequiredAcks,
    test_support::{enqueue, records, until},
};

/// Lets `acks=1` be answered before the followers have the records.
const WRITE_CACHING: &str = "log.write.caching=true";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_1_counts_as_acks_all_unless_the_topic_has_write_caching() {
    let cluster = Cluster::start("").await;
    let caching = ("write.caching", "true");
    let topics: [(_, &[_], _); 3] = [
        ("default", &[], RequiredAcks::All),
        ("caching", &[caching], RequiredAcks::Leader),
        (
            "flushed",
            &[caching, ("flush.messages", "1")],
            RequiredAcks::All,
        ),
    ];
    for (topic, configs, expected) in topics {
        cluster.create(topic, &ALL, configs).await;
        let leader = cluster.replica(1, topic);
        produce_soon(&leader, "a").await;
        assert_eq!(leader.required_acks(RequiredAcks::Leader), expected);
        assert_eq!(leader.required_acks(RequiredAcks::None), RequiredAcks::None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_without_acknowledged_records_leaves_the_isr_before_an_election() {
    let cluster = Cluster::start(WRITE_CACHING).await;
    cluster
        .create("t", &ALL, &[("min.insync.replicas", "2")])
        .await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.network.isolate(2, true);
    let append = |value| enqueue(&leader, records(&[value]));

    let acknowledged = append("b").await.unwrap().unwrap();
    until(|| cluster.replica(3, "t").view().log_end_offset() == 2).await;
    assert!(leader.acknowledge_early(&acknowledged));

    timeout(SOON, cluster.replicas(1).prepare_to_stop())
        .await
        .unwrap();
    assert_eq!(in_sync(&cluster), [1, 3]);
    cluster.network.isolate(3, true);
    let later = append("c").await.unwrap().unwrap();
    assert!(!leader.acknowledge_early(&later));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_election_drops_no_follower_for_records_that_are_not_acknowledged() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.network.isolate(2, true);
    enqueue(&leader, records(&["b"])).await.unwrap().unwrap();
    cluster.replicas(1).prepare_for_election().await;
    assert_eq!(in_sync(&cluster), ALL);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_replica_has_the_old_records_on_its_disk_before_it_joins_the_isr() {
    let cluster = Cluster::start("log.recovery.flush.interval.ms=3600000").await;
    cluster
        .create("t", &[1], &[("write.caching", "true")])
        .await;
    for value in ["a", "b", "c"] {
        produce_soon(&cluster.replica(1, "t"), value).await;
    }
    cluster.change("t", |partition| {
        partition.replicas = vec![2, 1];
        partition.moving_from = vec![1];
        partition.moving_to = vec![2];
    });
    until(|| in_sync(&cluster).contains(&2)).await;
    assert_eq!(cluster.replica(2, "t").view().recovery_point(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_change_that_ends_a_move_cannot_elect_a_follower_without_acknowledged_records() {
    let config = format!("{WRITE_CACHING}\nreplica.lag.time.max.ms=3600000");
    let cluster = Cluster::start(&config).await;
    cluster.create("t", &[1, 2], &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.network.isolate(2, true);
    let acknowledged = enqueue(&leader, records(&["b"])).await.unwrap().unwrap();
    assert!(leader.acknowledge_early(&acknowledged));

    cluster.change("t", |partition| {
        partition.replicas = vec![2, 3, 1];
        partition.moving_from = vec![1, 2];
        partition.moving_to = vec![2, 3];
    });
    until(|| in_sync(&cluster).contains(&3)).await;
    assert_eq!(in_sync(&cluster), [1, 3]);
}
