//! `kafka-share-groups` and `kafka-console-share-consumer` as scripts run them.

use odradek_harness::broker::Broker;

use super::said;
use crate::client::group_members::broker_with_quick_heartbeats;

/// The words that a successful call prints, with single blanks between them.
fn words(broker: &Broker, arguments: &str) -> String {
    let (code, out, error) = said(broker, arguments, "a\nb\nc\n");
    assert_eq!(code, 0, "{arguments}: {out}{error}");
    out.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn broker_with_three_records() -> Broker {
    let broker = broker_with_quick_heartbeats();
    words(&broker, "topics --create --topic t --partitions 1");
    words(&broker, "console-producer --topic t");
    broker
}

#[test]
fn a_queue_is_started_read_described_and_deleted() {
    let broker = broker_with_three_records();
    let group = |rest: &str| words(&broker, &format!("share-groups --group q {rest}"));
    let read = |rest: &str| {
        let call = "console-share-consumer --topic t --group q --max-messages 1 --timeout-ms 60000";
        words(&broker, &format!("{call} {rest}"))
    };
    group("--reset-offsets --topic t --to-earliest --execute");
    let planned = group("--reset-offsets --all-topics --to-latest --dry-run");
    assert_eq!(planned, "GROUP TOPIC PARTITION NEW-OFFSET q t 0 3");
    let counted = "--formatter-property print.delivery=true";
    assert_eq!(read(&format!("{counted} --release")), "Delivery:1 a");
    assert_eq!(read(counted), "Delivery:2 a");
    assert_eq!(read("--reject"), "b");
    assert_eq!(
        group("--describe"),
        "GROUP TOPIC PARTITION START-OFFSET LAG q t 0 2 1"
    );
    assert_eq!(
        group("--describe --given-up"),
        "GROUP TOPIC PARTITION START-OFFSET GIVEN-UP LAG q t 0 2 1 1"
    );
    assert_eq!(
        words(&broker, "share-groups --list --state"),
        "GROUP STATE q Empty"
    );
    assert_eq!(
        group("--delete-offsets --topic t"),
        "TOPIC STATUS t Successful"
    );
    assert_eq!(
        group("--describe"),
        "Share group 'q' has no offset information."
    );
    group("--delete");
    assert_eq!(words(&broker, "share-groups --list"), "");
}

#[test]
fn a_timeout_warns_of_the_records_that_it_leaves_in_the_queue() {
    let broker = broker_with_three_records();
    let read = |group: &str, delay_ms: u32| {
        let configs = format!(
            "configs --alter --entity-type groups --entity-name {group} --add-config \
             share.auto.offset.reset=earliest,share.delivery.delay.ms={delay_ms}"
        );
        words(&broker, &configs);
        let call = format!("console-share-consumer --topic t --group {group} --timeout-ms 1");
        let (code, out, error) = said(&broker, &call, "");
        (code, out, error.contains("may have records left"))
    };
    assert_eq!(read("now", 0), (0, "a\nb\nc\n".to_owned(), false));
    assert_eq!(read("later", 3_600_000), (0, String::new(), true));
}

#[test]
fn the_share_tools_leave_a_consumer_group_alone() {
    let broker = broker_with_three_records();
    let read = "console-consumer --topic t --group g --from-beginning --max-messages 1 \
                --timeout-ms 60000 --command-property group.protocol=consumer";
    assert_eq!(words(&broker, read), "a");
    for call in [
        "share-groups --delete --group g",
        "share-groups --reset-offsets --group g --topic t --to-latest --execute",
        "console-share-consumer --topic t --group g --timeout-ms 60000",
    ] {
        let (code, out, error) = said(&broker, call, "");
        assert_eq!(code, 1, "{call}: {out}{error}");
    }
    assert_eq!(
        words(&broker, "groups --list"),
        "GROUP TYPE PROTOCOL g Consumer consumer"
    );
    assert_eq!(words(&broker, read), "b");
}
