//! Decides whether the wall clock may be trusted (docs/design/replication.md#wrong-clocks).
//!
//! Each clock is known by its *offset*: its time minus the monotonic time of this process. The
//! offset of a healthy clock hardly changes, so a report of another broker stays valid while that
//! broker is away.
//!
//! - A change of the own offset is a jump. It is accepted at once if the majority of the brokers
//!   has the new time already, and otherwise when it has lasted for the patience.
//! - A machine may boot with a wrong clock, so NTP gets the patience to correct that too.
//! - After that, the clock is trusted if it has no open jump, and agrees with the majority of the
//!   registered brokers. When the patience is over, brokers that have never reported a time do not
//!   count.
//!
//! Pure: time is an argument.

use std::{collections::BTreeMap, fmt};

use odradek_protocol::BrokerId;

/// Both clocks of this machine, read at the same moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) wall_ms: i64,
    pub(super) monotonic_ms: i64,
}

impl Reading {
    pub(super) const fn offset_ms(self) -> i64 {
        self.wall_ms - self.monotonic_ms
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    /// The largest difference between two clocks that agree.
    pub(super) tolerance_ms: i64,
    /// How long a time is doubted that no majority confirms or contradicts.
    pub(super) patience_ms: i64,
}

/// Why the wall clock is not trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// The machine has just booted.
    Booted,
    /// Too few brokers have reported their time yet.
    Unconfirmed,
    /// The clock has jumped; forward if `by_ms` is positive.
    Jumped { by_ms: i64 },
    /// No majority has this time. `by_ms` is positive if this clock is ahead of the others.
    Disagrees { by_ms: i64 },
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, by_ms, [ahead, behind]) = match *self {
            Self::Booted => return f.write_str("the machine has just booted"),
            Self::Unconfirmed => return f.write_str("too few brokers have reported their time"),
            Self::Jumped { by_ms } => ("has jumped", by_ms, ["forward", "back"]),
            Self::Disagrees { by_ms } => (
                "is",
                by_ms,
                ["ahead of other brokers", "behind other brokers"],
            ),
        };
        let direction = if 0 < by_ms { ahead } else { behind };
        let seconds = by_ms.unsigned_abs().saturating_add(500) / 1000;
        write!(f, "the clock {what} {seconds} s {direction}")
    }
}

/// The result of [`Trust::judge`]. Times are in ms since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClockAssessment {
    pub(super) doubt: Option<Doubt>,
    /// The latest time that may be right. Without a doubt, the time of the wall clock.
    pub(super) latest_ms: i64,
    /// The time of the wall clock without its open jump.
    pub(super) steady_ms: i64,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Trust {
    rules: Rules,
    /// The monotonic time of the machine's boot.
    booted_ms: i64,
    /// The monotonic time of the start.
    began_ms: i64,
    /// The accepted offset of the wall clock.
    steady_ms: i64,
    /// The reading at which the open jump was first seen.
    jump: Option<Reading>,
    /// The other registered brokers, with their offsets if they have reported a time.
    others: BTreeMap<BrokerId, Option<i64>>,
}

impl Trust {
    /// The state of a broker that knows no other broker.
    pub(super) fn new(rules: Rules, now: Reading, uptime_ms: i64) -> Self {
        Self {
            rules,
            booted_ms: now.monotonic_ms - uptime_ms,
            began_ms: now.monotonic_ms,
            steady_ms: now.offset_ms(),
            jump: None,
            others: BTreeMap::new(),
        }
    }

    /// Notes the other registered brokers, and the `times` that some of them report `now`.
    pub(super) fn compare(&mut self, others: &[BrokerId], times: &[(BrokerId, i64)], now: Reading) {
        let known = |id: &BrokerId| (*id, self.others.get(id).copied().flatten());
        self.others = others.iter().map(known).collect();
        for (id, time_ms) in times {
            if let Some(offset_ms) = self.others.get_mut(id) {
                *offset_ms = Some(time_ms.saturating_sub(now.monotonic_ms));
            }
        }
    }

