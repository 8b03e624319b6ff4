//! Tells a delayed request of a producer from a current one, by the connection that carries it.
//!
//! Before KIP-890 many transactions share one epoch, so a request does not say to which of them it
//! belongs. But a connection keeps its requests in order, and a client that gives up on a request
//! repeats it on a new connection.
//!
//! **Invariant:** a request takes effect only if its producer cannot have moved on to another
//! connection. So its connection is the newest that the producer has used here, and it was opened
//! after the previous coordinator, to which the producer may have moved.
//!
//! The broker closes the connection of a refused request. A client that still waits there sends the
//! request again on a new connection, so a wrong suspicion costs only a reconnect.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use crate::transaction::ProducerIdentity;

/// A producer is forgotten after one or two such times without a request. That is far above the
/// default of `connections.max.idle.ms`, which closes its abandoned connections.
const MEMORY: Duration = Duration::from_hours(1);

/// A client's connection. A later one compares as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection {
    pub opened_at: Instant,
    /// Orders the connections of the same instant.
    pub id: u64,
}

/// The request came on a connection that its producer may have abandoned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the producer may have moved on to a newer connection")]
pub struct OldConnection;

/// The newest connections of the producers of one coordinator, in one leader epoch.
#[derive(Debug)]
pub struct ConnectionOrder {
    /// When this coordinator took over, unless it is the first one.
    took_over_at: Option<Instant>,
    /// By producer id and epoch, with the time of the last request.
    newest: BTreeMap<(i64, i16), (Connection, Instant)>,
    pruned_at: Instant,
}

impl ConnectionOrder {
    /// For a coordinator that begins `now`, in this leader epoch of its log.
    pub fn new(coordinator_epoch: i32, now: Instant) -> Self {
        Self {
            took_over_at: (0 < coordinator_epoch).then_some(now),
            newest: BTreeMap::new(),
            pruned_at: now,
        }
    }

    /// Checks a request and notes its connection. Call it under the lock that orders the changes.
    pub fn admit(
        &mut self,
        producer: ProducerIdentity,
        connection: Connection,
        now: Instant,
    ) -> Result<(), OldConnection> {
        let key = (producer.id, producer.epoch);
        let is_replaced = self.newest.get(&key).is_some_and(|it| connection < it.0);
        if is_replaced || Some(connection.opened_at) < self.took_over_at {
            return Err(OldConnection);
        }
        self.newest.insert(key, (connection, now));
        if self.pruned_at + MEMORY <= now {
            self.pruned_at = now;
            self.newest
                .retain(|_, (_, used_at)| now < *used_at + MEMORY);
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "connection_order_tests.rs"]
mod tests;
