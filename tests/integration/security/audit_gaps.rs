//! The audit log shows its gaps, has nothing false or secret, and no client pushes others out.

use std::{fs, process::Command};

use odradek_harness::{broker::Broker, certificates::Authority, port, program, wait};
use odradek_protocol::{
    acl::{ALLOW, ANY, LITERAL, Operation, ResourceType},
    messages::{
        create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse},
    },
};

use super::{audit::AuditFile, refused, tls};
use crate::{cli::said, raw::wire::Wire};

const AUTHORIZER: (&str, &str) = (
    "authorizer.class.name",
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
);
const SUPER_USER: (&str, &str) = ("super.users", "User:ANONYMOUS");

/// The exit code and the whole output of `odradek audit`.
fn search(file: &AuditFile, filter: &str) -> (i32, String) {
    let mut command = Command::new(program::cli());
    command.arg("audit").args(filter.split_whitespace());
    let output = command.arg(file.path()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code().unwrap(), text.unwrap())
}

#[test]
fn a_search_proves_a_clean_restart_and_names_a_start_without_lines_and_a_kill() {
    let file = AuditFile::new();
    let mut broker = Broker::start_with(&[("audit.output", &file.path())]);
    let wait_for_starts = |count| {
        let starts = || {
            search(&file, "--operation Start")
                .1
                .matches(" Start ")
                .count()
        };
        wait::until("the start's event", || (starts() == count).then_some(()));
        search(&file, "")
    };
    broker.stop();
    broker.start_again();
    let (code, text) = wait_for_starts(2);
    assert!(code == 0 && text.contains("No event of node"), "{text}");

    for output in ["", &file.path()] {
        broker.stop();
        broker.set("audit.output", output);
        broker.start_again();
    }
    let (code, text) = wait_for_starts(3);
    assert!(code == 1 && text.contains("1 of its starts"), "{text}");

    broker.kill();
    broker.start_again();
    assert!(wait_for_starts(4).1.contains("it was killed"));
}

#[test]
fn each_acl_that_one_filter_removes_has_its_event() {
    let file = AuditFile::new();
    let broker = Broker::start_with(&[AUTHORIZER, SUPER_USER, ("audit.output", &file.path())]);
    said(
        &broker,
        "configs --alter --broker-defaults --add-config audit.events=login",
        "",
    );
    let mut wire = Wire::connect(&broker);
    for thousand in 0..12 {
        let creations = (0..1000).map(|number| AclCreation {
            resource_type: ResourceType::Topic.number(),
            resource_name: format!("{thousand}-{number:0200}"),
            resource_pattern_type: LITERAL,
            principal: format!("User:{number:0200}"),
            host: "*".to_owned(),
            operation: Operation::Read.number(),
            permission_type: ALLOW,
        });
        let creations = creations.collect();
        let _: CreateAclsResponse = wire.call(1, &CreateAclsRequest { creations });
    }
    said(
        &broker,
        "configs --alter --broker-defaults --delete-config audit.events",
        "",
    );
    wait::until("changes are recorded", || {
        let text = fs::read_to_string(file.path()).unwrap();
        (text.matches("audit.events=login,change").count() == 2).then_some(())
    });
    let filters = vec![DeleteAclsFilter {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }];
    let _: DeleteAclsResponse = wire.call(1, &DeleteAclsRequest { filters });
    wait::until("the attempt and all outcomes", || {
        let text = fs::read_to_string(file.path()).unwrap();
        (text.matches("DeleteAcls").count() == 12_001).then_some(())
    });
}

#[test]
fn a_pasted_key_and_the_admin_tool_leave_no_secret_and_no_denial() {
    const LINE: &str = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg";
    let file = AuditFile::new();
    let files = Authority::new();
    let token = files.write("token", "secret");
    let broker = Broker::start_with(&[
        AUTHORIZER,
        SUPER_USER,
        ("node.id", "1"),
        ("audit.output", &file.path()),
        ("admin.token.file", &token),
    ]);
    let pasted = files.write("new", &format!("ssl.keystore.key=-----BEGIN\n{LINE}\n"));
    let alter = format!("configs --alter --broker 1 --add-config-file {pasted}");
    assert_eq!(said(&broker, &alter, "").0, 1);
    let cordon = format!("broker cordon 1 --token-file {token}");
    assert_eq!(said(&broker, &cordon, "").0, 0);
    file.wait_for(
        "change",
        "Token:admin AdminPort /v1/brokers/1/cordon success",
    );
    file.wait_for("change", "User:ANONYMOUS IncrementalAlterConfigs 1 failure");
    assert!(!fs::read_to_string(file.path()).unwrap().contains(LINE));
    assert_eq!(file.lines("denial"), [""; 0]);
}

#[test]
fn a_denied_deletion_is_found_as_a_deletion_and_is_no_change() {
    let file = AuditFile::new();
    let broker = Broker::start_with(&[AUTHORIZER, ("audit.output", &file.path())]);
    let request = odradek_protocol::messages::delete_topics::DeleteTopicsRequest {
        topic_names: vec!["orders".to_owned()],
        ..Default::default()
    };
    let _: odradek_protocol::messages::delete_topics::DeleteTopicsResponse =
        Wire::connect(&broker).call(3, &request);
    file.wait_for("denial", "User:ANONYMOUS DeleteTopics orders denied");
    let (_, text) = search(&file, "--operation delete --outcome denied --json");
    assert!(text.contains(r#""activity_name":"Delete""#), "{text}");
    assert_eq!(file.lines("change"), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_certificate_is_found_under_its_principal() {
    let file = AuditFile::new();
    let authority = Authority::new();
    let port = port::unused();
    let mut keys = tls::trusting(&authority, port);
    keys.push(("ssl.keystore.location", authority.issue("alice")));
    let settings = [
        ("ssl.client.auth", "required"),
        ("ssl.crl.location", &authority.revoke(1, &["alice"], 2100)),
        ("ssl.principal.mapping.rules", "RULE:^CN=([^,]*).*$/$1/"),
        ("audit.output", &file.path()),
    ];
    let _broker = tls::broker(&authority, port, &settings);
    refused(&keys).await;
    file.wait_for("login", "User:alice TLS failure");
}
