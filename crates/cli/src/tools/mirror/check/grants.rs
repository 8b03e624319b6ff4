//! The ACLs that a mirror's user lacks in a source, as a shell script. Pure.
//!
//! **Invariant:** no command adds the first ACL of a resource that is open to everybody. With
//! `allow.everyone.if.no.acl.found=true`, that ACL would deny all other clients.

use std::collections::BTreeSet;

use odradek_mirror::{Selection, acls::allows};
use odradek_protocol::{
    acl::{ALLOW, EVERY_NAME, EVERY_OPERATION, LITERAL, Operation, PREFIXED, ResourceType},
    messages::create_acls::AclCreation,
};

use super::Plan;

const IAM: &str =
    "# ACLs do not bind an IAM identity. Its policy needs these kafka-cluster actions:
# Connect, DescribeCluster, DescribeClusterDynamicConfiguration, DescribeTopic,
# DescribeTopicDynamicConfiguration, ReadData and DescribeGroup.";

/// The source, as the mirror's user sees it.
#[derive(Debug, Default)]
pub(super) struct Rights {
    pub(super) uses_iam: bool,
    /// The user's authorized operations on the cluster.
    pub(super) cluster: i32,
    /// `None` if the user may not read them, or the source has no authorizer.
    pub(super) acls: Option<Vec<AclCreation>>,
    /// The kinds of resources for which the source denies the user a name that nobody uses.
    pub(super) closed: Vec<ResourceType>,
}

struct Script<'a> {
    rights: &'a Rights,
    principal: &'a str,
    servers: &'a str,
    lines: Vec<String>,
}

pub(super) fn script(
    plan: &Plan,
    topics: &Selection,
    rights: &Rights,
    principal: &str,
    servers: &str,
) -> Vec<String> {
    if rights.uses_iam {
        return vec![IAM.to_owned()];
    }
    let mut script = Script {
        rights,
        principal,
        servers,
        lines: Vec::new(),
    };
    let mut lacking = vec![Operation::Describe, Operation::DescribeConfigs];
    lacking.extend(plan.fence_source.then_some(Operation::Alter));
    lacking.retain(|it| allows(rights.cluster, *it) == Some(false));
    if !lacking.is_empty() {
        script
            .say("The cluster is already closed to users without an ACL, so others lose nothing.");
        script.grant("--cluster", &lacking);
    }
    script.resources(
        ResourceType::Topic,
        &[Operation::Read, Operation::DescribeConfigs],
        &|it| topics.copies_topic(it),
    );
    script.resources(
        ResourceType::Group,
        &[Operation::Describe, Operation::DescribeConfigs],
        &|_| true,
    );
    if lacking.contains(&Operation::Describe) {
        script.say("The user cannot read the ACLs yet. Run the check again after this script.");
    }
    if script.lines.is_empty() {
        script.say("The user needs no further grant.");
    } else {
        script.lines.insert(0, "set -e".to_owned());
    }
    script.lines
}

