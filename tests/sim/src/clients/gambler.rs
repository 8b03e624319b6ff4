//! Writes to the topic that prefers availability to durability. Its unclean elections come from
//! `unclean.leader.election.enable`, or this client asks for them with ElectLeaders.

use bytes::Bytes;
use odradek_protocol::{
    messages::{
        elect_leaders::{ElectLeadersRequest, TopicPartitions, UNCLEAN},
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    },
    records::BatchBuilder,
};

use super::{Client, World, administrator, encode};
use crate::{
    host::EPOCH_MS,
    invariants::unclean_elections::{MIN_IN_SYNC, TOPIC},
};

const PRODUCE_VERSION: i16 = 11;
const ELECT_VERSION: i16 = 2;
const PARTITIONS: i32 = 3;

/// With three replicas on three voters, a stale replica is seldom alone while there is a quorum.
const REPLICATION_FACTOR: i16 = 2;

/// The client leaves a broker that is silent for this long, to write to the other leaders.
const TIMEOUT_MS: u64 = 200;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Gambler {
    /// `unclean.leader.election.enable`.
    is_automatic: bool,
    partition: i32,
    asked_ms: Option<u64>,
    destination: Option<usize>,
}

impl Gambler {
    pub(crate) fn new(is_automatic: bool) -> Self {
        Self {
            is_automatic,
            ..Self::default()
        }
    }

    fn create(&self) -> Bytes {
        let configs = [
            (
                "unclean.leader.election.enable",
                &*self.is_automatic.to_string(),
            ),
            ("min.insync.replicas", &*MIN_IN_SYNC.to_string()),
            // Otherwise a power loss of the only in-sync replica would lose records, too.
            ("write.caching", "false"),
        ];
        administrator::create(TOPIC, PARTITIONS, REPLICATION_FACTOR, &configs)
    }

    fn elect(&self) -> Bytes {
        let request = ElectLeadersRequest {
            election_type: UNCLEAN,
            topic_partitions: Some(vec![TopicPartitions {
                topic: TOPIC.to_owned(),
                partitions: vec![self.partition],
            }]),
            ..Default::default()
        };
        encode(&request, ELECT_VERSION)
    }

    fn produce(&self, now_ms: u64) -> Bytes {
        let timestamp = EPOCH_MS + now_ms as i64;
        let value = now_ms.to_be_bytes();
        let batch = BatchBuilder::new().record(timestamp, None, Some(&value));
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: TIMEOUT_MS as i32,
            topic_data: vec![TopicProduceData {
                name: TOPIC.to_owned(),
                partition_data: vec![PartitionProduceData {
                    index: self.partition,
                    records: Some(batch.build().to_bytes()),
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        encode(&request, PRODUCE_VERSION)
    }
}

impl Client for Gambler {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self
            .asked_ms
            .is_some_and(|it| it + TIMEOUT_MS < world.now_ms)
        {
            self.destination = Some(world.random.usize(..world.brokers()));
        }
        if self.asked_ms.is_some() || world.unread.is_some() || world.random.u32(..25) > 0 {
            return None;
        }
        let request = match world.leader_of(TOPIC, self.partition) {
            Some(leader) if leader == world.asked => Some(self.produce(world.now_ms)),
            Some(leader) if world.processes[leader].is_some() => {
                self.destination = Some(leader);
                return None;
            }
            None if world.metadata.topic(TOPIC).is_none() => Some(self.create()),
            None if !self.is_automatic => Some(self.elect()),
            _ => None,
        };
        self.partition = (self.partition + 1) % PARTITIONS;
        self.asked_ms = request.is_some().then_some(world.now_ms);
        request
    }

    fn take_answer(&mut self, _answer: &Bytes, _world: &mut World) -> Result<(), String> {
        // The metadata and the committed logs show the result.
        self.asked_ms = None;
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked_ms = None;
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}
