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
            let is_found = saturation.requested(bytes as usize, Duration::from_mins(1), now);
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
