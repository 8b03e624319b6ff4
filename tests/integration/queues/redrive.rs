//! `odradek redrive`, and the client's code behind it.

use odradek_client::{
    Admin, ClientConfig,
    redrive::{Redrive, RedriveError},
};
use odradek_harness::broker::Broker;
use odradek_protocol::records::BatchBuilder;

use super::{
    Jobs, configure_group,
    dead_letters::{COPY, CREATES, ENABLED, TOPIC, records},
    member::REJECT,
};
use crate::{
    cli::said,
    librdkafka::client::{create_topic, topic_id},
    raw::{
        produce::{batch_of, now_ms, produce},
        wire::Wire,
    },
};

const PREVIEW: &str = "redrive --topic dlq.jobs --source-topic jobs";
pub(super) const EXECUTE: &str = "redrive --topic dlq.jobs --source-topic jobs --execute";

#[track_caller]
pub(super) fn tool(broker: &Broker, command: &str) -> String {
    let (code, output, error) = said(broker, command, "");
    assert_eq!(code, 0, "{command}: {output}{error}");
    output
}

#[track_caller]
pub(super) fn fails(broker: &Broker, command: &str, text: &str) {
    let (code, output, error) = said(broker, command, "");
    let said = output + &error;
    assert!(code == 1 && said.contains(text), "{command}: {said}");
}

#[track_caller]
fn shows(broker: &Broker, command: &str, texts: &[&str]) {
    let output = tool(broker, command)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(texts.iter().all(|it| output.contains(it)), "{output}");
}

/// Writes one batch to `dlq.jobs` in Kafka's format: a dead-letter record for each topic, offset
/// and value.
pub(crate) fn write_letters(broker: &Broker, letters: &[(&str, i64, Option<&str>)]) {
    let mut batch = BatchBuilder::new();
    let mut wire = Wire::connect(broker);
    for (topic, offset, value) in letters {
        let offset = offset.to_string();
        let headers = [
            ("__dlq.errors.topic", *topic),
            ("__dlq.errors.partition", "0"),
            ("__dlq.errors.offset", &offset),
        ];
        let headers = headers
            .iter()
            .map(|it| (it.0.as_bytes(), Some(it.1.as_bytes())));
        batch.push(now_ms(), None, value.map(str::as_bytes), headers);
    }
    let id = topic_id(&mut wire, "dlq.jobs");
    produce(&mut wire, id, 0, batch.build().to_bytes()).unwrap();
}

async fn with_topics(of_source: &[(&str, &str)]) -> Broker {
    let broker = Broker::start_with(&[("offsets.topic.num.partitions", "1")]);
    create_topic(&broker, "jobs", 1, of_source).await;
    create_topic(&broker, "dlq.jobs", 1, &[]).await;
    broker
}

