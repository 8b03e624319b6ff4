//! The names of the partitions' folders in a log directory, as Kafka writes them.

use odradek_protocol::TopicPartition;
use uuid::Uuid;

const DELETED_SUFFIX: &str = "-delete";
const STRAY_SUFFIX: &str = "-stray";
/// The longest file name Linux takes.
const NAME_LEN_MAX: usize = 255;

/// A directory inside a log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionDir {
    /// A partition's log.
    Live(TopicPartition),
    /// The directory name of a deleted log. The caller should remove it.
    Deleted(String),
    /// The directory name of a log that the cluster does not know. It is kept for an operator to
    /// inspect.
    Stray(String),
}

impl PartitionDir {
    /// The name that a partition's directory gets before it is removed. The name is unique, so that
    /// the topic can be created again at once.
    pub fn deleted_name(partition: &TopicPartition, unique: Uuid) -> String {
        retired_name(partition, unique, DELETED_SUFFIX)
    }

    /// The name that the directory of a partition's log gets when the cluster does not know the
    /// partition.
    pub fn stray_name(partition: &TopicPartition, unique: Uuid) -> String {
        retired_name(partition, unique, STRAY_SUFFIX)
    }

    /// The partition in a [`stray_name`](Self::stray_name). A long topic name is truncated.
    pub fn partition_of_stray(name: &str) -> Option<TopicPartition> {
        partition_of(name.rsplit_once('.')?.0)
    }

    /// `None` for a name that no log has, such as `lost+found`.
    pub(super) fn from_name(name: String) -> Option<Self> {
        if name.ends_with(DELETED_SUFFIX) {
            Some(Self::Deleted(name))
        } else if name.ends_with(STRAY_SUFFIX) {
            Some(Self::Stray(name))
        } else {
            partition_of(&name).map(Self::Live)
        }
    }
}

/// The partition whose log directory has this name; `None` for any other name.
pub(crate) fn partition_of(name: &str) -> Option<TopicPartition> {
    let (topic, number) = name.rsplit_once('-')?;
    let partition = TopicPartition::new(topic, number.parse().ok()?);
    (!topic.is_empty() && partition.to_string() == name).then_some(partition)
}

fn retired_name(partition: &TopicPartition, unique: Uuid, suffix: &str) -> String {
    let tail = format!("-{}.{}{suffix}", partition.partition, unique.simple());
    let room = NAME_LEN_MAX - tail.len();
    let head = partition.topic.get(..room).unwrap_or(&partition.topic);
    format!("{head}{tail}")
}
