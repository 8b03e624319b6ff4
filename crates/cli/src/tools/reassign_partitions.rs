//! `kafka-reassign-partitions`: moves partitions to other brokers, according to a JSON file.
//!
//! - `plan`: the file with the target replicas of each partition
//! - `placement`: a plan that spreads partitions evenly
//! - `progress`: the progress of a plan
//!
//! Moves between the log directories of one broker are not supported. A plan may name directories,
//! as the printed rollback plan does. The tool refuses a plan that needs such a reassignment.

mod placement;
mod plan;
mod progress;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{offsets::ByPartition, reassignments::Reassignment},
};

use super::{joined, log_dirs, plural, reason, throttle};
use crate::{
    ToolOutcome,
    connection::NodeOptions,
    json_file::{self, JsonError, JsonFile},
    output, usage,
};
use placement::PlacementError;
use plan::{ANY_DIRECTORY, Plan, PlanError, Planned};

/// Moves partitions to other brokers.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command line"
)]
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-reassign-partitions")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: NodeOptions,
    /// Propose a plan that moves the topics of --topics-to-move-json-file to the brokers of
    /// --broker-list. Nothing moves.
    #[arg(long)]
    generate: bool,
    /// Start the reassignments of a plan.
    #[arg(long)]
    execute: bool,
    /// Print the progress of a plan. If none of its partitions is moving, remove the throttles.
    #[arg(long)]
    verify: bool,
    /// Cancel the active reassignments of a plan.
    #[arg(long)]
    cancel: bool,
    /// List all active reassignments.
    #[arg(long)]
    list: bool,
    /// The plan: {"partitions": [{"topic": "t", "partition": 0, "replicas": [1, 2]}], "version": 1}
    #[arg(long, value_name = "FILE")]
    reassignment_json_file: Option<String>,
    /// The topics to propose a plan for: {"topics": [{"topic": "t"}], "version": 1}
    #[arg(long, value_name = "FILE")]
    topics_to_move_json_file: Option<String>,
    /// The target brokers, by id, separated by commas.
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    broker_list: Vec<i32>,
    /// Ignore the brokers' racks when proposing a plan.
    #[arg(long)]
    disable_rack_aware: bool,
    /// The maximum replication rate between brokers, in bytes per second.
    #[arg(long, value_name = "BYTES")]
    throttle: Option<u64>,
    /// Do not change or remove throttles.
    #[arg(long)]
    preserve_throttles: bool,
    /// Start even if other reassignments are active.
    #[arg(long)]
    additional: bool,
    /// Refuse a plan that gives a partition more or fewer replicas.
    #[arg(long)]
    disallow_replication_factor_change: bool,
    /// Ignored: the timeout for moves between log directories, which this tool does not support.
    #[arg(long, hide = true)]
    timeout: Option<i64>,
}

/// The action that the options select.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Generate,
    Execute,
    Verify,
    Cancel,
    List,
}

/// Why the action failed.
#[derive(Debug, thiserror::Error)]
enum ReassignFailure {
    #[error("{}", reason(.0))]
    Client(#[from] Error),
    #[error(transparent)]
    File(#[from] JsonError),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(transparent)]
    Placement(#[from] PlacementError),
    #[error("Broker list contains duplicate entries: [{0}]")]
    DuplicateBrokers(String),
    #[error("Unknown broker id {0}")]
    UnknownBroker(i32),
    #[error("Topic {0} not found.")]
    NoTopic(String),
    #[error("Unable to find partition: {0}")]
    NoPartition(String),
    #[error(
        "The plan puts replica {broker} of {partition} in {wanted}, but this tool cannot move \
         replicas to a directory yet. Write \"any\" instead"
    )]
    Directory {
        partition: String,
        broker: i32,
        wanted: String,
    },
    #[error(
        "Cannot execute because there is an existing partition assignment.  Use --additional to \
         override this and create a new partition assignment in addition to the existing one. The \
         --additional flag can also be used to change the throttle by resubmitting the current \
         reassignment."
    )]
    Existing,
    #[error("Error {doing}:\n{reasons}")]
    Refused {
        doing: &'static str,
        reasons: String,
    },
}

