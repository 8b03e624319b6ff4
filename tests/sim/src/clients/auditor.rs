//! Reads one partition of the transactions' topic with `read_committed`.

use bytes::Bytes;
use odradek_protocol::{
    Records,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic},
    records::{BatchRecords, Batches, RecordBatch},
};

use super::{Client, World, decode, encode};
use crate::{
    invariants::{read_limits, transactions::TOPIC},
    read_committed::ReadCommitted,
};

const VERSION: i16 = 12;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Auditor {
    partition: i32,
    position: i64,
    has_asked: bool,
    destination: Option<usize>,
}

impl Auditor {
    pub(crate) fn new(partition: i32) -> Self {
        Self {
            partition,
            ..Self::default()
        }
    }
}

impl Client for Auditor {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.has_asked || world.random.u32(..20) > 0 {
            return None;
        }
        let leader = world.leader_of(TOPIC, self.partition)?;
        if leader != world.asked {
            self.destination = Some(leader);
            return None;
        }
        let partition = FetchPartition {
            partition: self.partition,
            fetch_offset: self.position,
            partition_max_bytes: world.random.i32(1..2000),
            ..Default::default()
        };
        let request = FetchRequest {
            max_wait_ms: 100,
            min_bytes: 1,
            isolation_level: 1,
            topics: vec![FetchTopic {
                topic: TOPIC.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.has_asked = true;
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        self.has_asked = false;
        let response = decode::<FetchRequest>(answer, VERSION)?;
        let partition = &response.responses[0].partitions[0];
        if partition.error_code.is_error() {
            return Ok(());
        }
        let aborted = partition.aborted_transactions.iter().flatten();
        let mut consumer = ReadCommitted::new(aborted.map(|it| (it.producer_id, it.first_offset)));
        if let Records::Inline(records) = &partition.records {
            for batch in Batches::new(world.damage.sound_part(world.asked, records)) {
                let batch = batch.map_err(|error| format!("read a batch: {error}"))?;
                let header = batch.header();
                self.position = header.next_offset();
                read_limits::check(self.position, partition.last_stable_offset)?;
                world.positions.of(TOPIC, self.partition).note_read(header);
                if consumer.shows(header) {
                    let number = number_in(&batch).ok_or("a record without a number")?;
                    world.ledger.check_read(number, self.partition)?;
                }
            }
        }
        let is_drained = self.position == partition.high_watermark;
        world.ledger.note_drained(self.partition, is_drained);
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.has_asked = false;
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}

/// The number of the transaction that wrote the batch.
fn number_in(batch: &RecordBatch) -> Option<usize> {
    let records = BatchRecords::read(batch).ok()?;
    let value = records.iter().next()?.ok()?.value?;
    Some(usize::from_be_bytes(*value.first_chunk()?))
}
