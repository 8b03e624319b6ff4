//! The [`ReplicaState`] under its lock, and the requests that wait for a commit.
//!
//! The lock is never held during I/O, so a role changes without waiting for a disk. Lock order:
//! first the log, then the state (docs/design/replication.md#roles-and-the-logs-lock).
//!
//! **Invariant:** a waiter is released only when the high watermark reaches its offset in the
//! leader epoch of its records. When this epoch ends, all waiters fail.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicI64, Ordering},
};

use odradek_protocol::LeaderEpoch;
use odradek_replication::{ReplicaState, state::Effects};
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::Instant};

use super::append_queue::Group;

/// See the module's documentation. The atomics are copies for readers without the lock.
#[derive(Debug)]
pub(super) struct SharedState {
    locked: Mutex<Locked>,
    high_watermark: AtomicI64,
    /// The leader epoch times 2, plus 1 if this replica leads.
    epoch_and_role: AtomicI64,
    is_closed: AtomicBool,
}

#[derive(Debug)]
struct Locked {
    state: ReplicaState,
    /// When this replica last began or ceased to lead in an epoch, or was opened.
    role_changed_at: Instant,
    /// By the offset that releases them; at most one for each produce request in flight. `None`
    /// once no follower fetches any more.
    waiters: Option<BTreeMap<i64, Group<oneshot::Sender<()>>>>,
}

impl SharedState {
    pub(super) fn new(state: ReplicaState) -> Self {
        let waiters = Some(BTreeMap::new());
        let shared = Self {
            locked: Mutex::new(Locked {
                state,
                role_changed_at: Instant::now(),
                waiters,
            }),
            high_watermark: AtomicI64::default(),
            epoch_and_role: AtomicI64::default(),
            is_closed: AtomicBool::default(),
        };
        shared.read(|state| shared.publish(state));
        shared
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&ReplicaState) -> T) -> T {
        read(&self.locked.lock().state)
    }

    /// Applies an event, and answers the waiters whose fate it decides.
    pub(super) fn update<T>(&self, event: impl FnOnce(&mut ReplicaState) -> T) -> (T, Effects) {
        let Locked {
            state,
            role_changed_at,
            waiters,
        } = &mut *self.locked.lock();
        let led_in = state.leads_in();
        let result = event(state);
        if state.leads_in() != led_in {
            *role_changed_at = Instant::now();
        }
        // A producer may read its records as soon as it has the acknowledgement.
        self.publish(state);
        while let Some(first) = waiters.as_mut().and_then(BTreeMap::first_entry) {
            match led_in.and_then(|epoch| state.has_committed(epoch, *first.key())) {
                Some(false) => break,
                // The request may have timed out.
                Some(true) => first.remove().into_iter().for_each(|it| _ = it.send(())),
                None => drop(first.remove()),
            }
        }
        (result, state.take_effects())
    }

    /// Resolves when everything below `end` is committed; `None` if it is already. The receiver
    /// fails when `epoch`, the leader epoch of the records, is over.
    pub(super) fn committed(&self, epoch: LeaderEpoch, end: i64) -> Option<oneshot::Receiver<()>> {
        let Locked { state, waiters, .. } = &mut *self.locked.lock();
        let has_committed = state.has_committed(epoch, end);
        if has_committed == Some(true) {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        if let (Some(false), Some(waiters)) = (has_committed, waiters) {
            let same_end = waiters.entry(end).or_default();
            same_end.retain(|waiter| !waiter.is_closed());
            same_end.push(sender);
        }
        Some(receiver)
    }

    pub(super) fn elected_at(&self) -> Option<Instant> {
        let locked = self.locked.lock();
        (LeaderEpoch(0) < locked.state.leader_epoch()).then_some(locked.role_changed_at)
    }

    /// Fails all requests that wait for a commit, now or later.
    pub(super) fn abandon_waiters(&self) {
        self.locked.lock().waiters = None;
    }

    pub(super) fn high_watermark(&self) -> i64 {
        self.high_watermark.load(Ordering::Acquire)
    }

    /// The leader epoch, and whether this replica leads in it.
    pub(super) fn epoch_and_role(&self) -> (LeaderEpoch, bool) {
        let published = self.epoch_and_role.load(Ordering::Acquire);
        (LeaderEpoch((published >> 1) as i32), published & 1 == 1)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    fn publish(&self, state: &ReplicaState) {
        self.high_watermark
            .store(state.high_watermark(), Ordering::Release);
        self.is_closed.store(state.is_closed(), Ordering::Release);
        let leads = i64::from(state.leading().is_some());
        let published = i64::from(state.leader_epoch().0) << 1 | leads;
        self.epoch_and_role.store(published, Ordering::Release);
    }
}
