//! The names and ACLs that a KafkaUser outside its cluster's namespace may have. Pure.
//!
//! A namespace has the user names, groups and transactional ids with its prefix, and the topics of
//! its KafkaTopics. Everything else needs a grant of the cluster's owner. The prefix gives no
//! topics, because any namespace may create a topic of any name.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

use odradek_client::admin::acls::{AclBinding, AclResource};
use odradek_protocol::acl::{
    DENY, EVERY_NAME, EVERY_OPERATION, LITERAL, Operation, PREFIXED, ResourceType,
};

use super::{
    error::UserError,
    names::{self, SHARED_NAMES},
    plan,
};
use crate::{
    brokers::accounts::GROUP,
    crd::{
        cluster::KafkaClusterSpec,
        grants::{Grant, NAMESPACE},
        user::KafkaUser,
    },
};

/// The most refused ACLs that a message lists.
const LISTED_MAX: usize = 3;

/// The transactional id of the leader of Kafka Connect's workers is this and their group (KIP-618).
pub(crate) const CONNECT_LEADER: &str = "connect-cluster-";

/// The rights of one namespace in one cluster.
pub(super) struct Tenant<'a> {
    namespace: &'a str,
    cluster: &'a KafkaClusterSpec,
    /// The namespace of each topic that a KafkaTopic owns.
    topic_owners: &'a BTreeMap<String, String>,
}

impl<'a> Tenant<'a> {
    /// `None` for a user in the cluster's own namespace, which has no limits.
    pub(super) fn of(
        user: &'a KafkaUser,
        cluster: &'a KafkaClusterSpec,
        topic_owners: &'a BTreeMap<String, String>,
    ) -> Option<Self> {
        names::is_tenant(user).then(|| Self {
            namespace: names::namespace(user),
            cluster,
            topic_owners,
        })
    }

    /// Whether the cluster's owner has given this account to the namespace.
    pub(super) fn is_granted(&self, account: &str) -> bool {
        let mut granted = self.grants().flat_map(|grant| &grant.user_names);
        granted.any(|it| it.replace(NAMESPACE, self.namespace) == account)
    }

    /// Refuses an account that does not belong to the namespace.
    pub(super) fn check_name(&self, account: &str) -> Result<(), UserError> {
        // Rules for principals often turn `CN=NAME` into `NAME`, so both forms count as one.
        let short = |name: &str| name.strip_prefix("CN=").unwrap_or(name).to_owned();
        let super_users = self.cluster.authorization.super_users.iter();
        let mut super_users = super_users.filter_map(|it| it.trim().strip_prefix("User:"));
        let name = short(account);
        let prefix = names::prefix(self.namespace);
        let message = if SHARED_NAMES.contains(&name.as_str())
            || super_users.any(|it| short(it) == name)
        {
            format!(
                "only the cluster's own namespace may have the name {account}: choose another \
                 spec.userName"
            )
        } else if name.starts_with(&prefix) || self.is_granted(account) {
            return Ok(());
        } else if account.starts_with(GROUP) {
            format!(
                "the group does not belong to this namespace: ask the cluster's owner for \
                 {account} in the userNames of spec.allowedNamespaces.grants"
            )
        } else {
            format!(
                "the name {account} does not belong to this namespace: begin spec.userName with \
                 {prefix}, or ask the cluster's owner for the name in spec.allowedNamespaces.grants"
            )
        };
        Err(UserError::NameNotAllowed(message))
    }

    /// Whether the namespace may have this ACL. A denial has limits too: with
    /// `allow.everyone.if.no.acl.found`, any ACL closes its resource for all other users.
    pub(super) fn may_have(&self, acl: &AclBinding) -> bool {
        let expand =
            |text: &Option<String>| Some(text.as_ref()?.replace(NAMESPACE, self.namespace));
        let mut granted = self.grants().flat_map(|grant| &grant.acls);
        self.owns(&acl.resource)
            || granted.any(|it| {
                let name = expand(&it.name);
                let prefix = expand(&it.prefix);
                let resource = plan::resource(it.resource, name.as_deref(), prefix.as_deref());
                let mut operations = it.operations.iter().copied().map(plan::number);
                covers(&resource, &acl.resource)
                    && (acl.permission == DENY || operations.any(|it| implies(it, acl.operation)))
            })
    }

