//! A partition whose records reach other racks through the bucket. Nothing here blocks.

use std::{sync::atomic::Ordering, time::Duration};

use odradek_protocol::{BrokerId, LeaderEpoch};
use odradek_replication::{
    ReplicaState,
    relay::{Bypass, Offer, Path},
};
use tokio::time::Instant;

use super::Partition;

/// The part of a partition that serves the relay.
#[derive(Clone, Copy)]
pub(crate) struct PartitionRelay<'a> {
    partition: &'a Partition,
}

impl Partition {
    /// Whether the topic is relayed. It is not for a follower in its leader's rack.
    pub(crate) fn is_relayed(&self) -> bool {
        self.is_relayed.load(Ordering::Acquire)
    }

    pub(crate) const fn relay(&self) -> PartitionRelay<'_> {
        PartitionRelay { partition: self }
    }
}

impl PartitionRelay<'_> {
    /// Call this before a new role, whose first fetch depends on it.
    pub(in crate::replica) fn set_path(self, path: Path) {
        let is_relayed = path != Path::Direct;
        let partition = self.partition;
        partition.is_relayed.store(is_relayed, Ordering::Release);
        partition.update(|it| it.set_path(path));
    }

    /// Takes this partition out of the relay, because one of its producers is saturated.
    pub(crate) fn go_directly_for(self, duration: Duration) {
        let until_ms = self.partition.services.clock.monotonic_ms() + duration.as_millis() as i64;
        self.partition
            .direct_until_ms
            .fetch_max(until_ms, Ordering::Relaxed);
    }

    /// The rest of the time of [`go_directly_for`](Self::go_directly_for).
    pub(crate) fn direct_for(self) -> Option<Duration> {
        let until_ms = self.partition.direct_until_ms.load(Ordering::Relaxed);
        let left_ms = until_ms.saturating_sub(self.partition.services.clock.monotonic_ms());
        u64::try_from(left_ms).ok().map(Duration::from_millis)
    }

    /// Whether the commit of a new record would wait for the bucket.
    pub(crate) fn uses_bucket(self) -> bool {
        self.partition.state(ReplicaState::has_chunk_followers)
            && self
                .partition
                .services
                .outbox
                .bypass(Instant::now())
                .is_none()
    }

    /// Answers a follower that has fetched from `offset` in `epoch`, and asks for chunks.
    pub(crate) fn offer(self, follower: BrokerId, epoch: LeaderEpoch, offset: i64) -> Offer {
        // A follower that has just joined the ISR may lack acknowledged records. Only a mirror has
        // uncommitted records with gaps, which the leader must verify.
        if offset < self.partition.view.log_end_offset()
            && (offset < self.partition.acknowledged_end()
                || self.partition.is_compacted_at(offset)
                || offset < self.partition.view.purge_point().offset)
        {
            self.partition
                .update(|it| it.follower_fetches_directly(follower));
            return Offer::Direct(Bypass::CatchingUp);
        }
        let outbox = &self.partition.services.outbox;
        let now = Instant::now();
        let pause = outbox.bypass(now);
        self.partition
            .update(|it| it.offer((follower, epoch, offset), pause, outbox.deadlines, now))
    }

    /// Lets the waiting fetches of followers look at this partition again.
    pub(crate) fn wake_followers(self) {
        self.partition.watchers.notify_of_uncommitted();
    }

    pub(super) fn upload_later(self) {
        let outbox = &self.partition.services.outbox;
        if let Some(partition) = self.partition.this.upgrade()
            && !outbox.is_closed()
        {
            partition.add_to(&outbox.due);
        }
    }
}
