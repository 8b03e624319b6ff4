//! `kafka-configs`: describes and changes the configuration of topics, brokers and groups, the
//! passwords of users, and the quotas of users, client ids and addresses.

mod alter;
mod describe;
mod entity;
mod names;
mod quotas;
mod users;

use odradek_client::{Admin, Error};

use self::{entity::UsageError, names::Names};
use super::reason;
use crate::{
    ToolOutcome,
    connection::NodeOptions,
    output,
    properties_file::{self, PropertiesFile},
    usage,
};

/// Describes or changes configuration.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-configs")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: NodeOptions,
    /// Print the configuration.
    #[arg(long)]
    describe: bool,
    /// Change the configuration.
    #[arg(long)]
    alter: bool,
    /// With --describe: all keys, not only the dynamic configuration.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    entities: Entities,
    /// With --alter: the keys to set, as key=value, separated by commas. Put a value with commas in
    /// brackets: k1=v1,k2=[v1,v2].
    #[arg(long, value_name = "KEY=VALUE,...")]
    add_config: Option<String>,
    /// With --alter: a file with the keys to set, one key=value per line.
    #[arg(long, value_name = "FILE", value_parser = properties_file::read)]
    add_config_file: Option<PropertiesFile>,
    /// With --alter: the keys to reset to their defaults, separated by commas.
    #[arg(long, value_name = "KEY,...")]
    delete_config: Option<String>,
}

/// The entities to describe or change.
#[derive(Debug, Default, clap::Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an option of its own"
)]
struct Entities {
    /// topics, brokers, broker-loggers, client-metrics, groups, users, clients or ips. Users and
    /// clients may be named together.
    #[arg(long, value_name = "TYPE")]
    entity_type: Vec<String>,
    #[command(flatten)]
    names: Names,
    /// A topic, by its name.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// A broker, by its id.
    #[arg(long, value_name = "ID")]
    broker: Option<String>,
    /// The defaults for all brokers.
    #[arg(long)]
    broker_defaults: bool,
    /// The loggers of a broker, by its id.
    #[arg(long, value_name = "ID")]
    broker_logger: Option<String>,
    /// A client metrics subscription, by its name.
    #[arg(long, value_name = "NAME")]
    client_metrics: Option<String>,
    /// A group, by its id.
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// A user, by its name.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The default quotas for users.
    #[arg(long)]
    user_defaults: bool,
    /// A client, by its client.id.
    #[arg(long, value_name = "ID")]
    client: Option<String>,
    /// The default quotas for client ids.
    #[arg(long)]
    client_defaults: bool,
    /// An IP address.
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// The default quotas for IP addresses.
    #[arg(long)]
    ip_defaults: bool,
}

/// The errors of the tool, with the messages of Kafka's tool.
#[derive(Debug, thiserror::Error)]
enum ConfigsFailure {
    #[error("{0}")]
    Usage(#[from] UsageError),
    #[error("{}", reason(.0))]
    Client(#[from] Error),
    #[error("Invalid broker logger(s): {0}")]
    NoSuchLogger(String),
    #[error("The broker '{0}' doesn't exist.")]
    NoSuchBroker(i32),
    #[error("The broker '{0}' is down, so it cannot describe its configuration. --alter works.")]
    BrokerDown(i32),
    #[error("Error due to duplicate config keys")]
    DuplicateKeys,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    if options.describe == options.alter {
        return usage::refuse::<Options>(
            "Command must include exactly one action: --describe, --alter",
        );
    }
    match execute(&options).await {
        Ok(()) => ToolOutcome::Done,
        Err(failure) => {
            if let ConfigsFailure::Client(_) | ConfigsFailure::DuplicateKeys = failure {
                output::error(&format!(
                    "Error while executing config command with args '{}'",
                    arguments()
                ));
            }
            output::error(&failure.to_string());
            ToolOutcome::Failed
        }
    }
}

async fn execute(options: &Options) -> Result<(), ConfigsFailure> {
    match (entity::with_quotas(&options.entities)?, options.alter) {
        (Some(filter), true) => quotas::alter(options, filter).await,
        (Some(filter), false) => quotas::describe(options, &filter).await,
        (None, true) => alter::run(options).await,
        (None, false) => describe::run(options).await,
    }
}

impl Options {
    fn admin(&self) -> Admin {
        self.connection.admin("kafka-configs")
    }
}

/// The arguments after the tool's name, as they were given. One that may hold a secret is hidden.
fn arguments() -> String {
    let arguments = std::env::args().skip(1);
    let options = arguments.skip_while(|argument| !argument.starts_with('-'));
    options.map(without_secret).collect::<Vec<_>>().join(" ")
}

fn without_secret(argument: String) -> String {
    let lowercase = argument.to_lowercase();
    let words = ["password", "secret", "jaas", "keystore.key"];
    if argument.contains('=') && words.iter().any(|it| lowercase.contains(it)) {
        "[hidden]".to_owned()
    } else {
        argument
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_repeats_no_secret() {
        for (argument, expected) in [
            ("SCRAM-SHA-512=[iterations=1,password=x]", "[hidden]"),
            ("--add-config=ssl.key.password=x", "[hidden]"),
            ("retention.ms=1", "retention.ms=1"),
        ] {
            assert_eq!(without_secret(argument.to_owned()), expected);
        }
    }
}
