//! Below the high watermark, all replicas have the same batches, byte by byte.
//!
//! Each batch is remembered when the first broker has it below its high watermark. So a committed
//! batch that is lost and replaced is found as well.

use std::collections::BTreeMap;

use odradek_broker::simulation::{PartitionOffsets, SimulatedBroker};
use odradek_protocol::records::Batches;

use super::{PartitionId, Start};
use crate::trace::digest;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct CommittedLogs {
    /// The committed batches, by base offset.
    batches: BTreeMap<PartitionId, BTreeMap<i64, Batch>>,
    /// The offset up to which each log was compared.
    compared: BTreeMap<(Start, PartitionId), i64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Batch {
    next_offset: i64,
    digest: String,
}

impl CommittedLogs {
    /// Compares the batches that a broker has committed since the last check. `is_wanted` selects
    /// the append-only topics.
    pub(crate) fn check(
        &mut self,
        start: Start,
        broker: &SimulatedBroker,
        partitions: &[PartitionOffsets],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        for partition in partitions.iter().filter(|it| is_wanted(&it.topic)) {
            let id = PartitionId::of(partition);
            let compared = self.compared.entry((start, id)).or_insert(0);
            let (from, to) = (*compared, partition.high_watermark);
            if to <= from {
                continue;
            }
            *compared = to;
            let name = format!("{}-{}", partition.topic, partition.partition);
            let unreadable = |error| format!("{start} cannot read {name} from {from}: {error}");
            let bytes = broker.batches(&partition.topic, partition.partition, from..to);
            let known = self.batches.entry(id).or_default();
            for batch in Batches::new(bytes.map_err(unreadable)?) {
                let batch = batch.map_err(|error| format!("{name} at {start}: {error}"))?;
                let offset = batch.header().base_offset;
                let found = Batch {
                    next_offset: batch.header().next_offset(),
                    digest: digest(&batch.to_bytes()),
                };
                let first = known.entry(offset).or_insert_with(|| found.clone());
                if *first != found {
                    return Err(format!(
                        "{name} was committed with {first:?} at {offset}, and {start} has {found:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}
