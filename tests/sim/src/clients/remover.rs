//! Removes a broker from the cluster, as a person does: moves its partitions to other brokers,
//! stops it, and unregisters it. Then the broker returns as a new one, with an empty disk.

use std::sync::Arc;

use bytes::Bytes;
use odradek_broker::simulation::MetadataImage;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        unregister_broker::UnregisterBrokerRequest,
    },
};

use super::{Client, World, decode, encode};
use crate::cluster::MIN_IN_SYNC;

const MOVE_VERSION: i16 = 1;
const FORGET_VERSION: i16 = 0;

/// A broker that is being removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Leaving {
    pub(crate) host: usize,
    pub(crate) stage: Stage,
}

/// The progress of a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The broker still has partitions.
    Moving,
    /// The broker has no partitions, and must stop.
    Stopping,
    /// The broker's machine is off, and the broker must be unregistered.
    Forgetting,
    /// The broker is unregistered.
    Forgotten,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Remover {
    asked: Option<Asked>,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    ToMove,
    ToForget,
}

/// A partition on the broker that is not being moved away yet.
enum Left {
    Topic {
        name: Arc<str>,
        partition: i32,
    },
    /// All remaining partitions are being moved to other brokers.
    OnTheWay,
    Nothing,
}

fn left(image: &MetadataImage, id: BrokerId) -> Left {
    let mut left = Left::Nothing;
    for topic in image.topics.iter() {
        for (partition, state) in (0..).zip(&topic.partitions) {
            if !state.replicas.contains(&id) {
                continue;
            }
            let moving = state.moving.as_deref();
            if moving.is_none_or(|moving| moving.to.contains(&id)) {
                let name = Arc::clone(&topic.name);
                return Left::Topic { name, partition };
            }
            left = Left::OnTheWay;
        }
    }
    left
}

impl Client for Remover {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        let leaving = world.leaving?;
        if self.asked.is_some() || world.random.u32(..20) > 0 {
            return None;
        }
        let id = leaving.host as i32 + 1;
        match leaving.stage {
            Stage::Moving => {
                let (name, partition) = match left(&world.metadata, BrokerId(id)) {
                    Left::Topic { name, partition } => (name, partition),
                    Left::OnTheWay => return None,
                    Left::Nothing => {
                        let stage = Stage::Stopping;
                        world.leaving = Some(Leaving { stage, ..leaving });
                        return None;
                    }
                };
                let mut others: Vec<_> = (1..=world.processes.len() as i32).collect();
                others.retain(|other| *other != id);
                world.random.shuffle(&mut others);
                others.truncate(MIN_IN_SYNC.max(others.len() - 1));
                let partition = ReassignablePartition {
                    partition_index: partition,
                    replicas: Some(others),
                };
                let topic = ReassignableTopic {
                    name: name.to_string(),
                    partitions: vec![partition],
                };
                let request = AlterPartitionReassignmentsRequest {
                    topics: vec![topic],
                    ..Default::default()
                };
                self.asked = Some(Asked::ToMove);
                Some(encode(&request, MOVE_VERSION))
            }
            Stage::Forgetting => {
                self.asked = Some(Asked::ToForget);
                let request = UnregisterBrokerRequest { broker_id: id };
                Some(encode(&request, FORGET_VERSION))
            }
            Stage::Stopping | Stage::Forgotten => None,
        }
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        match self.asked.take().ok_or("nothing was asked")? {
            // A refused move is requested again later.
            Asked::ToMove => {
                decode::<AlterPartitionReassignmentsRequest>(answer, MOVE_VERSION)?;
            }
            Asked::ToForget => {
                let response = decode::<UnregisterBrokerRequest>(answer, FORGET_VERSION)?;
                // An earlier request with a lost response may have unregistered the broker.
                let is_gone = matches!(
                    response.error_code,
                    ErrorCode::None | ErrorCode::BrokerIdNotRegistered
                );
                if let Some(leaving) = world.leaving.as_mut().filter(|_| is_gone)
                    && leaving.stage == Stage::Forgetting
                {
                    leaving.stage = Stage::Forgotten;
                }
            }
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }
}
