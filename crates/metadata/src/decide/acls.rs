//! Creates and deletes ACLs.

use std::collections::BTreeSet;

use odradek_protocol::{
    ErrorCode,
    acl::{
        ALLOW, ANY, CLUSTER_NAME, DENY, EVERY_NAME, EVERY_OPERATION, LITERAL, MATCH, Operation,
        PREFIXED, ResourceType,
    },
};

use super::Refusal;
use crate::{
    authorization::address_range,
    image::{AccessRule, MetadataImage, ResourcePattern, access_rule_record},
    records::{AccessRuleRecord, Record},
};

/// The longest resource name, principal or host in a rule, in bytes.
const TEXT_BYTES_MAX: usize = 10_000;

/// An ACL binding: a resource pattern and a rule.
pub type Binding = (ResourcePattern, AccessRule);

/// Selects rules. A `None` matches everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleFilter {
    /// Kafka's number; 1 for any type of resource.
    pub resource_type: i8,
    /// The name in the rule.
    pub name: Option<String>,
    /// Kafka's number: 3 for literal, 4 for prefixed, 1 for both, 2 for every rule that applies to
    /// the name.
    pub pattern_type: i8,
    /// The principal in the rule.
    pub principal: Option<String>,
    /// The host in the rule.
    pub host: Option<String>,
    /// Kafka's number; 1 for any.
    pub operation: i8,
    /// Kafka's number; 1 for both.
    pub permission: i8,
}

impl RuleFilter {
    /// Refuses unknown numbers.
    pub fn check(&self) -> Result<(), Refusal> {
        let invalid = |what: &str, number: i8| {
            let message = format!("Invalid {what} {number} in the filter.");
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        };
        if self.resource_type != ANY && ResourceType::from_number(self.resource_type).is_none() {
            return invalid("resource type", self.resource_type);
        }
        if ![ANY, MATCH, LITERAL, PREFIXED].contains(&self.pattern_type) {
            return invalid("pattern type", self.pattern_type);
        }
        if self.operation != ANY && !is_operation(self.operation) {
            return invalid("operation", self.operation);
        }
        if ![ANY, DENY, ALLOW].contains(&self.permission) {
            return invalid("permission type", self.permission);
        }
        Ok(())
    }

    /// Whether the filter matches this rule.
    pub fn matches(&self, pattern: &ResourcePattern, rule: &AccessRule) -> bool {
        let is = |wanted: &Option<String>, text: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted == text)
        };
        (self.resource_type == ANY || self.resource_type == pattern.resource_type)
            && self.names(pattern)
            && is(&self.principal, &rule.principal)
            && is(&self.host, &rule.host)
            && (self.operation == ANY || self.operation == rule.operation)
            && (self.permission == ANY || self.permission == rule.permission)
    }

    fn names(&self, pattern: &ResourcePattern) -> bool {
        if ![ANY, MATCH, pattern.pattern_type].contains(&self.pattern_type) {
            return false;
        }
        let Some(name) = &self.name else {
            return true;
        };
        let is_same = **name == *pattern.name;
        match (self.pattern_type, pattern.pattern_type) {
            (MATCH, PREFIXED) => name.starts_with(&*pattern.name),
            (MATCH, _) => is_same || &*pattern.name == EVERY_NAME,
            _ => is_same,
        }
    }
}

/// Adds rules. Each has its own result. A rule that already exists is not an error.
pub fn create_rules(image: &MetadataImage, rules: &[Binding]) -> Vec<Result<Vec<Record>, Refusal>> {
    let rules = rules.iter().map(|(pattern, rule)| {
        check(pattern, rule)?;
        if image.acls.contains(pattern, rule) {
            return Ok(Vec::new());
        }
        Ok(vec![access_rule_record(pattern, rule).into()])
    });
    rules.collect()
}

/// Removes the rules that the filters match, and returns the removed rules for each filter.
pub fn delete_rules(
    image: &MetadataImage,
    filters: &[RuleFilter],
) -> (Vec<Record>, Vec<Result<Vec<Binding>, Refusal>>) {
    let mut gone = BTreeSet::<Binding>::new();
    let filters = filters.iter().map(|filter| {
        filter.check()?;
        let all = image.acls.iter();
        let matching = all.filter(|(pattern, rule)| filter.matches(pattern, rule));
        let matching = matching.map(|(pattern, rule)| (pattern.clone(), rule.clone()));
        // Skip the rules that an earlier filter has removed.
        let matching: Vec<_> = matching.filter(|binding| !gone.contains(binding)).collect();
        gone.extend(matching.iter().cloned());
        Ok(matching)
    });
    let outcome = filters.collect();
    let records = gone.into_iter().map(|(pattern, rule)| {
        let record = access_rule_record(&pattern, &rule);
        AccessRuleRecord {
            is_removed: true,
            ..record
        }
        .into()
    });
    (records.collect(), outcome)
}

fn is_operation(number: i8) -> bool {
    number == EVERY_OPERATION || Operation::from_number(number).is_some()
}

fn check(pattern: &ResourcePattern, rule: &AccessRule) -> Result<(), Refusal> {
    let invalid = |message: String| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let Some(resource_type) = ResourceType::from_number(pattern.resource_type) else {
        return invalid(format!("Invalid resource type {}", pattern.resource_type));
    };
    if ![LITERAL, PREFIXED].contains(&pattern.pattern_type) {
        return invalid(format!("Invalid pattern type {}", pattern.pattern_type));
    }
    if pattern.name.is_empty() {
        return invalid("Resource name should not be empty".to_owned());
    }
    if resource_type == ResourceType::Cluster && &*pattern.name != CLUSTER_NAME {
        return invalid(format!(
            "The only valid name for the CLUSTER resource is {CLUSTER_NAME}"
        ));
    }
    if !is_operation(rule.operation) {
        return invalid(format!("Invalid operation {}", rule.operation));
    }
    if ![DENY, ALLOW].contains(&rule.permission) {
        return invalid(format!("Invalid permission type {}", rule.permission));
    }
    if rule
        .principal
        .split_once(':')
        .is_none_or(|(kind, _)| kind.is_empty())
    {
        return invalid(format!(
            "expected a string in format principalType:principalName but got {}",
            rule.principal
        ));
    }
    if rule.host.is_empty() {
        return invalid("Host should not be empty: write * for all hosts".to_owned());
    }
    // A DENY with a mistyped range would deny nothing, and nobody would notice.
    if rule.host.contains('/') && address_range(&rule.host).is_none() {
        return invalid(format!("Invalid CIDR range {:.255}", rule.host));
    }
    let texts = [&pattern.name, &rule.principal, &rule.host];
    if texts.iter().any(|text| TEXT_BYTES_MAX < text.len()) {
        return invalid("A name in the ACL is too long".to_owned());
    }
    Ok(())
}

#[cfg(test)]
#[path = "acls_tests.rs"]
mod tests;
