//! The responses to clients and operators while replicas are missing, and how the replicas return.

use std::fs;

use odradek_harness::{broker::Broker, http, wait};
use odradek_protocol::{
    ErrorCode,
    messages::{
        delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
        fetch::FetchResponse,
        list_offsets::{LATEST_TIMESTAMP, ListOffsetsPartition},
        produce::ProduceResponse,
    },
};
use rustix::process::Signal;
use serde_json::Value;

use super::{
    Cluster, NODES,
    operating::create,
    records::{Load, check_all_are_there, log_file},
};
use crate::{
    broker::admin_port::metric,
    cli::said_by,
    raw::{self, produce::batch_of, wire::Wire},
    records::list_offsets::look_up,
    storage::trace::Trace,
};

fn document(broker: &Broker, path: &str) -> Value {
    let (_, body) = http::get(broker.admin_port(), path).unwrap();
    serde_json::from_str(&body).unwrap_or_default()
}

fn wait_for_metric(broker: &Broker, name: &str, value: u64) {
    wait::until(name, || {
        (metric(broker, name) as u64 == value).then_some(())
    });
}

/// The error of ListOffsets for the end of partition 0, for a client that knows this leader epoch.
fn error_of_latest(broker: &Broker, topic: &str, current_leader_epoch: i32) -> ErrorCode {
    let asked = ListOffsetsPartition {
        partition_index: 0,
        current_leader_epoch,
        timestamp: LATEST_TIMESTAMP,
    };
    look_up(&mut Wire::connect(broker), topic, asked).error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_broker_shows_in_metrics_and_documents_and_leads_again_by_itself() {
    let mut cluster = Cluster::start_with_min_isr_of_two();
    cluster
        .broker(1)
        .wait_for_line("share a listener without authentication");
    create(&cluster, "alone", &[1]).await;
    create(&cluster, "pair", &[1, 2]).await;
    let id = cluster.topic("pair").await.id;
    cluster.broker_mut(1).kill();

    let leader = cluster.broker(2);
    for name in ["underreplicatedpartitions", "underminisrpartitioncount"] {
        wait_for_metric(leader, &format!("kafka_server_replicamanager_{name}"), 1);
    }
    wait::until("one controller counts one offline partition", || {
        let of = |node, name| {
            let name = format!("kafka_controller_kafkacontroller_{name}");
            metric(cluster.broker(node), &name) as u64
        };
        let active = [2, 3]
            .into_iter()
            .find(|it| of(*it, "activecontrollercount") == 1)?;
        (of(active, "offlinepartitionscount") == 1).then_some(())
    });
    let troubled = wait::until("the document has both partitions", || {
        let troubled = document(leader, "/v1/cluster")["troubled_partitions"].clone();
        (2 <= troubled.as_array()?.len()).then_some(troubled)
    });
    assert_eq!(troubled[0]["topic"], "alone", "{troubled}");
    assert_eq!(troubled[0]["trouble"], "offline");
    assert_eq!(troubled[1]["trouble"], "under-min-isr");
    assert_eq!(document(leader, "/v1/brokers/1/recovery")["is_done"], false);

    let mut wire = Wire::connect(leader);
    for (epoch, error) in [
        (0, ErrorCode::FencedLeaderEpoch),
        (99, ErrorCode::UnknownLeaderEpoch),
    ] {
        assert_eq!(error_of_latest(leader, "pair", epoch), error);
        let mut asked = raw::fetch::asked(0, 0);
        asked.current_leader_epoch = epoch;
        let request = raw::fetch::request(id, vec![asked]);
        let answer: FetchResponse = wire.call(raw::fetch::VERSION, &request);
        assert_eq!(answer.responses[0].partitions[0].error_code, error);
    }

    cluster.broker_mut(1).start_again();
    cluster.wait_for("pair", |it| it.leader == Some(1)).await;
    wait::until("the broker has recovered", || {
        let recovery = document(cluster.broker(2), "/v1/brokers/1/recovery");
        (recovery["is_done"] == true).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_too_few_replicas_have_is_neither_acknowledged_nor_counted() {
    let lag = NODES.map(|node| (node, "replica.lag.time.max.ms", "2000"));
    let mut cluster = Cluster::start_with(&[lag, super::MIN_ISR_OF_TWO].concat());
    create(&cluster, "pair", &[1, 2]).await;
    let id = cluster.topic("pair").await.id;
    let mut wire = Wire::connect(cluster.broker(1));
    wait::until("a record is committed", || {
        raw::produce::produce(&mut wire, id, 0, batch_of(1, 10)).ok()
    });
    cluster.broker(2).signal(Signal::STOP);
    let mut request = raw::produce::request(id, 0, batch_of(1, 10));
    request.timeout_ms = 10_000;
    let answer: ProduceResponse = wire.call(raw::produce::VERSION, &request);
    let error = answer.responses[0].partition_responses[0].error_code;
    assert_eq!(error, ErrorCode::NotEnoughReplicasAfterAppend);

    // In a new epoch, the leader cannot know whether the record was committed (KIP-207).
    cluster.broker_mut(2).kill();
    cluster.broker_mut(1).kill();
    cluster.broker_mut(1).start_again();
    let wait_for_error = |broker: &Broker, error| {
        wait::until("ListOffsets has the expected error", || {
            (error_of_latest(broker, "pair", -1) == error).then_some(())
        });
    };
    wait_for_error(cluster.broker(1), ErrorCode::OffsetNotAvailable);
    cluster.broker_mut(2).start_again();
    wait_for_error(cluster.broker(1), ErrorCode::None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_sync_fails_is_replaced_and_comes_back_without_help() {
    let mut cluster = Cluster::start();
    create(&cluster, "synced", &NODES).await;
    let load = Load::start(cluster.producer(), "synced");
    load.wait_for_more(20);
    let logs = NODES.map(|node| log_file(cluster.broker(node), "synced"));
    let journal = cluster.broker(1).log_dir().join("journal");
    wait::until("the journal is in use", || {
        (0.0 < metric(cluster.broker(1), "odradek_storage_journal_bytes")).then_some(())
    });
    cluster
        .broker_mut(1)
        .expect_error("cannot sync the journal");
    let Some(failing) = Trace::fail_syncs_of(cluster.broker(1), &journal) else {
        return;
    };
    wait_for_metric(
        cluster.broker(1),
        "kafka_log_logmanager_offlinelogdirectorycount",
        1,
    );
    failing.end();
    load.wait_for_more(20);
    let (count, _) = load.end().await;

    wait::until("the broker has copied what it lacked", || {
        (fs::read(&logs[0]).ok()? == fs::read(&logs[1]).ok()?).then_some(())
    });
    cluster.wait_for("synced", |it| it.isr.len() == 3).await;
    check_all_are_there(cluster.broker(2), "synced", count);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_sync_fails_keeps_only_partitions_without_another_replica_in_sync() {
    let mut cluster = Cluster::start();
    create(&cluster, "synced", &[1]).await;
    create(&cluster, "unsynced", &NODES).await;
    // This syncs the partition's own file, and not the journal.
    let flush = "configs --alter --topic synced --add-config write.caching=true,flush.ms=0";
    assert_eq!(said_by(&cluster.broker(1).bootstrap(), flush, "").0, 0);
    let id = cluster.topic("synced").await.id;
    let produce = |broker: &Broker| {
        raw::produce::produce(&mut Wire::connect(broker), id, 0, batch_of(1, 10)).ok()
    };
    wait::until("a record is committed", || produce(cluster.broker(1)));
    let log = log_file(cluster.broker(1), "synced");
    let Some(failing) = Trace::fail_syncs_of(cluster.broker(1), &log) else {
        return;
    };
    cluster.broker_mut(1).expect_error("synced-0");
    assert_eq!(produce(cluster.broker(1)), None);
    failing.end();

    cluster.wait_for("unsynced", |it| it.isr == [2, 3]).await;
    let request = raw::fetch::request(id, vec![raw::fetch::asked(0, 0)]);
    let answer: FetchResponse =
        Wire::connect(cluster.broker(1)).call(raw::fetch::VERSION, &request);
    let read = &answer.responses[0].partitions[0];
    assert_eq!((read.error_code, read.high_watermark), (ErrorCode::None, 1));

    wait::until("the broker has repaired itself", || {
        let (status, _) = http::get(cluster.broker(1).admin_port(), "/readyz").ok()?;
        (status == 200).then_some(())
    });
    cluster.wait_for("unsynced", |it| it.isr.len() == 3).await;
    let offset = wait::until("records are accepted again", || produce(cluster.broker(1)));
    assert_eq!(offset, 2, "both batches verify, so the log keeps them");
}

#[test]
fn errors_of_forwarded_requests_are_counted_once() {
    let cluster = Cluster::start();
    let unknown = DeleteTopicsRequest {
        topic_names: vec!["nowhere".to_owned()],
        timeout_ms: 30_000,
        ..Default::default()
    };
    for node in NODES {
        let _: DeleteTopicsResponse = Wire::connect(cluster.broker(node)).call(1, &unknown);
    }
    let name = r#"kafka_network_requestmetrics_errors_total{request="DeleteTopics",error="3"} "#;
    let counted = NODES.map(|node| {
        let (_, metrics) = http::get(cluster.broker(node).admin_port(), "/metrics").unwrap();
        let count = metrics.lines().find_map(|line| line.strip_prefix(name));
        count.map_or(0, |count| count.parse::<usize>().unwrap())
    });
    assert_eq!(counted.iter().sum::<usize>(), NODES.len(), "{counted:?}");
}

#[test]
fn a_broker_without_a_controller_reports_no_zero_and_passes_a_health_check() {
    let mut cluster = Cluster::start();
    let scrape = |broker: &Broker| http::get(broker.admin_port(), "/metrics").unwrap().1;
    let counts = ["offlinepartitionscount 0", "underminisrpartitioncount 0"];
    wait::until("current metadata with all brokers", || {
        let text = scrape(cluster.broker(1));
        let mut lines = ["metadata_current 1", "activebrokercount 3"]
            .iter()
            .chain(&counts);
        lines
            .all(|it| text.contains(&format!("{it}\n")))
            .then_some(())
    });
    // A stopped process accepts connections, and never answers.
    cluster.broker(2).signal(rustix::process::Signal::STOP);
    cluster.broker_mut(3).kill();
    let text = wait::until("the loss of the controller", || {
        Some(scrape(cluster.broker(1))).filter(|it| it.contains("metadata_current 0\n"))
    });
    assert!(!counts.iter().any(|it| text.contains(it)), "{text}");

    let (code, versions, error) =
        said_by(&cluster.broker(1).bootstrap(), "broker-api-versions", "");
    assert_eq!(code, 0, "{versions}{error}");
    assert_eq!(versions.matches("-> ERROR").count(), 2, "{versions}");
    assert_eq!(versions.matches("-> (").count(), 1, "{versions}");
    cluster.broker_mut(2).kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_whose_metadata_log_has_failed_sends_its_clients_away_and_restarts() {
    let mut cluster = Cluster::start();
    create(&cluster, "before", &NODES).await;
    let folder = fs::read_dir(cluster.broker(1).log_dir().join("__quorum")).unwrap();
    let mut files = folder.map(|it| it.unwrap().path());
    let segment = files.find(|it| it.extension().is_some_and(|it| it == "log"));
    let Some(failing) = Trace::fail_syncs_of(cluster.broker(1), &segment.unwrap()) else {
        return;
    };
    let broker = cluster.broker_mut(1);
    broker.expect_error("this voter of the metadata quorum has stopped");
    broker.allow_error("could not change the metadata");
    said_by(
        &cluster.broker(2).bootstrap(),
        "topics --create --topic after",
        "",
    );
    cluster.broker(1).wait_for_line("its metadata is stale");
    failing.end();
    assert!(Wire::try_connect(cluster.broker(1)).is_err());
    cluster
        .broker(1)
        .wait_for_line("restarting because the log directory has failed");
    cluster.broker_mut(1).wait_until_ready();
    cluster.wait_for("before", |it| it.isr.len() == 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_slow_syncs_leaves_each_isr_that_can_spare_it_and_returns() {
    let cluster = Cluster::start();
    create(&cluster, "spared", &NODES).await;
    create(&cluster, "needed", &[1, 2]).await;
    let two = "configs --alter --topic needed --add-config min.insync.replicas=2";
    assert_eq!(said_by(&cluster.bootstrap(), two, "").0, 0);
    let load = Load::start(cluster.producer(), "spared");
    load.wait_for_more(20);
    let Some(slow) = Trace::delay_syncs(cluster.broker(1)) else {
        return;
    };
    wait_for_metric(cluster.broker(1), "odradek_storage_disk_slow", 1);
    // With the slow disk in the ISR, these would take minutes.
    load.wait_for_more(200);
    let isr = async |topic| cluster.topic_on(2, topic).await.partitions[&0].isr.clone();
    assert_eq!(isr("spared").await, [2, 3]);
    assert_eq!(isr("needed").await, [1, 2]);
    slow.end();
    cluster.wait_for("spared", |it| it.isr.len() == 3).await;
    wait_for_metric(cluster.broker(1), "odradek_storage_disk_slow", 0);
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(2), "spared", count);
}
