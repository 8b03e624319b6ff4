#![allow(clippy::unwrap_used)]

use odradek_protocol::messages::share_acknowledge::AcknowledgementBatch;

use super::{
    acquire::{Batch, Claim, Room, SessionState},
    rules::Rules,
    settle::{
        AcknowledgeError,
        AcknowledgeType::{self, *},
        verdicts,
    },
    *,
};

const ANN: Holder = Holder(1);
const BOB: Holder = Holder(2);

pub(super) const ANY: Room = Room::new(i64::MAX, u32::MAX, false);

/// A log, its records' states, and their stored form.
pub(super) struct World {
    pub(super) log: Vec<Batch>,
    pub(super) records: Records,
    pub(super) stored: Progress,
    pub(super) rules: Rules,
    pub(super) now: Now,
}

impl World {
    /// Each batch has ten records and 100 bytes.
    pub(super) fn new(batches: i64) -> Self {
        let stored = Progress::new(0, &[]);
        let now = Now {
            wall_ms: 1_000_000,
            monotonic_ms: 0,
        };
        let batch = |index| Batch {
            offsets: 10 * index..10 * index + 10,
            position: 100 * index as u64,
            bytes: 100,
            timestamp_ms_max: now.wall_ms,
            is_deliverable: true,
            kept: None,
        };
        let rules = Rules {
            lock_ms: 1000,
            locks_max: 2000,
            deliveries_max: 5,
            backoff_ms: 0,
            backoff_ms_max: 300,
            delay_ms: 0,
            last_lock_factor: 1,
            has_dead_letters: true,
        };
        let log = (0..batches).map(batch).collect();
        let records = Records::new(&stored, &rules);
        Self {
            log,
            records,
            stored,
            rules,
            now,
        }
    }

    /// Reads three batches at a time. Checks that the batches and the offsets match.
    pub(super) fn fetch(&mut self, holder: Holder, room: Room) -> Vec<(Range<i64>, i16)> {
        let mut claim = Claim::new(holder, room);
        let mut sent = Vec::new();
        while !claim.room.is_full()
            && let Some(from) =
                self.records
                    .first_available(claim.next_offset, &self.rules, self.now)
            && let rest = &self.log[self.log.partition_point(|it| it.offsets.end <= from)..]
            && let Some(batches) = rest.chunks(3).next()
        {
            claim.next_offset = from;
            sent.extend(
                self.records
                    .acquire(&mut claim, batches, &self.rules, self.now),
            );
        }
        let acquired = claim.acquired.iter();
        let acquired: Vec<_> = acquired
            .map(|it| (it.first_offset..it.last_offset + 1, it.delivery_count))
            .collect();
        let offsets: Vec<_> = acquired.iter().flat_map(|it| it.0.clone()).collect();
        assert!(offsets.is_sorted_by(|one, next| one < next));
        let mut needed: Vec<_> = offsets.iter().map(|it| it / 10 * 10).collect();
        needed.dedup();
        assert_eq!(
            sent.iter().map(|it| it.offsets.start).collect::<Vec<_>>(),
            needed
        );
        acquired
    }

    pub(super) fn tell(
        &mut self,
        holder: Holder,
        offsets: Range<i64>,
        verdict: AcknowledgeType,
    ) -> bool {
        let verdicts = [(offsets, verdict)];
        self.records
            .acknowledge(holder, &verdicts, &self.rules, self.now)
            .is_ok()
    }

    pub(super) fn wait(&mut self, ms: i64) {
        self.now.wall_ms += ms;
        self.now.monotonic_ms += ms;
        self.records.tick(&self.rules, self.now);
    }

    fn configure(&mut self, change: impl FnOnce(&mut Rules)) {
        let before = self.rules;
        change(&mut self.rules);
        self.records.reschedule(&before, &self.rules);
    }

    fn fail_over(&mut self) {
        let (start_offset, batches) = self.records.take_changes();
        self.stored.merge(start_offset, &batches);
        self.records = Records::new(&self.stored, &self.rules);
    }
}

#[test]
fn every_acquired_offset_has_its_batch_in_the_response() {
    for (bytes, end) in [(0, 10), (199, 10), (200, 20), (450, 40)] {
        let mut world = World::new(9);
        assert_eq!(world.fetch(ANN, Room { bytes, ..ANY }), [(0..end, 1)]);
        assert_eq!(
            world.fetch(
                ANN,
                Room {
                    bytes: 99,
                    taken: 1,
                    ..ANY
                }
            ),
            []
        );
        assert_eq!(world.fetch(BOB, ANY), [(end..90, 1)]);
    }
}

