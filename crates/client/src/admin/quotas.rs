//! Quotas of users, client ids and addresses (KIP-546).

use std::collections::BTreeMap;

pub use odradek_protocol::quota::QuotaKind;
use odradek_protocol::{
    messages::{
        alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData},
        describe_client_quotas::{ComponentData, DescribeClientQuotasRequest, EntityData},
    },
    primitives::Float64,
    quota::{CLIENT_ID, IP, MATCH_ANY, MATCH_DEFAULT, MATCH_NAME, USER},
};

use super::Admin;
use crate::{cluster::Target, error::Error};

/// The limits of one entity, each in the unit of its kind.
pub type Quotas = BTreeMap<QuotaKind, f64>;

/// The owner of quotas: a user, a client id, both together, or an address.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    /// The user name, without `User:`.
    pub user: Option<EntityName>,
    /// The `client.id`.
    pub client_id: Option<EntityName>,
    /// The IP address. Brokers refuse an address together with another part.
    pub ip: Option<EntityName>,
}

/// One part of a [`QuotaEntity`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName {
    /// Each user, client id or address that has no quota of its own.
    Default,
    /// The user, client id or address with this name.
    Named(String),
}

/// Selects entities. The default filter selects all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuotaFilter {
    /// The condition on the user.
    pub user: Option<EntityMatch>,
    /// The condition on the client id.
    pub client_id: Option<EntityMatch>,
    /// The condition on the address.
    pub ip: Option<EntityMatch>,
    /// Whether to leave out entities that have a part without a condition.
    pub strict: bool,
}

/// A condition on one part of an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntityMatch {
    /// The entity has this part, with any name or as the default.
    Any,
    /// The part is exactly this one.
    Exactly(EntityName),
}

impl Admin {
    /// The quotas of the entities that the filter selects. Entities without quotas are left out,
    /// and so are keys that this client does not know.
    ///
    /// Fails with `ClusterAuthorizationFailed` without the right DescribeConfigs on the cluster.
    pub async fn describe_client_quotas(
        &self,
        filter: &QuotaFilter,
    ) -> Result<BTreeMap<QuotaEntity, Quotas>, Error> {
        const WHAT: &str = "describe quotas";
        let asked = self.ask(
            WHAT,
            Target::Any,
            |_| Ok(filter.to_wire()),
            |answer| {
                Error::check(WHAT, answer.error_code, answer.error_message)?;
                let entries = answer.entries.into_iter().flatten().filter_map(|entry| {
                    let values = entry.values.iter();
                    let known =
                        values.filter_map(|it| Some((QuotaKind::from_key(&it.key)?, it.value.0)));
                    Some((QuotaEntity::from_wire(entry.entity)?, known.collect()))
                });
                Ok(entries.collect())
            },
        );
        asked.await
    }

    /// Sets quotas of an entity; `None` removes a quota. The broker makes all changes or none.
    /// Removing a quota that is not set is no error.
    ///
    /// Fails with `InvalidRequest` if a limit is not positive, a byte or connection rate is not a
    /// whole number, or the entity cannot have this kind of quota. Fails with
    /// `ClusterAuthorizationFailed` without the right AlterConfigs on the cluster.
    pub async fn alter_client_quotas(
        &self,
        entity: &QuotaEntity,
        changes: &[(QuotaKind, Option<f64>)],
    ) -> Result<(), Error> {
        const WHAT: &str = "change quotas";
        let ops = changes.iter().map(|(kind, limit)| OpData {
            key: kind.key().to_owned(),
            value: Float64(limit.unwrap_or_default()),
            remove: limit.is_none(),
        });
        let request = AlterClientQuotasRequest {
            entries: vec![EntryData {
                entity: entity.to_wire(),
                ops: ops.collect(),
            }],
            validate_only: false,
        };
        let asked = self.change(
            WHAT,
            Target::Controller,
            |_| Ok(request.clone()),
            |answer| {
                let mut results = answer.entries.into_iter();
                results.try_for_each(|it| Error::check(WHAT, it.error_code, it.error_message))
            },
        );
        asked.await
    }
}

impl QuotaEntity {
    /// All clients of the user with this name.
    pub fn user(name: impl Into<String>) -> Self {
        Self {
            user: Some(EntityName::Named(name.into())),
            ..Self::default()
        }
    }

    fn to_wire(&self) -> Vec<EntityData> {
        let parts = [
            (USER, &self.user),
            (CLIENT_ID, &self.client_id),
            (IP, &self.ip),
        ];
        let parts = parts.into_iter().filter_map(|(entity_type, name)| {
            let entity_name = match name.as_ref()? {
                EntityName::Default => None,
                EntityName::Named(name) => Some(name.clone()),
            };
            Some(EntityData {
                entity_type: entity_type.to_owned(),
                entity_name,
            })
        });
        parts.collect()
    }

    /// `None` if a part has an unknown type.
    fn from_wire(parts: Vec<EntityData>) -> Option<Self> {
        let mut entity = Self::default();
        for part in parts {
            let name = part
                .entity_name
                .map_or(EntityName::Default, EntityName::Named);
            match part.entity_type.as_str() {
                USER => entity.user = Some(name),
                CLIENT_ID => entity.client_id = Some(name),
                IP => entity.ip = Some(name),
                _ => return None,
            }
        }
        Some(entity)
    }
}

impl QuotaFilter {
    /// Selects this entity and no other.
    pub fn exactly(entity: QuotaEntity) -> Self {
        Self {
            user: entity.user.map(EntityMatch::Exactly),
            client_id: entity.client_id.map(EntityMatch::Exactly),
            ip: entity.ip.map(EntityMatch::Exactly),
            strict: true,
        }
    }

    fn to_wire(&self) -> DescribeClientQuotasRequest {
        let parts = [
            (USER, &self.user),
            (CLIENT_ID, &self.client_id),
            (IP, &self.ip),
        ];
        let components = parts.into_iter().filter_map(|(entity_type, condition)| {
            let (match_type, name) = match condition.as_ref()? {
                EntityMatch::Any => (MATCH_ANY, None),
                EntityMatch::Exactly(EntityName::Default) => (MATCH_DEFAULT, None),
                EntityMatch::Exactly(EntityName::Named(name)) => (MATCH_NAME, Some(name.clone())),
            };
            Some(ComponentData {
                entity_type: entity_type.to_owned(),
                match_type,
                r#match: name,
            })
        });
        DescribeClientQuotasRequest {
            components: components.collect(),
            strict: self.strict,
        }
    }
}
