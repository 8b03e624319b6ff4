//! Dead-letter records: their content, and topics that cannot take them.

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::records::{BatchBuilder, BatchRecords, Compression};

use super::{
    Jobs, allow_dead_letters, configure_group,
    member::{ACCEPT, REJECT, RELEASE},
    redrive::{EXECUTE, tool},
};
use crate::{
    librdkafka::client::{create_topic, topic_id},
    raw::{
        self,
        produce::{batch_of, now_ms},
        wire::Wire,
    },
};

pub(super) const TOPIC: (&str, &str) = ("errors.deadletterqueue.topic.name", "dlq.jobs");
pub(super) const CREATES: (&str, &str) =
    ("errors.deadletterqueue.auto.create.topics.enable", "true");
pub(super) const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");
pub(super) const COPY: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");

pub(super) fn letters(jobs: &Jobs) -> Vec<Vec<String>> {
    records(&jobs.broker, "dlq.jobs")
}

/// Each record as its key, value and headers.
pub(super) fn records(broker: &Broker, topic: &str) -> Vec<Vec<String>> {
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, topic);
    let text = |it: Option<&[u8]>| String::from_utf8_lossy(it.unwrap_or(b"null")).into_owned();
    let mut letters = Vec::new();
    for batch in raw::fetch::batches(&raw::fetch::fetch(&mut wire, id, 0, 0)) {
        for record in BatchRecords::read(&batch)
            .unwrap()
            .iter()
            .map(Result::unwrap)
        {
            let headers = record
                .headers
                .map(|it| format!("{}={}", text(Some(it.0)), text(it.1)));
            letters.push(
                [record.key, record.value]
                    .map(text)
                    .into_iter()
                    .chain(headers)
                    .collect(),
            );
        }
    }
    letters
}