#[test]
fn the_number_of_records_is_exact_only_on_request() {
    let mut world = World::new(9);
    let room = Room { records: 13, ..ANY };
    assert_eq!(
        world.fetch(
            ANN,
            Room {
                is_exact: true,
                ..room
            }
        ),
        [(0..13, 1)]
    );
    assert_eq!(world.fetch(BOB, room), [(13..30, 1)]);
}

#[test]
fn one_record_of_another_member_fails_all_verdicts() {
    let mut world = World::new(2);
    world.fetch(ANN, Room { records: 1, ..ANY });
    world.fetch(BOB, ANY);
    assert!(!world.tell(ANN, 0..11, Accept));
    assert!(!world.tell(BOB, 10..i64::MAX, Accept));
    assert!(world.tell(ANN, 0..10, Accept));
    assert!(world.tell(ANN, 0..10, Release));
    assert_eq!(world.fetch(ANN, ANY), []);
}

#[test]
fn a_renewed_lock_outlasts_the_others() {
    let mut world = World::new(1);
    world.fetch(ANN, ANY);
    world.wait(900);
    assert!(world.tell(ANN, 0..4, Renew));
    world.wait(900);
    assert_eq!(world.fetch(BOB, ANY), [(4..10, 2)]);
    assert!(world.tell(ANN, 0..4, Accept));
}

/// KAFKA-17351.
#[test]
fn an_available_batch_that_compaction_removes_is_finished() {
    let mut world = World::new(3);
    world.fetch(ANN, ANY);
    world.tell(ANN, 0..20, Release);
    world.tell(ANN, 20..30, Accept);
    world.log.drain(..2);
    assert_eq!(world.fetch(ANN, ANY), []);
    assert_eq!(world.records.take_changes(), (30, Vec::new()));
}

/// KAFKA-18494 and KAFKA-19954.
#[test]
fn holes_and_overlaps_in_the_stored_ranges_lose_and_repeat_nothing() {
    let mut world = World::new(3);
    let released = Stage::Available {
        deliveries: 1,
        due_ms: -1,
        failed_ms: -1,
    };
    let batches = [
        Stage::Finished.batch(&(12..15)),
        released.batch(&(8..22)),
        Stage::Finished.batch(&(0..5)),
    ];
    world.records = Records::new(&Progress::new(3, &batches), &world.rules);
    assert_eq!(
        world.fetch(ANN, ANY),
        [(5..8, 1), (8..12, 2), (15..22, 2), (22..30, 1)]
    );
}

/// KAFKA-19808.
#[test]
fn a_release_in_a_full_window_makes_no_gap() {
    let mut world = World::new(5);
    world.rules.locks_max = 30;
    assert_eq!(world.fetch(ANN, ANY), [(0..30, 1)]);
    assert_eq!(world.fetch(BOB, ANY), []);
    world.tell(ANN, 12..14, Release);
    assert_eq!(world.fetch(BOB, ANY), [(12..14, 2)]);
    world.tell(ANN, 14..30, Accept);
    assert_eq!(world.fetch(BOB, ANY), [(30..50, 1)]);
}

#[test]
fn the_back_off_doubles_up_to_its_limit_and_survives_a_new_leader() {
    let mut world = World::new(1);
    world.rules = Rules {
        backoff_ms: 100,
        deliveries_max: 9,
        ..world.rules
    };
    world.fetch(ANN, ANY);
    for (delivery, wait_ms, jitter_ms) in [(2, 100, 20), (3, 200, 40), (4, 300, 0)] {
        world.tell(ANN, 0..10, Release);
        world.fail_over();
        world.wait(wait_ms);
        assert_eq!(world.fetch(ANN, ANY), []);
        world.wait(jitter_ms + 1);
        assert_eq!(world.fetch(ANN, ANY), [(0..10, delivery)]);
    }
    world.records.release_all(ANN, &world.rules, world.now);
    world.wait(300);
    assert_eq!(world.fetch(BOB, ANY), []);
    world.wait(1);
    assert_eq!(world.fetch(BOB, ANY), [(0..10, 5)]);
}

#[test]
fn records_in_back_off_take_no_locks_but_have_their_own_limit() {
    let mut world = World::new(3000);
    world.rules.backoff_ms = 100;
    for first in (0..UNFINISHED_MAX).step_by(2000) {
        assert_eq!(world.fetch(ANN, ANY), [(first..first + 2000, 1)]);
        world.tell(ANN, first..first + 2000, Release);
    }
    assert_eq!(world.fetch(ANN, ANY), []);
    world.wait(200);
    assert_eq!(world.fetch(ANN, ANY), [(0..2000, 2)]);
}

