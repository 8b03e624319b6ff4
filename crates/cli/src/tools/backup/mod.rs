//! `odradek backup`: lists and verifies the backups in a bucket, and undoes mistakes in a cluster.
//!
//! - `list`, `verify`: read the bucket, and need no running broker
//! - `restore_topic`, `pause`: ask a running cluster, and need no access to the bucket
//! - `source`: finds the store from a broker's configuration
//! - `words`: times and ages for a terminal
//!
//! **Invariant:** the tool only lists and reads objects, so read-only credentials are enough.

mod list;
mod pause;
mod restore_topic;
mod source;
mod verify;
mod words;

use odradek_tier::{store::StoreError, verify::Depth};

use self::source::{Source, SourceOptions};
use crate::{ToolOutcome, connection::ConnectionOptions, output};

/// The warning about a checkpoint that is not complete.
const TIERED_ONLY: &str = "The cluster had tier.backup.enable=false, so only its metadata and its \
                           tiered records are here.";

/// Lists and verifies the backups in a bucket, and restores topics into a running cluster.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek backup", bin_name = "odradek backup")]
#[command(override_usage = "odradek backup <COMMAND> [OPTIONS]")]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    #[command(flatten)]
    Bucket(BucketCommand),
    /// Show the deleted topics that can be restored.
    DeletedTopics(ConnectionOptions),
    /// Bring a topic back into the running cluster. Never overwrites a topic, and may be repeated.
    RestoreTopic(restore_topic::TopicOptions),
    /// Set the offsets of inactive consumer groups in a topic to those of an earlier time.
    RestoreOffsets(restore_topic::OffsetOptions),
    /// Stop all deletion in the bucket, so that no restore point expires.
    PauseDeletion(pause::Options),
    /// Let restore points expire again.
    ResumeDeletion(pause::Options),
}

#[derive(Debug, clap::Subcommand)]
enum BucketCommand {
    /// Show the owners of the prefix, the newest checkpoints, and the cluster id for a restore.
    List {
        #[command(flatten)]
        source: SourceOptions,
        /// The most checkpoints, and the most owners. Each one is downloaded.
        #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
        /// Show all checkpoints and owners.
        #[arg(long, conflicts_with = "limit")]
        all: bool,
    },
    /// Check that the bucket has everything that a checkpoint names. Exits with 1 if it does not.
    Verify {
        #[command(flatten)]
        source: SourceOptions,
        /// The number of the checkpoint. The default is the newest, which a restore uses.
        #[arg(long, value_name = "NUMBER")]
        checkpoint: Option<i64>,
        /// Download and check every byte. The default reads only the index of each object.
        #[arg(long)]
        records: bool,
    },
}

/// Why a command has no good result.
#[derive(Debug, thiserror::Error)]
enum BackupFailure {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("there is no backup here")]
    Empty,
    #[error("there is no checkpoint that can be read, so nothing can be restored")]
    NoCheckpoint,
    #[error("there is no checkpoint {wanted}; the oldest is {oldest}, and the newest is {newest}")]
    NoSuchCheckpoint {
        wanted: i64,
        oldest: i64,
        newest: i64,
    },
    #[error("the cluster has deleted checkpoint {0} during the check, which is harmless")]
    Swept(i64),
    #[error("checkpoint {0} cannot be restored completely")]
    Lacking(i64),
}

impl BackupFailure {
    const fn remedy(&self) -> Option<&'static str> {
        Some(match self {
            Self::Store(StoreError::Denied(_)) => {
                "Check tier.credentials and tier.credentials.path. The tool needs the rights to \
                 list and to read objects."
            }
            Self::Store(StoreError::Failed(_)) => "Check tier.url, tier.endpoint and tier.region.",
            Self::Store(StoreError::TooNew(_)) => {
                "Use a version that is at least as new as the brokers that wrote the backup."
            }
            Self::Empty => "The URL must be the cluster's tier.url, with its whole prefix.",
            Self::Swept(_) => {
                "Verify a newer checkpoint. A higher tier.delete.delay.ms keeps checkpoints longer."
            }
            _ => return None,
        })
    }
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    restore_topic::outcome(match options.command {
        Command::Bucket(command) => return read_bucket(command).await,
        Command::PauseDeletion(options) => return pause::run(options, true).await,
        Command::ResumeDeletion(options) => return pause::run(options, false).await,
        Command::DeletedTopics(connection) => restore_topic::list_deleted(connection).await,
        Command::RestoreTopic(options) => restore_topic::restore_topic(options).await,
        Command::RestoreOffsets(options) => restore_topic::restore_offsets(options).await,
    })
}

async fn read_bucket(command: BucketCommand) -> ToolOutcome {
    let (BucketCommand::List { source, .. } | BucketCommand::Verify { source, .. }) = &command;
    let source = match Source::open(source) {
        Ok(source) => source,
        Err(problem) => {
            output::complain(&problem);
            return ToolOutcome::Failed;
        }
    };
    let result = match command {
        BucketCommand::List { limit, all, .. } => {
            list::run(
                &source.bucket,
                if all { usize::MAX } else { limit as usize },
            )
            .await
        }
        BucketCommand::Verify {
            checkpoint,
            records,
            ..
        } => {
            let depth = if records {
                Depth::Records
            } else {
                Depth::Indexes
            };
            verify::run(&source.bucket, checkpoint, depth).await
        }
    };
    let Err(failure) = result else {
        return ToolOutcome::Done;
    };
    output::flush();
    output::complain(&source.explain(&failure.to_string()));
    if let Some(remedy) = failure.remedy() {
        output::error(remedy);
    }
    ToolOutcome::Failed
}
