//! Visits every sequence of lost files, elections, store outages, expiries and repairs of one
//! partition with a backup. The decisions are the real ones: each replica's state, the leader's
//! plan, and the controller's rules. Each record is a segment of its own.
#![allow(clippy::unwrap_used)]

use std::{
    collections::{HashSet, VecDeque},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use odradek_metadata::{
    Phase,
    decide::tier::pointers,
    tier_records::{BucketRecord, Pointer},
};
use odradek_protocol::{
    BrokerId, LeaderEpoch, PartitionEpoch,
    messages::alter_tier::{ObjectId, Upload},
};
use odradek_replication::{
    ReplicaState, access::Access, assignment::Assignment, assignment::CommittedStart,
    bucket::InBucket, log::LogFacts, state::permits::Eviction, trust::Trust,
};
use odradek_storage::{
    config::LogConfig, leader_epoch::EpochEnd, producer_state::ProducerSummary,
    purge_point::PurgePoint,
};
use odradek_tier::{
    formats::manifest::{Entry, Manifest},
    plan::{
        Leadership, Uploads,
        change::Change,
        draft::Draft,
        upload::{self, Cause, Upkeep, UploadState},
    },
};
use tokio::time::Instant;

/// The last record is in the active segment.
const END: i64 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Slot {
    Record,
    Missing,
    /// Written off: a batch without records.
    Filler,
}

#[derive(Debug, Clone, Hash)]
struct Log {
    start: i64,
    slots: [Slot; END as usize],
}

#[derive(Debug, Clone, Hash)]
struct Replica {
    log: Log,
    state: ReplicaState,
}

#[derive(Debug, Clone)]
struct World {
    replicas: Vec<Replica>,
    leader: usize,
    pointer: Pointer,
    /// The content of the objects that the pointer names.
    objects: [Slot; END as usize],
    is_store_up: bool,
    /// Retention has deleted the records below this offset.
    expired_to: i64,
    /// Compaction has made a rewrite due.
    is_compacted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    /// A segment file is lost while its broker is down.
    Lose(usize, i64),
    Elect(usize),
    Outage,
    Expire,
    Compact,
    // These need no budget.
    StoreReturns,
    Plan,
    Upload,
    Follow(usize),
    Scrub(usize),
    Fetch(usize),
}

impl Log {
    fn has(&self, offset: i64) -> bool {
        self.start <= offset && self.slots[offset as usize] == Slot::Record
    }

    fn hole(&self) -> Option<i64> {
        (self.start..END).find(|it| self.slots[*it as usize] == Slot::Missing)
    }
}

impl LogFacts for Log {
    fn start(&self) -> i64 {
        self.start
    }
    fn local_start(&self) -> i64 {
        self.start
    }
    fn end(&self) -> i64 {
        END
    }
    fn epoch_at(&self, _: i64) -> Option<LeaderEpoch> {
        Some(LeaderEpoch(0))
    }
    fn end_of_epoch(&self, _: LeaderEpoch) -> Option<EpochEnd> {
        None
    }
    fn may_have_missed(&self, _: PurgePoint) -> bool {
        false
    }
    fn open_transactions(&self) -> Vec<ProducerSummary> {
        Vec::new()
    }
}

impl World {
    fn new(replicas: usize) -> Self {
        let mut world = Self {
            replicas: Vec::new(),
            leader: 0,
            pointer: Pointer::default(),
            objects: [Slot::Missing; END as usize],
            is_store_up: true,
            expired_to: 0,
            is_compacted: false,
        };
        for at in 0..replicas {
            let log = Log {
                start: 0,
                slots: [Slot::Record; END as usize],
            };
            world.replicas.push(world.started(at, log, 0));
        }
        world
    }

    fn in_bucket(&self) -> InBucket {
        InBucket {
            pointer: Some(Arc::new(self.pointer.clone())),
            ..InBucket::default()
        }
    }

    /// A replica after a start, whose checkpoint has the log start `decided`.
    fn started(&self, at: usize, mut log: Log, decided: i64) -> Replica {
        while log.hole() == Some(log.start) {
            log.start += 1;
        }
        let assignment = Assignment {
            leader: Some(BrokerId(self.leader as i32)),
            leader_epoch: LeaderEpoch(1),
            partition_epoch: PartitionEpoch(0),
            is_electable: true,
            in_sync: 1,
            is_arriving: false,
            is_leaving: false,
            has_unsettled_loss: false,
            committed_start: CommittedStart::default(),
            trust: Trust::Unverified,
            others: [].into_iter().collect(),
            min_in_sync: 1,
            in_bucket: self.in_bucket(),
            access: Access::Writable,
            promotion: None,
        };
        let mut state =
            ReplicaState::new(BrokerId(at as i32), &assignment, &log, END, Instant::now());
        state.lacks_start_from(decided, &log);
        Replica { log, state }
    }

    fn decided_start(&self, at: usize) -> i64 {
        let Replica { log, state } = &self.replicas[at];
        state.permit_decided_start(log).offset()
    }

    fn restart(&mut self, at: usize) {
        let decided = self.decided_start(at);
        self.replicas[at] = self.started(at, self.replicas[at].log.clone(), decided);
    }

    fn led(&self) -> Leadership {
        Leadership {
            epoch: LeaderEpoch(1),
            pointer: Arc::new(self.pointer.clone()),
            uploads: Uploads::All,
            wants_tiering: false,
            is_catching_up: false,
        }
    }

    fn commit(&mut self, change: Change) -> Option<()> {
        let bucket = BucketRecord {
            phase: Phase::Owner as i8,
            ..BucketRecord::default()
        };
        let change = self.led().propose(change).into();
        self.pointer = pointers::changed(self.pointer.clone(), &change, &bucket).ok()?;
        self.pointer.sequence = 0;
        let in_bucket = self.in_bucket();
        self.replicas
            .iter_mut()
            .for_each(|it| it.state.set_in_bucket(in_bucket.clone()));
        Some(())
    }

    /// `None` if the event cannot happen.
    fn apply(&mut self, event: Event) -> Option<()> {
        match event {
            Event::Lose(at, offset) => {
                self.replicas[at].log.has(offset).then_some(())?;
                self.replicas[at].log.slots[offset as usize] = Slot::Missing;
                self.restart(at);
            }
            Event::Elect(at) => {
                self.leader = at;
                (0..self.replicas.len()).for_each(|it| self.restart(it));
            }
            Event::Outage | Event::StoreReturns => self.is_store_up = event == Event::StoreReturns,
            Event::Expire => {
                let Replica { log, state } = &mut self.replicas[self.leader];
                let (_, below) = state
                    .permit_retention(&LogConfig::default(), Eviction::default())
                    .expired();
                log.start = Some(log.start + 1).filter(|it| *it < below)?;
                self.expired_to = self.expired_to.max(log.start);
            }
            Event::Compact => self.is_compacted = true,
            Event::Plan => {
                let Replica { log, state } = &self.replicas[self.leader];
                let upkeep = Upkeep {
                    decided_start: state.permit_decided_start(log).into(),
                    local_start: log.start,
                    is_replicated: true,
                    has_store: true,
                    has_orphans: false,
                };
                self.commit(upload::change(&self.led(), upkeep)?)?;
            }
            Event::Upload => self.upload()?,
            Event::Follow(at) => {
                let start = self.decided_start(self.leader);
                self.replicas[at].log.start = self.replicas[at].log.start.max(start);
            }
            Event::Scrub(at) => self.scrub(at)?,
            Event::Fetch(at) => self.fetch(at)?,
        }
        Some(())
    }

    /// An upload reads the log as it is, and fails at a hole.
    fn upload(&mut self) -> Option<()> {
        let Replica { log, state } = self.replicas[self.leader].clone();
        let facts = upload::Log {
            local_start: log.start,
            lacks_start: state.missing_start(&log).is_some(),
            stable: END,
            committed: END,
            is_compacted: self.is_compacted,
            ..upload::Log::default()
        };
        let upload_state = UploadState {
            fold_after: Duration::ZERO,
            ..UploadState::default()
        };
        let due = upload::due(&self.led(), &facts, &upload_state).filter(|_| self.is_store_up)?;
        let (mut draft, from) = match due.cause {
            Cause::Rewrite => (Draft::rewriting(&self.pointer), self.pointer.start),
            _ => (
                Draft::extending(Manifest::default(), &self.pointer),
                self.pointer.end,
            ),
        };
        // The last record waits for a later upload.
        let (start, end) = (
            from.max(log.start),
            due.end.min((self.pointer.end + 2).min(END)),
        );
        (start < end && (start..end).all(|it| log.slots[it as usize] != Slot::Missing))
            .then_some(())?;
        draft.add([Entry {
            start,
            end,
            bytes: 1,
            ..Entry::default()
        }]);
        let manifest = ObjectId {
            leader_epoch: 1,
            sequence: 1,
            checkpoint: end + i64::from(self.is_compacted),
            ..ObjectId::default()
        };
        self.commit(Change::Upload(
            draft.verify(end).ok()?.1,
            Upload {
                manifest,
                ..Upload::default()
            },
        ))?;
        let offsets = start as usize..end as usize;
        self.objects[offsets.clone()].copy_from_slice(&log.slots[offsets]);
        self.is_compacted = false;
        Some(())
    }

    /// Another replica is the first source. The rest is for the replica's state to decide.
    fn scrub(&mut self, at: usize) -> Option<()> {
        let Replica { log, state } = &self.replicas[at];
        let is_with_peer = |offset| self.replicas.iter().any(|it| it.log.has(offset));
        if let Some(missing) = state.missing_start(log) {
            // The scrub asks for the last missing record.
            let last = missing.end - 1;
            let leader = &self.replicas[self.leader].log;
            let is_filled = leader.start <= last && leader.slots[last as usize] == Slot::Filler;
            if is_with_peer(last) || is_filled {
                let slot = if is_with_peer(last) {
                    Slot::Record
                } else {
                    Slot::Filler
                };
                let mut log = log.clone();
                log.slots[last as usize] = slot;
                log.start = last;
                self.replicas[at] = self.started(at, log, missing.start);
            } else if at == self.leader {
                self.replicas[at].state.replicas_lack_start();
            } else if last < self.decided_start(self.leader) {
                self.replicas[at].state.give_up_start();
            }

            return Some(());
        }
        let offset = log.hole()?;
        let is_with_peer = is_with_peer(offset);
        let Replica { log, state } = &mut self.replicas[at];
        if is_with_peer {
            log.slots[offset as usize] = Slot::Record;
            state.bucket_has_answered(log);
        } else if state
            .permit_hole_write_off(offset..offset + 1, &[])
            .is_some()
        {
            log.slots[offset as usize] = Slot::Filler;
        } else {
            state.ask_bucket(offset);
        }
        Some(())
    }

    fn fetch(&mut self, at: usize) -> Option<()> {
        let Replica { log, state } = &mut self.replicas[at];
        let offset = state.wanted_from_bucket().filter(|_| self.is_store_up)?;
        if offset < self.pointer.start {
            state.bucket_has_lost(offset..self.pointer.start);
        } else {
            log.slots[offset as usize] = self.objects[offset as usize];
            log.start = log.start.min(offset);
            state.bucket_has_answered(log);
        }
        Some(())
    }

    fn is_in_bucket(&self, offset: i64) -> bool {
        (self.pointer.start..self.pointer.end).contains(&offset)
            && self.objects[offset as usize] == Slot::Record
    }

    fn fingerprint(&mut self) -> u64 {
        let hasher = &mut DefaultHasher::new();
        self.replicas
            .iter_mut()
            .for_each(|it| drop(it.state.take_effects()));
        (&self.replicas, self.leader, self.objects, self.is_store_up).hash(hasher);
        (
            self.pointer.start,
            self.pointer.end,
            self.expired_to,
            self.is_compacted,
        )
            .hash(hasher);
        hasher.finish()
    }
}

/// Returns the number of states. `budgets` limits losses, elections, outages, expiries and
/// compactions.
fn explore(replicas: usize, budgets: [u8; 5]) -> usize {
    let each = |of: fn(usize) -> Event| (0..replicas).map(of).collect::<Vec<_>>();
    let losses = (0..replicas).flat_map(|at| (0..END - 1).map(move |it| Event::Lose(at, it)));
    let groups = [
        losses.collect(),
        each(Event::Elect),
        vec![Event::Outage],
        vec![Event::Expire],
        vec![Event::Compact],
    ];
    let free = [
        vec![Event::StoreReturns, Event::Plan, Event::Upload],
        each(Event::Follow),
        each(Event::Scrub),
        each(Event::Fetch),
    ]
    .concat();
    let limited = groups
        .iter()
        .enumerate()
        .flat_map(|(group, it)| it.iter().map(move |it| (*it, Some(group))));
    let events: Vec<_> = free
        .into_iter()
        .map(|it| (it, None))
        .chain(limited)
        .collect();
    let mut seen = HashSet::new();
    let mut queue = VecDeque::from([(World::new(replicas), budgets, Vec::new())]);
    while let Some((mut world, left, run)) = queue.pop_front() {
        let own = world.fingerprint();
        let mut is_at_rest = true;
        for &(event, group) in events
            .iter()
            .filter(|it| it.1.is_none_or(|it| 0 < left[it]))
        {
            let mut next = world.clone();
            let mut left = left;
            if next.apply(event).is_none() || next.fingerprint() == own {
                continue;
            }
            match group {
                Some(group) => left[group] -= 1,
                None => is_at_rest = false,
            }
            for offset in next.expired_to..END {
                let has_left = world.is_in_bucket(offset) && !next.is_in_bucket(offset);
                assert!(
                    !has_left,
                    "the bucket drops {offset} after {run:?} and {event:?}"
                );
            }
            if seen.insert((next.fingerprint(), left)) {
                queue.push_back((next, left, [&run[..], &[event]].concat()));
            }
        }
        let leader = &world.replicas[world.leader].log;
        let lacking =
            (world.expired_to..END).find(|it| world.is_in_bucket(*it) && !leader.has(*it));
        assert!(
            !is_at_rest || lacking.is_none(),
            "the leader never gets {lacking:?} after {run:?}"
        );
    }
    seen.len()
}

#[test]
fn an_only_replica_never_costs_the_bucket_a_record_and_gets_each_one_back() {
    assert!(1000 < explore(1, [3, 1, 2, 2, 2]));
}

#[test]
fn neither_do_two_replicas_that_lose_files_and_take_turns() {
    assert!(10_000 < explore(2, [3, 1, 1, 1, 1]));
}
