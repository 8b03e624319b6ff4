//! Topic policies, as the command-line tools and other clients see them.

use odradek_harness::{broker::Broker, http};
use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_configs::{AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse},
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
    },
};

use crate::{cli::said, raw::wire::Wire};

const ALL: &str = "configs --alter --entity-type brokers --entity-default";
const TOPIC: &str = "configs --alter --entity-type topics --entity-name t";
const CREATE: &str = "topics --create --topic t";

/// Runs a tool. It must succeed if `refusal` is empty, and otherwise fail with that text.
pub(super) fn expect(broker: &Broker, command: &str, options: &str, refusal: &str) {
    let (code, out, error) = said(broker, &format!("{command} {options}"), "");
    let text = format!("{out}{error}");
    assert_eq!(code == 0, refusal.is_empty(), "{options}: {text}");
    assert!(text.contains(refusal), "{options}: {text}");
}

#[test]
fn the_tools_name_the_rule_that_refuses_a_change() {
    let partitions = "topic.policy.partitions.max=2";
    let retention = "topic.policy.retention.ms.max=9000";
    let one = "configs --alter --entity-type brokers --entity-name 1";
    let broker = Broker::start_with(&[("num.partitions", "3")]);
    expect(
        &broker,
        ALL,
        &format!("--add-config {partitions},{retention}"),
        "",
    );
    for (command, options, refusal) in [
        (
            ALL,
            "--add-config topic.policy.name.pattern=(a",
            "unclosed group",
        ),
        (
            ALL,
            "--add-config topic.policy.partitions.max=0",
            "1 or more",
        ),
        (
            one,
            "--add-config topic.policy.partitions.max=9",
            "only for all",
        ),
        (CREATE, "", partitions),
        (CREATE, "--replica-assignment 1,1,1", partitions),
        (CREATE, "--partitions 1", retention),
        (CREATE, "--partitions 1 --config retention.ms=9000", ""),
        ("topics --alter --topic t", "--partitions 3", partitions),
        ("topics --alter --topic t", "--partitions 2", ""),
        (TOPIC, "--add-config retention.ms=-1", retention),
        (TOPIC, "--delete-config retention.ms", retention),
    ] {
        expect(&broker, command, options, refusal);
    }
    for validate_only in [true, false] {
        let request = AlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: 2,
                resource_name: "t".to_owned(),
                configs: Vec::new(),
            }],
            validate_only,
        };
        let response: AlterConfigsResponse = Wire::connect(&broker).call(1, &request);
        assert_eq!(response.responses[0].error_code, ErrorCode::PolicyViolation);
    }
    expect(&broker, ALL, "--add-config log.retention.ms=9000", "");
    expect(&broker, TOPIC, "--delete-config retention.ms", "");
    expect(&broker, ALL, "--delete-config log.retention.ms", retention);
}

#[test]
fn a_refused_automatic_creation_is_logged_and_counted_and_internal_topics_pass() {
    let broker = Broker::start_with(&[
        ("topic.policy.name.pattern", "t"),
        ("auto.create.topics.enable", "true"),
    ]);
    let topics = ["other", "t"].map(|name| MetadataRequestTopic {
        name: Some(name.to_owned()),
        ..Default::default()
    });
    let request = MetadataRequest {
        topics: Some(topics.into()),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    let response: MetadataResponse = Wire::connect(&broker).call(12, &request);
    let codes: Vec<_> = response.topics.iter().map(|it| it.error_code).collect();
    assert_eq!(codes, [ErrorCode::PolicyViolation, ErrorCode::None]);
    broker.wait_for_line("would violate topic.policy.name.pattern=t");
    let reset = "consumer-groups --reset-offsets --to-latest --execute";
    expect(&broker, reset, "--topic t --group g", "");
    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    let line = "odradek_topic_policy_refusals_total{rule=\"topic.policy.name.pattern\"} 1";
    assert!(metrics.lines().any(|it| it == line), "{metrics}");
}
