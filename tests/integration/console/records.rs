//! Reading records: exact bytes, no traces in the cluster, and the limits of searches.

use std::{
    io::Read as _,
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use odradek_client::{
    Producer, Properties,
    producer::{config::ProducerConfig, record::ProducerRecord},
};
use odradek_harness::{broker::Broker, wait};
use serde_json::Value;

use super::{
    fill, open, protected, tool,
    visitor::{Response, Visitor},
};

/// Creates the topic `t` with these records.
fn write(broker: &Broker, records: impl IntoIterator<Item = ProducerRecord>) {
    tool(broker, "topics --create --topic t");
    send(broker, records);
}

#[tokio::main(flavor = "current_thread")]
pub(super) async fn send(broker: &Broker, records: impl IntoIterator<Item = ProducerRecord>) {
    let properties: Properties = [("bootstrap.servers", broker.bootstrap())]
        .into_iter()
        .collect();
    let producer = Producer::new(ProducerConfig::from_properties(properties).unwrap());
    for record in records {
        producer.send(record).await.unwrap().wait().await.unwrap();
    }
    producer.close().await.unwrap();
}

/// 70 MB of records, and then the value `the-needle`.
fn write_haystack(broker: &Broker) {
    let hay = std::iter::repeat_n(Bytes::from(vec![b'.'; 1_000_000]), 70);
    let values = hay.chain([Bytes::from("the-needle")]);
    write(broker, values.map(|value| ProducerRecord::new("t", value)));
}

fn exported(object: &Value, name: &str) -> Option<Bytes> {
    match object[format!("{name}_base64")].as_str() {
        Some(encoded) => Some(BASE64.decode(encoded).unwrap().into()),
        None => object
            .get(name)
            .unwrap()
            .as_str()
            .map(|text| text.to_owned().into()),
    }
}

#[test]
fn an_export_is_an_attachment_with_the_exact_bytes() {
    let samples = [
        None,
        Some(Bytes::new()),
        Some("{ \"id\":9007199254740993, \"price\": 1.10 }\r\n".into()),
        Some("<script>\u{202e}\u{2028}".into()),
        Some((0..=255).collect()),
        Some("ä".repeat(100_000).into()),
    ];
    let broker = open().start();
    let records = samples.iter().map(|sample| ProducerRecord {
        key: sample.clone(),
        value: sample.clone(),
        headers: vec![("twice".to_owned(), sample.clone()); 2],
        ..ProducerRecord::new("t", "")
    });
    write(&broker, records);
    let export = Visitor::new(&broker)
        .get("/records/export?topic=t")
        .expect(200);
    assert!(
        export
            .header("content-disposition")
            .starts_with("attachment")
    );
    assert_eq!(export.body.lines().count(), samples.len());
    for (offset, (line, sample)) in export.body.lines().zip(samples).enumerate() {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["offset"], offset);
        assert_eq!(exported(&line, "key"), sample);
        for object in [&line, &line["headers"][0], &line["headers"][1]] {
            assert_eq!(exported(object, "value"), sample);
        }
    }
}

#[test]
fn browsing_creates_no_topic_and_no_group() {
    let broker = open().set("auto.create.topics.enable", "true").start();
    write(&broker, [ProducerRecord::new("t", "hello")]);
    let mut visitor = Visitor::new(&broker);
    for page in [
        "/",
        "/brokers",
        "/topics?figures=1",
        "/groups?figures=1",
        "/access",
    ] {
        visitor.get(page).expect(200);
    }
    for path in ["/topic", "/records", "/records/export"] {
        visitor.get(&format!("{path}?topic=t")).expect(200);
        visitor.get(&format!("{path}?topic=missing")).expect(404);
    }
    visitor.get("/records?topic=t&from=tail").expect(200);
    visitor.get("/group?group=missing").expect(404);
    visitor.get("/records/produce?topic=t").expect(200);
    visitor
        .post("/records/produce", "topic=missing&value=a&confirmed=yes")
        .expect(404);
    assert_eq!(tool(&broker, "topics --list --exclude-internal"), "t\n");
    assert_eq!(tool(&broker, "consumer-groups --list"), "");
}

