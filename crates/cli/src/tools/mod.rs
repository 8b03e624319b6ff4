//! The tools, one file each, under the names of Kafka's scripts without `kafka-` and `.sh`.
//! `throttle` is shared by the tools that move partitions, `group_admin` by the tools that
//! administer groups, and `printing` by the console consumers.
//!
//! Each tool has its `Options` and its `run`. Large tools are folders, and keep computations apart
//! from requests. `dump_log` reads files, and is the only tool that uses `odradek_storage`.
//! `backup` reads a bucket, and is the only tool that uses `odradek_tier`.
//!
//! **Invariant:** standard output and exit codes match Apache Kafka's. Additional output goes to
//! standard error, or appears only on a terminal.

mod acls;
mod audit;
mod backup;
mod broker;
mod broker_api_versions;
mod cluster;
mod completions;
mod configs;
mod console_consumer;
mod console_producer;
mod console_share_consumer;
mod consumer_groups;
mod consumer_perf_test;
mod delete_records;
mod dump_log;
mod features;
mod get_offsets;
mod group_admin;
mod groups;
pub(crate) mod help;
mod leader_election;
mod leaderless;
mod log_dirs;
mod lost_records;
mod metadata_quorum;
mod mirror;
mod printing;
mod producer_perf_test;
mod reassign_partitions;
mod rebalance;
mod redrive;
mod server_start;
mod server_stop;
mod share_groups;
mod storage;
mod throttle;
mod topics;
mod transactions;

use clap::CommandFactory;
use odradek_client::{
    Error,
    admin::listing::{Gap, Listing},
};

use crate::{ToolOutcome, output, usage};

macro_rules! tools {
    ($( $variant:ident = $name:literal, $module:ident; )*) => {
        /// A tool.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Tool {
            $( $variant, )*
        }

        impl Tool {
            const ALL: &[Self] = &[ $( Self::$variant, )* ];

            /// Its name.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $( Self::$variant => $name, )*
                }
            }

            /// Its options.
            fn command(self) -> clap::Command {
                match self {
                    $( Self::$variant => $module::Options::command(), )*
                }
            }

            /// Runs it.
            pub(crate) async fn run(self, arguments: Vec<String>) -> ToolOutcome {
                match self {
                    $( Self::$variant => match usage::read(&arguments) {
                        Ok(options) => $module::run(options).await,
                        Err(outcome) => outcome,
                    }, )*
                }
            }
        }
    };
}

tools! {
    Acls = "acls", acls;
    Audit = "audit", audit;
    Backup = "backup", backup;
    Broker = "broker", broker;
    BrokerApiVersions = "broker-api-versions", broker_api_versions;
    Cluster = "cluster", cluster;
    Completions = "completions", completions;
    Configs = "configs", configs;
    ConsoleConsumer = "console-consumer", console_consumer;
    ConsoleProducer = "console-producer", console_producer;
    ConsoleShareConsumer = "console-share-consumer", console_share_consumer;
    ConsumerGroups = "consumer-groups", consumer_groups;
    ConsumerPerfTest = "consumer-perf-test", consumer_perf_test;
    DeleteRecords = "delete-records", delete_records;
    DumpLog = "dump-log", dump_log;
    Features = "features", features;
    GetOffsets = "get-offsets", get_offsets;
    Groups = "groups", groups;
    LeaderElection = "leader-election", leader_election;
    Leaderless = "leaderless", leaderless;
    LogDirs = "log-dirs", log_dirs;
    LostRecords = "lost-records", lost_records;
    MetadataQuorum = "metadata-quorum", metadata_quorum;
    Mirror = "mirror", mirror;
    ProducerPerfTest = "producer-perf-test", producer_perf_test;
    ReassignPartitions = "reassign-partitions", reassign_partitions;
    Rebalance = "rebalance", rebalance;
    Redrive = "redrive", redrive;
    ServerStart = "server-start", server_start;
    ServerStop = "server-stop", server_stop;
    ShareGroups = "share-groups", share_groups;
    Storage = "storage", storage;
    Topics = "topics", topics;
    Transactions = "transactions", transactions;
}

impl Tool {
    /// The tool with that name.
    pub(crate) fn find(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|tool| tool.name() == name)
    }

    /// Whether Apache Kafka has a tool of that name, and so a script.
    fn is_kafkas(self) -> bool {
        !matches!(
            self,
            Self::Audit
                | Self::Backup
                | Self::Broker
                | Self::Completions
                | Self::Leaderless
                | Self::LostRecords
                | Self::Mirror
                | Self::Rebalance
                | Self::Redrive
        )
    }

    /// Each name.
    pub(crate) fn all_names() -> impl Iterator<Item = &'static str> {
        Self::ALL.iter().map(|tool| tool.name())
    }
}

/// The reason for a failure: the broker's error message, if there is one.
pub(crate) fn reason(error: &Error) -> String {
    match error {
        Error::Refused {
            message: Some(message),
            ..
        } => message.clone(),
        Error::Refused { code, .. } => code.text().to_owned(),
        other => other.to_string(),
    }
}

/// Items with commas between them, as Kafka's tools print them.
fn joined<'a, T: ToString + 'a>(items: impl IntoIterator<Item = &'a T>) -> String {
    let items: Vec<_> = items.into_iter().map(ToString::to_string).collect();
    items.join(",")
}

const fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// Prints the known part of a list, and then its gaps on standard error.
fn print_listing<T>(listing: Listing<T>, print: impl FnOnce(T)) -> ToolOutcome {
    print(listing.known);
    for gap in &listing.gaps {
        let verb = if gap.is_certain() { "is" } else { "may be" };
        output::error(&format!("The list {verb} incomplete: {gap}."));
    }
    if listing.gaps.iter().any(Gap::is_certain) {
        ToolOutcome::Failed
    } else {
        ToolOutcome::Done
    }
}