    /// Removes the ACLs that the namespace may not have, and names them in the error. A removed
    /// denial takes the rights that it limits with it, so the user never gets more than it asks.
    pub(super) fn restrict(&self, acls: &mut BTreeSet<AclBinding>) -> Result<(), UserError> {
        let refused: BTreeSet<AclBinding>;
        (*acls, refused) = take(acls).into_iter().partition(|acl| self.may_have(acl));
        if refused.is_empty() {
            return Ok(());
        }
        for denial in refused.iter().filter(|acl| acl.permission == DENY) {
            acls.retain(|acl| {
                let one = &denial.resource;
                let other = &acl.resource;
                acl.permission == DENY || !(covers(one, other) || covers(other, one))
            });
        }
        let mut listed: Vec<_> = refused.iter().take(LISTED_MAX).map(describe).collect();
        if LISTED_MAX < refused.len() {
            listed.push(format!("and {} more", refused.len() - LISTED_MAX));
        }
        Err(UserError::AclNotAllowed(format!(
            "this namespace may not have the ACLs {}: name only topics of its KafkaTopics, and \
             groups and transactional ids that begin with {}, or ask the cluster's owner for the \
             rights in spec.allowedNamespaces.grants",
            listed.join(", "),
            names::prefix(self.namespace)
        )))
    }

    fn grants(&self) -> impl Iterator<Item = &Grant> {
        let all = self.cluster.allowed_namespaces.iter();
        all.flat_map(|it| &it.grants)
            .filter(|grant| grant.namespace.matches(self.namespace))
    }

    /// Whether this is one topic of the namespace's KafkaTopics.
    pub(super) fn has_topic(&self, resource: &AclResource) -> bool {
        let owner = self.topic_owners.get(&resource.name);
        resource.resource_type == ResourceType::Topic.number()
            && resource.pattern_type == LITERAL
            && owner.is_some_and(|it| it == self.namespace)
    }

    fn owns(&self, resource: &AclResource) -> bool {
        let has_prefix = |name: &str| name.starts_with(&names::prefix(self.namespace));
        match ResourceType::from_number(resource.resource_type) {
            Some(ResourceType::Group) => has_prefix(&resource.name),
            Some(ResourceType::TransactionalId) => {
                let group = resource.name.strip_prefix(CONNECT_LEADER);
                has_prefix(&resource.name)
                    || resource.pattern_type == LITERAL && group.is_some_and(has_prefix)
            }
            _ => self.has_topic(resource),
        }
    }
}

/// Whether `wide` matches every name that `narrow` matches.
fn covers(wide: &AclResource, narrow: &AclResource) -> bool {
    let is_every_name = |it: &AclResource| it.pattern_type == LITERAL && it.name == EVERY_NAME;
    let has_prefix = wide.pattern_type == PREFIXED && narrow.name.starts_with(&wide.name);
    wide.resource_type == narrow.resource_type
        && (wide == narrow || is_every_name(wide) || has_prefix && !is_every_name(narrow))
}

/// Whether the brokers allow `asked` to a user that has an ACL for `granted`.
fn implies(granted: i8, asked: i8) -> bool {
    use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    granted == asked
        || granted == EVERY_OPERATION
        || matches!(
            [granted, asked].map(Operation::from_number),
            [Some(Read | Write | Delete | Alter), Some(Describe)]
                | [Some(AlterConfigs), Some(DescribeConfigs)]
        )
}

/// Such as `Read on Topic orders`.
fn describe(acl: &AclBinding) -> String {
    let operation = Operation::from_number(acl.operation);
    let operation = operation.map_or_else(|| "All".to_owned(), |it| format!("{it:?}"));
    let type_ = ResourceType::from_number(acl.resource.resource_type);
    let type_ = type_.map_or_default(|it| format!("{it:?}"));
    let deny = if acl.permission == DENY { "deny " } else { "" };
    let is_prefix = acl.resource.pattern_type == PREFIXED;
    let prefix = if is_prefix { "prefix " } else { "" };
    format!("{deny}{operation} on {type_} {prefix}{}", acl.resource.name)
}

#[cfg(test)]
#[path = "tenant_tests.rs"]
mod tests;
