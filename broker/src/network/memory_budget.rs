//! Limits the memory for requests and responses, over all connections.
//!
//! Memory is charged when it is taken, and released by dropping the [`Charge`]. Charging never
//! fails and never waits; *reading* waits instead. `frame_reader`, `pipeline` and `response_writer`
//! follow these rules:
//!
//! 1. While the budget is used up, a request is read no further than its first
//!    [`FREE_BYTES`](super::frame_reader::FREE_BYTES).
//! 2. The holders of the two [`Turn`]s may be read anyway: one request of usual size
//!    ([`USUAL_BYTES_MAX`]) and one larger one. So requests cannot deadlock on each other's memory.
//!    A request larger than the whole budget passes, alone. Huge requests do not block usual ones.
//!    A request keeps its turn until it is answered.
//! 3. While twice the budget is used, only requests that hold a turn are started.
//! 4. While any task waits under rules 1 to 3, peers that hold memory must keep a minimum speed:
//!    see [`MemoryBudget::shortage`]. So a few slow peers cannot block the others.
//!
//! **Bound:** twice the budget, plus one request of `socket.request.max.bytes` and one of usual
//! size, plus `FREE_BYTES` for each connection, plus one response for each runtime thread. File
//! ranges are not in memory and do not count.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, futures::Notified};

/// The upper bound for a producer's request with default settings: 1 MB in librdkafka and Java,
/// plus overhead.
const USUAL_BYTES_MAX: usize = 2 * 1024 * 1024;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct MemoryBudget {
    bytes_max: usize,
    used_bytes: AtomicUsize,
    /// The number of tasks inside [`MemoryBudget::wait_below`].
    waiting: AtomicUsize,
    /// Notified when the used bytes fall below a threshold that tasks may wait for.
    released: Notify,
    /// Notified when the first task begins to wait.
    shortage: Notify,
    usual_turn: Arc<Semaphore>,
    large_turn: Arc<Semaphore>,
}

/// A right to exceed the budget.
#[derive(Debug)]
pub(crate) struct Turn {
    _permit: OwnedSemaphorePermit,
}

/// Bytes charged to the budget. Dropping it releases them.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<MemoryBudget>,
    bytes: usize,
}

impl MemoryBudget {
    /// A budget of `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            used_bytes: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            released: Notify::new(),
            shortage: Notify::new(),
            usual_turn: Arc::new(Semaphore::new(1)),
            large_turn: Arc::new(Semaphore::new(1)),
        })
    }

    /// Charges `bytes`, even if that exceeds the budget.
    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let mut charge = Charge {
            budget: Arc::clone(self),
            bytes: 0,
        };
        charge.resize(bytes);
        charge
    }

    /// The bytes that are charged now.
    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// The size of the budget.
    pub(crate) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Rule 1: whether reading has to wait.
    pub(crate) fn is_used_up(&self) -> bool {
        self.bytes_max <= self.used_bytes()
    }

    /// Rule 3: whether starting requests has to wait.
    pub(crate) fn is_overdrawn(&self) -> bool {
        self.overdrawn_bytes() <= self.used_bytes()
    }

    /// Waits until the budget has room (`None`), or until a request of `wanted` bytes gets its
    /// turn. Cancellation safe.
    pub(crate) async fn room_or_turn(&self, wanted: usize) -> Option<Turn> {
        let usual = wanted <= USUAL_BYTES_MAX;
        let turn = if usual {
            &self.usual_turn
        } else {
            &self.large_turn
        };
        tokio::select! {
            biased; // The turn is for those who find no room.
            () = self.wait_below(self.bytes_max) => None,
            permit = Arc::clone(turn).acquire_owned() => {
                // The semaphore is never closed, so there always is a permit.
                permit.ok().map(|permit| Turn { _permit: permit })
            }
        }
    }

    /// Waits until requests may be started again. Cancellation safe.
    pub(crate) async fn no_longer_overdrawn(&self) {
        self.wait_below(self.overdrawn_bytes()).await;
    }

    /// Whether any task is waiting for memory.
    pub(crate) fn is_short(&self) -> bool {
        0 < self.waiting.load(Ordering::Relaxed)
    }

    /// Resolves when a task begins to wait for memory after this call. To miss no shortage, call
    /// this first and then [`MemoryBudget::is_short`].
    pub(crate) fn shortage(&self) -> Notified<'_> {
        self.shortage.notified()
    }

    fn overdrawn_bytes(&self) -> usize {
        self.bytes_max.saturating_mul(2)
    }

    async fn wait_below(&self, threshold_bytes: usize) {
        if self.used_bytes() < threshold_bytes {
            return;
        }
        let _waiting = Waiting::begin(self);
        loop {
            // Subscribe before the check, so that a release in between is not missed.
            let released = self.released.notified();
            if self.used_bytes() < threshold_bytes {
                return;
            }
            released.await;
        }
    }

    fn release(&self, bytes: usize) {
        let before = self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
        debug_assert!(bytes <= before, "released more than was charged");
        let after = before - bytes;
        let passes = |threshold: usize| after < threshold && threshold <= before;
        if passes(self.bytes_max) || passes(self.overdrawn_bytes()) {
            self.released.notify_waiters();
        }
    }
}

impl Charge {
    /// Changes the number of charged bytes.
    pub(crate) fn resize(&mut self, bytes: usize) {
        if self.bytes < bytes {
            self.budget
                .used_bytes
                .fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else if bytes < self.bytes {
            self.budget.release(self.bytes - bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Counts a task as waiting until it is dropped, which includes cancellation.
struct Waiting<'a> {
    budget: &'a MemoryBudget,
}

impl<'a> Waiting<'a> {
    fn begin(budget: &'a MemoryBudget) -> Self {
        if budget.waiting.fetch_add(1, Ordering::Relaxed) == 0 {
            budget.shortage.notify_waiters();
        }
        Self { budget }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.budget.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use tokio::time::timeout;

    use super::{MemoryBudget, USUAL_BYTES_MAX};

    const SOON: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn who_waits_goes_on_when_enough_is_released() {
        let budget = MemoryBudget::new(100);
        let large = budget.charge(150);
        let small = budget.charge(50);
        let waiter = tokio::spawn({
            let budget = Arc::clone(&budget);
            async move { budget.no_longer_overdrawn().await }
        });
        assert!(timeout(SOON, budget.no_longer_overdrawn()).await.is_err());
        assert!(budget.is_short());
        drop(small);
        waiter.await.expect("the waiter does not panic");
        assert!(!budget.is_short());
        assert!(budget.is_used_up());
        drop(large);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn one_of_each_kind_may_exceed_the_budget_and_the_next_waits_for_its_turn() {
        let budget = MemoryBudget::new(100);
        let _full = budget.charge(100);
        let turn = budget.room_or_turn(USUAL_BYTES_MAX).await;
        assert!(turn.is_some());
        assert!(budget.room_or_turn(USUAL_BYTES_MAX + 1).await.is_some());
        assert!(timeout(SOON, budget.room_or_turn(1)).await.is_err());
        drop(turn);
        assert!(budget.room_or_turn(1).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_shortage_is_told_when_it_begins() {
        let budget = MemoryBudget::new(100);
        let shortage = budget.shortage();
        let _full = budget.charge(200);
        assert!(!budget.is_short());
        assert!(timeout(SOON, budget.no_longer_overdrawn()).await.is_err());
        assert!(timeout(SOON, shortage).await.is_ok());
    }
}