impl ReassignFailure {
    /// Kafka's tool prints "Error: " only before unexpected failures.
    const fn is_foreseen(&self) -> bool {
        matches!(self, Self::Existing | Self::Refused { .. })
    }
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let action = match action(&options) {
        Ok(action) => action,
        Err(problem) => return usage::refuse::<Options>(&problem),
    };
    if options.connection.bootstrap.is_controller()
        && !matches!(action, Action::List | Action::Cancel)
    {
        return usage::refuse::<Options>(
            "--bootstrap-controller works only with --list and --cancel",
        );
    }
    match carry_out(action, &options).await {
        Ok(()) => ToolOutcome::Done,
        Err(failure) => {
            let prefix = if failure.is_foreseen() { "" } else { "Error: " };
            output::line(&format!("{prefix}{failure}"));
            ToolOutcome::Failed
        }
    }
}

/// Checks that exactly one action is given, with its required options and no others.
fn action(options: &Options) -> Result<Action, String> {
    let asked = [
        (options.generate, Action::Generate),
        (options.execute, Action::Execute),
        (options.verify, Action::Verify),
        (options.cancel, Action::Cancel),
        (options.list, Action::List),
    ];
    let mut asked = asked.iter().filter(|(asked, _)| *asked);
    let (Some((_, action)), None) = (asked.next(), asked.next()) else {
        return Err(
            "Command must include exactly one action: --generate, --execute, --verify, \
                    --cancel, --list"
                .to_owned(),
        );
    };
    let plan = (
        "reassignment-json-file",
        options.reassignment_json_file.is_some(),
    );
    let topics = (
        "topics-to-move-json-file",
        options.topics_to_move_json_file.is_some(),
    );
    let brokers = ("broker-list", !options.broker_list.is_empty());
    let throttle = ("throttle", options.throttle.is_some());
    let additional = ("additional", options.additional);
    let preserve = ("preserve-throttles", options.preserve_throttles);
    let rackless = ("disable-rack-aware", options.disable_rack_aware);
    let same_factor = (
        "disallow-replication-factor-change",
        options.disallow_replication_factor_change,
    );
    let (name, required, refused): (_, &[_], &[_]) = match action {
        Action::Generate => (
            "generate",
            &[topics, brokers],
            &[plan, throttle, additional, preserve, same_factor],
        ),
        Action::Execute => ("execute", &[plan], &[topics, brokers, rackless, preserve]),
        Action::Verify => (
            "verify",
            &[plan],
            &[topics, brokers, rackless, throttle, additional, same_factor],
        ),
        Action::Cancel => (
            "cancel",
            &[plan],
            &[topics, brokers, rackless, throttle, additional, same_factor],
        ),
        Action::List => (
            "list",
            &[],
            &[
                plan,
                topics,
                brokers,
                rackless,
                throttle,
                additional,
                preserve,
                same_factor,
            ],
        ),
    };
    if let Some((missing, _)) = required.iter().find(|(_, given)| !given) {
        return Err(format!("Missing required argument \"[{missing}]\""));
    }
    match refused.iter().find(|(_, given)| *given) {
        Some((other, _)) => Err(format!(
            "Option \"[{other}]\" can't be used with action \"[{name}]\""
        )),
        None => Ok(*action),
    }
}

async fn carry_out(action: Action, options: &Options) -> Result<(), ReassignFailure> {
    let admin = options.connection.admin("kafka-reassign-partitions");
    match action {
        Action::Generate => generate(&admin, options).await,
        Action::Execute => execute(&admin, options).await,
        Action::Verify => {
            progress::verify(&admin, &plan(options)?, options.preserve_throttles).await
        }
        Action::Cancel => cancel(&admin, &plan(options)?, options.preserve_throttles).await,
        Action::List => progress::list(&admin).await,
    }
}

