//! `create`, `alter` and `start`: the settings of a mirror.

use std::time::Duration;

use odradek_client::{
    Admin,
    admin::mirrors::{MirrorSpec, MirrorStatus},
};

use super::{MirrorFailure, MirrorOptions, patterns, report, watch};
use crate::{
    connection::{Servers, parse_servers},
    output::{complain, say},
};

/// How long `create` waits for the brokers' first look at the source.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(30);

/// The problems that every new mirror can have for a moment.
const STARTING: [&str; 2] = ["CoordinatorUnavailable", "LeaderUnavailable"];

#[derive(Debug, clap::Args)]
#[command(mut_arg("source", |it| it.required(true)))]
pub(super) struct CreateOptions {
    #[command(flatten)]
    mirror: MirrorOptions,
    #[command(flatten)]
    settings: Settings,
    /// Do not wait until the brokers have reached the source.
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct AlterOptions {
    #[command(flatten)]
    mirror: MirrorOptions,
    #[command(flatten)]
    settings: Settings,
}

#[derive(Debug, clap::Args)]
pub(super) struct StartOptions {
    #[command(flatten)]
    mirror: MirrorOptions,
    /// The topics to copy from now on, in addition to the others.
    #[arg(long, value_name = "PATTERN", required = true)]
    topics: Vec<String>,
}

#[derive(Debug, clap::Args)]
struct Settings {
    /// The source's brokers as this cluster reaches them, separated by commas.
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_servers)]
    source: Option<Servers>,
    /// The topics to copy, also those that are created later. '.*' is all.
    #[arg(long, value_name = "PATTERN")]
    topics: Option<Vec<String>>,
    /// The topics to leave out.
    #[arg(long, value_name = "PATTERN")]
    exclude_topics: Option<Vec<String>>,
    /// The groups whose offsets are copied. A new mirror has all, and '' is none.
    #[arg(long, value_name = "PATTERN")]
    groups: Option<Vec<String>>,
    /// Copy ACLs.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    acls: Option<bool>,
    /// Copy client quotas.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    quotas: Option<bool>,
    /// Leave out the ACLs and quotas of a principal, such as User:alice. May be repeated.
    #[arg(long, value_name = "PRINCIPAL")]
    exclude_principal: Option<Vec<String>>,
    /// The most bytes per second that all brokers together fetch. 0 is no limit.
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i64).range(0..))]
    rate_limit: Option<i64>,
}

impl Settings {
    fn apply(self, spec: &mut MirrorSpec) {
        if let Some(servers) = self.source {
            spec.bootstrap_servers = servers.list();
        }
        for (given, list) in [
            (self.topics, &mut spec.topics),
            (self.exclude_topics, &mut spec.excluded_topics),
            (self.groups, &mut spec.groups),
        ] {
            if let Some(given) = given {
                *list = patterns::split(&given);
            }
        }
        if let Some(mut principals) = self.exclude_principal {
            principals.retain(|it| !it.is_empty());
            spec.excluded_principals = principals;
        }
        spec.acls = self.acls.unwrap_or(spec.acls);
        spec.quotas = self.quotas.unwrap_or(spec.quotas);
        spec.bytes_per_second = self.rate_limit.unwrap_or(spec.bytes_per_second);
    }
}

pub(super) async fn create(options: CreateOptions) -> Result<(), MirrorFailure> {
    let admin = options.mirror.admin();
    let name = &options.mirror.name;
    let mut spec = MirrorSpec::new("", [""; 0]);
    options.settings.apply(&mut spec);
    admin.create_mirror(name, &spec).await?;
    say(&format!("Created mirror {name}."));
    if options.no_wait {
        return Ok(());
    }
    let status = match watch::until(&admin, name, CONTACT_TIMEOUT, |it| Ok(first_look(it))).await? {
        Some(status) => status,
        None => admin.describe_mirror(name).await?,
    };
    for problem in report::problems(&status) {
        complain(&problem);
    }
    if status.source_cluster_id.is_none() {
        return Err(MirrorFailure::Stopped(
            "The brokers cannot use the source, and keep trying. Correct the mirror with \
             `odradek mirror alter`, or remove it with `odradek mirror delete`."
                .to_owned(),
        ));
    }
    let count = status.topics.iter().filter(|it| it.is_read_only()).count();
    say(&format!("It copies {count} topic(s)."));
    if spec.topics.is_empty() {
        say("Add topics with `odradek mirror start`.");
    }
    Ok(())
}

/// Waits until each topic exists or has a problem, so that the next command finds it.
fn first_look(status: &MirrorStatus) -> Vec<String> {
    let of_topics = status.topics.iter().flat_map(|it| &it.problems);
    let mut problems = status.problems.iter().chain(of_topics);
    if let Some(passing) = problems.find(|it| STARTING.contains(&it.reason.as_str())) {
        return vec![passing.message.clone()];
    }
    if status.is_paused || !status.problems.is_empty() {
        return Vec::new();
    }
    if status.source_cluster_id.is_none() {
        return vec!["the brokers have not reached the source yet".to_owned()];
    }
    let topics = status.topics.iter();
    let missing = topics.filter(|it| it.is_read_only() && it.id.is_nil() && it.problems.is_empty());
    missing
        .map(|it| format!("{} is not created yet", it.name))
        .collect()
}

pub(super) async fn alter(options: AlterOptions) -> Result<(), MirrorFailure> {
    let admin = options.mirror.admin();
    let mirror = options.mirror.stored(&admin).await?;
    let mut spec = mirror.spec.clone();
    options.settings.apply(&mut spec);
    update(&admin, &mirror, &spec).await
}

pub(super) async fn start(options: StartOptions) -> Result<(), MirrorFailure> {
    let admin = options.mirror.admin();
    let mirror = options.mirror.stored(&admin).await?;
    let mut spec = mirror.spec.clone();
    for pattern in patterns::split(&options.topics) {
        spec.excluded_topics.retain(|it| *it != pattern);
        if !spec.topics.contains(&pattern) {
            spec.topics.push(pattern);
        }
    }
    update(&admin, &mirror, &spec).await
}

async fn update(
    admin: &Admin,
    mirror: &MirrorStatus,
    spec: &MirrorSpec,
) -> Result<(), MirrorFailure> {
    let name = &mirror.name;
    let owner = &spec.owner;
    admin.update_mirror(name, spec).await?;
    say(&format!(
        "Mirror {name} selects {}.",
        report::settings(spec)
    ));
    if !owner.is_empty() {
        complain(&format!("Warning: its {owner} will undo this change."));
    }
    if mirror.is_paused {
        complain("Warning: it is paused until `odradek mirror resume`.");
    }
    Ok(())
}
