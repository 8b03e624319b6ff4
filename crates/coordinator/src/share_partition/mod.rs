//! The delivery states of the records of one share partition, in ranges. No I/O, and no clock.
//!
//! - [`acquire`]: gives records to a member.
//! - [`settle`]: ends locks, by acknowledgement, expiry, or the end of a session.
//! - [`rules`]: limits, back-off and delay.
//!
//! **Invariants:**
//! - Every offset from the start offset on has a state, also the offsets after the log's end.
//! - A change takes effect at once and is never undone. The caller stores the changes, or else
//!   drops the whole value and loads it again.
//! - Only acquired records count as locks, so a waiting record holds up no other record.
//! - A record is given up only if it is rejected, or fails as the only record of its session.

pub mod acquire;
pub mod rules;
pub mod settle;
#[cfg(test)]
mod simulation_tests;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, ops::Range};

use odradek_protocol::share_records::StateBatch;
use rangemap::RangeMap;

use crate::share_progress::{Progress, Stage};
use rules::{AT_ONCE, Now, Rules};

/// The most records that were delivered and are not finished. At this limit only they are
/// delivered. Each may need a range of its own, in memory and in a snapshot.
const UNFINISHED_MAX: i64 = 20_000;

/// With this many ranges, a delayed batch holds up the new batches behind it.
const RANGES_MAX: usize = 50_000;

/// The owner of locks: one session's use of the share partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Holder(pub u64);

/// The kind of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attempt {
    /// The record returns after a failure, even if the delivery limit was lowered meanwhile.
    Ordinary,
    /// The session holds no other record, and must get none until this attempt ends.
    Last,
}

