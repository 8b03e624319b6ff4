//! `kafka-get-offsets`: the start or end offset of partitions, or the offset at a time.
//!
//! - `selection`: selects the partitions

mod selection;

use std::collections::BTreeMap;

use odradek_client::{Admin, TopicPartition, admin::offsets::OffsetSpec};

use self::selection::Selection;
use super::reason;
use crate::{ToolOutcome, connection::ConnectionOptions, output};

/// Prints topic:partition:offset of each partition.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-get-offsets")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// Topic names or a regular expression. The default is all topics.
    #[arg(long)]
    topic: Option<String>,
    /// The partitions, separated by commas. The default is all partitions.
    #[arg(long, allow_hyphen_values = true)]
    partitions: Option<String>,
    /// Topics with partitions, separated by commas, instead of --topic and --partitions. Examples:
    /// orders:0, orders:1-3 (excludes 3), and for all topics .*:-2 or :5-.
    #[arg(long)]
    topic_partitions: Option<String>,
    /// -1 or latest, -2 or earliest, -3 or max-timestamp, -4 or earliest-local, -5 or
    /// latest-tiered, -6 or earliest-pending-upload, or a time in ms since the Unix epoch.
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    time: String,
    /// Exclude internal topics.
    #[arg(long)]
    exclude_internal_topics: bool,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    match print(&options).await {
        Ok(outcome) => outcome,
        Err(problem) => {
            output::error(&format!("Error occurred: {problem}"));
            ToolOutcome::Failed
        }
    }
}

async fn print(options: &Options) -> Result<ToolOutcome, String> {
    let selection = selection(options)?;
    let spec = spec(&options.time)?;
    let admin = Admin::new(options.connection.config("get-offsets"));
    let topics = admin.list_topics().await.map_err(|error| reason(&error))?;
    let topics = topics.values();
    let wanted: BTreeMap<_, _> = topics
        .filter(|topic| !(options.exclude_internal_topics && topic.internal))
        .flat_map(|topic| {
            let indexes = topic.partitions.keys();
            indexes.map(|index| TopicPartition::new(topic.name.clone(), *index))
        })
        .filter(|it| selection.contains(&it.topic, it.partition))
        .map(|partition| (partition, spec))
        .collect();
    if wanted.is_empty() {
        return Err("Could not match any topic-partitions with the specified filters".to_owned());
    }
    let mut outcome = ToolOutcome::Done;
    for (at, found) in admin.list_offsets(&wanted).await {
        match found.map(|found| found.offset) {
            Ok(Some(offset)) => output::line(&format!("{}:{}:{offset}", at.topic, at.partition)),
            // No record is at or after that time. Kafka's tool prints nothing.
            Ok(None) => {}
            Err(error) => {
                output::error(&format!(
                    "Skip getting offsets for topic-partition {at} due to error: {}",
                    reason(&error)
                ));
                outcome = ToolOutcome::Failed;
            }
        }
    }
    Ok(outcome)
}

fn selection(options: &Options) -> Result<Selection, String> {
    let topic = options.topic.as_deref();
    let partitions = options.partitions.as_deref();
    match &options.topic_partitions {
        None => Selection::of_topics(topic, partitions),
        Some(_) if topic.or(partitions).is_some() => {
            Err("--topic-partitions cannot be used with --topic or --partitions".to_owned())
        }
        Some(rules) => Selection::of_rules(rules),
    }
}

fn spec(time: &str) -> Result<OffsetSpec, String> {
    match time {
        "latest" | "-1" => Ok(OffsetSpec::Latest),
        "earliest" | "-2" => Ok(OffsetSpec::Earliest),
        "max-timestamp" | "-3" => Ok(OffsetSpec::MaxTimestamp),
        "earliest-local" | "-4" => Ok(OffsetSpec::EarliestLocal),
        "latest-tiered" | "-5" => Ok(OffsetSpec::LatestTiered),
        "earliest-pending-upload" | "-6" => Ok(OffsetSpec::EARLIEST_PENDING_UPLOAD),
        _ => match time.parse() {
            Ok(ms) if 0 <= ms => Ok(OffsetSpec::Timestamp(ms)),
            _ => Err(format!(
                "Malformed time argument {time}. Please use -1 or latest / -2 or earliest / -3 \
                 or max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or \
                 earliest-pending-upload, or a specified long format timestamp"
            )),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_names_and_numbers() {
        for (text, expected) in [
            ("-1", OffsetSpec::Latest),
            ("earliest", OffsetSpec::Earliest),
            ("-3", OffsetSpec::MaxTimestamp),
            ("earliest-local", OffsetSpec::EarliestLocal),
            ("-5", OffsetSpec::LatestTiered),
            ("-6", OffsetSpec::EARLIEST_PENDING_UPLOAD),
            ("1795323748008", OffsetSpec::Timestamp(1_795_323_748_008)),
        ] {
            assert_eq!(spec(text), Ok(expected), "{text}");
        }
        for wrong in ["foo", "-7", "", "1.5"] {
            assert!(spec(wrong).is_err_and(|it| it.contains("Malformed time argument")));
        }
    }
}
