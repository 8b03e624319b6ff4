//! The commands of `cargo xtask` that run real programs. They are a crate of their own, so that
//! `cargo xtask tidy` does not wait for them.
//!
//! - [`docs`]: writes the documents that come from the code.
//! - [`apis`]: compares the broker's APIs with the message definitions of Apache Kafka.
//! - [`demo`]: produces and consumes real flight data, with and without SIGKILL.
//! - [`full_disk`]: the test of a full disk on a loop device.
//! - [`bench`]: the figures of docs/benchmarks.md, beside Apache Kafka.
//! - [`soak`]: all features, clients and faults at once; `chaos` and `stress` are its presets.
//! - [`bucket`]: tiering and a restore on a real S3 server, with Kafka's tools.
//! - [`exactly_once`]: Kafka's transactional copier and Kafka Streams under kills.
//! - [`mirror`]: applications move in from Apache Kafka, while brokers are killed.
//! - [`compat`]: every client, every case, on both brokers.
//! - [`security`]: TLS, logins, ACLs and quotas, here and on Apache Kafka.
//! - [`console`]: the web console in a browser, and its screenshots.
//! - [`operations`]: the commands of the quick start and of docs/operations, as printed.
//! - [`cluster`]: several brokers of one cluster on this machine.
//! - [`image`]: the container image, without a container engine.
//! - [`dist`]: the files of a release; [`pgo`]: its broker.
//! - [`e2e`]: the operator on a real Kubernetes, scenario by scenario.
//! - [`peer`]: Apache Kafka itself, from its published artifacts.
//! - [`python`]: the environment of the scripts that tests run.
//! - [`upgrade`]: upgrades a cluster from an older commit to this one, under load.
//! - [`vectors`]: results of Kafka's Java client, as data for tests.
//!
//! The crate `odradek-harness` starts the brokers. Shared modules: [`dialogue`] (a child process
//! that answers line by line), [`layout`] (leaders and replicas), [`witness`] (clients that
//! check every answer), [`replicas`] (their comparison), [`other_commit`] (an older or newer broker
//! of ours), [`kubernetes`] (a cluster for tests), [`packing`] (reproducible archives), [`s3`] (an
//! object store for tests), [`tiering`] (a cluster with a bucket), [`load`] (the commands of
//! `odradek-load`), [`markdown`] (tables), [`statistics`] (medians), [`memory_limit`] (a cgroup for
//! each broker), [`loop_disk`] (a slow or full disk), [`relay`] (the bucket of relayed topics).
//!
//! Everything that needs a Kafka client is in the package `odradek-load`, built on demand.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "it talks to a person"
)]

mod apis;
mod bench;
mod bucket;
mod cluster;
mod compat;
mod console;
mod credentials;
mod demo;
mod dialogue;
mod dist;
mod docs;
mod e2e;
mod exactly_once;
mod full_disk;
mod image;
mod kubernetes;
mod layout;
mod load;
mod loop_disk;
mod markdown;
mod memory_limit;
mod mirror;
mod operations;
mod other_commit;
mod packing;
mod peer;
mod pgo;
mod python;
mod relay;
mod replicas;
mod s3;
mod security;
mod soak;
mod statistics;
mod tiering;
mod tools;
mod upgrade;
mod vectors;
mod witness;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::workspace;

/// The commands that run real programs.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Generates the reference pages and the charts, from the code and from stored results.
    Docs(docs::Arguments),
    /// Lists the APIs and versions of Apache Kafka that the broker lacks, each with its reason.
    Apis(apis::Arguments),
    /// Loads real flights through a real client, reads them back and compares.
    Demo(demo::Arguments),
    /// Fills a 64 MiB ext4 file system on a loop device under load. Needs root.
    FullDisk(full_disk::Arguments),
    /// Measures Odradek, and also Apache Kafka if Java and Maven are installed.
    Bench(Box<bench::Arguments>),
    /// Runs all features, clients and faults at once, and checks every answer.
    Soak(soak::presets::Soak),
    /// Kills brokers of a cluster under load and checks that nothing was lost.
    Chaos(soak::presets::Chaos),
    /// Injects faults under 1 000 clients, and fails on a lost record, a stall or an OOM kill.
    Stress(soak::presets::Stress),
    /// Checks tiering and a restore on a real S3 server, with Apache Kafka's tools.
    Bucket(bucket::Arguments),
    /// Kills Kafka's transactional copier, a Kafka Streams word count and their brokers.
    ExactlyOnce(exactly_once::Arguments),
    /// Moves applications in from Apache Kafka under kills, and runs the guides for mirrors.
    Mirror(mirror::Arguments),
    /// Upgrades a cluster from an older commit to this commit, broker by broker, under load.
    Upgrade(upgrade::Arguments),
    /// Runs the clients of tests/compat on Odradek and on Apache Kafka.
    Compat(compat::Arguments),
    /// Checks docs/operations/security.md, and compares logins and ACLs with Apache Kafka.
    Security(security::Arguments),
    /// Tests the web console in headless Chromium, or makes its screenshots.
    Console(console::Arguments),
    /// Adds, drains, removes and replaces brokers with the commands of docs/operations.
    Operations,
    /// Runs a cluster of several brokers on this machine: `cluster up`.
    Cluster(cluster::Arguments),
    /// Builds the container image into target/image: a root folder and an OCI archive.
    Image(image::Arguments),
    /// Builds the archive, the Debian package, the chart and the image into target/dist.
    Dist(dist::Arguments),
    /// Builds the broker with profile-guided optimization into target/pgo/programs.
    Pgo(pgo::Arguments),
    /// Runs the scenarios of tests/e2e on a real Kubernetes.
    E2e(e2e::Arguments),
    /// Runs Apache Kafka or one of its tools: `peer start PORT DIR`, `peer run CLASS ARGS…`.
    Peer(peer::Arguments),
    /// Regenerates tests/vectors with Kafka's Java client.
    Vectors,
}

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Docs(arguments) => docs::run(&arguments),
        Command::Apis(arguments) => apis::run(&arguments),
        Command::Demo(arguments) => demo::run(&arguments),
        Command::FullDisk(arguments) => full_disk::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Soak(preset) => soak::run(&preset.plan()),
        Command::Chaos(preset) => soak::run(&preset.plan()),
        Command::Stress(preset) => soak::run(&preset.plan()),
        Command::Bucket(arguments) => bucket::run(&arguments),
        Command::ExactlyOnce(arguments) => exactly_once::run(&arguments),
        Command::Mirror(arguments) => mirror::run(&arguments),
        Command::Upgrade(arguments) => upgrade::run(&arguments),
        Command::Compat(arguments) => compat::run(&arguments),
        Command::Security(arguments) => security::run(&arguments),
        Command::Console(arguments) => console::run(&arguments),
        Command::Operations => operations::run(),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Image(arguments) => image::run(&arguments),
        Command::Dist(arguments) => dist::run(&arguments),
        Command::Pgo(arguments) => pgo::run(&arguments),
        Command::E2e(arguments) => e2e::run(&arguments),
        Command::Peer(arguments) => peer::run(&arguments),
        Command::Vectors => vectors::run(),
    }
}
