//! DescribeAcls, CreateAcls and DeleteAcls: the ACLs (access rules) in the metadata.
//!
//! Without an authorizer ACLs have no effect, so these requests are refused. The error messages are
//! the same as Apache Kafka's, because some clients look for that text.
//!
//! Only the Kubernetes operator may use them all the same. It stores the ACLs of its users before
//! the first broker enforces them, or that broker would deny these users.

use odradek_metadata::{
    AccessRule, ResourcePattern,
    decide::{
        Refusal,
        acls::{Binding, RuleFilter},
    },
};
use odradek_protocol::{
    ErrorCode,
    messages::{
        create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{
            DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
            DeleteAclsResponse,
        },
        describe_acls::{
            AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
        },
    },
};

use crate::api::{context::RequestContext, error_code};

const NOTHING_TO_DESCRIBE: &str = "No Authorizer is configured on the broker";
const NOTHING_TO_CHANGE: &str = "No Authorizer is configured.";

/// The subject of the operator's certificate.
const OPERATOR: &str = "CN=operator,O=odradek";

fn is_served(ctx: &RequestContext) -> bool {
    ctx.services.authorizer.is_some() || ctx.connection.principal().name() == OPERATOR
}

fn no_authorizer(message: &str) -> Refusal {
    Refusal::new(ErrorCode::SecurityDisabled, message)
}

/// Describes the ACLs that match the filter, grouped by resource.
pub(in crate::api) async fn describe(
    ctx: &RequestContext,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    let filter = RuleFilter {
        resource_type: request.resource_type_filter,
        name: request.resource_name_filter,
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter,
        host: request.host_filter,
        operation: request.operation,
        permission: request.permission_type,
    };
    let checked = if is_served(ctx) {
        filter.check()
    } else {
        Err(no_authorizer(NOTHING_TO_DESCRIBE))
    };
    if let Err(refusal) = checked {
        return DescribeAclsResponse {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..Default::default()
        };
    }
    let image = ctx.services.metadata.image();
    let all = image.acls.iter();
    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    let mut current = None;
    for (pattern, rule) in all.filter(|(pattern, rule)| filter.matches(pattern, rule)) {
        if current != Some(pattern) {
            current = Some(pattern);
            resources.push(DescribeAclsResource {
                resource_type: pattern.resource_type,
                resource_name: pattern.name.to_string(),
                pattern_type: pattern.pattern_type,
                acls: Vec::new(),
            });
        }
        if let Some(resource) = resources.last_mut() {
            resource.acls.push(AclDescription {
                principal: rule.principal.to_string(),
                host: rule.host.to_string(),
                operation: rule.operation,
                permission_type: rule.permission,
            });
        }
    }
    DescribeAclsResponse {
        resources,
        ..Default::default()
    }
}

/// Creates ACLs. Each ACL has its own result.
pub(in crate::api) async fn create(
    ctx: &RequestContext,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let rules: Vec<_> = request.creations.into_iter().map(binding).collect();
    let wanted = rules.len();
    let created = if is_served(ctx) {
        let created = ctx.services.metadata.create_access_rules(rules).await;
        created.unwrap_or_else(|error| vec![Err(error_code::of_change(&error)); wanted])
    } else {
        vec![Err(no_authorizer(NOTHING_TO_CHANGE)); wanted]
    };
    let added = created.iter().filter(|created| created.is_ok()).count();
    if 0 < added {
        tracing::info!(principal = %ctx.connection.principal(), added, "access rules were added");
    }
    let results = created.into_iter().map(|created| match created {
        Ok(()) => AclCreationResult::default(),
        Err(refusal) => AclCreationResult {
            error_code: refusal.code,
            error_message: Some(refusal.message),
        },
    });
    CreateAclsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

/// Deletes the ACLs that match each filter, and returns them.
pub(in crate::api) async fn delete(
    ctx: &RequestContext,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let filters: Vec<_> = request.filters.into_iter().map(rule_filter).collect();
    let wanted = filters.len();
    let deleted = if is_served(ctx) {
        let deleted = ctx.services.metadata.delete_access_rules(filters).await;
        deleted.unwrap_or_else(|error| vec![Err(error_code::of_change(&error)); wanted])
    } else {
        vec![Err(no_authorizer(NOTHING_TO_CHANGE)); wanted]
    };
    let removed: usize = deleted.iter().flatten().map(Vec::len).sum();
    if 0 < removed {
        let principal = ctx.connection.principal();
        tracing::info!(%principal, removed, "access rules were removed");
    }
    let filter_results = deleted.into_iter().map(|deleted| match deleted {
        Ok(rules) => DeleteAclsFilterResult {
            matching_acls: rules.into_iter().map(removed_rule).collect(),
            ..Default::default()
        },
        Err(refusal) => DeleteAclsFilterResult {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..Default::default()
        },
    });
    DeleteAclsResponse {
        filter_results: filter_results.collect(),
        ..Default::default()
    }
}

fn binding(wanted: AclCreation) -> Binding {
    let pattern = ResourcePattern {
        resource_type: wanted.resource_type,
        pattern_type: wanted.resource_pattern_type,
        name: wanted.resource_name.into(),
    };
    let rule = AccessRule {
        principal: wanted.principal.into(),
        host: wanted.host.into(),
        operation: wanted.operation,
        permission: wanted.permission_type,
    };
    (pattern, rule)
}

fn rule_filter(wanted: DeleteAclsFilter) -> RuleFilter {
    RuleFilter {
        resource_type: wanted.resource_type_filter,
        name: wanted.resource_name_filter,
        pattern_type: wanted.pattern_type_filter,
        principal: wanted.principal_filter,
        host: wanted.host_filter,
        operation: wanted.operation,
        permission: wanted.permission_type,
    }
}

fn removed_rule((pattern, rule): Binding) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        resource_type: pattern.resource_type,
        resource_name: pattern.name.to_string(),
        pattern_type: pattern.pattern_type,
        principal: rule.principal.to_string(),
        host: rule.host.to_string(),
        operation: rule.operation,
        permission_type: rule.permission,
        ..Default::default()
    }
}
