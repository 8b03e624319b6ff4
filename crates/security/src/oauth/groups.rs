//! Reads the groups of a user from the claims of a token.
//!
//! **Invariant:** the result has all groups or is an error, because a missed group could be one
//! that an ACL denies.

use serde_json::{Map, Value};

/// Each connection keeps its groups, and each forwarded request carries them.
const GROUPS_MAX: usize = 256;

/// Why the groups of a token cannot be used. No message contains a part of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GroupsError {
    /// The claim has another type, or an unusable name.
    #[error(
        "the token's claim of sasl.oauthbearer.groups.claim.name is not a list of names; let the \
         provider send an array of non-empty strings without control characters"
    )]
    Malformed,
    /// The list is too long.
    #[error(
        "the token has more than {} groups; let the provider filter them",
        GROUPS_MAX
    )]
    TooMany,
    /// The provider has left the list out, as Entra ID does above 200 groups.
    #[error(
        "the token refers to its groups instead of listing them (overage); let the provider send \
         only the groups of this application"
    )]
    Overage,
}

impl GroupsError {
    /// The label in metrics.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::TooMany => "too_many",
            Self::Overage => "overage",
        }
    }
}

/// The sorted principals of the groups in the claim at `path`.
pub(super) fn read(claims: &Value, path: &str) -> Result<Vec<String>, GroupsError> {
    // `_claim_names` lists the claims that are elsewhere (OpenID Connect Core, section 5.6.2).
    let elsewhere = claims["_claim_names"].as_object();
    let is_omitted = !matches!(claims["hasgroups"], Value::Null | Value::Bool(false));
    if elsewhere.is_some_and(|it| step(it, path).is_some()) || (is_omitted && path == "groups") {
        return Err(GroupsError::Overage);
    }
    let names = match find(claims, path)? {
        // Providers omit the claim for a user without groups.
        None | Some(Value::Null) => return Ok(Vec::new()),
        Some(Value::Array(names)) => names.as_slice(),
        // This could be one name or several.
        Some(Value::String(text)) if text.contains([',', ';', ' ', '[']) => {
            return Err(GroupsError::Malformed);
        }
        Some(one) => std::slice::from_ref(one),
    };
    let groups: Option<Vec<String>> = names.iter().map(principal).collect();
    let mut groups = groups.ok_or(GroupsError::Malformed)?;
    groups.sort_unstable();
    groups.dedup();
    if GROUPS_MAX < groups.len() {
        return Err(GroupsError::TooMany);
    }
    Ok(groups)
}

fn principal(name: &Value) -> Option<String> {
    let name = name.as_str()?;
    (!name.is_empty() && !name.contains(char::is_control)).then(|| format!("Group:{name}"))
}

fn find<'a>(value: &'a Value, path: &str) -> Result<Option<&'a Value>, GroupsError> {
    match value {
        Value::Null => Ok(None),
        Value::Object(members) => match step(members, path) {
            Some((inner, Some(rest))) => find(inner, rest),
            last => Ok(last.map(|it| it.0)),
        },
        _ => Err(GroupsError::Malformed),
    }
}

/// The member with which `path` begins, and the rest of the path. The longest name wins, because
/// names such as `https://example.com/groups` have dots of their own.
fn step<'a, 'p>(
    members: &'a Map<String, Value>,
    path: &'p str,
) -> Option<(&'a Value, Option<&'p str>)> {
    if let Some(value) = members.get(path) {
        return Some((value, None));
    }
    let mut dots = path.rmatch_indices('.');
    dots.find_map(|(at, _)| Some((members.get(&path[..at])?, Some(&path[at + 1..]))))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_name_in_the_claim_is_a_principal() {
        for (path, claims, expected) in [
            ("g", json!({"g": ["b", "a", "b"]}), "Group:a|Group:b"),
            ("g", json!({"g": ["/ops/a, b"]}), "Group:/ops/a, b"),
            ("g", json!({"g": "User:root"}), "Group:User:root"),
            ("g", json!({"g": null}), ""),
            ("g.h", json!({}), ""),
            ("g.h", json!({"g": {"h": ["a"]}}), "Group:a"),
            ("x.org/g", json!({"x.org/g": ["a"]}), "Group:a"),
            ("g.h.i", json!({"g": 1, "g.h": {"i": "a"}}), "Group:a"),
            ("roles", json!({"_claim_names": {"groups": "s"}}), ""),
            ("roles", json!({"hasgroups": true}), ""),
        ] {
            let found = read(&claims, path).map(|it| it.join("|"));
            assert_eq!(found.as_deref(), Ok(expected), "{claims}");
        }
    }

    #[test]
    fn a_list_that_may_be_incomplete_is_refused() {
        use GroupsError::{Malformed, Overage, TooMany};
        let many = |count: usize| (0..count).map(|it| it.to_string()).collect::<Vec<_>>();
        assert!(read(&json!({"g": many(256)}), "g").is_ok());
        for (path, claims, expected) in [
            ("g", json!({"g": many(257)}), TooMany),
            ("g", json!({"g": ["a", 7]}), Malformed),
            ("g", json!({"g": {"a": true}}), Malformed),
            ("g", json!({"g": "a,b"}), Malformed),
            ("g", json!({"g": [""]}), Malformed),
            ("g", json!({"g": ["a\nGroup:b"]}), Malformed),
            ("g.h", json!({"g": [{"h": "a"}]}), Malformed),
            ("g", json!({"g": [], "_claim_names": {"g": "s"}}), Overage),
            ("g.h", json!({"_claim_names": {"g": "s"}}), Overage),
            ("groups", json!({"hasgroups": true}), Overage),
        ] {
            assert_eq!(read(&claims, path), Err(expected), "{claims}");
        }
    }
}
