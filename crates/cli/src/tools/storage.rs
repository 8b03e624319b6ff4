//! `kafka-storage`: makes ids, and formats and describes a log directory.
//!
//! `format` and `info` read the broker's configuration, so `odradek-broker` runs them.

use odradek_protocol::{Uuid, uuid_text};

use super::features::{ELIGIBLE_LEADERS, FEATURES, METADATA_VERSION, level, level_of};
use crate::{ToolOutcome, broker_program, output};

/// The release whose options the tools follow.
const LATEST_RELEASE: &str = "4.3-IV0";

/// The metadata.version that [`ELIGIBLE_LEADERS`] needs.
const ELIGIBLE_LEADERS_NEED: i16 = 23;

/// Prepares the log directory of a node before its first start. A single broker does not need it.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-storage")]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print a new cluster id or directory id.
    RandomUuid,
    /// Format the log directory: --cluster-id ID --config FILE. `format --help` has all options.
    #[command(disable_help_flag = true)]
    Format(ForBroker),
    /// Print the ids in the log directory: --config FILE.
    #[command(disable_help_flag = true)]
    Info(ForBroker),
    /// Print the levels of features that belong to a release of Kafka.
    VersionMapping {
        /// A release, such as 4.1 or 4.0-IV3; by default the latest.
        #[arg(long, short, value_name = "RELEASE")]
        release_version: Option<String>,
    },
    /// Print the levels that a level of one of Kafka's features needs.
    FeatureDependencies {
        /// A feature and its level; may be repeated.
        #[arg(long, short, value_name = "NAME=LEVEL", required = true)]
        feature: Vec<String>,
    },
}

#[derive(Debug, clap::Args)]
struct ForBroker {
    /// The options for odradek-broker.
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    options: Vec<String>,
}

#[expect(clippy::unused_async, reason = "as every tool is run")]
pub(crate) async fn run(options: Options) -> ToolOutcome {
    let hand_over = |name: &str, ForBroker { options }| {
        broker_program::replace_process(broker_program::command().arg(name).args(options))
    };
    let lines = match options.command {
        Command::Format(options) => return hand_over("format", options),
        Command::Info(options) => return hand_over("info", options),
        Command::RandomUuid => Ok(vec![random_id()]),
        Command::VersionMapping { release_version } => {
            version_mapping(release_version.as_deref().unwrap_or(LATEST_RELEASE))
        }
        Command::FeatureDependencies { feature } => {
            feature.iter().map(|text| dependencies(text)).collect()
        }
    };
    match lines {
        Ok(lines) => {
            output::line(&lines.join("\n"));
            ToolOutcome::Done
        }
        Err(problem) => {
            output::error(&problem);
            ToolOutcome::Failed
        }
    }
}

/// An id that does not begin with a dash, which would look like an option.
fn random_id() -> String {
    loop {
        let id = uuid_text::encode(Uuid::new_v4());
        if !id.starts_with('-') {
            return id;
        }
    }
}

fn version_mapping(release: &str) -> Result<Vec<String>, String> {
    let metadata = level_of(release).ok_or_else(|| {
        format!("Unknown metadata.version '{release}'. The releases are 3.3 to {LATEST_RELEASE}")
    })?;
    let others = FEATURES.map(|(name, highest, from)| {
        format!("{name}={}", if from <= metadata { highest } else { 0 })
    });
    let first = format!("{METADATA_VERSION}={metadata} ({release})");
    Ok(std::iter::once(first).chain(others).collect())
}

fn dependencies(text: &str) -> Result<String, String> {
    let parts = text.split_once('=');
    let parts = parts.and_then(|(name, number)| Some((name, number.parse::<i16>().ok()?)));
    let (name, number) = parts.ok_or_else(|| {
        format!("Invalid feature format: {text}. Write it as NAME=LEVEL, such as kraft.version=1")
    })?;
    let named = |number| {
        let release = level(METADATA_VERSION, number);
        level_of(&release).map(|_| format!("{METADATA_VERSION}={number} ({release})"))
    };
    if name == METADATA_VERSION {
        let named = named(number).ok_or_else(|| format!("Unknown metadata.version {number}"))?;
        return Ok(format!("{named} has no dependencies."));
    }
    let known = FEATURES.into_iter().find(|(known, ..)| *known == name);
    let (_, highest, _) = known.ok_or_else(|| format!("Unknown feature: {name}"))?;
    if !(0..=highest).contains(&number) {
        return Err(format!(
            "Feature level {number} is not supported for feature {name}"
        ));
    }
    let needed = named(ELIGIBLE_LEADERS_NEED).filter(|_| name == ELIGIBLE_LEADERS && number == 1);
    Ok(match needed {
        Some(needed) => format!("{name}={number} requires:\n    {needed}"),
        None => format!("{name}={number} has no dependencies."),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_options_of_format_reach_the_broker_unchanged() {
        let given = ["kafka-storage", "format", "-t", "-kmi", "--help", "-g"];
        let Command::Format(passed) = Options::try_parse_from(given).unwrap().command else {
            panic!("the command is format");
        };
        assert_eq!(passed.options, given[2..]);
    }

    #[test]
    fn a_release_has_the_levels_that_kafka_prints() {
        let lines = version_mapping("3.9.1").unwrap();
        let expected = [
            "metadata.version=21 (3.9.1)",
            "kraft.version=1",
            "transaction.version=0",
        ];
        assert_eq!(lines[..3], expected);
        let lines = version_mapping(LATEST_RELEASE).unwrap();
        assert!(lines.iter().all(|line| !line.ends_with("=0")), "{lines:?}");
        assert!(version_mapping("2.8").is_err());
    }

    #[test]
    fn a_feature_has_the_dependencies_that_kafka_prints() {
        assert_eq!(
            dependencies("eligible.leader.replicas.version=1").unwrap(),
            "eligible.leader.replicas.version=1 requires:\n    metadata.version=23 (4.0-IV1)"
        );
        assert_eq!(
            dependencies("metadata.version=25").unwrap(),
            "metadata.version=25 (4.0-IV3) has no dependencies."
        );
        for unknown in ["a", "x=1", "kraft.version=4", "metadata.version=99"] {
            assert!(dependencies(unknown).is_err(), "{unknown}");
        }
    }
}
