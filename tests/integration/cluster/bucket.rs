//! Three brokers with a folder as their bucket.

use std::fs;

use odradek_client::admin::topics::NewTopic;
use odradek_harness::wait;
use odradek_protocol::messages::list_offsets::LATEST_TIERED_TIMESTAMP;

use super::{Cluster, NODES, place};
use crate::{
    broker::admin_port::metric,
    bucket::{
        Bucket, QUICK, TIERED, cluster_id, offset_of, tier_when, wait_for_backup, wait_until_tiered,
    },
    librdkafka::client::{read_to_end, send_all, values},
};
use crate::{bucket::files_in, cli::said};

pub(super) fn start(bucket: &Bucket, more: &[(&'static str, &'static str)]) -> Cluster {
    let keys = [QUICK, &[("tier.url", &*bucket.url().leak())], more].concat();
    let of_node = |node| keys.iter().map(move |&(key, value)| (node, key, value));
    Cluster::start_with(&NODES.into_iter().flat_map(of_node).collect::<Vec<_>>())
}

/// Creates the tiered topic `t` on these brokers.
pub(super) async fn create(cluster: &Cluster, replicas: &[i32]) {
    let topic = NewTopic {
        assignments: vec![replicas.to_vec()],
        ..NewTopic::new("t")
    };
    let topic = TIERED
        .iter()
        .fold(topic, |topic, &(key, value)| topic.config(key, value));
    cluster
        .admin()
        .create_topics(vec![topic])
        .await
        .unwrap()
        .remove(0)
        .1
        .unwrap();
    cluster
        .wait_for("t", |it| it.isr.len() == replicas.len())
        .await;
}

