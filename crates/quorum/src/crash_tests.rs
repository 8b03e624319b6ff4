//! Power loss at every point of a workload. Every acknowledged write must survive.
//!
//! A workload runs on a disk that records its events. After each event, the test opens every disk
//! that a power loss could leave (see `power_loss`), and compares it with the writes acknowledged
//! so far. The same sweep must fail if the syncs of any one call site are left out.
#![allow(clippy::unwrap_used)]
#![expect(
    clippy::print_stdout,
    reason = "the sweep reports the states it explored"
)]

use std::{
    backtrace::Backtrace,
    collections::{BTreeMap, HashSet},
    ops::Range,
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use odradek_disk::memory::MemoryDisk;

use crate::{
    entry::{Entry, EntryKind, LogId},
    error::LogError,
    log::QuorumLog,
    power_loss::for_each_power_loss,
    snapshot::{Snapshot, SnapshotMeta},
    state_file::{HardState, ReplicaKey, Vote},
};

const DIRECTORY: &str = "/d/quorum";

/// Segment sizes. A few entries fill a segment, and each size ends the segment at a different
/// point.
const SEGMENT_BYTES: [usize; 4] = [700, 1536, 2048, 4000];

/// The content of a log, as its callers see it.
#[derive(Debug, Clone, Default, PartialEq)]
struct Content {
    state: HardState,
    next: u64,
    entries: BTreeMap<u64, Entry>,
    snapshot: Option<Snapshot>,
}

/// One call: its disk events, and the log's content before and after it.
#[derive(Debug)]
struct LogCall {
    events: Range<usize>,
    before: Content,
    after: Content,
}

fn open(disk: &MemoryDisk, segment_bytes: usize) -> Result<QuorumLog, LogError> {
    QuorumLog::open(Arc::new(disk.clone()), Path::new(DIRECTORY), segment_bytes)
}

fn content(log: &QuorumLog) -> Result<Content, LogError> {
    let entries = log.read(log.first_index()..log.next_index())?;
    Ok(Content {
        state: *log.state(),
        next: log.next_index(),
        entries: entries
            .into_iter()
            .map(|entry| (entry.id.index, entry))
            .collect(),
        snapshot: log.read_snapshot()?,
    })
}

/// A log under test, with a record of its steps.
struct Workload {
    disk: MemoryDisk,
    segment_bytes: usize,
    log: Option<QuorumLog>,
    now: Content,
    epoch: u64,
    steps: Vec<LogCall>,
}

impl Workload {
    /// A log not yet opened.
    fn on(disk: MemoryDisk, segment_bytes: usize) -> Self {
        let now = Content::default();
        let steps = Vec::new();
        Self {
            disk,
            segment_bytes,
            log: None,
            now,
            epoch: 1,
            steps,
        }
    }

    /// Runs `call` and records its events. The log's content afterwards counts as acknowledged.
    fn step(&mut self, call: impl FnOnce(&mut QuorumLog)) {
        let start = self.disk.event_count();
        call(self.log.as_mut().unwrap());
        self.acknowledge(start);
    }

    /// The process dies and starts again. The process death loses no data, and makes none durable.
    fn restart(&mut self) {
        let start = self.disk.event_count();
        self.log = Some(open(&self.disk, self.segment_bytes).unwrap());
        self.acknowledge(start);
    }

    fn acknowledge(&mut self, start: usize) {
        let after = content(self.log.as_ref().unwrap()).unwrap();
        let before = std::mem::replace(&mut self.now, after.clone());
        let events = start..self.disk.event_count();
        self.steps.push(LogCall {
            events,
            before,
            after,
        });
    }

    fn entries(&self, count: u64, bytes: usize) -> Vec<Entry> {
        let payload = |index: u64| Bytes::from(vec![index as u8 | 0x80; bytes + index as usize]);
        (self.now.next..self.now.next + count)
            .map(|index| Entry {
                id: LogId {
                    epoch: self.epoch,
                    index,
                },
                kind: EntryKind::Normal,
                payload: payload(index),
            })
            .collect()
    }

    fn append(&mut self, count: u64, bytes: usize) {
        let entries = self.entries(count, bytes);
        self.step(|log| log.append(&entries).unwrap());
    }

    /// The process dies in the middle of an append. After one operation, the entries are written to
    /// the segment but not synced, or a new segment has only just been created.
    fn append_killed_after(&mut self, operations: usize, count: u64, bytes: usize) {
        let entries = self.entries(count, bytes);
        let start = self.disk.event_count();
        self.disk.stop_after(operations);
        self.log.as_mut().unwrap().append(&entries).unwrap_err();
        self.disk.restart();
        self.log = Some(open(&self.disk, self.segment_bytes).unwrap());
        self.acknowledge(start);
    }

    fn next_vote(&mut self) -> Vote {
        self.epoch += 1;
        let key = ReplicaKey {
            node_id: 1,
            directory_id: uuid::Uuid::from_u128(7),
        };
        Vote {
            epoch: self.epoch,
            voted_for: Some(key),
            committed: true,
        }
    }

    fn vote(&mut self) {
        let vote = self.next_vote();
        self.step(|log| log.save_vote(vote).unwrap());
    }

    /// The process dies after it writes a vote and before it syncs it. The next process finds the
    /// vote, and may report it to other voters.
    fn vote_killed(&mut self) {
        let vote = self.next_vote();
        let start = self.disk.event_count();
        self.disk.stop_after(1);
        self.log.as_mut().unwrap().save_vote(vote).unwrap_err();
        self.disk.restart();
        self.log = Some(open(&self.disk, self.segment_bytes).unwrap());
        self.acknowledge(start);
    }

    fn snapshot_and_purge(&mut self, index: u64) {
        let last = self.now.entries[&index].id;
        let meta = SnapshotMeta {
            last,
            membership: Some((last, Bytes::from_static(b"member"))),
        };
        let data = Bytes::from(format!("state as of {index} ").repeat(40));
        self.step(|log| log.save_snapshot(&Snapshot { meta, data }).unwrap());
        self.step(|log| log.purge(last).unwrap());
    }

    /// Runs every operation of the log, in an order that makes each sync necessary.
    fn run(segment_bytes: usize) -> Self {
        let disk = MemoryDisk::with_directory(Path::new("/d")).unwrap();
        disk.record_sync_callers(sync_caller);
        let mut workload = Self::on(disk, segment_bytes);
        workload.restart();
        workload.vote();
        workload.append(1, 10);
        workload.append(3, 200);
        workload.append_killed_after(1, 1, 300);
        workload.append(2, 300);
        workload.append(1, 2000);
        workload.append(2, 5);
        workload.append_killed_after(1, 2, 400);
        workload.append(1, 1200);
        workload.vote_killed();
        workload.vote();
        workload.step(|log| log.truncate_after(Some(8)).unwrap());
        workload.append(2, 100);
        workload.snapshot_and_purge(7);
        workload.append(3, 400);
        workload.restart();
        let last = workload.log.as_ref().unwrap().last().unwrap();
        workload.step(|log| log.note_committed(last));
        workload.snapshot_and_purge(last.index);
        // The process dies when it has renamed a new segment.
        workload.append_killed_after(4, 1, segment_bytes);
        workload.append(1, 10);
        workload.vote();
        workload
    }
}

/// The source line in the log that asks for a sync. Helpers that perform the sync are skipped.
fn sync_caller() -> String {
    let trace = Backtrace::force_capture().to_string();
    let mut places = trace
        .lines()
        .filter_map(|line| line.split_once("at ./src/"));
    let carriers = [
        "crash_tests.rs",
        "segment.rs",
        "state_file.rs",
        "new_file.rs",
    ];
    let wants = |place: &str| !carriers.iter().any(|carrier| place.starts_with(carrier));
    let place = places.find(|(_, place)| wants(place));
    place.map_or("the test", |(_, place)| place).to_owned()
}

/// Checks one crashed disk against the step that was in progress. The error describes the mismatch.
fn check(log: Result<QuorumLog, LogError>, step: &LogCall, finished: bool) -> Result<(), String> {
    let found = log
        .and_then(|log| content(&log))
        .map_err(|error| format!("open: {error}"))?;
    let LogCall { before, after, .. } = step;
    if finished {
        return if found == *after {
            Ok(())
        } else {
            Err(format!("acknowledged {after:?}\n but found {found:?}"))
        };
    }
    let either = |holds: &dyn Fn(&Content) -> bool| holds(before) || holds(after);
    let next = before.next.min(after.next)..=before.next.max(after.next);
    let is_fine = either(&|c| c.state.vote == found.state.vote)
        && either(&|c| c.state.purged == found.state.purged)
        && either(&|c| c.snapshot == found.snapshot)
        && next.contains(&found.next)
        && found
            .entries
            .values()
            .all(|entry| either(&|c| c.entries.get(&entry.id.index) == Some(entry)));
    if is_fine {
        Ok(())
    } else {
        Err(format!(
            "between {before:?}\n and {after:?}\n found {found:?}"
        ))
    }
}

/// Restarts after a crash, appends another entry, and checks a second crash.
fn check_second_crash(left: MemoryDisk, segment_bytes: usize) -> Result<usize, String> {
    let mut workload = Workload::on(left, segment_bytes);
    workload.epoch = 9;
    workload.restart();
    let opened = workload.disk.event_count();
    workload.append(1, 20);
    sweep(&workload, opened, None, &mut |_| Ok(0))
}

/// Opens every disk that a crash after event `from` or later could leave, and passes it to `again`.
/// Syncs at `ignored_site` have no effect. Returns the number of disks.
fn sweep(
    workload: &Workload,
    from: usize,
    ignored_site: Option<&str>,
    again: &mut impl FnMut(MemoryDisk) -> Result<usize, String>,
) -> Result<usize, String> {
    let mut result = Ok(0);
    let mut states = 0;
    workload
        .disk
        .history()
        .for_each_point(ignored_site, |point| {
            let events = point.events();
            let is_under_way = |step: &&LogCall| {
                from <= events && step.events.start <= events && events <= step.events.end
            };
            for step in workload.steps.iter().filter(is_under_way) {
                if result.is_err() {
                    return;
                }
                result = for_each_power_loss(point, |left| {
                    let crashed = open(&left(), workload.segment_bytes);
                    check(crashed, step, events == step.events.end)?;
                    states += 1 + again(left())?;
                    Ok(())
                });
            }
        });
    result.map(|_| states)
}

#[test]
fn whatever_was_acknowledged_survives_a_power_loss_at_any_point() {
    let mut states = 0;
    let mut distinct = 0;
    for segment_bytes in SEGMENT_BYTES {
        let workload = Workload::run(segment_bytes);
        let mut seen = HashSet::new();
        let result = sweep(&workload, 0, None, &mut |left| {
            if seen.insert(left.fingerprint()) {
                check_second_crash(left, segment_bytes)
            } else {
                Ok(0)
            }
        });
        states += result.unwrap_or_else(|what| panic!("segments of {segment_bytes}: {what}"));
        distinct += seen.len();
    }
    println!("{states} crashed disks opened; {distinct} were distinct after one crash");
    assert!(
        10_000 < states,
        "the sweep has become too small to mean anything: {states}"
    );
}

#[test]
fn without_any_one_of_its_syncs_the_log_loses_something() {
    let [_, segment_bytes, ..] = SEGMENT_BYTES;
    let workload = Workload::run(segment_bytes);
    let mut sites = workload.disk.history().sync_sites();
    // A start syncs the directory to make renames durable. Removals need no sync.
    sites.retain(|site| !site.contains(": remove"));
    assert!(10 <= sites.len(), "{sites:#?}");
    for site in &sites {
        match sweep(&workload, 0, Some(site), &mut |_| Ok(0)) {
            Ok(states) => panic!("no loss in {states} states without the sync «{site}»"),
            Err(what) => println!("{site}: {what:.200}"),
        }
    }
}
