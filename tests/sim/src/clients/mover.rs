//! Moves partitions to other brokers, changes their number of replicas, and cancels such moves, as
//! a person does with `kafka-reassign-partitions.sh`.

use bytes::Bytes;
use odradek_protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

use super::{Client, World, decode, encode};
use crate::cluster::MIN_IN_SYNC;

const VERSION: i16 = 1;

/// The maximum number of replicas that a reassignment gives a partition.
const REPLICAS_MAX: usize = 3;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Mover {
    brokers: usize,
    has_asked: bool,
}

impl Mover {
    /// `brokers` is the number of brokers in the cluster.
    pub(crate) const fn new(brokers: usize) -> Self {
        Self {
            brokers,
            has_asked: false,
        }
    }
}

impl Client for Mover {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.has_asked || world.is_healing || world.random.u32(..700) > 0 {
            return None;
        }
        let places = world.history.places();
        let place = world.random.choice(places)?;
        let is_called_off = world.random.u32(..5) == 0;
        let mut brokers: Vec<_> = (1..=self.brokers as i32).collect();
        if let Some(leaving) = world.leaving {
            brokers.retain(|id| *id != leaving.host as i32 + 1);
        }
        world.random.shuffle(&mut brokers);
        brokers.truncate(
            world
                .random
                .usize(MIN_IN_SYNC..=brokers.len().min(REPLICAS_MAX)),
        );
        let partition = ReassignablePartition {
            partition_index: place.partition,
            replicas: (!is_called_off).then_some(brokers),
        };
        let topic = ReassignableTopic {
            name: world.history.name(place).to_owned(),
            partitions: vec![partition],
        };
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![topic],
            ..Default::default()
        };
        self.has_asked = true;
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, _world: &mut World) -> Result<(), String> {
        // The request may be refused: brokers are down, or there is no reassignment to cancel.
        decode::<AlterPartitionReassignmentsRequest>(answer, VERSION)?;
        self.has_asked = false;
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.has_asked = false;
    }
}
