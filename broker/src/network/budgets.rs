//! Decides which memory budget a request needs, how much of it, and for how long.
//!
//! Clients and brokers have a set of budgets each.
//!
//! | Budget | Held until | The holder waits for |
//! |---|---|---|
//! | `produce` | the append | its sender, the disk, a transaction coordinator |
//! | `requests` | the response is sent | its peer, the broker's work, `responses` |
//! | `requests`, for brokers, JoinGroup and SyncGroup | the frame has arrived | its sender |
//! | `responses` | the response is sent | its reader |
//! | `read_ahead`, `send_buffers` | | anything: who gets none does without, and never waits |
//!
//! Once a response is built, its request keeps only as much as that response occupies.
//!
//! **Invariant:** no holder waits for something that needs its own budget or an earlier one in the
//! table, except for a fetch, which ends its wait early. So a Produce request holds nothing while
//! it waits for its followers, and a JoinGroup request nothing while it waits for other members.

use std::sync::Arc;

use odradek_config::Config;
use odradek_protocol::Decoder;

use super::{
    buffer_pool,
    memory_budget::{MemoryBudget, Priority},
};
use crate::api::Kind;

/// A connection may always hold this much of a request. Heartbeats and commits fit, so they never
/// wait for memory.
pub(crate) const FREE_REQUEST_BYTES: usize = 4 << 10;

/// A connection may always hold this much of a response: one TLS record.
pub(crate) const FREE_RESPONSE_BYTES: usize = 16 << 10;

/// A waiting fetch keeps about 600 bytes for each partition, which has 30 in the request.
const FETCH_BYTES_PER_FRAME_BYTE: usize = 20;

/// A client's fetch needs no reservation up to this size, which most of them have.
const FREE_FETCH_BYTES: usize = 1 << 10;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Budgets {
    pub(crate) produce: Arc<MemoryBudget>,
    pub(crate) requests: Arc<MemoryBudget>,
    pub(crate) responses: Arc<MemoryBudget>,
    pub(crate) read_ahead: Arc<MemoryBudget>,
    pub(crate) send_buffers: Arc<MemoryBudget>,
    /// The long poll of one follower must not delay another one, so brokers reserve only arriving
    /// frames. The size of the cluster bounds the rest.
    reserves_work: bool,
}

/// The memory that a request has to reserve before its body is read.
#[derive(Debug)]
pub(crate) struct Need<'a> {
    pub(crate) budget: &'a Arc<MemoryBudget>,
    pub(crate) bytes: usize,
    pub(crate) until: Until,
    /// A long poll keeps its memory however fast its peer is.
    pub(crate) priority_max: Priority,
}

/// When a request returns its reservation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// The handler may keep a slice of the frame for any time, as Raft's log does.
    FrameHasArrived,
    FrameIsDropped,
    ResponseIsSent,
}

impl Budgets {
    /// The budgets that all clients share.
    pub(crate) fn of_clients(config: &Config) -> Self {
        let memory = &config.memory;
        let produce = config.network.request_bytes_budget;
        let unless_unlimited = |bytes| MemoryBudget::new(produce.map_or(usize::MAX, |_| bytes));
        Self {
            produce: MemoryBudget::new(produce.unwrap_or(usize::MAX)),
            requests: unless_unlimited(memory.other_requests),
            responses: unless_unlimited(memory.responses),
            read_ahead: unless_unlimited(memory.read_ahead),
            send_buffers: MemoryBudget::new(memory.send_buffers),
            reserves_work: true,
        }
    }

    /// The budgets of connections that have shown to be a broker's.
    pub(crate) fn of_brokers(config: &Config) -> Self {
        let eighths = |count| MemoryBudget::new(config.memory.broker_requests / 8 * count);
        Self {
            produce: eighths(1),
            requests: eighths(1),
            responses: eighths(1),
            read_ahead: eighths(1),
            send_buffers: eighths(4),
            reserves_work: false,
        }
    }

    /// Budgets for clients, of `bytes` each.
    #[cfg(test)]
    pub(crate) fn for_test(bytes: usize) -> Self {
        Self {
            produce: MemoryBudget::new(bytes),
            requests: MemoryBudget::new(bytes),
            responses: MemoryBudget::new(bytes),
            read_ahead: MemoryBudget::new(bytes),
            send_buffers: MemoryBudget::new(bytes),
            reserves_work: true,
        }
    }

    /// The need of a request of `frame_bytes`, if it has any.
    pub(crate) fn need(&self, kind: Kind, frame_bytes: usize) -> Option<Need<'_>> {
        let (budget, work_factor) = match kind {
            // A connection has many of these in flight, so small ones count too.
            Kind::Produce => (&self.produce, 0),
            Kind::Fetch if self.reserves_work && FREE_FETCH_BYTES < frame_bytes => {
                (&self.requests, FETCH_BYTES_PER_FRAME_BYTE)
            }
            _ if frame_bytes <= FREE_REQUEST_BYTES => return None,
            Kind::Other if self.reserves_work => {
                (&self.requests, Decoder::ELEMENT_BYTES_PER_FRAME_BYTE)
            }
            _ => (&self.requests, 0),
        };
        Some(Need {
            budget,
            bytes: buffer_pool::capacity_for(frame_bytes) + frame_bytes * work_factor,
            until: if kind == Kind::Produce {
                Until::FrameIsDropped
            } else if work_factor == 0 {
                Until::FrameHasArrived
            } else {
                Until::ResponseIsSent
            },
            priority_max: if kind == Kind::Fetch && self.reserves_work {
                Priority::Unrated
            } else {
                Priority::Small
            },
        })
    }

    /// Every budget.
    pub(crate) fn all(&self) -> [&MemoryBudget; 5] {
        [
            &self.produce,
            &self.requests,
            &self.responses,
            &self.read_ahead,
            &self.send_buffers,
        ]
    }

    /// The bytes in all budgets.
    pub(crate) fn used_bytes(&self) -> usize {
        self.all().iter().map(|budget| budget.used_bytes()).sum()
    }
}
