//! Administration of a cluster. Each call is one request, with a result for each item.
//!
//! - [`topics`]: create, describe, grow and delete topics
//! - [`eligible_leaders`]: the replicas that may lead when no replica is in sync
//! - [`configs`]: describe and change configurations
//! - [`cluster`]: the brokers and their API versions
//! - `reachability`: the brokers that answer now
//! - [`features`]: the feature levels of the cluster
//! - [`log_dirs`]: the brokers' log directories and their replicas
//! - [`load`]: the size and the traffic of each replica
//! - [`groups`], [`group_offsets`], [`group_state`]: consumer groups and their committed offsets
//! - [`share_groups`]: the members and start offsets of share groups
//! - [`by_coordinator`]: requests about many groups at once
//! - [`listing`]: lists from all coordinators, with their gaps
//! - `change`: sends changes, and tells a failure from an unknown outcome
//! - `leaders`: sends requests about partitions to their leaders
//! - [`offsets`]: the start and end offsets of partitions, and offsets by time
//! - [`records`]: delete the oldest records
//! - [`restores`]: bring a topic back from the backup
//! - [`mirrors`]: copy topics from another cluster, and promote them
//! - [`elections`], [`reassignments`]: elect leaders and move partitions
//! - [`quorum`]: the metadata quorum
//! - [`acls`], [`users`]: access rules and SCRAM credentials
//! - [`quotas`]: the limits of users, client ids and addresses
//! - [`producers`]: the producer state of partitions
//! - [`transactions`]: list transactions and abort hanging ones
//!
//! A call is repeated after temporary errors, for at most `default.api.timeout.ms`. If a broker
//! refuses an item permanently, the refusal is the result of this item. A change that fails may
//! still take effect, which [`Error::change_outcome`] tells.

pub mod acls;
pub mod by_coordinator;
mod change;
pub mod cluster;
pub mod configs;
pub mod elections;
pub mod eligible_leaders;
pub mod features;
pub mod group_offsets;
pub mod group_state;
pub mod groups;
pub(crate) mod leaders;
pub mod listing;
pub mod load;
pub mod log_dirs;
pub mod mirrors;
pub mod offsets;
pub mod producers;
pub mod quorum;
pub mod quotas;
mod reachability;
pub mod reassignments;
pub mod records;
pub mod restores;
pub mod share_groups;
pub mod topics;
pub mod transactions;
pub mod users;

use std::{borrow::Borrow, collections::BTreeMap, sync::Arc};

use odradek_connection::Connection;
use odradek_protocol::request::Request;

pub use self::offsets::TopicPartition;
use crate::{
    cluster::{
        Bootstrap, Cluster, Target,
        image::{ClusterImage, Wanted},
    },
    config::ClientConfig,
    error::Error,
};

/// An admin client for one cluster. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Admin {
    pub(crate) cluster: Arc<Cluster>,
}

impl Admin {
    /// Connects only when the first call needs it.
    pub fn new(config: ClientConfig) -> Self {
        Self {
            cluster: Cluster::new(config),
        }
    }

    /// Like [`new`](Self::new), for a program that runs beside its bootstrap broker. That broker
    /// gets the requests that any broker could answer, so no other broker can delay them.
    pub fn beside_broker(config: ClientConfig) -> Self {
        Self {
            cluster: Cluster::through(config, Bootstrap::PreferredBrokers),
        }
    }

    /// Like [`new`](Self::new), but `bootstrap_servers` are controller listeners, as with Kafka's
    /// `bootstrap.controllers` (KIP-919). The calls about the quorum, features, configs, ACLs and
    /// reassignments work without a broker. Descriptions of the cluster list the controllers.
    pub fn of_controllers(config: ClientConfig) -> Self {
        Self {
            cluster: Cluster::through(config, Bootstrap::Controllers),
        }
    }

    /// The connection to a broker, or to any reachable broker, for requests that have no method
    /// here. A failure is not retried. Only our own tools call it: the message types change with
    /// each protocol version.
    #[doc(hidden)]
    pub async fn connection(&self, broker: Option<i32>) -> Result<Connection, Error> {
        let target = broker.map_or(Target::Any, Target::Broker);
        self.cluster.connect(target).await
    }

    pub(crate) async fn refresh(
        &self,
        what: &str,
        wanted: Wanted,
    ) -> Result<Arc<ClusterImage>, Error> {
        let attempt = || self.cluster.refresh(&wanted);
        let timeout = self.cluster.config().api_timeout;
        self.cluster.retrying(what, timeout, attempt).await
    }

    /// Sends the request to `target` and passes the response to `read`. Retries retriable errors.
    pub(crate) async fn ask<R: Request, T>(
        &self,
        what: &str,
        target: Target<'_>,
        request: impl Fn(&Connection) -> Result<R, Error>,
        read: impl Fn(R::Response) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let attempt = async || {
            let connection = self.cluster.connect(target).await?;
            let request = request(&connection)?;
            read(connection.call(&request).await?)
        };
        let timeout = self.cluster.config().api_timeout;
        self.cluster.retrying(what, timeout, attempt).await
    }

    /// How long a broker may wait for a change before it responds.
    pub(crate) fn timeout_ms(&self) -> i32 {
        let timeout = self.cluster.config().request_timeout.as_millis();
        timeout.try_into().unwrap_or(i32::MAX)
    }
}

/// The result for each item of one request: its own result, or the error of the whole request.
fn outcomes<K: Ord + Clone, T>(
    items: impl IntoIterator<Item = impl Borrow<K>>,
    answered: Result<BTreeMap<K, Result<T, Error>>, Error>,
    name: impl Fn(&K) -> String,
) -> BTreeMap<K, Result<T, Error>> {
    let (mut answered, failed) = match answered {
        Ok(answered) => (answered, None),
        Err(error) => (BTreeMap::new(), Some(error)),
    };
    let each = items.into_iter().map(|item| {
        let item = item.borrow();
        let outcome = answered.remove(item).unwrap_or_else(|| {
            let missing = || Error::Incomplete(name(item));
            Err(failed.clone().unwrap_or_else(missing))
        });
        (item.clone(), outcome)
    });
    each.collect()
}