fn plan(options: &Options) -> Result<Plan, ReassignFailure> {
    let path = options
        .reassignment_json_file
        .as_deref()
        .unwrap_or_default();
    Ok(Plan::parse(&JsonFile::read(path)?)?)
}

async fn generate(admin: &Admin, options: &Options) -> Result<(), ReassignFailure> {
    let duplicates = json_file::duplicates(&options.broker_list);
    if !duplicates.is_empty() {
        return Err(ReassignFailure::DuplicateBrokers(joined(duplicates)));
    }
    let path = options
        .topics_to_move_json_file
        .as_deref()
        .unwrap_or_default();
    let topics = plan::parse_topics(&JsonFile::read(path)?)?;
    let cluster = admin.describe_cluster().await?;
    let unknown = options
        .broker_list
        .iter()
        .find(|id| !cluster.brokers.contains_key(*id));
    if let Some(unknown) = unknown {
        return Err(ReassignFailure::UnknownBroker(*unknown));
    }
    let current = replicas_of_topics(admin, &topics).await?;
    let pinned = odradek_rebalance::leader_racks(admin, topics.into_iter().collect()).await?;
    let brokers = cluster
        .brokers
        .into_values()
        .filter(|it| options.broker_list.contains(&it.id));
    let brokers = brokers.map(|broker| {
        let rack = broker.rack.filter(|_| !options.disable_rack_aware);
        (broker.id, rack)
    });
    let proposed = placement::spread(&current, &pinned, &brokers.collect::<Vec<_>>())?;
    let current = with_directories(admin, current).await?;
    output::line("Current partition replica assignment");
    output::line(&current.to_json());
    output::line("");
    output::line("Proposed partition reassignment configuration");
    output::line(&Plan::anywhere(proposed).to_json());
    Ok(())
}

async fn execute(admin: &Admin, options: &Options) -> Result<(), ReassignFailure> {
    let plan = plan(options)?;
    plan.check()?;
    if !options.additional && !admin.list_reassignments(None).await?.is_empty() {
        return Err(ReassignFailure::Existing);
    }
    // A plan may keep replicas on a broker that is down.
    let cluster = admin.describe_registered_brokers().await?;
    let unknown = plan
        .brokers()
        .into_iter()
        .find(|id| !cluster.brokers.contains_key(id));
    if let Some(unknown) = unknown {
        return Err(ReassignFailure::UnknownBroker(unknown));
    }
    let current = replicas_of(admin, &plan).await?;
    let before = with_directories(admin, current.clone()).await?;
    check_directories(admin, &plan, &before).await?;
    output::line("Current partition replica assignment");
    output::line("");
    output::line(&before.to_json());
    output::line("");
    output::line("Save this to use as the --reassignment-json-file option during rollback");
    if options.disallow_replication_factor_change {
        check_factors(&plan, &current)?;
    }
    if let Some(bytes_per_second) = options.throttle {
        output::line(
            "Warning: You must run --verify periodically, until the reassignment completes, to \
             ensure the throttle is removed.",
        );
        let wanted = plan.partitions.iter();
        let wanted = wanted.map(|(at, planned)| (at.clone(), planned.replicas.clone()));
        let mut wanted: ByPartition<_> = wanted.collect();
        let mut current = current;
        // The lists of a topic are replaced, and must keep its running reassignments.
        let topics = plan.topics();
        for (at, running) in admin.list_reassignments(None).await? {
            if topics.contains(&*at.topic) {
                wanted.entry(at.clone()).or_insert_with(|| running.target());
                let old = running
                    .replicas
                    .iter()
                    .filter(|it| !running.adding.contains(it));
                current.insert(at, old.copied().collect());
            }
        }
        throttle::set(admin, &wanted, &current, bytes_per_second).await?;
        output::line(&format!(
            "The inter-broker throttle limit was set to {bytes_per_second} B/s"
        ));
    }
    let moves = plan.partitions.iter().map(|(partition, planned)| {
        (
            partition.clone(),
            Reassignment::To(planned.replicas.clone()),
        )
    });
    let results = admin.alter_reassignments(&moves.collect()).await;
    refused("reassigning partition(s)", &results)?;
    output::line(&format!(
        "Successfully started partition reassignment{} for {}",
        plural(results.len()),
        joined(results.keys())
    ));
    Ok(())
}

