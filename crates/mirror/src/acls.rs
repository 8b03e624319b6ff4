//! Analyses the ACLs of a mirror's source cluster: which resources they cover, which topics they
//! hide from the mirror's user, and whether the source would enforce a *fence*. A fence is an ACL
//! that denies Write on a topic, to stop its producers before they switch to this cluster.
//!
//! With `allow.everyone.if.no.acl.found=true`, the first ACL on a resource denies everybody else.
//! Kafka hides the value of that config, so no rule here depends on it.

use std::collections::BTreeSet;

use odradek_protocol::{
    ErrorCode,
    acl::{EVERY_NAME, Operation, PREFIXED, ResourceType},
    messages::{create_acls::AclCreation, metadata::MetadataResponse},
};

use crate::Selection;

/// Class name prefixes of the authorizers that are known to enforce a DENY.
const KNOWN_AUTHORIZERS: [&str; 4] = [
    "io.confluent.kafka.",
    "kafka.security.auth.SimpleAclAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
];

/// The broker configs that [`Enforcement`] needs.
pub const ENFORCEMENT_KEYS: [&str; 4] = [
    "advertised.listeners",
    "authorizer.class.name",
    "listeners",
    "sasl.enabled.mechanisms",
];

/// A resource name for probes. No real topic, group or prefixed ACL is expected to match it.
pub const UNUSED_NAME: &str = "-.odradek-mirror-check";

/// The topic names to request in Metadata to find hidden topics: one for each selected topic or
/// prefix that has an ACL. A source omits a topic that the user may not describe from the full
/// list, but answers a request for its name with `TOPIC_AUTHORIZATION_FAILED`.
pub fn probes(acls: &[AclCreation], topics: &Selection) -> BTreeSet<String> {
    let named = acls.iter().filter(|it| {
        it.resource_type == ResourceType::Topic.number() && it.resource_name != EVERY_NAME
    });
    let names = named.map(|it| match it.resource_pattern_type {
        PREFIXED => format!("{}{UNUSED_NAME}", it.resource_name),
        _ => it.resource_name.clone(),
    });
    names.filter(|it| topics.copies_topic(it)).collect()
}

/// The names of the [`probes`] that the source has refused. A prefix ends with `*`.
pub fn hidden(answer: &MetadataResponse) -> impl Iterator<Item = String> {
    let refused = answer
        .topics
        .iter()
        .filter(|it| it.error_code == ErrorCode::TopicAuthorizationFailed);
    refused.filter_map(|it| Some(it.name.as_ref()?.replace(UNUSED_NAME, "*")))
}

/// The ACLs of `excluded` principals whose resources have no other ACL.
pub fn loses_all_acls<'a>(
    acls: &'a [AclCreation],
    excluded: &'a [String],
) -> impl Iterator<Item = &'a AclCreation> {
    let (lost, kept): (Vec<_>, Vec<_>) =
        acls.iter().partition(|it| excluded.contains(&it.principal));
    lost.into_iter().filter(move |lost| {
        !kept.iter().any(|it| {
            it.resource_type == lost.resource_type
                && (it.resource_pattern_type == PREFIXED
                    || lost.resource_pattern_type != PREFIXED
                    || it.resource_name == EVERY_NAME)
                && matches(it, &lost.resource_name)
        })
    })
}

/// Whether an ACL applies to this resource.
pub fn covers(acl: &AclCreation, kind: ResourceType, name: &str) -> bool {
    acl.resource_type == kind.number() && matches(acl, name)
}

fn matches(acl: &AclCreation, name: &str) -> bool {
    match acl.resource_pattern_type {
        PREFIXED => name.starts_with(&acl.resource_name),
        _ => [name, EVERY_NAME].contains(&acl.resource_name.as_str()),
    }
}

/// Whether the authorized operations of a response (KIP-430) have this one, if it reports them.
pub const fn allows(rights: i32, operation: Operation) -> Option<bool> {
    match rights {
        i32::MIN => None,
        _ => Some(rights & (1 << operation.number()) != 0),
    }
}

/// The evidence on whether a source enforces its ACLs.
#[derive(Debug, Default)]
pub struct Enforcement<'a> {
    /// Whether the mirror logs in with IAM.
    pub uses_iam: bool,
    /// The host name of a source broker.
    pub host: &'a str,
    /// The configs of that broker; `None` if it does not show them.
    pub configs: Option<Vec<(&'a str, &'a str)>>,
    /// Whether the source denies the mirror's own user a write.
    pub denies_us: bool,
}

impl Enforcement<'_> {
    /// Why the source's producers may bypass all ACLs; `None` if no such reason is known.
    pub fn bypass(&self) -> Option<&'static str> {
        let is_iam = |(key, value): &(&str, &str)| {
            key.ends_with("listeners") && value.contains("IAM") || value.contains("AWS_MSK_IAM")
        };
        match &self.configs {
            _ if self.uses_iam || self.configs.iter().flatten().any(is_iam) => {
                Some("the source has IAM logins, and ACLs do not bind IAM identities")
            }
            None if self.host.contains(".kafka.") && self.host.contains(".amazonaws.com") => Some(
                "the source may have IAM logins, which ACLs do not bind; to rule that out, the \
                 mirror's user needs DescribeConfigs on the cluster",
            ),
            _ if self.authorizer().is_some_and(|it| !enforces_deny(it)) => {
                Some("the source has a custom authorizer, which may ignore ACLs")
            }
            _ => None,
        }
    }

    /// Why a DENY is not known to stop the producers; `None` if it is. Super users always bypass
    /// it.
    pub fn doubt(&self) -> Option<&'static str> {
        let is_known = self.denies_us || self.authorizer().is_some();
        self.bypass().or_else(|| {
            (!is_known).then_some(
            "nothing shows that the source enforces its ACLs: it names no authorizer, and lets the \
             mirror's user write",
        )
        })
    }

    fn authorizer(&self) -> Option<&str> {
        let found = self
            .configs
            .iter()
            .flatten()
            .find(|it| it.0 == "authorizer.class.name");
        found.map(|it| it.1.trim()).filter(|it| !it.is_empty())
    }
}

fn enforces_deny(class: &str) -> bool {
    KNOWN_AUTHORIZERS.iter().any(|it| class.starts_with(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fence_counts_only_with_a_sign_that_it_stops_writes() {
        let standard = ("authorizer.class.name", KNOWN_AUTHORIZERS[3]);
        let msk = "b-1.shop.x.c2.kafka.eu-west-1.amazonaws.com";
        let iam = (
            "advertised.listeners",
            "CLIENT_SASL_SCRAM://a:9096,CLIENT_IAM://a:9098",
        );
        for (host, configs, denies_us, counts) in [
            ("kafka", Some(vec![standard]), false, true),
            ("cloud", None, true, true),
            ("redpanda", Some(vec![]), true, true),
            ("redpanda", Some(vec![]), false, false),
            (
                "opa",
                Some(vec![("authorizer.class.name", "org.example.Opa")]),
                true,
                false,
            ),
            (msk, Some(vec![standard]), true, true),
            (msk, Some(vec![standard, iam]), true, false),
            (msk, None, true, false),
        ] {
            let seen = Enforcement {
                uses_iam: false,
                host,
                configs,
                denies_us,
            };
            assert_eq!(seen.doubt().is_none(), counts, "{seen:?}");
            assert!(
                Enforcement {
                    uses_iam: true,
                    ..seen
                }
                .doubt()
                .is_some()
            );
        }
    }
}
