//! The one place where the broker reads the wall clock, and decides whether to trust it.
//!
//! All code below `api` takes the time as a parameter. Callers get it from the [`Clock`] in
//! [`Services`](crate::api::context::Services), by their purpose:
//!
//! | Purpose | Time |
//! |---|---|
//! | delete something because of its age | [`Clock::now_for_expiry`] |
//! | stamp something that is stored | [`Clock::now_ms`] |
//! | a session, a timeout or a pause | tokio's time, or [`Clock::monotonic_ms`] |
//!
//! [`trust`] has the rules. The heartbeats carry the times of the other brokers.

mod trust;

use std::{
    mem,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use odradek_protocol::BrokerId;
use parking_lot::Mutex;

pub(crate) use self::trust::Doubt;
use self::trust::{ClockAssessment, Reading, Rules, Trust};

/// Two clocks agree if they differ by at most this much. A smaller step is not a jump.
const TOLERANCE_MS: i64 = 60_000;

/// The tolerance in the simulation, whose healthy clocks are up to an hour apart.
#[cfg(feature = "simulation")]
const SIMULATED_TOLERANCE_MS: i64 = 2 * 3_600_000;

/// A broker doubts a time that no other broker confirms for at least this long.
const PATIENCE_MIN_MS: i64 = 30_000;

/// And for at most this long.
const PATIENCE_MAX_MS: i64 = 300_000;

/// The value of [`Checked::trusted_offset_ms`] while the clock is in doubt.
const IN_DOUBT: i64 = i64::MIN;

/// Tells the time of day, in milliseconds since 1970 as Kafka's timestamps do. Clones are the same
/// clock.
#[derive(Debug, Clone)]
pub(crate) enum Clock {
    /// The clock of a real or a simulated machine.
    Checked(Arc<Checked>),
    /// Stands still until a test moves it. It is always trusted, and is also the monotonic clock.
    #[cfg(test)]
    Manual(Arc<AtomicI64>),
}

/// A wall clock that is compared with the monotonic clock, and with the other brokers.
#[derive(Debug)]
pub(crate) struct Checked {
    source: Source,
    /// The time of day at which the monotonic clock began.
    began_ms: i64,
    tolerance_ms: i64,
    /// The offset of the wall clock when it was last trusted. Appends read it without a lock.
    trusted_offset_ms: AtomicI64,
    /// With the doubt that was logged last.
    trust: Mutex<(Trust, Option<Doubt>)>,
}

#[derive(Debug)]
enum Source {
    System {
        began: Instant,
    },
    /// Follows tokio's clock, which a simulation moves.
    #[cfg(any(test, feature = "simulation"))]
    Simulated {
        began: tokio::time::Instant,
        /// Added to the wall clock. A change of this value is a jump.
        offset_ms: Arc<AtomicI64>,
    },
}

impl Clock {
    /// The machine's clock. A time that no other broker confirms is trusted after `patience`, which
    /// is limited to the range from 30 seconds to 5 minutes.
    pub(crate) fn system(patience: Duration) -> Self {
        let patience_ms = i64::try_from(patience.as_millis()).unwrap_or(i64::MAX);
        let rules = Rules {
            tolerance_ms: TOLERANCE_MS,
            patience_ms: patience_ms.clamp(PATIENCE_MIN_MS, PATIENCE_MAX_MS),
        };
        let began = Instant::now();
        let uptime_ms = rustix::system::sysinfo().uptime * 1000;
        Self::of(Source::System { began }, system_ms(), rules, uptime_ms)
    }

    /// A clock that shows `now_ms` plus `offset_ms` now, and follows tokio's clock. Store another
    /// offset to make the wall clock jump.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn simulated(now_ms: i64, offset_ms: Arc<AtomicI64>) -> Self {
        let rules = Rules {
            #[cfg(feature = "simulation")]
            tolerance_ms: SIMULATED_TOLERANCE_MS,
            #[cfg(not(feature = "simulation"))]
            tolerance_ms: TOLERANCE_MS,
            patience_ms: PATIENCE_MIN_MS,
        };
        let began = tokio::time::Instant::now();
        Self::of(
            Source::Simulated { began, offset_ms },
            now_ms,
            rules,
            rules.patience_ms,
        )
    }

    fn of(source: Source, began_ms: i64, rules: Rules, uptime_ms: i64) -> Self {
        let now = source.read(began_ms);
        Self::Checked(Arc::new(Checked {
            source,
            began_ms,
            tolerance_ms: rules.tolerance_ms,
            trusted_offset_ms: AtomicI64::new(now.offset_ms()),
            trust: Mutex::new((Trust::new(rules, now, uptime_ms), None)),
        }))
    }

    /// The time for stamps, in milliseconds since 1970. While the clock is in doubt, this is the
    /// latest time that may be right: a late stamp only delays a deletion.
    pub(crate) fn now_ms(&self) -> i64 {
        match self {
            Self::Checked(clock) => {
                let now = clock.read();
                let trusted_ms = clock.trusted_offset_ms.load(Ordering::Relaxed);
                if now.offset_ms().abs_diff(trusted_ms) <= clock.tolerance_ms.unsigned_abs() {
                    return now.wall_ms;
                }
                clock.judge().latest_ms
            }
            #[cfg(test)]
            Self::Manual(now_ms) => now_ms.load(Ordering::Relaxed),
        }
    }

    /// The time that decides whether something is old enough to be deleted. `None` while the clock
    /// is in doubt: then nothing may be deleted because of its age.
    pub(crate) fn now_for_expiry(&self) -> Option<i64> {
        let verdict = self.verdict();
        verdict.doubt.is_none().then_some(verdict.latest_ms)
    }

    /// The time that this machine shows, even if it is in doubt. Tokens are checked against it.
    pub(crate) fn wall_ms(&self) -> i64 {
        self.read().wall_ms
    }

    /// Milliseconds that never jump. Compare them only with other results of this function.
    pub(crate) fn monotonic_ms(&self) -> i64 {
        self.read().monotonic_ms
    }

    /// Why deletion by age is suspended, if it is.
    pub(crate) fn doubt(&self) -> Option<Doubt> {
        self.verdict().doubt
    }

    /// Notes the registered `brokers`, with `me` among them, and the `times` that some have just
    /// reported.
    pub(crate) fn compare(&self, me: BrokerId, brokers: &[BrokerId], times: &[(BrokerId, i64)]) {
        match self {
            Self::Checked(clock) => {
                let others: Vec<_> = brokers.iter().copied().filter(|id| *id != me).collect();
                let now = clock.read();
                clock.trust.lock().0.compare(&others, times, now);
                clock.judge();
            }
            #[cfg(test)]
            Self::Manual(_) => {}
        }
    }

    /// The time that this broker reports to the others. It follows a jump only when the jump is
    /// accepted, so brokers that jump together do not confirm each other.
    pub(crate) fn reported_ms(&self) -> i64 {
        self.verdict().steady_ms
    }

    /// The times of the other brokers now, calculated from their last reports.
    pub(crate) fn times_of_others(&self) -> Vec<(BrokerId, i64)> {
        match self {
            Self::Checked(clock) => clock.trust.lock().0.times_of_others(clock.read()),
            #[cfg(test)]
            Self::Manual(_) => Vec::new(),
        }
    }

    fn read(&self) -> Reading {
        match self {
            Self::Checked(clock) => clock.read(),
            #[cfg(test)]
            Self::Manual(_) => Reading {
                wall_ms: self.now_ms(),
                monotonic_ms: self.now_ms(),
            },
        }
    }

    fn verdict(&self) -> ClockAssessment {
        match self {
            Self::Checked(clock) => clock.judge(),
            #[cfg(test)]
            Self::Manual(_) => ClockAssessment {
                doubt: None,
                latest_ms: self.now_ms(),
                steady_ms: self.now_ms(),
            },
        }
    }
}

