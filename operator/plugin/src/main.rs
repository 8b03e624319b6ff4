//! `kubectl odradek`: shows, restarts and rebalances a KafkaCluster.
//!
//! - [`status`], [`restart`], [`rebalance`], [`recover_quorum`], [`offsets`], [`convert`]: the
//!   commands.
//! - [`tools`]: runs Kafka's tools in the pod of a broker.
//! - [`brokers`], [`resource`]: the objects of a cluster, as Kubernetes has them.
//! - [`kubectl`]: runs the user's `kubectl`, through which every request goes.
//! - [`output`]: prints lines and tables.
//!
//! **Invariant:** only [`offsets`] reads a Secret. The tools use the files of their pod.

mod brokers;
mod convert;
mod kubectl;
mod offsets;
mod output;
mod rebalance;
mod recover_quorum;
mod resource;
mod restart;
mod status;
mod tools;

use std::{process::ExitCode, time::Duration};

use clap::Parser;
use jiff::SignedDuration;

use crate::{kubectl::Kubectl, resource::Cluster};

/// Shows, restarts and rebalances the Kafka clusters of the Odradek operator.
#[derive(Debug, Parser)]
#[command(version, bin_name = "kubectl odradek")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    kubectl: Kubectl,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Describe a cluster: what it waits for, its brokers, their leaders, and the lag.
    Status {
        #[command(flatten)]
        target: Target,
        /// How long to wait for each answer from a broker's pod.
        #[arg(long, default_value = "30s", value_name = "TIME", value_parser = duration)]
        timeout: Duration,
    },
    /// Restart all brokers, one at a time, while clients work.
    Restart {
        #[command(flatten)]
        target: Target,
        /// Wait until all brokers are back. Fails if the cluster needs a person.
        #[arg(long)]
        wait: bool,
        /// Stop waiting after this time, such as 30m. The restart continues.
        #[arg(long, requires = "wait", value_name = "TIME", value_parser = duration)]
        timeout: Option<Duration>,
    },
    /// Show how to spread replicas and leaders evenly. Nothing moves without --execute.
    Rebalance {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        options: rebalance::Options,
        /// With --execute: if a broker has started recently, how long all brokers must stay ready
        /// before the first partition moves.
        #[arg(long, default_value = "20s", value_name = "TIME", value_parser = duration)]
        settle: Duration,
    },
    /// Make the surviving controller the only voter, after most controllers have lost their volumes
    /// for good. Without --execute, it only shows what that would cost.
    RecoverQuorum {
        #[command(flatten)]
        target: Target,
        /// Carry out the plan: restart the survivor, and wait until it is ready.
        #[arg(long)]
        execute: bool,
        /// How long to wait for the survivor.
        #[arg(long, default_value = "10m", value_name = "TIME", value_parser = duration)]
        timeout: Duration,
    },
    /// List the offsets of a KafkaConnector. They change only with --execute.
    Offsets(offsets::Options),
    /// Print Strimzi's Kafka, with its pools, topics and users, and its KafkaConnects and
    /// KafkaConnectors as resources of Odradek. Changes nothing.
    Convert(convert::Options),
}

#[derive(Debug, clap::Args)]
struct Target {
    /// The name of the KafkaCluster. Optional if the namespace has only one.
    #[arg(value_parser = cluster_name)]
    cluster: Option<String>,
}

fn main() -> ExitCode {
    let Arguments { command, kubectl } = Arguments::parse();
    match run(&kubectl, command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::error(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn run(kubectl: &Kubectl, command: Command) -> anyhow::Result<()> {
    let find = |target: Target| Cluster::find(kubectl, target.cluster.as_deref());
    match command {
        Command::Convert(options) => convert::run(kubectl, &options),
        Command::Offsets(options) => offsets::run(kubectl, &options),
        Command::Status { target, timeout } => status::run(kubectl, &find(target)?, timeout),
        Command::Restart {
            target,
            wait,
            timeout,
        } => {
            let cluster = restart::request(kubectl, &find(target)?)?;
            if wait {
                return restart::wait(kubectl, cluster.name(), timeout);
            }
            output::line("`kubectl odradek status` shows the progress.");
            Ok(())
        }
        Command::Rebalance {
            target,
            options,
            settle,
        } => rebalance::run(kubectl, &find(target)?, &options, settle),
        Command::RecoverQuorum {
            target,
            execute,
            timeout,
        } => recover_quorum::run(kubectl, &find(target)?, execute, timeout),
    }
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let signed: Option<SignedDuration> = text.parse().ok();
    let duration = signed.and_then(|signed| signed.try_into().ok());
    duration.ok_or("write a time such as 90s, 30m or 2h")
}

/// The name becomes an argument of `kubectl`, so it must not look like an option or a path.
fn cluster_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    let is_name = text.starts_with(char::is_alphabetic) && text.chars().all(is_allowed);
    let name = is_name.then(|| text.to_owned());
    name.ok_or("write only the name: lower case letters, digits and hyphens")
}
