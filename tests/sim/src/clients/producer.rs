//! Sends records, several requests at a time, and remembers the offsets of the acknowledged ones.

use std::collections::VecDeque;

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    records::BatchBuilder,
};

use super::{Client, World, decode, encode};
use crate::{history::PartitionIncarnation, host::EPOCH_MS};

const VERSION: i16 = 11;
const IN_FLIGHT_MAX: usize = 4;

/// The pace of a steady producer. It need not pause while a response takes 1.5 s.
const STEADY_INTERVAL_MS: u64 = 150;
const STEADY_IN_FLIGHT_MAX: usize = 10;

/// A value has this byte everywhere after the number of its record.
pub(crate) const FILLER: u8 = b'.';

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Producer {
    in_flight: VecDeque<Sent>,
    steady: Option<PartitionIncarnation>,
    /// `acks=1` in place of `acks=all`.
    is_leader_enough: bool,
}

#[derive(Debug)]
struct Sent {
    place: PartitionIncarnation,
    numbers: Vec<u64>,
    value_bytes: usize,
}

impl Producer {
    /// Writes to one partition at a fixed pace.
    pub(crate) fn steady(place: PartitionIncarnation) -> Self {
        Self {
            steady: Some(place),
            ..Self::default()
        }
    }

    /// The same with `acks=1`.
    pub(crate) fn steady_with_acks_1(place: PartitionIncarnation) -> Self {
        Self {
            is_leader_enough: true,
            ..Self::steady(place)
        }
    }

    fn next_place(&self, world: &mut World) -> Option<PartitionIncarnation> {
        if let Some(place) = self.steady {
            let is_due = world.now_ms.is_multiple_of(STEADY_INTERVAL_MS);
            return (is_due && self.in_flight.len() < STEADY_IN_FLIGHT_MAX).then_some(place);
        }
        if IN_FLIGHT_MAX <= self.in_flight.len() || world.random.u32(..20) > 0 {
            return None;
        }
        world.any_place()
    }
}

impl Client for Producer {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        let place = self.next_place(world)?;
        let count = world.random.usize(1..6);
        let numbers: Vec<u64> = (0..count).map(|_| world.history.send(place)).collect();
        let timestamp = EPOCH_MS + world.now_ms as i64;
        let mut value_bytes = 0_usize;
        let batch = numbers.iter().fold(BatchBuilder::new(), |batch, number| {
            let mut value = vec![FILLER; world.random.usize(8..600)];
            value[..8].copy_from_slice(&number.to_be_bytes());
            value_bytes += value.len();
            batch.record(timestamp, None, Some(&value))
        });
        let partition = PartitionProduceData {
            index: place.partition,
            records: Some(batch.build().to_bytes()),
        };
        let topic = TopicProduceData {
            name: world.history.name(place).to_owned(),
            partition_data: vec![partition],
            ..Default::default()
        };
        let request = ProduceRequest {
            acks: if self.is_leader_enough { 1 } else { -1 },
            timeout_ms: 30_000,
            topic_data: vec![topic],
            ..Default::default()
        };
        self.in_flight.push_back(Sent {
            place,
            numbers,
            value_bytes,
        });
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let response = decode::<ProduceRequest>(answer, VERSION)?;
        let Sent {
            place,
            numbers,
            value_bytes,
        } = self.in_flight.pop_front().ok_or("nothing was asked")?;
        let partitions = response
            .responses
            .first()
            .map(|topic| &topic.partition_responses);
        let partition = partitions.and_then(|partitions| partitions.first());
        let partition = partition.ok_or("the partition is missing in the answer")?;
        world.hear_of(place, partition.error_code);
        if partition.error_code != ErrorCode::None {
            world.failed_produce = Some((place, partition.error_code));
            world.refused();
            return Ok(());
        }
        world.produced_bytes += value_bytes;
        world.unwritten.remove(&place);
        let known = world
            .positions
            .of(world.history.name(place), place.partition);
        if !self.is_leader_enough {
            known.note_stable(partition.base_offset + numbers.len() as i64);
        }
        for (offset, number) in (partition.base_offset..).zip(numbers) {
            world.history.seen(place, offset, number)?;
        }
        Ok(())
    }

    fn lose_connection(&mut self, world: &mut World) {
        if let Some(sent) = self.in_flight.front() {
            world.failed_produce = Some((sent.place, ErrorCode::RequestTimedOut));
        }
        self.in_flight.clear();
    }
}