impl Checked {
    fn read(&self) -> Reading {
        self.source.read(self.began_ms)
    }

    /// Decides whether the clock is trusted now, and logs a change of this decision.
    fn judge(&self) -> ClockAssessment {
        let mut guard = self.trust.lock();
        let (trust, logged) = &mut *guard;
        let now = self.read();
        let verdict = trust.judge(now);
        let offset_ms = match verdict.doubt {
            None => now.offset_ms(),
            Some(_) => IN_DOUBT,
        };
        self.trusted_offset_ms.store(offset_ms, Ordering::Relaxed);
        match verdict.doubt {
            // A healthy broker begins in these states.
            Some(Doubt::Booted | Doubt::Unconfirmed) => {}
            Some(doubt) => {
                let before = logged.replace(doubt);
                if before.is_none_or(|it| mem::discriminant(&it) != mem::discriminant(&doubt)) {
                    tracing::warn!(
                        "deletion by age is suspended: {doubt}. Check the time of this machine"
                    );
                }
            }
            None => {
                if logged.take().is_some() {
                    tracing::info!("deletion by age continues: the clock is trusted again");
                }
            }
        }
        verdict
    }
}

impl Source {
    fn read(&self, began_ms: i64) -> Reading {
        match self {
            Self::System { began } => Reading {
                wall_ms: system_ms(),
                monotonic_ms: began_ms + began.elapsed().as_millis() as i64,
            },
            #[cfg(any(test, feature = "simulation"))]
            Self::Simulated { began, offset_ms } => {
                let monotonic_ms = began_ms + began.elapsed().as_millis() as i64;
                Reading {
                    wall_ms: monotonic_ms + offset_ms.load(Ordering::Relaxed),
                    monotonic_ms,
                }
            }
        }
    }
}

/// A clock before 1970 is read as 1970, because timestamps must not be negative.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that reads the clock"
)]
fn system_ms() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    elapsed.map_or(0, |elapsed| elapsed.as_millis() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;
    const WEEK_MS: i64 = 7 * 24 * 3_600_000;

    #[tokio::test(start_paused = true)]
    async fn a_jump_back_moves_neither_stamps_nor_timeouts() {
        let offset_ms = Arc::new(AtomicI64::new(0));
        let clock = Clock::simulated(NOW_MS, Arc::clone(&offset_ms));
        offset_ms.store(-WEEK_MS, Ordering::Relaxed);
        assert_eq!((clock.now_ms(), clock.monotonic_ms()), (NOW_MS, NOW_MS));
        assert_eq!(clock.now_for_expiry(), None);
        assert_eq!(clock.wall_ms(), NOW_MS - WEEK_MS);
        offset_ms.store(0, Ordering::Relaxed);
        assert_eq!(clock.now_for_expiry(), Some(NOW_MS));
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_is_behind_from_the_start_stamps_with_the_time_of_the_others() {
        let clock = Clock::simulated(NOW_MS, Arc::new(AtomicI64::new(-WEEK_MS)));
        let brokers = [1, 2, 3].map(BrokerId);
        clock.compare(brokers[0], &brokers, &brokers.map(|id| (id, NOW_MS)));
        assert_eq!((clock.now_ms(), clock.now_for_expiry()), (NOW_MS, None));
        assert_eq!(clock.reported_ms(), NOW_MS - WEEK_MS);
    }
}
