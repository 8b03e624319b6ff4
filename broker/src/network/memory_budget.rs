//! A number of bytes that many connections share, so that slow and large transfers cannot keep fast
//! and small ones waiting.
//!
//! The budget consists of one pool for each [`Priority`]. A transfer may use the pool of its
//! priority and all lower pools. Each pool serves in the order of arrival, and a connection waits
//! for one reservation at a time, so connections take turns and none starves. Only the pool for
//! unrated peers serves the newest first, so that a crowd of slow ones cannot keep a later one out.
//!
//! **Invariant:** a transfer reserves all its bytes at once, so no holder waits for more.
//!
//! **Bound:** the budget, plus one oversized transfer. A pool that is smaller than
//! [`USUAL_BYTES_MAX`] still admits one transfer of that size.

use std::{
    ptr,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use futures_util::future::{OptionFuture, select_all};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// The upper bound for a producer's request with default settings: 1 MB in librdkafka and Java,
/// plus overhead.
const USUAL_BYTES_MAX: usize = 2 << 20;

/// The size of each priority's pool, in eighths of the budget.
const EIGHTHS: [usize; 4] = [4, 1, 2, 1];

/// A semaphore counts in 32 bits, so each permit stands for this many bytes.
const PERMIT_BYTES: usize = 1024;

/// How soon a transfer will probably return its memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// The peer is known to be slow.
    Slow,
    /// The peer's speed is not known yet.
    Unrated,
    /// The peer is known to be fast.
    Fast,
    /// The transfer is short.
    Small,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct MemoryBudget {
    bytes_max: usize,
    pools: [Pool; EIGHTHS.len()],
    /// Admits one oversized transfer at a time.
    oversized: Pool,
    /// A LIFO lock. Only its holder waits at the pool for unrated peers.
    unrated_turn: Notify,
    used_bytes: AtomicUsize,
    waiting: AtomicUsize,
    served: AtomicU64,
}

#[derive(Debug)]
struct Pool {
    permits: Arc<Semaphore>,
    capacity: u32,
}

/// Bytes of a budget. Dropping it returns them.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<MemoryBudget>,
    bytes: usize,
    permit: Option<OwnedSemaphorePermit>,
}

impl MemoryBudget {
    /// A budget of `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> Arc<Self> {
        let unrated_turn = Notify::new();
        unrated_turn.notify_last();
        Arc::new(Self {
            bytes_max,
            pools: EIGHTHS.map(|eighths| Pool::new(bytes_max / 8 * eighths)),
            oversized: Pool::new(1),
            unrated_turn,
            used_bytes: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            served: AtomicU64::new(0),
        })
    }

    /// Reserves `bytes`, if that needs no wait.
    pub(crate) fn try_reserve(
        self: &Arc<Self>,
        bytes: usize,
        priority: Priority,
    ) -> Option<Reservation> {
        let permit = self.pools_for(bytes, priority).find_map(|pool| {
            let permits = Arc::clone(&pool.permits);
            permits.try_acquire_many_owned(pool.permits_for(bytes)).ok()
        })?;
        self.served.fetch_add(1, Ordering::Relaxed);
        Some(self.reservation(bytes, Some(permit)))
    }

    /// Waits until one of the pools has room. Cancelling it loses the place in the queues.
    pub(crate) async fn reserve(self: Arc<Self>, bytes: usize, priority: Priority) -> Reservation {
        let _waiting = Waiting::begin(&self.waiting);
        let unrated = &self.pools[Priority::Unrated as usize];
        let is_unrated = |pool: &Pool| ptr::eq(pool, unrated);
        let pools = self.pools_for(bytes, priority);
        let turn = &self.unrated_turn;
        // Fast peers would always be the newest.
        let pools = pools.filter(|pool| priority == Priority::Unrated || !is_unrated(pool));
        let queues = pools.map(|pool| {
            let turn = is_unrated(pool).then(|| Turn::take(turn));
            Box::pin(async move {
                let _turn = OptionFuture::from(turn).await;
                Arc::clone(&pool.permits)
                    .acquire_many_owned(pool.permits_for(bytes))
                    .await
            })
        });
        let (permit, ..) = select_all(queues).await;
        self.served.fetch_add(1, Ordering::Relaxed);
        self.reservation(
            bytes,
            Some(permit.expect("the semaphores are never closed")),
        )
    }

    /// Counts `bytes` that are in memory already. They take no room from reservations.
    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.reservation(bytes, None)
    }

    /// The bytes that are reserved or charged.
    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// The size of the budget.
    pub(crate) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Whether the reserved and the charged bytes have reached the budget.
    pub(crate) fn is_used_up(&self) -> bool {
        self.bytes_max <= self.used_bytes()
    }

    /// Whether so little is in use that the priority of the next transfer does not matter.
    pub(crate) fn has_plenty(&self) -> bool {
        self.used_bytes() < self.bytes_max / 4
    }

    /// The number of transfers that wait for a reservation.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// The number of reservations so far.
    pub(crate) fn served(&self) -> u64 {
        self.served.load(Ordering::Relaxed)
    }

    /// The lowest pool comes first, which keeps the others free for as long as possible.
    fn pools_for(&self, bytes: usize, priority: Priority) -> impl Iterator<Item = &Pool> {
        let is_oversized = USUAL_BYTES_MAX.max(self.bytes_max / 8) < bytes;
        let count = if is_oversized {
            usize::from(bytes <= self.bytes_max / 2)
        } else {
            priority as usize + 1
        };
        let alone = is_oversized.then_some(&self.oversized);
        self.pools.iter().take(count).chain(alone)
    }

    fn reservation(
        self: &Arc<Self>,
        bytes: usize,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Reservation {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        Reservation {
            budget: Arc::clone(self),
            bytes,
            permit,
        }
    }
}

