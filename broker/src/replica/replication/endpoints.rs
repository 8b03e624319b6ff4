//! The requests that replication sends to other brokers and to the relay, as traits.
//!
//! **Invariant:** each request gets a response or an error in limited time. An implementation of
//! these traits never repeats a request.

use std::{fmt, pin::Pin, sync::Arc};

use futures_util::future::BoxFuture;
use odradek_metadata::log_start::LogStartChange;
use odradek_protocol::{
    BrokerId,
    messages::{
        alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
        fetch::{FetchRequest, FetchResponse},
        relay_fetch::RelayFetchResponse,
    },
};
use odradek_replication::relay::Bypass;

pub(crate) use crate::peer::brokers::Unreachable;
use crate::replica::partition::Partition;

/// The replica id with which a broker reads committed records from any replica. It is that of
/// Kafka's debugging consumer.
pub(crate) const SCRUB_REPLICA_ID: i32 = -2;

/// The future of a response. It may be dropped.
pub(crate) type Asking<'a, T> = Pin<Box<dyn Future<Output = Result<T, Unreachable>> + Send + 'a>>;

/// The purpose of a connection. Each connection answers its requests in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FetcherKind {
    /// For replicas that keep up. A commit may wait for them, so nothing may delay them.
    Steady,
    /// For those of them that download their records, which would delay the others.
    Relay,
    /// For replicas that are far behind. They fetch many records, and no commit waits for them.
    CatchUp,
    /// For the scrub, which also reads followers.
    Scrub,
}

impl FetcherKind {
    /// The route for a follower. A replica that lacks committed records is not in sync, so no
    /// commit waits for it. Before the first response the lag is unknown, and the replica may be in
    /// sync. So it gets the steady route.
    fn of(partition: &Partition) -> Self {
        if 0 < partition.replica_lag() {
            Self::CatchUp
        } else if partition.is_relayed() && partition.relay().direct_for().is_none() {
            Self::Relay
        } else {
            Self::Steady
        }
    }
}

/// One connection to a leader, and the task that fetches on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) leader: BrokerId,
    /// Below `num.replica.fetchers`.
    pub(crate) fetcher: u32,
    pub(crate) kind: FetcherKind,
}

impl Route {
    pub(super) fn of(partition: &Partition, leader: BrokerId, fetchers: u32) -> Self {
        // The indexes of one leader's partitions often have a common divisor, so they are hashed.
        let topic = partition.identity().topic_id.as_u128() as u32;
        let hash = topic
            .wrapping_add_signed(partition.index())
            .wrapping_mul(0x9e37_79b9);
        let kind = FetcherKind::of(partition);
        // Each further fetcher would read the same objects again.
        let fetchers = if kind == FetcherKind::Relay {
            1
        } else {
            fetchers
        };
        Self {
            leader,
            fetcher: ((u64::from(hash) * u64::from(fetchers)) >> 32) as u32,
            kind,
        }
    }
}

/// The leaders of the partitions that this broker follows.
pub(crate) trait LeaderEndpoint: fmt::Debug + Send + Sync {
    /// Fetches from a leader, which knows this broker as a member of its cluster. The request names
    /// topics by id, so its version is at least 13. The records are in memory.
    fn fetch(&self, route: Route, request: FetchRequest) -> Asking<'_, FetchResponse>;
}

/// The downloads for [`FetcherKind::Relay`].
pub(crate) trait RelayEndpoint: fmt::Debug + Send + Sync {
    /// The rack with which the next fetch asks for chunks, or the reason to ask for records.
    fn rack_for_fetch(&self, leader: BrokerId) -> Result<String, Bypass>;

    /// Replaces references with their records, or with none.
    fn fill(&self, leader: BrokerId, response: RelayFetchResponse) -> BoxFuture<'_, FetchResponse>;

    /// Counts the response to a fetch that has asked for records.
    fn count_direct_response(&self, reason: Bypass, response: &FetchResponse);
}

/// The active controller, on this or another broker.
pub(crate) trait ControllerEndpoint: fmt::Debug + Send + Sync {
    /// Proposes in-sync sets.
    fn alter_partitions(
        &self,
        request: AlterPartitionRequest,
    ) -> Asking<'_, AlterPartitionResponse>;

    /// Commits the log starts of partitions that this broker leads.
    fn raise_log_starts(&self, log_starts: Vec<LogStartChange>) -> Asking<'_, ()>;
}

/// Replication's endpoints for the leaders and the controller.
#[derive(Debug, Clone)]
pub(crate) struct Endpoints {
    pub(crate) leaders: Arc<dyn LeaderEndpoint>,
    pub(crate) controller: Arc<dyn ControllerEndpoint>,
    /// A second connection, for proposals whose answer may wait for a planned election.
    pub(crate) controller_for_moves: Arc<dyn ControllerEndpoint>,
}
