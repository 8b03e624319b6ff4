//! The audit log. `cargo xtask security` checks the denials and accesses of all other APIs.

use std::{fs, process::Command};

use odradek_harness::{
    broker::{Broker, Setup},
    cluster::Plan,
    http, port, program, wait,
};
use odradek_protocol::ErrorCode;
use serde_json::Value;
use tempfile::TempDir;

use super::{
    audit_changes::{Sent, send_all},
    sasl::{choose, connect, say},
};
use crate::{cli::said, raw::wire::Wire};

/// The audit file of one broker.
pub(crate) struct AuditFile(TempDir);

impl AuditFile {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    pub(crate) fn path(&self) -> String {
        self.0.path().join("audit.log").display().to_string()
    }

    fn text(&self) -> String {
        fs::read_to_string(self.path()).unwrap_or_default()
    }

    /// Principal, API, resource and outcome of each event of a kind.
    pub(crate) fn lines(&self, kind: &str) -> Vec<String> {
        let text = self.text();
        let events = text
            .lines()
            .filter_map(|it| serde_json::from_str::<Value>(it).ok());
        let paths = [
            "/actor/user/name",
            "/api/operation",
            "/auth_protocol",
            "/resources/0/name",
            "/unmapped/outcome",
        ];
        let line = |event: Value| {
            let parts = paths.iter().filter_map(|it| event.pointer(it)?.as_str());
            parts.collect::<Vec<_>>().join(" ")
        };
        events
            .filter(|it| it["unmapped"]["kind"] == kind)
            .map(line)
            .collect()
    }

    pub(crate) fn wait_for(&self, kind: &str, line: &str) {
        wait::until(line, || self.lines(kind).into_iter().find(|it| it == line));
    }

    /// The changes are exactly these requests, each with the outcome that its client saw.
    fn assert_changes(&self, sent: &Sent) {
        let lines = wait::until("all changes", || {
            Some(self.lines("change")).filter(|it| 2 * sent.len() <= it.len())
        });
        assert_eq!(lines.len(), 2 * sent.len(), "{lines:#?}");
        for (pair, (api, resource, errors)) in lines.chunks(2).zip(sent) {
            let line = |outcome| format!("User:ANONYMOUS {api} {resource} {outcome}");
            let outcomes = match errors.first() {
                None => ["success"; 2],
                Some(code) if code.retriable() => ["failure", "unknown"],
                Some(_) => ["failure"; 2],
            };
            assert!(
                pair[0] == line("attempt") && outcomes.map(line).contains(&pair[1]),
                "{pair:?} {errors:?}"
            );
        }
    }
}

