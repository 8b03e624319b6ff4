//! Drains and removes brokers, as an operator does with `odradek broker`, and later cancels that.
//!
//! These operations must not lose a record, even with other faults at the same time.

use bytes::Bytes;
use odradek_protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::{Client, World, decode, encode};
use crate::faults::Event;

const VERSION: i16 = 1;

/// The resource type of a broker's configuration.
const BROKER: i8 = 4;

const CORDONED: &str = "cordoned.log.dirs";
const DRAINED: &str = "broker.drained";
const LEAVING: &str = "broker.leaving";

/// The operation of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verb {
    Drain,
    Remove,
    Undrain,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Attendant {
    brokers: usize,
    asked: Option<Verb>,
    /// The broker that is drained or removed, if any. Like a person, this client takes one at a
    /// time.
    out: Option<usize>,
}

impl Attendant {
    pub(crate) const fn new(brokers: usize) -> Self {
        Self {
            brokers,
            asked: None,
            out: None,
        }
    }
}

impl Client for Attendant {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        world.is_removing &= self.out.is_some();
        // Two voters do not survive the loss of a disk.
        let has_spare_voter =
            3 < world.voters || world.lost_disk.is_none() && world.leaving.is_none();
        let is_over = world.is_healing;
        if self.asked.is_some() || (is_over && self.out.is_none()) {
            return None;
        }
        if !is_over && 0 < world.random.u32(..400) {
            return None;
        }
        let (broker, verb) = match self.out {
            Some(broker) => (broker, Verb::Undrain),
            None if world.random.bool() || !has_spare_voter => {
                (world.random.usize(..self.brokers), Verb::Drain)
            }
            None => (world.random.usize(..self.brokers), Verb::Remove),
        };
        self.asked = Some(verb);
        if verb == Verb::Remove {
            world.is_removing = true;
            world.once_removed.insert(broker);
        }
        // Remember the broker now, because the response may be lost.
        self.out = Some(broker);
        let (key, value) = match verb {
            Verb::Drain => (DRAINED, "true"),
            Verb::Remove => (LEAVING, "true"),
            Verb::Undrain => (LEAVING, "false"),
        };
        let mut configs = vec![AlterableConfig {
            name: key.to_owned(),
            config_operation: 0,
            value: Some(value.to_owned()),
        }];
        if verb == Verb::Undrain {
            configs.extend([CORDONED, DRAINED].map(|key| AlterableConfig {
                name: key.to_owned(),
                config_operation: 1,
                value: None,
            }));
        }
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: BROKER,
                resource_name: (broker + 1).to_string(),
                configs,
            }],
            validate_only: false,
        };
        Some(encode(&request, VERSION))
    }

    #[allow(clippy::match_same_arms)]
    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let response = decode::<IncrementalAlterConfigsRequest>(answer, VERSION)?;
        let verb = self.asked.take().ok_or("nothing was asked")?;
        let is_done = response
            .responses
            .iter()
            .all(|it| !it.error_code.is_error());
        let is_registered = |at: usize| {
            world
                .metadata
                .brokers
                .keys()
                .any(|id| id.0 == at as i32 + 1)
        };
        match verb {
            // The removal of an unregistered broker is complete, and cannot be cancelled.
            Verb::Undrain if is_done || !self.out.is_some_and(is_registered) => self.out = None,
            Verb::Undrain => {}
            Verb::Drain if is_done => world.count(Event::Drain),
            Verb::Remove if is_done => world.count(Event::Removal),
            // A deposed controller reports an error, and its successor may commit the change.
            Verb::Drain | Verb::Remove => {}
        }
        Ok(())
    }

    fn lose_connection(&mut self, _world: &mut World) {
        self.asked = None;
    }
}