impl Script<'_> {
    fn say(&mut self, comment: &str) {
        self.lines.push(format!("# {comment}"));
    }

    fn grant(&mut self, resource: &str, operations: &[Operation]) {
        let servers = quoted(self.servers);
        let principal = quoted(self.principal);
        let operations: Vec<_> = operations
            .iter()
            .map(|it| it.name().replace('_', ""))
            .collect();
        self.lines.push(format!(
            "bin/kafka-acls.sh --bootstrap-server {servers} \"$@\" --add --allow-principal \
             {principal} {resource} --operation {}",
            operations.join(" --operation ")
        ));
    }

    fn resources(
        &mut self,
        kind: ResourceType,
        needed: &[Operation],
        is_selected: &dyn Fn(&str) -> bool,
    ) {
        let acls = self
            .rights
            .acls
            .iter()
            .flatten()
            .filter(|it| it.resource_type == kind.number());
        let acls: Vec<_> = acls.collect();
        let mut patterns: BTreeSet<_> = acls
            .iter()
            .map(|it| (it.resource_pattern_type, it.resource_name.as_str()))
            .collect();
        let word = kind.name().to_ascii_lowercase();
        let comment = if self.rights.closed.contains(&kind)
            || patterns.contains(&(LITERAL, EVERY_NAME))
        {
            patterns = [(LITERAL, EVERY_NAME)].into();
            format!(
                "Each {word} is already closed to users without an ACL, so others lose nothing."
            )
        } else {
            patterns.retain(|(pattern, name)| *pattern == PREFIXED || is_selected(name));
            format!(
                "A {word} without ACLs is open to all, and a grant on '*' would close it. These have ACLs:"
            )
        };
        let mut comment = Some(comment);
        for (pattern, name) in patterns {
            let gives = |acl: &AclCreation, operation: Operation| {
                (
                    acl.resource_pattern_type,
                    acl.resource_name.as_str(),
                    acl.permission_type,
                ) == (pattern, name, ALLOW)
                    && [self.principal, "User:*"].contains(&acl.principal.as_str())
                    && acl.host == "*"
                    && [operation.number(), EVERY_OPERATION].contains(&acl.operation)
            };
            let lacking: Vec<_> = needed
                .iter()
                .copied()
                .filter(|it| !acls.iter().any(|acl| gives(acl, *it)))
                .collect();
            if lacking.is_empty() {
                continue;
            }
            if let Some(comment) = comment.take() {
                self.say(&comment);
            }
            let prefixed = if pattern == PREFIXED {
                " --resource-pattern-type prefixed"
            } else {
                ""
            };
            self.grant(&format!("--{word}={}{prefixed}", quoted(name)), &lacking);
        }
    }
}

/// One word for the shell, whatever it contains.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The resources of the commands for a user who has all rights to the cluster.
    fn granted(closed: &[ResourceType], acls: &[(ResourceType, &str, &str)]) -> Vec<String> {
        let acls = acls.iter().map(|(kind, name, user)| AclCreation {
            resource_type: kind.number(),
            resource_name: name.trim_end_matches('…').to_owned(),
            resource_pattern_type: if name.ends_with('…') {
                PREFIXED
            } else {
                LITERAL
            },
            principal: format!("User:{user}"),
            host: "*".to_owned(),
            operation: EVERY_OPERATION,
            permission_type: ALLOW,
        });
        let rights = Rights {
            cluster: i32::MAX,
            acls: Some(acls.collect()),
            closed: closed.to_vec(),
            ..Rights::default()
        };
        let topics = Selection::new(&[".*".to_owned()], &["left".to_owned()]).unwrap();
        let lines = script(&Plan::default(), &topics, &rights, "User:m", "kafka:9092");
        let resource = |line: &String| {
            Some(
                line.split_once("'User:m' ")?
                    .1
                    .split(" --operation")
                    .next()?
                    .to_owned(),
            )
        };
        lines.iter().filter_map(resource).collect()
    }

    #[test]
    fn an_open_source_gets_no_first_acl() {
        use ResourceType::{Group, Topic};
        assert!(granted(&[], &[]).is_empty());
        let acls = [
            (Topic, "pay", "a"),
            (Topic, "left", "a"),
            (Topic, "done", "m"),
            (Group, "it's…", "a"),
        ];
        assert_eq!(
            granted(&[], &acls),
            [
                "--topic='pay'",
                r"--group='it'\''s' --resource-pattern-type prefixed"
            ]
        );
        assert_eq!(granted(&[], &[(Topic, "*", "a")]), ["--topic='*'"]);
        assert_eq!(
            granted(&[Topic, Group], &acls),
            ["--topic='*'", "--group='*'"]
        );
        assert!(granted(&[Topic], &[(Topic, "*", "m")]).is_empty());
    }
}
