//! The quotas of users, client ids and addresses, and which of them applies to a client.
//!
//! **Invariant:** every entity in the image has at least one quota.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use imbl::OrdMap;
use odradek_protocol::{
    messages::describe_client_quotas::EntityData,
    primitives::Float64,
    quota::{CLIENT_ID, IP, QuotaKind, USER},
};

use crate::records::{ClientQuotaRecord, RecordError};

/// All quotas.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct QuotasImage {
    by_entity: OrdMap<QuotaEntity, BTreeMap<QuotaKind, f64>>,
}

/// The owner of quotas.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaEntity {
    /// A user, a client id, or both.
    Client {
        /// The user name, without `User:`.
        user: Option<EntityName>,
        /// The `client.id`.
        client_id: Option<EntityName>,
    },
    /// One address; `None` for each address that has no quota of its own.
    Address(Option<IpAddr>),
}

/// The user or the client id of a [`QuotaEntity`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName {
    /// Each name that has no quota of its own.
    Default,
    /// This name. `<default>` is a name like any other.
    Named(Arc<str>),
}

/// Why a list of parts is not an entity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EntityError {
    /// The types of the parts do not fit together, or one is unknown.
    #[error("an entity must be a user, a client-id, both of them, or an ip")]
    Types,
    /// A name is empty.
    #[error("the name of an entity must not be empty")]
    EmptyName,
    /// The name of an `ip` entity is not an IP address.
    #[error("{0:.255} is not an IP address")]
    NoAddress(String),
}

/// The quota that applies to a client, and which clients share it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ClientQuota {
    /// The limit, in the unit of the kind.
    pub limit: f64,
    /// Whether each user has its own limit. Otherwise all users share it.
    pub is_per_user: bool,
    /// Whether each client id has its own limit. Otherwise all client ids share it.
    pub is_per_client_id: bool,
}

impl QuotasImage {
    /// Whether no quota is set.
    pub fn is_empty(&self) -> bool {
        self.by_entity.is_empty()
    }

    /// All entities with their limits.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &BTreeMap<QuotaKind, f64>)> {
        self.by_entity.iter()
    }

    /// The limit that is set for exactly this entity.
    pub fn limit(&self, entity: &QuotaEntity, kind: QuotaKind) -> Option<f64> {
        self.by_entity.get(entity)?.get(&kind).copied()
    }

    /// The most specific quota of each kind (KIP-55). A name wins over the default, and the default
    /// wins over an entity without that part. The user is compared before the client id.
    pub fn of_client(&self, user: &str, client_id: &str) -> BTreeMap<QuotaKind, ClientQuota> {
        let choices = |name: &str| {
            let named = EntityName::Named(name.into());
            [Some(named), Some(EntityName::Default), None]
        };
        let client_ids = choices(client_id);
        let mut quotas = BTreeMap::new();
        for user in choices(user) {
            for client_id in &client_ids {
                let entity = QuotaEntity::Client {
                    user: user.clone(),
                    client_id: client_id.clone(),
                };
                for (&kind, &limit) in self.by_entity.get(&entity).into_iter().flatten() {
                    quotas.entry(kind).or_insert_with(|| ClientQuota {
                        limit,
                        is_per_user: user.is_some(),
                        is_per_client_id: client_id.is_some(),
                    });
                }
            }
        }
        quotas
    }

    /// How many connections per second the address may open (KIP-612).
    pub fn of_address(&self, address: IpAddr) -> Option<f64> {
        let limit = |address| {
            self.limit(
                &QuotaEntity::Address(address),
                QuotaKind::ConnectionCreation,
            )
        };
        limit(Some(address)).or_else(|| limit(None))
    }

    pub(super) fn apply(&mut self, record: ClientQuotaRecord) -> Result<(), RecordError> {
        let entity = QuotaEntity::from_parts(&record.entity);
        let (Ok(entity), Some(kind)) = (entity, QuotaKind::from_key(&record.key)) else {
            return Err(RecordError::UnknownQuota(record.key));
        };
        let mut limits = self.by_entity.remove(&entity).unwrap_or_default();
        if record.is_removed {
            limits.remove(&kind);
        } else {
            limits.insert(kind, record.value.0);
        }
        if !limits.is_empty() {
            self.by_entity.insert(entity, limits);
        }
        Ok(())
    }

    /// The records that set all quotas.
    pub(super) fn records(&self) -> impl Iterator<Item = ClientQuotaRecord> {
        self.iter().flat_map(|(entity, limits)| {
            let limits = limits.iter();
            limits.map(move |(kind, limit)| entity.record(*kind, Some(*limit)))
        })
    }
}

impl QuotaEntity {
    /// Reads an entity of a request or a record. The order of the parts does not matter.
    pub fn from_parts(parts: &[EntityData]) -> Result<Self, EntityError> {
        let mut typed: Vec<_> = parts
            .iter()
            .map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()))
            .collect();
        typed.sort_unstable();
        let name = |name: Option<&str>| match name {
            None => Ok(Some(EntityName::Default)),
            Some("") => Err(EntityError::EmptyName),
            Some(name) => Ok(Some(EntityName::Named(name.into()))),
        };
        let (user, client_id) = match typed[..] {
            [(USER, user)] => (name(user)?, None),
            [(CLIENT_ID, client_id)] => (None, name(client_id)?),
            [(CLIENT_ID, client_id), (USER, user)] => (name(user)?, name(client_id)?),
            [(IP, None)] => return Ok(Self::Address(None)),
            [(IP, Some(text))] => {
                let address = text.parse::<IpAddr>();
                let address = address.map_err(|_| EntityError::NoAddress(text.to_owned()))?;
                return Ok(Self::Address(Some(address.to_canonical())));
            }
            _ => return Err(EntityError::Types),
        };
        Ok(Self::Client { user, client_id })
    }

    /// The entity in the form that responses and records use.
    pub fn to_parts(&self) -> Vec<EntityData> {
        let part = |entity_type: &str, entity_name| EntityData {
            entity_type: entity_type.to_owned(),
            entity_name,
        };
        match self {
            Self::Address(address) => vec![part(IP, address.map(|it| it.to_string()))],
            Self::Client { user, client_id } => [(USER, user), (CLIENT_ID, client_id)]
                .into_iter()
                .filter_map(|(entity_type, name)| match name.as_ref()? {
                    EntityName::Default => Some(part(entity_type, None)),
                    EntityName::Named(name) => Some(part(entity_type, Some(name.to_string()))),
                })
                .collect(),
        }
    }

    /// The record that sets a quota of this entity, or removes it if `limit` is `None`.
    pub(crate) fn record(&self, kind: QuotaKind, limit: Option<f64>) -> ClientQuotaRecord {
        ClientQuotaRecord {
            entity: self.to_parts(),
            key: kind.key().to_owned(),
            value: Float64(limit.unwrap_or_default()),
            is_removed: limit.is_none(),
        }
    }
}
