//! `kafka-server-stop`: stops the brokers that `kafka-server-start` started, and no other process.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};

use crate::{
    ToolOutcome, output,
    started_brokers::{StartedBrokers, is_broker},
};

/// As long as a service manager waits before it kills.
const STOPPED_WITHIN: Duration = Duration::from_secs(90);

const PAUSE: Duration = Duration::from_millis(20);

/// Stops the brokers that kafka-server-start started with the same LOG_DIR, and waits for them.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-server-stop")]
pub(crate) struct Options {
    /// Ignored. Some of Kafka's tutorials pass the configuration file.
    #[arg(value_name = "server.properties")]
    _file: Option<String>,
}

pub(crate) async fn run(_: Options) -> ToolOutcome {
    let started = StartedBrokers::of_environment();
    let mut brokers = started.running();
    let mut outcome = ToolOutcome::Done;
    if brokers.is_empty() {
        output::line("No kafka server to stop");
        outcome = ToolOutcome::Failed;
    }
    brokers.retain(|&pid| {
        let signalled = Pid::from_raw(pid as i32).map(|it| kill_process(it, Signal::TERM));
        let Some(Err(error)) = signalled else {
            return true;
        };
        output::error(&format!("cannot stop broker {pid}: {error}"));
        outcome = ToolOutcome::Failed;
        false
    });
    let deadline = Instant::now() + STOPPED_WITHIN;
    for pid in brokers {
        while is_broker(pid) && Instant::now() < deadline {
            sleep(PAUSE).await;
        }
        if is_broker(pid) {
            output::error(&format!("broker {pid} was asked to stop, and still runs"));
            outcome = ToolOutcome::Failed;
        } else {
            output::line(&format!("broker {pid} has stopped"));
        }
    }
    started.forget_ended();
    outcome
}
