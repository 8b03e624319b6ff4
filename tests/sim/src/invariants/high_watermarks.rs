//! Within one leader epoch, a leader's high watermark and last stable offset never go back.

use std::collections::BTreeMap;

use odradek_broker::simulation::PartitionOffsets;

use super::PartitionId;

/// The leader epoch and the two offsets that were last seen at each partition's leader.
#[derive(Debug, Default)]
pub(crate) struct HighWatermarks(BTreeMap<PartitionId, (i32, [i64; 2])>);

impl HighWatermarks {
    /// Checks the partitions of one broker.
    pub(crate) fn check(&mut self, partitions: &[PartitionOffsets]) -> Result<(), String> {
        for partition in partitions.iter().filter(|partition| partition.is_leader) {
            let epoch = partition.leader_epoch;
            let now = [partition.high_watermark, partition.last_stable];
            let last = self.0.entry(PartitionId::of(partition)).or_default();
            if last.0 == epoch && now.iter().zip(&last.1).any(|(now, last)| now < last) {
                return Err(format!(
                    "high watermark and last stable offset of {}-{} go from {:?} to {now:?} \
                     in epoch {epoch}",
                    partition.topic, partition.partition, last.1
                ));
            }
            // A deposed leader that does not know of the new epoch may be checked last.
            if last.0 <= epoch {
                *last = (epoch, now);
            }
        }
        Ok(())
    }
}
