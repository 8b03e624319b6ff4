//! Authorizes operations by ACLs, with the same decisions as Apache Kafka's StandardAuthorizer.
//!
//! 1. The rules of a resource are the rules for its name, for any prefix of its name, and for `*`.
//! 2. Such a rule applies if principal, host and operation match. Unlike in Kafka, the principal
//!    may also be one of the user's groups.
//! 3. A deny rule wins over all allow rules.
//! 4. If the resource has rules and none applies, access is denied. If it has no rules, the
//!    broker's configuration decides.
//!
//! Allowing Read, Write, Delete or Alter also allows Describe. Allowing AlterConfigs also allows
//! DescribeConfigs. Denying an operation denies nothing else.
//!
//! This module does not know super users. The caller checks for them first.

use std::{collections::BTreeSet, fmt, net::IpAddr};

use odradek_protocol::acl::{
    ALLOW, DENY, EVERY_NAME, EVERY_OPERATION, LITERAL, Operation, PREFIXED, ResourceType,
};

use crate::image::{AccessRule, AclsImage, ResourcePattern};

/// The wildcard principal, which matches every user.
pub const EVERYBODY: &str = "User:*";

/// The beginning of the principal of a group of users.
pub const GROUP_PREFIX: &str = "Group:";

/// The principals and the host of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Asker<'a> {
    /// Such as `User:alice`.
    pub principal: &'a str,
    /// Such as `Group:ops`. They must be sorted, because each rule searches them.
    pub groups: &'a [String],
    /// The address from which the request comes.
    pub host: IpAddr,
}

impl Asker<'_> {
    /// Whether the principal of a rule means this user.
    pub fn is_named_by(&self, principal: &str) -> bool {
        debug_assert!(self.groups.is_sorted());
        principal == self.principal
            || principal == EVERYBODY
            || self
                .groups
                .binary_search_by_key(&principal, String::as_str)
                .is_ok()
    }
}

/// The result of an authorization, with its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// This rule allows it.
    AllowedBy(ResourcePattern, AccessRule),
    /// This rule denies it.
    DeniedBy(ResourcePattern, AccessRule),
    /// The resource has rules, but none applies.
    NoRuleCounts,
    /// The resource has no rules.
    NoRule,
}

impl Decision {
    /// Whether access is allowed. `without_rules` is the result for a resource without rules:
    /// `allow.everyone.if.no.acl.found`.
    pub const fn is_yes(&self, without_rules: bool) -> bool {
        match self {
            Self::AllowedBy(..) => true,
            Self::DeniedBy(..) | Self::NoRuleCounts => false,
            Self::NoRule => without_rules,
        }
    }
}

/// The reason, for operators.
impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, pattern, rule) = match self {
            Self::AllowedBy(pattern, rule) => ("allows", pattern, rule),
            Self::DeniedBy(pattern, rule) => ("denies", pattern, rule),
            Self::NoRuleCounts => return f.write_str("no rule allows it"),
            Self::NoRule => return f.write_str("there is no rule about the resource"),
        };
        let kind = if pattern.pattern_type == PREFIXED {
            "names that begin with "
        } else {
            ""
        };
        let principal = &rule.principal;
        let host = &rule.host;
        let name = &pattern.name;
        write!(
            f,
            "a rule for {kind}{name} {verb} it to {principal} from host {host}"
        )
    }
}

impl AclsImage {
    /// Decides about one operation on one resource.
    pub fn decide(
        &self,
        asker: Asker<'_>,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Decision {
        let mut allowed = None;
        let mut has_rules = false;
        for (pattern, rules) in self.matching(resource_type, name) {
            has_rules = true;
            for rule in rules {
                if !rule.counts_for(asker, operation) {
                    continue;
                }
                if rule.permission == DENY {
                    return Decision::DeniedBy(pattern.clone(), rule.clone());
                }
                allowed = allowed.or(Some((pattern, rule)));
            }
        }
        match allowed {
            Some((pattern, rule)) => Decision::AllowedBy(pattern.clone(), rule.clone()),
            None if has_rules => Decision::NoRuleCounts,
            None => Decision::NoRule,
        }
    }

