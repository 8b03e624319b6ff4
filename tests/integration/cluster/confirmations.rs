//! Each kind of acknowledgement survives a kill and a power loss of all brokers, and a doubt about
//! one log destroys nothing in another.

use std::fs;

use odradek_client::TopicPartition;
use odradek_harness::{
    broker::{Broker, Setup},
    http,
    power::Power,
    wait,
};
use rdkafka::producer::Producer as _;
use serde_json::Value;

use super::{
    NODES,
    power_loss::{CACHED, Site},
    transactions::{committed, transactional},
};
use crate::{
    cli,
    librdkafka::client::{create_topic, producer, send_all, topic_id, values, watermarks},
    queues::{
        GROUP, STATE_TOPIC, allow_dead_letters, configure_group, coordinator, initialize,
        member::{ACCEPT, Member, REJECT},
    },
    raw::wire::Wire,
};

/// Runs a tool, and returns its output.
fn run(broker: &Broker, command: &str, input: &str) -> String {
    let (code, said, problem) = cli::said(broker, command, input);
    assert_eq!(code, 0, "{command}: {problem}");
    said
}

/// Kills all brokers, and starts the last two, so that the old leader of `t` is away.
async fn fail_over_to_followers(site: &mut Site, loses_power: bool) {
    if loses_power {
        site.switch_off(&NODES, None);
    } else {
        site.cluster.brokers.iter_mut().for_each(Broker::kill);
    }
    site.switch_on(&[2, 3]).await;
}

