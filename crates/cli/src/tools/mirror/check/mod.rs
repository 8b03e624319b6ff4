//! `check`: reports what a mirror would copy, which permissions it lacks, and which features of the
//! source Odradek lacks.
//!
//! - `survey`: reads the source
//! - `access`: its ACLs, and whether a fence works; `grants`: the ACLs that a mirror needs
//! - `records`: looks into its logs
//! - `target`: compares the result with the cluster that would get the mirror
//! - `features`: judges the source's configs
//! - `findings`: the result, as text and as JSON
//!
//! **Invariants:** no request changes a cluster, and a part that could not be read is reported.

mod access;
mod features;
mod findings;
mod grants;
mod records;
mod survey;
mod target;

use odradek_client::Admin;
use odradek_mirror::{InvalidPattern, Selection};

use super::{MirrorFailure, admin, patterns, source::SourceOptions};
use crate::{connection::ConnectionOptions, output};

#[derive(Debug, clap::Args)]
#[command(mut_arg("bootstrap_server", |it| {
    it.required(false).help("Also check that the topics fit into this cluster")
}))]
pub(super) struct Options {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    plan: Plan,
    #[command(flatten)]
    target: Option<ConnectionOptions>,
    /// Print everything as JSON.
    #[arg(long)]
    json: bool,
    /// Only print a script that gives this user, such as User:mirror, the permissions it lacks.
    /// It changes nothing for other clients.
    #[arg(long, value_name = "PRINCIPAL", conflicts_with = "json")]
    grants: Option<String>,
}

/// The mirror that the user has in mind.
#[derive(Debug, Default, clap::Args)]
struct Plan {
    /// The topics to copy.
    #[arg(long, value_name = "PATTERN", default_value = patterns::ALL)]
    topics: Vec<String>,
    /// The topics to leave out.
    #[arg(long, value_name = "PATTERN")]
    exclude_topics: Vec<String>,
    /// The groups whose offsets are copied.
    #[arg(long, value_name = "PATTERN", default_value = patterns::ALL)]
    groups: Vec<String>,
    /// ACLs are to be copied.
    #[arg(long)]
    acls: bool,
    /// Client quotas are to be copied.
    #[arg(long)]
    quotas: bool,
    /// The promotion is to fence the source.
    #[arg(long)]
    fence_source: bool,
}

impl Plan {
    fn topics(&self) -> Result<Selection, InvalidPattern> {
        Selection::new(
            &patterns::split(&self.topics),
            &patterns::split(&self.exclude_topics),
        )
    }
}

pub(super) async fn run(options: Options) -> Result<(), MirrorFailure> {
    let config = options.source.working_config(None).await?;
    let uses_iam = options.source.uses_iam();
    let servers: Vec<_> = config
        .bootstrap_servers
        .iter()
        .map(ToString::to_string)
        .collect();
    let source = Admin::new(config);
    if let Some(principal) = &options.grants {
        if !principal.contains(':') {
            return Err(MirrorFailure::Stopped(format!(
                "A principal has a type, as in User:{principal}."
            )));
        }
        let rights = access::rights(&source, uses_iam).await?;
        let script = grants::script(
            &options.plan,
            &options.plan.topics()?,
            &rights,
            principal,
            &servers.join(","),
        );
        for line in script {
            output::line(&line);
        }
        output::flush();
        return Ok(());
    }
    let mut findings = Box::pin(survey::read(&source, &options.plan, uses_iam)).await?;
    if let Some(connection) = &options.target
        && let Err(error) = target::compare(&admin(connection), &mut findings).await
    {
        findings
            .problems
            .push(format!("The target could not be checked: {error}"));
    }
    if options.json {
        output::line(&format!("{:#}", serde_json::json!(findings)));
        output::flush();
    } else {
        for line in findings.lines() {
            output::say(line.trim_end());
        }
    }
    match findings.missing_permissions.len() + findings.problems.len() {
        0 => Ok(()),
        count => Err(MirrorFailure::Stopped(format!(
            "The check has found {count} problem(s)."
        ))),
    }
}
