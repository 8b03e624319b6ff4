//! The admin port and the log lines of a broker.

use std::{
    io::{ErrorKind, Seek, Write},
    process::Command,
};

use odradek_harness::{
    broker::{Broker, Setup},
    http, wait,
};
use odradek_protocol::messages::{
    create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic},
    create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse},
    delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse},
    describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
    incremental_alter_configs::{
        AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsResponse,
    },
};
use serde_json::Value;

use crate::{
    librdkafka::client::{create_topic, producer, read, send_all, values},
    raw::{offsets::find_coordinator, wire::Wire},
};

/// `/v1/broker`.
pub(crate) fn status(broker: &Broker) -> Value {
    let (status, body) = http::get(broker.admin_port(), "/v1/broker").unwrap();
    assert_eq!(status, 200);
    serde_json::from_str(&body).unwrap()
}

/// The sum of a metric over all its labels; 0 if there is none.
pub(crate) fn metric(broker: &Broker, name: &str) -> f64 {
    let (status, body) = http::get(broker.admin_port(), "/metrics").unwrap();
    assert_eq!(status, 200);
    body.lines()
        .filter(|line| line.split(['{', ' ']).next() == Some(name))
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_admin_port_answers_probes_scrapers_and_people() {
    let broker = Broker::start();
    create_topic(&broker, "seen", 3, &[]).await;
    let client = producer(&broker, &[]);
    send_all(&client, "seen", Some(1), &values("v", 10)).await;
    // Get the status before the read: librdkafka asks for a coordinator, which creates a topic.
    let status = status(&broker);
    read(&broker, "seen", 1, 0, 10);

    let get = |path| http::get(broker.admin_port(), path).unwrap().0;
    assert_eq!(
        (get("/livez"), get("/readyz"), get("/nowhere")),
        (200, 200, 404)
    );

    assert_eq!(
        (&status["node_id"], &status["partitions"]),
        (&1.into(), &3.into())
    );
    assert_eq!(status["stage"], "ready");
    assert_eq!(status["directory"], broker.log_dir().to_str().unwrap());
    assert_eq!(status["listeners"][0]["advertised"], broker.bootstrap());
    assert_eq!(status["recovery"]["previous_stop"], "never");
    for id in ["cluster_id", "directory_id", "version"] {
        assert!(!status[id].as_str().unwrap().is_empty(), "{id}");
    }

    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let value = line.rsplit(' ').next().unwrap();
        assert!(value.parse::<f64>().is_ok(), "{line}");
    }
    assert!(metrics.contains("# TYPE kafka_network_requestmetrics_requests_total counter\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn promtool_accepts_the_metrics() {
    let broker = Broker::start();
    create_topic(&broker, "seen", 1, &[]).await;
    send_all(&producer(&broker, &[]), "seen", Some(0), &values("v", 10)).await;
    read(&broker, "seen", 0, 0, 10);
    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    assert!(metrics.contains("# TYPE"), "{metrics}");
    let mut file = tempfile::tempfile().unwrap();
    // promtool dislikes the endings `_ms` and `_count`, but these names are released.
    let released = [
        "kafka_log_logcleanermanager_time_since_last_run_ms",
        "kafka_log_logcleanermanager_uncleanable_partitions_count",
        "odradek_log_cleaner_last_run_ms",
    ];
    assert!(released.iter().all(|name| metrics.contains(name)));
    for line in metrics.lines() {
        if !released.iter().any(|name| line.contains(name)) {
            writeln!(file, "{line}").unwrap();
        }
    }
    file.rewind().unwrap();
    let mut promtool = Command::new("promtool");
    match promtool.args(["check", "metrics"]).stdin(file).output() {
        Ok(output) => assert!(output.status.success(), "{output:?}"),
        Err(error) => {
            assert_eq!(error.kind(), ErrorKind::NotFound);
            odradek_harness::skip("promtool of Prometheus is not installed");
        }
    }
}

/// `cargo xtask docs` finds the metrics in the source. This test notices if it misses one.
#[test]
fn the_reference_has_every_metric_of_a_scrape_with_its_type() {
    let reference = include_str!("../../../docs/reference/metrics.md");
    let bucket = crate::bucket::Bucket::new();
    let broker = bucket.setup().start();
    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    let typed = |line: &str| Some(line.strip_prefix("# TYPE ")?.replace(' ', "` | "));
    let rows: Vec<_> = metrics.lines().filter_map(typed).collect();
    assert!(!rows.is_empty(), "{metrics}");
    for row in rows {
        assert!(reference.contains(&format!("| `{row} |")), "{row}");
    }

    // The metrics of the bucket are all there, and only with a bucket.
    let plain = Broker::start();
    let (_, without) = http::get(plain.admin_port(), "/metrics").unwrap();
    for prefix in ["odradek_tier_", "odradek_backup_"] {
        let documented = reference.matches(&format!("| `{prefix}")).count();
        let scraped = metrics.matches(&format!("# TYPE {prefix}")).count();
        assert!(0 < scraped && scraped == documented, "{prefix}: {metrics}");
        assert!(!without.contains(prefix), "{without}");
    }
}

/// Requests with methods that change something are refused.
#[test]
fn the_admin_port_is_for_reading_only() {
    let broker = Broker::start();
    for method in ["POST", "PUT", "DELETE", "PATCH"] {
        for path in ["/livez", "/readyz", "/metrics", "/v1/broker"] {
            let sent = http::send(broker.admin_port(), &format!("{method} {path}"), "", "{}");
            let (status, body) = http::receive(sent.unwrap()).unwrap();
            assert_eq!(status, 405, "{method} {path}: {body}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_leave_no_lines_at_info() {
    let broker = Broker::start();
    create_topic(&broker, "silent", 1, &[]).await;
    let client = producer(&broker, &[]);
    send_all(&client, "silent", Some(0), &values("warm", 1)).await;
    // librdkafka may ask for a coordinator when it reads, and the first request creates a topic.
    find_coordinator(&mut Wire::connect(&broker), "any");
    let before = wait::until("the topic of groups is made", || {
        let printed = broker.printed();
        printed
            .contains("created the topic of groups")
            .then_some(printed)
    });
    for _ in 0..5 {
        send_all(&client, "silent", Some(0), &values("v", 200)).await;
        read(&broker, "silent", 0, 0, 201);
        Wire::connect(&broker);
    }
    assert_eq!(broker.printed(), before);
}

/// An administrator must be able to find out who deleted or changed a topic.
#[test]
fn what_clients_do_to_topics_is_one_line_each_with_the_topics_id_and_who_asked() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let topics = vec![CreatableTopic {
        name: "orders".to_owned(),
        num_partitions: 2,
        replication_factor: 1,
        ..Default::default()
    }];
    let mut create = CreateTopicsRequest {
        topics,
        validate_only: true,
        ..Default::default()
    };
    let _: CreateTopicsResponse = wire.call(7, &create);
    create.validate_only = false;
    let created: CreateTopicsResponse = wire.call(7, &create);
    let id = created.topics[0].topic_id;
    let grow = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: "orders".to_owned(),
            count: 3,
            assignments: None,
        }],
        timeout_ms: 10_000,
        ..Default::default()
    };
    let _: CreatePartitionsResponse = wire.call(3, &grow);
    let configure = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: 2,
            resource_name: "orders".to_owned(),
            configs: vec![AlterableConfig {
                name: "retention.ms".to_owned(),
                config_operation: 0,
                value: Some("1000".to_owned()),
            }],
        }],
        ..Default::default()
    };
    let _: IncrementalAlterConfigsResponse = wire.call(1, &configure);
    let delete = DeleteTopicsRequest {
        topics: vec![DeleteTopicState {
            name: None,
            topic_id: id,
        }],
        timeout_ms: 10_000,
        ..Default::default()
    };
    let _: DeleteTopicsResponse = wire.call(6, &delete);

    let printed = broker.printed();
    let lines: Vec<_> = printed
        .lines()
        .filter(|line| line.contains("orders"))
        .collect();
    let events = [
        "topic created with 2 partitions",
        "topic grown to 3 partitions",
        "topic configuration changed: retention.ms",
        "topic deleted",
    ];
    assert_eq!(lines.len(), events.len(), "{printed}");
    for (line, event) in lines.iter().zip(events) {
        let id = format!("id={id}");
        for part in ["INFO", event, &id, "User:ANONYMOUS", "client_id=\"wire\""] {
            assert!(line.contains(part), "{part}: {line}");
        }
    }
}

