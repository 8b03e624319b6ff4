//! Compares a KafkaUser with the account that the brokers have, and lists the changes. Pure.

use odradek_client::{
    Secret,
    admin::{
        acls::{AclBinding, AclResource},
        quotas::QuotaKind,
    },
};
use odradek_protocol::acl::{
    ALLOW, CLUSTER_NAME, DENY, EVERY_OPERATION, LITERAL, Operation, PREFIXED, ResourceType,
};

use super::names::principal;
use crate::{
    brokers::accounts::{Account, Change},
    crd::user::{Acl, AclOperation, AclResourceType, Credential, KafkaUser, Quotas},
};

/// No client has this address.
const NO_HOST: &str = "0.0.0.0";

/// The account that a KafkaUser describes, with these quotas.
pub(super) fn wanted(user: &KafkaUser, quotas: Quotas) -> Account {
    let spec = &user.spec;
    let principal = principal(user);
    let acls = spec.acls.iter();
    let quotas = [
        (QuotaKind::Produce, quotas.producer_byte_rate),
        (QuotaKind::Fetch, quotas.consumer_byte_rate),
        (QuotaKind::Request, quotas.request_percentage),
        (
            QuotaKind::ControllerMutation,
            quotas.controller_mutation_rate,
        ),
    ];
    let quotas = quotas
        .into_iter()
        .filter(|_| spec.group.is_none())
        .filter_map(|(kind, limit)| Some((kind, limit? as f64)));
    Account {
        has_password: spec.authentication == Credential::Scram,
        has_foreign_password: false,
        acls: acls.flat_map(|acl| bindings(acl, &principal)).collect(),
        quotas: quotas.collect(),
    }
}

/// An account without rights, whose revocation gives nobody more. It keeps its deny ACLs, because a
/// certificate still logs in. If the cluster `is_open` without ACLs, a marker keeps each resource
/// closed.
pub(super) fn placeholder(existing: &Account, is_open: bool) -> Account {
    let denies = |acl: &&AclBinding| acl.permission == DENY && !is_marker(acl);
    let marked = existing.acls.iter().filter(|it| is_open || denies(it));
    let markers = marked.map(|acl| AclBinding {
        host: NO_HOST.to_owned(),
        operation: EVERY_OPERATION,
        permission: DENY,
        ..acl.clone()
    });
    let kept = existing.acls.iter().filter(denies).cloned();
    Account {
        acls: markers.chain(kept).collect(),
        ..Account::default()
    }
}

/// Whether this ACL shows that its account is a [`placeholder`].
pub(super) fn is_marker(acl: &AclBinding) -> bool {
    acl.permission == DENY && acl.host == NO_HOST
}

/// The changes from `existing` to `wanted`, with `new_password` if the brokers lack it.
///
/// The order matters, because clients are connected and any change may fail. New ACLs that deny
/// come before those that allow. Old ACLs are deleted after the new ones are created, so a right
/// that both give is never missing. A new user can log in only when its limits are set. Rights that
/// the user may not have end first, so a change that the brokers refuse cannot preserve them.
pub(super) fn changes(
    existing: &Account,
    wanted: &Account,
    new_password: Option<Secret>,
    may_have: impl Fn(&AclBinding) -> bool,
) -> Vec<Change> {
    let mut changes = Vec::new();
    if existing.has_password && !wanted.has_password {
        changes.push(Change::Password(None));
    }
    let old = existing.acls.difference(&wanted.acls).cloned();
    let (old, revoked): (Vec<_>, Vec<_>) =
        old.partition(|acl| acl.permission == DENY || may_have(acl));
    if !revoked.is_empty() {
        changes.push(Change::DeleteAcls(revoked));
    }
    let new = wanted.acls.difference(&existing.acls).cloned();
    let (denying, allowing): (Vec<_>, Vec<_>) = new.partition(|acl| acl.permission == DENY);
    let new = [denying, allowing]
        .into_iter()
        .filter(|acls| !acls.is_empty());
    changes.extend(new.map(Change::CreateAcls));
    if !old.is_empty() {
        changes.push(Change::DeleteAcls(old));
    }
    if existing.quotas != wanted.quotas {
        let removed = existing
            .quotas
            .keys()
            .filter(|kind| !wanted.quotas.contains_key(kind));
        let set = wanted
            .quotas
            .iter()
            .map(|(kind, limit)| (*kind, Some(*limit)));
        changes.push(Change::Quotas(
            removed.map(|kind| (*kind, None)).chain(set).collect(),
        ));
    }
    if new_password.is_some() {
        changes.push(Change::Password(new_password));
    }
    changes
}

/// One ACL of Kafka's for each operation.
fn bindings(acl: &Acl, principal: &str) -> impl Iterator<Item = AclBinding> {
    let resource = resource(acl.resource, acl.name.as_deref(), acl.prefix.as_deref());
    acl.operations.iter().map(move |operation| AclBinding {
        resource: resource.clone(),
        principal: principal.to_owned(),
        host: acl.host.as_deref().unwrap_or("*").to_owned(),
        operation: number(*operation),
        permission: if acl.deny { DENY } else { ALLOW },
    })
}

/// Kafka's pattern for a name or a prefix. The cluster has neither.
pub(super) fn resource(
    type_: AclResourceType,
    name: Option<&str>,
    prefix: Option<&str>,
) -> AclResource {
    let resource_type = match type_ {
        AclResourceType::Topic => ResourceType::Topic,
        AclResourceType::Group => ResourceType::Group,
        AclResourceType::TransactionalId => ResourceType::TransactionalId,
        AclResourceType::Cluster => ResourceType::Cluster,
    };
    AclResource {
        resource_type: resource_type.number(),
        name: prefix.or(name).unwrap_or(CLUSTER_NAME).to_owned(),
        pattern_type: if prefix.is_some() { PREFIXED } else { LITERAL },
    }
}

/// Kafka's number of an operation.
pub(super) fn number(operation: AclOperation) -> i8 {
    let operation = match operation {
        AclOperation::All => return EVERY_OPERATION,
        AclOperation::Read => Operation::Read,
        AclOperation::Write => Operation::Write,
        AclOperation::Create => Operation::Create,
        AclOperation::Delete => Operation::Delete,
        AclOperation::Alter => Operation::Alter,
        AclOperation::Describe => Operation::Describe,
        AclOperation::DescribeConfigs => Operation::DescribeConfigs,
        AclOperation::AlterConfigs => Operation::AlterConfigs,
        AclOperation::IdempotentWrite => Operation::IdempotentWrite,
    };
    operation.number()
}