async fn log_start(site: &Site) -> i64 {
    let leader = site.cluster.leader("t").await;
    watermarks(site.cluster.broker(leader), "t", 0).0
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_stay_deleted_on_a_replica_that_was_away() {
    for loses_power in [false, true] {
        let mut site = Site::start(&[]).await;
        site.write("old", 100).await;
        site.cluster.broker_mut(2).kill();
        site.cluster.wait_for("t", |it| it.isr.len() == 2).await;
        let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":60}]}"#;
        let command = "delete-records --offset-json-file /dev/stdin";
        let said = run(site.cluster.broker(1), command, cut);
        assert!(said.contains("low_watermark: 60"), "{said}");
        site.cluster.broker_mut(2).launch_again();
        site.cluster.wait_for("t", |it| it.isr.len() == 3).await;
        fail_over_to_followers(&mut site, loses_power).await;
        assert_eq!(log_start(&site).await, 60, "{loses_power}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_records_stay_expired() {
    let mut site = Site::start(&[]).await;
    site.write("old", 10).await;
    for broker in &mut site.cluster.brokers {
        broker.set("log.retention.check.interval.ms", "100");
    }
    site.restart().await;
    let alter = "configs --alter --topic t --add-config retention.ms=";
    run(site.cluster.broker(1), &format!("{alter}1"), "");
    let leader = site.cluster.leader("t").await;
    wait::until("the records expire", || {
        (watermarks(site.cluster.broker(leader), "t", 0).0 == 10).then_some(())
    });
    run(site.cluster.broker(1), &format!("{alter}-1"), "");
    fail_over_to_followers(&mut site, true).await;
    assert_eq!(log_start(&site).await, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_changes_and_group_offsets_survive_a_power_loss() {
    let mut site = Site::start(&[]).await;
    site.write("v", 10).await;
    site.cluster.admin().group_offsets("g").await.unwrap();
    site.cluster.create_topic("other").await;
    site.cluster.create_topic("gone").await;
    site.commit("t", 7);
    site.commit("other", 3);
    for command in [
        "consumer-groups --delete-offsets --group g --topic other",
        "topics --delete --topic gone",
        "configs --alter --topic other --add-config retention.bytes=123456",
        "configs --alter --user ann --add-config SCRAM-SHA-256=[password=secret]",
        "configs --alter --user ann --add-config producer_byte_rate=654321",
    ] {
        run(site.cluster.broker(1), command, "");
    }
    site.cut(&NODES, None).await;
    let offsets = site.cluster.admin().group_offsets("g").await.unwrap();
    let offsets: Vec<_> = offsets
        .into_iter()
        .map(|(at, it)| (at, it.offset))
        .collect();
    assert_eq!(offsets, [(TopicPartition::new("t", 0), 7)]);
    let topics = run(site.cluster.broker(1), "topics --describe", "");
    assert!(topics.contains("retention.bytes=123456") && !topics.contains("gone"));
    let user = run(site.cluster.broker(1), "configs --describe --user ann", "");
    assert!(
        user.contains("SCRAM-SHA-256") && user.contains("654321"),
        "{user}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_group_of_a_synced_topic_neither_skips_nor_repeats_records() {
    let mut site = Site::start(&[]).await;
    let id = topic_id(&mut Wire::connect(site.cluster.broker(1)), "t");
    let keeper = coordinator(site.cluster.broker(1), id);
    site.cluster
        .wait_for(STATE_TOPIC, |it| it.isr.len() == 3)
        .await;
    initialize(site.cluster.broker(keeper), GROUP, id, 0);
    site.write("job", 10).await;
    let leader = site.cluster.leader("t").await;
    let mut ann = Member::new(site.cluster.broker(leader), id, "ann");
    assert_eq!(ann.take(), [(0..10, 1)]);
    ann.tell(0..4, ACCEPT);
    site.cut(&NODES, None).await;
    site.cluster
        .wait_for(STATE_TOPIC, |it| it.isr.len() == 3)
        .await;
    let leader = site.cluster.leader("t").await;
    let taken = Member::new(site.cluster.broker(leader), id, "bob").take();
    assert_eq!(taken[0].0, 4..10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_survives_a_power_loss_without_a_config_of_its_own() {
    let mut site = Site::start(&[]).await;
    site.cluster.create_topic("dlq.jobs").await;
    allow_dead_letters(site.cluster.broker(1), "dlq.jobs");
    let of_group = [
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    configure_group(site.cluster.broker(1), &of_group);
    let id = topic_id(&mut Wire::connect(site.cluster.broker(1)), "t");
    let keeper = coordinator(site.cluster.broker(1), id);
    initialize(site.cluster.broker(keeper), GROUP, id, 0);
    site.write("job", 1).await;
    let leader = site.cluster.leader("t").await;
    let mut ann = Member::new(site.cluster.broker(leader), id, "ann");
    assert_eq!(ann.take(), [(0..1, 1)]);
    ann.tell(0..1, REJECT);
    wait::until("the dead letter", || {
        (committed(&site.cluster, "dlq.jobs") == ["job-0"]).then_some(())
    });
    site.cut(&NODES, None).await;
    site.cluster
        .wait_for("dlq.jobs", |it| it.isr.len() == 3)
        .await;
    assert_eq!(committed(&site.cluster, "dlq.jobs")[0], "job-0");
    assert_eq!(reported_topics(site.cluster.broker(1)), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acl_survives_a_power_loss() {
    let mut site = Site::start(&[]).await;
    for broker in &mut site.cluster.brokers {
        let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        broker.set("authorizer.class.name", class);
        broker.set("super.users", "User:ANONYMOUS");
    }
    site.restart().await;
    let add = "acls --add --deny-principal User:eve --operation Read --topic t";
    run(site.cluster.broker(1), add, "");
    site.cut(&NODES, None).await;
    assert!(run(site.cluster.broker(2), "acls --list", "").contains("User:eve"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_whose_marker_is_lost_keeps_its_outcome() {
    for is_committed in [true, false] {
        let mut site = Site::start(CACHED).await;
        let producer = transactional(&site.cluster, "shop");
        let segment = |broker: &Broker| broker.log_dir().join(format!("t-0/{:020}.log", 0));
        let mut len = 0;
        // The neighbours of the second transaction have the other outcome.
        for (value, commits) in [
            ("1", !is_committed),
            ("2", is_committed),
            ("3", !is_committed),
        ] {
            producer.begin_transaction().unwrap();
            send_all(&producer, "t", Some(0), &values(value, 1)).await;
            if value == "2" {
                len = fs::metadata(segment(site.cluster.broker(1))).unwrap().len();
            }
            if commits {
                producer.commit_transaction(wait::PATIENCE).unwrap();
            } else {
                producer.abort_transaction(wait::PATIENCE).unwrap();
            }
        }
        site.switch_off(&NODES, Some(""));
        for broker in &site.cluster.brokers {
            let file = fs::File::options().write(true).open(segment(broker));
            file.unwrap().set_len(len).unwrap();
            let _ = fs::remove_file(broker.log_dir().join("recovery-point-offset-checkpoint"));
        }
        site.switch_on(&NODES).await;
        site.write("after", 1).await;
        let seen = wait::until("no transaction is open", || {
            let seen = committed(&site.cluster, "t");
            seen.contains(&"after-0".to_owned()).then_some(seen)
        });
        assert_eq!(seen, [if is_committed { "2-0" } else { "1-0" }, "after-0"]);
    }
}

fn reported_topics(broker: &Broker) -> Vec<String> {
    let body = http::get(broker.admin_port(), "/v1/lost-records")
        .unwrap()
        .1;
    let document: Value = serde_json::from_str(&body).unwrap();
    let reports = document["reports"].as_array().unwrap().iter();
    let topics = reports.map(|it| it["topic"].as_str().unwrap().to_owned());
    topics.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offline_log_makes_no_other_log_doubtful() {
    let power = Power::new().unwrap();
    let mut broker = Setup::default().preload(power.library()).start();
    broker.allow_error("partition is offline");
    for topic in ["broken", "healthy"] {
        create_topic(&broker, topic, 1, &[]).await;
        send_all(&producer(&broker, &[]), topic, Some(0), &values("v", 10)).await;
    }
    broker.stop();
    let segment = broker.log_dir().join(format!("broken-0/{:020}.log", 0));
    let file = fs::File::options().write(true).open(segment);
    file.unwrap().set_len(70).unwrap();
    broker.start_again();
    broker.wait_for_line("partition is offline");

    broker.stop();
    power
        .cut(&broker.log_dir(), |_, unsynced| unsynced)
        .unwrap();
    broker.start_again();
    assert!(!reported_topics(&broker).contains(&"healthy".to_owned()));
    broker.kill();
    broker.start_again();
    assert!(!reported_topics(&broker).contains(&"healthy".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_syncs_on_all_brokers_cost_a_synced_topic_no_report_and_no_commit() {
    let mut site = Site::start(&[]).await;
    let producer = transactional(&site.cluster, "shop");
    producer.begin_transaction().unwrap();
    send_all(&producer, "t", Some(0), &values("v", 1)).await;
    for broker in &mut site.cluster.brokers {
        broker.kill();
    }
    for broker in &site.cluster.brokers {
        // A failed sync removes this file, so that the next start distrusts the page cache.
        fs::remove_file(broker.log_dir().join(".boot-identity")).unwrap();
    }
    site.switch_on(&NODES).await;
    producer.commit_transaction(wait::PATIENCE).unwrap();
    let seen = wait::until("the commit shows", || {
        Some(committed(&site.cluster, "t")).filter(|it| !it.is_empty())
    });
    assert_eq!(seen, ["v-0"]);
    assert_eq!(reported_topics(site.cluster.broker(1)), [""; 0]);
}
