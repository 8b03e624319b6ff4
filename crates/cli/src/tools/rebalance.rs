//! `odradek rebalance`: spreads partitions evenly over the brokers, by count or by load, and
//! changes the replication factor of topics.
//!
//! - `wish`: the goal that the options state, and its plan
//! - `report`: describes a plan for people
//! - `execution`: executes a plan
//!
//! The plan itself is made by `odradek-placement`.

mod execution;
mod report;
mod wish;

use std::{collections::BTreeSet, time::Duration};

use odradek_client::{
    Admin, ErrorCode, TopicPartition,
    admin::{offsets::ByPartition, reassignments::Reassignment},
};
use odradek_placement::{load::Cluster, moves::Move};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{reason, throttle};
use crate::{ToolOutcome, connection::ConnectionOptions, output};
use wish::{RebalanceFailure, Wish};

/// Several times the pause between two steps of an execution.
const QUIET: Duration = Duration::from_secs(2);
const CANCEL_INTERVAL: Duration = Duration::from_millis(20);
const CANCEL_TIME_MAX: Duration = Duration::from_secs(60);

/// Spreads partitions evenly over the brokers, or changes how many replicas topics have.
///
/// Prints the plan: the partitions to move, the amount of data to copy, and the estimated time.
/// Nothing moves without --execute.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek rebalance", bin_name = "odradek rebalance")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// Run the plan and wait until it is complete. After an interruption, run the same command to
    /// continue.
    #[arg(long)]
    execute: bool,
    /// Cancel all active reassignments in the cluster, and remove their throttles.
    #[arg(long, conflicts_with_all = ["execute", "topic", "throttle", "by", "leaders_only"])]
    cancel: bool,
    /// Print only the size of the plan and its summary, as JSON.
    #[arg(long, conflicts_with_all = ["execute", "cancel"])]
    json: bool,
    #[command(flatten)]
    goal: wish::GoalOptions,
    /// The maximum replication rate to or from each broker, in bytes per second.
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    throttle: Option<u64>,
    /// How many partitions each broker copies at a time.
    #[arg(long, value_name = "PARTITIONS", default_value_t = 5)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    concurrent_moves: u16,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let mut config = options.connection.config("odradek-rebalance");
    // A broker may begin to hang during a long run. Each call needs time to ask another broker.
    config.request_timeout = config.request_timeout.min(config.api_timeout / 2);
    let admin = Admin::new(config);
    let done = if options.cancel {
        cancel(&admin).await
    } else {
        rebalance(&admin, &options).await
    };
    done.unwrap_or_else(|failure| {
        output::flush();
        output::error(&failure.to_string());
        ToolOutcome::Failed
    })
}

async fn rebalance(admin: &Admin, options: &Options) -> Result<ToolOutcome, RebalanceFailure> {
    let wish = Wish::new(&options.goal)?;
    let observed = wish.observe(admin).await?;
    let moves = wish.plan(&observed)?;
    let under_way = observed.under_way();
    let summary = summary(&wish, &observed, &moves, options.throttle);
    if options.json {
        let plan = json!({"moves": moves.len(), "moving": under_way.len(), "summary": summary});
        output::line(&plan.to_string());
        return Ok(ToolOutcome::Done);
    }
    tell(&wish, &observed, &moves, under_way.len());
    output::line(&summary);
    if moves.is_empty() && under_way.is_empty() {
        if options.execute && options.throttle.is_some() {
            clear_throttles(admin, BTreeSet::new()).await?;
        }
        return Ok(ToolOutcome::Done);
    }
    if !options.execute {
        // The kubectl plugin of c5e893fb looks for the first sentence.
        output::line("Nothing was changed. Add --execute to run this plan.");
        return Ok(ToolOutcome::Done);
    }
    let outcome = carry_out(admin, options, &observed, &moves).await?;
    if !matches!(outcome, ToolOutcome::Done) {
        return Ok(outcome);
    }
    if wish.is_postponed(&observed) {
        output::line("The running moves have ended. For the rest, run the command in a minute.");
        return Ok(outcome);
    }
    // Check again: others may have changed the cluster or cancelled moves in the meantime.
    let left = wish.left(admin, &moves).await?;
    if 0 < left {
        output::error(&format!(
            "{left} partition(s) still have to move: run the same command again."
        ));
        return Ok(ToolOutcome::Failed);
    }
    output::line("All partitions are in place.");
    Ok(outcome)
}