fn with_acls(setup: Setup, file: &AuditFile, port: u16) -> Setup {
    let users = "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=a;";
    let protocols = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT";
    setup
        .listener("SASL_PLAINTEXT", port)
        .set("listener.security.protocol.map", protocols)
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", users)
        .set(
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        .set("super.users", "User:ANONYMOUS")
        .set("audit.output", &file.path())
}

fn log_in(port: u16, password: &str) -> Wire {
    let mut wire = connect(port);
    choose(&mut wire, "PLAIN");
    say(&mut wire, format!("\0alice\0{password}").as_bytes());
    wire
}

#[test]
fn a_broker_enforces_its_acls_if_the_controller_has_no_authorizer() {
    let file = AuditFile::new();
    let port = port::unused();
    let plan = Plan::of([(1, port::unused())]);
    let mut controller = plan.launch_static(1, Setup::default());
    controller.wait_until_ready();
    let _broker = with_acls(plan.setup(2), &file, port)
        .set("process.roles", "broker")
        .start_on(|log_dir| plan.format(2, "", log_dir, &[]));
    let sent = send_all(&mut log_in(port, "a"));
    wait::until("a denial of each request", || {
        let denials = file.lines("denial");
        let has_denial = |api| {
            denials
                .iter()
                .any(|it| it.starts_with(&format!("User:alice {api} ")))
        };
        sent.iter().all(|it| has_denial(&it.0)).then_some(())
    });
    let changes = file.lines("change");
    assert!(
        !changes.iter().any(|it| it.starts_with("User:alice")),
        "{changes:?}"
    );
}

#[test]
fn each_change_is_recorded_once_by_the_broker_that_has_the_client() {
    let files = [AuditFile::new(), AuditFile::new()];
    let ports = [port::unused(), port::unused()];
    let plan = Plan::of([(1, port::unused())]);
    let mut controller = plan.launch_static(1, with_acls(Setup::default(), &files[0], ports[0]));
    controller.wait_until_ready();
    let broker = with_acls(plan.setup(2), &files[1], ports[1])
        .set("process.roles", "broker")
        .start_on(|log_dir| plan.format(2, "", log_dir, &[]));
    for (place, node) in [(1, &broker), (0, &controller)] {
        let file = &files[place];
        assert!(!file.text().contains("alice"), "{}", file.text());
        log_in(ports[place], "hunter2");
        let denied = send_all(&mut log_in(ports[place], "a"));
        file.assert_changes(&send_all(&mut Wire::connect(node)));
        let denials = file.lines("denial");
        for (api, ..) in denied {
            assert!(
                denials
                    .iter()
                    .any(|it| it.starts_with(&format!("User:alice {api} "))),
                "{api}"
            );
        }
        assert_eq!(
            file.lines("login"),
            ["User:alice PLAIN failure", "User:alice PLAIN success"]
        );
        assert!(file.text().contains("super.users") && !file.text().contains("hunter2"));
    }
}

#[test]
fn without_an_authorizer_changes_accesses_and_the_admin_port_are_recorded() {
    let file = AuditFile::new();
    let broker = Broker::start_with(&[("audit.output", &file.path())]);
    file.assert_changes(&send_all(&mut Wire::connect(&broker)));
    let alter = "configs --alter --entity-type brokers --entity-default --add-config";
    said(
        &broker,
        &format!("{alter} ssl.keystore.password=hunter2"),
        "",
    );
    said(&broker, &format!("{alter} audit.events=change"), "");
    said(
        &broker,
        &format!("{alter} audit.events=[change,access]"),
        "",
    );
    wait::until("the new kinds", || {
        file.text().find("audit.events=change,access")
    });
    assert!(file.text().contains(r#""old":"change""#) && !file.text().contains("hunter2"));
    said(&broker, "console-producer --topic orders", "a\n");
    said(
        &broker,
        "console-consumer --topic orders --partition 0 --offset 0 --max-messages 1",
        "",
    );
    said(&broker, "topics --delete --topic orders", "");
    http::post(broker.admin_port(), "/v1/brokers/1/cordon").unwrap();
    file.wait_for("change", "User:ANONYMOUS Metadata orders success");
    file.wait_for("access", "User:ANONYMOUS Produce orders success");
    file.wait_for("access", "User:ANONYMOUS Fetch orders success");
    file.wait_for(
        "change",
        "User:ANONYMOUS AdminPort /v1/brokers/1/cordon success",
    );

    let question = [
        "audit",
        "--resource",
        "orders",
        "--operation",
        "DeleteTopics",
    ];
    let answer = Command::new(program::cli())
        .args(question)
        .arg(file.path())
        .output()
        .unwrap();
    let answer = String::from_utf8(answer.stdout).unwrap();
    assert!(
        answer.lines().count() == 2 && answer.contains("User:ANONYMOUS"),
        "{answer}"
    );
}

#[test]
fn a_broken_sink_refuses_each_change_and_no_login_produce_or_fetch() {
    let file = AuditFile::new();
    let port = port::unused();
    let broker = with_acls(Setup::default(), &file, port)
        .set("audit.failure", "refuse-changes")
        .set("audit.events", "login,access")
        .start();
    let is_done = |arguments| said(&broker, arguments, "").0 == 0;
    wait::until("a topic", || {
        is_done("topics --create --topic orders").then_some(())
    });
    let moved = TempDir::new().unwrap();
    fs::rename(&file.0, &moved).unwrap();
    for (api, _, errors) in send_all(&mut Wire::connect(&broker)) {
        assert_eq!(errors.first(), Some(&ErrorCode::PolicyViolation), "{api}");
    }
    log_in(port, "a");
    assert_eq!(said(&broker, "console-producer --topic orders", "a\n").0, 0);
    assert!(is_done(
        "console-consumer --topic orders --partition 0 --offset 0 --max-messages 1"
    ));
    let (_, output, error) = said(&broker, "topics --delete --topic orders", "");
    assert!((output + &error).contains("audit.failure"));
    fs::create_dir(&file.0).unwrap();
    wait::until("the deletion", || {
        is_done("topics --delete --topic orders").then_some(())
    });
    file.wait_for("login", "User:alice PLAIN success");
    file.wait_for("change", "User:ANONYMOUS DeleteTopics orders failure");
}

#[test]
fn a_controller_that_allows_more_makes_no_change_without_a_record() {
    let file = AuditFile::new();
    let port = port::unused();
    let plan = Plan::of([(1, port::unused())]);
    let mut controller = plan.launch_static(1, Setup::default());
    controller.wait_until_ready();
    let _broker = with_acls(plan.setup(2), &file, port)
        .set("process.roles", "broker")
        .set("audit.failure", "refuse-changes")
        .start_on(|log_dir| plan.format(2, "", log_dir, &[]));
    for (api, _, errors) in send_all(&mut log_in(port, "a")) {
        assert!(
            format!("{errors:?}").contains("AuthorizationFailed"),
            "{api}"
        );
    }
}
