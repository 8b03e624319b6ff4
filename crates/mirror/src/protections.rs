//! Finds the broker configs in which a mirror's source cluster is stricter than this cluster, such
//! as mTLS, auditing and topic policies. A mirror cannot copy broker configs, so it warns of them.

/// The broker configs that [`differences`] compares.
pub const KEYS: &[&str] = &[
    "audit.failure",
    "audit.output",
    "connections.max.reauth.ms",
    "delete.topic.enable",
    "sasl.oauthbearer.groups.claim.name",
    "sasl.oauthbearer.sub.claim.name",
    "ssl.client.auth",
    "ssl.crl.location",
    "ssl.principal.mapping.rules",
    "topic.policy.min.insync.replicas.min",
    "topic.policy.name.pattern",
    "topic.policy.partitions.max",
    "topic.policy.replication.factor.min",
    "topic.policy.retention.ms.max",
];

/// The values with which these configs restrict nobody.
const LAX: [&str; 7] = ["", "0", "continue", "default", "none", "sub", "true"];

/// A sentence that names the keys by which the source is stricter. `ours` has the values of a key
/// in this cluster, also those of single listeners.
pub fn differences<'a>(
    theirs: &[(String, String)],
    ours: impl Fn(&str) -> Vec<&'a str>,
) -> Option<String> {
    let is_lax = |value: &str| LAX.contains(&value.trim().to_lowercase().as_str());
    let lacking = theirs.iter().filter(|(key, value)| {
        // With another principal mapping, a copied DENY applies to other users.
        let names_principals = key.ends_with(".claim.name") || key.ends_with(".mapping.rules");
        let is_as_strict = |own: &&str| {
            if names_principals {
                own.trim() == value.trim()
            } else {
                !is_lax(own)
            }
        };
        KEYS.contains(&key.as_str()) && !is_lax(value) && !ours(key).iter().any(is_as_strict)
    });
    let keys: Vec<_> = lacking.map(|(key, _)| key.as_str()).collect();
    (!keys.is_empty()).then(|| {
        format!(
            "this cluster may be laxer than the source, whose brokers have other values for {}",
            keys.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_restriction_that_this_cluster_lacks_is_named() {
        for (key, theirs, ours, is_named) in [
            ("audit.output", "stdout", "", true),
            ("audit.output", "stdout", "/var/log/audit", false),
            ("audit.output", "", "stdout", false),
            ("delete.topic.enable", "false", "true", true),
            ("ssl.principal.mapping.rules", "DEFAULT", "DEFAULT", false),
            (
                "sasl.oauthbearer.groups.claim.name",
                "roles",
                "groups",
                true,
            ),
            ("num.partitions", "3", "", false),
        ] {
            let found = differences(&[(key.to_owned(), theirs.to_owned())], |_| vec![ours]);
            assert_eq!(found.is_some_and(|it| it.ends_with(key)), is_named, "{key}");
        }
    }
}
