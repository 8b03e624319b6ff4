//! Turns the options into ACL rules. Pure. Error messages match those of Kafka's tool.

use std::collections::BTreeMap;

use odradek_client::admin::acls::{AclBinding, AclResource};
use odradek_protocol::acl::{
    ALLOW, ANY, CLUSTER_NAME, DENY, EVERY_OPERATION, LITERAL, MATCH, Operation, PREFIXED,
    ResourceType,
};

use super::{Options, printed};

/// The rules for each resource. An empty list selects all rules of the resource.
pub(super) type Wanted = BTreeMap<AclResource, Vec<AclBinding>>;

/// Reads `--resource-pattern-type`.
pub(super) fn pattern_type(text: &str) -> Result<i8, String> {
    match text.to_ascii_uppercase().as_str() {
        "ANY" => Ok(ANY),
        "MATCH" => Ok(MATCH),
        "LITERAL" => Ok(LITERAL),
        "PREFIXED" => Ok(PREFIXED),
        _ => Err(format!("Unknown resource-pattern-type: {text}")),
    }
}

/// Reads `--operation`: `DescribeConfigs` and `DESCRIBE_CONFIGS` are the same.
pub(super) fn operation(text: &str) -> Result<i8, String> {
    let plain = |name: &str| name.replace('_', "").to_ascii_lowercase();
    if plain(text) == "all" {
        return Ok(EVERY_OPERATION);
    }
    let mut all = Operation::ALL.iter();
    let found = all.find(|operation| plain(operation.name()) == plain(text));
    found
        .map(|operation| operation.number())
        .ok_or_else(|| format!("there is no operation {text}"))
}

/// Reads a principal.
pub(super) fn principal(text: &str) -> Result<String, String> {
    let text = text.trim();
    match text.split_once(':') {
        Some((kind, _)) if !kind.is_empty() => Ok(text.to_owned()),
        _ => Err(format!(
            "expected a string in format principalType:principalName but got {text}"
        )),
    }
}

/// The rules to list, add or remove.
pub(super) fn wanted(options: &Options) -> Result<Wanted, String> {
    check(options)?;
    let resources = resources(options);
    if options.list {
        return Ok(resources
            .into_iter()
            .map(|resource| (resource, Vec::new()))
            .collect());
    }
    if resources.is_empty() {
        return Err(
            "You must provide at least one resource: --topic <topic> or --cluster or \
                    --group <group> or --delegation-token <Delegation Token ID>"
                .to_owned(),
        );
    }
    if options.add && ![LITERAL, PREFIXED].contains(&options.resource_pattern_type) {
        return Err(
            "A '--resource-pattern-type' value of 'ANY' or 'MATCH' is not valid when \
                    adding acls."
                .to_owned(),
        );
    }
    let mut wanted = Wanted::new();
    for resource in resources {
        let Some(operations) = operations(options, resource.resource_type)? else {
            continue;
        };
        let rules = rules(options, &resource, &operations);
        if options.add && rules.is_empty() {
            return Err(
                "You must specify one of: --allow-principal, --deny-principal when trying \
                        to add ACLs."
                    .to_owned(),
            );
        }
        wanted.insert(resource, rules);
    }
    Ok(wanted)
}

/// Refuses options that make no sense together.
fn check(options: &Options) -> Result<(), String> {
    let actions = [options.list, options.add, options.remove];
    if actions.iter().filter(|is_set| **is_set).count() != 1 {
        return Err(
            "Command must include exactly one action: --list, --add, --remove. ".to_owned(),
        );
    }
    let inferred = options.producer || options.consumer;
    let denies = !options.deny_principal.is_empty() || !options.deny_host.is_empty();
    let allows = !options.allow_principal.is_empty() || !options.allow_host.is_empty();
    if options.list && (inferred || denies || allows) {
        return Err(
            "Option \"[list]\" can't be used with options that describe an ACL; use --principal to \
             list the ACLs of a principal"
                .to_owned(),
        );
    }
    if inferred && (!options.operation.is_empty() || denies) {
        return Err(
            "Options \"[producer]\" and \"[consumer]\" can't be used with --operation, \
                    --deny-principal or --deny-host"
                .to_owned(),
        );
    }
    if !options.principal.is_empty() && !options.list {
        return Err("The --principal option is only available if --list is set".to_owned());
    }
    if options.producer && options.topic.is_empty() {
        return Err("With --producer you must specify a --topic".to_owned());
    }
    if options.idempotent && !options.producer {
        return Err("The --idempotent option is only available if --producer is set".to_owned());
    }
    let is_incomplete = options.topic.is_empty() || options.group.is_empty();
    let is_overdone =
        !options.producer && (options.cluster || !options.transactional_id.is_empty());
    if options.consumer && (is_incomplete || is_overdone) {
        return Err(
            "With --consumer you must specify a --topic and a --group and no --cluster or \
                    --transactional-id option should be specified."
                .to_owned(),
        );
    }
    check_principals(options)
}

