//! One list of commands for every set of tools and every broker. An administrator sets up users,
//! ACLs and quotas. Then clients with good and bad credentials try each protected listener.

use std::process::Stdio;

use anyhow::Context;
use regex::Regex;

use super::setup::{Client, Setup};
use crate::tools::Tools;

/// The administrator's commands, each with a text that it prints. They can be repeated.
const ADMINISTRATION: &[(&str, &str)] = &[
    ("topics --create --if-not-exists --topic orders", ""),
    (
        "configs --alter --user alice --add-config SCRAM-SHA-512=[password=a]",
        "Completed updating config for user alice.",
    ),
    (
        "configs --alter --user bob --add-config SCRAM-SHA-512=[password=b]",
        "Completed updating config for user bob.",
    ),
    (
        "configs --alter --entity-type users --entity-default --entity-type clients \
         --entity-name app --add-config consumer_byte_rate=10485760,request_percentage=12.5",
        "Completed updating default config for users in the cluster.",
    ),
    (
        "configs --alter --ip 10.0.0.1 --add-config connection_creation_rate=5",
        "Completed updating config for ip 10.0.0.1.",
    ),
    (
        "acls --add --allow-principal User:alice --operation All --topic orders",
        "principal=User:alice, host=*, operation=ALL, permissionType=ALLOW",
    ),
    (
        "configs --describe --entity-type users --entity-type clients",
        "Quota configs for the default user-principal, client-id 'app' are \
         consumer_byte_rate=1.048576E7, request_percentage=12.5",
    ),
    (
        "configs --describe --entity-type ips",
        "Quota configs for ip '10.0.0.1' are connection_creation_rate=5.0",
    ),
];

/// The command that each client tries. alice is allowed to run it, and bob is not.
const ATTEMPT: &str = "configs --alter --topic orders --add-config retention.ms=86400000";

/// Whether a command succeeds, and a pattern in its output.
type Expected<'a> = (bool, &'a str);

const SERVED: Expected<'_> = (true, "Completed updating config for topic orders");
const NO_RIGHT: Expected<'_> = (false, "Topic authorization failed");
const BAD_PASSWORD: Expected<'_> = (false, "Authentication failed");
const BAD_CERTIFICATE: Expected<'_> = (false, "SslAuthenticationException|fatal alert");

/// Runs all commands against the running broker. Prints and counts the unexpected results.
pub(super) fn check(setup: &Setup, tools: &Tools, label: &str) -> anyhow::Result<usize> {
    let mut commands = 0;
    let mut failures = 0;
    let mut run = |client: Client, line: &str, (succeeds, pattern): Expected<'_>| {
        let (tool, arguments) = line.split_once(' ').context("find the tool")?;
        let mut command = tools.command(tool)?;
        command.args(["--bootstrap-server", &setup.address(client.listener)]);
        command
            .arg("--command-config")
            .arg(setup.client_file(client)?);
        let output = command
            .args(arguments.split(' '))
            .stdin(Stdio::null())
            .output()?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        commands += 1;
        if output.status.success() != succeeds || !Regex::new(pattern)?.is_match(&printed) {
            failures += 1;
            println!("{label}: {line}\n{client:?} expected {pattern}, and got\n{printed:.800}");
        }
        anyhow::Ok(())
    };
    let administrator = Client {
        listener: "PLAINTEXT",
        certificate: None,
        login: None,
    };
    for (line, text) in ADMINISTRATION {
        run(administrator, line, (true, &regex::escape(text)))?;
    }
    for (client, expected) in attempts() {
        run(client, ATTEMPT, expected)?;
    }
    println!("clients: {label}: {commands} commands, {failures} unexpected results");
    Ok(failures)
}

fn attempts() -> [(Client, Expected<'static>); 12] {
    let tls = |certificate| Client {
        listener: "SSL",
        certificate,
        login: None,
    };
    let plain = |user, password| Client {
        listener: "SASL_PLAINTEXT",
        certificate: None,
        login: Some(["PLAIN", user, password]),
    };
    let scram = |certificate, user, password| Client {
        listener: "SASL_SSL",
        certificate,
        login: Some(["SCRAM-SHA-512", user, password]),
    };
    [
        (tls(Some("alice")), SERVED),
        (tls(Some("bob")), NO_RIGHT),
        (tls(Some("expired")), BAD_CERTIFICATE),
        (tls(None), BAD_CERTIFICATE),
        (plain("alice", "a"), SERVED),
        (plain("bob", "b"), NO_RIGHT),
        (plain("alice", "b"), BAD_PASSWORD),
        (scram(Some("alice"), "alice", "a"), SERVED),
        // The principal comes from the SASL login, not from the certificate.
        (scram(Some("alice"), "bob", "b"), NO_RIGHT),
        (scram(Some("alice"), "alice", "b"), BAD_PASSWORD),
        (scram(Some("expired"), "alice", "a"), BAD_CERTIFICATE),
        (scram(None, "alice", "a"), BAD_CERTIFICATE),
    ]
}
