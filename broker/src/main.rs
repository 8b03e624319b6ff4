//! The broker's command: reads flags and configuration, starts, waits for a signal, and stops. It
//! restarts the broker if that may fix a failure.

use std::{
    path::PathBuf,
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::{Parser, Subcommand, ValueEnum};
use odradek_broker::{
    broker::{Broker, End},
    config::{self, Config, Loaded, Surroundings, problem::Problems},
    format::{self, FormatOptions},
    new_cluster, preparation,
    recover_quorum::{Timing, recover_quorum},
    start_error::StartError,
    telemetry::{logging, probe},
};
use odradek_log_queue::{FlushAtExit, write_last_words};
use rustix::process::umask;

/// A Kafka-compatible broker. Without arguments it listens on 127.0.0.1:9092 and keeps its data in
/// your home folder.
#[derive(Debug, Parser)]
#[command(
    name = "odradek-broker",
    version,
    args_conflicts_with_subcommands = true
)]
struct Flags {
    /// The configuration file, in the format of Kafka's server.properties. Missing keys have their
    /// default values. Without a file, variables such as KAFKA_LISTENERS set the keys.
    #[arg(value_name = "server.properties")]
    file: Option<PathBuf>,
    /// Sets one configuration key, and overrides the file. May be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Checks the configuration and the files that it names, reports every problem and unknown key,
    /// and starts nothing.
    #[arg(long)]
    check: bool,
    /// Lets --check skip certificates and keys, because they are on another machine.
    #[arg(long, requires = "check")]
    skip_files: bool,
    /// Asks the running broker with this configuration whether it is ready, and starts nothing.
    #[arg(long, conflicts_with = "check")]
    ready: bool,
    /// The format of the log on standard error.
    #[arg(long, value_enum, default_value = "text")]
    log_format: LogFormat,
    /// The log level, or a list such as info,odradek_broker::network=debug.
    #[arg(long, value_name = "FILTER", default_value = "info")]
    log_filter: logging::Filter,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Formats the log directory with the cluster id and the initial voters. Needed once, before
    /// the first start of each node of a cluster. A single broker does not need it.
    Format {
        /// The configuration file of the node.
        #[arg(long, short, value_name = "server.properties")]
        config: Option<PathBuf>,
        #[command(flatten)]
        options: FormatOptions,
    },
    /// Makes this controller the only voter, after most controllers have lost their disks for good.
    /// Without --execute, it only shows what that would cost.
    RecoverQuorum {
        /// The configuration file of the node.
        #[arg(long, short, value_name = "server.properties")]
        config: Option<PathBuf>,
        /// Carries the plan out. The node must be stopped.
        #[arg(long)]
        execute: bool,
        /// Lets the next start of the node carry the plan out, if it comes within ten minutes. The
        /// node may be running, as in a container.
        #[arg(long, conflicts_with = "execute")]
        at_next_start: bool,
        /// Prints the plan and the next steps as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Prints the cluster id, the node id and the directory id of the log directory.
    Info {
        /// The configuration file of the node.
        #[arg(long, short, value_name = "server.properties")]
        config: Option<PathBuf>,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum LogFormat {
    /// One readable line per event.
    Text,
    /// One JSON object per line.
    Json,
}

/// How long a broker waits before it restarts after a disk failure. Other brokers take over
/// meanwhile. The pause grows if the disk keeps failing, and begins anew after it has worked for
/// the longest pause.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
const LAST_PAUSE: Duration = Duration::from_mins(30);

fn main() -> ExitCode {
    let _flush = FlushAtExit;
    // The files have records and passwords. The inherited umask still decides about the group.
    let others = 0o007.into();
    umask(umask(others) | others);
    match run(Instant::now(), Flags::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            write_last_words(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn run(began: Instant, flags: Flags) -> anyhow::Result<()> {
    let surroundings = Surroundings::of_this_process();
    if let Some(command) = flags.command {
        return run_command(command, &surroundings);
    }
    let load = if flags.check {
        config::load_strictly
    } else if flags.ready {
        config::load_admin_listener
    } else {
        config::load
    };
    let loaded = load(flags.file.as_deref(), &flags.overrides, &surroundings)?;
    let is_image = config::is_image(&surroundings);
    run_loaded(began, &flags, &loaded, is_image).map_err(|error| masked(&loaded.config, &error))
}

/// The error with its causes, without the addresses and paths from config providers.
fn masked(config: &Config, error: &anyhow::Error) -> anyhow::Error {
    let text = format!("{error:#}");
    anyhow::Error::msg(config.settings.mask().apply(&text).into_owned())
}

fn run_loaded(
    began: Instant,
    flags: &Flags,
    loaded: &Loaded,
    is_image: bool,
) -> anyhow::Result<()> {
    if flags.ready {
        return Ok(probe::ask(&loaded.config)?);
    }
    let format = match flags.log_format {
        LogFormat::Text => logging::Format::Text,
        LogFormat::Json => logging::Format::Json,
    };
    let mask = loaded.config.settings.mask().clone();
    logging::begin(format, &flags.log_filter, mask)?;
    for warning in config::Warning::lines(&loaded.warnings) {
        tracing::warn!("{warning}");
    }
    new_cluster::check(&loaded.config).map_err(|problem| Problems(vec![problem]))?;
    if flags.check {
        for warning in loaded.config.ineffective_keys(None) {
            tracing::warn!("{warning}");
        }
        for default in loaded.config.safer_defaults() {
            tracing::info!("{default}");
        }
        if !flags.skip_files {
            preparation::check(&loaded.config)?;
        }
        return Ok(());
    }
    announce_build();
    if let Some(wanted) = &loaded.first_start
        && let Some(done) = format::format_if_empty(&loaded.config, wanted)?
    {
        tracing::info!("{done}");
    }
    serve(&loaded.config, began, is_image)
}

fn announce_build() {
    let build = match env!("ODRADEK_OPT_LEVEL") {
        "0" | "1" => "unoptimized build: use a release build for benchmarks and production",
        _ => "release build",
    };
    tracing::info!("Odradek {}, {build}", env!("CARGO_PKG_VERSION"));
}

/// Testcontainers and start scripts wait until the log has one of these phrases.
fn announce_as_kafka(config: &Config) {
    let id = config
        .settings
        .shown(&["node.id", "broker.id"], config.node_id.0);
    tracing::info!(
        "for tools that wait for Kafka's log: Transitioning from RECOVERY to RUNNING; \
         [KafkaServer id={id}] started (kafka.server.KafkaServer); \
         [KafkaRaftServer nodeId={id}] Kafka Server started (kafka.server.KafkaRaftServer)"
    );
}

#[expect(clippy::print_stdout, reason = "commands that answer and end")]
fn run_command(command: Command, surroundings: &Surroundings) -> anyhow::Result<()> {
    let load = |file: Option<PathBuf>| config::load(file.as_deref(), &[], surroundings);
    match command {
        Command::Format { config, options } => {
            let config = load(config)?.config;
            let done = format::format(&config, options);
            let done = done.map_err(|error| masked(&config, &error.into()))?;
            println!("{}", config.settings.mask().apply(&done));
        }
        Command::RecoverQuorum {
            config,
            execute,
            at_next_start,
            json,
        } => {
            let timing = match (execute, at_next_start) {
                (true, _) => Timing::Now,
                (_, true) => Timing::AtNextStart,
                _ => Timing::Never,
            };
            let config = load(config)?.config;
            let report = recover_quorum(&config, timing);
            let report = report.map_err(|error| masked(&config, &error.into()))?;
            let mask = config.settings.mask();
            let [plan, advice] = [&report.plan, &report.advice].map(|it| mask.apply(it));
            if json {
                println!("{}", serde_json::json!({"plan": plan, "advice": advice}));
            } else {
                println!("{plan}\n{advice}");
            }
        }
        Command::Info { config } => {
            let config = load(config)?.config;
            let report = format::info(&config);
            let (Ok(text) | Err(text)) = &report;
            println!("{}", config.settings.mask().apply(text));
            anyhow::ensure!(report.is_ok(), "the log directory is not ready for a start");
        }
    }
    Ok(())
}

/// Runs the broker until it is told to stop.
fn serve(config: &Config, mut began: Instant, is_image: bool) -> anyhow::Result<()> {
    let mut pause = FIRST_PAUSE;
    loop {
        let mut broker = match Broker::start(config.clone(), began) {
            Err(error @ StartError::Superseded) => {
                tracing::warn!("restarting, because {error}");
                continue;
            }
            started => started?,
        };
        if is_image {
            announce_as_kafka(config);
        }
        let end = broker.wait_for_end(pause);
        broker.stop();
        if end == End::Wanted {
            return Ok(());
        }
        let folder = &config.storage.directory;
        anyhow::ensure!(
            format::info(config).is_ok(),
            "{} has lost its meta.properties: check that its volume is mounted",
            folder.display()
        );
        let has_recovered = LAST_PAUSE + pause < began.elapsed();
        pause = if has_recovered {
            FIRST_PAUSE
        } else {
            LAST_PAUSE.min(pause * 2)
        };
        began = Instant::now();
    }
}
