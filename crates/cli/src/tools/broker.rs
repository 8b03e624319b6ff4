//! `odradek broker`: drains and removes brokers, and shows the progress.
//!
//! The cluster does the work. This program sends the request and reads the state, so it may end at
//! any time.

use std::time::Duration;

use odradek_admin_api::cluster::{BrokerSummary, ClusterStatus};
use odradek_admin_api::duty::{BrokerDuty, LeftPartition};
use odradek_admin_api::restart_safety::RestartSafety;
use tokio::time::sleep;

use crate::{
    ToolOutcome,
    admin_port::{AdminOptions, AdminPorts, Problem},
    output,
    progress::ProgressBar,
    signals::EndSignals,
    table::{Column, Table},
};

/// The pause between two requests for the progress.
const PAUSE: Duration = Duration::from_millis(250);

/// Drains and removes brokers, and shows the progress.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek broker", bin_name = "odradek broker")]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show the state of brokers, and the progress of a drain or a removal.
    Status {
        #[command(flatten)]
        place: AdminOptions,
        /// The node id of a broker; without one, all are listed.
        id: Option<i32>,
    },
    /// Stop placing new replicas on a broker.
    Cordon {
        #[command(flatten)]
        place: AdminOptions,
        /// The node id of the broker.
        id: i32,
    },
    /// Move the leadership of all partitions off a broker, before you work on its machine. The
    /// broker gets no new replicas.
    Drain {
        #[command(flatten)]
        place: AdminOptions,
        /// The node id of the broker.
        id: i32,
        /// Drain the broker even if it has the only replica of a partition.
        #[arg(long)]
        force: bool,
    },
    /// Remove a broker from the cluster. Other brokers take over its replicas. Its vote goes to a
    /// broker that has the controller role and no vote.
    Remove {
        #[command(flatten)]
        place: AdminOptions,
        /// The node id of the broker.
        id: i32,
    },
    /// End a cordon or a drain, or cancel a removal.
    Undrain {
        #[command(flatten)]
        place: AdminOptions,
        /// The node id of the broker.
        id: i32,
    },
}

/// The requested change of a broker's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verb {
    Cordon,
    Drain { force: bool },
    Remove,
    Undrain,
}

impl Verb {
    /// The last segment of the request path.
    const fn name(self) -> &'static str {
        match self {
            Self::Cordon => "cordon",
            Self::Drain { .. } => "drain",
            Self::Remove => "remove",
            Self::Undrain => "undrain",
        }
    }

    /// The number of partitions that still have to move.
    fn left(self, broker: &BrokerDuty) -> u64 {
        let left = match self {
            Self::Remove => broker.replicas,
            _ => broker.leaders,
        };
        left as u64
    }
}

/// The next step after reading the state of a broker.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Wait,
    /// The change is complete.
    Done,
    /// Waiting does not help.
    Stuck,
}

/// Prints the warning about the voters of the metadata quorum, if there is one.
fn warn_of_quorum(broker: &BrokerDuty) {
    if let Some(warning) = &broker.quorum_warning {
        output::flush();
        output::error(&format!("Warning: {warning}"));
    }
}

fn next(broker: &BrokerDuty) -> Next {
    if broker.is_done {
        Next::Done
    } else if broker.left.is_empty() || broker.left.iter().any(|left| left.passes) {
        Next::Wait
    } else {
        Next::Stuck
    }
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let done = match options.command {
        Command::Status { place, id } => status(&place, id).await,
        Command::Cordon { place, id } => change(&place, id, Verb::Cordon).await,
        Command::Drain { place, id, force } => change(&place, id, Verb::Drain { force }).await,
        Command::Remove { place, id } => change(&place, id, Verb::Remove).await,
        Command::Undrain { place, id } => change(&place, id, Verb::Undrain).await,
    };
    done.unwrap_or_else(|problem| {
        output::error(&problem.to_string());
        ToolOutcome::Failed
    })
}

fn unknown(id: i32) -> Problem {
    Problem::Refused(format!("There is no broker {id} in this cluster."))
}

async fn status(place: &AdminOptions, id: Option<i32>) -> Result<ToolOutcome, Problem> {
    let mut ports = place.ports("odradek-broker").await?;
    if let Some(id) = id {
        let broker: Option<BrokerDuty> = ports.get(&format!("/v1/brokers/{id}")).await?;
        let broker = broker.ok_or_else(|| unknown(id))?;
        output::line(&broker.message);
        if !broker.left.is_empty() {
            output::table(&left(&broker.left));
        }
        warn_of_quorum(&broker);
        return Ok(ToolOutcome::Done);
    }
    let brokers = all_brokers(&mut ports).await?;
    output::table(&overview(&brokers));
    if let Some(broker) = brokers.last() {
        warn_of_quorum(broker);
    }
    Ok(ToolOutcome::Done)
}

async fn all_brokers(ports: &mut AdminPorts) -> Result<Vec<BrokerDuty>, Problem> {
    let cluster: Option<ClusterStatus> = ports.get("/v1/cluster").await?;
    let mut brokers = Vec::new();
    for BrokerSummary { id, .. } in cluster.into_iter().flat_map(|cluster| cluster.brokers) {
        // Skip a broker that has left the cluster in the meantime.
        brokers.extend(
            ports
                .get::<BrokerDuty>(&format!("/v1/brokers/{id}"))
                .await?,
        );
    }
    Ok(brokers)
}