/// Why records were given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    Rejected,
    DeliveryLimit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Lock {
    holder: Holder,
    deliveries: i16,
    attempt: Attempt,
    /// On the monotonic clock.
    until_ms: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Never delivered. No batch of the range is due before `look_ms`.
    New {
        look_ms: i64,
    },
    /// Delivered before. `due_ms` follows from the other fields and the current rules.
    Returned {
        deliveries: i16,
        failed_ms: i64,
        due_ms: i64,
    },
    Acquired(Lock),
    /// Waits until its dead letter is written.
    Archiving {
        deliveries: i16,
    },
    Finished,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Records {
    /// The first offset that is not finished, in memory.
    start_offset: i64,
    states: RangeMap<i64, State>,
    /// The changes since the last [`take_changes`](Self::take_changes).
    changes: RangeMap<i64, Stage>,
    /// The records since the last [`take_given_up`](Self::take_given_up).
    given_up: Vec<(Range<i64>, Cause)>,
    /// The numbers of locks, without zeros.
    held: BTreeMap<(Holder, Attempt), i64>,
    locked: i64,
    returned: i64,
    archiving: i64,
    /// No lock ends before this time on the monotonic clock.
    next_expiry_ms: i64,
    /// No wait ends before this time on the wall clock, except those that a tick has seen end.
    next_due_ms: i64,
    /// No waiting record has failed after this time on the wall clock.
    last_failure_ms: i64,
}

impl Records {
    /// The states that a new leader begins with.
    pub fn new(progress: &Progress, rules: &Rules) -> Self {
        let start_offset = progress.start_offset();
        let mut records = Self {
            start_offset,
            states: RangeMap::new(),
            changes: RangeMap::new(),
            given_up: Vec::new(),
            held: BTreeMap::new(),
            locked: 0,
            returned: 0,
            archiving: 0,
            next_expiry_ms: i64::MAX,
            next_due_ms: i64::MAX,
            last_failure_ms: i64::MIN,
        };
        records.set(start_offset..i64::MAX, State::New { look_ms: AT_ONCE });
        for (offsets, stage) in progress.stages().iter() {
            let state = match *stage {
                Stage::Available {
                    deliveries,
                    failed_ms: -1,
                    due_ms: due_ms @ 0..,
                } => {
                    let wait_ms = rules.retry_ms(deliveries, 0);
                    State::returned(deliveries, due_ms.saturating_sub(wait_ms), rules)
                }
                Stage::Available {
                    deliveries,
                    failed_ms,
                    ..
                } => State::returned(deliveries, failed_ms, rules),
                Stage::Archiving { deliveries } => State::Archiving { deliveries },
                Stage::Finished => State::Finished,
            };
            records.set(offsets.clone(), state);
        }
        records
    }

    /// The only function that changes a state.
    fn set(&mut self, offsets: Range<i64>, state: State) {
        if offsets.is_empty() {
            return;
        }
        let old = self.states.overlapping(&offsets);
        let old = old.map(|(range, state)| (*state, -len(&common(range, &offsets))));
        for (state, count) in old.chain([(state, len(&offsets))]) {
            match state {
                State::Acquired(Lock {
                    holder, attempt, ..
                }) => {
                    self.locked += count;
                    let held = self.held.remove(&(holder, attempt)).unwrap_or(0) + count;
                    if 0 < held {
                        self.held.insert((holder, attempt), held);
                    }
                }
                State::Returned { .. } => self.returned += count,
                State::Archiving { .. } => self.archiving += count,
                State::New { .. } | State::Finished => {}
            }
        }
        if let Some(stage) = state.stage() {
            self.changes.insert(offsets.clone(), stage);
        }
        self.next_expiry_ms = self.next_expiry_ms.min(state.expiry_ms());
        if let Some(due_ms) = state.due_ms().filter(|it| *it != AT_ONCE) {
            self.next_due_ms = self.next_due_ms.min(due_ms);
        }
        if let State::Returned { failed_ms, .. } = state {
            self.last_failure_ms = self.last_failure_ms.max(failed_ms);
        }
        self.states.insert(offsets, state);
        if let Some((first, State::Finished)) = self.states.first_range_value() {
            self.start_offset = first.end;
            self.states.remove(first.clone());
        }
    }

    /// Gives each range in `offsets` the state that `next` returns, if it returns one.
    fn replace(&mut self, offsets: &Range<i64>, next: impl Fn(State) -> Option<State>) {
        let changed = self
            .within(offsets)
            .filter_map(|(it, state)| Some((it, next(state)?)));
        for (offsets, state) in changed.collect::<Vec<_>>() {
            self.set(offsets, state);
        }
    }

    fn within(&self, offsets: &Range<i64>) -> impl Iterator<Item = (Range<i64>, State)> {
        let ranges = self.states.overlapping(offsets);
        ranges.map(|(range, state)| (common(range, offsets), *state))
    }

    /// Finishes offsets that have no record to deliver. A member may still acknowledge those that
    /// it holds, and a pending dead letter is still written.
    pub fn skip(&mut self, offsets: &Range<i64>) {
        if !offsets.is_empty() {
            self.replace(offsets, |state| state.due_ms().map(|_| State::Finished));
        }
    }

    /// Applies changed rules to the records that wait.
    pub fn reschedule(&mut self, before: &Rules, rules: &Rules) {
        self.replace(&ALL, |state| match state {
            State::New { .. } if rules.delay_ms < before.delay_ms => {
                Some(State::New { look_ms: AT_ONCE })
            }
            State::Returned {
                deliveries,
                failed_ms,
                ..
            } => Some(State::returned(deliveries, failed_ms, rules)).filter(|it| *it != state),
            _ => None,
        });
    }

    /// Call this together with [`take_changes`](Self::take_changes), which has their new states.
    pub fn take_given_up(&mut self) -> Vec<(Range<i64>, Cause)> {
        std::mem::take(&mut self.given_up)
    }

    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// The start offset, and the changed ranges after it.
    pub fn take_changes(&mut self) -> (i64, Vec<StateBatch>) {
        let mut changes = std::mem::take(&mut self.changes);
        changes.remove(i64::MIN..self.start_offset);
        let batches = changes.iter().map(|(offsets, stage)| stage.batch(offsets));
        (self.start_offset, batches.collect())
    }

    /// The time until [`tick`](Self::tick) may have work.
    pub fn idle_ms(&self, now: Now) -> i64 {
        let until_expiry_ms = self.next_expiry_ms.saturating_sub(now.monotonic_ms);
        until_expiry_ms.min(self.next_due_ms.saturating_sub(now.wall_ms))
    }

    pub const fn has_dead_letters(&self) -> bool {
        0 < self.archiving
    }

    /// The offsets that need a dead letter, with their delivery counts.
    pub fn dead_letters(&self) -> impl Iterator<Item = (i64, i16)> {
        let ranges = self
            .states
            .iter()
            .filter_map(|(offsets, state)| match *state {
                State::Archiving { deliveries } => {
                    Some(offsets.clone().map(move |it| (it, deliveries)))
                }
                _ => None,
            });
        ranges.flatten()
    }

    /// Finishes one of the [`dead_letters`](Self::dead_letters).
    pub fn archive(&mut self, offset: i64) {
        self.set(offset..offset + 1, State::Finished);
    }
}

impl State {
    fn returned(deliveries: i16, failed_ms: i64, rules: &Rules) -> Self {
        Self::Returned {
            deliveries,
            failed_ms,
            due_ms: rules.retry_ms(deliveries, failed_ms),
        }
    }

    /// `None` for the states that are only in memory.
    const fn stage(self) -> Option<Stage> {
        match self {
            Self::New { .. } | Self::Acquired(_) => None,
            Self::Returned {
                deliveries,
                failed_ms,
                due_ms,
            } => Some(Stage::Available {
                deliveries,
                failed_ms,
                due_ms,
            }),
            Self::Archiving { deliveries } => Some(Stage::Archiving { deliveries }),
            Self::Finished => Some(Stage::Finished),
        }
    }

    /// `None` unless the records wait for a delivery.
    const fn due_ms(self) -> Option<i64> {
        match self {
            Self::New { look_ms: due_ms } | Self::Returned { due_ms, .. } => Some(due_ms),
            _ => None,
        }
    }

    const fn expiry_ms(self) -> i64 {
        match self {
            Self::Acquired(lock) => lock.until_ms,
            _ => i64::MAX,
        }
    }
}

const ALL: Range<i64> = 0..i64::MAX;

fn common(one: &Range<i64>, other: &Range<i64>) -> Range<i64> {
    one.start.max(other.start)..one.end.min(other.end)
}

const fn len(offsets: &Range<i64>) -> i64 {
    offsets.end - offsets.start
}
