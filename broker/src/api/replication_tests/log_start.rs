//! An unclean election lowers the log start of a follower.

use std::{path::Path, sync::Arc};

use odradek_storage::disk::read_file;

use super::{cluster::Cluster, produce_soon};
use crate::replica::{DeleteBelow, test_support::until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lower_log_start_is_stored_before_the_follower_copies_again() {
    let config = "replica.lag.time.max.ms=1000\n\
                  log.flush.start.offset.checkpoint.interval.ms=3600000";
    let cluster = Cluster::start(config).await;
    cluster
        .create("t", &[1, 2], &[("min.insync.replicas", "1")])
        .await;
    let stored = || {
        let path = Path::new("/data/log-start-offset-checkpoint");
        String::from_utf8(read_file(cluster.disk(1), path).unwrap()).unwrap()
    };
    let old = cluster.replica(1, "t");
    cluster.network.isolate(2, true);
    for value in ["a", "b", "c"] {
        produce_soon(&old, value).await;
    }
    let below = [(Arc::clone(&old), DeleteBelow::Offset(3))];
    assert!(cluster.replicas(1).delete_records(&below)[0].is_ok());
    assert!(stored().contains("t 0 3\n"));

    cluster.change("t", |partition| {
        partition.isr = vec![2];
        partition.leader = 2;
        partition.leader_epoch += 1;
    });
    until(|| !old.is_leader()).await;
    cluster.network.isolate(2, false);
    until(|| old.log_start() == 0).await;
    assert!(!stored().contains("t 0 "), "{}", stored());
}

/// The follower has no records left, so no leader epoch shows that its offsets belong to a diverged
/// log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_follower_copies_what_an_unclean_leader_wrote_below_its_log_start() {
    let cluster = Cluster::start("replica.lag.time.max.ms=1000").await;
    cluster
        .create("t", &[1, 2], &[("min.insync.replicas", "1")])
        .await;
    let old = cluster.replica(1, "t");
    let new = cluster.replica(2, "t");
    cluster.network.isolate(2, true);
    for value in ["a", "b", "c"] {
        produce_soon(&old, value).await;
    }
    let below = [(Arc::clone(&old), DeleteBelow::Offset(3))];
    assert!(cluster.replicas(1).delete_records(&below)[0].is_ok());

    cluster.network.isolate(1, true);
    cluster.change("t", |partition| {
        partition.isr = vec![2];
        partition.leader = 2;
        partition.leader_epoch += 1;
    });
    cluster.network.isolate(2, false);
    until(|| new.is_leader()).await;
    for value in ["d", "e", "f", "g"] {
        produce_soon(&new, value).await;
    }
    cluster.network.isolate(1, false);
    until(|| cluster.partition("t").isr.len() == 2).await;
    assert_eq!(old.log_start(), 0);
    cluster.agree("t", &[1, 2]).await;
}
