//! `kafka-acls`: lists, adds and removes access rules.

mod printed;
mod rules;

use std::{collections::BTreeMap, io};

use odradek_client::{
    Admin, Error,
    admin::acls::{AclBinding, AclFilter, AclResource},
};

use self::{
    printed::{entry, pattern},
    rules::Wanted,
};
use super::reason;
use crate::{ToolOutcome, connection::NodeOptions, output, usage};

/// Lists, adds and removes ACLs.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-acls")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an option of its own"
)]
pub(crate) struct Options {
    #[command(flatten)]
    connection: NodeOptions,
    /// Add ACLs.
    #[arg(long)]
    add: bool,
    /// Remove ACLs.
    #[arg(long)]
    remove: bool,
    /// List all ACLs, or only the ACLs of the given resources.
    #[arg(long)]
    list: bool,
    /// A topic; * for all. This option and most others may be repeated.
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// A consumer group; * for all.
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// The cluster as a whole.
    #[arg(long)]
    cluster: bool,
    /// A transactional id; * for all.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// A delegation token; * for all.
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// A user as a resource: the owner of delegation tokens.
    #[arg(long, value_name = "PRINCIPAL")]
    user_principal: Vec<String>,
    /// How resource names match: literal or prefixed. --list and --remove also accept any (both
    /// types) and match (every ACL that applies to the name).
    #[arg(long, value_name = "TYPE", default_value = "literal", value_parser = rules::pattern_type)]
    resource_pattern_type: i8,
    /// The operation to allow or deny: Read, Write, Create, Delete, Alter, Describe, ClusterAction,
    /// DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit
    /// or All.
    #[arg(long, value_name = "OPERATION", value_parser = rules::operation)]
    operation: Vec<i8>,
    /// The principal to allow, such as User:alice; Group:ops for a group in OAuth tokens; User:*
    /// for everybody.
    #[arg(long, value_name = "PRINCIPAL", value_parser = rules::principal)]
    allow_principal: Vec<String>,
    /// The principal to deny. A deny ACL overrides every allow ACL.
    #[arg(long, value_name = "PRINCIPAL", value_parser = rules::principal)]
    deny_principal: Vec<String>,
    /// The host to allow: an address, a range such as 10.0.0.0/8, or *.
    #[arg(long, value_name = "HOST")]
    allow_host: Vec<String>,
    /// The host to deny.
    #[arg(long, value_name = "HOST")]
    deny_host: Vec<String>,
    /// With --list: only the ACLs of this principal.
    #[arg(long, value_name = "PRINCIPAL", value_parser = rules::principal)]
    principal: Vec<String>,
    /// The ACLs for a producer: Write, Describe and Create on the topic.
    #[arg(long)]
    producer: bool,
    /// The ACLs for a consumer: Read and Describe on the topic, and Read on the group.
    #[arg(long)]
    consumer: bool,
    /// With --producer: also IdempotentWrite. Older brokers need it for idempotent producers.
    #[arg(long)]
    idempotent: bool,
    /// Do not ask before removing.
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let wanted = match rules::wanted(&options) {
        Ok(wanted) => wanted,
        Err(problem) => return usage::refuse::<Options>(&problem),
    };
    let admin = options.connection.admin("kafka-acls");
    let done = if options.add {
        add(&admin, wanted).await.map(|()| ToolOutcome::Done)
    } else if options.remove {
        remove(&admin, wanted, options.force).await
    } else {
        list(&admin, &wanted, &options.principal)
            .await
            .map(|()| ToolOutcome::Done)
    };
    match done {
        Ok(outcome) => outcome,
        Err(error) => {
            output::error(&format!(
                "Error while executing ACL command: {}",
                reason(&error)
            ));
            ToolOutcome::Failed
        }
    }
}

async fn add(admin: &Admin, wanted: Wanted) -> Result<(), Error> {
    for (resource, entries) in wanted {
        let lines: Vec<_> = entries
            .iter()
            .map(|it| format!("\t{}", entry(it)))
            .collect();
        let lines = lines.join("\n");
        output::line(&format!(
            "Adding ACLs for resource `{}`: \n {lines}\n",
            pattern(&resource)
        ));
        admin.create_acls(&entries).await?;
    }
    Ok(())
}

async fn remove(admin: &Admin, wanted: Wanted, force: bool) -> Result<ToolOutcome, Error> {
    for (resource, entries) in wanted {
        let about = pattern(&resource);
        let question = if entries.is_empty() {
            format!("Are you sure you want to delete all ACLs for resource filter `{about}`? (y/n)")
        } else {
            let lines: Vec<_> = entries
                .iter()
                .map(|it| format!("\t{}", entry(it)))
                .collect();
            format!(
                "Are you sure you want to remove ACLs: \n {}\n from resource filter `{about}`? (y/n)",
                lines.join("\n")
            )
        };
        match if force { Some(true) } else { ask(&question) } {
            Some(true) => {}
            Some(false) => continue,
            None => {
                output::error("Nobody has answered, so these ACLs stay. In a script, add --force.");
                return Ok(ToolOutcome::Failed);
            }
        }
        let of_resource = filter_of(&resource);
        let filters: Vec<_> = if entries.is_empty() {
            vec![of_resource]
        } else {
            let entries = entries.into_iter().map(|entry| AclFilter {
                principal: Some(entry.principal),
                host: Some(entry.host),
                operation: entry.operation,
                permission: entry.permission,
                ..of_resource.clone()
            });
            entries.collect()
        };
        admin.delete_acls(&filters).await?;
    }
    Ok(ToolOutcome::Done)
}

async fn list(admin: &Admin, wanted: &Wanted, principals: &[String]) -> Result<(), Error> {
    let mut found = Vec::new();
    if wanted.is_empty() {
        found = admin.describe_acls(&AclFilter::default()).await?;
    }
    for resource in wanted.keys() {
        found.extend(admin.describe_acls(&filter_of(resource)).await?);
    }
    found.sort_unstable();
    found.dedup();
    if principals.is_empty() {
        print_rules(&found);
    }
    for principal in principals {
        output::line(&format!("ACLs for principal `{principal}`"));
        let about: Vec<_> = found
            .iter()
            .filter(|it| it.principal == *principal)
            .cloned()
            .collect();
        print_rules(&about);
    }
    Ok(())
}

fn print_rules(rules: &[AclBinding]) {
    let mut by_resource: BTreeMap<&AclResource, Vec<String>> = BTreeMap::new();
    for rule in rules {
        by_resource
            .entry(&rule.resource)
            .or_default()
            .push(format!("\t{}", entry(rule)));
    }
    for (resource, lines) in by_resource {
        let lines = lines.join("\n");
        output::line(&format!(
            "Current ACLs for resource `{}`: \n {lines}\n",
            pattern(resource)
        ));
    }
}

fn filter_of(resource: &AclResource) -> AclFilter {
    AclFilter {
        resource_type: resource.resource_type,
        name: Some(resource.name.clone()),
        pattern_type: resource.pattern_type,
        ..AclFilter::default()
    }
}

/// Whether the answer is yes. `None` if the input has ended.
fn ask(question: &str) -> Option<bool> {
    const ANSWER_BYTES_MAX: u64 = 1024;
    output::line(question);
    output::flush();
    let mut answer = String::new();
    let mut input = io::Read::take(io::stdin().lock(), ANSWER_BYTES_MAX);
    io::BufRead::read_line(&mut input, &mut answer)
        .ok()
        .filter(|it| 0 < *it)?;
    let answer = answer.trim_start_matches('\u{feff}').trim();
    Some(answer.eq_ignore_ascii_case("y"))
}
