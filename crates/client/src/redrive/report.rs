//! The result of a redrive or of its preview.

use std::{collections::BTreeMap, fmt};

use crate::{Error, TopicPartition, Uuid, parse_uuid, uuid_text};

/// The dead letters that a redrive has sent and skipped, or that it would.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Report {
    /// The number of records for the source topic.
    pub sent: usize,
    /// The records that are passed over. They stay in the dead-letter topic.
    pub skipped: Vec<Skipped>,
    /// The number of dead letters of each other source topic, for at most 100 topics.
    pub other_topics: BTreeMap<String, usize>,
    /// Whether a limit or the caller ended the run before the last dead letter.
    pub has_more: bool,
    /// The dead letters that were examined.
    pub extent: Extent,
}

/// A record of the dead-letter topic that is not sent.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Skipped {
    /// Its partition in the dead-letter topic.
    pub partition: i32,
    /// Its offset there.
    pub offset: i64,
    /// The partition and offset of the source record.
    pub source: Option<(i32, i64)>,
    /// Why it is not sent.
    pub reason: SkipReason,
}

/// Why a record is not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SkipReason {
    /// The dead letter has only the origin of its record.
    #[error("no copy of the record")]
    NoCopy,
    /// The record has no valid origin, or is transactional.
    #[error("not a dead letter")]
    NotALetter,
    /// An earlier dead letter of this run has the same source record.
    #[error("duplicate")]
    Duplicate,
    /// The source topic has another id now.
    #[error("from a deleted topic of this name")]
    Recreated,
}

/// Limits an execution to the topics and dead letters of its preview.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extent {
    /// Of the dead-letter topic, and of the source topic.
    pub(super) topic_ids: [Uuid; 2],
    /// The end offset in each partition that has new records.
    pub(super) ends: BTreeMap<i32, i64>,
}

impl Extent {
    /// Reads the text that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let topic_ids = [parse_uuid(words.next()?)?, parse_uuid(words.next()?)?];
        let ends = words.map(|word| {
            let (partition, end) = word.split_once(':')?;
            partition.parse().ok().zip(end.parse().ok())
        });
        Some(Self {
            topic_ids,
            ends: ends.collect::<Option<_>>()?,
        })
    }
}

impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.topic_ids.map(uuid_text).join(" "))?;
        self.ends
            .iter()
            .try_for_each(|(partition, end)| write!(f, " {partition}:{end}"))
    }
}

/// Why a redrive has stopped. The next run continues at the first dead letter that is not
/// committed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RedriveError {
    /// A request failed.
    #[error(transparent)]
    Client(#[from] Error),
    /// The offsets of the group cannot be read or committed.
    #[error("the consumer group {0} cannot keep the progress: {1}")]
    Progress(String, Error),
    /// The source topic did not take the dead letter at this offset.
    #[error("the dead letter at offset {1} of {0} was not sent: {2}")]
    NotSent(TopicPartition, i64, Error),
    /// No dead letter can come from that topic.
    #[error("the source topic is internal, or is the dead-letter topic itself")]
    InvalidSource,
    /// The caller must choose a [`Recreated`](super::Recreated).
    #[error(
        "{0} was re-created or restored; choose whether to send or skip the dead letters of \
         the deleted topic"
    )]
    Recreated(String),
    /// A topic has another id than in the preview.
    #[error("a topic was re-created after the preview")]
    Outdated,
    /// The dead-letter topic was truncated, so the group's offset would skip new dead letters.
    #[error("the offset of the group {0} is beyond the end of {1}; reset it")]
    BeyondEnd(String, TopicPartition),
    /// The group's offsets have passed dead letters of this source topic without sending them.
    #[error("the group {0} keeps the progress of another source topic")]
    GroupInUse(String),
    /// Somebody else has committed an offset of the group.
    #[error("another redrive or an offset reset has taken over the group {0}")]
    Overtaken(String),
}
