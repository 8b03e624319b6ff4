//! `odradek mirror`: copies topics from another cluster with their offsets, and promotes them.
//!
//! - `check`, `export`: read the source themselves, and change no cluster
//! - `settings`: `create`, `alter` and `start`
//! - `promote`: `promote` and `cancel`
//! - `describe`, `recopy`: one command each
//! - `report`: a status as text and as JSON
//! - `grouped`: one line for a finding that many topics share
//! - `watch`: polls a status until a condition holds
//! - `patterns`, `source`: options that several commands share
//!
//! **Invariant:** the brokers do all work. The tool states an intent and watches, so it may be
//! stopped and run again.

mod check;
mod describe;
mod export;
mod grouped;
mod patterns;
mod promote;
mod recopy;
mod report;
mod settings;
mod source;
mod watch;

use odradek_client::{Admin, admin::mirrors::MirrorStatus};
use odradek_mirror::InvalidPattern;

use crate::{
    ToolOutcome,
    connection::ConnectionOptions,
    output::{complain, say},
};

const CLIENT_ID: &str = "odradek-mirror";

/// Copies topics from another cluster with the same offsets, to move in or to keep a standby.
///
/// A PATTERN is a regular expression for a whole name. Commas separate patterns.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek mirror", bin_name = "odradek mirror")]
#[command(override_usage = "odradek mirror <COMMAND> [OPTIONS]")]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Box<Command>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Report what a mirror would copy, and what is in its way. Changes nothing.
    Check(check::Options),
    /// Create a mirror. The brokers read its credentials from NAME.properties in mirror.config.dir.
    Create(settings::CreateOptions),
    /// Add topics to a mirror.
    Start(settings::StartOptions),
    /// Replace the given settings of a mirror.
    Alter(settings::AlterOptions),
    /// Show the state, the lag and the problems of mirrors.
    Describe(describe::Options),
    /// Stop copying. The topics stay read-only.
    Pause(MirrorOptions),
    /// Continue after a pause, and try failed partitions again.
    Resume(MirrorOptions),
    /// Make mirror topics writable. Topics that share transactions belong in one command.
    Promote(promote::Options),
    /// Withdraw a promotion that has not finished, and remove its fence.
    Cancel(promote::Topics),
    /// In an Odradek source: make fenced topics writable again.
    Unfence {
        #[command(flatten)]
        connection: ConnectionOptions,
        /// The topic. May be repeated.
        #[arg(long, value_name = "NAME", required = true, value_delimiter = ',')]
        topic: Vec<String>,
    },
    /// After a promotion: save the committed records that only the source has.
    Export(export::Options),
    /// Delete failed or diverged topics here, so that the mirror copies them again.
    Recopy(recopy::Options),
    /// Remove a mirror whose topics are all promoted or deleted.
    Delete(MirrorOptions),
}

/// One mirror, and the cluster that has it.
#[derive(Debug, clap::Args)]
struct MirrorOptions {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// The mirror's name.
    #[arg(long = "mirror", value_name = "NAME")]
    name: String,
}

/// Why a command has failed.
#[derive(Debug, thiserror::Error)]
enum MirrorFailure {
    #[error(transparent)]
    Request(#[from] odradek_client::Error),
    #[error(transparent)]
    Pattern(#[from] InvalidPattern),
    /// The cause and the remedy, in sentences.
    #[error("{0}")]
    Stopped(String),
}

impl MirrorOptions {
    fn admin(&self) -> Admin {
        admin(&self.connection)
    }

    /// The mirror as the metadata has it. This does not wait for a source that is down.
    async fn stored(&self, admin: &Admin) -> Result<MirrorStatus, MirrorFailure> {
        let mirrors = admin.list_mirrors().await?;
        let name = &self.name;
        let found = mirrors.into_iter().find(|it| it.name == *name);
        found.ok_or_else(|| {
            MirrorFailure::Stopped(format!(
                "There is no mirror {name}. `odradek mirror describe` lists the mirrors."
            ))
        })
    }
}

fn admin(connection: &ConnectionOptions) -> Admin {
    Admin::new(connection.config(CLIENT_ID))
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    match Box::pin(execute(*options.command)).await {
        Ok(()) => ToolOutcome::Done,
        Err(failure) => {
            failure.to_string().lines().for_each(complain);
            ToolOutcome::Failed
        }
    }
}

async fn execute(command: Command) -> Result<(), MirrorFailure> {
    match command {
        Command::Check(options) => check::run(options).await?,
        Command::Create(options) => settings::create(options).await?,
        Command::Start(options) => settings::start(options).await?,
        Command::Alter(options) => settings::alter(options).await?,
        Command::Describe(options) => describe::run(options).await?,
        Command::Promote(options) => promote::run(options).await?,
        Command::Cancel(topics) => promote::cancel(topics).await?,
        Command::Export(options) => export::run(options).await?,
        Command::Recopy(options) => recopy::run(options).await?,
        Command::Pause(mirror) => {
            mirror.admin().pause_mirror(&mirror.name).await?;
            say(&format!("Paused mirror {}.", mirror.name));
        }
        Command::Resume(mirror) => {
            mirror.admin().resume_mirror(&mirror.name).await?;
            say(&format!("Resumed mirror {}.", mirror.name));
        }
        Command::Delete(mirror) => {
            let admin = mirror.admin();
            let name = mirror.stored(&admin).await?.name;
            let last = admin.describe_mirror(&name).await?;
            admin.delete_mirror(&name).await?;
            // Nothing names the offsets of late writes afterwards.
            for problem in report::problems(&last) {
                say(&problem);
            }
            say(&format!("Deleted mirror {name}. Its topics stay."));
        }
        Command::Unfence { connection, topic } => {
            admin(&connection).unfence_topics(&topic).await?;
            say(&format!("No fence is left on {}.", topic.join(", ")));
        }
    }
    Ok(())
}
