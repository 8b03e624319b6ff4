//! The high watermark, and the requests that wait until it reaches their records.
//!
//! The lock of [`Standing`](super::role::Standing) protects this state. [`leader`](odradek_replication::leader)
//! computes the high watermark; this module stores it and releases the waiting requests.
//!
//! **Invariant:** a waiter is released only when the high watermark reaches its offset in the
//! leader epoch of its records. When this epoch ends, all waiters fail.

use std::collections::BTreeMap;

use tokio::sync::oneshot;

/// The high watermark of one partition (in memory), and its waiters.
#[derive(Debug, Default)]
pub(super) struct HighWatermark {
    /// The first offset that is not known to be committed.
    offset: i64,
    /// Waiters by the offset that releases them. Their number is limited by the produce requests in
    /// flight.
    waiters: BTreeMap<i64, Vec<oneshot::Sender<()>>>,
}

impl HighWatermark {
    pub(super) fn new(offset: i64) -> Self {
        Self {
            offset,
            waiters: BTreeMap::new(),
        }
    }

    pub(super) const fn get(&self) -> i64 {
        self.offset
    }

    /// Raises the high watermark to `offset`, if it is lower.
    pub(super) fn advance_to(&mut self, offset: i64) {
        self.offset = self.offset.max(offset);
    }

    /// Releases the waiters whose records are committed. Publish the high watermark first: a
    /// producer may read its records as soon as it has the acknowledgement.
    pub(super) fn release_waiters(&mut self) {
        let first = self.waiters.first_key_value();
        if first.is_none_or(|(offset, _)| self.offset < *offset) {
            return;
        }
        let still_waiting = self.waiters.split_off(&(self.offset + 1));
        let released = std::mem::replace(&mut self.waiters, still_waiting);
        for waiter in released.into_values().flatten() {
            // The request may have timed out.
            let _ = waiter.send(());
        }
    }

    /// Sets the high watermark of a follower, which may also go down. A follower has no waiters.
    pub(super) fn follow(&mut self, offset: i64) {
        debug_assert!(self.waiters.is_empty());
        self.offset = offset;
    }

    /// Resolves when everything below `offset` is committed; `None` if it is already. The receiver
    /// fails when the leader epoch ends first.
    pub(super) fn wait_for(&mut self, offset: i64) -> Option<oneshot::Receiver<()>> {
        if offset <= self.offset {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        let same_offset = self.waiters.entry(offset).or_default();
        same_offset.retain(|waiter| !waiter.is_closed());
        same_offset.push(sender);
        Some(receiver)
    }

    /// Fails all waiters, because the leader epoch of their records is over.
    pub(super) fn abandon_waiters(&mut self) {
        self.waiters.clear();
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn a_waiter_is_released_when_its_offset_is_committed_and_not_before() {
        let mut watermark = HighWatermark::new(0);
        let mut at_five = watermark.wait_for(5).unwrap();
        let mut at_ten = watermark.wait_for(10).unwrap();
        watermark.advance_to(5);
        watermark.release_waiters();
        assert_eq!(at_five.try_recv(), Ok(()));
        assert_eq!(at_ten.try_recv(), Err(TryRecvError::Empty));
        watermark.advance_to(12);
        watermark.release_waiters();
        assert_eq!(at_ten.try_recv(), Ok(()));
    }

    #[test]
    fn the_watermark_of_a_leader_never_goes_back() {
        let mut watermark = HighWatermark::new(7);
        watermark.advance_to(3);
        assert_eq!(watermark.get(), 7);
    }

    #[test]
    fn a_committed_offset_needs_no_waiting() {
        assert!(HighWatermark::new(7).wait_for(7).is_none());
    }

    #[test]
    fn waiters_fail_when_the_epoch_ends() {
        let mut watermark = HighWatermark::new(0);
        let mut waiter = watermark.wait_for(1).unwrap();
        watermark.abandon_waiters();
        assert_eq!(waiter.try_recv(), Err(TryRecvError::Closed));
    }
}
