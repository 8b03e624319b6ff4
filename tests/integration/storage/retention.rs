//! Retention deletes old records by size and by age, and lagging consumers notice it.

use std::{fs, path::Path, time::Duration};

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode,
    messages::{
        fetch::FetchResponse,
        list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP},
    },
};
use rdkafka::{Message, Offset, TopicPartitionList, consumer::Consumer};

use crate::{
    librdkafka::{
        client::{config, create_topic, topic_id},
        closable::Closable,
    },
    raw::{
        self,
        fetch::{asked, batches, fetch},
        produce::{batch_at, batch_of, now_ms, produce},
        wire::Wire,
    },
    records::list_offsets::offset_at,
};

/// The smallest segment that Kafka 4 accepts (KIP-1030).
const SEGMENT_BYTES: u64 = 1 << 20;

/// Ten such records fill a segment.
const VALUE_BYTES: usize = 100_000;

/// Settings that check retention very often and delete segment files at once.
const EAGER: &[(&str, &str)] = &[
    ("log.retention.check.interval.ms", "100"),
    ("log.segment.delete.delay.ms", "0"),
];

/// Base offset and size of each segment, in order.
pub(crate) fn segments(directory: &Path) -> Vec<(i64, u64)> {
    let mut segments: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .filter_map(|entry| {
            let path = entry.unwrap().path();
            let is_log = path.extension().is_some_and(|extension| extension == "log");
            let base = path.file_stem()?.to_str()?.parse().ok()?;
            // It may have been deleted since the directory was listed.
            is_log.then_some((base, fs::metadata(&path).ok()?.len()))
        })
        .collect();
    segments.sort_unstable();
    segments
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_outgrows_retention_bytes_loses_its_oldest_segments() {
    const RETENTION_BYTES: u64 = 2 * SEGMENT_BYTES;
    let mut broker = Broker::start_with(EAGER);
    let entries = [("retention.bytes", "2097152"), ("segment.bytes", "1048576")];
    create_topic(&broker, "outgrown", 1, &entries).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "outgrown");
    let batch = batch_of(1, VALUE_BYTES);
    for offset in 0..60 {
        assert_eq!(produce(&mut wire, id, 0, batch.clone()).unwrap(), offset);
    }
    let directory = broker.log_dir().join("outgrown-0");
    // A segment is deleted only if the remaining segments hold at least `retention.bytes`.
    let kept = wait::until("the oldest segments are gone", || {
        let segments = segments(&directory);
        let bytes: u64 = segments.iter().map(|&(_, bytes)| bytes).sum();
        (bytes < RETENTION_BYTES + SEGMENT_BYTES).then_some(segments)
    });
    let bytes: u64 = kept.iter().map(|&(_, bytes)| bytes).sum();
    assert!(RETENTION_BYTES <= bytes, "{kept:?}");
    let log_start = kept[0].0;
    assert!(0 < log_start);

    let earliest = |wire: &mut Wire| offset_at(wire, "outgrown", EARLIEST_TIMESTAMP).0;
    assert_eq!(earliest(&mut wire), log_start);
    let behind = fetch(&mut wire, id, 0, log_start - 1);
    assert_eq!(behind.error_code, ErrorCode::OffsetOutOfRange);
    let first = fetch(&mut wire, id, 0, log_start);
    assert_eq!(batches(&first)[0].header().base_offset, log_start);
    for (reset, expected) in [("earliest", log_start), ("latest", 60)] {
        assert_eq!(
            first_offset_after_reset(&broker, "outgrown", reset),
            expected
        );
    }

    broker.kill();
    broker.start_again();
    let mut wire = Wire::connect(&broker);
    assert_eq!(earliest(&mut wire), log_start);
    assert_eq!(
        fetch(&mut wire, id, 0, 0).error_code,
        ErrorCode::OffsetOutOfRange
    );
}

