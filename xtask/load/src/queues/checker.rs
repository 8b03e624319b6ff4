//! Checks the history of a share group, without I/O.
//!
//! All times are milliseconds of the clock that clients and brokers share. A client knows only
//! bounds for the time of a broker's action. Each rule uses the bound that favours the broker, so a
//! slow machine causes no false alarm.

use std::collections::{BTreeMap, BTreeSet};

/// The group's `share.delivery.delay.ms`.
pub(super) const DELAY_MS: i64 = 500;
/// The group's `share.retry.backoff.ms`. The wait doubles with each delivery.
pub(super) const BACKOFF_MS: i64 = 200;
/// The group's `share.delivery.count.limit`.
pub(super) const DELIVERIES_MAX: i16 = 5;

/// A partition and an offset of the share group's topic.
pub(super) type QueuePosition = (i32, i64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handling {
    Accept,
    Release,
    Reject,
    /// The consumer sends no acknowledgement.
    Abandon,
    /// A record of the same poll crashed the consumer.
    Crash,
    /// A record of the same poll took longer than the locks.
    Stall,
}

/// One arrival of a record at a consumer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Delivery {
    pub(super) value: u64,
    pub(super) count: i16,
    /// Whether the poll had no other record of this partition.
    pub(super) is_alone: bool,
    /// The broker acquired the record after this time.
    pub(super) asked_ms: i64,
    /// The broker acquired the record before this time, and got the verdict after it.
    pub(super) arrived_ms: i64,
    pub(super) verdict: Handling,
    /// `None` if it is unknown whether the broker has stored the verdict.
    pub(super) confirmed_ms: Option<i64>,
}

/// The record as the producer got it acknowledged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Written {
    pub(super) value: u64,
    pub(super) timestamp_ms: i64,
}

/// All observations of one offset.
#[derive(Debug, Default)]
pub(super) struct Life {
    pub(super) written: Option<Written>,
    pub(super) deliveries: Vec<Delivery>,
    /// The values of its dead letters. A new leader may write a dead letter again.
    pub(super) dead_letters: Vec<u64>,
    /// The delivery count in its dead letter.
    pub(super) final_count: i16,
}

pub(super) type History = BTreeMap<QueuePosition, Life>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anomaly {
    /// The record is no dead letter, and no accept can have ended it.
    Lost,
    /// The record came again after a confirmed accept or reject.
    Returned,
    /// Two accepts or rejects were confirmed, or an accepted record is a dead letter.
    EndedTwice,
    /// The record is a dead letter without a reject, and before the delivery limit.
    GivenUpEarly,
    /// One of the last two attempts came with other records.
    NotAlone,
    BeforeItsDelay,
    BeforeItsBackoff,
    /// A delivery count is above the limit, or did not rise after a confirmed release.
    WrongCount,
    /// A delivery or a dead letter has a value that was not written at this offset.
    Phantom,
}

impl Delivery {
    pub(super) fn is_confirmed(&self, verdict: Handling) -> bool {
        self.verdict == verdict && self.confirmed_ms.is_some()
    }

    fn ends_the_record(&self) -> bool {
        self.is_confirmed(Handling::Accept) || self.is_confirmed(Handling::Reject)
    }

    /// Whether this delivery was certainly valid at some time after the other one arrived.
    fn follows(&self, other: &Self) -> bool {
        match self.confirmed_ms {
            Some(_) => other.arrived_ms < self.arrived_ms,
            // The record may have waited in the client while its lock ended.
            None => other.arrived_ms < self.asked_ms,
        }
    }
}

impl Life {
    pub(super) fn has(&self, verdict: Handling) -> bool {
        self.deliveries.iter().any(|it| it.verdict == verdict)
    }

    /// Whether the record is a dead letter that nobody has rejected.
    pub(super) fn is_exhausted(&self) -> bool {
        !self.dead_letters.is_empty() && !self.has(Handling::Reject)
    }

    pub(super) fn has_confirmed(&self, verdict: Handling) -> bool {
        self.deliveries.iter().any(|it| it.is_confirmed(verdict))
    }

    /// An accept without an acknowledgement from the broker may have been stored, unless the record
    /// came again.
    fn may_be_accepted(&self) -> bool {
        let is_last = |it: &Delivery| !self.deliveries.iter().any(|next| next.follows(it));
        let mut accepts = self
            .deliveries
            .iter()
            .filter(|it| it.verdict == Handling::Accept);
        accepts.any(|it| it.confirmed_ms.is_some() || is_last(it))
    }

