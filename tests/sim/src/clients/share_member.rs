//! A share consumer's connection to its coordinator. It gets the assignment for the worker with the
//! same number.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::{
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
        share_group_heartbeat::ShareGroupHeartbeatRequest,
    },
};

use super::{Client, World, decode, encode};
use crate::invariants::queue::TOPIC;

/// More than the partitions, so some members compete for records.
pub(crate) const MEMBERS: usize = 3;

pub(super) const GROUP: &str = "workers";
const VERSION: i16 = 1;

/// The resource type of a group's configuration.
const GROUP_RESOURCE: i8 = 32;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct ShareMember {
    number: usize,
    /// Whether the group is known to begin at the earliest offset.
    is_configured: bool,
    epoch: i32,
    has_asked: bool,
    destination: Option<usize>,
}

impl ShareMember {
    pub(crate) fn new(number: usize) -> Self {
        Self {
            number,
            ..Self::default()
        }
    }
}

pub(super) fn member_id(number: usize) -> String {
    format!("worker-{number}")
}

fn configure() -> Bytes {
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: GROUP.to_owned(),
            configs: vec![AlterableConfig {
                name: "share.auto.offset.reset".to_owned(),
                config_operation: 0,
                value: Some("earliest".to_owned()),
            }],
        }],
        validate_only: false,
    };
    encode(&request, VERSION)
}

impl Client for ShareMember {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        let is_idle = world.queue.assignments[self.number].is_empty();
        let pause_ms = if is_idle { 50 } else { 300 };
        if self.has_asked || world.random.u32(..pause_ms) > 0 {
            return None;
        }
        let (host, _) = world.coordinator_of(GROUP)?;
        if host != world.asked {
            self.destination = Some(host);
            return None;
        }
        self.has_asked = true;
        if !self.is_configured {
            return Some(configure());
        }
        let request = ShareGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: member_id(self.number),
            member_epoch: self.epoch,
            rack_id: None,
            subscribed_topic_names: Some(vec![world.history.topics[TOPIC].name.to_owned()]),
        };
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        self.has_asked = false;
        if !self.is_configured {
            let response = decode::<IncrementalAlterConfigsRequest>(answer, VERSION)?;
            self.is_configured = !response.responses[0].error_code.is_error();
            return Ok(());
        }
        let response = decode::<ShareGroupHeartbeatRequest>(answer, VERSION)?;
        match response.error_code {
            ErrorCode::None => self.epoch = response.member_epoch,
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => self.epoch = 0,
            _ => {}
        }
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            world.queue.assignments[self.number] = topics.flat_map(|it| it.partitions).collect();
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.has_asked = false;
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}
