//! Compaction leaves batches without records for the other replicas. Consumers do not get them.

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    Uuid,
    messages::fetch::{FetchPartition, FetchResponse},
    records::{BatchBuilder, BatchHeader, Compression},
};

use crate::{
    broker::admin_port::metric,
    librdkafka::client::{create_topic, topic_id},
    raw::{
        fetch::{VERSION, asked, batches, only_partition, request},
        produce::{now_ms, produce},
        wire::Wire,
    },
};

const RECORDS: i64 = 60;

/// The other records share one key.
const fn has_own_key(offset: i64) -> bool {
    matches!(offset % 13, 4 | 5 | 9)
}

fn headers(wire: &mut Wire, topic: Uuid, offset: i64, bytes_max: i32) -> Vec<BatchHeader> {
    let partition = FetchPartition {
        partition_max_bytes: bytes_max,
        ..asked(0, offset)
    };
    let response: FetchResponse = wire.call(VERSION, &request(topic, vec![partition]));
    let batches = batches(only_partition(&response));
    batches.iter().map(|it| *it.header()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_of_any_size_at_any_offset_gets_the_next_record_and_no_empty_batch() {
    for verifies in ["true", "false"] {
        let broker = Broker::start_with(&[
            ("log.cleaner.backoff.ms", "50"),
            ("log.read.verify.enable", verifies),
        ]);
        let compacted = [
            ("cleanup.policy", "compact"),
            ("segment.bytes", "1048576"),
            ("min.cleanable.dirty.ratio", "0.01"),
        ];
        create_topic(&broker, "prices", 1, &compacted).await;
        let mut wire = Wire::connect(&broker);
        let topic = topic_id(&mut wire, "prices");
        for offset in 0..RECORDS {
            let key = [if has_own_key(offset) { offset as u8 } else { 0 }];
            // The last batch of each producer stays, also without its records.
            let batch = BatchBuilder::new().producer(1000 + offset, 0, 0).record(
                now_ms(),
                Some(&key),
                Some(&vec![b'x'; 50_000]),
            );
            assert_eq!(
                produce(&mut wire, topic, 0, batch.build().to_bytes()).ok(),
                Some(offset)
            );
        }
        wait::until("the first records are compacted", || {
            let has_run = 1.0 <= metric(&broker, "odradek_log_cleaner_runs_total");
            (has_run && headers(&mut wire, topic, 0, 1)[0].base_offset == 4).then_some(())
        });
        for offset in 0..RECORDS {
            for bytes_max in [1, 200, 60_000, 1 << 20] {
                let got = headers(&mut wire, topic, offset, bytes_max);
                assert!(got.iter().all(|it| it.record_count == 1), "{got:?}");
                let mut passed = offset..got[0].base_offset;
                assert!(!passed.any(has_own_key), "{offset}: {got:?}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_behind_the_last_record_of_a_shortened_batch_gets_the_next_batch() {
    for verifies in ["true", "false"] {
        let broker = Broker::start_with(&[
            ("log.cleaner.backoff.ms", "50"),
            ("log.read.verify.enable", verifies),
        ]);
        let compacted = [
            ("cleanup.policy", "compact"),
            ("segment.ms", "100"),
            ("min.cleanable.dirty.ratio", "0.01"),
        ];
        create_topic(&broker, "prices", 1, &compacted).await;
        let mut wire = Wire::connect(&broker);
        let topic = topic_id(&mut wire, "prices");
        let write = |wire: &mut Wire, keys: &[u8]| {
            let batch = BatchBuilder::new().compression(Compression::Snappy);
            let add =
                |batch: BatchBuilder, key: &u8| batch.record(now_ms(), Some(&[*key]), Some(b"x"));
            produce(
                wire,
                topic,
                0,
                keys.iter().fold(batch, add).build().to_bytes(),
            )
            .unwrap();
        };
        // Of the first batch, only the offsets 0 and 2 stay.
        write(&mut wire, &[1, 0, 2, 0, 0]);
        write(&mut wire, &[3, 0]);
        wait::until("the first batch is compacted", || {
            write(&mut wire, &[4]);
            (headers(&mut wire, topic, 0, 1)[0].record_count == 2).then_some(())
        });
        let first = [0, 1, 2, 3, 4].map(|at| headers(&mut wire, topic, at, 1)[0].base_offset);
        assert_eq!(first, [0, 0, 0, 5, 5]);
    }
}
