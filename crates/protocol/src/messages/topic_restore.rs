//! The restore of one topic from the backup. These structures are not part of Kafka's protocol.
//!
//! They are tagged fields: a [`NewRestore`] in CreateTopics, and a [`BackupQuery`] in
//! DescribeCluster. A broker that does not know them does nothing, and sends no [`BackupAnswer`].

use uuid::Uuid;

use crate::{ErrorCode, message::message, primitives::Nullable};

/// Asks for the topics that came from a restore. Needs no object store.
pub const RESTORES: i8 = 0;
/// Asks for the deleted topics that a restore point has.
pub const DELETED_TOPICS: i8 = 1;
/// Asks for the topic that a restore would copy.
pub const SOURCE: i8 = 2;
/// Asks for the committed offsets that fit an existing topic.
pub const GROUP_OFFSETS: i8 = 3;
/// Like [`GROUP_OFFSETS`], but fails if the client may not describe one of the groups.
pub const ALL_GROUP_OFFSETS: i8 = 4;

/// Among the configs of a [`NewRestore`]: the topic gets the records of all restore points from the
/// selected one up to this time, in milliseconds since 1970. An older broker refuses the key.
pub const UNTIL: &str = "restore.until.ms";

message! {
    /// Selects a topic in a restore point.
    pub struct TopicSelector {
        /// The topic's name.
        pub name: String;
        /// The id that it must have; all zeros for any.
        pub topic_id: Uuid;
        /// In milliseconds since 1970; -1 for the last restore point that has the topic.
        pub time_ms: i64 = -1;
    }

    /// Starts a restore.
    pub struct NewRestore {
        /// The topic in the backup.
        pub source: TopicSelector;
        /// The name of the new topic.
        pub name: String;
        /// These replace configs of the source.
        pub configs: Vec<TopicConfig>;
    }

    /// One config of a topic.
    pub struct TopicConfig {
        /// The key.
        pub name: String;
        /// The value.
        pub value: String;
    }

    /// A question about the backup.
    pub struct BackupQuery {
        /// The kind, such as [`RESTORES`].
        pub kind: i8;
        /// For [`SOURCE`] and [`GROUP_OFFSETS`].
        pub topic: TopicSelector;
        /// For [`GROUP_OFFSETS`]: 0, or the cursor of the last answer.
        pub cursor: i32;
    }

    /// The answer to a [`NewRestore`] or a [`BackupQuery`].
    pub struct BackupAnswer {
        /// An error of the whole request.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// For a [`NewRestore`] and for [`RESTORES`].
        pub restores: Vec<RestoreProgress>;
        /// For [`DELETED_TOPICS`] and [`SOURCE`].
        pub topics: Vec<BackupTopic>;
        /// For [`GROUP_OFFSETS`].
        pub offsets: Vec<GroupOffset>;
        /// Where the next page of offsets begins; -1 after the last page.
        pub cursor: i32 = -1;
    }

    /// A topic in a restore point.
    pub struct BackupTopic {
        /// Its name.
        pub name: String;
        /// Its id.
        pub topic_id: Uuid;
        /// The time of the restore point, in milliseconds since 1970.
        pub time_ms: i64;
        /// The number of partitions.
        pub partitions: i32;
        /// The number of offsets in all partitions.
        pub offsets: i64;
        /// Its own configs. Only for [`SOURCE`].
        pub configs: Vec<TopicConfig>;
    }

    /// The state of one restore.
    pub struct RestoreProgress {
        /// The name of the new topic.
        pub name: String;
        /// The id of the new topic.
        pub topic_id: Uuid;
        /// The topic in the backup.
        pub source: BackupTopic;
        /// The number of offsets that are copied.
        pub copied_offsets: i64;
        /// The number of partitions that serve clients, and are replicated.
        pub done_partitions: i32;
        /// The failures that delay the restore now.
        pub problems: Vec<String>;
        /// The records that the backup lacked.
        pub losses: Vec<String>;
    }

    /// A committed offset in a restore point.
    pub struct GroupOffset {
        /// The consumer group.
        pub group_id: String;
        /// The partition's number.
        pub partition: i32;
        /// The offset of the next record that the group reads.
        pub offset: i64;
        /// The text that the consumer has stored with the offset.
        pub metadata: String;
    }
}

impl BackupAnswer {
    /// An answer that has only an error.
    pub fn refused(error_code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            error_code,
            error_message: Some(message.into()),
            ..Self::default()
        }
    }
}

impl Nullable for NewRestore {}
impl Nullable for BackupQuery {}
impl Nullable for BackupAnswer {}
