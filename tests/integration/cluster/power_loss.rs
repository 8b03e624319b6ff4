//! All replicas lose what they have not synced.

use std::{
    fs,
    time::{Duration, Instant},
};

use odradek_client::{TopicPartition, admin::topics::NewTopic};
use odradek_harness::{
    broker::{Broker, Setup},
    cluster::Plan,
    http,
    power::Power,
    wait,
};
use odradek_protocol::ErrorCode;
use rdkafka::producer::Producer as _;
use serde_json::Value;

use super::{
    Cluster, NODES,
    transactions::{committed, transactional},
};
use crate::{
    broker::admin_port::metric,
    cli,
    console::visitor::Visitor,
    librdkafka::client::{create_topic, producer, read_to_end, send_all, values},
    raw::{self, offsets::Position, wire::Wire},
};

/// The configs of a topic that may lose records in a power loss.
pub(super) const CACHED: &[(&str, &str)] = &[("write.caching", "true")];

/// A cluster with the topic `t`, whose syncs are noted.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    power: Power,
}

impl Site {
    pub(super) async fn start(topic_configs: &[(&str, &str)]) -> Self {
        let checkpoints = "replica.high.watermark.checkpoint.interval.ms";
        let power = Power::new().unwrap();
        let base = Setup::default().preload(power.library());
        let cluster = Cluster::start_from(Plan {
            base: base.set(checkpoints, "100"),
            ..Plan::new()
        });
        let site = Self { cluster, power };
        let configs = topic_configs.iter().map(|it| (it.0.into(), it.1.into()));
        let topic = NewTopic {
            assignments: vec![NODES.to_vec()],
            configs: configs.collect(),
            ..NewTopic::new("t")
        };
        let created = site.cluster.admin().create_topics(vec![topic]).await;
        created.unwrap().remove(0).1.unwrap();
        site.cluster.wait_for("t", |it| it.isr.len() == 3).await;
        site
    }

    fn boot(&mut self, nodes: &[i32]) {
        for &node in nodes {
            self.cluster.broker_mut(node).launch_again();
        }
        for &node in nodes {
            self.cluster.broker_mut(node).wait_until_ready();
        }
    }

    /// The kernel has written back the logs of the topics that begin with `kept`.
    pub(super) async fn cut(&mut self, nodes: &[i32], kept: Option<&str>) {
        self.switch_off(nodes, kept);
        self.switch_on(nodes).await;
    }

    pub(super) fn switch_off(&mut self, nodes: &[i32], kept: Option<&str>) {
        for &node in nodes {
            self.cluster
                .broker(node)
                .signal(rustix::process::Signal::STOP);
        }
        for &node in nodes {
            let broker = self.cluster.broker_mut(node);
            broker.kill();
            let cut = self.power.cut(&broker.log_dir(), |segment, unsynced| {
                let folder = segment.parent().unwrap().file_name().unwrap();
                let is_kept = kept.is_some_and(|it| folder.to_string_lossy().starts_with(it));
                if is_kept { unsynced } else { 0 }
            });
            cut.unwrap();
        }
    }

    pub(super) async fn switch_on(&mut self, nodes: &[i32]) {
        self.boot(nodes);
        let count = nodes.len();
        self.cluster.wait_for("t", |it| it.isr.len() == count).await;
    }

    /// A clean stop syncs everything.
    pub(super) async fn restart(&mut self) {
        for broker in &self.cluster.brokers {
            broker.signal(rustix::process::Signal::TERM);
        }
        for broker in &mut self.cluster.brokers {
            assert!(broker.wait_for_end().success());
        }
        self.boot(&NODES);
        self.cluster.wait_for("t", |it| it.isr.len() == 3).await;
    }

    pub(super) async fn write(&self, prefix: &str, count: usize) {
        send_all(
            &self.cluster.producer(),
            "t",
            Some(0),
            &values(prefix, count),
        )
        .await;
    }

    /// Writes until only the journals have synced the last records. Returns the number of records.
    async fn write_to_journals(&self) -> usize {
        let is_used = |it| 0.0 < metric(it, "odradek_storage_journal_bytes");
        for count in 1..1000 {
            let are_used = self.cluster.brokers.iter().all(is_used);
            self.write("synced", 1).await;
            if are_used {
                return count;
            }
        }
        panic!("the journals are not in use");
    }

    fn reports_of_t(&self) -> Vec<Value> {
        let port = self.cluster.broker(1).admin_port();
        let body = http::get(port, "/v1/lost-records").unwrap().1;
        let document: Value = serde_json::from_str(&body).unwrap();
        let reports = document["reports"].as_array().unwrap().iter();
        reports.filter(|it| it["topic"] == "t").cloned().collect()
    }

    fn settled_report(&self) -> Value {
        wait::until("the loss is reported", || {
            let mut reports = self.reports_of_t().into_iter();
            reports.find(|it| it["first_offset"].is_i64())
        })
    }

    async fn committed_offset(&self) -> i64 {
        let offsets = self.cluster.admin().group_offsets("g").await.unwrap();
        offsets[&TopicPartition::new("t", 0)].offset
    }