fn tell(wish: &Wish, observed: &Cluster, moves: &[Move<'_>], moving: usize) {
    if 0 < moving {
        output::line(&format!("{moving} partition(s) are already moving."));
    }
    if !moves.is_empty() {
        output::table(&report::moves(moves));
        output::line("");
    }
    if !moves.is_empty() || wish.is_by_load() {
        output::table(&report::brokers(
            &observed.preview(moves),
            wish.is_by_load(),
        ));
        output::line("");
    }
}

fn summary(wish: &Wish, observed: &Cluster, moves: &[Move<'_>], throttle: Option<u64>) -> String {
    let sum = || format!("{}.", report::summary(moves, throttle));
    match wish.shortfall(observed, moves) {
        Some(shortfall) if moves.is_empty() => shortfall,
        Some(shortfall) => format!("{shortfall}\n{}", sum()),
        None if !moves.is_empty() => sum(),
        None if observed.under_way().is_empty() => "Nothing has to move.".to_owned(),
        None => "Nothing else has to move.".to_owned(),
    }
}

async fn carry_out(
    admin: &Admin,
    options: &Options,
    observed: &Cluster,
    moves: &[Move<'_>],
) -> Result<ToolOutcome, RebalanceFailure> {
    let under_way = observed.under_way();
    let all = || under_way.iter().chain(moves);
    if let Some(bytes_per_second) = options.throttle {
        let places = |replicas: fn(&Move<'_>) -> Vec<i32>| -> ByPartition<Vec<i32>> {
            let each = all().map(|it| (TopicPartition::new(it.topic, it.index), replicas(it)));
            each.collect()
        };
        let (from, to) = (places(|it| it.from.clone()), places(|it| it.to.clone()));
        throttle::set(admin, &to, &from, bytes_per_second).await?;
    }
    let most = usize::from(options.concurrent_moves);
    let outcome = execution::carry_out(admin, observed, moves.to_vec(), most).await?;
    if matches!(outcome, ToolOutcome::Signalled(_)) {
        return Ok(outcome);
    }
    if options.throttle.is_some() {
        let topics: BTreeSet<_> = all().map(|it| it.topic.to_owned()).collect();
        clear_throttles(admin, topics).await?;
    }
    Ok(outcome)
}

/// Cancels reassignments until no partition has moved for [`QUIET`]. A running `--execute` has no
/// reassignment between two of its steps, and stops only when it finds one of its reassignments
/// cancelled.
async fn cancel(admin: &Admin) -> Result<ToolOutcome, RebalanceFailure> {
    let mut topics = BTreeSet::new();
    let mut outcome = ToolOutcome::Done;
    let began = Instant::now();
    let mut quiet_since = began;
    let mut placed = replicas(admin).await?;
    while matches!(outcome, ToolOutcome::Done) {
        // A small move may begin and end between two looks.
        if QUIET < quiet_since.elapsed() {
            let now = replicas(admin).await?;
            if placed
                .iter()
                .all(|(at, was)| now.get(at).is_none_or(|it| it == was))
            {
                break;
            }
            placed = now;
            quiet_since = Instant::now();
        }
        if CANCEL_TIME_MAX < began.elapsed() {
            output::error("new moves keep beginning: stop the program that starts them.");
            return Ok(ToolOutcome::Failed);
        }
        let under_way = admin.list_reassignments(None).await?;
        if under_way.is_empty() {
            sleep(CANCEL_INTERVAL).await;
            continue;
        }
        topics.extend(under_way.keys().map(|at| at.topic.to_string()));
        let cancelled = under_way.into_keys().map(|at| (at, Reassignment::Cancel));
        for (at, result) in admin.alter_reassignments(&cancelled.collect()).await {
            match result {
                Ok(()) => output::line(&format!("{at}: the move was cancelled")),
                Err(error) if error.code() == Some(ErrorCode::NoReassignmentInProgress) => {}
                Err(error) => {
                    output::error(&format!("{at}: cannot cancel the move: {}", reason(&error)));
                    outcome = ToolOutcome::Failed;
                }
            }
        }
        quiet_since = Instant::now();
    }
    if topics.is_empty() {
        output::line("No partitions are moving.");
    }
    clear_throttles(admin, topics).await?;
    Ok(outcome)
}

/// The replicas of each partition.
async fn replicas(admin: &Admin) -> Result<ByPartition<Vec<i32>>, RebalanceFailure> {
    let topics = admin.list_topics().await?.into_values();
    let each = topics.flat_map(|topic| {
        let partitions = topic.partitions.into_values();
        partitions.map(move |it| {
            (
                TopicPartition::new(topic.name.clone(), it.index),
                it.replicas,
            )
        })
    });
    Ok(each.collect())
}

/// Removes the throttles of these topics, and those that an interrupted run has left.
async fn clear_throttles(
    admin: &Admin,
    mut topics: BTreeSet<String>,
) -> Result<(), RebalanceFailure> {
    topics.extend(odradek_rebalance::throttle::listing_topics(admin).await?);
    if !topics.is_empty() {
        throttle::clear(admin, &topics).await?;
    }
    Ok(())
}
