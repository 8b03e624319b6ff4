//! The leader's view of its followers, and the throttle for those that are far behind.
//!
//! Nothing here blocks.

use std::{sync::Arc, time::Duration};

use odradek_protocol::BrokerId;
use odradek_replication::leader::{Leader, ReplicaCounts};
use tokio::time::Instant;

use super::{Partition, copy_limit::Limited};

impl Partition {
    /// The time of the writer's last progress; `None` while the writer has no work.
    pub(crate) fn stuck_since(&self) -> Option<Instant> {
        let queues = [&self.queue, &self.priority_queue];
        let appends = queues.iter().filter_map(|it| it.stuck_since());
        appends
            .chain(self.syncing_since())
            .chain(*self.copying_since.lock())
            .min()
    }

    /// When this leader took over; `None` if no other can have come before it.
    pub(crate) fn elected_at(&self) -> Option<Instant> {
        self.state.elected_at()
    }

    /// Sets the replication throttles that apply to this partition.
    pub(in crate::replica) fn limit_copies(&self, limited: Limited) {
        *self.limited.lock() = limited;
    }

    /// How long the throttle delays records for a follower that lacks committed records.
    pub(crate) fn pause_of_sending(&self) -> Duration {
        if self.limited.lock().sent {
            self.services.copy_limits.sent.pause(Instant::now())
        } else {
            Duration::ZERO
        }
    }

    /// Counts bytes that were sent to a lagging follower, for the throttle.
    pub(crate) fn sends(&self, bytes: u32) {
        if self.limited.lock().sent {
            let limit = &self.services.copy_limits.sent;
            limit.spend(u64::from(bytes), Instant::now());
        }
    }

    /// Asks for a check of the in-sync set.
    pub(crate) fn look_at_isr(self: &Arc<Self>) {
        if self.state(odradek_replication::ReplicaState::is_leaving) {
            self.add_to(&self.services.isr_due_of_leaving);
        } else {
            self.add_to(&self.services.isr_due);
        }
    }

    /// The numbers of replicas; `None` while this replica does not lead.
    pub(crate) fn replica_counts(&self) -> Option<ReplicaCounts> {
        self.state(|it| it.leading().map(Leader::counts))
    }

    /// The replica on one of `brokers` from which a consumer can continue to read at `offset`, if
    /// there is one.
    pub(crate) fn nearest(&self, brokers: &[BrokerId], offset: i64) -> Option<BrokerId> {
        if brokers.is_empty() {
            return None;
        }
        self.state(|it| it.nearest(brokers, offset))
    }

    /// The lowest local log start offset of all live replicas; `None` while this replica does not
    /// lead.
    pub(crate) fn low_watermark(&self) -> Option<i64> {
        let start = self.local_start().0;
        self.state(|it| Some(it.leading()?.low_watermark(start)))
    }

    /// Compaction keeps the tombstones and markers at or above this offset, because a follower is
    /// about to copy them. This only saves work: a follower that misses one is copied again.
    pub(crate) fn purgeable_below(&self) -> i64 {
        let purged_to = self.view.purge_point().offset;
        let below = self.state(|it| Some(it.leading()?.purgeable_below(purged_to, Instant::now())));
        let for_mirrors = self
            .purge_hold
            .lock()
            .purgeable_below(purged_to, Instant::now());
        below.unwrap_or(i64::MAX).min(for_mirrors)
    }

    /// Keeps all tombstones and markers until the result is dropped. A whole copy for the backup
    /// starts again at each purge, so a large one would never end.
    pub(crate) fn hold_purges(&self) -> impl Drop + '_ {
        struct Held<'a>(&'a Partition);
        impl Drop for Held<'_> {
            fn drop(&mut self) {
                self.0.purge_hold.lock().whole_copies -= 1;
            }
        }
        self.purge_hold.lock().whole_copies += 1;
        Held(self)
    }

    /// The mirror of another cluster gets the records from `offset` on.
    pub(crate) fn mirror_reads(&self, offset: i64) {
        let retention = Duration::from_millis(self.config().delete_retention_ms);
        self.purge_hold
            .lock()
            .note(offset, retention, Instant::now());
    }

    /// Whether fewer replicas are in sync than `min.insync.replicas` demands, so that nothing is
    /// committed.
    pub(crate) fn is_under_min_isr(&self) -> bool {
        self.replica_counts()
            .is_some_and(|counts| counts.is_under_min)
    }
}