#[test]
fn every_error_that_a_client_is_told_is_counted() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let _: DescribeAclsResponse = wire.call(3, &DescribeAclsRequest::default());
    let _: DescribeAclsResponse = wire.call(3, &DescribeAclsRequest::default());
    let unknown = DeleteTopicsRequest {
        topic_names: vec!["nowhere".to_owned()],
        ..Default::default()
    };
    let _: DeleteTopicsResponse = wire.call(1, &unknown);
    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    let name = "kafka_network_requestmetrics_errors_total";
    for line in [
        format!("{name}{{request=\"DescribeAcls\",error=\"54\"}} 2"),
        format!("{name}{{request=\"DeleteTopics\",error=\"3\"}} 1"),
    ] {
        assert!(
            metrics.lines().any(|found| found == line),
            "{line}: {metrics}"
        );
    }
}

/// An old client that is refused can be found by its client id.
#[test]
fn a_refused_version_is_logged_with_the_client_id() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    // Produce version 2, which Kafka 4 has dropped, from the client "ancient".
    wire.stream
        .write_all(b"\0\0\0\x11\0\0\0\x02\0\0\0\x01\0\x07ancient")
        .unwrap();
    assert!(wire.is_closed());
    wait::until("the line is written", || {
        let printed = broker.printed();
        let line = printed.lines().find(|line| line.contains("ancient"))?;
        assert!(line.contains("Produce version 2 is not served"), "{line}");
        assert!(!line.contains("left out"), "{line}");
        Some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn log_lines_are_json_objects_where_that_was_asked_for() {
    let mut broker = Setup::default().flags(&["--log-format", "json"]).start();
    create_topic(&broker, "machine", 1, &[]).await;
    // Send a bad frame, so that the broker has a problem to log.
    let mut wire = Wire::connect(&broker);
    wire.stream.write_all(&[0, 0, 0, 4, 1, 2, 3, 4]).unwrap();
    assert!(wire.is_closed());
    assert!(broker.stop().success());
    let printed = broker.printed();
    assert!(!printed.is_empty());
    for line in printed.lines() {
        let event: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"));
        for field in ["timestamp", "level", "message"] {
            assert!(event[field].is_string(), "{field}: {line}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_and_a_stop_are_told_in_a_few_readable_lines() {
    let mut broker = Broker::start();
    assert!(broker.stop().success());
    let printed = broker.printed();
    println!("{printed}");
    let lines = printed.lines().count();
    assert!((2..20).contains(&lines), "{printed}");
    assert!(printed.contains(&broker.bootstrap()), "{printed}");
    assert!(!printed.contains('\u{1b}'), "colours in a file: {printed}");
}