#[test]
fn each_start_and_each_filter_selects_its_records_and_bad_ones_are_refused() {
    let broker = open().set("log.retention.ms", "-1").start();
    let records = (0..3_i64).map(|number| {
        let id = 9_007_199_254_740_992 + number;
        let record = ProducerRecord::new("t", format!("{{\"id\":{id},\"n\":\"row-{number}\"}}"));
        ProducerRecord {
            timestamp_ms: Some(number * 60_000),
            ..record.header("trace", format!("span{number}"))
        }
    });
    write(&broker, records);
    let mut visitor = Visitor::new(&broker);
    for (query, expected) in [
        ("from=offset&at=2", &[2][..]),
        ("from=time&at=1970-01-01T00:00:30Z", &[1, 2]),
        ("to=offset&until=2", &[0, 1]),
        (
            "from=time&at=19700101&to=time&until=1970-01-01+00:01+UTC",
            &[0],
        ),
        ("from=offset&at=1&to=time&until=1799150400", &[1, 2]),
        ("partition=0&cursor=0.1.2", &[1]),
        ("from=tail", &[]),
        ("q=SPAN0", &[0]),
        ("match=regex&q=span%5B02%5D", &[0, 2]),
        ("match=json&q=/id%3D9007199254740993", &[1]),
    ] {
        let page = visitor
            .get(&format!("/records?topic=t&{query}"))
            .expect(200);
        let shown = (0..3).filter(|number| page.body.contains(&format!("row-{number}")));
        assert_eq!(shown.collect::<Vec<_>>(), expected, "{query}");
        if let Some(export) = page.attribute("/records/export", "href") {
            let lines = visitor.get(&export).records();
            let offsets = lines.iter().map(|it| it["offset"].as_i64().unwrap());
            assert_eq!(
                offsets.collect::<Vec<_>>(),
                expected,
                "the export of {query}"
            );
        }
    }
    for query in [
        "match=groovy&q=true",
        "match=regex&q=(",
        "cursor=x",
        "from=offset&at=2&to=offset&until=2",
        "from=offset&at=%3Cxmp",
    ] {
        visitor
            .get(&format!("/records?topic=t&{query}"))
            .expect(400)
            .hides("<xmp");
    }
}

#[test]
fn a_live_tail_shows_the_first_records_of_a_new_topic_behind_a_mark() {
    let broker = open().start();
    let records = |value| vec![ProducerRecord::new("t", value); 3];
    write(&broker, records("former"));
    let mut visitor = Visitor::new(&broker);
    let next = |page: &Response| page.attribute("id=\"more\"", "href").unwrap();
    let url = next(&visitor.get("/records?topic=t&from=tail"));
    tool(&broker, "topics --delete --topic t");
    write(&broker, records("latter"));
    let page = visitor.get(&url).shows("created again");
    assert_eq!(page.body.matches("<details").count(), 3);
    visitor
        .get(&next(&page))
        .hides("record gap")
        .hides("latter");
}

#[test]
fn a_long_search_stops_after_a_step_and_continues_by_a_link() {
    let broker = open().start();
    write_haystack(&broker);
    let mut visitor = Visitor::new(&broker);
    let mut page = visitor
        .get("/records?topic=t&from=oldest&q=needle")
        .hides("the-needle");
    while let Some(next) = page.attribute("id=\"more\"", "href") {
        page = visitor.get(&next).expect(200);
    }
    page.shows("the-needle");
}

#[test]
fn a_third_export_is_refused_until_a_browser_leaves() {
    let broker = open().start();
    write_haystack(&broker);
    let mut visitor = Visitor::new(&broker);
    let small = "/records/export?topic=t&from=offset&at=70";
    // An export that nobody reads keeps running.
    let mut exports = Vec::new();
    for _ in 0..2 {
        visitor.get(small).expect(200);
        let mut export = visitor.begin("/records/export?topic=t&from=oldest");
        export.read_exact(&mut [0]).unwrap();
        exports.push(export);
    }
    visitor.get(small).expect(429);
    visitor
        .get("/records?topic=t&from=offset&at=70")
        .expect(200);
    exports.pop();
    wait::until("an export may run", || {
        (visitor.get(small).status == 200).then_some(())
    });
}

#[test]
fn a_search_obeys_the_quota_of_its_person_and_stops_when_the_browser_leaves() {
    let broker = protected().start();
    fill(&broker, "orders", "billing");
    write(&broker, [ProducerRecord::new("t", vec![b'.'; 100_000])]);
    tool(
        &broker,
        "acls --add --allow-principal User:alice --operation Read --topic t",
    );
    tool(
        &broker,
        "configs --alter --user alice --add-config consumer_byte_rate=100",
    );
    let mut admin = Visitor::logged_in(&broker, "admin");
    let mut is_full = || admin.get("/records?topic=orders").status == 429;
    // The probe can take the place of one of these searches, so four may not be enough.
    let began_at = Instant::now();
    let mut searches = Vec::new();
    wait::until("four searches wait for the quota", || {
        searches.push(Visitor::logged_in(&broker, "alice").begin("/records?topic=t&q=needle"));
        is_full().then_some(())
    });
    drop(searches);
    wait::until("the searches stop", || (!is_full()).then_some(()));
    assert!(
        began_at.elapsed() < Duration::from_secs(30),
        "only their time limit stopped them"
    );
}