#[tokio::test(flavor = "multi_thread")]
async fn a_letter_names_its_record_and_has_a_copy_only_on_request() {
    let jobs = Jobs::start_with(
        &[CREATES],
        &[],
        &[TOPIC, ("share.delivery.count.limit", "2")],
    )
    .await;
    let headers = [
        (&b"trace"[..], Some(&b"7"[..])),
        (b"__dlq.errors.topic", Some(b"forged")),
    ];
    let mut batch = BatchBuilder::new().compression(Compression::Zstd);
    for value in [b"a", b"b", b"c"] {
        batch = batch.record_with_headers(now_ms(), Some(b"key"), Some(value), &headers);
    }
    jobs.append(batch.build().to_bytes());
    let mut ann = jobs.member("ann");
    ann.take();
    ann.note(0..1, REJECT);
    ann.note(1..2, RELEASE);
    ann.note(2..3, ACCEPT);
    assert_eq!(ann.take(), [(1..2, 2)]);
    jobs.wait_for_metric("dead_letters_total", 1);
    configure_group(&jobs.broker, &[COPY]);
    ann.tell(1..2, RELEASE);
    jobs.wait_for_metric("group_lag", 0);
    let [rejected, exhausted] = letters(&jobs).try_into().unwrap();
    assert_eq!(rejected[..3], ["null", "null", "__dlq.errors.topic=jobs"]);
    let expected = [
        "key",
        "b",
        "trace=7",
        "__dlq.errors.topic=jobs",
        "__dlq.errors.partition=0",
        "__dlq.errors.offset=1",
        "__dlq.errors.group=workers",
        "__dlq.errors.delivery.count=2",
        "__dlq.errors.message=The record reached the delivery count limit.",
        &format!(
            "__dlq.errors.topic.id={}",
            odradek_client::uuid_text(jobs.id)
        ),
        "__dlq.errors.copied=key,value,headers",
    ];
    assert_eq!(exhausted, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn letters_wait_through_a_restart_until_their_topic_exists_and_allows_them() {
    let mut jobs = Jobs::start(&[]).await;
    create_topic(&jobs.broker, "dlq.jobs", 1, &[ENABLED]).await;
    configure_group(&jobs.broker, &[TOPIC, COPY]);
    tool(&jobs.broker, "topics --delete --topic dlq.jobs");
    jobs.fill(1);
    jobs.append(batch_of(1, 5000));
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(0..11, REJECT);
    jobs.broker.wait_for_line("the topic does not exist");
    create_topic(
        &jobs.broker,
        "dlq.jobs",
        1,
        &[
            ("max.message.bytes", "2000"),
            ("cleanup.policy", "compact"),
            ("compression.type", "uncompressed"),
        ],
    )
    .await;
    jobs.restart();
    jobs.fill(1);
    assert_eq!(jobs.member("ann").take(), [(11..21, 1)]);
    wait::until("a refusal", || {
        (0 < jobs.metric("dead_letter_failures_total")).then_some(())
    });
    assert_eq!((letters(&jobs).len(), jobs.metric("group_lag")), (0, 21));
    allow_dead_letters(&jobs.broker, "dlq.jobs");
    jobs.wait_for_metric("group_lag", 10);
    let mut letters = letters(&jobs);
    assert_eq!(letters[3][0], "workers:jobs-0:3");
    assert_eq!(letters[10][..2], ["workers:jobs-0:10", ""]);
    assert!(letters.pop().unwrap()[7].contains("exceeds max.message.bytes"));
    assert_eq!(jobs.metric("dead_letters_without_copy_total"), 1);
    assert!(letters.iter().map(|it| it[1].len()).eq([100; 10]));
}

/// Rejects the last record of `batch`, and returns the value of its dead-letter record.
fn copy_of_last(jobs: &Jobs, batch: BatchBuilder) -> String {
    let written = jobs.metric("dead_letters_total");
    jobs.append(batch.build().to_bytes());
    let mut ann = jobs.member(&format!("ann-{written}"));
    let (offsets, _) = ann.take().pop().unwrap();
    ann.tell(offsets.end - 1..offsets.end, REJECT);
    jobs.wait_for_metric("dead_letters_total", written + 1);
    letters(jobs).pop().unwrap().remove(1)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_fits_only_when_compressed_is_copied_and_sent_back() {
    let jobs = Jobs::start(&[]).await;
    create_topic(&jobs.broker, "dlq.jobs", 1, &[ENABLED]).await;
    configure_group(&jobs.broker, &[TOPIC, COPY]);
    let zstd = BatchBuilder::new().compression(Compression::Zstd);
    let large = "x".repeat(1_400_000);
    for codec in ["producer", "zstd", "lz4"] {
        super::configure(&jobs.broker, 2, "dlq.jobs", &[("compression.type", codec)]);
        let batch = zstd.clone().record(now_ms(), None, Some(large.as_bytes()));
        assert!(copy_of_last(&jobs, batch) == large, "{codec}");
    }
    let huge = zstd.record(now_ms(), None, Some(&vec![0; 17 << 20]));
    assert_eq!(
        copy_of_last(&jobs, huge.record(now_ms(), None, Some(b"small"))),
        "small"
    );
    tool(&jobs.broker, EXECUTE);
    let sizes = records(&jobs.broker, "jobs")
        .into_iter()
        .map(|it| it[1].len());
    assert!(sizes.skip(5).eq([large.len(), large.len(), large.len(), 5]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_created_topic_takes_the_largest_record_of_its_source() {
    let of_broker = [
        CREATES,
        ("message.max.bytes", "2000"),
        ("compression.type", "uncompressed"),
    ];
    let jobs = Jobs::start_with(
        &of_broker,
        &[("max.message.bytes", "90080")],
        &[TOPIC, COPY],
    )
    .await;
    let batch = BatchBuilder::new().record(now_ms(), None, Some(&vec![b'x'; 90_000]));
    assert_eq!(copy_of_last(&jobs, batch).len(), 90_000);
    let described = tool(&jobs.broker, "topics --describe --topic dlq.jobs");
    assert!(
        described.contains("max.message.bytes=155616"),
        "{described}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_of_the_dead_letter_topic_is_finished_without_a_second_letter() {
    let prefix = [("errors.deadletterqueue.topic.name.prefix", "j")];
    let jobs = Jobs::start_with(&prefix, &[ENABLED], &[(TOPIC.0, "jobs")]).await;
    jobs.fill(1);
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(0..9, REJECT);
    jobs.wait_for_metric("group_lag", 1);
    assert_eq!(records(&jobs.broker, "jobs").len(), 10);
}
