//! Faults of the network that leave every broker alive. Among other faults they test safety. In a
//! recovered cluster they test progress: every partition must take a record while the fault lasts.

use odradek_protocol::BrokerId;

use super::MIN_IN_SYNC;
use crate::{
    clients::World,
    faults::Event,
    host::{Host, Port},
    network::Network,
    trace::Trace,
};

/// How often the clients ask for the leaders again.
const REFRESH_MS: u64 = 500;

/// A fault that has begun.
#[derive(Debug, Clone, Copy)]
pub(super) struct GreyFailure {
    host: usize,
    /// The blocked port; `None` if connections were dropped.
    port: Option<Port>,
    began_ms: u64,
}

impl GreyFailure {
    /// Half of the faults strike the active controller.
    pub(super) fn inject(
        hosts: &[Host],
        network: &Network,
        world: &mut World,
        trace: &mut Trace,
    ) -> Self {
        let is_active = |host: &Host| host.broker().is_some_and(|it| it.voter_sets().is_some());
        let controller = hosts
            .iter()
            .position(is_active)
            .filter(|_| world.random.bool());
        let host = controller.unwrap_or_else(|| world.random.usize(..hosts.len()));
        let port = [None, Some(Port::Clients), Some(Port::Controllers)][world.random.usize(..3)];
        if let Some(port) = port {
            network.block(host, port);
            world.count(Event::BlockedPort);
        } else {
            network.drop_flows(host);
            world.count(Event::DroppedFlows);
        }
        let failure = Self {
            host,
            port,
            began_ms: world.now_ms,
        };
        trace.note(world.now_ms, || format!("fault: {}", failure.name()));
        failure
    }

    /// Whether every partition has taken a record. Call it each millisecond.
    pub(super) fn check_progress(self, world: &mut World) -> Result<bool, String> {
        // Earlier records prove nothing: a controller fences only after the session timeout.
        let (from_ms, until_ms) = match self.port {
            None => (500, 10_000),
            Some(_) => (4000, 25_000),
        };
        let passed_ms = world.now_ms - self.began_ms;
        if passed_ms == from_ms {
            world.write_everywhere();
            // A voter that gets no metadata is fenced, and some partitions have no spare replica.
            let fenced =
                (self.port == Some(Port::Controllers)).then_some(BrokerId(self.host as i32 + 1));
            world.unwritten.retain(|place| {
                let topic = world.metadata.topic(world.history.name(*place));
                let partition = topic.and_then(|it| it.partition(place.partition));
                let replicas = partition.iter().flat_map(|it| &it.replicas);
                MIN_IN_SYNC <= replicas.filter(|id| Some(**id) != fenced).count()
            });
        }
        if passed_ms.is_multiple_of(REFRESH_MS) {
            world.refresh_leaders();
        }
        if until_ms < passed_ms {
            let stuck = world.unwritten.iter().map(|place| {
                let topic = world.metadata.topic(world.history.name(*place));
                (place, topic.and_then(|it| it.partition(place.partition)))
            });
            let name = self.name();
            let stuck: Vec<_> = stuck.collect();
            return Err(format!(
                "{until_ms} ms after {name}, no record can be written to {stuck:?}"
            ));
        }
        Ok(from_ms <= passed_ms && world.unwritten.is_empty())
    }

    fn name(self) -> String {
        let id = self.host + 1;
        match self.port {
            Some(port) => format!("the port {port:?} of broker {id} was blocked"),
            None => format!("the connections of broker {id} were dropped"),
        }
    }
}
