//! Queries over partitions in memory.

use odradek_protocol::records::{BatchBuilder, Batches, Compression, RecordBatch};

use super::*;
use crate::records::{decode::Formats, filter::Filter};

struct Logs(Vec<Vec<RecordBatch>>);

impl Source for Logs {
    async fn fetch(&self, partition: i32, offset: i64) -> Result<Fetched, Problem> {
        let log = self.0[partition as usize].iter();
        let batches = log.filter(|it| offset < it.header().next_offset()).take(2);
        let batches: Vec<_> = batches.map(RecordBatch::to_bytes).collect();
        Ok(Fetched {
            batches: batches.concat().into(),
            aborted: None,
        })
    }

    async fn fetch_uncommitted(
        &self,
        partition: i32,
        offset: i64,
    ) -> Result<(Bytes, i64), Problem> {
        let end = self.0[partition as usize]
            .last()
            .unwrap()
            .header()
            .next_offset();
        Ok((self.fetch(partition, offset).await?.batches, end))
    }

    async fn open_transaction(&self, _: i32, _: i64) -> Result<Option<i64>, Problem> {
        Ok(None)
    }
}

/// The timestamps of all matches of all steps, and the warnings.
async fn run(logs: &[Vec<RecordBatch>], text: &str, is_backwards: bool) -> (Vec<i64>, usize) {
    let ranges = logs
        .iter()
        .map(|log| 0..log.last().unwrap().header().next_offset());
    let reader = Reader {
        decoder: Decoder::new(Formats::RAW, None),
        source: Logs(logs.to_vec()),
        filter: Some(Filter::parse("text", text).unwrap()),
        limits: Limits::PAGE,
        outcomes: Outcomes::default(),
        pace: Pace::enter(&Rc::default()).unwrap(),
        warnings: BTreeSet::new(),
    };
    let mut scan = Scan {
        reader,
        cursor: Cursor((0..).zip(ranges).collect()),
        gaps: BTreeSet::new(),
        is_backwards,
    };
    let mut times = Vec::new();
    while !scan.cursor.0.is_empty() {
        let found = scan.step().await.unwrap();
        assert!(found.len() <= Limits::PAGE.records);
        times.extend(found.iter().map(|it| it.timestamp));
    }
    if is_backwards {
        times.reverse();
    }
    (times, scan.reader.warnings.len())
}

#[tokio::test]
async fn steps_return_each_match_once_in_the_order_of_time_despite_gaps() {
    let mut logs = vec![Vec::new(); 3];
    for number in 0..100 {
        let mut batch = BatchBuilder::new().base_offset(number * 7 + number / 50 * 1_000_000);
        for time in number * 7..number * 7 + 7 {
            batch = batch.record(time, None, Some(time.to_string().as_bytes()));
        }
        logs[[0, 0, 1, 0, 2][number as usize % 5]].push(batch.build());
    }
    for text in ["", "1", "69", "x"] {
        let expected: Vec<_> = (0..700_i64)
            .filter(|it| it.to_string().contains(text))
            .collect();
        for is_backwards in [false, true] {
            assert_eq!(run(&logs, text, is_backwards).await, (expected.clone(), 0));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn large_records_are_all_found_and_a_batch_that_expands_too_far_is_reported() {
    let batch = |offset| {
        let value = vec![0; if offset == 3 { 33 << 20 } else { 2 << 20 }];
        let batch = BatchBuilder::new()
            .base_offset(offset)
            .compression(Compression::Zstd);
        batch.record(offset, None, Some(&value)).build()
    };
    let logs = [(0..8).map(batch).collect()];
    for is_backwards in [false, true] {
        assert_eq!(
            run(&logs, "", is_backwards).await,
            (vec![0, 1, 2, 4, 5, 6, 7], 1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_whose_marker_was_not_read_never_looks_committed() {
    let batch = |offset| {
        BatchBuilder::new()
            .base_offset(offset)
            .producer(7, 0, 0)
            .transactional()
            .record(0, None, None)
            .build()
    };
    let logs = Logs(vec![(0..9).map(batch).collect()]);
    let first = batch(0);
    for (spent, expected) in [(0, "pending"), (64 << 20, "outcome unknown")] {
        let mut pace = Pace::enter(&Rc::default()).unwrap();
        let mut outcomes = Outcomes::default();
        pace.spend(spent).await;
        let mark = outcomes.of_unstable(
            &logs,
            &mut pace,
            0,
            first.header(),
            Batches::new(Bytes::new()),
        );
        assert_eq!(mark.await, Ok(Some(expected)));
    }
}
