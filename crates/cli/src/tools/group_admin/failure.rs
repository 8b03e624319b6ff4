//! The errors of the tool. Messages that scripts may parse match those of Kafka's tool.

use std::path::PathBuf;

use odradek_client::{Error, ErrorCode, TopicPartition};
use odradek_text::ReadError;

use super::offsets_file::{FileError, quoted};

/// An error that Kafka's tool reports as "command failed".
#[derive(Debug, thiserror::Error)]
pub(crate) enum GroupFailure {
    /// A broker refused the request, or no broker is reachable.
    #[error("{}", exception(.0))]
    Client(#[from] Error),
    /// A topic that was named does not exist.
    #[error("{}", sentence(.0))]
    Topic(#[source] Error),
    /// A topic from a file or from the committed offsets cannot be described.
    #[error("{} (topic {})", sentence(error), quoted(topic))]
    ListedTopic { topic: String, error: Error },
    /// Partitions that were named do not exist.
    #[error("The partitions \"{}\" do not exist", names(.0))]
    NoSuchPartitions(Vec<TopicPartition>),
    /// A shift needs a committed offset.
    #[error("Cannot shift offset for partition {0} since there is no current committed offset")]
    NothingCommitted(TopicPartition),
    /// A file of offsets cannot be read.
    #[error("Unable to read file {0}")]
    Unreadable(#[from] ReadError),
    /// A file of offsets is invalid.
    #[error("{}: {error}", path.display())]
    File { path: PathBuf, error: FileError },
}

/// Formats an error as Java does: a broker's error gets the exception name, then the message.
pub(crate) fn exception(error: &Error) -> String {
    match error.code() {
        Some(code) => {
            let name = exception_name(code);
            format!("org.apache.kafka.common.errors.{name}: {}", sentence(error))
        }
        None => error.to_string(),
    }
}

/// The broker's error message, or else the message that Kafka's client has for the error code.
pub(crate) fn sentence(error: &Error) -> String {
    let Error::Refused { code, message, .. } = error else {
        return error.to_string();
    };
    let text = match (message, code) {
        (Some(message), _) => message,
        (None, ErrorCode::GroupIdNotFound) => "The group id does not exist.",
        (None, ErrorCode::NonEmptyGroup) => "The group is not empty.",
        (None, ErrorCode::UnknownTopicOrPartition) => {
            "This server does not host this topic-partition."
        }
        (None, ErrorCode::GroupSubscribedToTopic) => {
            "Deleting offsets of a topic is forbidden while the consumer group is actively \
             subscribed to it."
        }
        (None, code) => code.text(),
    };
    text.to_owned()
}

fn exception_name(code: ErrorCode) -> String {
    match code {
        ErrorCode::NonEmptyGroup => "GroupNotEmptyException".to_owned(),
        code => format!("{code:?}Exception"),
    }
}

fn names(partitions: &[TopicPartition]) -> String {
    let names = partitions.iter().map(ToString::to_string);
    names.collect::<Vec<_>>().join(",")
}
