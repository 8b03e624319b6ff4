//! Notices a producer whose throughput the latency of the relay limits, before its records expire.
//!
//! A connection may have only so many requests in flight. It is *saturated* if they wait for the
//! relay, and each answer releases the next request. Then that request always comes the same short
//! *gap* after the answer: the round trip of the network. A producer with a timer can look like
//! that by chance, so one answer is delayed before the verdict, and its gap must be the same too.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// How long the gaps must be equal.
const OBSERVATION: Duration = Duration::from_millis(1250);

/// The longest gap, as for a producer on another continent.
const GAP_MAX: Duration = Duration::from_millis(250);

/// Gaps that differ by less are equal. With `linger.ms=100`, about every second gap is longer.
const TOLERANCE: Duration = Duration::from_millis(50);

/// The delay of the last answer of an observation.
const PROBE: Duration = Duration::from_millis(150);

/// The time on the direct path doubles with each repetition, this many times.
const DOUBLINGS_MAX: u32 = 4;

/// The Produce requests of one connection.
#[derive(Debug, Default)]
pub struct Saturation {
    /// When each answer left that has released no request yet, and whether it was the probe.
    answers: VecDeque<(Instant, bool)>,
    observation: Option<Observation>,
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
    has_probed: bool,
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
        if self.direct_until(now).is_some() {
            return Duration::ZERO;
        }
        let is_due = |it: &&mut Observation| !it.has_probed && it.began + OBSERVATION <= now;
        let Some(observation) = self.observation.as_mut().filter(is_due) else {
            self.answers.push_back((now, false));
            return Duration::ZERO;
        };
        let has_waited = Some(observation.began) <= self.relayed_at;
        if !has_waited || observation.gaps < 4 * observation.longer_gaps {
            self.observation = None;
            self.answers.push_back((now, false));
            return Duration::ZERO;
        }
        observation.has_probed = true;
        self.answers.push_back((now + PROBE, true));
        PROBE
    }

    /// A request has arrived. Returns whether it proves the saturation. The connection's partitions
    /// then go directly for `pause`, or for longer if they have done so recently.
    pub fn requested(&mut self, pause: Duration, now: Instant) -> bool {
        let answer = self.answers.pop_front();
        let released = answer.and_then(|it| Some((now.checked_duration_since(it.0)?, it.1)));
        let Some((gap, is_probe)) = released.filter(|it| it.0 <= GAP_MAX) else {
            self.forget();
            return false;
        };
        let observation = self.observation.get_or_insert(Observation {
            began: now,
            shortest_gap: gap,
            gaps: 0,
            longer_gaps: 0,
            has_probed: false,
        });
        let is_equal = gap.abs_diff(observation.shortest_gap) <= TOLERANCE;
        observation.gaps += 1;
        observation.longer_gaps += u32::from(!is_equal);
        observation.shortest_gap = observation.shortest_gap.min(gap);
        if is_probe {
            self.forget();
        }
        if is_probe && is_equal {
            let pause_max = pause * (1 << DOUBLINGS_MAX);
            let is_repeat = self.direct_until.is_some_and(|it| now < it + pause_max);
            self.repeats = u32::from(is_repeat) * DOUBLINGS_MAX.min(self.repeats + 1);
            self.direct_until = Some(now + pause * (1 << self.repeats));
        }
        is_probe && is_equal
    }

    fn forget(&mut self) {
        self.answers.clear();
        self.observation = None;
    }
}

#[cfg(test)]
#[path = "saturation_tests.rs"]
mod tests;
