//! `kafka-leader-election`: starts a preferred or an unclean leader election.

use std::collections::BTreeSet;

use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{elections::Election, offsets::ByPartition},
};

use super::reason;
use crate::{
    ToolOutcome,
    connection::ConnectionOptions,
    json_file::{JsonError, JsonFile},
    output, usage,
};

/// Starts leader elections for partitions.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-leader-election")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// preferred: the first replica becomes the leader, if it is in sync. unclean: if a partition
    /// has no leader, any live replica can become the leader. Records that this replica lacks are
    /// lost.
    /// For a topic with leader.racks, preferred elects the first replica in those racks.
    #[arg(long, value_enum, ignore_case = true, value_name = "TYPE")]
    election_type: Kind,
    /// The topic of the partition.
    #[arg(long)]
    topic: Option<String>,
    /// The partition.
    #[arg(long)]
    partition: Option<i32>,
    /// Every partition of the cluster.
    #[arg(long)]
    all_topic_partitions: bool,
    /// A file with partitions: {"partitions": [{"topic": "t", "partition": 0}]}
    #[arg(long, value_name = "FILE")]
    path_to_json_file: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    Preferred,
    Unclean,
}

/// The selected partitions.
#[derive(Debug, PartialEq, Eq)]
enum Scope {
    All,
    Some(BTreeSet<TopicPartition>),
}

/// Why there was no election.
#[derive(Debug, thiserror::Error)]
enum ElectionFailure {
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    File(#[from] JsonError),
    #[error("{0} replica(s) could not be elected")]
    NotElected(usize),
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    if let Err(problem) = check(&options) {
        return usage::refuse::<Options>(problem);
    }
    match elect(&options).await {
        Ok(()) => ToolOutcome::Done,
        Err(failure) => {
            output::flush();
            output::error(&failure.to_string());
            ToolOutcome::Failed
        }
    }
}

/// Checks that the options select the partitions in exactly one way.
fn check(options: &Options) -> Result<(), &'static str> {
    let ways = [
        options.topic.is_some(),
        options.all_topic_partitions,
        options.path_to_json_file.is_some(),
    ];
    if ways.iter().filter(|given| **given).count() != 1 {
        return Err(
            "One and only one of the following options is required: topic, \
             all-topic-partitions, path-to-json-file",
        );
    }
    match (&options.topic, options.partition) {
        (Some(_), None) => Err("Missing required option(s): partition"),
        (None, Some(_)) => Err("Option partition is only allowed if topic is used"),
        _ => Ok(()),
    }
}

async fn elect(options: &Options) -> Result<(), ElectionFailure> {
    let scope = scope(options)?;
    let (election, name) = match options.election_type {
        Kind::Preferred => (Election::Preferred, "PREFERRED"),
        Kind::Unclean => (Election::Unclean, "UNCLEAN"),
    };
    let admin = Admin::new(options.connection.config("kafka-leader-election"));
    let results = match scope {
        Scope::All => admin.elect_all_leaders(election).await?,
        Scope::Some(partitions) if partitions.is_empty() => return Ok(()),
        Scope::Some(partitions) => admin.elect_leaders(election, &partitions).await,
    };
    report(name, results)
}

fn scope(options: &Options) -> Result<Scope, ElectionFailure> {
    if let Some(path) = &options.path_to_json_file {
        return Ok(Scope::Some(parse(&JsonFile::read(path)?)?));
    }
    Ok(match (&options.topic, options.partition) {
        (Some(topic), Some(partition)) => {
            Scope::Some([TopicPartition::new(topic.as_str(), partition)].into())
        }
        _ => Scope::All,
    })
}

fn parse(file: &JsonFile) -> Result<BTreeSet<TopicPartition>, JsonError> {
    let root = file.root()?;
    let missing = || root.invalid("Replica election data is missing \"partitions\" field");
    let partitions = root.get("partitions").ok_or_else(missing)?.map(
        |entry| Ok((entry.partition()?, ())),
        |twice| {
            let twice = joined(&twice);
            format!("Replica election data contains duplicate partitions: [{twice}]")
        },
    )?;
    Ok(partitions.into_keys().collect())
}

/// Prints the partitions that got a new leader, that needed no election, and that failed.
fn report(election: &str, results: ByPartition<Result<(), Error>>) -> Result<(), ElectionFailure> {
    let mut elected = Vec::new();
    let mut unchanged = Vec::new();
    let mut failed = Vec::new();
    for (partition, result) in results {
        match result {
            Ok(()) => elected.push(partition),
            Err(error) if error.code() == Some(ErrorCode::ElectionNotNeeded) => {
                unchanged.push(partition);
            }
            // An error without an error code means that the whole request failed.
            Err(error) if error.code().is_none() => return Err(error.into()),
            Err(error) => failed.push((partition, error)),
        }
    }
    if !elected.is_empty() {
        output::line(&format!(
            "Successfully completed leader election ({election}) for partitions {}",
            joined(&elected)
        ));
    }
    if !unchanged.is_empty() {
        output::line(&format!(
            "Valid replica already elected for partitions {}",
            joined(&unchanged)
        ));
    }
    for (partition, error) in &failed {
        output::line(&format!(
            "Error completing leader election ({election}) for partition: {partition}: {}",
            reason(error)
        ));
    }
    if failed.is_empty() {
        Ok(())
    } else {
        Err(ElectionFailure::NotElected(failed.len()))
    }
}

fn joined<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> String {
    let partitions = partitions.into_iter();
    let names: Vec<_> = partitions.map(ToString::to_string).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;

    fn checked(arguments: &str) -> Result<(), &'static str> {
        let always = "kafka-leader-election --bootstrap-server a:1 --election-type PREFERRED";
        let arguments = always.split(' ').chain(arguments.split(' '));
        check(&Options::try_parse_from(arguments).unwrap())
    }

    #[test]
    fn partitions_are_named_in_exactly_one_way() {
        for right in [
            "--topic t --partition 0",
            "--all-topic-partitions",
            "--path-to-json-file f",
        ] {
            assert_eq!(checked(right), Ok(()), "{right}");
        }
        let one = "One and only one of the following options is required";
        for wrong in [
            "--partition 0",
            "--all-topic-partitions --topic t --partition 0",
        ] {
            assert!(checked(wrong).unwrap_err().starts_with(one), "{wrong}");
        }
        let missing = checked("--topic t").unwrap_err();
        assert_eq!(missing, "Missing required option(s): partition");
        let without_topic = checked("--all-topic-partitions --partition 0").unwrap_err();
        assert!(
            without_topic.contains("only allowed if topic"),
            "{without_topic}"
        );
    }

    #[test]
    fn a_file_names_every_partition_once() {
        let parse = |text: &str| parse(&JsonFile::of(text));
        let entry = |partition: i32| format!(r#"{{"topic": "t", "partition": {partition}}}"#);
        let file = |entries: &[String]| format!(r#"{{"partitions": [{}]}}"#, entries.join(","));
        let read = parse(&file(&[entry(1), entry(0)])).unwrap();
        assert_eq!(
            read,
            [0, 1].map(|index| TopicPartition::new("t", index)).into()
        );
        let twice = parse(&file(&[entry(1), entry(1)])).unwrap_err();
        assert_eq!(
            twice.to_string(),
            "Replica election data contains duplicate partitions: [t-1]\n  at f:1"
        );
        let missing = parse("{}").unwrap_err().to_string();
        assert_eq!(
            missing,
            "Replica election data is missing \"partitions\" field\n  at f:1"
        );
    }
}
