//! Adds and deletes single ACLs.
//!
//! **Invariant:** an ACL that can match no request is not added, but it can be deleted.

use std::net::IpAddr;

use odradek_client::admin::acls::{AclBinding, AclFilter, AclResource};
use odradek_protocol::acl::{CLUSTER_NAME, DENY, EVERY_NAME, Operation, PREFIXED, ResourceType};

use super::plan::Plan;
use crate::{
    kafka::acls::{self, PATTERNS, PERMISSIONS},
    show::{
        command::Command,
        form::Field,
        text::{list, trim},
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

pub(super) fn fields() -> Vec<Field> {
    vec![
        Field::line("principal", "Principal")
            .hint("User:alice, Group:ops, or User:* for everybody.")
            .required(),
        Field::one_of("permission", "Permission", acls::names(&PERMISSIONS)),
        Field::one_of(
            "operation",
            "Operation",
            acls::names(&acls::operations_of_rules()),
        ),
        Field::one_of("type", "Resource type", acls::names(&acls::types())),
        Field::line("name", "Resource name")
            .hint("* stands for all names. The cluster needs no name."),
        Field::one_of("pattern", "Pattern type", acls::names(&PATTERNS)),
        Field::line("host", "Host").hint("An IP address or a CIDR range. Leave it empty for all."),
    ]
}

pub(super) fn add<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let typed = ["principal", "name", "host"].into_iter();
    let params = typed.fold(visit.params.clone(), |all, name| {
        all.with(name, trim(visit.params.text(name)))
    });
    let (rule, words, command) = read(&params, "--add")?;
    check_client(&rule).and_then(|()| check_resource(&rule))?;
    let is_glob = |name: &str| name.contains('*') && name != EVERY_NAME;
    let user = rule.principal.strip_prefix("User:");
    let group = rule.principal.strip_prefix("Group:");
    let effects = [
        (true, "The ACL applies at once, also to open connections."),
        (
            true,
            "With allow.everyone.if.no.acl.found=true, the first ACL of a resource closes it to \
             all other clients.",
        ),
        (
            rule.permission == DENY,
            "A denial wins over every ACL that allows. It does not apply to super.users.",
        ),
        (
            user.is_none() && group.is_none(),
            "It matches no client, because all principals here have the type User or Group.",
        ),
        (
            group.is_some(),
            "It matches only OAuth tokens, on listeners with sasl.oauthbearer.groups.claim.name.",
        ),
        (
            is_glob(&rule.resource.name)
                || user.is_some_and(is_glob)
                || group.is_some_and(|it| it.contains('*')),
            "A * inside a name is no wildcard: it matches only that character.",
        ),
        (
            rule.host != "*",
            "A principal with an ACL for a host cannot use the console.",
        ),
    ];
    let effects = effects
        .iter()
        .filter(|it| it.0)
        .map(|it| it.1.to_owned())
        .collect();
    let action = async move {
        visit.admin.create_acls(&[rule]).await?;
        Ok("Added the ACL.".to_owned())
    };
    Ok(Plan {
        effects,
        ..Plan::new(format!("Add an ACL that {words}"), command, action)
    })
}

pub(super) fn delete<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let (rule, words, command) = read(&visit.params, "--remove")?;
    // The tool trims its arguments, so it would delete another ACL.
    let texts = [&rule.principal, &rule.resource.name, &rule.host];
    let has_command = texts.iter().all(|it| it.trim() == *it) && check_resource(&rule).is_ok();
    let filter = AclFilter {
        resource_type: rule.resource.resource_type,
        name: Some(rule.resource.name),
        pattern_type: rule.resource.pattern_type,
        principal: Some(rule.principal),
        host: Some(rule.host),
        operation: rule.operation,
        permission: rule.permission,
    };
    let action = async move {
        if visit.admin.delete_acls(&[filter]).await?.is_empty() {
            return Err(Problem::not_found("There is no such ACL."));
        }
        Ok("Deleted the ACL.".to_owned())
    };
    Ok(Plan::new(
        format!("Delete the ACL that {words}"),
        has_command.then(|| command.word("--force")),
        action,
    )
    .effect("The change applies at once, also to open connections.")
    .effect(
        "With allow.everyone.if.no.acl.found=true, a resource without any ACL is open to all \
         clients.",
    )
    .dangerous())
}

