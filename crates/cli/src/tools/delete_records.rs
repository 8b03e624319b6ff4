//! `kafka-delete-records`: deletes the oldest records of partitions, as a JSON file says.

use std::collections::BTreeMap;

use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{offsets::ByPartition, records::DeleteBefore},
};

use super::reason;
use crate::{
    ToolOutcome,
    connection::ConnectionOptions,
    json_file::{self, JsonError, JsonFile, Node},
    output,
};

/// This offset in the file deletes all records below the high watermark.
const TO_HIGH_WATERMARK: i64 = -1;

/// Deletes the records of partitions below given offsets.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-delete-records")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// A JSON file with the first offset to keep in each partition; -1 deletes all records:
    /// {"partitions": [{"topic": "t", "partition": 0, "offset": 5}], "version": 1}
    #[arg(long, value_name = "FILE")]
    offset_json_file: String,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let wanted = match JsonFile::read(&options.offset_json_file).and_then(|file| parse(&file)) {
        Ok(wanted) => wanted,
        Err(error) => {
            output::error(&error.to_string());
            return ToolOutcome::Failed;
        }
    };
    output::line("Executing records delete operation");
    let admin = Admin::new(options.connection.config("kafka-delete-records"));
    let results = match delete(&admin, wanted).await {
        Ok(results) => results,
        Err(error) => {
            output::error(&error.to_string());
            return ToolOutcome::Failed;
        }
    };
    output::line("Records delete operation completed:");
    let mut outcome = ToolOutcome::Done;
    for (partition, result) in results {
        let result = match result {
            Ok(low_watermark) => format!("low_watermark: {low_watermark}"),
            Err(error) => {
                outcome = ToolOutcome::Failed;
                format!("error: {}", reason(&error))
            }
        };
        output::line(&format!("partition: {partition}\t{result}"));
    }
    outcome
}

/// Deletes the records. Missing partitions fail at once: the tool does not wait for a topic that
/// may still be being created.
async fn delete(
    admin: &Admin,
    wanted: ByPartition<DeleteBefore>,
) -> Result<ByPartition<Result<i64, Error>>, Error> {
    if wanted.is_empty() {
        return Ok(BTreeMap::new());
    }
    let topics = admin.list_topics().await?;
    let (there, missing): (BTreeMap<_, _>, BTreeMap<_, _>) =
        wanted.into_iter().partition(|(wanted, _)| {
            let topic = topics.get(&*wanted.topic);
            topic.is_some_and(|topic| topic.partitions.contains_key(&wanted.partition))
        });
    let mut results = admin.delete_records(&there).await;
    results.extend(missing.into_keys().map(|partition| {
        let refused = Error::Refused {
            what: partition.to_string(),
            code: ErrorCode::UnknownTopicOrPartition,
            message: None,
        };
        (partition, Err(refused))
    }));
    Ok(results)
}

/// The messages match those of Kafka's tool.
fn parse(file: &JsonFile) -> Result<ByPartition<DeleteBefore>, JsonError> {
    let root = file.root()?;
    root.check_version()?;
    let missing = || root.invalid("Missing partitions field");
    let partitions = root.get("partitions").ok_or_else(missing)?;
    partitions.map(entry, |twice| {
        let twice = json_file::listed(twice, ",");
        format!("Offset json file contains duplicate topic partitions: {twice}")
    })
}

fn entry(entry: Node<'_>) -> Result<(TopicPartition, DeleteBefore), JsonError> {
    let partition = entry.partition()?;
    let before = match entry.field("offset")?.long()? {
        TO_HIGH_WATERMARK => DeleteBefore::HighWatermark,
        offset => DeleteBefore::Offset(offset),
    };
    Ok((partition, before))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn parse(text: &str) -> Result<ByPartition<DeleteBefore>, JsonError> {
        super::parse(&JsonFile::of(text))
    }

    #[test]
    fn offsets_are_read_and_minus_one_is_everything() {
        let read = parse(
            r#"{"partitions": [{"topic": "t", "partition": 0, "offset": 5},
                               {"topic": "t", "partition": 1, "offset": -1}], "version": 1}"#,
        );
        let expected = [
            (TopicPartition::new("t", 0), DeleteBefore::Offset(5)),
            (TopicPartition::new("t", 1), DeleteBefore::HighWatermark),
        ];
        assert_eq!(read.unwrap(), expected.into());
        assert_eq!(parse(r#"{"partitions": []}"#), Ok(BTreeMap::new()));
    }

    #[test]
    fn what_is_wrong_with_a_file_is_told_as_kafkas_tool_does() {
        let told = |text: &str| {
            parse(text)
                .unwrap_err()
                .to_string()
                .replace("\n  at f:1", "")
        };
        let one = |entry: &str| told(&format!(r#"{{"partitions": [{entry}]}}"#));
        assert!(told("nonsense").starts_with("The input string is not a valid JSON"));
        assert!(told("").starts_with("The input string is not a valid JSON"));
        assert_eq!(told(r#"{"version": 1}"#), "Missing partitions field");
        assert_eq!(told("[]"), "Missing partitions field");
        assert_eq!(
            told(r#"{"version": 2, "partitions": []}"#),
            "Not supported version field value 2"
        );
        assert_eq!(
            one(r#"{"topic": "t", "partition": 0}"#),
            "No such field exists: `offset`"
        );
        assert_eq!(one("3"), "No such field exists: `topic`");
        assert_eq!(
            one(r#"{"topic": "t", "partition": "0", "offset": 1}"#),
            "Expected `Integer` value, received \"0\""
        );
        assert_eq!(
            one(r#"{"topic": "t", "partition": 4294967296, "offset": 1}"#),
            "Expected `Integer` value, received 4294967296"
        );
        let twice = r#"{"topic": "t", "partition": 0, "offset": 1}"#;
        assert_eq!(
            one(&format!("{twice}, {twice}")),
            "Offset json file contains duplicate topic partitions: t-0"
        );
    }
}
