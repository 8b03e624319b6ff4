//! A record of a tiered topic leaves a disk only after the metadata names its object, and the log
//! start rises only as far as the retention allows.

use std::collections::BTreeMap;

use odradek_broker::simulation::{MetadataImage, PartitionOffsets};

use super::{PartitionId, Start};
use crate::{
    clients::{
        World,
        archivist::{RECORDS_KEPT, SCRATCH, SIZED},
        updater,
    },
    faults::Event,
};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct TieredRecords {
    /// The highest log end of each partition so far.
    ends: BTreeMap<PartitionId, i64>,
}

impl TieredRecords {
    /// Returns the highest log end that the partition has had.
    pub(crate) fn note_end(&mut self, replica: &PartitionOffsets) -> i64 {
        let end = self.ends.entry(PartitionId::of(replica)).or_default();
        *end = replica.log_end.max(*end);
        *end
    }

    /// `newest` has every entry that the replica's broker has.
    pub(crate) fn check(
        &mut self,
        start: Start,
        replica: &PartitionOffsets,
        newest: &MetadataImage,
        world: &mut World,
    ) -> Result<(), String> {
        let topic = &*replica.topic;
        let name = format!("{}-{}", replica.topic, replica.partition);
        let end = self.note_end(replica);
        let is_tiered = newest
            .configs
            .of_topic(topic)
            .contains_key("remote.storage.enable");
        if !is_tiered || newest.topic_by_id(replica.topic_id).is_none() {
            return Ok(());
        }
        let pointer = newest
            .tier
            .pointer_or_new(replica.topic_id, replica.partition);
        // Until it knows that its pointer is tiered, a leader applies retention on its disk.
        if pointer.sequence == 0 && updater::TOPICS.contains(&topic) {
            return Ok(());
        }
        // A follower may hear of an eviction from a leader that dies before its metadata is read.
        if replica.is_leader && pointer.start.max(pointer.tiered_end) < replica.local_start {
            return Err(format!(
                "{start} has deleted {name} below {}, but the committed pointer is {pointer:?}",
                replica.local_start
            ));
        }
        let start_max = match topic {
            SIZED => (end - RECORDS_KEPT).max(0),
            _ if topic == SCRATCH || updater::TOPICS.contains(&topic) => end,
            _ => 0,
        };
        if start_max < pointer.start {
            let found = pointer.start;
            return Err(format!(
                "{name} ends at {end}, and retention has deleted it below {found}"
            ));
        }
        if replica.log_start < replica.local_start {
            world.count(Event::Eviction);
        }
        if topic == SIZED && 0 < pointer.start {
            world.count(Event::TieredRetention);
        }
        Ok(())
    }
}
