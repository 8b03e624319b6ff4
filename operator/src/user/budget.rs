//! Keeps the account of a KafkaUser within the budget of its namespace. Pure.

use std::collections::BTreeSet;

use odradek_client::admin::acls::AclBinding;
use odradek_protocol::acl::{ALLOW, DENY, EVERY_OPERATION, Operation, ResourceType};

use super::error::UserError;
use crate::crd::{budget::Budget, user::Quotas};

/// The quotas that the user gets. One above the budget is lowered to it, and named in the error.
pub(super) fn quotas(asked: Quotas, budget: &Budget) -> (Quotas, Option<UserError>) {
    let [default, max] = [budget.default_quotas, budget.max_quotas].map(Option::unwrap_or_default);
    let mut excesses = Vec::new();
    let mut limit = |field: &str, of: fn(Quotas) -> Option<i64>| {
        if let (Some(asked), Some(max)) = (of(asked), of(max))
            && max < asked
        {
            excesses.push(format!("{field} is {asked}, but at most {max} is allowed"));
        }
        of(asked)
            .or_else(|| of(default))
            .into_iter()
            .chain(of(max))
            .min()
    };
    let quotas = Quotas {
        producer_byte_rate: limit("producerByteRate", |it| it.producer_byte_rate),
        consumer_byte_rate: limit("consumerByteRate", |it| it.consumer_byte_rate),
        request_percentage: limit("requestPercentage", |it| it.request_percentage),
        controller_mutation_rate: limit("controllerMutationRate", |it| it.controller_mutation_rate),
    };
    let error = (!excesses.is_empty()).then(|| UserError::OverBudget(excesses.join("; ")));
    (quotas, error)
}

/// The denials that keep clients from enlarging any topic, or creating that of a KafkaTopic.
/// `is_declared` says whether an ACL is for one such topic.
pub(super) fn denials(
    acls: &BTreeSet<AclBinding>,
    is_declared: impl Fn(&AclBinding) -> bool,
) -> Vec<AclBinding> {
    let allowing = (acls.iter()).filter(|it| {
        it.permission == ALLOW && it.resource.resource_type == ResourceType::Topic.number()
    });
    let denials = allowing.flat_map(|acl| {
        let creating = is_declared(acl).then_some(Operation::Create);
        let enlarging = [Operation::Alter, Operation::AlterConfigs];
        let operations = creating.into_iter().chain(enlarging).map(Operation::number);
        let allowed = operations.filter(|it| [*it, EVERY_OPERATION].contains(&acl.operation));
        allowed.map(|operation| AclBinding {
            operation,
            permission: DENY,
            ..acl.clone()
        })
    });
    denials.collect()
}
