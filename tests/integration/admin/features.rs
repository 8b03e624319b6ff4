//! Feature levels that the whole cluster agrees on. They go up, and enable metadata that earlier
//! brokers could not read.

use std::process::Command;

use odradek_harness::{
    broker::{Broker, Setup},
    program,
};

use crate::released::golden;

/// Exit code, standard output and standard error of a tool.
fn tool(broker: &Broker, name: &str, arguments: &str) -> (i32, String, String) {
    let mut tool = Command::new(program::cli());
    tool.arg(name);
    let bootstrap = ["--bootstrap-server", &broker.bootstrap()].map(str::to_owned);
    let mut before = Vec::new();
    let mut after = Vec::new();
    if name == "features" {
        before.extend(bootstrap);
    } else {
        after.extend(bootstrap);
    }
    tool.args(before)
        .args(arguments.split_whitespace())
        .args(after);
    let output = tool.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap();
    (code, text(output.stdout), text(output.stderr))
}

fn level(broker: &Broker) -> String {
    let (_, described, _) = tool(broker, "features", "describe");
    let (_, described) = described.split_once("metadata.version").unwrap();
    let level = described.split("FinalizedVersionLevel: ").nth(1).unwrap();
    level.split_whitespace().next().unwrap().to_owned()
}

/// The cluster was created by a program that knew only the first level.
#[test]
fn the_metadata_of_an_older_cluster_is_raised_at_the_start_and_never_lowered() {
    let broker = Setup::default().start_on(golden::restore);
    assert_eq!(level(&broker), "4.4-IV1");
    let (code, said, _) = tool(
        &broker,
        "features",
        "downgrade --feature metadata.version=24",
    );
    assert!(code == 1 && said.contains("would be lost"), "{said}");
}

#[test]
fn a_new_cluster_has_the_newer_transactions_and_an_older_one_gets_them_by_an_upgrade() {
    let has_newer = |broker: &Broker| {
        let (_, described, _) = tool(broker, "features", "describe");
        let line = described
            .lines()
            .find(|it| it.contains("transaction.version"));
        line.unwrap().contains("FinalizedVersionLevel: 2")
    };
    assert!(has_newer(&Broker::start()));
    let older = Setup::default().start_on(golden::restore);
    assert!(!has_newer(&older));
    let (code, _, error) = tool(
        &older,
        "features",
        "upgrade --feature transaction.version=2",
    );
    assert_eq!(code, 0, "{error}");
    assert!(has_newer(&older));
}
