//! Notices a producer whose throughput the latency of the relay limits, before its records expire.
//!
//! A producer may have only so many requests or bytes in flight. At that limit each answer releases
//! the next request, always after the same short *gap*: the round trip of the network. One answer
//! is then delayed as a *probe*. A producer that keeps up collects more records meanwhile, and
//! makes up for the delay. A *saturated* one cannot.
//!
//! A request has at most one batch of each partition. So a *steady* partition, which is in every
//! request, must make up for the delay by itself: other partitions can hide a hot key.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

/// How long the requests are watched before a probe.
const OBSERVATION: Duration = Duration::from_secs(1);

/// The longest gap, as for a producer on another continent.
const GAP_MAX: Duration = Duration::from_millis(250);

/// Times that differ by less are equal. With `linger.ms=100`, about every second gap is longer.
const TOLERANCE: Duration = Duration::from_millis(50);

/// The delay of a probe. The waits for two commits differ by half as much.
const PROBE: Duration = Duration::from_millis(500);

/// A producer that is silent for this long after a probe has had no records.
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// A producer that sends fewer bytes a second cannot fill its buffer within one wait for the relay.
/// Its rate also varies too much by chance.
const FULL_BUFFER_RATE_MIN: f64 = 50_000.0;

/// Smaller batches differ too much by chance. Java's default `batch.size` is 16 KiB.
const FULL_BATCH_BYTES_MIN: usize = 8 << 10;

/// The time without a probe after a passed one, while the producer stays below its shown window.
const PROBE_INTERVAL: Duration = Duration::from_secs(4);

/// That interval, and the time on the direct path, double with each repetition, this many times.
const PROBE_DOUBLINGS_MAX: u32 = 3;
const DIRECT_DOUBLINGS_MAX: u32 = 4;

/// The bytes of each partition in one or more requests. The key identifies the partition.
pub type Batches = BTreeMap<u64, usize>;

/// The Produce requests of one connection.
#[derive(Debug, Default)]
pub struct Saturation {
    /// The requests that have no answer yet.
    in_flight: VecDeque<Batches>,
    /// When each answer left that has released no request yet.
    answers: VecDeque<Instant>,
    requested_at: Option<Instant>,
    observation: Option<Observation>,
    /// The bytes that the last passed probe has shown, and when the next probe is due.
    passed: Option<(usize, Instant)>,
    passes: u32,
    relayed_at: Option<Instant>,
    direct_until: Option<Instant>,
    repeats: u32,
}

/// The requests since the one at `began`.
#[derive(Debug)]
struct Observation {
    began: Instant,
    bytes: usize,
    /// The partitions that were in all requests; `None` before the first one.
    steady: Option<Batches>,
    requests: u32,
    shortest_gap: Option<Duration>,
    /// The requests that no answer has released, or only after a longer gap.
    late_requests: u32,
    /// The bytes of the released requests that came right after another. Java's producer sends many
    /// so when `buffer.memory` is full. Its gaps then depend on the other brokers.
    hasty_bytes: usize,
    probe: Option<Probe>,
}

#[derive(Debug)]
struct Probe {
    leaves_at: Instant,
    /// The probe ends when the requests that it has held up are replaced.
    requests_left: usize,
    /// Their bytes.
    window: usize,
    /// The bytes of the steady partitions among them.
    steady_window: Batches,
    /// Whether the producer sends only the requests that answers release.
    waits: bool,
    /// The bytes a second before the probe, if the requests were hasty. A full buffer moves to the
    /// connection that waits, so its window grows, but its rate falls.
    rate: Option<f64>,
}

/// Adds a request to `steady`, and drops the partitions that the request lacks.
fn add_steady(steady: &mut Batches, request: &Batches) {
    steady.retain(|key, sum| request.get(key).map(|bytes| *sum += bytes).is_some());
}

const fn is_clearly_more(bytes: usize, than: usize) -> bool {
    than + than / 5 < bytes
}

impl Saturation {
    /// Until when the connection's partitions go directly, if they do now.
    pub fn direct_until(&self, now: Instant) -> Option<Instant> {
        self.direct_until.filter(|it| now < *it)
    }

    /// The answer for a batch will wait for the relay.
    pub const fn relayed(&mut self, now: Instant) {
        self.relayed_at = Some(now);
    }

    /// An answer is ready. Returns how long it must wait before it leaves.
    pub fn answering(&mut self, now: Instant) -> Duration {
        let began = self.requested_at.unwrap_or(now);
        let has_ended =
            |it: &mut Observation| it.probe.is_none() && it.began + OBSERVATION <= began;
        let ended = self.observation.take_if(has_ended);
        let probe = ended.and_then(|it| self.probe_after(&it, began, now));
        let leaves_at = probe.as_ref().map_or(now, |it| it.leaves_at);
        self.observation.get_or_insert(Observation {
            began,
            bytes: 0,
            steady: None,
            requests: 0,
            shortest_gap: None,
            late_requests: 0,
            hasty_bytes: 0,
            probe,
        });
        self.in_flight.pop_front();
        // Answers leave in the order of their requests.
        let previous = self.answers.back().copied().unwrap_or(now);
        self.answers.push_back(previous.max(leaves_at));
        leaves_at - now
    }

