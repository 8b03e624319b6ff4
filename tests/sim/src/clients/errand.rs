//! Sends one change of an administrator, and repeats it until a broker confirms it.

use std::{cell::Cell, rc::Rc};

use bytes::Bytes;
use odradek_protocol::messages::{
    alter_partition_reassignments::{
        AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
    },
    incremental_alter_configs::IncrementalAlterConfigsRequest,
};

use super::{
    Client, World, decode, encode,
    switcher::{BROKER, change},
};

const VERSION: i16 = 1;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Errand {
    request: Bytes,
    is_confirmation: fn(&Bytes) -> Result<bool, String>,
    has_asked: bool,
    pub(crate) is_done: Rc<Cell<bool>>,
}

impl Errand {
    /// Gives partition 0 of `topic` replicas on these hosts.
    pub(crate) fn reassign(topic: &str, hosts: &[usize]) -> Self {
        let partition = ReassignablePartition {
            partition_index: 0,
            replicas: Some(hosts.iter().map(|it| *it as i32 + 1).collect()),
        };
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic {
                name: topic.to_owned(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        Self::new(encode(&request, VERSION), |answer| {
            let response = decode::<AlterPartitionReassignmentsRequest>(answer, VERSION)?;
            let mut partitions = response.responses.iter().flat_map(|it| &it.partitions);
            Ok(partitions.any(|it| !it.error_code.is_error()))
        })
    }

    /// Sets `broker.drained`.
    pub(crate) fn drain(host: usize, is_drained: bool) -> Self {
        let id = (host + 1).to_string();
        let value = Some(is_drained.to_string());
        let request = IncrementalAlterConfigsRequest {
            resources: vec![change(BROKER, &id, "broker.drained", value)],
            validate_only: false,
        };
        Self::new(encode(&request, VERSION), |answer| {
            let response = decode::<IncrementalAlterConfigsRequest>(answer, VERSION)?;
            let mut resources = response.responses.iter();
            Ok(resources.any(|it| !it.error_code.is_error()))
        })
    }

    fn new(request: Bytes, is_confirmation: fn(&Bytes) -> Result<bool, String>) -> Self {
        Self {
            request,
            is_confirmation,
            has_asked: false,
            is_done: Rc::default(),
        }
    }
}

impl Client for Errand {
    fn next_request(&mut self, _world: &mut World) -> Option<Bytes> {
        if self.has_asked || self.is_done.get() {
            return None;
        }
        self.has_asked = true;
        Some(self.request.clone())
    }

    fn take_answer(&mut self, answer: &Bytes, _world: &mut World) -> Result<(), String> {
        self.has_asked = false;
        self.is_done.set((self.is_confirmation)(answer)?);
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.has_asked = false;
    }
}
