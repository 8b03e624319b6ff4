//! Random members, lost and late writes, new leaders, compaction and retention, checked against a
//! model that knows each record.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;

use super::{
    acquire::{Room, SessionState},
    settle::AcknowledgeType,
    tests::{ANY, World},
    *,
};

const BATCHES: i64 = 20;

/// The earliest time at which each offset may be delivered.
type Promises = BTreeMap<i64, i64>;

struct Run {
    world: World,
    random: Rng,
    /// The holder, the delivery count and the end of each lock.
    locks: BTreeMap<i64, (Holder, i16, i64)>,
    /// The promises of this leader, and those whose write was confirmed.
    promised: Promises,
    confirmed: Promises,
    /// The write that is repeated until it is confirmed, and its promises.
    writing: Option<((i64, Vec<StateBatch>), Promises)>,
    /// Copies of writes, which may arrive again at any time.
    sent: Vec<(i64, Vec<StateBatch>)>,
    /// Offsets that were accepted, became dead letters, or have no record.
    excused: BTreeSet<i64>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut world = World::new(BATCHES);
        let mut random = Rng::with_seed(seed);
        world.rules.deliveries_max = random.i16(2..6);
        world.rules.locks_max = random.i64(5..80);
        world.rules.backoff_ms = 100 * random.i64(0..2);
        world.rules.delay_ms = 500 * random.i64(0..2);
        let mut promised = Promises::new();
        let mut excused = BTreeSet::new();
        for batch in &mut world.log {
            batch.timestamp_ms_max += random.i64(-1000..4000);
            batch.is_deliverable = random.u8(..8) != 0;
            let due_ms = match world.rules.delay_ms {
                _ if !batch.is_deliverable => i64::MAX,
                0 => 0,
                delay_ms => batch.timestamp_ms_max + delay_ms,
            };
            promised.extend(batch.offsets.clone().map(|it| (it, due_ms)));
            excused.extend(batch.offsets.clone().filter(|_| !batch.is_deliverable));
        }
        let locks = BTreeMap::new();
        let confirmed = promised.clone();
        Self {
            world,
            random,
            locks,
            promised,
            confirmed,
            writing: None,
            sent: Vec::new(),
            excused,
        }
    }

    fn step(&mut self) {
        let holder = Holder(self.random.u64(..3));
        match self.random.u8(..100) {
            0..20 => self.fetch(holder),
            20..70 => {
                let verdicts = [
                    AcknowledgeType::Accept,
                    AcknowledgeType::Release,
                    AcknowledgeType::Reject,
                    AcknowledgeType::Renew,
                ];
                let verdict = verdicts[self.random.usize(..4)];
                let from = self.random.i64(0..10 * BATCHES);
                let first = self.locks.range(from..).next().map_or(from, |it| *it.0);
                let end = first + self.random.i64(1..6);
                self.tell(holder, first..end, verdict);
            }
            70..80 => self.wait(),
            80..92 => self.write(),
            92..95 => self.write_dead_letters(),
            95..97 => {
                let World { now, rules, .. } = self.world;
                self.world.records.release_all(holder, &rules, now);
                for offset in self.held_by(holder) {
                    self.settle(offset, AcknowledgeType::Release);
                }
            }
            97 if 1 < self.world.log.len() => {
                let index = self.random.usize(..self.world.log.len() - 1);
                let removed = self.world.log.remove(index).offsets;
                if index == 0 {
                    self.world.records.skip(&(0..removed.end));
                }
                self.excused.extend(removed);
            }
            _ => {
                self.world.records = Records::new(&self.world.stored, &self.world.rules);
                self.promised.clone_from(&self.confirmed);
                self.writing = None;
                self.locks.clear();
            }
        }
        assert_eq!(self.world.records.locked, self.locks.len() as i64);
        assert!(self.world.records.locked < self.world.rules.locks_max + 10);
    }

    fn held_by(&self, holder: Holder) -> Vec<i64> {
        let held = self.locks.iter().filter(|(_, lock)| lock.0 == holder);
        held.map(|(offset, _)| *offset).collect()
    }

    fn fetch(&mut self, holder: Holder) {
        let session = match self.world.records.attempt_of(holder) {
            Some(Attempt::Last) => return,
            Some(Attempt::Ordinary) => SessionState::Busy,
            None => SessionState::Idle,
        };
        let records = self.random.i64(1..40);
        let bytes = self.random.u32(..500);
        let room = Room {
            records,
            bytes,
            is_exact: self.random.bool(),
            session,
            ..ANY
        };
        let World { now, rules, .. } = self.world;
        for (offsets, count) in self.world.fetch(holder, room) {
            assert!(count <= rules.deliveries_max);
            for offset in offsets {
                assert!(
                    self.promised[&offset] <= now.wall_ms,
                    "{offset} is early, or finished"
                );
                let lock = (holder, count, now.wall_ms + rules.lock_ms);
                assert_eq!(self.locks.insert(offset, lock), None);
            }
        }
    }

    fn tell(&mut self, holder: Holder, offsets: Range<i64>, verdict: AcknowledgeType) {
        let holds = |offset| self.locks.get(&offset).is_some_and(|it| it.0 == holder);
        let is_held = offsets.clone().all(holds);
        let is_valid = is_held || offsets.end <= self.world.records.start_offset;
        assert_eq!(self.world.tell(holder, offsets.clone(), verdict), is_valid);
        for offset in offsets.filter(|_| is_held) {
            self.settle(offset, verdict);
        }
    }

    fn settle(&mut self, offset: i64, verdict: AcknowledgeType) {
        let World { now, rules, .. } = self.world;
        let (holder, count, _) = self.locks.remove(&offset).expect("the record is held");
        assert!(count < rules.deliveries_max || self.held_by(holder).is_empty());
        let due_ms = match verdict {
            AcknowledgeType::Renew => {
                self.locks
                    .insert(offset, (holder, count, now.wall_ms + rules.lock_ms));
                return;
            }
            AcknowledgeType::Release if count < rules.deliveries_max => {
                now.wall_ms + (rules.backoff_ms << (count - 1)).min(rules.backoff_ms_max)
            }
            _ => i64::MAX,
        };
        self.promised.insert(offset, due_ms);
        self.excused
            .extend((verdict == AcknowledgeType::Accept).then_some(offset));
    }

    fn wait(&mut self) {
        self.world.wait(self.random.i64(0..300));
        for (offset, (_, _, until_ms)) in self.locks.clone() {
            if until_ms < self.world.now.wall_ms {
                self.settle(offset, AcknowledgeType::Release);
            }
        }
    }

    /// The request or its response may be lost.
    fn write(&mut self) {
        let next = || (self.world.records.take_changes(), self.promised.clone());
        let (change, promises) = self.writing.take().unwrap_or_else(next);
        let fate = self.random.u8(..4);
        if 0 < fate {
            self.sent.push(change.clone());
            let late = &self.sent[self.random.usize(..self.sent.len())];
            for (start_offset, batches) in [&change, late] {
                self.world.stored.merge(*start_offset, batches);
            }
        }
        if 1 < fate {
            self.confirmed = promises;
        } else {
            self.writing = Some((change, promises));
        }
    }

    fn write_dead_letters(&mut self) {
        for (offset, _) in self.world.records.dead_letters().collect::<Vec<_>>() {
            self.excused.insert(offset);
            self.world.records.archive(offset);
        }
    }
}

#[test]
fn every_record_ends_accepted_or_as_a_dead_letter_and_none_comes_early_or_returns() {
    for seed in 0..200 {
        let mut run = Run::new(seed);
        for _ in 0..400 {
            run.step();
        }
        for round in 0.. {
            assert!(round < 500, "seed {seed} does not end");
            run.wait();
            run.fetch(Holder(0));
            for (offset, (holder, ..)) in run.locks.clone() {
                run.tell(holder, offset..offset + 1, AcknowledgeType::Accept);
            }
            run.write_dead_letters();
            run.write();
            if run.world.stored.start_offset() == 10 * BATCHES {
                break;
            }
        }
        assert!(
            run.excused.into_iter().eq(0..10 * BATCHES),
            "seed {seed} loses a record"
        );
    }
}
