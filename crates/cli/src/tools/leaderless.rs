//! `odradek leaderless`: lists the partitions without a leader, the brokers that they wait for, and
//! the records that each choice of a leader would lose. It changes nothing.

use std::fmt::Write;

use odradek_admin_api::cluster::{ClusterStatus, TroubledPartition};

use crate::{
    ToolOutcome,
    admin_port::{AdminOptions, Problem},
    output,
};

const ADVICE: &str = "\
A partition gets a leader by itself when the brokers that it waits for are back.
To accept the loss of the first running choice instead:
  kafka-leader-election.sh --election-type unclean --topic TOPIC --partition NUMBER
For another choice, first make that broker the first replica (kafka-reassign-partitions.sh).
To open what is left of a corrupt only replica, set unclean.leader.election.enable=true for its
topic, and restart its broker.";

/// Shows why partitions have no leader, and what each choice of a leader would lose.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek leaderless", bin_name = "odradek leaderless")]
pub(crate) struct Options {
    #[command(flatten)]
    admin: AdminOptions,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    match ask(&options).await {
        Ok(cluster) if cluster.controller.is_none() && cluster.partitions.offline == 0 => {
            output::error(
                "It is unknown which partitions have a leader, because there is no controller to \
                 notice a broker that is down.",
            );
            ToolOutcome::Failed
        }
        Ok(cluster) => {
            output::line(&report(&cluster));
            ToolOutcome::Done
        }
        Err(problem) => {
            output::error(&problem.to_string());
            ToolOutcome::Failed
        }
    }
}

async fn ask(options: &Options) -> Result<ClusterStatus, Problem> {
    let ports = options.admin.ports("odradek-leaderless").await?;
    let mut views = ports.get_from_each::<ClusterStatus>("/v1/cluster").await?;
    views.sort_by_key(|it| (it.metadata_index, it.controller.is_some()));
    let refusal = || Problem::Refused("The brokers do not describe their cluster.".to_owned());
    let mut cluster = views.pop().ok_or_else(refusal)?;
    // Only a leader itself knows that it cannot open its log. No election is pending then.
    let others = views.into_iter().flat_map(|it| it.troubled_partitions);
    for unopened in others.filter(|it| it.leader.is_none() && it.election.is_none()) {
        let listed = &mut cluster.troubled_partitions;
        let is_same = |it: &TroubledPartition| {
            (&it.topic, it.partition, it.leader) == (&unopened.topic, unopened.partition, None)
        };
        if !listed.iter().any(is_same) {
            cluster.partitions.offline += 1;
            listed.push(unopened);
        }
    }
    Ok(cluster)
}

fn report(cluster: &ClusterStatus) -> String {
    if cluster.partitions.offline == 0 {
        return "Every partition has a leader.".to_owned();
    }
    let partitions = cluster.troubled_partitions.iter();
    let leaderless: Vec<_> = partitions.filter(|it| it.leader.is_none()).collect();
    let mut report = String::new();
    // Writes to a string cannot fail.
    for partition in &leaderless {
        let election = partition.election.as_ref();
        let cause = election.map_or_else(|| partition.reasons.join("; "), |it| it.cause.clone());
        let topic = &partition.topic;
        let index = partition.partition;
        let _ = writeln!(report, "{topic}-{index} has no leader: {cause}.");
        for choice in election.iter().flat_map(|election| &election.choices) {
            let _ = writeln!(
                report,
                "  broker {} (log end {}) {}",
                choice.broker, choice.log_end, choice.summary
            );
        }
    }
    let more = cluster.partitions.offline.saturating_sub(leaderless.len());
    if 0 < more {
        let _ = writeln!(
            report,
            "Partitions without a leader that are not listed: {more}"
        );
    }
    format!("{report}\n{ADVICE}")
}
