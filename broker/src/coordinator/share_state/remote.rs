//! Sends operations to the coordinators on other brokers.
//!
//! One request is in flight for each broker, group and kind of operation. The operations that
//! arrive meanwhile share the next request. The number of waiting callers bounds the queues.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{BrokerId, ErrorCode};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{
    operation::{Key, Operation, OperationResult, SharePartitionId, State},
    wire::{Delete, Each, Initialize, Read, StateRequest, Summarize, Write},
};
use crate::{machine::tasks::Tasks, peer::brokers::BrokerConnections};

/// A request takes no more operations once it has this many partitions and ranges. It then stays
/// below the size limit of requests.
const ENTRIES_MAX: usize = 10_000;

/// A connection serves one request at a time, so the groups are spread over several.
const LANES: u8 = 8;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    broker: BrokerId,
    group: Arc<str>,
    operation: Operation,
}

type Waiting = ((SharePartitionId, State), oneshot::Sender<OperationResult>);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Remote {
    peers: BrokerConnections<u8>,
    /// A route has an entry as long as it has a task.
    waiting: Mutex<BTreeMap<Route, Vec<Waiting>>>,
    pub(super) tasks: Tasks,
}

impl Remote {
    pub(super) fn new(peers: BrokerConnections<u8>) -> Arc<Self> {
        Arc::new(Self {
            peers,
            waiting: Mutex::default(),
            tasks: Tasks::default(),
        })
    }

    /// Tries once. If the future is dropped, the operation may still take effect.
    pub(super) async fn call(
        self: &Arc<Self>,
        broker: BrokerId,
        key: &Key,
        operation: Operation,
        asked: State,
    ) -> OperationResult {
        let (reply, outcome) = oneshot::channel();
        let route = Route {
            broker,
            group: Arc::clone(&key.group),
            operation,
        };
        let start = |route: &Route| {
            let sending = Arc::clone(self).send_all(route.clone());
            let Tasks { tracker, stop } = &self.tasks;
            tracker.spawn(stop.clone().run_until_cancelled_owned(sending));
            Vec::new()
        };
        let next = ((key.id, asked), reply);
        self.waiting
            .lock()
            .entry(route)
            .or_insert_with_key(start)
            .push(next);
        outcome
            .await
            .unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
    }

    async fn send_all(self: Arc<Self>, route: Route) {
        while let Some(next) = self.take(&route) {
            let (asked, replies): (_, Vec<_>) = next.into_iter().unzip();
            let outcomes = match route.operation {
                Operation::Initialize => self.send::<Initialize>(&route, asked).await,
                Operation::Read => self.send::<Read>(&route, asked).await,
                Operation::Write => self.send::<Write>(&route, asked).await,
                Operation::Delete => self.send::<Delete>(&route, asked).await,
                Operation::Summarize => self.send::<Summarize>(&route, asked).await,
            };
            for (reply, outcome) in replies.into_iter().zip(outcomes.unwrap_or_default()) {
                // The caller may have stopped waiting.
                let _ = reply.send(outcome);
            }
        }
    }

    /// The operations of the next request. `None` ends the route's task.
    fn take(&self, route: &Route) -> Option<Vec<Waiting>> {
        let mut routes = self.waiting.lock();
        let waiting = routes.get_mut(route)?;
        waiting.retain(|(_, reply)| !reply.is_closed());
        if waiting.is_empty() {
            routes.remove(route);
            return None;
        }
        let mut entries = 0;
        let fits = |((_, asked), _): &mut Waiting| {
            let has_room = entries < ENTRIES_MAX;
            entries += 1 + asked.state_batches.len();
            has_room
        };
        Some(waiting.extract_if(.., fits).collect())
    }

    /// `None` if the broker does not answer.
    async fn send<R: StateRequest>(
        &self,
        route: &Route,
        asked: Each<State>,
    ) -> Option<Vec<OperationResult>> {
        let lane = route.group.bytes().fold(0, u8::wrapping_add) % LANES;
        let connection = self.peers.to(route.broker, lane).await.ok()?;
        let response = connection.call(&R::new(&route.group, asked)).await;
        response.ok().map(R::outcomes)
    }
}