fn check_client(rule: &AclBinding) -> Result<(), Problem> {
    let (kind, name) = rule.principal.split_once(':').unwrap_or_default();
    let is_miscased = ["User", "Group"]
        .into_iter()
        .any(|it| kind != it && kind.eq_ignore_ascii_case(it));
    if is_miscased
        || [kind, name]
            .iter()
            .any(|it| it.is_empty() || trim(it) != *it)
    {
        return Err(Problem::invalid(
            "Write the principal as User:alice or Group:ops, with a capital U or G and no blank \
             at the colon.",
        ));
    }
    let host = rule.host.as_str();
    let address = host.split_once('/').map_or(host, |it| it.0);
    if host != "*" && address.parse::<IpAddr>().is_err() {
        return Err(Problem::invalid(format!(
            "“{host}” is no IP address or CIDR range. ACLs do not match host names."
        )));
    }
    Ok(())
}

fn check_resource(rule: &AclBinding) -> Result<(), Problem> {
    let name = &rule.resource.name;
    let is_prefixed = rule.resource.pattern_type == PREFIXED;
    let kind = ResourceType::from_number(rule.resource.resource_type).expect("the form lists it");
    let is_legal = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    let operation = Operation::from_number(rule.operation);
    let fault = if operation.is_some_and(|it| !kind.operations().contains(&it)) {
        let names = list(kind.operations().iter().map(|it| it.name()));
        format!(
            "{} only supports the operations {names} and ALL.",
            kind.name()
        )
    } else if is_prefixed && (kind == ResourceType::Cluster || name == EVERY_NAME) {
        "The cluster and the name * need the pattern type LITERAL.".to_owned()
    } else if kind == ResourceType::Topic && name != EVERY_NAME && !name.chars().all(is_legal) {
        format!("No topic can match “{name}”. Enter one name, or a prefix with PREFIXED.")
    } else {
        return Ok(());
    };
    Err(Problem::invalid(fault))
}

/// The ACL of the form: as a rule, in words, and as a command.
fn read(params: &Params, action: &str) -> Result<(AclBinding, String, Command), Problem> {
    let principal = params.required("principal")?;
    let host = params.optional("host").unwrap_or("*");
    if !principal.contains(':') {
        return Err(Problem::invalid(
            "Write the principal with its type: User:alice.",
        ));
    }
    let (_, permission) = params.choice("permission", &PERMISSIONS)?;
    let (operation_name, operation) = params.choice("operation", &acls::operations_of_rules())?;
    let (pattern, pattern_type) = params.choice("pattern", &PATTERNS)?;
    let (kind, resource_type) = params.choice("type", &acls::types())?;
    let kind = kind.to_lowercase().replace('_', " ");
    let name = if kind == "cluster" {
        CLUSTER_NAME
    } else {
        params.required("name")?
    };

    let (side, verb) = if permission == DENY {
        ("deny", "denies")
    } else {
        ("allow", "allows")
    };
    let command = Command::new("acls")
        .word(action)
        .option(&format!("--{side}-principal"), principal)
        .optional(&format!("--{side}-host"), (host != "*").then_some(host))
        .option("--operation", operation_name)
        .option("--resource-pattern-type", pattern.to_lowercase());
    let command = match kind.as_str() {
        "cluster" => command.word("--cluster"),
        "user" => command.option("--user-principal", name),
        _ => command.option(&format!("--{}", kind.replace(' ', "-")), name),
    };
    let resource = match (pattern_type, name) {
        _ if kind == "cluster" => "the cluster".to_owned(),
        (PREFIXED, _) => format!("each {kind} that begins with “{name}”"),
        (_, EVERY_NAME) => format!("each {kind}"),
        _ => format!("the {kind} “{name}”"),
    };
    let from = if host == "*" { "any host" } else { host };
    let words = format!("{verb} {principal} {operation_name} on {resource}, from {from}");
    let rule = AclBinding {
        resource: AclResource {
            resource_type,
            name: name.to_owned(),
            pattern_type,
        },
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation,
        permission,
    };
    Ok((rule, words, command))
}