/// Without a principal, these options would be ignored, and `--remove` would remove all ACLs.
fn check_principals(options: &Options) -> Result<(), String> {
    let has_allowed = !options.allow_principal.is_empty();
    let has_denied = !options.deny_principal.is_empty();
    let selects = options.producer || options.consumer || !options.operation.is_empty();
    let message = if options.add && !has_allowed && !has_denied {
        return Ok(());
    } else if !options.allow_host.is_empty() && !has_allowed {
        "--allow-host needs --allow-principal"
    } else if !options.deny_host.is_empty() && !has_denied {
        "--deny-host needs --deny-principal"
    } else if options.remove && selects && !has_allowed && !has_denied {
        "To remove only some ACLs of a resource, give --allow-principal or --deny-principal too"
    } else {
        return Ok(());
    };
    Err(message.to_owned())
}

fn resources(options: &Options) -> Vec<AclResource> {
    let pattern_type = options.resource_pattern_type;
    let named = [
        (ResourceType::Topic, &options.topic),
        (ResourceType::Group, &options.group),
        (ResourceType::TransactionalId, &options.transactional_id),
        (ResourceType::DelegationToken, &options.delegation_token),
        (ResourceType::User, &options.user_principal),
    ];
    let named = named.into_iter().flat_map(|(resource_type, names)| {
        names.iter().map(move |name| AclResource {
            resource_type: resource_type.number(),
            name: name.trim().to_owned(),
            pattern_type,
        })
    });
    let has_cluster = pattern_type == LITERAL && (options.cluster || options.idempotent);
    let cluster = has_cluster.then(|| AclResource {
        resource_type: ResourceType::Cluster.number(),
        name: CLUSTER_NAME.to_owned(),
        pattern_type,
    });
    named.chain(cluster).collect()
}

/// The operations for this resource type; `None` if `--producer` or `--consumer` needs none on it.
fn operations(options: &Options, resource_type: i8) -> Result<Option<Vec<i8>>, String> {
    use Operation::{Create, Describe, IdempotentWrite, Read, Write};
    let resource_type = ResourceType::from_number(resource_type).expect("it is one of ours");
    if !options.producer && !options.consumer {
        let given = if options.operation.is_empty() {
            vec![EVERY_OPERATION]
        } else {
            options.operation.clone()
        };
        let possible = resource_type.operations();
        let is_possible = |number: &i8| {
            *number == EVERY_OPERATION || possible.iter().any(|it| it.number() == *number)
        };
        if !given.iter().all(is_possible) {
            let names = possible
                .iter()
                .map(|it| it.number())
                .chain([EVERY_OPERATION]);
            let names: Vec<_> = names.map(printed::operation).collect();
            return Err(format!(
                "ResourceType {} only supports operations [{}]",
                resource_type.name(),
                names.join(", ")
            ));
        }
        return Ok(Some(given));
    }
    let mut needed: Vec<Operation> = Vec::new();
    if options.producer {
        needed.extend(match resource_type {
            ResourceType::Topic => &[Write, Describe, Create][..],
            ResourceType::TransactionalId => &[Write, Describe],
            ResourceType::Cluster if options.idempotent => &[IdempotentWrite],
            _ => &[],
        });
    }
    if options.consumer {
        needed.extend(match resource_type {
            ResourceType::Topic => &[Read, Describe][..],
            ResourceType::Group => &[Read],
            _ => &[],
        });
    }
    needed.sort_unstable();
    needed.dedup();
    Ok((!needed.is_empty()).then(|| needed.into_iter().map(Operation::number).collect()))
}

