//! Log levels that change while the broker runs.

use odradek_harness::broker::Broker;
use odradek_protocol::ErrorCode::{ClusterAuthorizationFailed, InvalidConfig, InvalidRequest};

use crate::{
    cli::said,
    raw::config::{APPEND, DELETE, LOGGERS, SET, SUBTRACT, accepted, alter, changes, set, value},
};

const API: &str = "odradek_broker.api";

#[test]
fn the_tool_turns_debug_lines_on_and_off_until_the_next_start() {
    let mut broker = Broker::start_with(&[("node.id", "1")]);
    let configs = |arguments: &str| {
        let tool = "configs --entity-type broker-loggers --entity-name 1";
        let (code, output, error) = said(&broker, &format!("{tool} {arguments}"), "");
        assert_eq!(code, 0, "{error}");
        output
    };
    let logged = || broker.printed().matches("DescribeConfigs request").count();
    assert!(configs("--describe").contains("  root=INFO sensitive=false synonyms={}\n"));
    configs(&format!("--alter --add-config root=FATAL,{API}=DEBUG"));
    broker.wait_for_line("the level of root is now FATAL");
    assert_eq!(logged(), 0);
    configs(&format!("--alter --delete-config {API}"));
    broker.wait_for_line("is now unset");
    assert_eq!(logged(), 1);
    assert_eq!(value(&broker, LOGGERS, "1", API).0, "FATAL");
    set(&broker, LOGGERS, "1", "root", "WARN");
    broker.wait_for_line("is now WARN");
    assert_eq!(logged(), 1);

    broker.stop();
    broker.start_again();
    assert_eq!(value(&broker, LOGGERS, "1", API).0, "INFO");
}

#[test]
fn a_refused_or_validated_request_changes_no_level() {
    let broker = Broker::start_with(&[
        ("node.id", "1"),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("allow.everyone.if.no.acl.found", "true"),
    ]);
    let valid = (API, SET, Some("TRACE"));
    for (name, mistake, expected) in [
        ("1", ("kafka.nothing", SET, Some("INFO")), InvalidConfig),
        ("1", ("kafka.nothing", DELETE, None), InvalidConfig),
        ("1", ("root", SET, Some("debug")), InvalidConfig),
        ("1", ("root", SET, None), InvalidRequest),
        ("1", ("root", DELETE, None), InvalidRequest),
        ("1", ("root", APPEND, Some("INFO")), InvalidRequest),
        ("1", ("root", SUBTRACT, Some("INFO")), InvalidRequest),
        ("1", valid, InvalidRequest),
        ("2", ("root", SET, Some("INFO")), InvalidRequest),
        ("", ("root", SET, Some("INFO")), InvalidRequest),
    ] {
        let request = vec![changes(LOGGERS, name, &[valid, mistake])];
        assert_eq!(alter(&broker, request, false)[0].0, expected, "{mistake:?}");
    }
    let request = |times| vec![changes(LOGGERS, "1", &[valid]); times];
    assert_eq!(alter(&broker, request(1), true), [accepted()]);
    assert_eq!(alter(&broker, request(2), false)[0].0, InvalidRequest);
    let acl = "acls --add --allow-principal User:* --cluster --operation DescribeConfigs \
               --operation Describe";
    assert_eq!(said(&broker, acl, "").0, 0);
    assert_eq!(
        alter(&broker, request(1), false)[0].0,
        ClusterAuthorizationFailed
    );
    assert_eq!(value(&broker, LOGGERS, "1", API).0, "INFO");
}
