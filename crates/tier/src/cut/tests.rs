use std::sync::Arc;

use odradek_metadata::{
    EntryId, MetadataImage,
    decide::tier::restore::{Cut, TRANSACTIONS_TOPIC},
    records::{PartitionRecord, TopicRecord},
    tier_records::{BucketRecord, Pointer, Progress, RestoredEnd},
};
use odradek_protocol::{
    messages::alter_tier::BrokerReport,
    records::{
        BatchBuilder, BatchRecords, Batches,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use uuid::Uuid;

use super::{
    participants::Participants,
    scan::{Scan, Scans},
    window::Window,
    *,
};
use crate::{
    formats::{checkpoint::Checkpoint, seal},
    names::Folder,
};

const TOPICS: [&str; 4] = ["a", "b", OFFSETS_TOPIC, TRANSACTIONS_TOPIC];
const A: usize = 0;
const B: usize = 1;
const OFFSETS: usize = 2;

fn folder(log: usize) -> Folder {
    Folder {
        topic_id: Uuid::from_u128(log as u128 + 1),
        partition: 0,
    }
}

/// Three logs, whose batches have one record each. A step takes a millisecond, and its number is
/// the value of its records.
#[derive(Default)]
struct History {
    logs: [Vec<Bytes>; 3],
    now_ms: i64,
    /// The offset and the time at which a backup ends early.
    ends: [Option<(usize, i64)>; 3],
    starts: [usize; 3],
    lost: Option<(usize, usize)>,
    is_old_format: bool,
    /// The log that the group reads, if it is one of these.
    input: Option<usize>,
    /// The error of one broker's clock.
    clock_ahead_ms: i64,
}

impl History {
    fn push(&mut self, log: usize, batch: BatchBuilder) {
        let batch = batch.base_offset(self.logs[log].len() as i64);
        self.logs[log].push(batch.build().to_bytes());
    }

    fn write(&mut self, log: usize, batch: BatchBuilder) {
        let input = self.input.map_or("in", |it| TOPICS[it]);
        let key = StateKey::offset("job", input, 0).encode().unwrap();
        let value = OffsetValue {
            offset: self.now_ms,
            ..Default::default()
        };
        self.push(
            log,
            batch.record(self.now_ms, Some(&key), Some(&value.encode().unwrap())),
        );
    }

    fn plain(&mut self, log: usize) {
        self.now_ms += 1;
        self.write(log, BatchBuilder::new());
    }

    fn transaction(&mut self, producer: i64, logs: &[usize]) {
        self.now_ms += 1;
        let header = seal(&Participants::new(
            self.now_ms,
            logs.iter().copied().map(folder),
        ));
        let header = if self.is_old_format {
            Bytes::new()
        } else {
            header
        };
        let marker = EndTransactionMarker {
            outcome: TransactionOutcome::Commit,
            coordinator_epoch: 0,
        };
        for &log in logs {
            self.write(
                log,
                BatchBuilder::new().producer(producer, 0, 0).transactional(),
            );
            self.push(
                log,
                BatchBuilder::end_transaction_of(producer, 0, marker, self.now_ms, &header),
            );
        }
    }

    fn end_backup(&mut self, log: usize) {
        self.ends[log] = Some((self.logs[log].len(), self.now_ms + 1));
    }

    fn end(&self, log: usize) -> (usize, i64) {
        self.ends[log].unwrap_or((self.logs[log].len(), self.now_ms + 1))
    }

    fn image(&self) -> MetadataImage {
        let mut records = Vec::new();
        for (log, name) in TOPICS.into_iter().enumerate() {
            let name = name.to_owned();
            let topic_id = folder(log).topic_id;
            let replicas = vec![1];
            records.push(TopicRecord { name, topic_id }.into());
            records.push(
                PartitionRecord {
                    topic_id,
                    replicas,
                    ..Default::default()
                }
                .into(),
            );
        }
        for log in [A, B, OFFSETS] {
            let (end, complete_ms) = self.end(log);
            let state = if self.is_old_format {
                Progress::NEW
            } else {
                Progress::BEHIND
            };
            let pointer = Pointer {
                topic_id: folder(log).topic_id,
                start: self.starts[log] as i64,
                end: end as i64,
                progress: Progress {
                    state,
                    complete_ms,
                    ..Default::default()
                },
                ..Default::default()
            };
            records.push(pointer.into());
        }
        let report = BrokerReport {
            clock_ahead_ms: self.clock_ahead_ms,
            ..Default::default()
        };
        let reports = vec![report; usize::from(!self.is_old_format)];
        records.push(
            BucketRecord {
                reports,
                ..Default::default()
            }
            .into(),
        );
        MetadataImage::default()
            .after_entry(EntryId::default(), records)
            .unwrap()
    }

    fn backup(&self, log: usize) -> impl Iterator<Item = (usize, Bytes)> {
        let offsets =
            (self.starts[log]..self.end(log).0).filter(move |it| self.lost != Some((log, *it)));
        offsets.map(move |it| (it, self.logs[log][it].clone()))
    }

    fn cut(&self) -> Cut {
        let checkpoint = Checkpoint {
            created_ms: self.now_ms,
            ..Default::default()
        };
        let image = self.image();
        let window = Window::new(&checkpoint, &image);
        let scans = [A, B, OFFSETS].map(|log| {
            let mut scan = Scan::new(&window, folder(log));
            for (offset, batch) in self.backup(log) {
                scan.read(&window, offset as i64, batch, self.now_ms);
            }
            (folder(log), scan)
        });
        decide::cut(&window, &Scans::from(scans))
    }

    fn restored(&self, log: usize) -> (Pointer, Bytes) {
        let cut = self.cut().ends.remove(&(folder(log).topic_id, 0)).unwrap();
        let restored_ends = vec![RestoredEnd {
            end: self.end(log).0 as i64,
            ..cut
        }];
        let pointer = Pointer {
            restored_ends,
            ..Default::default()
        };
        let block = apply::batches(&pointer, self.backup(log).flat_map(|it| it.1).collect());
        assert_eq!(apply::batches(&pointer, block.clone()), block);
        (pointer, block)
    }

    /// The steps that `read_committed` shows in each log.
    fn visible(&self) -> [Vec<i64>; 3] {
        [A, B, OFFSETS].map(|log| {
            let mut visible = Vec::new();
            let mut open = None;
            for batch in Batches::new(self.restored(log).1).map(Result::unwrap) {
                batch.verify_crc().unwrap();
                let attributes = batch.header().attributes;
                for record in BatchRecords::read(&batch)
                    .unwrap()
                    .iter()
                    .map(Result::unwrap)
                {
                    if attributes.is_control() {
                        let outcome = EndTransactionMarker::parse(&record).unwrap().outcome;
                        visible.extend(
                            open.take()
                                .filter(|_| outcome == TransactionOutcome::Commit),
                        );
                    } else if attributes.is_transactional() {
                        open = Some(record.timestamp);
                    } else {
                        visible.push(record.timestamp);
                    }
                }
            }
            visible
        })
    }

    fn doubts(&self) -> Vec<String> {
        let notes = self.cut().notes.into_iter();
        notes
            .filter_map(|it| Some(it.split_once(" may be inconsistent")?.0.to_owned()))
            .collect()
    }
}

const NAMED: [&str; 2] = ["The group \"job\"", "The transactions of producer 7"];

#[test]
fn wherever_the_backups_end_exactly_the_whole_transactions_stay() {
    for ends in (0..7 * 7 * 7).map(|it| [it % 7, it / 7 % 7, it / 49]) {
        let mut history = History::default();
        for _ in 0..3 {
            history.transaction(7, &[A, B, OFFSETS]);
        }
        history.ends = ends.map(|end| Some((end, end as i64 / 2 + 1)));
        let whole: Vec<_> = (1..=*ends.iter().min().unwrap() as i64 / 2).collect();
        assert_eq!(history.visible(), [&whole[..]; 3], "{ends:?}");
        assert!(history.doubts().is_empty());
    }
}

#[test]
fn a_whole_transaction_stays_unless_it_continues_from_aborted_offsets() {
    let mut history = History::default();
    history.end_backup(B);
    history.transaction(7, &[A, B, OFFSETS]);
    history.transaction(7, &[A]);
    history.plain(A);
    history.transaction(8, &[A, OFFSETS]);
    history.transaction(7, &[A, B]);
    assert_eq!(history.visible(), [vec![2, 3], vec![], vec![]]);
}

#[test]
fn plain_offset_commits_go_back_to_the_slowest_partition() {
    let mut history = History::default();
    history.plain(OFFSETS);
    assert!(history.cut().notes.is_empty());
    history.end_backup(B);
    for log in [B, A, OFFSETS] {
        history.plain(log);
    }
    assert_eq!(history.visible(), [vec![3], vec![], vec![1]]);
    assert!(history.cut().notes[0].starts_with("The group \"job\" loses"));
}

#[test]
fn a_group_is_named_if_its_input_was_deleted_beyond_the_restored_offset() {
    let mut history = History {
        input: Some(A),
        ..History::default()
    };
    for log in [A, A, OFFSETS, A, A] {
        history.plain(log);
    }
    history.starts[A] = 3;
    assert!(history.doubts().is_empty());
    history.starts[A] = 4;
    assert_eq!(history.doubts(), NAMED[..1]);
}

#[test]
fn deleted_records_abort_nothing() {
    let mut history = History::default();
    history.transaction(7, &[A, B]);
    history.starts[B] = 2;
    assert_eq!(history.visible()[A], [1]);
    assert!(history.cut().notes.is_empty());
}

#[test]
fn deleted_records_abort_nothing_with_a_wrong_clock() {
    let mut history = History {
        clock_ahead_ms: -600_000,
        ..History::default()
    };
    history.transaction(7, &[A, B]);
    history.starts[B] = 2;
    history.now_ms = 5000;
    assert_eq!(history.visible()[A], [1]);
    assert!(history.cut().notes[0].contains("nothing shows"));
}

#[test]
fn a_batch_that_compaction_has_emptied_is_no_open_transaction() {
    let mut history = History::default();
    history.transaction(7, &[A, B]);
    let first = Batches::new(history.logs[B][0].clone())
        .next()
        .unwrap()
        .unwrap();
    let emptied = odradek_protocol::records::rewrite::without_records(first.header());
    history.logs[B] = vec![emptied.to_bytes()];
    assert!(history.cut().ends.values().all(|it| it.aborted.is_empty()));
}

#[test]
fn a_deleted_marker_aborts_nothing_while_the_next_transaction_is_open() {
    for epoch in [0, 1] {
        let mut history = History::default();
        history.transaction(7, &[A, B]);
        history.starts[B] = 2;
        history.now_ms = 5000;
        history.write(B, BatchBuilder::new().producer(7, epoch, 0).transactional());
        assert_eq!(history.visible()[A], [1]);
    }
}

#[test]
fn a_lost_object_aborts_nothing_and_names_the_group_and_the_producer() {
    let mut history = History::default();
    history.transaction(7, &[A, OFFSETS]);
    history.transaction(7, &[A, OFFSETS]);
    history.lost = Some((A, 1));
    assert_eq!(history.visible()[OFFSETS], [1, 2]);
    assert_eq!(history.doubts(), NAMED);
}

#[test]
fn a_partition_that_is_hours_behind_and_an_old_backup_are_named_too() {
    for is_old_format in [false, true] {
        let mut history = History {
            is_old_format,
            ..Default::default()
        };
        history.end_backup(A);
        history.now_ms = 10_000_000;
        history.transaction(7, &[A, OFFSETS]);
        history.plain(OFFSETS);
        assert_eq!(history.visible()[OFFSETS].len(), 2);
        assert_eq!(history.doubts(), NAMED);
    }
}

#[test]
fn readers_of_remote_segments_get_one_entry_for_each_aborted_or_open_transaction() {
    let mut history = History::default();
    history.transaction(7, &[A, B]);
    history.end_backup(B);
    for _ in 0..3 {
        history.transaction(7, &[A, B]);
    }
    history.ends[A] = Some((7, 4));
    let (pointer, block) = history.restored(A);
    let index = apply::index(&pointer, &Arc::default(), &block);
    let aborted: Vec<_> = index
        .aborted
        .iter()
        .map(|it| (it.first_offset, it.last_offset))
        .collect();
    assert_eq!(aborted, [(2, 3), (4, 5), (6, 6)]);
    assert_eq!(apply::index(&pointer, &index, &block), index);
}

#[test]
fn a_marker_lists_any_partitions() {
    let all = [0, 7, 8, 999].map(|partition| Folder {
        partition,
        ..folder(A)
    });
    assert!(Participants::new(1, all).partitions().eq(all));
}
