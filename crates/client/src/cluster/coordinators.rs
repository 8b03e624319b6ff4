//! Finds the coordinators of groups and transactions.
//!
//! Nothing is cached, because a coordinator moves with the leader of a partition.

use std::collections::BTreeMap;

use odradek_connection::{Address, Connection};
use odradek_protocol::{
    ErrorCode,
    messages::find_coordinator::{
        Coordinator as FoundCoordinator, FindCoordinatorRequest, FindCoordinatorResponse,
    },
};

use super::{Cluster, pool::Purpose};
use crate::error::Error;

/// The first version of FindCoordinator that asks about several keys (KIP-699).
const FIND_SEVERAL_VERSION: i16 = 4;

/// The key type of FindCoordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A consumer group.
    Group = 0,
    /// A transactional id.
    Transaction = 1,
}

/// The broker that keeps a group's members and offsets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Coordinator {
    /// Its `node.id`.
    pub id: i32,
    /// Where it listens.
    pub address: Address,
}

impl Cluster {
    /// The coordinator of each group or transactional id. An old broker that accepts only one name
    /// per request gets one request for each name.
    pub(crate) async fn find_coordinators(
        &self,
        kind: Kind,
        names: &[String],
    ) -> Result<BTreeMap<String, Result<Coordinator, Error>>, Error> {
        self.ask_any(|connection| ask_for(connection, kind, names))
            .await
    }

    /// The coordinator of one group or transactional id.
    pub(crate) async fn find_coordinator(
        &self,
        kind: Kind,
        name: &str,
    ) -> Result<Coordinator, Error> {
        let found = self.find_coordinators(kind, &[name.to_owned()]).await?;
        let missing = || Error::Incomplete(what(name));
        found.into_values().next().ok_or_else(missing)?
    }

    /// A connection to a group's coordinator.
    pub(super) async fn coordinator(&self, group: &str) -> Result<Connection, Error> {
        let coordinator = self.find_coordinator(Kind::Group, group).await?;
        self.connect_to(&coordinator).await
    }

    /// A connection to that coordinator.
    pub(crate) async fn connect_to(&self, coordinator: &Coordinator) -> Result<Connection, Error> {
        self.open(coordinator.id, &coordinator.address, Purpose::Requests)
            .await
    }

    /// A connection to the coordinator for requests that wait for the other members of a group.
    pub(crate) async fn connect_to_join(
        &self,
        coordinator: &Coordinator,
    ) -> Result<Connection, Error> {
        self.open(coordinator.id, &coordinator.address, Purpose::Membership)
            .await
    }
}

async fn ask_for(
    connection: Connection,
    kind: Kind,
    names: &[String],
) -> Result<BTreeMap<String, Result<Coordinator, Error>>, Error> {
    let version = connection.version_of::<FindCoordinatorRequest>()?;
    let mut found = BTreeMap::new();
    if FIND_SEVERAL_VERSION <= version {
        let request = FindCoordinatorRequest {
            key_type: kind as i8,
            coordinator_keys: names.to_vec(),
            ..Default::default()
        };
        let answer = connection.call(&request).await?;
        let each = answer.coordinators.into_iter();
        found.extend(each.map(|it| (it.key.clone(), coordinator(it))));
    } else {
        for name in names {
            let request = FindCoordinatorRequest {
                key_type: kind as i8,
                key: name.clone(),
                ..Default::default()
            };
            let answer = connection.call(&request).await?;
            found.insert(name.clone(), coordinator(only(name, answer)));
        }
    }
    Ok(found)
}

/// Converts a single-key response to an entry of a multi-key response.
fn only(name: &str, answer: FindCoordinatorResponse) -> FoundCoordinator {
    FoundCoordinator {
        key: name.to_owned(),
        node_id: answer.node_id,
        host: answer.host,
        port: answer.port,
        error_code: answer.error_code,
        error_message: answer.error_message,
    }
}

fn coordinator(found: FoundCoordinator) -> Result<Coordinator, Error> {
    Error::check(what(&found.key), found.error_code, found.error_message)?;
    let Ok(port) = u16::try_from(found.port) else {
        return Err(Error::Refused {
            what: what(&found.key),
            code: ErrorCode::CoordinatorNotAvailable,
            message: None,
        });
    };
    Ok(Coordinator {
        id: found.node_id,
        address: Address::new(found.host, port),
    })
}

fn what(name: &str) -> String {
    format!("find the coordinator of {name}")
}
