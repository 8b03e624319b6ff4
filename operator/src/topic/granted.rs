//! The names of topics that a cluster's grants reserve. Pure.
//!
//! The owner of a topic may read and write it. So a namespace must not create a topic that the
//! clients of another namespace will use.

use super::declared::collision_key;
use crate::crd::{
    grants::{Grant, GrantedAcl, NAMESPACE},
    namespaces::AllowedNamespaces,
    user::{AclOperation, AclResourceType},
};

/// The longest name of a namespace.
const NAMESPACE_BYTES_MAX: usize = 63;

/// Whether a grant reserves this name, and none lets this namespace create it. The name `*` counts
/// for neither.
pub(super) fn is_for_others(allowed: &AllowedNamespaces, name: &str, namespace: &str) -> bool {
    let key = collision_key(name);
    let acls = || {
        let grants = allowed.grants.iter();
        let all = grants.flat_map(|grant| grant.acls.iter().map(move |acl| (grant, acl)));
        all.filter(|(_, acl)| is_for_records(acl))
    };
    let gives = |grant: &Grant, acl: &GrantedAcl, to: &str| {
        grant.namespace.matches(to) && covers(acl, to, &key)
    };
    if acls().any(|(grant, acl)| may_create(acl) && gives(grant, acl, namespace)) {
        return false;
    }
    let has_users = |other: &str| allowed.users.iter().any(|it| it.matches(other));
    acls().any(|(grant, acl)| {
        let pattern = acl.name.as_deref().or(acl.prefix.as_deref());
        match pattern.and_then(|it| it.find(NAMESPACE)) {
            Some(start) => {
                namespaces_at(&key, start).any(|it| has_users(it) && gives(grant, acl, it))
            }
            None => covers(acl, "", &key),
        }
    })
}

/// A namespace that may only read or only write must not become the owner, who may do everything.
fn may_create(acl: &GrantedAcl) -> bool {
    let mut operations = acl.operations.iter();
    operations.any(|it| matches!(it, AclOperation::All | AclOperation::Create))
}

/// Whether the ACL lets clients create topics, or use their records.
fn is_for_records(acl: &GrantedAcl) -> bool {
    use AclOperation::{All, Create, Read, Write};
    let mut operations = acl.operations.iter();
    acl.resource == AclResourceType::Topic
        && operations.any(|it| matches!(it, All | Create | Read | Write))
}

/// Whether the ACL, granted to this namespace, covers a name with this collision key.
fn covers(acl: &GrantedAcl, namespace: &str, key: &str) -> bool {
    let expand = |text: &str| collision_key(&text.replace(NAMESPACE, namespace));
    let name = acl.name.as_deref();
    let prefix = acl.prefix.as_deref();
    name.is_some_and(|it| expand(it) == key)
        || prefix.is_some_and(|it| key.starts_with(&expand(it)))
}

/// Every name of a namespace that begins at this byte of `key`. The namespace need not exist yet.
fn namespaces_at(key: &str, start: usize) -> impl Iterator<Item = &str> {
    let rest = key.get(start..).unwrap_or_default();
    let is_legal = |it: &u8| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-');
    let longest = rest.bytes().take_while(is_legal).count();
    (1..=longest.min(NAMESPACE_BYTES_MAX)).filter_map(move |end| rest.get(..end))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_grant_reserves_its_names_for_its_namespaces() {
        let allowed = json!({ "users": ["team-*", "bank"], "grants": [
            { "namespace": "*", "acls": [
                { "resource": "topic", "prefix": "{namespace}_", "operations": ["All"] },
                { "resource": "topic", "prefix": "team-", "operations": ["Describe"] },
            ] },
            { "namespace": "bank", "acls": [
                { "resource": "topic", "name": "pay.in", "operations": ["Write"] },
                { "resource": "topic", "name": "pay.out", "operations": ["Create"] },
                { "resource": "topic", "name": "*", "operations": ["Read"] },
                { "resource": "group", "prefix": "carts", "operations": ["Read"] },
            ] },
        ] });
        let allowed: AllowedNamespaces = serde_json::from_value(allowed).unwrap();
        for (name, namespace, expected) in [
            ("team-a_app-changelog", "team-b", true),
            ("team-a.app-changelog", "team-b", true),
            ("team-a-b_app", "team-a", true),
            ("team-a_app-changelog", "team-a", false),
            ("team-a_app-changelog", "bank", true),
            ("team-a-news", "team-b", false),
            ("orders.v1", "team-b", false),
            ("pay_in", "team-b", true),
            ("pay.in", "bank", true),
            ("pay.out", "bank", false),
            ("pay.into", "team-b", false),
            ("carts", "team-b", false),
        ] {
            let found = is_for_others(&allowed, name, namespace);
            assert_eq!(found, expected, "{name} for {namespace}");
        }
    }
}