fn rules(options: &Options, resource: &AclResource, operations: &[i8]) -> Vec<AclBinding> {
    let anywhere = vec!["*".to_owned()];
    let sides = [
        (ALLOW, &options.allow_principal, &options.allow_host),
        (DENY, &options.deny_principal, &options.deny_host),
    ];
    let mut rules = Vec::new();
    for (permission, principals, hosts) in sides {
        let hosts = if hosts.is_empty() { &anywhere } else { hosts };
        for principal in principals {
            for operation in operations {
                rules.extend(hosts.iter().map(|host| AclBinding {
                    resource: resource.clone(),
                    principal: principal.clone(),
                    host: host.trim().to_owned(),
                    operation: *operation,
                    permission,
                }));
            }
        }
    }
    rules
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;

    fn read(arguments: &str) -> Result<Vec<String>, String> {
        let all = format!("kafka-acls --bootstrap-server a:1 {arguments}");
        let options = Options::try_parse_from(all.split(' ')).unwrap();
        let wanted = wanted(&options)?.into_iter();
        let lines = wanted.flat_map(|(resource, rules)| {
            let about = format!("{}:{}", resource.resource_type, resource.name);
            let rules = rules.into_iter().map(move |rule| {
                let operation = printed::operation(rule.operation);
                format!(
                    "{about} {} {} {operation} {}",
                    rule.principal, rule.host, rule.permission
                )
            });
            rules.collect::<Vec<_>>()
        });
        Ok(lines.collect())
    }

    #[test]
    fn options_become_rules() {
        let one = "--add --allow-principal User:a --operation Read --topic t";
        assert_eq!(read(one).unwrap(), ["2:t User:a * READ 3"]);
        let many = "--add --allow-principal User:a --deny-principal User:b --deny-host 1.2.3.4 \
                    --operation Read --operation describe_configs --topic t";
        assert_eq!(read(many).unwrap().len(), 4);
        let consumer = "--add --allow-principal User:a --consumer --topic t --group g";
        assert_eq!(
            read(consumer).unwrap(),
            [
                "2:t User:a * READ 3",
                "2:t User:a * DESCRIBE 3",
                "3:g User:a * READ 3"
            ]
        );
        let producer = "--add --allow-principal User:a --producer --idempotent --topic t";
        assert_eq!(read(producer).unwrap().len(), 4);
        assert_eq!(read("--list").unwrap().len(), 0);
    }

    #[test]
    fn combinations_without_sense_are_refused() {
        for (arguments, expected) in [
            ("--topic t", "exactly one action"),
            ("--add --list", "exactly one action"),
            ("--add --topic t", "--allow-principal, --deny-principal"),
            ("--add --allow-principal User:a", "at least one resource"),
            (
                "--add --allow-principal User:a --topic t --resource-pattern-type any",
                "not valid",
            ),
            (
                "--add --allow-principal User:a --topic t --operation ClusterAction",
                "only supports",
            ),
            (
                "--add --allow-principal User:a --producer --group g",
                "With --producer",
            ),
            (
                "--add --allow-principal User:a --consumer --topic t",
                "With --consumer",
            ),
            (
                "--remove --topic t --principal User:a",
                "only available if --list",
            ),
        ] {
            let problem = read(arguments).unwrap_err();
            assert!(problem.contains(expected), "{arguments}: {problem}");
        }
    }

    #[test]
    fn no_option_is_ignored_for_lack_of_a_principal() {
        for arguments in [
            "--remove --topic t --operation Write",
            "--remove --topic t --producer",
            "--remove --topic t --allow-host 10.0.0.1",
            "--add --topic t --allow-principal User:a --deny-host 10.0.0.1",
        ] {
            assert!(read(arguments).unwrap_err().contains("-principal"));
        }
        assert!(read("--remove --topic t").unwrap().is_empty());
    }
}
