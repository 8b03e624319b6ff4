//! Bounds the memory that the members of this broker's groups take.
//!
//! Large requests are refused first, so that one application cannot lock the others out.
//!
//! **Invariant:** a request is refused only after a fresh count, never by an estimate.

use std::time::Duration;

use odradek_coordinator::group::GroupError;
use tokio::time::Instant;

use super::Coordinator;

/// Members may take this part of `memory.budget.bytes`, and half of that with large requests.
const BUDGET_DIVISOR: usize = 4;
const LARGE_BYTES: usize = 64 << 10;

/// A count does not show members that have left since, or groups that were loaded.
const FRESH: Duration = Duration::from_secs(1);
const OUTDATED: Duration = Duration::from_secs(10);

/// The last count, and the requests that were admitted since.
#[derive(Debug, Default)]
pub(super) struct MemberMemory {
    counted: usize,
    counted_at: Option<Instant>,
    admitted: usize,
}

impl MemberMemory {
    fn admit(
        &mut self,
        bytes: usize,
        limit: usize,
        now: Instant,
        count: impl Fn() -> usize,
    ) -> bool {
        let limit = if LARGE_BYTES < bytes {
            limit / 2
        } else {
            limit
        };
        let fits = |it: &Self| it.counted + it.admitted + bytes <= limit;
        let age = self.counted_at.map_or(OUTDATED, |it| now - it);
        if OUTDATED <= age || !fits(self) && (0 < self.admitted || FRESH <= age) {
            *self = Self {
                counted: count(),
                counted_at: Some(now),
                admitted: 0,
            };
            if !fits(self) {
                tracing::warn!(
                    used_bytes = self.counted,
                    "a group member is refused, because the members have used up their share of \
                     memory.budget.bytes"
                );
            }
        }
        let fits = fits(self);
        self.admitted += if fits { bytes } else { 0 };
        fits
    }
}

impl Coordinator {
    /// Checks that a request may add this much to a group. Locks each shard in turn.
    pub(super) fn admit(&self, bytes: usize) -> Result<(), GroupError> {
        let count = || {
            let shards = self.shards();
            let each = shards.iter().filter_map(|shard| {
                let state = shard.active().ok()?;
                Some(
                    state
                        .groups
                        .values()
                        .map(|it| it.group.memory_bytes())
                        .sum::<usize>(),
                )
            });
            each.sum()
        };
        let limit = self.config.memory.budget / BUDGET_DIVISOR;
        let fits = bytes == 0
            || self
                .memory
                .lock()
                .admit(bytes, limit, Instant::now(), count);
        fits.then_some(()).ok_or(GroupError::NoMemory)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn only_memory_that_is_in_use_causes_a_refusal() {
        let limit = 100 * LARGE_BYTES;
        let now = Instant::now();
        let mut memory = MemberMemory::default();
        // Members that join again replace themselves.
        assert!((0..1000).all(|_| memory.admit(2 * LARGE_BYTES, limit, now, || LARGE_BYTES)));
        let used = Cell::new(0);
        for (bytes, expected) in [(2 * LARGE_BYTES, limit / 2), (LARGE_BYTES, limit)] {
            let later = now + OUTDATED;
            while memory.admit(bytes, limit, later, || used.get()) {
                used.update(|it| it + bytes);
            }
            assert_eq!(used.get(), expected);
        }
        assert!(memory.admit(2 * LARGE_BYTES, limit, now + OUTDATED + FRESH, || 0));
    }
}