#[test]
fn many_delayed_batches_need_few_ranges_and_hold_up_no_due_batch() {
    let mut world = World::new(10_000);
    world.rules.delay_ms = 60_000;
    for batch in &mut world.log {
        batch.timestamp_ms_max += batch.offsets.start;
    }
    world.log[0].timestamp_ms_max = i64::MAX;
    world.log[9999].timestamp_ms_max = 0;
    assert_eq!(world.fetch(ANN, ANY), [(99_990..100_000, 1)]);
    world.tell(ANN, 99_990..100_000, Accept);
    world.wait(60_029);
    assert_eq!(world.fetch(ANN, ANY), [(10..30, 1)]);
    assert!(world.records.states.len() < 80);
    world.wait(1);
    assert_eq!(world.fetch(ANN, ANY), [(30..40, 1)]);
    world.configure(|it| it.delay_ms = 0);
    assert_eq!(world.fetch(ANN, ANY)[0], (0..10, 1));
}

#[test]
fn timestamps_without_any_order_need_a_bounded_number_of_ranges() {
    let mut world = World::new(RANGES_MAX as i64 + 100);
    world.rules.delay_ms = 60_000;
    for batch in world.log.iter_mut().step_by(2) {
        batch.timestamp_ms_max = i64::MAX;
    }
    assert_eq!(world.fetch(ANN, ANY), []);
    assert_eq!(world.records.states.len(), RANGES_MAX);
}

#[test]
fn deleted_records_keep_their_locks_and_their_dead_letters() {
    let mut world = World::new(3);
    world.fetch(ANN, Room { records: 1, ..ANY });
    world.tell(ANN, 0..1, Reject);
    world.tell(ANN, 1..5, Release);
    world.records.skip(&(0..25));
    assert!(world.tell(ANN, 5..10, Accept));
    world.fail_over();
    assert_eq!(world.fetch(ANN, ANY), [(25..30, 1)]);
    assert!(world.records.dead_letters().eq([(0, 1)]));
}

#[test]
fn acknowledgements_are_read_in_runs_and_malformed_ones_are_refused() {
    let batch = |first_offset, last_offset, types: &[i8]| AcknowledgementBatch {
        first_offset,
        last_offset,
        acknowledge_types: types.to_vec(),
    };
    let read = verdicts(&[batch(0, 2, &[1, 1, 0]), batch(5, 9, &[4])], true);
    assert_eq!(read.unwrap(), [(0..2, Accept), (2..3, Gap), (5..10, Renew)]);
    for second in [
        batch(2, 3, &[1]),
        batch(i64::MIN, 3, &[1]),
        batch(5, 4, &[1]),
        batch(5, i64::MAX, &[1]),
        batch(5, 5, &[]),
        batch(5, 7, &[1, 1]),
        batch(5, 5, &[4]),
        batch(5, 5, &[-1]),
    ] {
        let read = verdicts(&[batch(0, 2, &[1]), second], false);
        assert!(matches!(read, Err(AcknowledgeError::Malformed(_))));
    }
}

#[test]
fn only_the_poison_record_is_given_up_at_any_limit_and_however_the_attempts_end() {
    let failures: [fn(&mut World); 3] = [
        |it| it.wait(1001),
        |it| it.records.release_all(ANN, &it.rules, it.now),
        |it| {
            it.wait(1001);
            it.fail_over();
        },
    ];
    for (limit, is_exact) in (2..=25).flat_map(|it| [(it, false), (it, true)]) {
        for fail in failures {
            let mut world = World::new(10);
            let mut sizes = Vec::new();
            let mut done = 0;
            world.rules.deliveries_max = limit;
            while let got @ [_, ..] = world.fetch(ANN, Room { is_exact, ..ANY }).as_slice() {
                let size: i64 = got.iter().map(|it| len(&it.0)).sum();
                if got.iter().any(|it| it.0.contains(&33)) {
                    sizes.push(size);
                    fail(&mut world);
                } else {
                    assert!(got.iter().all(|it| world.tell(ANN, it.0.clone(), Accept)));
                    done += size;
                }
            }
            assert_eq!((done, sizes.len()), (99, limit as usize));
            assert!(world.records.dead_letters().eq([(33, limit)]));
            assert!(limit != 5 || sizes == [100, 100, 16, 1, 1], "{sizes:?}");
        }
    }
}

