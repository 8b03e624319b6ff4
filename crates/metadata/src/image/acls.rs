//! The ACLs, indexed by resource pattern.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

/// All access rules.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AclsImage {
    by_resource: OrdMap<ResourcePattern, OrdSet<AccessRule>>,
}

/// The resources that a rule applies to: one name, or all names with a prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourcePattern {
    /// Kafka's number, such as 2 for a topic.
    pub resource_type: i8,
    /// Kafka's number: 3 for a literal name, 4 for a prefix.
    pub pattern_type: i8,
    /// The name or the prefix. A literal `*` matches all names.
    pub name: Arc<str>,
}

/// One rule about a resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessRule {
    /// The principal, such as `User:alice`. `User:*` matches every user.
    pub principal: Arc<str>,
    /// The client's host: an address, a range of addresses, or `*`.
    pub host: Arc<str>,
    /// Kafka's number of the operation; 2 for all of them.
    pub operation: i8,
    /// Kafka's number: 2 denies, 3 allows.
    pub permission: i8,
}

impl AclsImage {
    /// All rules with their resource patterns, sorted by pattern.
    pub fn iter(&self) -> impl Iterator<Item = (&ResourcePattern, &AccessRule)> {
        let all = self.by_resource.iter();
        all.flat_map(|(pattern, rules)| rules.iter().map(move |rule| (pattern, rule)))
    }

    /// Whether there is exactly this rule.
    pub fn contains(&self, pattern: &ResourcePattern, rule: &AccessRule) -> bool {
        let rules = self.by_resource.get(pattern);
        rules.is_some_and(|rules| rules.contains(rule))
    }

    /// Whether both images share the same rules in memory. It may return false for equal rules.
    pub fn is_same(&self, other: &Self) -> bool {
        self.by_resource.ptr_eq(&other.by_resource)
    }

    /// The last pattern at or before this one, in the order of type, pattern type and name.
    pub(crate) fn last_until(
        &self,
        pattern: &ResourcePattern,
    ) -> Option<(&ResourcePattern, &OrdSet<AccessRule>)> {
        self.by_resource.get_prev(pattern)
    }

    pub(super) fn add(&mut self, pattern: ResourcePattern, rule: AccessRule) {
        self.by_resource.entry(pattern).or_default().insert(rule);
    }

    pub(super) fn remove(&mut self, pattern: &ResourcePattern, rule: &AccessRule) {
        if let Some(rules) = self.by_resource.get_mut(pattern) {
            rules.remove(rule);
            if rules.is_empty() {
                self.by_resource.remove(pattern);
            }
        }
    }
}
