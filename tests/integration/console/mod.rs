//! The web console over plain HTTP: its routes, its login, and its defences. `tests/browser` has
//! the tests that need a browser.

mod audit;
mod bucket;
pub(crate) mod confirmations;
mod figures;
mod forms;
mod listener;
mod login;
mod mirrors;
mod proxy;
mod records;
mod rights;
mod routes;
mod tasks;
mod upkeep;
pub(crate) mod visitor;
mod zones;

use odradek_harness::{
    broker::{Broker, Setup},
    port,
};

use crate::cli::said;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The password of the PLAIN users `admin`, `alice` and `nobody`.
const PASSWORD: &str = "spool-of-thread";

/// A broker whose console has no login.
fn open() -> Setup {
    Setup::default()
        .set("node.id", "1")
        .set("offsets.topic.num.partitions", "1")
        .set("console.listener", "127.0.0.1:0")
}

/// A broker with users and ACLs. The listener between brokers allows everything, so a test fails
/// if the console uses that listener.
fn protected() -> Setup {
    let users = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_admin=\"{PASSWORD}\" user_alice=\"{PASSWORD}\" user_nobody=\"{PASSWORD}\";"
    );
    open()
        .listener("SASL_PLAINTEXT", port::unused())
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set(
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            &users,
        )
        .set("connection.failed.authentication.delay.ms", "1")
        .set("authorizer.class.name", AUTHORIZER)
        .set("super.users", "User:ANONYMOUS;User:admin")
}

/// Runs a tool that must succeed, and returns its output.
fn tool(broker: &Broker, arguments: &str) -> String {
    let (code, output, error) = said(broker, arguments, "");
    assert_eq!(code, 0, "{arguments}: {output}{error}");
    output
}

/// Creates a topic with two records, and commits its end for a group.
fn fill(broker: &Broker, topic: &str, group: &str) {
    tool(broker, &format!("topics --create --topic {topic}"));
    let produce = format!("console-producer --topic {topic}");
    assert_eq!(said(broker, &produce, "first\nsecond\n").0, 0);
    let reset = "consumer-groups --reset-offsets --to-latest --execute";
    tool(broker, &format!("{reset} --topic {topic} --group {group}"));
}
