//! `cargo xtask cluster up`: several brokers of one cluster on loopback, for developers.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use odradek_harness::{cluster::Cluster, server::Program};
use serde_json::Value;

use crate::workspace;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, clap::Subcommand)]
enum ClusterCommand {
    /// Starts a new, empty cluster on 127.0.0.1, which runs until Ctrl-C.
    Up {
        /// How many brokers; the first three are the voters of the metadata quorum.
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
        brokers: u8,
        /// The first port, below 32768; each broker takes three.
        #[arg(long, default_value_t = 19092)]
        port: u16,
    },
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let ClusterCommand::Up { brokers, port } = arguments.command;
    let program = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let folder = workspace::target_folder("cluster")?;
    let begin = Instant::now();
    let mut cluster = Cluster::start(&program, &folder, port, brokers, &[])?;
    println!(
        "{brokers} brokers are ready after {:.1} s; Ctrl-C ends them",
        begin.elapsed().as_secs_f64()
    );
    println!("bootstrap.servers={}", cluster.bootstrap_servers());
    for id in cluster.ids() {
        let status: Value = serde_json::from_str(&cluster.get(id, "/v1/broker")?)?;
        if let Some(url) = status["console"].as_str() {
            println!("the console of broker {id} is at {url}");
        }
    }
    println!("data and logs are in {}", folder.display());
    loop {
        cluster.check_alive()?;
        sleep(Duration::from_millis(200));
    }
}
