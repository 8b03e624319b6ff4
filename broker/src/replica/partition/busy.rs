//! The partitions that recently received records. Clients wait for these, so a failover handles
//! them first (docs/design/replication.md#busy-partitions-fail-over-first).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use uuid::Uuid;

/// How long a partition counts as busy after an append. A failover takes less time.
pub(super) const BUSY_FOR_MS: i64 = 15_000;

/// A partition renews its entry once in this time, so most appends take no shared lock.
pub(super) const RENEW_EVERY_MS: i64 = 4_000;

/// The time of a recent append, by topic id and partition index. Idle partitions cost nothing.
#[derive(Debug, Default)]
pub(crate) struct BusyPartitions(Mutex<BTreeMap<(Uuid, i32), i64>>);

impl BusyPartitions {
    pub(super) fn note(&self, partition: (Uuid, i32), now_ms: i64) {
        self.0.lock().insert(partition, now_ms);
    }

    /// At most `count_max` busy partitions. Also removes the partitions that have become idle.
    pub(in crate::replica) fn list(&self, now_ms: i64, count_max: usize) -> Vec<(Uuid, i32)> {
        let mut all = self.0.lock();
        all.retain(|_, appended_ms| now_ms < *appended_ms + BUSY_FOR_MS);
        all.keys().copied().take(count_max).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_bounded_and_has_no_idle_partition() {
        let busy = BusyPartitions::default();
        let topic = Uuid::from_u128(1);
        for index in 0..4 {
            busy.note((topic, index), index.into());
        }
        assert_eq!(busy.list(BUSY_FOR_MS, 2), [(topic, 1), (topic, 2)]);
    }
}
