//! Readers, the flusher and deletions run beside a writer that appends and rolls. No reader sees
//! half a batch, a gap, or anything beyond the end.

#![allow(clippy::unwrap_used, missing_docs)]

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
};

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch, Offset,
    records::{BatchBuilder, Batches},
};
use odradek_storage::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    config::LogConfig,
    disk::RealDisk,
    file_cache::FileCache,
    journal::Journal,
    log::{Log, LogContext, OpenOptions},
    log_dir::{DirHealth, PreviousStop},
    positions::PositionBudget,
    producer_state::ProducerLimits,
    read::{Located, LogView, ReadRequest},
    retention::ExpiredSegments,
    timestamps::TimestampQuery,
};

const GROUPS: usize = 3_000;

#[test]
fn readers_and_flushes_beside_a_writer_see_whole_batches_in_order() {
    let root = tempfile::tempdir().unwrap();
    let health = Arc::<DirHealth>::default();
    let context = LogContext {
        journal: Journal::new(Arc::new(RealDisk), root.path(), Arc::clone(&health), 0, 1),
        // Fewer open files than segments, so that files are closed and reopened.
        files: FileCache::new(Arc::new(RealDisk), 8),
        positions: Arc::new(PositionBudget::new(8 << 10)),
        producers: ProducerLimits::default(),
        health,
    };
    let options = OpenOptions {
        dir: root.path().join("busy-0"),
        config: LogConfig {
            segment_bytes: 64 << 10,
            retention_ms: None,
            retention_bytes: Some(400 << 10),
            ..LogConfig::default()
        },
        recovery_point: 0,
        log_start_offset: 0,
        history_start: None,
        previous_stop: PreviousStop::Never,
        now_ms: 0,
    };
    let (mut log, _) = Log::open(&context, options).unwrap();
    let view = log.view().clone();
    let flusher = log.flusher();
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        for max_bytes in [1, 3_000, 1 << 20] {
            let view = view.clone();
            let done = &done;
            scope.spawn(move || consume(&view, max_bytes, done));
        }
        scope.spawn(|| {
            while !done.load(Ordering::Acquire) {
                let recovery_point = flusher.flush(0).unwrap();
                assert!(recovery_point <= view.log_end_offset());
                view.offset_for_timestamp(TimestampQuery::AtOrAfter(5))
                    .unwrap();
            }
        });
        let (sender, deletions) = mpsc::channel::<ExpiredSegments>();
        let deleter = scope.spawn(|| {
            // The files are left on the disk until later, as the broker does.
            let pending = deletions.into_iter().filter_map(|it| it.delete().unwrap());
            pending.count()
        });
        write(&mut log, &sender);
        drop(sender);
        let deleted = deleter.join();
        done.store(true, Ordering::Release);
        assert!(0 < deleted.unwrap());
    });
    assert_eq!(context.health.offline(), None);
}

fn write(log: &mut Log, deleter: &mpsc::Sender<ExpiredSegments>) {
    let context = AppendContext {
        origin: AppendOrigin::Client,
        leader_epoch: LeaderEpoch(0),
        now_ms: 0,
    };
    for group in 0..GROUPS {
        let requests: Vec<_> = (0..=group % 4)
            .map(|n| {
                let value = vec![b'v'; (group * 37 + n * 911) % 2_500];
                let records = BatchBuilder::new()
                    .record((group % 10) as i64, None, Some(&value))
                    .record(3, None, Some(b"second"))
                    .build()
                    .to_bytes();
                AppendRequest::new(records)
            })
            .collect();
        for result in log.append_group(&requests, context).results {
            result.unwrap();
        }
        if group % 100 == 0 {
            let end = log.view().log_end_offset();
            let limits = log.config().retention();
            if let Some(expired) = log.expire(limits, Offset(end), None, 0).unwrap() {
                let _ = deleter.send(expired);
            }
        }
    }
}

/// Reads the log from its start, including new records, until the writer is done.
fn consume(view: &LogView, max_bytes: u32, done: &AtomicBool) {
    let mut offset = view.log_start_offset();
    loop {
        let writer_was_done = done.load(Ordering::Acquire);
        let upper_offset = i64::MAX;
        let request = ReadRequest {
            offset,
            upper_offset,
            max_bytes,
            at_least_one: true,
        };
        let located = match view.locate(&request) {
            Located::NeedsDisk => view.locate_on_disk(&request),
            located => Ok(located),
        };
        match located {
            Ok(Located::Slice(slice)) => {
                let mut bytes = vec![0; slice.len as usize];
                slice
                    .file
                    .read_exact_at(&mut bytes, slice.position)
                    .unwrap();
                for batch in Batches::new(Bytes::from(bytes)) {
                    let batch = batch.unwrap();
                    batch.verify_crc().unwrap();
                    assert_eq!(batch.header().base_offset, offset);
                    offset = batch.header().next_offset();
                }
                assert_eq!(slice.end_offset, Some(offset));
                assert!(offset <= view.log_end_offset());
            }
            Ok(Located::Empty) if writer_was_done => {
                assert_eq!(offset, view.log_end_offset());
                return;
            }
            Ok(Located::Empty) => thread::yield_now(),
            // Retention deleted the records before they were read.
            Ok(Located::OutOfRange) => {
                assert!(offset < view.log_start_offset());
                offset = view.log_start_offset();
            }
            other => panic!("offset {offset}: {other:?}"),
        }
    }
}