pub(super) fn texts(prefix: &str, count: usize) -> Vec<String> {
    values(prefix, count)
        .into_iter()
        .map(|(_, it)| it)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_replica_copies_no_history_and_then_serves_all_of_it() {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket, &[]);
    create(&cluster, &[1, 3, 2]).await;
    let producer = cluster.producer();
    send_all(&producer, "t", Some(0), &values("old", 100)).await;
    wait_until_tiered(cluster.broker(1), "t", 100);
    assert!(cluster.broker_mut(3).stop().success());
    fs::remove_dir_all(cluster.broker(3).log_dir().join("t-0")).unwrap();
    cluster.broker_mut(3).allow_error("t-0");
    cluster.broker_mut(3).start_again();
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
    assert_eq!(
        metric(cluster.broker(3), "odradek_tier_downloaded_bytes_total") as i64,
        0
    );

    assert!(cluster.broker_mut(1).stop().success());
    cluster.wait_for("t", |it| it.leader == Some(3)).await;
    // The new leader knows the sequence of the producer only from the state of the remote segments.
    send_all(&producer, "t", Some(0), &values("new", 5)).await;
    wait_until_tiered(cluster.broker(3), "t", 105);
    let read = read_to_end(cluster.broker(3), "t", 0, &[]);
    assert_eq!(read, [texts("old", 100), texts("new", 5)].concat());
    let first_segment = cluster.brokers[place(2)]
        .log_dir()
        .join(format!("t-0/{:020}.log", 0));
    wait::until("the follower drops its copy", || {
        (!first_segment.exists()).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn three_brokers_come_back_as_one_and_one_as_three() {
    let bucket = Bucket::new();
    let cluster = start(&bucket, &[]);
    create(&cluster, &NODES).await;
    cluster.create_topic("plain").await;
    for topic in ["t", "plain"] {
        send_all(&cluster.producer(), topic, Some(0), &values(topic, 50)).await;
    }
    wait_until_tiered(cluster.broker(1), "t", 50);
    cluster.brokers.iter().for_each(wait_for_backup);
    let id = cluster_id(cluster.broker(1));
    drop(cluster);

    let single = bucket.restoring(&id).start();
    let has_note = |it: &serde_json::Value| {
        it["restore"]["notes"]
            .to_string()
            .contains("fewer replicas")
    };
    tier_when(&single, "the note", has_note);
    wait_for_backup(&single);
    let id = cluster_id(&single);
    drop(single);

    let cluster = start(&bucket, &[("tier.restore.cluster.id", id.leak())]);
    for topic in ["t", "plain"] {
        assert_eq!(
            read_to_end(cluster.broker(2), topic, 0, &[]),
            texts(topic, 50)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_followers_of_a_restored_partition_get_its_records_from_the_leader() {
    let bucket = Bucket::new();
    let cluster = start(&bucket, &[]);
    create(&cluster, &NODES).await;
    cluster.create_topic("plain").await;
    for topic in ["t", "plain"] {
        send_all(&cluster.producer(), topic, Some(0), &values(topic, 50)).await;
    }
    wait_until_tiered(cluster.broker(1), "t", 50);
    cluster.brokers.iter().for_each(wait_for_backup);
    let id = cluster_id(cluster.broker(1));
    drop(cluster);

    let mut cluster = start(&bucket, &[("tier.restore.cluster.id", id.leak())]);
    for topic in ["t", "plain"] {
        send_all(&cluster.producer(), topic, Some(0), &values("new", 1)).await;
        cluster.wait_for(topic, |it| it.isr.len() == 3).await;
        let leader = cluster.leader(topic).await;
        cluster.broker_mut(leader).kill();
        let read = read_to_end(cluster.broker(leader % 3 + 1), topic, 0, &[]);
        assert_eq!(read, [texts(topic, 50), texts("new", 1)].concat());
        cluster.broker_mut(leader).start_again();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_object_keeps_no_replicated_partition_offline_after_a_restore() {
    let bucket = Bucket::new();
    let cluster = start(&bucket, &[]);
    cluster.create_topic("plain").await;
    let mut tails = Vec::new();
    for prefix in ["first", "lost", "last"] {
        send_all(&cluster.producer(), "plain", Some(0), &values(prefix, 1)).await;
        cluster.brokers.iter().for_each(wait_for_backup);
        tails.push(bucket.objects(".tail"));
    }
    let id = cluster_id(cluster.broker(1));
    drop(cluster);
    for second in tails[1].iter().filter(|it| !tails[0].contains(it)) {
        fs::remove_file(second).unwrap();
    }

    let mut cluster = start(&bucket, &[("tier.restore.cluster.id", id.leak())]);
    for node in NODES {
        cluster.broker_mut(node).allow_error("lost");
    }
    send_all(&cluster.producer(), "plain", Some(0), &values("new", 1)).await;
    cluster.wait_for("plain", |it| it.isr.len() == 3).await;
    assert_eq!(
        read_to_end(cluster.broker(1), "plain", 0, &[]),
        ["first", "last", "new"].map(|it| texts(it, 1)).concat()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_keeps_and_uploads_the_records_that_its_leader_and_the_bucket_lack() {
    repair_from_a_follower(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_was_away_uploads_the_last_copy_before_it_drops_its_log() {
    repair_from_a_follower(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_sets_its_log_aside_until_the_store_shows_the_objects() {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket, &[("log.local.retention.ms", "3600000")]);
    let topic = NewTopic {
        assignments: vec![vec![1, 2]],
        ..NewTopic::new("t").config("remote.storage.enable", "true")
    };
    let created = cluster.admin().create_topics(vec![topic]).await;
    created.unwrap().remove(0).1.unwrap();
    send_all(&cluster.producer(), "t", Some(0), &values("t", 20)).await;
    cluster.broker_mut(2).kill();
    let configure = |cluster: &Cluster, keys: &str| {
        let arguments = format!("configs --alter --topic t --add-config {keys}");
        assert_eq!(said(cluster.broker(1), &arguments, "").0, 0);
    };
    configure(&cluster, "min.insync.replicas=1,local.retention.ms=1");
    send_all(&cluster.producer(), "t", Some(0), &values("new", 5)).await;
    wait_until_tiered(cluster.broker(1), "t", 25);
    configure(&cluster, "min.insync.replicas=2");
    bucket.fail();
    cluster.broker_mut(2).start_again();
    cluster.wait_for("t", |it| it.isr.len() == 2).await;
    let set_aside = || {
        let mut files = files_in(&cluster.broker(2).log_dir()).into_iter();
        files.any(|it| {
            it.to_string_lossy()
                .ends_with("-stray/00000000000000000000.log")
        })
    };
    send_all(&cluster.producer(), "t", Some(0), &values("last", 1)).await;
    assert!(set_aside());
    bucket.repair();
    wait::until("the old log is deleted", || (!set_aside()).then_some(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_show_the_configs_of_the_active_controller_and_name_their_own() {
    let bucket = Bucket::new();
    let url = &*bucket.url().leak();
    let files = [(1, "1000000"), (2, "2000000"), (3, "3000000")];
    let keys = files.map(|(node, ms)| {
        [
            (node, "tier.url", url),
            (node, "tier.backup.interval.ms", "100"),
            (node, "tier.backup.retention.ms", ms),
        ]
    });
    let cluster = Cluster::start_with(keys.as_flattened());
    wait::until("all show one time, and two show a problem", || {
        let tiers =
            NODES.map(|it| tier_when(cluster.broker(it), "a bucket", serde_json::Value::is_object));
        let delay = &tiers[0]["deletion"]["delay_ms"];
        let warning = tiers
            .iter()
            .filter(|it| it["problem"]["reason"] == "ConfigMismatch");
        (tiers.iter().all(|it| it["deletion"]["delay_ms"] == *delay) && warning.count() == 2)
            .then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_last_replica_without_its_epochs_leads_and_accepts_no_log_that_it_cannot_compare() {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket, &[("tier.backup.fold.ms", "100")]);
    create(&cluster, &[1, 2]).await;
    send_all(&cluster.producer(), "t", Some(0), &values("old", 20)).await;
    wait_until_tiered(cluster.broker(1), "t", 20);
    let keys = "min.insync.replicas=1,local.retention.ms=3600000";
    let arguments = format!("configs --alter --topic t --add-config {keys}");
    assert_eq!(said(cluster.broker(1), &arguments, "").0, 0);
    assert!(cluster.broker_mut(2).stop().success());
    send_all(&cluster.producer(), "t", Some(0), &values("new", 5)).await;
    wait::until("the bucket has all records", || {
        (offset_of(cluster.broker(1), "t", LATEST_TIERED_TIMESTAMP).offset == 24).then_some(())
    });
    assert!(cluster.broker_mut(1).stop().success());
    let epochs = cluster
        .broker(1)
        .log_dir()
        .join("t-0/leader-epoch-checkpoint");
    fs::write(epochs, "corrupt").unwrap();

    for node in [1, 2] {
        cluster.broker_mut(node).start_again();
    }
    cluster.wait_for("t", |it| it.isr.len() == 2).await;
    let after_history = format!("t-0/{:020}.log", 25);
    assert!(cluster.broker(2).log_dir().join(after_history).exists());
    let read = read_to_end(cluster.broker(1), "t", 0, &[]);
    assert_eq!(read, [texts("old", 20), texts("new", 5)].concat());
}

async fn repair_from_a_follower(is_away: bool) {
    let bucket = Bucket::new();
    let url = &*bucket.url().leak();
    let keys = [QUICK, &[("tier.url", url), ("tier.backup.fold.ms", "100")]].concat();
    let of_node = |node| keys.iter().map(move |&(key, value)| (node, key, value));
    let keys = NODES
        .into_iter()
        .flat_map(of_node)
        .chain([1, 2].map(|node| (node, "log.local.retention.ms", "1")));
    let mut cluster = Cluster::start_with(&keys.collect::<Vec<_>>());
    let topic = NewTopic {
        assignments: vec![NODES.to_vec()],
        ..NewTopic::new("t").config("remote.storage.enable", "true")
    };
    let created = cluster.admin().create_topics(vec![topic]).await;
    created.unwrap().remove(0).1.unwrap();
    send_all(&cluster.producer(), "t", Some(0), &values("t", 20)).await;
    wait_until_tiered(cluster.broker(1), "t", 20);

    let lost = bucket.objects(".segment");
    let mut all = texts("t", 20);
    if is_away {
        cluster.broker_mut(3).kill();
        send_all(&cluster.producer(), "t", Some(0), &values("new", 5)).await;
        all.extend(texts("new", 5));
        wait_until_tiered(cluster.broker(1), "t", 25);
        let first = cluster
            .broker(2)
            .log_dir()
            .join(format!("t-0/{:020}.log", 0));
        wait::until("broker 2 has evicted", || (!first.exists()).then_some(()));
    }
    for object in lost {
        fs::remove_file(object).unwrap();
    }
    if is_away {
        cluster.broker_mut(3).start_again();
    }
    let leader = cluster.broker(1);
    leader.wait_for_line("replaced objects that the bucket had lost");
    tier_when(leader, "the problem ends", |it| it["problem"].is_null());
    assert_eq!(read_to_end(leader, "t", 0, &[]), all);
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
}
