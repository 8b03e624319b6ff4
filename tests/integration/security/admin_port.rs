//! The admin port of a protected broker: TLS, the token, and `/v1/why-denied`.

use std::net::TcpStream;

use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    http, wait,
};
use serde_json::{Value, json};

use crate::cli::said;

const OPEN_PATHS: [&str; 3] = ["/livez", "/readyz", "/metrics"];
const OTHER_PATHS: [&str; 10] = [
    "/v1/broker",
    "/v1/brokers/1",
    "/v1/bootstrap",
    "/v1/cluster",
    "/v1/groups/g",
    "/v1/record-deletions",
    "/v1/why-denied",
    "/v1/zones",
    "/metrics/../v1/broker",
    "/not-yet-invented",
];

fn with_authorizer() -> Setup {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    Setup::default()
        .set("node.id", "1")
        .set("authorizer.class.name", class)
        .set("super.users", "User:ANONYMOUS")
}

/// Checks that plain HTTP with this token reaches only the open paths.
fn check_refused(broker: &Broker, token: &str, expected: u16) {
    let status = |path| {
        http::get_with_token(broker.admin_port(), path, token)
            .unwrap()
            .0
    };
    assert_eq!(OPEN_PATHS.map(status), [200; 3]);
    assert_eq!(OTHER_PATHS.map(status), [expected; 10]);
}

#[test]
fn with_an_authorizer_and_no_token_file_only_probes_and_metrics_are_served() {
    let broker = with_authorizer().start();
    check_refused(&broker, "", 403);
    let (code, _, error) = said(&broker, "broker status", "");
    assert!(code == 1 && error.contains("admin.token.file"), "{error}");
}

#[test]
fn why_denied_names_the_acl_and_needs_the_token() {
    let files = Authority::new();
    let token = files.write("token", "secret\n");
    let broker = with_authorizer().set("admin.token.file", &token).start();
    check_refused(&broker, "wrong", 401);
    for acl in [
        "--allow-principal User:CN=al --operation Write --topic ord --resource-pattern-type prefixed",
        "--deny-principal User:* --deny-host 10.0.0.7 --operation All --topic orders",
    ] {
        let (code, _, error) = said(&broker, &format!("acls --add {acl}"), "");
        assert_eq!(code, 0, "{error}");
    }
    let ask = |query: &str| {
        let path = format!("/v1/why-denied?principal={query}");
        http::get_with_token(broker.admin_port(), &path, "secret").unwrap()
    };
    let why = |query| serde_json::from_str::<Value>(&ask(query).1).unwrap();

    let denied = why("User:CN%3Dal&operation=Write&resource=Topic:orders&host=10.0.0.7");
    let acl = json!({
        "resource_type": "TOPIC", "name": "orders", "pattern_type": "LITERAL",
        "principal": "User:*", "host": "10.0.0.7", "operation": "ALL", "permission_type": "DENY",
    });
    assert_eq!((&denied["allowed"], &denied["acl"]), (&json!(false), &acl));
    for (query, allowed, operation) in [
        (
            "User:CN%3Dal&operation=describe&resource=topic:orders",
            true,
            Some("WRITE"),
        ),
        (
            "User:CN%3Dal&operation=Read&resource=Topic:orders",
            false,
            None,
        ),
        (
            "User:bob&operation=DescribeConfigs&resource=Cluster",
            false,
            None,
        ),
        (
            "User:ANONYMOUS&operation=CLUSTER_ACTION&resource=Cluster",
            true,
            None,
        ),
    ] {
        let answer = why(query);
        assert_eq!(answer["allowed"], allowed, "{query}");
        assert_eq!(answer["acl"]["operation"].as_str(), operation, "{query}");
    }
    for query in [
        "al&operation=Read&resource=Cluster",
        "User:al&operation=Sing&resource=Cluster",
        "User:al&operation=Read&resource=orders",
        "User:al&operation=Read&resource=Cluster&host=here",
    ] {
        assert_eq!(ask(query).0, 400, "{query}");
    }
}

#[test]
fn the_tool_uses_tls_and_the_token_and_the_certificate_is_renewed() {
    let authority = Authority::new();
    let token = authority.write("token", "secret");
    let keystore = authority.issue("admin");
    let broker = with_authorizer()
        .set("admin.token.file", &token)
        .set("admin.ssl.enable", "true")
        .set("listener.name.admin.ssl.keystore.location", &keystore)
        .start();
    check_refused(&broker, "secret", 426);
    let cordon = |trusted: &Authority, options: &str| {
        let config = format!("ssl.truststore.location={}", trusted.trusted());
        let file = trusted.write("client.properties", &config);
        said(
            &broker,
            &format!("broker cordon 1 --command-config {file} {options}"),
            "",
        )
    };
    let with_token = format!("--token-file {token}");
    let (code, _, error) = cordon(&authority, "");
    assert!(code == 1 && error.contains("admin.token.file"), "{error}");
    let next = Authority::new();
    let (code, _, error) = cordon(&next, &with_token);
    assert!(
        code == 1 && error.contains("invalid peer certificate"),
        "{error}"
    );

    let renewed = std::fs::read_to_string(next.issue_until("admin", 2090)).unwrap();
    authority.write("admin.pem", &renewed);
    wait::until("the new certificate is in use", || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
        metrics.find("odradek_certificate_expiry_seconds{listener=\"ADMIN\"} 3786912000")
    });
    let (code, _, error) = cordon(&next, &with_token);
    assert_eq!(code, 0, "{error}");
}

#[test]
fn idle_connections_do_not_keep_probes_out() {
    let broker = Broker::start();
    let connect = |_| TcpStream::connect(("127.0.0.1", broker.admin_port())).unwrap();
    let _idle: Vec<_> = (0..100).map(connect).collect();
    assert_eq!(http::get(broker.admin_port(), "/readyz").unwrap().0, 200);
}
