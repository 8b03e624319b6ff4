//! The real broker and the real tools, in a few seconds. These are the only processes that a plain
//! `scripts/test` starts, so they need no client library.
#![allow(clippy::unwrap_used)]

use std::{ops::Range, process::Command};

use odradek_harness::{
    broker::{self, Broker},
    cluster::Plan,
    program, wait,
};

/// Runs a tool that must succeed, and returns its output.
fn tool(broker: &Broker, arguments: &str, input: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-c", r#"printf %s "$0" | exec "$@""#, input]);
    command.arg(program::cli()).args(arguments.split(' '));
    let output = broker::run(command.args(["--bootstrap-server", &broker.bootstrap()]));
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn records(numbers: Range<u32>) -> String {
    numbers.map(|number| number.to_string() + "\n").collect()
}

fn produce(broker: &Broker, numbers: Range<u32>) {
    tool(broker, "console-producer --topic orders", &records(numbers));
}

fn consume(broker: &Broker, group: &str, count: u32) -> String {
    let flags = format!("--topic orders --group {group} --from-beginning --max-messages {count}");
    tool(broker, &format!("console-consumer {flags}"), "")
}

/// A field of the topic's only partition, as `kafka-topics.sh --describe` prints it.
fn described(broker: &Broker, field: &str) -> String {
    let topic = tool(broker, "topics --describe --topic orders", "");
    let value = topic.split('\t').find_map(|it| it.strip_prefix(field));
    value.unwrap_or_default().trim().to_owned()
}

#[test]
fn a_group_goes_on_at_its_offset_after_the_broker_was_killed() {
    let mut broker = Broker::start_with(&[("group.initial.rebalance.delay.ms", "0")]);
    tool(&broker, "topics --create --topic orders --partitions 1", "");
    produce(&broker, 0..100);
    assert_eq!(consume(&broker, "billing", 40), records(0..40));

    broker.kill();
    broker.start_again();
    assert_eq!(consume(&broker, "billing", 60), records(40..100));
}

#[test]
fn the_tools_create_change_and_delete_a_topic() {
    let broker = Broker::start();
    let ask = |arguments| tool(&broker, arguments, "");
    let created = ask("topics --create --topic orders --partitions 2");
    assert_eq!(created, "Created topic orders.\n");

    ask("topics --alter --topic orders --partitions 3");
    let offsets = ask("get-offsets --topic orders");
    assert_eq!(offsets, "orders:0:0\norders:1:0\norders:2:0\n");

    ask("configs --alter --topic orders --add-config retention.ms=60000");
    let configs = ask("configs --describe --topic orders");
    assert!(configs.contains("retention.ms=60000"), "{configs}");

    ask("topics --delete --topic orders");
    assert_eq!(ask("topics --list").trim(), "");
}

#[test]
fn three_brokers_keep_all_records_when_the_leader_is_killed() {
    let plan = Plan::new();
    let mut brokers = [1, 2, 3].map(|node| plan.launch(node));
    brokers.iter_mut().for_each(Broker::wait_until_ready);
    let [leader, survivor, _] = &mut brokers;
    wait::until("the second broker knows all brokers", || {
        let known = tool(survivor, "broker-api-versions", "");
        (known.matches("(id: ").count() == 3).then_some(())
    });
    let create = "topics --create --topic orders --replica-assignment 1:2:3";
    tool(survivor, create, "");
    produce(survivor, 0..100);
    assert_eq!(described(survivor, "Leader:"), "1");

    leader.kill();
    produce(survivor, 100..200);
    assert_ne!(described(survivor, "Leader:"), "1");

    leader.start_again();
    wait::until("the old leader is in the ISR again", || {
        (described(survivor, "Isr:").split(',').count() == 3).then_some(())
    });
    assert_eq!(consume(leader, "billing", 200), records(0..200));
}
