//! Sends large batches to one partition with `acks=all`, as fast as they are acknowledged.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    records::BatchBuilder,
};

use super::{Client, World, decode, encode};
use crate::{history::PartitionIncarnation, host::EPOCH_MS};

const VERSION: i16 = 11;

/// The requests in flight fit into a client's link.
const IN_FLIGHT_MAX: usize = 12;
const VALUE_BYTES: usize = 80_000;

/// See the module's documentation. The history does not have its records.
#[derive(Debug)]
pub(crate) struct Flooder {
    place: PartitionIncarnation,
    in_flight: usize,
}

impl Flooder {
    /// The default of `request.timeout.ms`.
    pub(crate) const TIMEOUT_MS: u64 = 30_000;

    pub(crate) const fn of(place: PartitionIncarnation) -> Self {
        Self {
            place,
            in_flight: 0,
        }
    }
}

impl Client for Flooder {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if IN_FLIGHT_MAX <= self.in_flight || world.is_healing {
            return None;
        }
        self.in_flight += 1;
        let timestamp = EPOCH_MS + world.now_ms as i64;
        let batch = BatchBuilder::new().record(timestamp, None, Some(&vec![0; VALUE_BYTES]));
        let partition = PartitionProduceData {
            index: self.place.partition,
            records: Some(batch.build().to_bytes()),
        };
        let topic = TopicProduceData {
            name: world.history.name(self.place).to_owned(),
            partition_data: vec![partition],
            ..Default::default()
        };
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: Self::TIMEOUT_MS as i32,
            topic_data: vec![topic],
            ..Default::default()
        };
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let response = decode::<ProduceRequest>(answer, VERSION)?;
        let mut partitions = response
            .responses
            .iter()
            .flat_map(|it| &it.partition_responses);
        let partition = partitions
            .next()
            .ok_or("the partition is missing in the answer")?;
        self.in_flight -= 1;
        if partition.error_code == ErrorCode::None {
            world.produced_bytes += VALUE_BYTES;
        } else {
            world.failed_produce = Some((self.place, partition.error_code));
        }
        Ok(())
    }

    fn lose_connection(&mut self, world: &mut World) {
        if 0 < self.in_flight {
            world.failed_produce = Some((self.place, ErrorCode::RequestTimedOut));
        }
        self.in_flight = 0;
    }
}
