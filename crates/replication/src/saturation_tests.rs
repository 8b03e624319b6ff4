use std::{
    collections::{BTreeMap, btree_map::Entry},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    mem,
};

use super::*;

/// A producer that sends a request every `period_ms`, as far as its window allows. It gets a byte
/// each millisecond, and a request takes up to `batch_bytes` of them.
#[derive(Debug, Clone, Copy)]
struct Producer {
    window: usize,
    period_ms: u64,
    round_trip_ms: u64,
    batch_bytes: u64,
}

const fn producer(window: usize, period_ms: u64, round_trip_ms: u64) -> Producer {
    Producer {
        window,
        period_ms,
        round_trip_ms,
        batch_bytes: if period_ms == 0 { 1 } else { 2000 },
    }
}

/// The seconds at which the connection is found saturated. An upload begins every 250 ms, and its
/// records are committed `transfer_ms` later.
fn verdicts(producer: Producer, transfer_ms: u64, phase_ms: u64, is_relayed: bool) -> Vec<u64> {
    let began = Instant::now();
    let mut saturation = Saturation::default();
    let mut commits = VecDeque::new();
    let mut releases = VecDeque::new();
    let mut next_request_ms = phase_ms;
    let mut next_answer_ms = 0;
    let mut found = Vec::new();
    let mut sent_bytes = 0;
    for ms in 0..400_000 {
        let now = began + Duration::from_millis(ms);
        while next_answer_ms <= ms && commits.front().is_some_and(|it| *it <= ms) {
            commits.pop_front();
            next_answer_ms = ms + saturation.answering(now).as_millis() as u64;
            releases.push_back(next_answer_ms + producer.round_trip_ms);
        }
        releases.retain(|it| ms < *it);
        if next_request_ms <= ms && commits.len() + releases.len() < producer.window {
            next_request_ms = ms + producer.period_ms;
            let bytes = producer.batch_bytes.min(ms + 1 - sent_bytes);
            sent_bytes += bytes;
            let is_found = saturation.requested(&one(bytes as usize), Duration::from_mins(1), now);
            found.extend(is_found.then_some(ms / 1000));
            if is_relayed && saturation.direct_until(now).is_none() {
                saturation.relayed(now);
            }
            commits.push_back(ms.next_multiple_of(250) + transfer_ms);
        }
    }
    found
}

#[test]
fn a_full_window_is_found_in_about_two_seconds_and_tried_again_ever_more_rarely() {
    for window in [1, 5, 64] {
        for round_trip_ms in [1, 120] {
            let found = verdicts(producer(window, 0, round_trip_ms), 200, 0, true);
            let pauses = found.windows(2).map(|it| (it[1] - it[0]) / 60);
            assert!(found[0] <= 2, "{window} {round_trip_ms}: {found:?}");
            assert_eq!(pauses.collect::<Vec<_>>(), [1, 2]);
        }
    }
}

#[test]
fn a_producer_that_lingers_or_has_a_timer_is_not_saturated() {
    for period_ms in [100, 250, 500, 1000] {
        for transfer_ms in [200, 300, 400] {
            for phase_ms in (0..250).step_by(50) {
                let found = verdicts(producer(5, period_ms, 1), transfer_ms, phase_ms, true);
                assert_eq!(found, [0; 0], "{period_ms} {transfer_ms} {phase_ms}");
            }
        }
    }
}

/// With idempotence, librdkafka has one request of a partition in flight.
#[test]
fn a_full_window_is_saturated_only_if_its_batches_cannot_grow() {
    for transfer_ms in [100, 200, 300, 400, 900] {
        let tuned = producer(1, 100, 1);
        assert_eq!(
            verdicts(tuned, transfer_ms, 0, true),
            [0; 0],
            "{transfer_ms}"
        );
        let untuned = Producer {
            batch_bytes: 100,
            ..tuned
        };
        assert!(
            verdicts(untuned, transfer_ms, 0, true)[0] <= 3,
            "{transfer_ms}"
        );
    }
}

#[test]
fn a_window_that_the_relay_has_not_filled_is_left_alone() {
    assert_eq!(verdicts(producer(5, 0, 1), 200, 0, false), [0; 0]);
}

/// The connection of a Java producer to one of three brokers.
#[derive(Default)]
struct Connection {
    saturation: Saturation,
    /// When the open batch of each partition got its first record.
    open: BTreeMap<u64, u64>,
    open_bytes: usize,
    /// For each request, the time of its commit and its batches.
    commits: VecDeque<(u64, usize)>,
    /// The same for the answers that are on their way.
    answers: VecDeque<(u64, usize)>,
}