fn left(partitions: &[LeftPartition]) -> Table {
    let mut table = Table::new(vec![
        Column::growing("PARTITION", 0),
        Column::fixed("WAITS BECAUSE", 0),
    ]);
    for LeftPartition {
        partition, reason, ..
    } in partitions
    {
        table.push(vec![partition.clone(), reason.clone()]);
    }
    table
}

fn overview(brokers: &[BrokerDuty]) -> Table {
    let titles = ["ID", "STATE", "DUTY", "LEADERS", "REPLICAS"];
    let mut columns = titles.map(|title| Column::growing(title, 0)).to_vec();
    columns.push(Column::fixed("VOTES", 0));
    let mut table = Table::new(columns);
    for broker in brokers {
        table.push(vec![
            broker.id.to_string(),
            broker.state.to_string(),
            broker.duty.to_string(),
            broker.leaders.to_string(),
            broker.replicas.to_string(),
            if broker.is_voter { "yes" } else { "no" }.to_owned(),
        ]);
    }
    table
}

/// Refuses to drain a broker that has the only replica of a partition.
async fn check_replicas(ports: &mut AdminPorts, id: i32) -> Result<(), Problem> {
    let path = format!("/v1/restart-safety?broker={id}");
    let safety: Option<RestartSafety> = ports.get(&path).await?;
    let single = safety.map_or_else(Vec::new, |safety| safety.single_replica);
    let Some(first) = single.first() else {
        return Ok(());
    };
    let more = match single.len() - 1 {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    Err(Problem::Refused(format!(
        "Broker {id} has the only replica of partition {first}{more}, so no other broker can lead \
         it. Add a replica (kafka-reassign-partitions.sh), or use --force to drain the broker \
         anyway. Nothing was changed."
    )))
}

/// Requests a change and waits until it is complete.
async fn change(place: &AdminOptions, id: i32, verb: Verb) -> Result<ToolOutcome, Problem> {
    let mut ports = place.ports("odradek-broker").await?;
    if verb == (Verb::Drain { force: false }) {
        check_replicas(&mut ports, id).await?;
    }
    let path = format!("/v1/brokers/{id}");
    let begun: Option<BrokerDuty> = ports.post(&format!("{path}/{}", verb.name())).await?;
    let mut broker = begun.ok_or_else(|| unknown(id))?;
    let all = verb.left(&broker);
    let mut signals = EndSignals::listen();
    let mut progress = ProgressBar::begin(all);
    loop {
        match next(&broker) {
            Next::Wait => {}
            Next::Done => {
                output::line(&broker.message);
                warn_of_quorum(&broker);
                return Ok(ToolOutcome::Done);
            }
            Next::Stuck => {
                output::error(&format!(
                    "{}\nThe cluster continues when this problem is solved.",
                    broker.message
                ));
                return Ok(ToolOutcome::Failed);
            }
        }
        progress.tell(all.saturating_sub(verb.left(&broker)), &broker.message);
        tokio::select! {
            () = sleep(PAUSE) => {}
            outcome = signals.next() => {
                output::error(&format!(
                    "The operation continues in the cluster. To see the progress: odradek broker \
                     status {id}. To cancel it: odradek broker undrain {id}."
                ));
                return Ok(outcome);
            }
        }
        let found = ports.get(&path).await?;
        let Some(found) = found else {
            output::line(&format!("Broker {id} has left the cluster."));
            if let Some(other) = all_brokers(&mut ports).await?.last() {
                warn_of_quorum(other);
            }
            return Ok(ToolOutcome::Done);
        };
        broker = found;
    }
}

#[cfg(test)]
mod tests {
    use odradek_admin_api::{cluster::BrokerState, duty::DutyName};

    use super::*;

    fn broker(is_done: bool, passes: &[bool]) -> BrokerDuty {
        let left = passes.iter().map(|passes| LeftPartition {
            partition: "t-0".to_owned(),
            reason: "why".to_owned(),
            passes: *passes,
        });
        BrokerDuty {
            is_done,
            left: left.collect(),
            ..BrokerDuty::default()
        }
    }

    #[test]
    fn what_does_not_pass_is_waited_for_only_while_something_else_does() {
        assert_eq!(next(&broker(true, &[false])), Next::Done);
        assert_eq!(next(&broker(false, &[false, true])), Next::Wait);
        assert_eq!(next(&broker(false, &[false])), Next::Stuck);
        assert_eq!(
            next(&broker(false, &[])),
            Next::Wait,
            "its vote is on its way"
        );
    }

    #[test]
    fn brokers_are_listed_with_what_they_do() {
        let broker = BrokerDuty {
            id: 3,
            state: BrokerState::Serving,
            duty: DutyName::Drained,
            replicas: 12,
            is_voter: true,
            ..BrokerDuty::default()
        };
        let lines = overview(&[broker]).lines(false);
        assert_eq!(lines[0], "ID STATE   DUTY    LEADERS REPLICAS VOTES");
        assert_eq!(lines[1], "3  serving drained 0       12       yes");
    }
}
