//! Notices a producer whose throughput the latency of the relay limits, before its records expire.
//!
//! A connection may have only so many requests in flight. If they wait for the relay and each
//! answer releases the next request, that request always comes the same short *gap* after the
//! answer: the round trip of the network. One answer is then delayed as a *probe*. A producer that
//! keeps up collects more records meanwhile, and sends more bytes. A *saturated* one cannot.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// How long the gaps must be equal before a probe.
const OBSERVATION: Duration = Duration::from_secs(1);

/// The longest gap, as for a producer on another continent.
const GAP_MAX: Duration = Duration::from_millis(250);

/// Gaps that differ by less are equal. With `linger.ms=100`, about every second gap is longer.
const TOLERANCE: Duration = Duration::from_millis(50);

/// The delay of a probe. The waits for two commits differ by half as much.
const PROBE: Duration = Duration::from_millis(500);

/// A producer gets no probe for this long while it stays below a window that it has shown.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

/// The time on the direct path doubles with each repetition, this many times.
const DOUBLINGS_MAX: u32 = 4;

/// The Produce requests of one connection.
#[derive(Debug, Default)]
pub struct Saturation {
    /// The bytes of each request that has no answer yet.
    in_flight: VecDeque<usize>,
    /// When each answer left that has released no request yet.
    answers: VecDeque<Instant>,
    observation: Option<Observation>,
    /// The bytes in flight after the last probe that the producer passed, and when that was.
    shown_window: Option<(usize, Instant)>,
    relayed_at: Option<Instant>,
    direct_until: Option<Instant>,
    repeats: u32,
}

#[derive(Debug)]
struct Observation {
    began: Instant,
    shortest_gap: Duration,
    gaps: u32,
    longer_gaps: u32,
    probe: Option<Probe>,
}

/// Compares the requests in flight at a probe with as many requests after it.
#[derive(Debug)]
struct Probe {
    leaves_at: Instant,
    requests_left: usize,
    bytes_before: usize,
    bytes_after: usize,
}

const fn is_clearly_more(bytes: usize, than: usize) -> bool {
    than + than / 5 < bytes
}

impl Saturation {
    /// Until when the connection's partitions go directly, if they do now.
    pub fn direct_until(&self, now: Instant) -> Option<Instant> {
        self.direct_until.filter(|it| now < *it)
    }

    /// A batch with `acks=all` will wait for the relay.
    pub const fn relayed(&mut self, now: Instant) {
        self.relayed_at = Some(now);
    }

    /// An answer is ready. Returns how long it must wait before it leaves.
    pub fn answering(&mut self, now: Instant) -> Duration {
        let is_due = |it: &mut Observation| it.probe.is_none() && it.began + OBSERVATION <= now;
        let mut delay = Duration::ZERO;
        if let Some(observation) = self.observation.take_if(is_due)
            && self.needs_probe(&observation, now)
        {
            let probe = Some(Probe {
                leaves_at: now + PROBE,
                requests_left: self.in_flight.len().max(1),
                bytes_before: self.in_flight.iter().sum(),
                bytes_after: 0,
            });
            self.observation = Some(Observation {
                probe,
                ..observation
            });
            delay = PROBE;
        }
        self.in_flight.pop_front();
        // Answers leave in the order of their requests.
        let previous = self.answers.back().copied().unwrap_or(now);
        self.answers.push_back(previous.max(now + delay));
        delay
    }

    fn needs_probe(&self, observation: &Observation, now: Instant) -> bool {
        let bytes = self.in_flight.iter().sum();
        let shown = self.shown_window.filter(|it| now < it.1 + PROBE_INTERVAL);
        Some(observation.began) <= self.relayed_at
            && self.direct_until(now).is_none()
            && 4 * observation.longer_gaps <= observation.gaps
            && !shown.is_some_and(|it| is_clearly_more(it.0, bytes))
    }

    /// A request has arrived. Returns whether it proves the saturation. The connection's partitions
    /// then go directly for `pause`, or for longer if they have done so recently.
    pub fn requested(&mut self, bytes: usize, pause: Duration, now: Instant) -> bool {
        self.in_flight.push_back(bytes);
        let answer = self.answers.pop_front();
        let gap = answer.and_then(|it| now.checked_duration_since(it));
        let Some(gap) = gap.filter(|it| *it <= GAP_MAX) else {
            let probe = self.observation.take().and_then(|it| it.probe);
            if let (Some(probe), None) = (probe, gap) {
                // The producer has not waited for the probe, so its window was not full.
                self.shown_window = Some((2 * probe.bytes_before, now));
            }
            self.answers.clear();
            return false;
        };
        let observation = self.observation.get_or_insert(Observation {
            began: now,
            shortest_gap: gap,
            gaps: 0,
            longer_gaps: 0,
            probe: None,
        });
        observation.gaps += 1;
        observation.longer_gaps += u32::from(gap.abs_diff(observation.shortest_gap) > TOLERANCE);
        observation.shortest_gap = observation.shortest_gap.min(gap);
        let Some(probe) = observation.probe.as_mut().filter(|it| it.leaves_at <= now) else {
            return false;
        };
        probe.bytes_after += bytes;
        probe.requests_left -= 1;
        if probe.requests_left > 0 {
            return false;
        }
        let has_grown = is_clearly_more(probe.bytes_after, probe.bytes_before);
        self.shown_window = has_grown.then_some((probe.bytes_after, now));
        self.observation = None;
        if !has_grown {
            let pause_max = pause * (1 << DOUBLINGS_MAX);
            let is_repeat = self.direct_until.is_some_and(|it| now < it + pause_max);
            self.repeats = u32::from(is_repeat) * DOUBLINGS_MAX.min(self.repeats + 1);
            self.direct_until = Some(now + pause * (1 << self.repeats));
        }
        !has_grown
    }
}

#[cfg(test)]
#[path = "saturation_tests.rs"]
mod tests;