/// Offers three records each millisecond to 300 partitions, for 45 s and with `linger.ms=100`. The
/// buffer holds `batches_max` batches. Returns the records that were not taken, and the number of
/// saturated connections.
fn share_a_buffer(batches_max: usize, seed: u64) -> (u64, usize) {
    let began = Instant::now();
    let mut connections: [Connection; 3] = Default::default();
    let mut free = batches_max;
    let mut acknowledged = 0;
    let mut taken = 0;
    let mut saturated = 0;
    for ms in 0..45_000 {
        let now = began + Duration::from_millis(ms);
        // The producer runs the callbacks of a batch before it frees that batch.
        let freed = acknowledged.min(6);
        acknowledged -= freed;
        free += freed;
        let mut is_blocked = false;
        let end = (3 * ms).min(taken + 8);
        while taken < end {
            let partition = random(seed, taken) % 300;
            let connection = &mut connections[partition as usize % 3];
            if let Entry::Vacant(batch) = connection.open.entry(partition) {
                is_blocked = free == 0;
                if is_blocked {
                    break;
                }
                free -= 1;
                batch.insert(ms);
            }
            connection.open_bytes += 1000;
            taken += 1;
        }
        for (broker, it) in (0..).zip(&mut connections) {
            if it.answers.is_empty()
                && let Some((_, batches)) = it.commits.pop_front_if(|it| it.0 <= ms)
            {
                let delay_ms = it.saturation.answering(now).as_millis() as u64;
                it.answers.push_back((ms + delay_ms, batches));
            }
            acknowledged += it
                .answers
                .pop_front_if(|it| it.0 <= ms)
                .map_or(0, |it| it.1);
            let is_ready = it
                .open
                .values()
                .any(|first| is_blocked || first + 100 <= ms);
            if !is_ready || it.commits.len() + it.answers.len() == 5 {
                continue;
            }
            let bytes = mem::take(&mut it.open_bytes);
            saturated += usize::from(it.saturation.requested(
                &[(ms, bytes)].into(),
                Duration::from_mins(1),
                now,
            ));
            let mut commit_ms = ms + 10;
            if it.saturation.direct_until(now).is_none() {
                it.saturation.relayed(now);
                let phase_ms = (seed + 1) * broker * 37 % 250;
                commit_ms = (ms + phase_ms).next_multiple_of(250) - phase_ms + 220;
            }
            it.commits
                .push_back((commit_ms, mem::take(&mut it.open).len()));
        }
    }
    (3 * 45_000 - taken, saturated)
}

#[test]
fn a_producer_whose_buffer_is_full_catches_up_and_one_with_room_keeps_the_relay() {
    for seed in 0..4 {
        let (held_back, saturated) = share_a_buffer(256, seed);
        assert!(held_back < 1000 && 0 < saturated, "{seed}: {held_back}");
        assert_eq!(share_a_buffer(2680, seed), (3, 0), "{seed}");
    }
}

/// Whether a producer counts as saturated within 100 s, if it sends one record about every
/// `period_ms` without waiting for answers. The transfers take between 200 and 280 ms.
fn is_trickle_saturated(period_ms: u64, seed: u64) -> bool {
    let began = Instant::now();
    let at = |ms| began + Duration::from_millis(ms);
    let mut saturation = Saturation::default();
    let mut commits = VecDeque::new();
    let mut next_answer_ms = 0;
    (0..100_000 / period_ms).any(|record| {
        let ms = seed * 37 % 250 + record * period_ms + random(seed, record) % 10;
        while let Some(commit_ms) = commits.pop_front_if(|it| next_answer_ms.max(*it) <= ms) {
            next_answer_ms = next_answer_ms.max(commit_ms);
            next_answer_ms += saturation.answering(at(next_answer_ms)).as_millis() as u64;
        }
        saturation.relayed(at(ms));
        commits.push_back(ms.next_multiple_of(250) + 200 + random(seed, ms) % 80);
        saturation.requested(&one(180), Duration::from_mins(1), at(ms))
    })
}

#[test]
fn a_trickle_of_single_records_is_not_saturated() {
    for period_ms in [150, 250, 400, 500, 600, 1000] {
        let found = (0..100).filter(|seed| is_trickle_saturated(period_ms, *seed));
        assert_eq!(found.count(), 0, "{period_ms}");
    }
}