    pub(super) fn commit(&self, topic: &str, offset: i64) {
        wait::until("the offset is committed", || {
            let positions = [Position::at(topic, 0, offset)];
            let mut wires = self.cluster.brokers.iter().map(Wire::connect);
            let is_done =
                |mut it| raw::offsets::commit(&mut it, "g", &positions) == [ErrorCode::None];
            wires.any(is_done).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_is_reported_until_it_is_dismissed_and_no_group_skips_the_new_records() {
    let mut site = Site::start(CACHED).await;
    site.write("synced", 100).await;
    site.cluster.admin().group_offsets("g").await.unwrap();
    site.restart().await;
    site.write("lost", 1000).await;
    site.commit("t", 1050);
    for broker in &site.cluster.brokers {
        let path = broker.log_dir().join("replication-offset-checkpoint");
        wait::until("the high watermark is on the disk", || {
            fs::read_to_string(&path).ok()?.find("t 0 1100")
        });
    }
    site.cut(&NODES, Some("__consumer_offsets")).await;

    let report = site.settled_report();
    assert_eq!(report["first_offset"], 100, "{report}");
    assert_eq!(report["records"], 1000, "{report}");
    let warning = "offsets 100 to 1099 are lost";
    wait::until("a broker warns", || {
        let mut printed = site.cluster.brokers.iter().map(Broker::printed);
        printed.any(|it| it.contains(warning)).then_some(())
    });
    site.write("new", 1000).await;
    assert_eq!(site.committed_offset().await, 100);
    site.commit("t", 1060);
    assert_eq!(site.committed_offset().await, 1060);

    site.restart().await;
    assert_eq!(site.reports_of_t(), [report]);
    assert_eq!(site.committed_offset().await, 1060);
    let counted = |site: &Site| -> f64 {
        let brokers = site.cluster.brokers.iter();
        brokers.map(|it| metric(it, "odradek_lost_records")).sum()
    };
    wait::until("the metric counts the records", || {
        (1000.0 <= counted(&site)).then_some(())
    });
    let tool =
        |flags: &str| cli::said(site.cluster.broker(1), &format!("lost-records {flags}"), "");
    let (_, listed, _) = tool("");
    assert!(listed.contains(warning), "{listed}");
    assert_eq!(tool("--dismiss --all").0, 0);
    wait::until("the report is gone", || {
        (site.reports_of_t().is_empty() && counted(&site) == 0.0).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_processes_report_no_loss() {
    let mut site = Site::start(CACHED).await;
    site.write("kept", 100).await;
    site.cluster.brokers.iter_mut().for_each(Broker::kill);
    site.boot(&NODES);
    site.cluster.wait_for("t", |it| it.isr.len() == 3).await;
    assert_eq!(committed(&site.cluster, "t").len(), 100);
    assert_eq!(site.reports_of_t(), [(); 0].map(|()| Value::Null));
}

/// Cuts the power during the second of three transactions, and returns what consumers see.
async fn transactions_around_a_cut(site: &mut Site, kept: Option<&str>) -> Vec<String> {
    let producer = transactional(&site.cluster, "shop");
    for value in ["committed", "open"] {
        producer.begin_transaction().unwrap();
        send_all(&producer, "t", Some(0), &values(value, 1)).await;
        if value == "committed" {
            producer.commit_transaction(wait::PATIENCE).unwrap();
        }
    }
    site.switch_off(&NODES, kept);
    if kept == Some("t-") {
        // The coordinator's log is synced, so only a second accident can cost it records.
        for broker in &site.cluster.brokers {
            fs::remove_file(broker.log_dir().join("journal")).unwrap();
        }
    }
    site.switch_on(&NODES).await;
    let producer = transactional(&site.cluster, "shop");
    producer.begin_transaction().unwrap();
    send_all(&producer, "t", Some(0), &values("after", 1)).await;
    producer.commit_transaction(wait::PATIENCE).unwrap();
    wait::until("no transaction is open", || {
        let seen = committed(&site.cluster, "t");
        seen.contains(&"after-0".to_owned()).then_some(seen)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_on_a_synced_topic_are_durable_as_a_whole() {
    let mut site = Site::start(&[]).await;
    let seen = transactions_around_a_cut(&mut site, None).await;
    assert_eq!(seen, ["committed-0", "after-0"]);
    assert!(site.reports_of_t().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_its_coordinator_has_lost_is_aborted() {
    let mut site = Site::start(CACHED).await;
    let seen = transactions_around_a_cut(&mut site, Some("t-")).await;
    assert_eq!(seen, ["committed-0", "after-0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_its_partition_has_lost_does_not_hang() {
    let mut site = Site::start(CACHED).await;
    let seen = transactions_around_a_cut(&mut site, Some("__transaction_state")).await;
    assert_eq!(seen, ["after-0"]);
    assert_eq!(site.settled_report()["first_offset"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn sound_journals_cover_a_missing_one_and_the_loss_of_all_is_reported() {
    let mut site = Site::start(&[]).await;
    let journal = |site: &Site, node| site.cluster.broker(node).log_dir().join("journal");
    let count = site.write_to_journals().await;
    site.switch_off(&NODES, None);
    fs::remove_file(journal(&site, 1)).unwrap();
    site.switch_on(&NODES).await;
    assert_eq!(committed(&site.cluster, "t").len(), count);
    assert!(site.reports_of_t().is_empty());

    site.write_to_journals().await;
    site.switch_off(&NODES, None);
    fs::remove_file(journal(&site, 1)).unwrap();
    fs::write(journal(&site, 2), "no header").unwrap();
    let third = fs::File::options().write(true).open(journal(&site, 3));
    third.unwrap().set_len(8192).unwrap();
    site.switch_on(&NODES).await;
    assert!(count as u64 <= site.settled_report()["first_offset"].as_u64().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn journals_that_are_deleted_under_running_brokers_cost_no_record() {
    let mut site = Site::start(&[]).await;
    let before = site.write_to_journals().await;
    for broker in &site.cluster.brokers {
        fs::remove_file(broker.log_dir().join("journal")).unwrap();
    }
    for broker in &site.cluster.brokers {
        broker.wait_for_line("the journal was deleted or replaced");
    }
    let after = site.write_to_journals().await;
    site.cut(&NODES, None).await;
    assert_eq!(committed(&site.cluster, "t").len(), before + after);
    assert!(site.reports_of_t().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn synced_replicas_elect_a_leader_without_the_replica_that_is_away() {
    let mut site = Site::start(&[]).await;
    site.write("three", 10).await;
    site.cluster.broker_mut(3).kill();
    site.cluster.wait_for("t", |it| it.isr.len() == 2).await;
    site.write("two", 10).await;
    site.cut(&[1, 2], None).await;
    assert_eq!(committed(&site.cluster, "t").len(), 20);
    assert!(site.reports_of_t().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_offset_of_an_offline_partition_has_an_epoch_that_shows_a_truncation() {
    let mut site = Site::start(CACHED).await;
    let topic = NewTopic {
        assignments: vec![vec![3]],
        ..NewTopic::new("alone")
    };
    let admin = site.cluster.admin();
    admin
        .create_topics(vec![topic])
        .await
        .unwrap()
        .remove(0)
        .1
        .unwrap();
    admin.group_offsets("g").await.unwrap();
    site.commit("alone", 7);
    let epoch = async || {
        let offsets = admin.group_offsets("g").await.unwrap();
        offsets[&TopicPartition::new("alone", 0)].leader_epoch
    };
    assert_eq!(epoch().await, None);
    site.cluster.broker_mut(3).stop();
    site.cluster.wait_for("t", |it| it.isr.len() == 2).await;
    let until = Instant::now() + wait::PATIENCE;
    while epoch().await.is_none() {
        assert!(Instant::now() < until, "the offset has no epoch");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_only_replica_reports_its_missing_files_and_no_intact_log() {
    let mut broker = Setup::default()
        .set("console.listener", "127.0.0.1:0")
        .start();
    for topic in ["gone", "headless", "intact"] {
        create_topic(&broker, topic, 1, &[("segment.ms", "1")]).await;
        for prefix in ["old", "new"] {
            send_all(&producer(&broker, &[]), topic, Some(0), &values(prefix, 1)).await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    broker.stop();
    fs::remove_dir_all(broker.log_dir().join("gone-0")).unwrap();
    fs::remove_file(broker.log_dir().join("intact-0/partition.metadata")).unwrap();

    for suffix in ["log", "index", "timeindex"] {
        let _ = fs::remove_file(
            broker
                .log_dir()
                .join(format!("headless-0/{:020}.{suffix}", 0)),
        );
    }
    broker.start_again();
    wait::until("two losses are reported", || {
        let body = http::get(broker.admin_port(), "/v1/lost-records").ok()?.1;
        let document: Value = serde_json::from_str(&body).ok()?;
        let mut reports = document["reports"].as_array()?.iter();
        let is_right = reports.all(|it| it["topic"] != "intact") && document["records"] == 3;
        is_right.then_some(())
    });
    for (topic, has_loss) in [("gone", true), ("headless", true), ("intact", false)] {
        let page = Visitor::new(&broker)
            .get(&format!("/topic?topic={topic}"))
            .body;
        assert_eq!(page.contains("Loss reported"), has_loss, "{topic}");
        assert_eq!(page.contains("Lost: at least"), has_loss, "{topic}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_stay_deleted_without_the_checkpoint_of_the_log_starts() {
    let mut broker = Setup::default().start();
    create_topic(&broker, "t", 1, &[]).await;
    send_all(&producer(&broker, &[]), "t", Some(0), &values("v", 10)).await;
    let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":9}]}"#;
    assert_eq!(
        cli::said(&broker, "delete-records --offset-json-file /dev/stdin", cut).0,
        0
    );
    let path = broker.log_dir().join("log-start-offset-checkpoint");
    for content in [Some("0\n1\nt"), Some(""), None] {
        broker.stop();
        content
            .map_or_else(|| fs::remove_file(&path), |it| fs::write(&path, it))
            .unwrap();
        broker.start_again();
        assert_eq!(read_to_end(&broker, "t", 0, &[]), ["v-9"], "{content:?}");
    }
}
