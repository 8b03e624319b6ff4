//! Token buckets: how much of each quota is used. Pure; time is a parameter.
//!
//! A bucket may be overdrawn, so a request that is larger than the whole burst passes once. The
//! client then waits until the refill has covered the excess.
//!
//! **Invariant:** above a limit, only new users add buckets, and new client ids do not.

use std::time::Duration;

use hashbrown::HashMap;
use odradek_protocol::quota::QuotaKind;
use tokio::time::Instant;

/// The maximum number of buckets: about 7 MB. Further clients share their user's bucket (`family`).
const BUCKETS_MAX: usize = 100_000;

/// How often full buckets are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// One quota, for all clients that share it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Allowance {
    pub(super) kind: QuotaKind,
    /// A keyed hash of the names that these clients have in common. A name can have 32 KiB.
    pub(super) owner: u64,
    /// The bucket's key while there are too many buckets: a hash of the user. So a user who invents
    /// client ids cannot get other users throttled.
    pub(super) family: u64,
    /// Units per second; above 0.
    pub(super) rate: f64,
    /// Units that may be used at once.
    pub(super) burst: f64,
}

/// The buckets that are not full.
#[derive(Debug)]
pub(super) struct Buckets {
    by_owner: HashMap<(QuotaKind, u64), Bucket>,
    swept_at: Instant,
}

#[derive(Debug)]
struct Bucket {
    /// Units that were taken and not refilled, as of `updated_at`.
    used: f64,
    updated_at: Instant,
    rate: f64,
}

impl Buckets {
    /// All buckets are full.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            by_owner: HashMap::new(),
            swept_at: now,
        }
    }

    /// Takes `units` from a bucket; negative units are given back. Returns the time until the
    /// bucket is no longer overdrawn.
    pub(super) fn take(&mut self, allowance: &Allowance, units: f64, now: Instant) -> Duration {
        if self.swept_at + SWEEP_INTERVAL <= now {
            self.by_owner.retain(|_, bucket| 0.0 < bucket.used_at(now));
            self.swept_at = now;
        }
        let mut key = (allowance.kind, allowance.owner);
        if BUCKETS_MAX <= self.by_owner.len() && !self.by_owner.contains_key(&key) {
            key = (allowance.kind, allowance.family);
        }
        let before = self.by_owner.get(&key).map_or(0.0, |it| it.used_at(now));
        let used = (before + units).max(0.0);
        let bucket = Bucket {
            used,
            updated_at: now,
            rate: allowance.rate,
        };
        self.by_owner.insert(key, bucket);
        let debt = (used - allowance.burst).max(0.0);
        Duration::try_from_secs_f64(debt / allowance.rate).unwrap_or(Duration::MAX)
    }
}

impl Bucket {
    fn used_at(&self, now: Instant) -> f64 {
        let refilled = self.rate * (now - self.updated_at).as_secs_f64();
        (self.used - refilled).max(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowance(owner: u64) -> Allowance {
        Allowance {
            kind: QuotaKind::Produce,
            owner,
            family: 0,
            rate: 10.0,
            burst: 100.0,
        }
    }

    #[test]
    fn the_wait_is_the_debt_divided_by_the_rate() {
        let start = Instant::now();
        let mut buckets = Buckets::new(start);
        for (second, owner, units, wait) in [
            (0, 1, 100.0, 0),
            (0, 1, 300.0, 30),
            (0, 2, 100.0, 0),
            // A sweep keeps the debt.
            (20, 1, 0.0, 10),
            (20, 1, -50.0, 5),
            // A long pause saves no more than the burst.
            (1000, 1, 110.0, 1),
        ] {
            let now = start + Duration::from_secs(second);
            let found = buckets.take(&allowance(owner), units, now);
            assert_eq!(found, Duration::from_secs(wait), "{second} {owner} {units}");
        }
    }

    #[test]
    fn a_client_that_waits_as_told_gets_its_rate_with_requests_of_any_size() {
        for size in [1, 50, 5000] {
            let start = Instant::now();
            let mut buckets = Buckets::new(start);
            let mut now = start;
            for _ in 0..10_000 / size {
                now += buckets.take(&allowance(1), f64::from(size), now);
            }
            let error = (now - start).abs_diff(Duration::from_secs(990));
            assert!(error < Duration::from_millis(1), "{size}: {error:?}");
        }
    }

    #[test]
    fn ever_new_client_ids_neither_fill_the_memory_nor_throttle_other_users() {
        let start = Instant::now();
        let mut buckets = Buckets::new(start);
        for owner in 1..=BUCKETS_MAX as u64 + 200 {
            buckets.take(&allowance(owner), 1.0, start);
        }
        assert_eq!(buckets.by_owner.len(), BUCKETS_MAX + 1);
        assert!(!buckets.take(&allowance(u64::MAX), 1.0, start).is_zero());
        let of_other_user = Allowance {
            family: u64::MAX - 1,
            ..allowance(u64::MAX)
        };
        assert!(buckets.take(&of_other_user, 1.0, start).is_zero());
        buckets.take(&allowance(1), 1.0, start + Duration::from_mins(1));
        assert_eq!(buckets.by_owner.len(), 1);
    }
}