async fn cancel(
    admin: &Admin,
    plan: &Plan,
    preserve_throttles: bool,
) -> Result<(), ReassignFailure> {
    plan.check()?;
    let named: BTreeSet<_> = plan.partitions.keys().cloned().collect();
    let ongoing = admin.list_reassignments(Some(&named)).await?;
    if ongoing.is_empty() {
        output::line("None of the specified partition reassignments are active.");
    } else {
        let cancelled = ongoing.into_keys().map(|it| (it, Reassignment::Cancel));
        let results = admin.alter_reassignments(&cancelled.collect()).await;
        refused("cancelling partition reassignment(s) for:", &results)?;
        output::line(&format!(
            "Successfully cancelled partition reassignment{} for: {}",
            plural(results.len()),
            joined(results.keys())
        ));
    }
    output::line("None of the specified partition moves are active.");
    if preserve_throttles {
        return Ok(());
    }
    Ok(throttle::clear(admin, &plan.topics()).await?)
}

/// The replicas of every partition of these topics.
async fn replicas_of_topics(
    admin: &Admin,
    topics: &BTreeSet<String>,
) -> Result<ByPartition<Vec<i32>>, ReassignFailure> {
    let names: Vec<_> = topics.iter().cloned().collect();
    let mut replicas = BTreeMap::new();
    if names.is_empty() {
        return Ok(replicas);
    }
    for (name, topic) in admin.describe_topics(&names).await? {
        let topic = topic.map_err(|error| match error.code() {
            Some(ErrorCode::UnknownTopicOrPartition) => ReassignFailure::NoTopic(name.clone()),
            _ => error.into(),
        })?;
        let partitions = topic.partitions.into_values();
        let name = Arc::<str>::from(name);
        let at = |index| TopicPartition::new(Arc::clone(&name), index);
        replicas.extend(partitions.map(|it| (at(it.index), it.replicas)));
    }
    Ok(replicas)
}

/// The replicas of the partitions of a plan.
async fn replicas_of(admin: &Admin, plan: &Plan) -> Result<ByPartition<Vec<i32>>, ReassignFailure> {
    let mut all = replicas_of_topics(admin, &plan.topics()).await?;
    let each = plan.partitions.keys().map(|partition| {
        let replicas = all.remove(partition);
        let missing = || ReassignFailure::NoPartition(partition.to_string());
        Ok((partition.clone(), replicas.ok_or_else(missing)?))
    });
    each.collect()
}

/// Adds the log directory of each replica, if its broker reports it.
async fn with_directories(
    admin: &Admin,
    replicas: ByPartition<Vec<i32>>,
) -> Result<Plan, ReassignFailure> {
    let brokers: BTreeSet<_> = replicas.values().flatten().copied().collect();
    let mut directories = BTreeMap::new();
    for (broker, described) in log_dirs::of_reachable(admin, brokers).await {
        // A broker that is down reports nothing, so its replicas get the directory "any".
        for directory in described.into_iter().flatten() {
            for (partition, replica) in directory.replicas {
                if !replica.is_future {
                    directories.insert((broker, partition), directory.path.clone());
                }
            }
        }
    }
    let partitions = replicas.into_iter().map(|(partition, replicas)| {
        let directory = |broker: &i32| {
            let found = directories.get(&(*broker, partition.clone()));
            found.cloned().unwrap_or_else(|| ANY_DIRECTORY.to_owned())
        };
        let log_dirs = replicas.iter().map(directory).collect();
        (partition.clone(), Planned { replicas, log_dirs })
    });
    Ok(Plan {
        partitions: partitions.collect(),
    })
}

