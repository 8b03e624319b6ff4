//! The records that a leader acknowledges before their commit, with `acks=1`.
//!
//! **Invariants:**
//! - `acks=1` counts as `acks=all`, except on a direct topic with write caching.
//! - During a hand-over, each in-sync replica has a record before it is acknowledged.
//! - An acknowledgement notes its offset and then looks for a hand-over. A hand-over begins and
//!   then reads the offsets. So at least one of the two sees the other.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use odradek_replication::leader::RequiredAcks;

use super::{Partition, PartitionServices, append_queue::InLog};

impl PartitionServices {
    /// Lets `acks=1` wait for the commit during this time, because leaders may be replaced.
    pub(in crate::replica) fn hand_over_for(&self, duration: Duration) {
        let until_ms = self.clock.monotonic_ms() + duration.as_millis() as i64;
        self.hands_over_until_ms.fetch_max(until_ms, SeqCst);
    }

    fn is_handing_over(&self) -> bool {
        self.clock.monotonic_ms() < self.hands_over_until_ms.load(SeqCst)
    }
}

impl Partition {
    /// The acknowledgement that a producer gets if it asks for `acks`.
    pub(crate) fn required_acks(&self, acks: RequiredAcks) -> RequiredAcks {
        // The followers of a relayed topic are always behind, so each failover would lose records.
        let is_safe = || self.config().syncs_each_append() || self.is_relayed();
        match acks {
            RequiredAcks::Leader if is_safe() => RequiredAcks::All,
            acks => acks,
        }
    }

    /// Call this before `records` are acknowledged without a commit. `false` means that the
    /// acknowledgement must wait for the ISR.
    pub(crate) fn acknowledge_early(&self, records: &InLog) -> bool {
        let end = records.appended.last_offset + 1;
        // Below `min.insync.replicas` there is no commit to wait for.
        let isr_has = || self.state(|it| it.leading().is_some_and(|it| it.isr_has_reached(end)));
        let may = || !self.services.is_handing_over() || isr_has();
        if !may() {
            return false;
        }
        self.acknowledged_end.fetch_max(end, SeqCst);
        may()
    }

    /// Whether this replica leads, and an in-sync follower may lack an acknowledged record.
    pub(in crate::replica) fn isr_lacks_acknowledged(&self) -> bool {
        let end = self.acknowledged_end();
        self.high_watermark() < end
            && self.state(|it| it.leading().is_some_and(|it| !it.isr_has_reached(end)))
    }

    /// Proposes an ISR without the followers that lack one, as far as the ISR can spare them.
    pub(in crate::replica) fn drop_followers_without_acknowledged(&self) {
        let end = self.acknowledged_end();
        self.update(|it| it.drop_followers_below(end));
    }

    /// The end of the records that were acknowledged early. A truncation may have removed those of
    /// an earlier epoch.
    pub(super) fn acknowledged_end(&self) -> i64 {
        let end = self.acknowledged_end.load(SeqCst);
        end.min(self.view.log_end_offset())
    }
}