    /// Whether the operation is allowed on at least one possible resource of this type: some rule
    /// allows it, and no rule denies it for the same names.
    ///
    /// As in Kafka's `authorizeByResourceType`, implied rights do not count here.
    pub fn allows_somewhere(
        &self,
        asker: Asker<'_>,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        let is_meant = |rule: &AccessRule| {
            rule.is_about(asker) && [operation.number(), EVERY_OPERATION].contains(&rule.operation)
        };
        let counting: Vec<_> = self
            .iter()
            .filter(|(pattern, rule)| {
                pattern.resource_type == resource_type.number() && is_meant(rule)
            })
            .collect();
        let denied: BTreeSet<(i8, &str)> = counting
            .iter()
            .filter(|(_, rule)| rule.permission == DENY)
            .map(|(pattern, _)| (pattern.pattern_type, &*pattern.name))
            .collect();
        if denied.contains(&(LITERAL, EVERY_NAME)) {
            return false;
        }
        let mut allowing = counting.iter().filter(|(_, rule)| rule.permission == ALLOW);
        allowing.any(|(pattern, _)| {
            let name = &*pattern.name;
            let is_literal = pattern.pattern_type == LITERAL;
            if is_literal && name == EVERY_NAME {
                return true;
            }
            let mut beginnings = name.char_indices().map(|(at, character)| {
                let end = at + character.len_utf8();
                &name[..end]
            });
            let is_denied = is_literal && denied.contains(&(LITERAL, name));
            !is_denied && !beginnings.any(|beginning| denied.contains(&(PREFIXED, beginning)))
        })
    }

    /// The rules of a resource: for its name, for `*`, and for prefixes of its name.
    fn matching<'a>(
        &'a self,
        resource_type: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a ResourcePattern, &'a imbl::OrdSet<AccessRule>)> {
        let pattern = move |pattern_type, name: &str| ResourcePattern {
            resource_type: resource_type.number(),
            pattern_type,
            name: name.into(),
        };
        let exactly = move |wanted: ResourcePattern| {
            // Return the map's own key, because it lives as long as the rules.
            self.last_until(&wanted)
                .filter(|(found, _)| **found == wanted)
        };
        let every_name = (name != EVERY_NAME).then(|| exactly(pattern(LITERAL, EVERY_NAME)));
        let literal = [exactly(pattern(LITERAL, name)), every_name.flatten()];
        // The prefixes of a name sort before it, so search backwards. If a found entry is not a
        // prefix, its common prefix with the name limits the next search.
        let mut rest = Some(name);
        let prefixed = std::iter::from_fn(move || {
            while let Some(until) = rest {
                let wanted = pattern(PREFIXED, until);
                let (found, rules) = self.last_until(&wanted)?;
                let is_same_kind = (found.resource_type, found.pattern_type)
                    == (wanted.resource_type, wanted.pattern_type);
                if !is_same_kind {
                    return None;
                }
                let common = common_beginning(&found.name, until);
                if common.len() == found.name.len() {
                    let mut shorter = common.char_indices();
                    rest = shorter.next_back().map(|(end, _)| &common[..end]);
                    return Some((found, rules));
                }
                rest = Some(common);
            }
            None
        });
        literal.into_iter().flatten().chain(prefixed)
    }
}

impl AccessRule {
    fn is_about(&self, asker: Asker<'_>) -> bool {
        asker.is_named_by(&self.principal) && is_from(&self.host, asker.host)
    }

    fn counts_for(&self, asker: Asker<'_>, wanted: Operation) -> bool {
        self.is_about(asker) && {
            let implied: &[Operation] = match wanted {
                _ if self.permission != ALLOW => &[],
                Operation::Describe => &[
                    Operation::Read,
                    Operation::Write,
                    Operation::Delete,
                    Operation::Alter,
                ],
                Operation::DescribeConfigs => &[Operation::AlterConfigs],
                _ => &[],
            };
            [EVERY_OPERATION, wanted.number()].contains(&self.operation)
                || implied.iter().any(|it| it.number() == self.operation)
        }
    }
}

/// Whether an address matches the host of a rule: `*`, an address, or a range such as `10.0.0.0/8`
/// (KIP-1276).
pub fn is_from(host: &str, address: IpAddr) -> bool {
    if host == "*" {
        return true;
    }
    if !host.contains('/') {
        return host
            .parse()
            .is_ok_and(|host: IpAddr| host.to_canonical() == address);
    }
    match (address_range(host), address) {
        (Some((IpAddr::V4(network), len)), IpAddr::V4(address)) => {
            len <= (network.to_bits() ^ address.to_bits()).leading_zeros()
        }
        (Some((IpAddr::V6(network), len)), IpAddr::V6(address)) => {
            len <= (network.to_bits() ^ address.to_bits()).leading_zeros()
        }
        _ => false,
    }
}

/// Reads a CIDR range: its network, and the length of its prefix in bits. An IPv4 range in IPv6
/// form is invalid, because the addresses of IPv4 clients never have that form here.
pub fn address_range(host: &str) -> Option<(IpAddr, u32)> {
    let (network, len) = host.split_once('/')?;
    let network = network.parse::<IpAddr>().ok()?;
    let len = len.parse().ok()?;
    let len_max = if network.is_ipv4() { 32 } else { 128 };
    (len <= len_max && network == network.to_canonical()).then_some((network, len))
}

/// The common prefix of two names, in whole characters.
fn common_beginning<'a>(one: &str, other: &'a str) -> &'a str {
    let pairs = one.chars().zip(other.char_indices());
    let differing = pairs.into_iter().find(|(a, (_, b))| a != b);
    let end = match differing {
        Some((_, (at, _))) => at,
        None => one.len().min(other.len()),
    };
    &other[..end]
}

#[cfg(test)]
#[path = "authorization_tests.rs"]
mod tests;