/// The offset to which a consumer resets after it asks for the deleted offset 0.
fn first_offset_after_reset(broker: &Broker, topic: &str, reset: &str) -> i64 {
    let settings = [
        ("group.id", "unused"),
        ("enable.auto.commit", "false"),
        ("auto.offset.reset", reset),
        ("fetch.error.backoff.ms", "10"),
        ("enable.partition.eof", "true"),
    ];
    let consumer = Closable::consumer(&config(broker, &settings));
    let mut assignment = TopicPartitionList::new();
    assignment
        .add_partition_offset(topic, 0, Offset::Offset(0))
        .unwrap();
    consumer.assign(&assignment).unwrap();
    wait::until("the consumer is somewhere", || {
        match consumer.poll(Duration::from_millis(50))? {
            Ok(message) => Some(message.offset()),
            Err(rdkafka::error::KafkaError::PartitionEOF(_)) => {
                let positions = consumer.position().unwrap();
                match positions.elements()[0].offset() {
                    Offset::Offset(offset) => Some(offset),
                    // Nothing was consumed, so the consumer is at the end of the log.
                    _ => Some(
                        consumer
                            .fetch_watermarks(topic, 0, wait::PATIENCE)
                            .unwrap()
                            .1,
                    ),
                }
            }
            Err(error) => panic!("{error}"),
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn by_timestamps_alone_records_older_than_retention_ms_go_and_younger_ones_stay() {
    const HOUR_MS: i64 = 3_600_000;
    let broker =
        Broker::start_with(&[EAGER, &[("log.retention.timestamps.only", "true")]].concat());
    let entries = [("retention.ms", "600000"), ("segment.bytes", "1048576")];
    for topic in ["all-old", "half-old", "young"] {
        create_topic(&broker, topic, 1, &entries).await;
    }
    create_topic(
        &broker,
        "for-ever",
        1,
        &[("retention.ms", "-1"), ("segment.bytes", "1048576")],
    )
    .await;
    let mut wire = Wire::connect(&broker);
    let old = batch_at(now_ms() - HOUR_MS, 1, VALUE_BYTES);
    let young = batch_at(now_ms(), 1, VALUE_BYTES);
    let mut fill = |topic, batches: &[&bytes::Bytes]| {
        let id = topic_id(&mut wire, topic);
        for &batch in batches {
            produce(&mut wire, id, 0, batch.clone()).unwrap();
        }
    };
    // Fill the topics that must stay first, so that they pass at least as many retention checks.
    fill("young", &[&young; 25]);
    fill("for-ever", &[&old; 25]);
    fill("half-old", &[[&old; 25], [&young; 25]].concat());
    fill("all-old", &[&old; 25]);

    let mut range = |topic| {
        let start = offset_at(&mut wire, topic, EARLIEST_TIMESTAMP).0;
        (start, offset_at(&mut wire, topic, LATEST_TIMESTAMP).0)
    };
    // The active segment is deleted too, and a new, empty one replaces it.
    wait::until("all of them are gone", || {
        (range("all-old") == (25, 25)).then_some(())
    });
    // Only whole segments are deleted. The segment with both old and young records stays, and holds
    // at most ten records.
    let (start, end) = wait::until("the old half is gone", || {
        let (start, end) = range("half-old");
        (15 <= start).then_some((start, end))
    });
    assert!(start <= 25 && end == 50, "{start}..{end}");
    assert_eq!(range("young"), (0, 25));
    assert_eq!(range("for-ever"), (0, 25));

    // The log continues at its old end offset.
    let id = topic_id(&mut wire, "all-old");
    assert_eq!(produce(&mut wire, id, 0, young).unwrap(), 25);
    assert_eq!(batches(&fetch(&mut wire, id, 0, 25)).len(), 1);
}

/// Waits until retention has checked every partition of the broker. Each deletion proves a check.
pub(crate) async fn wait_for_checks(broker: &Broker, new_topic: &str) {
    create_topic(broker, new_topic, 1, &[("retention.ms", "1")]).await;
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, new_topic);
    for _ in 0..3 {
        let offset = produce(&mut wire, id, 0, batch_of(1, 1)).unwrap();
        wait::until("retention continues", || {
            (offset < offset_at(&mut wire, new_topic, EARLIEST_TIMESTAMP).0).then_some(())
        });
    }
}

/// Appends a record from eight days ago to partition 0.
pub(crate) fn replay(broker: &Broker, topic: &str) {
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, topic);
    produce(&mut wire, id, 0, batch_at(now_ms() - 8 * 86_400_000, 1, 10)).unwrap();
}

/// The times from which the replayed records of partition 0 age on this broker.
pub(crate) fn arrivals(broker: &Broker, topic: &str) -> String {
    let file = format!("{topic}-0/arrival-checkpoint");
    wait::until("the broker knows when the records were produced", || {
        fs::read_to_string(broker.log_dir().join(&file)).ok()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replayed_record_has_its_retention_from_its_produce_also_after_a_kill() {
    let mut broker = Broker::start_with(EAGER);
    create_topic(&broker, "kept", 1, &[]).await;
    create_topic(&broker, "short", 1, &[("retention.ms", "2000")]).await;
    let start =
        |broker: &Broker, topic| offset_at(&mut Wire::connect(broker), topic, EARLIEST_TIMESTAMP).0;
    let began_ms = now_ms();
    replay(&broker, "kept");
    replay(&broker, "short");
    broker.kill();
    broker.start_again();
    wait::until("the short retention is over", || {
        (start(&broker, "short") == 1).then_some(())
    });
    assert!(began_ms + 2000 <= now_ms());
    assert_eq!(start(&broker, "kept"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_of_a_deleted_segment_is_told_during_its_long_poll() {
    let broker = Broker::start_with(EAGER);
    let entries = [("retention.ms", "1"), ("segment.bytes", "1048576")];
    create_topic(&broker, "leaving", 1, &entries).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "leaving");
    let old = batch_at(now_ms() - 3_600_000, 1, 100);
    assert_eq!(produce(&mut wire, id, 0, old).unwrap(), 0);
    wait::until("the record is gone", || {
        (offset_at(&mut wire, "leaving", EARLIEST_TIMESTAMP).0 == 1).then_some(())
    });
    // Offset 0 is deleted, so a fetch that waited there would never get records.
    let mut poll = raw::fetch::request(id, vec![asked(0, 0)]);
    poll.max_wait_ms = 120_000;
    let response: FetchResponse = wire.call(raw::fetch::VERSION, &poll);
    let partition = raw::fetch::only_partition(&response);
    assert_eq!(partition.error_code, ErrorCode::OffsetOutOfRange);
}

/// A fetch response in progress is delivered completely, even if retention deletes its segments.
#[tokio::test(flavor = "multi_thread")]
async fn an_answer_under_way_survives_the_deletion_of_its_segments() {
    let broker = Broker::start_with(EAGER);
    let entries = [
        ("retention.bytes", "1048576"),
        ("segment.bytes", "52428800"),
    ];
    create_topic(&broker, "under-way", 1, &entries).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "under-way");
    let batch = batch_of(1, 1_000_000);
    for _ in 0..45 {
        produce(&mut wire, id, 0, batch.clone()).unwrap();
    }
    let mut slow = Wire::connect(&broker);
    let mut request = raw::fetch::request(id, vec![asked(0, 0)]);
    request.max_bytes = 50_000_000;
    request.topics[0].partitions[0].partition_max_bytes = 50_000_000;
    slow.send(raw::fetch::VERSION, &request);
    slow.stream.peek(&mut [0; 1]).unwrap();
    // Produce enough for retention to delete the first segment.
    for _ in 0..15 {
        produce(&mut wire, id, 0, batch.clone()).unwrap();
    }
    let first = broker
        .log_dir()
        .join("under-way-0")
        .join(format!("{:020}.log", 0));
    wait::until("the first segment's file is gone", || {
        (!first.exists()).then_some(())
    });
    let response: FetchResponse = slow.receive(raw::fetch::VERSION);
    let found = batches(raw::fetch::only_partition(&response));
    assert_eq!(found.len(), 45);
    for batch in found {
        batch.verify_crc().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn segments_roll_by_size_and_by_the_time_of_their_records() {
    let broker = Broker::start();
    let entries = [("segment.ms", "60000"), ("segment.bytes", "1048576")];
    create_topic(&broker, "rolling", 1, &entries).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "rolling");
    let now = now_ms() - 1_000_000;
    let mut append = |timestamp, value_bytes| {
        produce(&mut wire, id, 0, batch_at(timestamp, 1, value_bytes)).unwrap()
    };
    let bases = || {
        let segments = segments(&broker.log_dir().join("rolling-0"));
        segments.iter().map(|&(base, _)| base).collect::<Vec<_>>()
    };
    append(now, 10);
    append(now + 60_000, 10);
    assert_eq!(bases(), [0]);
    append(now + 60_001, 10);
    assert_eq!(bases(), [0, 2]);
    append(now + 60_001, 700_000);
    assert_eq!(bases(), [0, 2]);
    append(now + 60_001, 700_000);
    assert_eq!(bases(), [0, 2, 4]);
}

#[tokio::test]
async fn a_segment_that_cannot_be_created_is_named_in_the_log_and_created_later() {
    let broker = Broker::start();
    create_topic(
        &broker,
        "t",
        1,
        &[("segment.bytes", &SEGMENT_BYTES.to_string())],
    )
    .await;
    let mut wire = Wire::connect(&broker);
    let topic = topic_id(&mut wire, "t");
    let mut append = || produce(&mut wire, topic, 0, batch_of(1, 6 * VALUE_BYTES));
    append().unwrap();
    let obstacle = broker.log_dir().join("t-0/00000000000000000001.log");
    fs::create_dir(&obstacle).unwrap();

    assert_eq!(
        append().unwrap_err().error_code,
        ErrorCode::KafkaStorageError
    );
    let printed = wait::until("the warning", || {
        Some(broker.printed()).filter(|printed| printed.contains("WARN cannot append records"))
    });
    assert!(printed.contains("00000000000000000001.log"), "{printed}");
    fs::remove_dir(&obstacle).unwrap();
    assert_eq!(append().unwrap(), 1);
}