/// The probes and the saturations in 100 s of a producer with `linger.ms=100` and five requests in
/// flight. As with franz-go, a few partitions often miss a request, and follow in a small one. The
/// transfers take from 200 ms to `transfer_ms_max`.
fn linger(transfer_ms_max: u64, seed: u64) -> (usize, usize) {
    let began = Instant::now();
    let mut saturation = Saturation::default();
    let mut commits = VecDeque::new();
    let mut answers = VecDeque::new();
    let mut due_ms = seed * 37 % 250;
    let mut sent_ms = 0;
    let mut probes = 0;
    let mut saturations = 0;
    for ms in 0..100_000 {
        let now = began + Duration::from_millis(ms);
        while answers.is_empty() && commits.pop_front_if(|it| *it <= ms).is_some() {
            let delay_ms = saturation.answering(now).as_millis() as u64;
            probes += usize::from(0 < delay_ms);
            answers.extend((0 < delay_ms).then_some(ms + delay_ms));
        }
        if answers.pop_front_if(|it| *it <= ms).is_some() {
            continue;
        }
        if ms < due_ms || commits.len() + answers.len() == 5 {
            continue;
        }
        let bytes = ms - mem::replace(&mut sent_ms, ms);
        let has_stragglers = 50 < bytes && random(seed, ms).is_multiple_of(3);
        due_ms = ms + if has_stragglers { 4 } else { 104 };
        saturation.relayed(now);
        let is_found = saturation.requested(&one(bytes as usize), Duration::ZERO, now);
        saturations += usize::from(is_found);
        let upload_ms = ms.next_multiple_of(250);
        commits.push_back(upload_ms + 200 + random(seed, upload_ms) % (transfer_ms_max - 199));
    }
    (probes, saturations)
}

#[test]
fn a_lingering_producer_at_its_limit_of_requests_keeps_the_relay() {
    for transfer_ms_max in [200, 260, 400, 700] {
        let (probes, saturations): (Vec<_>, Vec<_>) =
            (0..20).map(|seed| linger(transfer_ms_max, seed)).unzip();
        assert_eq!(saturations, [0; 20], "{transfer_ms_max}");
        // A probe delays records, so a store that is as fast as usual must cause few.
        let is_rare = probes.iter().sum::<usize>() <= 10;
        assert!(is_rare || 260 < transfer_ms_max, "{probes:?}");
    }
}

/// Whether a Java producer with keys and `linger.ms=100` is found saturated within 10 s. It writes
/// a record of 1 kB each millisecond to 30 partitions, and `hot` of 100 records have the same key.
fn has_hot_key(hot: u64, seed: u64) -> bool {
    let began = Instant::now();
    let mut saturation = Saturation::default();
    let mut waiting = BTreeMap::<u64, usize>::new();
    let mut commits = VecDeque::new();
    let mut held_until = None;
    let mut sent_ms = 0;
    (0..10_000).any(|ms| {
        let now = began + Duration::from_millis(ms);
        let is_hot = random(seed + 99, ms) % 100 < hot;
        let partition = if is_hot { 0 } else { random(seed, ms) % 30 };
        *waiting.entry(partition).or_default() += 1000;
        if held_until.is_none() && commits.pop_front_if(|it| *it <= ms).is_some() {
            held_until = Some(ms + saturation.answering(now).as_millis() as u64);
        }
        held_until.take_if(|it| *it <= ms);
        let is_ready = sent_ms + 100 <= ms || waiting.values().any(|it| 16_000 <= *it);
        if !is_ready || commits.len() + usize::from(held_until.is_some()) == 5 {
            return false;
        }
        sent_ms = ms;
        let request: Batches = waiting
            .iter()
            .map(|(key, it)| (*key, 16_000.min(*it)))
            .collect();
        waiting.retain(|key, bytes| {
            *bytes -= request[key];
            0 < *bytes
        });
        saturation.relayed(now);
        commits.push_back(ms.next_multiple_of(250) + 300);
        saturation.requested(&request, Duration::from_mins(1), now)
    })
}

#[test]
fn growing_batches_of_other_partitions_do_not_hide_a_hot_key() {
    for seed in 0..10 {
        assert_eq!(
            [0, 22].map(|it| has_hot_key(it, seed)),
            [false, true],
            "{seed}"
        );
    }
}

/// A request with one partition.
fn one(bytes: usize) -> Batches {
    [(0, bytes)].into()
}

fn random(seed: u64, number: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, number))
}