    /// The time `now` of each other broker that has reported one.
    pub(super) fn times_of_others(&self, now: Reading) -> Vec<(BrokerId, i64)> {
        let others = self.others.iter();
        let times =
            others.filter_map(|(id, it)| Some((*id, now.monotonic_ms.saturating_add((*it)?))));
        times.collect()
    }

    /// Follows the wall clock, and decides whether it is trusted.
    pub(super) fn judge(&mut self, now: Reading) -> ClockAssessment {
        self.follow(now);
        let doubt = self.doubt(now);
        let mut latest_ms = now.offset_ms();
        if doubt.is_some() {
            latest_ms = latest_ms.max(self.most_credible_ms());
        }
        ClockAssessment {
            doubt,
            latest_ms: now.monotonic_ms.saturating_add(latest_ms),
            steady_ms: now.monotonic_ms + self.steady_ms,
        }
    }

    /// Accepts the offset of the wall clock, or notes it as an open jump.
    fn follow(&mut self, now: Reading) {
        let offset_ms = now.offset_ms();
        let jump = self.jump.take();
        let jump = jump.filter(|it| self.agree(it.offset_ms(), offset_ms));
        let jump = jump.unwrap_or(now);
        let witnesses = self.witnesses(offset_ms);
        if self.agree(self.steady_ms, offset_ms)
            || (0 < witnesses && is_majority(witnesses, self.others.len()))
            || self.rules.patience_ms <= now.monotonic_ms - jump.monotonic_ms
        {
            self.steady_ms = offset_ms;
        } else {
            self.jump = Some(jump);
        }
    }

    fn doubt(&self, now: Reading) -> Option<Doubt> {
        let offset_ms = now.offset_ms();
        if self.jump.is_some() {
            let by_ms = offset_ms - self.steady_ms;
            return Some(Doubt::Jumped { by_ms });
        }
        let witnesses = self.witnesses(offset_ms);
        if is_majority(witnesses, self.others.len()) {
            // Machines of one host boot with the same clock, so their agreement proves nothing.
            let is_early = now.monotonic_ms - self.booted_ms < self.rules.patience_ms;
            return is_early.then_some(Doubt::Booted);
        }
        if is_majority(witnesses, self.reported().count()) {
            let is_early = now.monotonic_ms - self.began_ms < self.rules.patience_ms;
            return is_early.then_some(Doubt::Unconfirmed);
        }
        let differing = self.reported().filter(|it| !self.agree(*it, offset_ms));
        let other_ms = differing.max_by_key(|it| self.witnesses(*it));
        let by_ms = offset_ms.saturating_sub(other_ms.unwrap_or(offset_ms));
        Some(Doubt::Disagrees { by_ms })
    }

    /// The offset that most brokers share. Among equal groups, the latest offset.
    fn most_credible_ms(&self) -> i64 {
        let votes = |it: i64| self.witnesses(it) + usize::from(self.agree(it, self.steady_ms));
        let offsets = self.reported().chain([self.steady_ms]);
        let best = offsets.max_by_key(|it| (votes(*it), *it));
        best.unwrap_or(self.steady_ms)
    }

    fn reported(&self) -> impl Iterator<Item = i64> {
        self.others.values().flatten().copied()
    }

    /// The number of other brokers whose clocks have this offset.
    fn witnesses(&self, offset_ms: i64) -> usize {
        let agreeing = self.reported().filter(|it| self.agree(*it, offset_ms));
        agreeing.count()
    }

    fn agree(&self, one_ms: i64, other_ms: i64) -> bool {
        one_ms.abs_diff(other_ms) <= self.rules.tolerance_ms.unsigned_abs()
    }
}

/// Whether this broker and its `witnesses` are more than half of this broker and the `others`.
fn is_majority(witnesses: usize, others: usize) -> bool {
    others < 2 * witnesses + 1
}

#[cfg(test)]
#[path = "trust_tests.rs"]
mod tests;
