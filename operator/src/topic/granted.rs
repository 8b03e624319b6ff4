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
///
/// A grant to read reserves nothing, because it does not say who the owner is. But an owner needs
/// no grant, so one that names both a namespace and a topic says who the owner is not.
pub(super) fn is_for_others(allowed: &AllowedNamespaces, name: &str, namespace: &str) -> bool {
    use AclOperation::{All, Create, Read, Write};
    let key = collision_key(name);
    let gives = |(grant, acl): (&Grant, &GrantedAcl)| {
        grant.namespace.matches(namespace) && covers(acl, namespace, &key)
    };
    let is_reader = |(grant, acl): (&Grant, &GrantedAcl)| {
        grant.namespace.0 == namespace
            && (acl.name.as_ref()).is_some_and(|it| collision_key(it) == key)
    };
    let reserves = |(grant, acl)| match placeholder(acl) {
        Some(start) => spelled(allowed, (grant, acl), &key, start).is_some(),
        None => covers(acl, "", &key),
    };
    !on_topics(allowed, &[All, Create]).any(gives)
        && (on_topics(allowed, &[All, Create, Write]).any(reserves)
            || on_topics(allowed, &[Read]).any(is_reader))
}

/// The namespace whose clients may create a topic of this name, if a grant names exactly one.
pub(super) fn creator<'a>(allowed: &'a AllowedNamespaces, name: &'a str) -> Option<&'a str> {
    let key = collision_key(name);
    let mut creating = on_topics(allowed, &[AclOperation::All, AclOperation::Create]);
    creating.find_map(|(grant, acl)| match placeholder(acl) {
        Some(start) => name.get(start..start + spelled(allowed, (grant, acl), &key, start)?.len()),
        None => Some(grant.namespace.0.as_str())
            .filter(|it| !it.ends_with('*') && covers(acl, "", &key)),
    })
}

/// The granted ACLs for topics that have one of these operations.
fn on_topics<'a>(
    allowed: &'a AllowedNamespaces,
    operations: &'static [AclOperation],
) -> impl Iterator<Item = (&'a Grant, &'a GrantedAcl)> {
    let grants = allowed.grants.iter();
    let all = grants.flat_map(|grant| grant.acls.iter().map(move |acl| (grant, acl)));
    all.filter(|(_, acl)| {
        acl.resource == AclResourceType::Topic
            && acl.operations.iter().any(|it| operations.contains(it))
    })
}

/// The place of `{namespace}` in the name or the prefix.
fn placeholder(acl: &GrantedAcl) -> Option<usize> {
    acl.name.as_ref().or(acl.prefix.as_ref())?.find(NAMESPACE)
}

/// The namespace in `key` at the place of the placeholder, if the grant gives it this name.
fn spelled<'k>(
    allowed: &AllowedNamespaces,
    (grant, acl): (&Grant, &GrantedAcl),
    key: &'k str,
    start: usize,
) -> Option<&'k str> {
    namespaces_at(key, start).find(|it| {
        allowed.users.iter().any(|users| users.matches(it))
            && grant.namespace.matches(it)
            && covers(acl, it, key)
    })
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
                { "resource": "topic", "prefix": "public.", "operations": ["Read"] },
            ] },
            { "namespace": "bank", "acls": [
                { "resource": "topic", "name": "pay.in", "operations": ["Write"] },
                { "resource": "topic", "name": "pay.out", "operations": ["Create"] },
                { "resource": "topic", "name": "orders", "operations": ["Read"] },
                { "resource": "topic", "name": "*", "operations": ["Read"] },
                { "resource": "topic", "prefix": "news.", "operations": ["Read"] },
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
            ("news.bank", "bank", false),
            ("orders", "team-b", false),
            ("orders", "bank", true),
            ("public.news", "team-b", false),
        ] {
            let found = is_for_others(&allowed, name, namespace);
            assert_eq!(found, expected, "{name} for {namespace}");
        }
        let creators = ["team-a_app", "pay.out", "pay.in"].map(|it| creator(&allowed, it));
        assert_eq!(creators, [Some("team-a"), Some("bank"), None]);
    }
}
