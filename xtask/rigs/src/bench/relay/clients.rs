//! Unmodified producers on a direct topic and on relayed ones, beside a tuned producer.

use std::{path::PathBuf, process::Command};

use anyhow::Context;
use serde_json::Value;

use super::subject::{BUCKET, DIRECT, Setup, Subject};
use crate::{bench::rows::number, markdown, peer::Peer, python, workspace};

/// A second relayed topic, because the first one stays on the direct path for a while.
const REPLAY: &str = "replay";

const DAY_MS: u64 = 86_400_000;

/// The producers that are measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Client {
    Java,
    Librdkafka,
    FranzGo,
    Sarama,
    Aiokafka,
    /// Java's producer with the settings of the manual.
    JavaTuned,
}

#[derive(Debug, clap::Args)]
#[group(id = "producers")]
pub(super) struct Arguments {
    /// The unmodified producers, separated by commas. Without a value, none runs.
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    #[arg(default_value = "java,librdkafka,franz-go,sarama,aiokafka,java-tuned")]
    clients: Vec<Client>,
    /// Their numbers of partitions. Each producer gets a new cluster for each number.
    #[arg(long, value_delimiter = ',', default_value = "1,30,300")]
    client_partitions: Vec<i32>,
    /// The records of 1 000 bytes that each of them offers in a second.
    #[arg(long, default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    client_rate: u64,
    /// For how long.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=300))]
    client_seconds: u64,
}

/// The programs of all clients.
struct Programs {
    peer: Peer,
    go: PathBuf,
    python: PathBuf,
    sources: PathBuf,
}

impl Programs {
    fn build() -> anyhow::Result<Self> {
        let sources = workspace::root().join("xtask/clients/defaults");
        Ok(Self {
            peer: Peer::fetch()?,
            go: workspace::build_go("defaults")?,
            python: python::prepare("bench/defaults-python", &sources)?,
            sources,
        })
    }

    fn command(&self, client: Client) -> anyhow::Result<Command> {
        let mut command = match client {
            Client::Java | Client::JavaTuned => {
                self.peer.client(&["-XX:+UseSerialGC"], "Defaults")?
            }
            Client::FranzGo | Client::Sarama => Command::new(&self.go),
            Client::Librdkafka | Client::Aiokafka => {
                let mut python = Command::new(&self.python);
                python.arg(self.sources.join("produce.py"));
                python
            }
        };
        command.arg(client.name());
        Ok(command)
    }
}

impl Client {
    fn name(self) -> String {
        let value = clap::ValueEnum::to_possible_value(&self);
        value.map_or_else(String::new, |it| it.get_name().to_owned())
    }

    /// The settings that differ from the defaults.
    fn settings(self, partitions: i32) -> Vec<String> {
        if self != Self::JavaTuned {
            return Vec::new();
        }
        let batch_bytes = if partitions <= 30 { 1_000_000 } else { 100_000 };
        let others = [
            "linger.ms=100",
            "max.request.size=8388608",
            "buffer.memory=268435456",
        ];
        let others = others.map(str::to_owned).into_iter();
        others
            .chain([format!("batch.size={batch_bytes}")])
            .collect()
    }
}

/// Returns the table of the results, if there are clients.
pub(super) fn measure(setup: &Setup, arguments: &Arguments) -> anyhow::Result<String> {
    if arguments.clients.is_empty() {
        return Ok(String::new());
    }
    let programs = Programs::build()?;
    let mut rows = Vec::new();
    for &client in &arguments.clients {
        for &partitions in &arguments.client_partitions {
            let subject = Subject::start(setup, partitions, 0)?;
            let mut row = vec![client.name(), partitions.to_string()];
            row.extend(compare(&subject, &programs, client, arguments)?);
            println!("{}", row.join(" | "));
            rows.push(row);
            subject.delete()?;
        }
    }
    let titles = [
        "Producer",
        "Partitions",
        "Direct, records/s",
        "Relayed, % of that (target 90)",
        "With old timestamps, %",
        "Failed or doubled records",
        "Its bytes between racks, % of direct",
        "Tuned neighbour's bytes between racks, % (target 2)",
    ];
    let rows: String = rows.iter().map(|it| markdown::row(it)).collect();
    Ok(markdown::head(&titles) + &rows)
}

fn compare(
    subject: &Subject<'_>,
    programs: &Programs,
    client: Client,
    arguments: &Arguments,
) -> anyhow::Result<[String; 6]> {
    subject.create_relayed(REPLAY, subject.partitions)?;
    let records = arguments.client_rate * arguments.client_seconds;
    let mut wrong = 0.0;
    let mut rate = |topic: &str, age_ms: u64| {
        let mut command = programs.command(client)?;
        command.args([&subject.bootstrap_servers(), topic]);
        command.args([records, arguments.client_rate, age_ms].map(|it| it.to_string()));
        let printed = workspace::output(command.args(client.settings(subject.partitions)))?;
        let report: Value = serde_json::from_str(printed.lines().last().context("no report")?)?;
        wrong += number(&report, "failed")? + (subject.records_in(topic) - records as f64).abs();
        anyhow::Ok(records as f64 / number(&report, "seconds")?)
    };
    let (rates, neighbour_percent) = subject.beside_tuned_producer(|| {
        Ok([rate(DIRECT, 0)?, rate(BUCKET, 0)?, rate(REPLAY, DAY_MS)?])
    })?;
    let [direct, new, old] = rates;
    let crossed = subject.bytes_between_racks(BUCKET) / subject.bytes_between_racks(DIRECT);
    Ok([
        format!("{direct:.0}"),
        format!("{:.0}", 100.0 * new / direct),
        format!("{:.0}", 100.0 * old / direct),
        format!("{wrong:.0}"),
        format!("{:.0}", 100.0 * crossed),
        format!("{neighbour_percent:.1}"),
    ])
}
