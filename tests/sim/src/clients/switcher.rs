//! Changes the replication path and the leaders' racks of any topics, until the faults end.

use bytes::Bytes;
use odradek_protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::{Client, World, decode, encode};
use crate::faults::{Event, RelayEvent};

const VERSION: i16 = 1;

/// Resource types.
const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;

/// Operations.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// In some seeds, no broker is in the last rack.
pub(crate) const RACKS: [&str; 3] = ["a", "b", "c"];

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Switcher {
    asked: Option<RelayEvent>,
}

impl Client for Switcher {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.asked.is_some() || world.is_healing || 0 < world.random.u32(..400) {
            return None;
        }
        let random = &mut world.random;
        let topics = world.metadata.topics.iter();
        let topics: Vec<_> = topics
            .filter(|it| !it.is_internal() && random.bool())
            .collect();
        let topics = topics.iter().map(|it| &*it.name);
        let (event, resources): (RelayEvent, Vec<AlterConfigsResource>) = match random.u32(..6) {
            0 => {
                let default = change(BROKER, "", "default.replication.path", any_path(random));
                (RelayEvent::DefaultSwitch, vec![default])
            }
            1 => {
                let each = topics.map(|it| change(TOPIC, it, "leader.racks", any_racks(random)));
                (RelayEvent::Pinning, each.collect())
            }
            _ => {
                let each = topics.map(|it| change(TOPIC, it, "replication.path", any_path(random)));
                (RelayEvent::Switch, each.collect())
            }
        };
        if resources.is_empty() {
            return None;
        }
        self.asked = Some(event);
        let request = IncrementalAlterConfigsRequest {
            resources,
            validate_only: false,
        };
        Some(encode(&request, VERSION))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let response = decode::<IncrementalAlterConfigsRequest>(answer, VERSION)?;
        let event = self.asked.take().ok_or("nothing was asked")?;
        // A change may be refused: the controller is down, or only one rack is left.
        if response
            .responses
            .iter()
            .any(|it| !it.error_code.is_error())
        {
            world.count(Event::Relay(event));
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }
}

/// Sets a key, or deletes it if there is no `value`.
pub(super) fn change(
    resource_type: i8,
    name: &str,
    key: &str,
    value: Option<String>,
) -> AlterConfigsResource {
    AlterConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configs: vec![AlterableConfig {
            name: key.to_owned(),
            config_operation: if value.is_some() { SET } else { DELETE },
            value,
        }],
    }
}

fn any_path(random: &mut fastrand::Rng) -> Option<String> {
    match random.u32(..5) {
        0 => None,
        1 => Some("direct".to_owned()),
        _ => Some("bucket".to_owned()),
    }
}

fn any_racks(random: &mut fastrand::Rng) -> Option<String> {
    let mut racks = RACKS;
    random.shuffle(&mut racks);
    let count = random.usize(..=racks.len());
    (0 < count).then(|| racks[..count].join(","))
}
