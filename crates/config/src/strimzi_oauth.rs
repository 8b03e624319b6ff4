//! The JAAS options of Strimzi's OAuth library. The broker reads none of them.
//!
//! **Invariant:** an option that decides who gets in, or under which name, is never ignored
//! silently. An ACL that denies that name would not apply.

use odradek_security::jaas::JaasConfig;

use crate::oauth_keys::{GROUPS_CLAIM, ISSUER, SUBJECT_CLAIM};

/// Each option, and the key that does its job, if there is one.
const OPTIONS: [(&str, Option<&str>); 10] = [
    ("oauth.custom.claim.check", None),
    ("oauth.fallback.username.claim", None),
    ("oauth.fallback.username.prefix", None),
    ("oauth.groups.claim", Some(GROUPS_CLAIM)),
    ("oauth.introspection.endpoint.uri", None),
    ("oauth.userinfo.endpoint.uri", None),
    ("oauth.username.claim", Some(SUBJECT_CLAIM)),
    ("oauth.username.prefix", None),
    ("oauth.valid.issuer.uri", Some(ISSUER)),
    ("oauth.valid.token.type", None),
];

/// A sentence for each option whose effect the broker lacks. `value` gives the value of a key.
pub(super) fn ignored<'a>(
    jaas: &JaasConfig,
    value: impl Fn(&str) -> Option<&'a str>,
) -> impl Iterator<Item = String> {
    OPTIONS.into_iter().filter_map(move |(option, key)| {
        let wanted = jaas.option(option)?.reveal();
        let ignored = format!("Strimzi's option {option} would have no effect");
        match key {
            None => Some(ignored),
            // Strimzi writes the claim of the groups as a JSONPath.
            Some(key) if value(key) == Some(wanted.trim_start_matches("$.")) => None,
            Some(key) => Some(format!("{ignored}, so give {key} its value")),
        }
    })
}
