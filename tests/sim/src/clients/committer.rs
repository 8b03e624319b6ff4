//! Commits increasing offsets for one group, and fetches them.
//!
//! The coordinator must return the last acknowledged offset, or a later one whose response was
//! lost. After a power loss it may return an earlier one: `__consumer_offsets` is not synced before
//! a commit is acknowledged.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::{
        find_coordinator::FindCoordinatorRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
    },
};

use super::{Client, World, decode, encode};
use crate::history::Standing;

const GROUP: &str = "readers";
const FIND_VERSION: i16 = 3;
const COMMIT_VERSION: i16 = 8;
const FETCH_VERSION: i16 = 7;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Committer {
    asked: Option<Asked>,
    has_coordinator: bool,
    /// The last acknowledged offset; 0 before the first.
    acknowledged: i64,
    /// The last offset sent.
    sent: i64,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    Coordinator,
    Commit(i64),
    Position,
}

impl Client for Committer {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        let topic = &world.history.topics[0];
        if self.asked.is_some() || topic.standing != Standing::Present {
            return None;
        }
        let name = topic.name.to_owned();
        if world.random.u32(..30) > 0 {
            return None;
        }
        let (asked, request) = if !self.has_coordinator {
            let request = FindCoordinatorRequest {
                key: GROUP.to_owned(),
                ..Default::default()
            };
            (Asked::Coordinator, encode(&request, FIND_VERSION))
        } else if world.random.bool() {
            self.sent += 1;
            (Asked::Commit(self.sent), commit(name, self.sent))
        } else {
            let topic = OffsetFetchRequestTopic {
                name,
                partition_indexes: vec![0],
                ..Default::default()
            };
            let request = OffsetFetchRequest {
                group_id: GROUP.to_owned(),
                topics: Some(vec![topic]),
                ..Default::default()
            };
            (Asked::Position, encode(&request, FETCH_VERSION))
        };
        self.asked = Some(asked);
        Some(request)
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        match self.asked.take().ok_or("nothing was asked")? {
            Asked::Coordinator => {
                let response = decode::<FindCoordinatorRequest>(answer, FIND_VERSION)?;
                self.has_coordinator = response.error_code == ErrorCode::None;
            }
            Asked::Commit(position) => {
                let response = decode::<OffsetCommitRequest>(answer, COMMIT_VERSION)?;
                let partitions = response.topics.first().map(|topic| &topic.partitions);
                let partition = partitions.and_then(|partitions| partitions.first());
                match partition.map(|partition| partition.error_code) {
                    Some(ErrorCode::None) => self.acknowledged = position,
                    Some(ErrorCode::NotCoordinator) => self.has_coordinator = false,
                    _ => world.refused(),
                }
            }
            Asked::Position => {
                let response = decode::<OffsetFetchRequest>(answer, FETCH_VERSION)?;
                if response.error_code != ErrorCode::None {
                    return Ok(());
                }
                let partitions = response.topics.first().map(|topic| &topic.partitions);
                let partition = partitions.and_then(|partitions| partitions.first());
                let told = partition.map_or(-1, |partition| partition.committed_offset);
                if !(self.acknowledged..=self.sent).contains(&told.max(0)) {
                    let (from, to) = (self.acknowledged, self.sent);
                    return Err(format!(
                        "the committed offset is {told}, but must be between {from} and {to}"
                    ));
                }
            }
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
        self.has_coordinator = false;
    }

    /// After a power loss the coordinator may return earlier offsets.
    fn lose_power(&mut self) {
        self.acknowledged = 0;
    }
}

fn commit(topic: String, position: i64) -> Bytes {
    let partition = OffsetCommitRequestPartition {
        committed_offset: position,
        ..Default::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: topic,
        partitions: vec![partition],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        topics: vec![topic],
        ..Default::default()
    };
    encode(&request, COMMIT_VERSION)
}
