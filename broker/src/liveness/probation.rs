//! How long a broker must serve before it gets its leaders back. Pure: time is an argument.
//!
//! Clients may still be in reconnect backoff for a broker that has just returned: librdkafka waits
//! up to 10 s (docs/design/replication.md#metadata-responses-during-a-failover). The time doubles
//! with each further failure, because every failure of a leader interrupts its clients. A
//! controlled shutdown is no failure.

use std::{collections::BTreeMap, time::Duration};

use odradek_protocol::BrokerId;
use tokio::time::Instant;

/// Failures prolong the probation up to this time.
const PROBATION_MAX: Duration = Duration::from_mins(5);

/// The failures of a broker that has served for this long are forgotten.
const FORGOTTEN_AFTER: Duration = Duration::from_mins(10);

/// The state of a registered broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Serving {
        broker_epoch: u64,
    },
    Stopping,
    /// Fenced, unreachable, or with a slow disk.
    Failed,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Probation(BTreeMap<BrokerId, History>);

#[derive(Debug, Clone, Copy)]
struct History {
    health: Health,
    since: Instant,
    failures: u32,
}

impl Probation {
    /// Notes the state of all registered brokers.
    pub(super) fn note(&mut self, brokers: impl Iterator<Item = (BrokerId, Health)>, now: Instant) {
        let histories = brokers.map(|(id, health)| {
            let failures = match self.0.get(&id) {
                Some(known) if known.health == health => return (id, *known),
                Some(known) if matches!(known.health, Health::Serving { .. }) => {
                    let is_recent = now < known.since + FORGOTTEN_AFTER;
                    let earlier = if is_recent { known.failures } else { 0 };
                    earlier + u32::from(health != Health::Stopping)
                }
                Some(known) => known.failures,
                None => 0,
            };
            (
                id,
                History {
                    health,
                    since: now,
                    failures,
                },
            )
        });
        self.0 = histories.collect();
    }

    /// The brokers that may lead again. `first` is the probation after a stop or a single failure.
    pub(super) fn passed(&self, first: Duration, now: Instant) -> Vec<BrokerId> {
        let passed = self.0.iter().filter(|(_, it)| {
            let doubled = first.saturating_mul(2_u32.saturating_pow(it.failures.saturating_sub(1)));
            matches!(it.health, Health::Serving { .. })
                && doubled.min(PROBATION_MAX).max(first) <= now - it.since
        });
        passed.map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_doubles_the_probation_until_the_broker_has_been_stable() {
        let mut probation = Probation::default();
        let mut now = Instant::now();
        let mut seconds_after = |health, served| {
            now += served;
            for health in [health, Health::Serving { broker_epoch: 1 }] {
                probation.note([(BrokerId(1), health)].into_iter(), now);
            }
            let passed = |seconds| {
                probation.passed(Duration::from_secs(10), now + Duration::from_secs(seconds))
            };
            (0..1000)
                .find(|seconds| !passed(*seconds).is_empty())
                .unwrap()
        };
        let briefly = Duration::from_secs(8);
        assert_eq!(
            [Health::Stopping; 4].map(|it| seconds_after(it, briefly)),
            [10; 4]
        );
        let flapping = [Health::Failed; 7].map(|it| seconds_after(it, briefly));
        assert_eq!(flapping, [10, 20, 40, 80, 160, 300, 300]);
        assert_eq!(seconds_after(Health::Failed, FORGOTTEN_AFTER), 10);
    }
}
