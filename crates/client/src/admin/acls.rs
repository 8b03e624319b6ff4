//! Access rules (ACLs). The numeric codes are defined in [`odradek_protocol::acl`].

use odradek_protocol::{
    acl::{ANY, LITERAL},
    messages::{
        create_acls::{AclCreation, CreateAclsRequest},
        delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
        describe_acls::DescribeAclsRequest,
    },
};

use super::Admin;
use crate::{cluster::Target, error::Error};

/// An access rule and its resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclBinding {
    /// The resource that the rule applies to.
    pub resource: AclResource,
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// The client's host; `*` for any host.
    pub host: String,
    /// The operation; 2 for all of them.
    pub operation: i8,
    /// Whether it is denied (2) or allowed (3).
    pub permission: i8,
}

/// The resource pattern of a rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclResource {
    /// The type, such as 2 for a topic.
    pub resource_type: i8,
    /// The name, or a prefix of names.
    pub name: String,
    /// 3 if `name` is a literal name, 4 if it is a prefix.
    pub pattern_type: i8,
}

/// A filter for rules. A field that is `None` or 1 matches everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of resource.
    pub resource_type: i8,
    /// The name in the rule.
    pub name: Option<String>,
    /// The pattern type; 2 matches every rule that applies to the name.
    pub pattern_type: i8,
    /// The principal.
    pub principal: Option<String>,
    /// The client's host.
    pub host: Option<String>,
    /// The operation.
    pub operation: i8,
    /// Whether it is denied or allowed.
    pub permission: i8,
}

impl Default for AclFilter {
    /// Every rule.
    fn default() -> Self {
        Self {
            resource_type: ANY,
            name: None,
            pattern_type: ANY,
            principal: None,
            host: None,
            operation: ANY,
            permission: ANY,
        }
    }
}

impl Default for AclResource {
    fn default() -> Self {
        Self {
            resource_type: ANY,
            name: String::new(),
            pattern_type: LITERAL,
        }
    }
}

impl Admin {
    /// The rules that match a filter.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<AclBinding>, Error> {
        const WHAT: &str = "describe ACLs";
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type,
            resource_name_filter: filter.name.clone(),
            pattern_type_filter: filter.pattern_type,
            principal_filter: filter.principal.clone(),
            host_filter: filter.host.clone(),
            operation: filter.operation,
            permission_type: filter.permission,
        };
        let asked = self.ask(
            WHAT,
            Target::Any,
            |_| Ok(request.clone()),
            |answer| {
                Error::check(WHAT, answer.error_code, answer.error_message)?;
                let resources = answer.resources.into_iter();
                let rules = resources.flat_map(|resource| {
                    let about = AclResource {
                        resource_type: resource.resource_type,
                        name: resource.resource_name,
                        pattern_type: resource.pattern_type,
                    };
                    resource.acls.into_iter().map(move |rule| AclBinding {
                        resource: about.clone(),
                        principal: rule.principal,
                        host: rule.host,
                        operation: rule.operation,
                        permission: rule.permission_type,
                    })
                });
                Ok(rules.collect())
            },
        );
        asked.await
    }

    /// Adds rules. Returns the error of the first refused rule; the other rules may have been
    /// added.
    pub async fn create_acls(&self, rules: &[AclBinding]) -> Result<(), Error> {
        const WHAT: &str = "add ACLs";
        let creations = rules.iter().map(|rule| AclCreation {
            resource_type: rule.resource.resource_type,
            resource_name: rule.resource.name.clone(),
            resource_pattern_type: rule.resource.pattern_type,
            principal: rule.principal.clone(),
            host: rule.host.clone(),
            operation: rule.operation,
            permission_type: rule.permission,
        });
        let request = CreateAclsRequest {
            creations: creations.collect(),
        };
        let asked = self.change(
            WHAT,
            Target::Controller,
            |_| Ok(request.clone()),
            |answer| {
                let mut results = answer.results.into_iter();
                results.try_for_each(|it| Error::check(WHAT, it.error_code, it.error_message))
            },
        );
        asked.await
    }

    /// Removes the rules that match the filters, and returns them.
    pub async fn delete_acls(&self, filters: &[AclFilter]) -> Result<Vec<AclBinding>, Error> {
        const WHAT: &str = "remove ACLs";
        let wanted = filters.iter().map(|filter| DeleteAclsFilter {
            resource_type_filter: filter.resource_type,
            resource_name_filter: filter.name.clone(),
            pattern_type_filter: filter.pattern_type,
            principal_filter: filter.principal.clone(),
            host_filter: filter.host.clone(),
            operation: filter.operation,
            permission_type: filter.permission,
        });
        let request = DeleteAclsRequest {
            filters: wanted.collect(),
        };
        let asked = self.change(
            WHAT,
            Target::Controller,
            |_| Ok(request.clone()),
            |answer| {
                let mut removed = Vec::new();
                for result in answer.filter_results {
                    Error::check(WHAT, result.error_code, result.error_message)?;
                    removed.extend(result.matching_acls.into_iter().map(|rule| AclBinding {
                        resource: AclResource {
                            resource_type: rule.resource_type,
                            name: rule.resource_name,
                            pattern_type: rule.pattern_type,
                        },
                        principal: rule.principal,
                        host: rule.host,
                        operation: rule.operation,
                        permission: rule.permission_type,
                    }));
                }
                Ok(removed)
            },
        );
        asked.await
    }
}
