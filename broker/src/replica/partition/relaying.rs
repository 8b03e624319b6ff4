//! A partition whose records reach other racks through the bucket. Nothing here blocks.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use odradek_protocol::{BrokerId, LeaderEpoch};
use odradek_replication::{
    ReplicaState,
    relay::{Bypass, Offer, Path},
};
use tokio::time::Instant;

use super::Partition;

impl Partition {
    /// Call this before a new role, whose first fetch depends on it.
    pub(in crate::replica) fn set_path(&self, path: Path) {
        self.is_relayed
            .store(path != Path::Direct, Ordering::Release);
        self.update(|it| it.set_path(path));
    }

    /// Whether the topic is relayed. It is not for a follower in its leader's rack.
    pub(crate) fn is_relayed(&self) -> bool {
        self.is_relayed.load(Ordering::Acquire)
    }

    /// Takes this partition out of the relay, because one of its producers is saturated.
    pub(crate) fn go_directly_for(&self, duration: Duration) {
        let until_ms = self.services.clock.monotonic_ms() + duration.as_millis() as i64;
        self.direct_until_ms.fetch_max(until_ms, Ordering::Relaxed);
    }

    /// The rest of the time of [`go_directly_for`](Self::go_directly_for).
    pub(crate) fn direct_for(&self) -> Option<Duration> {
        let until_ms = self.direct_until_ms.load(Ordering::Relaxed);
        let left_ms = until_ms.saturating_sub(self.services.clock.monotonic_ms());
        u64::try_from(left_ms).ok().map(Duration::from_millis)
    }

    /// Whether the commit of a new record would wait for the bucket.
    pub(crate) fn uses_bucket(&self) -> bool {
        self.state(ReplicaState::has_takers)
            && self.services.outbox.bypass(Instant::now()).is_none()
    }

    /// Answers a follower that has fetched from `offset` in `epoch`, and asks for chunks.
    pub(crate) fn offer(&self, follower: BrokerId, epoch: LeaderEpoch, offset: i64) -> Offer {
        // Only a mirror has uncommitted records with gaps, which the leader must verify.
        if offset < self.view.log_end_offset()
            && (self.is_compacted_at(offset) || offset < self.view.purge_point().offset)
        {
            self.update(|it| it.takes_records(follower));
            return Offer::Direct(Bypass::CatchingUp);
        }
        let outbox = &self.services.outbox;
        let now = Instant::now();
        let pause = outbox.bypass(now);
        self.update(|it| it.offer((follower, epoch, offset), pause, outbox.deadlines, now))
    }

    /// Lets the waiting fetches of followers look at this partition again.
    pub(crate) fn wake_followers(&self) {
        self.watchers.notify_of_uncommitted();
    }

    pub(super) fn upload_later(self: &Arc<Self>) {
        if !self.services.outbox.is_closed() {
            self.add_to(&self.services.outbox.due);
        }
    }
}