    fn probe_after(&self, seen: &Observation, ended: Instant, now: Instant) -> Option<Probe> {
        let rate = seen.bytes as f64 / (ended - seen.began).as_secs_f64();
        let is_hasty = seen.bytes <= 4 * seen.hasty_bytes && FULL_BUFFER_RATE_MIN <= rate;
        let is_at_limit = 4 * seen.late_requests <= seen.requests || is_hasty;
        let window = self.in_flight.iter().flat_map(Batches::values).sum();
        let steady = seen.steady.iter().flat_map(Batches::keys);
        let mut steady_window = steady.map(|key| (*key, 0)).collect();
        for request in &self.in_flight {
            add_steady(&mut steady_window, request);
        }
        let passed = self.passed.filter(|it| now < it.1);
        let has_passed = passed.is_some_and(|it| is_clearly_more(it.0, window));
        let waits = Some(seen.began) <= self.relayed_at && self.direct_until(now).is_none();
        (waits && is_at_limit && !has_passed).then_some(Probe {
            leaves_at: now + PROBE,
            requests_left: self.in_flight.len(),
            window,
            steady_window,
            waits: true,
            rate: is_hasty.then_some(rate),
        })
    }

    /// A request has arrived. Returns whether it proves the saturation. The connection's partitions
    /// then go directly for `pause`, or for longer if they have done so recently.
    pub fn requested(&mut self, batches: &Batches, pause: Duration, now: Instant) -> bool {
        let previous = self.requested_at.replace(now);
        let is_hasty =
            !self.in_flight.is_empty() && previous.is_some_and(|it| now < it + TOLERANCE);
        self.in_flight.push_back(batches.clone());
        let answer = self.answers.pop_front();
        let gap = answer.and_then(|it| now.checked_duration_since(it));
        let gap = gap.filter(|it| *it <= GAP_MAX);
        if gap.is_none() {
            self.answers.clear();
        }
        let Some(seen) = &mut self.observation else {
            return false;
        };
        seen.add(batches, gap, is_hasty);
        let Some(probe) = &mut seen.probe else {
            return false;
        };
        // A producer with a backlog leaves no request unused.
        let unused = gap.min(previous.map(|it| now - it));
        probe.waits &= unused.is_some_and(|it| it <= seen.shortest_gap.unwrap_or(it) + TOLERANCE);
        if now < probe.leaves_at {
            return false;
        }
        probe.requests_left = probe.requests_left.saturating_sub(1);
        if 0 < probe.requests_left && gap.is_some() {
            return false;
        }
        let lost_seconds = |rate| (now - seen.began).as_secs_f64() - seen.bytes as f64 / rate;
        let rate = probe.rate.filter(|_| now < probe.leaves_at + PAUSE_MIN);
        let has_full_partition = seen.steady.iter().flatten().any(|(key, bytes)| {
            let before = probe.steady_window.get(key);
            before.is_some_and(|it| {
                FULL_BATCH_BYTES_MIN * seen.requests as usize <= *it
                    && !is_clearly_more(*bytes, *it)
            })
        });
        let has_grown = is_clearly_more(seen.bytes, probe.window) && !has_full_partition;
        let is_saturated = probe.waits && !has_grown
            || rate.is_some_and(|it| PROBE.as_secs_f64() / 2.0 < lost_seconds(it));
        let shown = if probe.waits {
            seen.bytes
        } else {
            2 * probe.window
        };
        self.observation = None;
        if is_saturated {
            self.go_directly(pause, now);
        } else {
            self.passed = Some((shown, now + PROBE_INTERVAL * (1 << self.passes)));
            self.passes = PROBE_DOUBLINGS_MAX.min(self.passes + 1);
        }
        is_saturated
    }

    fn go_directly(&mut self, pause: Duration, now: Instant) {
        let pause_max = pause * (1 << DIRECT_DOUBLINGS_MAX);
        let is_repeat = self.direct_until.is_some_and(|it| now < it + pause_max);
        self.repeats = u32::from(is_repeat) * DIRECT_DOUBLINGS_MAX.min(self.repeats + 1);
        self.direct_until = Some(now + pause * (1 << self.repeats));
        self.passed = None;
        self.passes = 0;
    }
}

impl Observation {
    /// `gap` is `None` if no answer has released the request.
    fn add(&mut self, batches: &Batches, gap: Option<Duration>, is_hasty: bool) {
        match &mut self.steady {
            Some(steady) => add_steady(steady, batches),
            None => self.steady = Some(batches.clone()),
        }
        let bytes: usize = batches.values().sum();
        let is_usual = |gap: Duration| gap.abs_diff(self.shortest_gap.unwrap_or(gap)) <= TOLERANCE;
        self.bytes += bytes;
        self.requests += 1;
        self.late_requests += u32::from(!gap.is_some_and(is_usual));
        self.hasty_bytes += bytes * usize::from(is_hasty && gap.is_some());
        self.shortest_gap = self.shortest_gap.into_iter().chain(gap).min();
    }
}

#[cfg(test)]
#[path = "saturation_tests.rs"]
mod tests;