fn values(broker: &Broker, topic: &str) -> Vec<String> {
    records(broker, topic)
        .into_iter()
        .map(|mut it| it.remove(1))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_go_back_unchanged_and_once_and_letters_without_a_copy_are_listed() {
    let jobs = Jobs::start(&[]).await;
    let broker = &jobs.broker;
    create_topic(
        broker,
        "dlq.jobs",
        1,
        &[ENABLED, ("cleanup.policy", "compact")],
    )
    .await;
    configure_group(broker, &[TOPIC]);
    let batch = BatchBuilder::new()
        .record(now_ms(), None, Some(b"not copied"))
        .record_with_headers(now_ms(), Some(b"k"), Some(b"v"), &[(b"trace", None)])
        .record(now_ms(), Some(b"tombstone"), None)
        .record(now_ms(), None, Some(b""))
        .record(now_ms(), None, None);
    jobs.append(batch.build().to_bytes());
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(0..1, REJECT);
    jobs.wait_for_metric("dead_letters_total", 1);
    configure_group(broker, &[COPY]);
    ann.tell(1..5, REJECT);
    jobs.wait_for_metric("dead_letters_total", 5);

    shows(
        broker,
        PREVIEW,
        &["0 0 0 0 no copy", "4 letters to send to jobs, 1 to skip"],
    );
    assert_eq!(records(broker, "jobs").len(), 5);
    shows(
        broker,
        &format!("{EXECUTE} --max-messages 2"),
        &["Sent 1 letter ", "again"],
    );
    shows(broker, EXECUTE, &["Sent 3 letters"]);
    shows(broker, EXECUTE, &["Sent 0 letters"]);
    let all = records(broker, "jobs");
    assert_eq!(all[1..5], all[5..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn headers_never_choose_the_topic_and_each_source_has_its_own_progress() {
    let broker = &with_topics(&[]).await;
    create_topic(broker, "pay", 1, &[]).await;
    let letters = [
        ("jobs", "a"),
        ("pay", "b"),
        ("jobs", "a"),
        ("?", "c"),
        ("jobs", "d"),
    ];
    write_letters(
        broker,
        &letters.map(|(topic, value)| (topic, 7, Some(value))),
    );
    let listed = [
        "0 2 0 7 duplicate",
        "0 3 - - not a dead",
        "1 letter of the topic pay",
    ];
    shows(broker, EXECUTE, &listed);
    assert_eq!(values(broker, "jobs"), ["a", "d"]);
    let to = |rest: &str| format!("redrive --execute --topic dlq.jobs --source-topic {rest}");
    fails(broker, &to("__consumer_offsets"), "internal");
    fails(broker, &to("dlq.jobs"), "itself");
    fails(
        broker,
        &to("pay --progress-group jobs.redrive"),
        "another source topic",
    );
    assert_eq!(values(broker, "pay"), [""; 0]);
    tool(broker, &to("pay"));
    assert_eq!(values(broker, "pay"), ["b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_source_is_not_created_and_its_successor_gets_letters_only_on_request() {
    let jobs = Jobs::start_with(&[CREATES], &[], &[TOPIC, COPY]).await;
    jobs.append(batch_of(2, 1));
    let broker = &jobs.broker;
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(0..2, REJECT);
    jobs.wait_for_metric("dead_letters_total", 2);
    tool(broker, "topics --delete --topic jobs");
    fails(broker, EXECUTE, "Error: jobs: ");
    tool(broker, "topics --create --topic jobs");
    fails(broker, EXECUTE, "--if-recreated");
    let skip = format!("{EXECUTE} --if-recreated skip --max-messages 1");
    shows(broker, &skip, &["from a deleted topic", "Sent 0"]);
    tool(broker, &format!("{EXECUTE} --if-recreated send"));
    assert_eq!(values(broker, "jobs"), ["x"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_letter_stops_the_run_and_the_next_run_begins_with_it() {
    let small = [
        ("max.message.bytes", "1000"),
        ("compression.type", "uncompressed"),
    ];
    let broker = &with_topics(&small).await;
    let large = "x".repeat(2000);
    let all = ["a", "b", &large, "c"];
    write_letters(broker, &all.map(|it| ("jobs", 0, Some(it))));
    fails(broker, EXECUTE, "offset 2 of dlq.jobs-0 was not sent");
    assert_eq!(values(broker, "jobs"), all[..2]);
    tool(
        broker,
        "configs --alter --topic jobs --delete-config compression.type",
    );
    tool(broker, EXECUTE);
    assert_eq!(values(broker, "jobs"), all);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_or_overtaken_run_loses_and_repeats_nothing() {
    let broker = &with_topics(&[]).await;
    let all = ["a", "b", "c", "d"];
    for value in all {
        write_letters(broker, &[("jobs", 0, Some(value))]);
    }
    let admin = Admin::new(ClientConfig::new(vec![broker.bootstrap().parse().unwrap()]));
    let redrive = Redrive::new("dlq.jobs", "jobs");
    let extent = redrive.preview(&admin, || false).await.unwrap().extent;
    let has_sent = |count| values(broker, "jobs").len() == count;
    let (report, result) = redrive.execute(&admin, &extent, || has_sent(1)).await;
    assert_eq!(
        (report.sent, report.has_more, result.is_ok()),
        (1, true, true)
    );

    let overtake = || has_sent(2) && tool(broker, EXECUTE).is_empty();
    let (_, result) = redrive.execute(&admin, &extent, overtake).await;
    assert!(
        matches!(result, Err(RedriveError::Overtaken(_))),
        "{result:?}"
    );
    assert_eq!(values(broker, "jobs"), all);
}
