//! Asks one broker for the offsets of the partitions that it leads, with ListOffsets and
//! OffsetForLeaderEpoch.
//!
//! Each request names the newest leader epoch, so a deposed leader must refuse it. An answer is
//! compared with the positions that clients had when the request was sent.

use std::ops::RangeInclusive;

use bytes::Bytes;
use odradek_protocol::messages::{
    list_offsets::{
        EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest,
        ListOffsetsTopic,
    },
    offset_for_leader_epoch::{
        OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
    },
};

use super::{Client, World, decode, encode};
use crate::{faults::Event, history::PARTITIONS, invariants::transactions};

const LIST_VERSION: i16 = 7;
const EPOCH_VERSION: i16 = 4;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Surveyor {
    asked: Option<Asked>,
}

#[derive(Debug)]
struct Asked {
    topic: &'static str,
    partition: i32,
    leader_epoch: i32,
    query: Query,
    read_committed: bool,
    expected: RangeInclusive<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Query {
    Earliest,
    Latest,
    EndOfEpoch(i32),
}

impl Asked {
    fn draw(world: &mut World) -> Option<Self> {
        let topics = &world.history.topics;
        let topic = topics.get(world.random.usize(..=topics.len()));
        let topic = topic.map_or(transactions::TOPIC, |it| it.name);
        let partition = world.random.i32(0..PARTITIONS);
        let leader_epoch = world.led_epoch(topic, partition)?;
        let known = world.positions.of(topic, partition);
        let read_committed = world.random.bool();
        let (query, expected) = match world.random.u32(..7) {
            // These topics keep all their records.
            0 => (Query::Earliest, 0..=0),
            1..4 => (Query::Latest, known.latest(read_committed)),
            _ => {
                let (epoch, ends) = known.any_epoch(&mut world.random)?;
                (Query::EndOfEpoch(epoch), ends)
            }
        };
        Some(Self {
            topic,
            partition,
            leader_epoch,
            query,
            read_committed,
            expected,
        })
    }

    fn list_offsets(&self, timestamp: i64) -> Bytes {
        let partition = ListOffsetsPartition {
            partition_index: self.partition,
            current_leader_epoch: self.leader_epoch,
            timestamp,
        };
        let request = ListOffsetsRequest {
            isolation_level: self.read_committed.into(),
            topics: vec![ListOffsetsTopic {
                name: self.topic.to_owned(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        encode(&request, LIST_VERSION)
    }

    fn end_of_epoch(&self, leader_epoch: i32) -> Bytes {
        let partition = OffsetForLeaderPartition {
            partition: self.partition,
            current_leader_epoch: self.leader_epoch,
            leader_epoch,
        };
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![OffsetForLeaderTopic {
                topic: self.topic.to_owned(),
                partitions: vec![partition],
            }],
        };
        encode(&request, EPOCH_VERSION)
    }
}

impl Client for Surveyor {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.asked.is_some() || world.random.u32(..15) > 0 {
            return None;
        }
        let asked = self.asked.insert(Asked::draw(world)?);
        Some(match asked.query {
            Query::Earliest => asked.list_offsets(EARLIEST_TIMESTAMP),
            Query::Latest => asked.list_offsets(LATEST_TIMESTAMP),
            Query::EndOfEpoch(epoch) => asked.end_of_epoch(epoch),
        })
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let asked = self.asked.take().ok_or("nothing was asked")?;
        let (code, offset, epoch) = if let Query::EndOfEpoch(_) = asked.query {
            let response = decode::<OffsetForLeaderEpochRequest>(answer, EPOCH_VERSION)?;
            let told = &response.topics[0].partitions[0];
            (told.error_code, told.end_offset, told.leader_epoch)
        } else {
            let response = decode::<ListOffsetsRequest>(answer, LIST_VERSION)?;
            let told = &response.topics[0].partitions[0];
            (told.error_code, told.offset, told.leader_epoch)
        };
        if code.is_error() {
            return Ok(());
        }
        if !asked.expected.contains(&offset) {
            let id = world.asked + 1;
            let topic = world.metadata.topic(asked.topic);
            let state = topic.and_then(|it| it.partition(asked.partition));
            return Err(format!(
                "broker {id} returns offset {offset} of epoch {epoch} for {asked:?}; {state:?}"
            ));
        }
        if asked.query == Query::Latest {
            let known = world.positions.of(asked.topic, asked.partition);
            known.note_position(epoch, offset);
            if asked.read_committed {
                known.note_stable(offset);
            }
        }
        match asked.query {
            Query::Earliest | Query::Latest => world.count(Event::ListedOffset),
            Query::EndOfEpoch(epoch) if epoch < asked.leader_epoch => world.count(Event::EpochEnd),
            Query::EndOfEpoch(_) => {}
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }
}
