//! Puts load on a broker through librdkafka, an independent client, and prints the results as one
//! JSON object per line.
//!
//! - [`topics`]: creates topics.
//! - [`produce`]: as many records as fast as possible.
//! - [`consume`]: the consumers of the checks.
//! - [`digest`]: the checksum of a whole topic.
//! - [`samples`]: a few known records in committed and aborted transactions.
//! - [`own`]: produces and consumes with this project's own client.
//! - [`latency`]: time to acknowledgement at a fixed rate, by an open loop.
//! - [`steady`]: records at a fixed rate through a disturbance, and the proof that none is lost.
//! - [`flights`]: real records, keyed, and the proof that each arrived once and in order.
//! - [`layout`]: the leader and the replicas of each partition.
//! - [`witness`]: many clients, and the check of every answer while brokers fail.
//! - [`queues`]: a similar check for a share group with retries and dead letters.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "its report is its output"
)]

mod client;
mod consume;
mod digest;
mod flights;
mod latency;
mod layout;
mod own;
mod produce;
mod queues;
mod samples;
mod steady;
mod topics;
mod witness;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use odradek_client::Properties;

/// Puts load on a broker with librdkafka. Some commands use our own client, and say so.
#[derive(Debug, Parser)]
struct Arguments {
    /// The broker, as host:port. Separate several brokers with commas.
    #[arg(long)]
    broker: String,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Creates topics and waits until every partition has a leader.
    Topics(topics::Arguments),
    /// Produces with acks=all as fast as possible.
    Produce(produce::Arguments),
    /// Prints the number and the checksum of the committed records of a topic.
    Digest(digest::Arguments),
    /// Writes committed and aborted records with chosen timestamps, and prints them.
    Samples(samples::Arguments),
    /// As `produce`, with this project's own client.
    OwnProduce(produce::Arguments),
    /// Consumes a topic from its beginning, with this project's own client.
    OwnConsume(own::Arguments),
    /// Measures the time to acknowledgement at a fixed rate.
    Latency(latency::Arguments),
    /// Produces at a fixed rate, and reports the longest gap and the lost acknowledged records.
    Steady(steady::Arguments),
    /// Produces flights from a CSV file, consumes them and compares.
    Flights(flights::Arguments),
    /// Prints the leader and the replicas of each partition.
    Layout(layout::Arguments),
    /// Writes and reads with many clients until its input ends, and checks every answer.
    Witness(witness::Arguments),
    /// Writes and works on a queue with this project's own client until its input ends, and checks
    /// the fate of each record.
    Queues(queues::Arguments),
}

fn main() -> ExitCode {
    match run(Arguments::parse()) {
        Ok(report) => {
            println!("{report}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("load: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: Arguments) -> anyhow::Result<serde_json::Value> {
    let Arguments { broker, command } = arguments;
    let cluster = Properties::default().with("bootstrap.servers", &broker);
    match command {
        Command::Topics(arguments) => topics::run(&broker, &arguments),
        Command::Produce(arguments) => produce::run(&broker, &arguments),
        Command::Digest(arguments) => digest::run(&broker, &arguments),
        Command::Samples(arguments) => samples::run(&broker, &arguments),
        Command::OwnProduce(arguments) => own::produce(cluster, &arguments),
        Command::OwnConsume(arguments) => own::consume(cluster, &arguments),
        Command::Latency(arguments) => latency::run(&broker, &arguments),
        Command::Steady(arguments) => steady::run(&broker, &arguments),
        Command::Flights(arguments) => flights::run(&broker, &arguments),
        Command::Layout(arguments) => layout::run(&broker, &arguments),
        Command::Witness(arguments) => witness::run(&broker, arguments),
        Command::Queues(arguments) => queues::run(&cluster, &arguments),
    }
}
