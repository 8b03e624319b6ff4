//! Below the high watermark, all replicas have the same batches, byte by byte.
//!
//! Each batch is remembered when the first broker has it below its high watermark. So a committed
//! batch that is lost and replaced is found as well.

use std::collections::BTreeMap;

use odradek_broker::simulation::{PartitionOffsets, SimulatedBroker};
use odradek_protocol::records::{Batches, RecordBatch};

use super::{PartitionId, RestoredLog, Start};
use crate::trace::digest;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct CommittedLogs {
    /// The committed batches, by base offset.
    batches: BTreeMap<PartitionId, BTreeMap<i64, RecordBatch>>,
    /// The offset up to which each log was compared.
    compared: BTreeMap<(Start, PartitionId), i64>,
}

impl CommittedLogs {
    /// Compares the batches that a replica of an append-only topic has committed since the last
    /// check.
    pub(crate) fn check(
        &mut self,
        start: Start,
        broker: &SimulatedBroker,
        replica: &PartitionOffsets,
    ) -> Result<(), String> {
        let id = PartitionId::of(replica);
        let to = replica.high_watermark;
        // A replica that drops corrupt records copies them again.
        let from = self.compared.insert((start, id), to).unwrap_or(0);
        let from = from.max(replica.local_start);
        if to <= from {
            return Ok(());
        }
        let name = format!("{}-{}", replica.topic, replica.partition);
        let unreadable = |error| format!("{start} cannot read {name} from {from}: {error}");
        let bytes = broker.batches(&replica.topic, replica.partition, from..to);
        let known = self.batches.entry(id).or_default();
        for batch in Batches::new(bytes.map_err(unreadable)?) {
            let batch = batch.map_err(|error| format!("{name} at {start}: {error}"))?;
            let offset = batch.header().base_offset;
            let first = known.entry(offset).or_insert_with(|| batch.clone());
            if (first.header(), first.body()) != (batch.header(), batch.body()) {
                let [first, found] = [&*first, &batch].map(|it| (it.header(), digest(it.body())));
                return Err(format!(
                    "{name} was committed with {first:?} at {offset}, and {start} has {found:?}"
                ));
            }
        }
        Ok(())
    }

    /// The end of the committed batches of each partition.
    pub(crate) fn ends(&self) -> impl Iterator<Item = (PartitionId, i64)> {
        let logs = self.batches.iter();
        logs.filter_map(|(id, log)| Some((*id, log.last_key_value()?.1.header().next_offset())))
    }

    /// The committed batches of a partition, in order.
    pub(crate) fn committed(&self, id: PartitionId) -> impl Iterator<Item = &RecordBatch> {
        self.batches.get(&id).into_iter().flat_map(BTreeMap::values)
    }

    /// Checks that a restored log has exactly the committed batches of its offsets.
    pub(crate) fn check_restored(&self, id: PartitionId, log: &RestoredLog) -> Result<(), String> {
        let origin = log.pointer.origin.as_ref();
        if origin.is_none() && !self.batches.contains_key(&id) {
            return Ok(());
        }
        let original = |offset: i64| {
            let origin = origin.filter(|it| offset < it.end);
            let topic_id = origin.map_or(id.topic_id, |it| it.topic_id.as_u128());
            let known = self.batches.get(&PartitionId { topic_id, ..id })?;
            Some(log.after_cut(known.get(&offset)?))
        };
        let name = &log.name;
        let mut next = log.offsets.start;
        for batch in &log.batches {
            let header = batch.header();
            let first = original(batch.header().base_offset);
            // A batch is unknown if it was committed while its only replicas were corrupt.
            let is_other = first
                .as_ref()
                .is_some_and(|it| (it.header(), it.body()) != (header, batch.body()));
            if next < header.base_offset || is_other {
                return Err(format!(
                    "{name} has {header:?} at {next}, and had {first:?}"
                ));
            }
            next = header.next_offset();
        }
        if next < log.offsets.end {
            return Err(format!(
                "{name} ends at {next}, and not at {}",
                log.offsets.end
            ));
        }
        Ok(())
    }

    /// The next check compares this replica from its beginning.
    pub(crate) fn forget(&mut self, start: Start, replica: &PartitionOffsets) {
        self.compared.remove(&(start, PartitionId::of(replica)));
    }
}