#[test]
fn a_changed_limit_gives_up_no_record_before_a_last_attempt() {
    let mut world = World::new(1);
    world.fetch(ANN, ANY);
    world.tell(ANN, 0..10, Release);
    assert_eq!(world.fetch(ANN, ANY), [(0..10, 2)]);
    world.configure(|it| it.deliveries_max = 2);
    world.tell(ANN, 0..9, Release);
    world.tell(ANN, 9..10, Reject);
    assert_eq!(world.fetch(ANN, ANY), [(0..1, 3)]);
    world.tell(ANN, 0..1, Release);
    assert_eq!(world.fetch(ANN, ANY), [(1..2, 3)]);
    world.configure(|it| it.deliveries_max = 4);
    world.tell(ANN, 1..2, Release);
    let expected = [(9..10, Cause::Rejected), (0..1, Cause::DeliveryLimit)];
    assert_eq!(world.records.take_given_up(), expected);
}

#[test]
fn a_last_attempt_waits_for_an_idle_session_and_an_empty_response() {
    let mut world = World::new(4);
    world.configure(|it| it.deliveries_max = 2);
    let room = |session| Room {
        session,
        records: 10,
        ..ANY
    };
    world.fetch(ANN, room(SessionState::Idle));
    world.tell(ANN, 0..10, Release);
    assert_eq!(world.fetch(BOB, room(SessionState::Busy)), []);
    assert_eq!(world.fetch(ANN, Room { taken: 1, ..ANY }), []);
    assert_eq!(world.records.attempt_of(ANN), None);
    assert_eq!(world.fetch(ANN, ANY), [(0..1, 2)]);
    world.tell(ANN, 0..1, Renew);
    assert_eq!(world.records.attempt_of(ANN), Some(Attempt::Last));
}

#[test]
fn a_changed_back_off_applies_to_records_that_have_failed_already() {
    let mut world = World::new(1);
    world.fetch(ANN, ANY);
    world.tell(ANN, 0..10, Release);
    world.configure(|it| it.backoff_ms = 60_000);
    assert_eq!(world.fetch(ANN, ANY), []);
    world.wait(5000);
    world.fail_over();
    world.configure(|it| it.backoff_ms = 5000);
    assert_eq!(world.fetch(ANN, ANY), []);
    world.wait(1);
    assert_eq!(world.fetch(ANN, ANY), [(0..10, 2)]);
}

#[test]
fn a_clock_that_goes_back_does_not_prolong_a_back_off() {
    let mut world = World::new(1);
    world.rules.backoff_ms = 300;
    world.fetch(ANN, ANY);
    world.tell(ANN, 0..10, Release);
    world.now.wall_ms -= 600_000;
    world.wait(0);
    world.wait(301);
    assert_eq!(world.fetch(ANN, ANY), [(0..10, 2)]);
}

#[test]
fn a_backoff_holds_across_brokers_that_store_only_its_end() {
    let mut world = World::new(1);
    world.rules.backoff_ms = 300;
    world.fetch(ANN, ANY);
    assert!(world.tell(ANN, 0..10, AcknowledgeType::Release));
    let (start_offset, mut batches) = world.records.take_changes();
    assert_eq!(batches[0].due_ms, world.now.wall_ms + 301);
    batches[0].failed_ms = -1;
    world.records = Records::new(&Progress::new(start_offset, &batches), &world.rules);
    world.wait(300);
    assert_eq!(world.fetch(BOB, ANY), []);
    world.wait(1);
    assert_eq!(world.fetch(BOB, ANY), [(0..10, 2)]);
}

#[test]
fn a_last_attempt_has_time_for_the_records_of_other_brokers() {
    let mut world = World::new(1);
    world.rules.deliveries_max = 2;
    world.rules.last_lock_factor = 3;
    world.fetch(ANN, ANY);
    world.wait(1001);
    assert_eq!(world.fetch(ANN, ANY), [(0..1, 2)]);
    world.wait(3000);
    assert!(world.records.is_held(ANN, &(0..1)));
    world.wait(1);
    assert_eq!(world.records.take_given_up().len(), 1);
}

#[test]
fn a_worker_that_takes_one_record_at_a_time_gets_none_that_compaction_has_removed() {
    let mut world = World::new(3);
    world.log[0].kept = Some([7].into());
    world.log[1].kept = Some([10, 14].into());
    for offset in [7, 10, 14, 20] {
        let one = Room::new(1, u32::MAX, true);
        assert_eq!(world.fetch(ANN, one), [(offset..offset + 1, 1)]);
        assert!(world.tell(ANN, offset..offset + 1, Accept));
    }
    assert_eq!(world.records.take_changes().0, 21);
}
