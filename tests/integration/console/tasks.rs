//! Daily tasks: tombstones, copies of records, purges, and the deletion of offsets.

use std::collections::BTreeSet;

use bytes::Bytes;
use odradek_client::{
    Producer,
    producer::{config::ProducerConfig, record::ProducerRecord},
};
use odradek_protocol::records::Compression;

use super::{
    confirmations::preview, fill, open, protected, records::send, said, tool, visitor::Visitor,
};
use crate::client::transactions::cluster;

#[test]
fn a_tombstone_reaches_each_partition_of_its_key_and_a_value_the_newest() {
    let broker = open().start();
    tool(
        &broker,
        "topics --create --topic t --partitions 7 --config retention.ms=-1",
    );
    // murmur2 puts `user-1` into partition 3.
    let records = [("user-1", 2), ("user-1", 5), ("user-10", 6)].map(|(key, at)| ProducerRecord {
        timestamp_ms: Some(i64::from(at)),
        ..ProducerRecord::new("t", "old").key(key).partition(at)
    });
    send(&broker, records);
    let mut visitor = Visitor::anonymous(&broker);
    let path = "/records/produce";
    for (format, value, expected) in [
        ("text", Some("new"), vec![5]),
        ("tombstone", None, vec![2, 5]),
    ] {
        let fields = format!("topic=t&key=user-1&value=new&format={format}");
        visitor
            .post(path, &fields)
            .hides("odradek console-producer");
        let confirmed = preview(&mut visitor, path, &fields);
        visitor.post(path, &confirmed).expect(303);
        let all = visitor.get("/records/export?topic=t").records();
        let sent = all.iter().filter(|it| it["value"].as_str() == value);
        let partitions: BTreeSet<_> = sent.filter_map(|it| it["partition"].as_i64()).collect();
        assert_eq!(Vec::from_iter(partitions), expected);
    }
    visitor
        .post(path, "topic=t&key=user-1+&format=tombstone")
        .shows("no value for this key");
}

#[tokio::test]
async fn a_record_is_sent_again_byte_for_byte() {
    let broker = open().start();
    tool(&broker, "topics --create --topic t --partitions 3");
    tool(&broker, "topics --create --topic other");
    let producer = Producer::new(ProducerConfig {
        compression: Compression::Zstd,
        max_request_size: 2 << 20,
        ..ProducerConfig::new(cluster(&broker))
    });
    let mut visitor = Visitor::anonymous(&broker);
    let path = "/records/resend";
    // The last record fits into the topic only if it is compressed.
    for sample in [
        None,
        Some(Bytes::new()),
        Some((0..=255).collect()),
        Some("ä\r\n".repeat(70_000).into()),
    ] {
        let record = ProducerRecord {
            key: sample.clone(),
            value: sample.clone(),
            headers: vec![("twice".to_owned(), sample); 2],
            ..ProducerRecord::new("t", "").partition(2)
        };
        let stored = producer.send(record).await.unwrap().wait().await.unwrap();
        let offset = stored.offset.unwrap();
        let confirmed = preview(
            &mut visitor,
            path,
            &format!("topic=t&partition=2&offset={offset}"),
        );
        visitor.post(path, &confirmed).expect(303);
        let both = visitor
            .get(&format!("/records/export?topic=t&from=offset&at={offset}"))
            .records();
        let [source, mut copy] = <[_; 2]>::try_from(both).unwrap();
        for field in ["offset", "timestamp"] {
            copy[field] = source[field].clone();
        }
        assert_eq!(copy, source);
    }
    visitor
        .confirm(path, "topic=t&partition=2&offset=8")
        .expect(404);
    visitor
        .confirm(
            path,
            "topic=t&partition=2&offset=2&target=other&value=tombstone",
        )
        .expect(303);
    let copies = visitor.get("/records/export?topic=other").records();
    assert_eq!(
        (copies[0]["key"].as_str(), copies[0]["value"].as_str()),
        (Some(""), None)
    );
}

#[test]
fn a_task_needs_the_permission_for_each_thing_that_it_reads_or_writes() {
    let broker = protected().start();
    fill(&broker, "orders", "billing");
    tool(&broker, "topics --create --topic pay --partitions 7");
    send(
        &broker,
        [ProducerRecord::new("pay", "").key("user-1").partition(5)],
    );
    for right in [
        "Read --topic orders",
        "Write --topic pay",
        "Delete --group billing",
    ] {
        tool(
            &broker,
            &format!("acls --add --allow-principal User:alice --operation {right}"),
        );
    }
    let mut alice = Visitor::logged_in(&broker, "alice");
    for (target, status) in [("orders", 403), ("pay", 303)] {
        alice
            .confirm(
                "/records/resend",
                &format!("topic=orders&partition=0&offset=0&target={target}"),
            )
            .expect(status);
    }
    alice
        .confirm("/group/offsets/delete", "group=billing&topic=pay")
        .expect(403);
    alice
        .post("/records/produce", "topic=pay&key=user-1&format=tombstone")
        .shows("murmur2")
        .shows("permission READ")
        .hides("partition 5");
}

#[test]
fn a_purge_deletes_only_the_records_of_its_preview() {
    let broker = open().start();
    tool(&broker, "topics --create --topic t --partitions 2");
    let write = || {
        send(
            &broker,
            [0, 0, 1].map(|it| ProducerRecord::new("t", "").partition(it)),
        );
    };
    let starts = || tool(&broker, "get-offsets --topic t --time earliest");
    let mut visitor = Visitor::anonymous(&broker);
    let path = "/topic/purge";
    write();
    visitor
        .confirm(path, "topic=t&to=offset&at=2")
        .expect(400)
        .shows("t-1 ends at 1");
    visitor
        .confirm(path, "topic=t&to=offset&at=1&partition=0")
        .expect(303);
    assert_eq!(starts(), "t:0:1\nt:1:0\n");
    let confirmed = preview(&mut visitor, path, "topic=t");
    write();
    visitor.post(path, &confirmed).expect(303);
    assert_eq!(starts(), "t:0:2\nt:1:1\n");

    let command = "delete-records --offset-json-file /dev/stdin";
    let page = visitor
        .post(path, "topic=t")
        .shows("up to 3 records")
        .shows(command);
    let (_, input) = page.body.split_once("printf -- &#39;").unwrap();
    let input = input.split_once("\\n").unwrap().0.replace("&quot;", "\"");
    assert_eq!(said(&broker, command, &input).0, 0);
    assert_eq!(starts(), "t:0:4\nt:1:2\n");

    tool(
        &broker,
        "topics --create --topic c --config cleanup.policy=compact",
    );
    visitor
        .post(path, "topic=c")
        .expect(409)
        .shows("compact,delete");
}

#[test]
fn each_kind_of_group_loses_the_offsets_of_only_one_topic() {
    let broker = open().start();
    fill(&broker, "orders", "other");
    fill(&broker, "refunds", "other");
    let mut visitor = Visitor::anonymous(&broker);
    for kind in ["consumer", "share"] {
        let groups = |rest| tool(&broker, &format!("{kind}-groups --group {kind} {rest}"));
        groups("--reset-offsets --to-earliest --execute --topic orders --topic refunds");
        for status in [303, 404] {
            visitor
                .confirm(
                    "/group/offsets/delete",
                    &format!("group={kind}&topic=orders"),
                )
                .expect(status);
        }
        let table = groups("--describe");
        assert!(
            table.contains("refunds") && !table.contains("orders"),
            "{table}"
        );
    }
}
