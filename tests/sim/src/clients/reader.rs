//! Reads partitions, some records at a time, and compares the records with the history.

use std::collections::BTreeMap;

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode, Records,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic},
    records::{BatchRecords, Batches, RecordBatch},
};

use super::{Client, World, decode, encode};
use crate::{history::PartitionIncarnation, invariants::read_limits};

const VERSION: i16 = 12;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    positions: BTreeMap<PartitionIncarnation, i64>,
    asked: Option<PartitionIncarnation>,
    /// Whether this reader takes part in the final read.
    finishes: bool,
}

impl Reader {
    /// Reads each partition from its beginning to its end, unless another reader has done it.
    pub(crate) fn of_everything() -> Self {
        Self {
            finishes: true,
            ..Self::default()
        }
    }

    fn next_place(&self, world: &mut World) -> Option<PartitionIncarnation> {
        if self.finishes {
            let mut unread = world.unread.iter().flatten().copied();
            return unread.find(|place| world.may_lead(*place));
        }
        if world.random.u32(..10) > 0 {
            return None;
        }
        world.any_place()
    }
}

impl Client for Reader {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.asked.is_some() {
            return None;
        }
        let place = self.next_place(world)?;
        let partition = FetchPartition {
            partition: place.partition,
            fetch_offset: self.positions.get(&place).copied().unwrap_or(0),
            partition_max_bytes: world.random.i32(1..30_000),
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: world.history.name(place).to_owned(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = FetchRequest {
            max_wait_ms: world.random.i32(0..200),
            min_bytes: 1,
            topics: vec![topic],
            ..Default::default()
        };
        self.asked = Some(place);
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let response = decode::<FetchRequest>(answer, VERSION)?;
        let place = self.asked.take().ok_or("nothing was asked")?;
        let partitions = response.responses.first().map(|topic| &topic.partitions);
        let partition = partitions.and_then(|partitions| partitions.first());
        let partition = partition.ok_or("the partition is missing in the answer")?;
        world.hear_of(place, partition.error_code);
        match partition.error_code {
            ErrorCode::None => {}
            // A power loss removed the end of the log.
            ErrorCode::OffsetOutOfRange => {
                self.positions.remove(&place);
                return Ok(());
            }
            _ => return Ok(()),
        }
        let position = self.positions.entry(place).or_insert(0);
        if let Records::Inline(records) = &partition.records {
            for batch in Batches::new(world.damage.sound_part(world.asked, records)) {
                let batch = batch.map_err(|error| format!("read a batch: {error}"))?;
                note_batch(place, &batch, world)?;
                read_limits::check(batch.header().next_offset(), partition.high_watermark)?;
                *position = batch.header().next_offset();
            }
        }
        // A follower or a new leader may have an older high watermark (KIP-207). So the reader also
        // waits for the last known record. If that record is lost, the final read times out.
        let log = world.history.log(place);
        let expects_more = log.is_some_and(|log| log.records.range(*position..).next().is_some());
        if self.finishes
            && partition.high_watermark <= *position
            && !expects_more
            && let Some(unread) = &mut world.unread
        {
            unread.remove(&place);
        }
        Ok(())
    }

    fn reads_deleted_topic(&self, world: &mut World) -> bool {
        self.asked.is_some_and(|it| world.history.log(it).is_none())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }
}

/// Compares a fetched batch with the history, and adds it.
pub(super) fn note_batch(
    place: PartitionIncarnation,
    batch: &RecordBatch,
    world: &mut World,
) -> Result<(), String> {
    batch
        .verify_crc()
        .map_err(|error| format!("read a batch: {error}"))?;
    let records = BatchRecords::read(batch).map_err(|error| error.to_string())?;
    for record in &records {
        let record = record.map_err(|error| format!("read a record: {error}"))?;
        let number = record.value.and_then(|value| value.first_chunk());
        let number = u64::from_be_bytes(*number.ok_or("a record without a number")?);
        world.history.seen(place, record.offset, number)?;
    }
    let known = world
        .positions
        .of(world.history.name(place), place.partition);
    known.note_read(batch.header());
    Ok(())
}
