//! Writes to two tiered topics that lose their remote segments: one by its size, and one by
//! DeleteRecords and by the deletion of the topic. Each has one partition, and batches of one size.
//! It may also restore the topic of the transactions beside its original.

use bytes::Bytes;
use odradek_protocol::{
    messages::{
        create_topics::CreateTopicsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        delete_topics::DeleteTopicsRequest,
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
        topic_restore::{NewRestore, TopicSelector},
    },
    records::BatchBuilder,
};

use super::{Client, World, administrator, encode};
use crate::{host::EPOCH_MS, invariants::transactions};

/// The topic with `retention.bytes`.
pub(crate) const SIZED: &str = "sized";
/// The topic that this client deletes.
pub(crate) const SCRATCH: &str = "scratch";
/// The restored topic.
pub(crate) const COPY: &str = "copy";

/// The retention of [`SIZED`] in records, and the part of them that stays on the disks.
pub(crate) const RECORDS_KEPT: i64 = 40;
const RECORDS_LOCAL: i64 = 30;

/// The keys of a topic whose records leave the disks soon.
pub(super) const TIERED: [(&str, &str); 3] = [
    ("remote.storage.enable", "true"),
    ("segment.ms", "400"),
    ("local.retention.bytes", "1"),
];

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Archivist {
    restores: bool,
    has_asked: bool,
    destination: Option<usize>,
}

impl Archivist {
    pub(crate) fn new(restores: bool) -> Self {
        Self {
            restores,
            ..Self::default()
        }
    }
}

fn restore() -> Bytes {
    let source = TopicSelector {
        name: transactions::TOPIC.to_owned(),
        ..Default::default()
    };
    let restore = Some(NewRestore {
        source,
        name: COPY.to_owned(),
        configs: Vec::new(),
    });
    encode(
        &CreateTopicsRequest {
            restore,
            timeout_ms: 1000,
            ..Default::default()
        },
        7,
    )
}

fn batch(now_ms: u64) -> Bytes {
    let value = now_ms.to_be_bytes();
    let batch = BatchBuilder::new().record(EPOCH_MS + now_ms as i64, None, Some(&value));
    batch.build().to_bytes()
}

fn create(topic: &str, world: &World) -> Bytes {
    let [kept, local] =
        [RECORDS_KEPT, RECORDS_LOCAL].map(|it| (it * batch(0).len() as i64).to_string());
    let sized = [
        TIERED[0],
        ("segment.ms", "150"),
        ("retention.bytes", &kept),
        ("local.retention.bytes", &local),
    ];
    let configs: &[_] = if topic == SIZED { &sized } else { &TIERED };
    administrator::create(topic, 1, world.replication_factor, configs)
}

fn change(topic: &str, world: &mut World) -> Bytes {
    let name = topic.to_owned();
    let timeout_ms = 1000;
    match world.random.u32(..100) {
        0 if topic == SCRATCH => {
            let topic_names = vec![name];
            encode(
                &DeleteTopicsRequest {
                    topic_names,
                    timeout_ms,
                    ..Default::default()
                },
                4,
            )
        }
        1..6 if topic == SCRATCH => {
            let offset = world.random.i64(-1..60);
            let partitions = vec![DeleteRecordsPartition {
                partition_index: 0,
                offset,
            }];
            let topics = vec![DeleteRecordsTopic { name, partitions }];
            encode(&DeleteRecordsRequest { topics, timeout_ms }, 2)
        }
        _ => {
            let records = Some(batch(world.now_ms));
            let partition_data = vec![PartitionProduceData { index: 0, records }];
            let topic_data = vec![TopicProduceData {
                name,
                partition_data,
                ..Default::default()
            }];
            encode(
                &ProduceRequest {
                    acks: -1,
                    timeout_ms,
                    topic_data,
                    ..Default::default()
                },
                11,
            )
        }
    }
}

impl Client for Archivist {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.has_asked || world.is_healing || world.random.u32(..5) > 0 {
            return None;
        }
        let topic = if world.random.u32(..3) == 0 {
            SCRATCH
        } else {
            SIZED
        };
        let request = if self.restores && world.random.u32(..150) == 0 {
            restore()
        } else if world.metadata.topic(topic).is_none() {
            create(topic, world)
        } else {
            let leader = world.leader_of(topic, 0)?;
            if leader != world.asked {
                self.destination = Some(leader);
                return None;
            }
            change(topic, world)
        };
        self.has_asked = true;
        Some(request)
    }

    fn take_answer(&mut self, _answer: &Bytes, _world: &mut World) -> Result<(), String> {
        // The committed logs and the metadata show the result.
        self.has_asked = false;
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.has_asked = false;
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}
