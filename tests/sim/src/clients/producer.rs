//! Sends records with `acks=all`, several requests at a time, and remembers their offsets.

use std::collections::VecDeque;

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    records::BatchBuilder,
};

use super::{Client, World, decode, encode};
use crate::{history::Place, host::EPOCH_MS};

const VERSION: i16 = 11;
const IN_FLIGHT_MAX: usize = 4;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Producer {
    in_flight: VecDeque<Sent>,
}

#[derive(Debug)]
struct Sent {
    place: Place,
    numbers: Vec<u64>,
}

impl Client for Producer {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if IN_FLIGHT_MAX <= self.in_flight.len() || world.random.u32(..20) > 0 {
            return None;
        }
        let place = world.any_place()?;
        let count = world.random.usize(1..6);
        let numbers: Vec<u64> = (0..count).map(|_| world.history.send(place)).collect();
        let timestamp = EPOCH_MS + world.now_ms as i64;
        let batch = numbers.iter().fold(BatchBuilder::new(), |batch, number| {
            let mut value = vec![b'.'; world.random.usize(8..600)];
            value[..8].copy_from_slice(&number.to_be_bytes());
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
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![topic],
            ..Default::default()
        };
        self.in_flight.push_back(Sent { place, numbers });
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let response = decode::<ProduceRequest>(answer, VERSION)?;
        let Sent { place, numbers } = self.in_flight.pop_front().ok_or("nothing was asked")?;
        let partitions = response
            .responses
            .first()
            .map(|topic| &topic.partition_responses);
        let partition = partitions.and_then(|partitions| partitions.first());
        let partition = partition.ok_or("the partition is missing in the answer")?;
        world.hear_of(place, partition.error_code);
        if partition.error_code != ErrorCode::None {
            world.refused();
            return Ok(());
        }
        world.unwritten.remove(&place);
        let known = world
            .positions
            .of(world.history.name(place), place.partition);
        known.note_stable(partition.base_offset + numbers.len() as i64);
        for (offset, number) in (partition.base_offset..).zip(numbers) {
            world.history.seen(place, offset, number)?;
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.in_flight.clear();
    }
}