impl Pool {
    fn new(bytes: usize) -> Self {
        let capacity = (bytes / PERMIT_BYTES).clamp(1, u32::MAX as usize >> 3);
        Self {
            permits: Arc::new(Semaphore::new(capacity)),
            capacity: capacity as u32,
        }
    }

    /// A transfer that is larger than the pool takes all of it.
    fn permits_for(&self, bytes: usize) -> u32 {
        bytes.div_ceil(PERMIT_BYTES).min(self.capacity as usize) as u32
    }
}

impl Reservation {
    /// Returns all that is above `bytes` to the budget.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let freed = self.bytes.saturating_sub(bytes);
        self.bytes -= freed;
        self.budget.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        if let Some(permit) = &mut self.permit {
            let kept = self.bytes.div_ceil(PERMIT_BYTES);
            drop(permit.split(permit.num_permits().saturating_sub(kept)));
        }
    }

    /// Whether others wait for this memory. Its holder must then keep up a
    /// [minimum speed](super::pace).
    pub(crate) fn is_wanted(&self) -> bool {
        self.permit.is_some() && 0 < self.budget.waiting()
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget
            .used_bytes
            .fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The guard of a LIFO lock.
struct Turn<'a>(&'a Notify);

impl<'a> Turn<'a> {
    /// Cancellation safe: tokio passes an unused notification on.
    async fn take(lock: &'a Notify) -> Self {
        lock.notified().await;
        Self(lock)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.notify_last();
    }
}

/// Counts a task as waiting until it is dropped, which includes cancellation.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn begin(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::{iter, pin::pin};

    use futures_util::FutureExt;

    use super::{Priority::*, *};

    const MIB: usize = 1 << 20;

    fn exhaust(budget: &Arc<MemoryBudget>, bytes: usize, priority: Priority) -> Vec<Reservation> {
        iter::from_fn(|| budget.try_reserve(bytes, priority)).collect()
    }

    #[test]
    fn no_priority_can_take_the_room_of_a_higher_one() {
        let budget = MemoryBudget::new(16 * MIB);
        let held = [Slow, Unrated, Fast, Small].map(|it| exhaust(&budget, MIB, it));
        assert_eq!(held.each_ref().map(Vec::len), [8, 2, 4, 2]);
        assert_eq!(budget.used_bytes(), 16 * MIB);
        drop(held);
        assert_eq!(exhaust(&budget, MIB, Small).len(), 16);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn a_reservation_that_shrinks_makes_room() {
        let budget = MemoryBudget::new(16 * MIB);
        let mut held = exhaust(&budget, 2 * MIB, Slow);
        for bytes in [3 * MIB, MIB / 2] {
            held[0].shrink_to(bytes);
        }
        assert_eq!(budget.used_bytes(), 6 * MIB + MIB / 2);
        assert_eq!(exhaust(&budget, MIB / 2, Slow).len(), 3);
        drop(held);
        assert_eq!(exhaust(&budget, MIB, Slow).len(), 8);
    }

    #[test]
    fn a_stream_of_small_transfers_does_not_starve_a_slow_one() {
        let budget = MemoryBudget::new(16 * MIB);
        let mut held = exhaust(&budget, MIB, Small);
        let mut slow = pin!(Arc::clone(&budget).reserve(2 * MIB, Slow));
        for _ in 0..2 {
            assert!(slow.as_mut().now_or_never().is_none());
            assert!(held.remove(0).is_wanted());
            assert!(budget.try_reserve(MIB, Small).is_none());
        }
        assert!(slow.now_or_never().is_some());
        assert_eq!((budget.waiting(), budget.served()), (0, 17));
    }

    #[test]
    fn a_new_peer_passes_a_crowd_of_unrated_ones() {
        let budget = MemoryBudget::new(16 * MIB);
        let [_slow, unrated] = [Slow, Unrated].map(|it| exhaust(&budget, MIB, it));
        let reserve = |_| Box::pin(Arc::clone(&budget).reserve(MIB, Unrated));
        let mut crowd: Vec<_> = (0..100).map(reserve).collect();
        assert!(crowd.iter_mut().all(|it| it.now_or_never().is_none()));
        drop(unrated);
        let polled: Vec<_> = crowd.iter_mut().map(FutureExt::now_or_never).collect();
        assert!(polled[99].is_some());
        assert_eq!(polled.iter().flatten().count(), 2);
    }

    #[test]
    fn transfers_beyond_the_budget_pass_one_at_a_time_and_delay_no_others() {
        let budget = MemoryBudget::new(16 * MIB);
        let huge = exhaust(&budget, 100 * MIB, Fast);
        assert_eq!(huge.len(), 1);
        assert_eq!(exhaust(&budget, MIB, Slow).len(), 8);
    }

    #[test]
    fn an_empty_budget_makes_progress_and_an_unlimited_one_refuses_nothing() {
        assert_eq!(exhaust(&MemoryBudget::new(0), MIB, Slow).len(), 1);
        let unlimited = MemoryBudget::new(usize::MAX);
        let held: Option<Vec<_>> = (0..1000)
            .map(|_| unlimited.try_reserve(100 * MIB, Slow))
            .collect();
        assert!(held.is_some());
    }
}