/// A plan may name only the replica's current directory, or the only directory of its broker.
async fn check_directories(
    admin: &Admin,
    plan: &Plan,
    before: &Plan,
) -> Result<(), ReassignFailure> {
    if plan
        .partitions
        .values()
        .all(|it| it.log_dirs.iter().all(|dir| dir == ANY_DIRECTORY))
    {
        return Ok(());
    }
    let described = log_dirs::of_reachable(admin, plan.brokers()).await;
    let has_only = |broker: &i32, wanted: &str| match described.get(broker) {
        Some(Ok(directories)) => matches!(&**directories, [only] if only.path == wanted),
        Some(Err(_)) => false,
        // A broker that is down cannot be asked, and must not hold up the plan.
        None => true,
    };
    for (partition, planned) in &plan.partitions {
        let present = before.partitions.get(partition);
        for (broker, wanted) in planned.replicas.iter().zip(&planned.log_dirs) {
            let is_there = present.is_some_and(|present| present.is_in(*broker, wanted));
            if wanted != ANY_DIRECTORY && !is_there && !has_only(broker, wanted) {
                return Err(ReassignFailure::Directory {
                    partition: partition.to_string(),
                    broker: *broker,
                    wanted: wanted.clone(),
                });
            }
        }
    }
    Ok(())
}

fn check_factors(plan: &Plan, current: &ByPartition<Vec<i32>>) -> Result<(), ReassignFailure> {
    let changed = plan.partitions.iter().filter_map(|(partition, planned)| {
        let before = current.get(partition)?.len();
        let after = planned.replicas.len();
        (before != after).then(|| {
            format!("{partition}: The replication factor is changed from {before} to {after}")
        })
    });
    let reasons: Vec<_> = changed.collect();
    if reasons.is_empty() {
        return Ok(());
    }
    Err(ReassignFailure::Refused {
        doing: "reassigning partition(s)",
        reasons: reasons.join("\n"),
    })
}

fn refused(
    doing: &'static str,
    results: &ByPartition<Result<(), Error>>,
) -> Result<(), ReassignFailure> {
    let reasons = results.iter().filter_map(|(partition, result)| {
        let error = result.as_ref().err()?;
        Some(format!("{partition}: {}", reason(error)))
    });
    let reasons: Vec<_> = reasons.collect();
    if reasons.is_empty() {
        return Ok(());
    }
    Err(ReassignFailure::Refused {
        doing,
        reasons: reasons.join("\n"),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;

    fn checked(arguments: &str) -> Result<Action, String> {
        let always = "kafka-reassign-partitions --bootstrap-server a:1";
        let arguments = always.split(' ').chain(arguments.split_whitespace());
        action(&Options::try_parse_from(arguments).unwrap())
    }

    #[test]
    fn an_action_has_the_options_it_needs_and_no_other() {
        assert_eq!(checked("--list"), Ok(Action::List));
        assert_eq!(
            checked("--execute --reassignment-json-file f --throttle 5"),
            Ok(Action::Execute)
        );
        for (arguments, told) in [
            ("", "Command must include exactly one action: --generate, "),
            (
                "--verify --list",
                "Command must include exactly one action: ",
            ),
            (
                "--execute",
                "Missing required argument \"[reassignment-json-file]\"",
            ),
            (
                "--generate",
                "Missing required argument \"[topics-to-move-json-file]\"",
            ),
            (
                "--execute --reassignment-json-file f --broker-list 1",
                "Option \"[broker-list]\" can't be used with action \"[execute]\"",
            ),
        ] {
            let problem = checked(arguments).unwrap_err();
            assert!(problem.starts_with(told), "{problem}");
        }
    }
}
