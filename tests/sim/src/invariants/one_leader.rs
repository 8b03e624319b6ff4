//! A leader epoch has one leader: one start of one broker.

use std::collections::BTreeMap;

use odradek_broker::simulation::PartitionOffsets;

use super::{PartitionId, Start};

/// The observed leader, by partition and leader epoch.
#[derive(Debug, Default)]
pub(crate) struct OneLeader(BTreeMap<(PartitionId, i32), Start>);

impl OneLeader {
    /// Checks the partitions that one broker leads.
    pub(crate) fn check(
        &mut self,
        start: Start,
        partitions: &[PartitionOffsets],
    ) -> Result<(), String> {
        for partition in partitions.iter().filter(|partition| partition.is_leader) {
            let epoch = partition.leader_epoch;
            let key = (PartitionId::of(partition), epoch);
            let leader = self.0.entry(key).or_insert(start);
            if *leader != start {
                return Err(format!(
                    "{}-{} has two leaders in epoch {epoch}: {leader} and {start}",
                    partition.topic, partition.partition
                ));
            }
        }
        Ok(())
    }
}