    /// Call this only when the group has no record left.
    pub(super) fn anomalies(&self) -> BTreeSet<Anomaly> {
        let Some(written) = self.written else {
            return [Anomaly::Phantom].into();
        };
        let mut found = BTreeSet::new();
        let mut note = |anomaly, is_there: bool| found.extend(is_there.then_some(anomaly));
        let is_dead = !self.dead_letters.is_empty();
        let ends = self.deliveries.iter().filter(|it| it.ends_the_record());
        note(Anomaly::Lost, !is_dead && !self.may_be_accepted());
        note(Anomaly::EndedTwice, 1 < ends.count());
        note(
            Anomaly::EndedTwice,
            is_dead && self.has_confirmed(Handling::Accept),
        );
        note(
            Anomaly::GivenUpEarly,
            self.is_exhausted() && self.final_count < DELIVERIES_MAX,
        );
        for &value in &self.dead_letters {
            note(Anomaly::Phantom, value != written.value);
        }
        for it in &self.deliveries {
            note(Anomaly::Phantom, it.value != written.value);
            note(
                Anomaly::NotAlone,
                DELIVERIES_MAX - 1 <= it.count && !it.is_alone,
            );
            note(
                Anomaly::BeforeItsDelay,
                it.arrived_ms < written.timestamp_ms + DELAY_MS,
            );
            if !(1..=DELIVERIES_MAX).contains(&it.count) {
                note(Anomaly::WrongCount, true);
                continue;
            }
            for next in self.deliveries.iter().filter(|next| next.follows(it)) {
                note(Anomaly::Returned, it.ends_the_record());
                if it.is_confirmed(Handling::Release) {
                    let due_ms = it.arrived_ms + (BACKOFF_MS << (it.count - 1));
                    note(Anomaly::BeforeItsBackoff, next.arrived_ms < due_ms);
                    note(Anomaly::WrongCount, next.count <= it.count);
                }
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::{Anomaly::*, Handling::*, *};

    const VALUE: u64 = 7;

    fn confirmed(count: i16, arrived_ms: i64, verdict: Handling) -> Delivery {
        Delivery {
            confirmed_ms: Some(arrived_ms + 10),
            ..doubtful(count, arrived_ms, verdict)
        }
    }

    fn doubtful(count: i16, arrived_ms: i64, verdict: Handling) -> Delivery {
        Delivery {
            value: VALUE,
            count,
            is_alone: true,
            asked_ms: arrived_ms - 10,
            arrived_ms,
            verdict,
            confirmed_ms: None,
        }
    }

    fn check(deliveries: &[Delivery], dead_letters: &[u64]) -> Vec<Anomaly> {
        let life = Life {
            written: Some(Written {
                value: VALUE,
                timestamp_ms: 0,
            }),
            deliveries: deliveries.to_vec(),
            dead_letters: dead_letters.to_vec(),
            final_count: deliveries.last().map_or(DELIVERIES_MAX, |it| it.count),
        };
        life.anomalies().into_iter().collect()
    }

    #[test]
    fn a_record_needs_an_accept_or_a_dead_letter() {
        assert_eq!(check(&[], &[]), [Lost]);
        assert_eq!(check(&[confirmed(1, 1000, Accept)], &[]), []);
        assert_eq!(check(&[confirmed(1, 1000, Reject)], &[]), [Lost]);
        assert_eq!(check(&[confirmed(1, 1000, Reject)], &[VALUE, VALUE]), []);
    }

    #[test]
    fn an_accept_in_doubt_counts_only_if_the_record_stays_away() {
        let accept = doubtful(1, 1000, Accept);
        assert_eq!(check(&[accept], &[]), []);
        assert_eq!(check(&[accept, confirmed(1, 2000, Accept)], &[]), []);
        assert_eq!(check(&[accept, doubtful(2, 2000, Abandon)], &[]), [Lost]);
        assert_eq!(check(&[accept, confirmed(1, 2000, Release)], &[]), [Lost]);
    }

    #[test]
    fn a_confirmed_accept_is_final() {
        let accept = confirmed(1, 1000, Accept);
        assert_eq!(
            check(&[accept, doubtful(1, 2000, Abandon)], &[]),
            [Returned]
        );
        assert_eq!(check(&[accept, accept], &[]), [EndedTwice]);
        assert_eq!(check(&[accept], &[VALUE]), [EndedTwice, GivenUpEarly]);
    }

    #[test]
    fn a_late_answer_of_the_former_leader_is_no_return() {
        let late = Delivery {
            asked_ms: 900,
            ..doubtful(1, 2000, Accept)
        };
        assert_eq!(check(&[confirmed(1, 1000, Accept), late], &[]), []);
    }

    #[test]
    fn one_millisecond_early_is_early() {
        let first = |at_ms| check(&[confirmed(1, at_ms, Accept)], &[]);
        assert_eq!(first(DELAY_MS), []);
        assert_eq!(first(DELAY_MS - 1), [BeforeItsDelay]);
        let release = confirmed(2, 1000, Release);
        let third = |wait_ms: i64| check(&[release, confirmed(3, 1000 + wait_ms, Accept)], &[]);
        assert_eq!(third(2 * BACKOFF_MS), []);
        assert_eq!(third(2 * BACKOFF_MS - 1), [BeforeItsBackoff]);
    }

    #[test]
    fn only_a_confirmed_release_must_survive_a_failover() {
        let again = confirmed(1, 1100, Accept);
        assert_eq!(check(&[doubtful(1, 1000, Release), again], &[]), []);
        assert_eq!(
            check(&[confirmed(1, 1000, Release), again], &[]),
            [BeforeItsBackoff, WrongCount]
        );
    }

    #[test]
    fn a_record_is_given_up_only_after_it_has_failed_alone() {
        let last = doubtful(DELIVERIES_MAX, 1000, Crash);
        assert_eq!(check(&[last], &[VALUE]), []);
        assert_eq!(
            check(
                &[Delivery {
                    is_alone: false,
                    ..last
                }],
                &[VALUE]
            ),
            [NotAlone]
        );
        assert_eq!(check(&[doubtful(2, 1000, Stall)], &[VALUE]), [GivenUpEarly]);
    }

    #[test]
    fn strange_values_and_counts_are_found() {
        assert_eq!(check(&[], &[VALUE + 1]), [Phantom]);
        assert_eq!(Life::default().anomalies(), [Phantom].into());
        assert_eq!(
            check(&[confirmed(DELIVERIES_MAX + 1, 1000, Accept)], &[]),
            [WrongCount]
        );
    }
}
