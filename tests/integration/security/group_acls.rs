//! ACLs for the groups in a token. `crates/security` tests the forms of the claim.

use std::time::UNIX_EPOCH;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    cluster::Plan,
    http, port,
};
use odradek_protocol::{
    ErrorCode,
    acl::Operation,
    messages::{
        create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse},
        metadata::{MetadataRequest, MetadataResponse},
    },
};
use odradek_security::oauth::Login;
use serde_json::{Value, json};

use super::{
    oauth::{MODULE, key, key_set, log_in},
    sasl::{choose, say},
};
use crate::{
    cli::{said, said_by},
    raw::wire::Wire,
};

fn token(user: &str, groups: &[&str]) -> String {
    let end = UNIX_EPOCH.elapsed().unwrap().as_secs() + 3600;
    let realm = json!({"groups": groups});
    let claims = json!({"iss": "id", "aud": "kafka", "sub": user, "exp": end, "realm": realm});
    let parts = [json!({"alg": "EdDSA", "kid": "1"}), claims];
    let signed = parts.map(|it| BASE64.encode(it.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(key(1).sign(signed.as_bytes())))
}

fn with_groups(setup: Setup, files: &Authority, port: u16) -> Setup {
    let url = format!("file:{}", files.write("keys", &key_set(1)));
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let claim = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.groups.claim.name";
    let protocols = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT";
    setup
        .listener("SASL_PLAINTEXT", port)
        .set("listener.security.protocol.map", protocols)
        .set("sasl.enabled.mechanisms", "OAUTHBEARER")
        .set("sasl.oauthbearer.jwks.endpoint.url", &url)
        .set("sasl.oauthbearer.expected.issuer", "id")
        .set("sasl.oauthbearer.expected.audience", "kafka")
        .set(claim, "realm.groups")
        .set("authorizer.class.name", authorizer)
        .set("super.users", "User:ANONYMOUS;User:root;Group:ops")
        .set("admin.token.file", &files.write("admin", "secret"))
}

fn tool(broker: &Broker, arguments: &str) {
    let (code, output, error) = said(broker, arguments, "");
    assert_eq!(code, 0, "{arguments}: {output}{error}");
}

fn add_acls(broker: &Broker) {
    for acl in [
        "--allow-principal Group:ops --operation All --group *",
        "--deny-principal Group:interns --operation Create --operation Write",
    ] {
        tool(broker, &format!("acls --add {acl} --topic *"));
    }
}

fn create(wire: &mut Wire, name: &str) -> ErrorCode {
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.to_owned(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        ..Default::default()
    };
    let response: CreateTopicsResponse = wire.call(7, &request);
    response.topics[0].error_code
}

/// Whether the authorized operations of any topic include Write.
fn may_write(wire: &mut Wire) -> bool {
    let request = MetadataRequest {
        topics: None,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let response: MetadataResponse = wire.call(12, &request);
    let mut topics = response.topics.iter();
    let write = 1 << Operation::Write.number();
    topics.any(|it| it.topic_authorized_operations & write != 0)
}

#[test]
fn groups_decide_forwarded_requests_and_change_with_a_re_authentication() {
    let files = [Authority::new(), Authority::new()];
    let port = port::unused();
    let plan = Plan::of([(1, port::unused())]);
    let voter = with_groups(Setup::default(), &files[0], port::unused());
    let mut controller = plan.launch_static(1, voter);
    controller.wait_until_ready();
    let broker = with_groups(plan.setup(2), &files[1], port)
        .set("process.roles", "broker")
        .start_on(|log_dir| plan.format(2, "", log_dir, &[]));
    add_acls(&broker);

    let (mut wire, _) = log_in(port, &token("alice", &["ops"])).unwrap();
    assert_eq!(create(&mut wire, "first"), ErrorCode::None);
    for (groups, expected) in [
        (vec!["ops", "interns"], ErrorCode::TopicAuthorizationFailed),
        (vec!["ops"], ErrorCode::None),
        (vec![], ErrorCode::TopicAuthorizationFailed),
    ] {
        choose(&mut wire, "OAUTHBEARER");
        let message = Login::encode(&token("alice", &groups).into(), &[]);
        assert_eq!(say(&mut wire, &message).error_code, ErrorCode::None);
        assert_eq!(create(&mut wire, "second"), expected, "{groups:?}");
        assert_eq!(may_write(&mut wire), !expected.is_error(), "{groups:?}");
    }
}

#[test]
fn groups_count_for_dead_letters_and_explanations() {
    let files = Authority::new();
    let port = port::unused();
    let mut broker = with_groups(Setup::default(), &files, port).start();
    add_acls(&broker);
    let opt_in = "--config errors.deadletterqueue.group.enable=true";
    tool(&broker, &format!("topics --create --topic dlq.t {opt_in}"));
    for (groups, is_allowed, deciding) in [
        (vec!["ops", "interns"], false, "Group:interns"),
        (vec!["ops"], true, "Group:ops"),
    ] {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             sasl.jaas.config={MODULE};\nsasl.oauthbearer.token.endpoint.url=file:{}",
            files.write("token", &token("alice", &groups))
        );
        let command = format!(
            "configs --alter --entity-type groups --entity-name workers --command-config {} \
             --add-config errors.deadletterqueue.topic.name=dlq.t",
            files.write("login", &login)
        );
        let (code, _, error) = said_by(&format!("127.0.0.1:{port}"), &command, "");
        assert_eq!(code == 0, is_allowed, "{error}");

        let path = format!(
            "/v1/why-denied?principal=User:alice&operation=Write&resource=Topic:t&group={}",
            groups.join("&group=")
        );
        let (_, why) = http::get_with_token(broker.admin_port(), &path, "secret").unwrap();
        let why: Value = serde_json::from_str(&why).unwrap();
        assert_eq!(why["allowed"], is_allowed);
        assert_eq!(why["acl"]["principal"], deciding);
    }
    assert!(broker.stop().success());
    broker.start_again();
    broker.wait_for_line("the stored ACLs for Group: principals apply");
}

#[test]
fn a_token_with_malformed_groups_is_refused_and_counted() {
    let files = Authority::new();
    let port = port::unused();
    let broker = with_groups(Setup::default(), &files, port).start();
    assert!(log_in(port, &token("alice", &[])).is_some());
    assert!(log_in(port, &token("alice", &[""])).is_none());
    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    let labels = "listener=\"SASL_PLAINTEXT\",reason=\"malformed\"";
    let line = format!("odradek_oauth_group_refusals_total{{{labels}}} 1");
    assert!(metrics.contains(&line), "{line}");
}
