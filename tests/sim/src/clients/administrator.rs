//! Creates the topics that are missing, and deletes some that are there.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::{
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        delete_topics::DeleteTopicsRequest,
    },
};

use super::{Client, World, decode, encode};
use crate::{
    faults::Event,
    history::{PARTITIONS, Standing},
};

const CREATE_VERSION: i16 = 5;
const DELETE_VERSION: i16 = 4;
const TIMEOUT_MS: i32 = 30_000;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Administrator {
    asked: Option<Asked>,
}

/// The topic that is being changed.
#[derive(Debug, Clone, Copy)]
enum Asked {
    Creation(usize),
    Deletion(usize),
}

impl Client for Administrator {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.asked.is_some() || world.random.u32(..50) > 0 {
            return None;
        }
        let topics = &mut world.history.topics;
        if let Some(index) = topics
            .iter()
            .position(|topic| topic.standing == Standing::Absent)
        {
            self.asked = Some(Asked::Creation(index));
            let name = topics[index].name;
            let is_flushed = topics[index].is_flushed;
            // A new segment would sync the records of the previous one.
            let configs = if is_flushed {
                [&[("write.caching", "false")], world.tiered_keys()].concat()
            } else {
                vec![("segment.ms", "3600000")]
            };
            return Some(create(name, PARTITIONS, world.replication_factor, &configs));
        }
        let is_due = world.random.u32(..20) == 0;
        let topic = topics.iter().position(|topic| {
            let may_go = topic.is_passing && is_due;
            topic.standing == Standing::Leaving || may_go
        })?;
        topics[topic].standing = Standing::Leaving;
        self.asked = Some(Asked::Deletion(topic));
        let request = DeleteTopicsRequest {
            topic_names: vec![topics[topic].name.to_owned()],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        Some(encode(&request, DELETE_VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        match self.asked.take().ok_or("nothing was asked")? {
            Asked::Creation(topic) => {
                let response = decode::<CreateTopicsRequest>(answer, CREATE_VERSION)?;
                match response.topics.first().map(|topic| topic.error_code) {
                    // An earlier request with a lost response may have created the topic.
                    Some(ErrorCode::None | ErrorCode::TopicAlreadyExists) => {
                        world.history.created(topic);
                    }
                    _ => world.refused(),
                }
            }
            Asked::Deletion(topic) => {
                let response = decode::<DeleteTopicsRequest>(answer, DELETE_VERSION)?;
                match response.responses.first().map(|topic| topic.error_code) {
                    Some(ErrorCode::None | ErrorCode::UnknownTopicOrPartition) => {
                        world.history.topics[topic].standing = Standing::Absent;
                        world.count(Event::TopicDeletion);
                    }
                    _ => world.refused(),
                }
            }
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }
}

/// A request that creates a topic.
pub(super) fn create(
    name: &str,
    partitions: i32,
    replication_factor: i16,
    configs: &[(&str, &str)],
) -> Bytes {
    encode(
        &creation(name, partitions, replication_factor, configs),
        CREATE_VERSION,
    )
}

pub(crate) fn creation(
    name: &str,
    partitions: i32,
    replication_factor: i16,
    configs: &[(&str, &str)],
) -> CreateTopicsRequest {
    let configs = configs.iter().map(|&(name, value)| CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    });
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: partitions,
        replication_factor,
        configs: configs.collect(),
        ..Default::default()
    };
    CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    }
}
