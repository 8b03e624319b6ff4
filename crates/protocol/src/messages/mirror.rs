//! The administration of mirrors. These structures are not part of Kafka's protocol.
//!
//! They are tagged fields: a [`MirrorChange`] in CreateTopics, and a [`MirrorQuery`] in
//! DescribeCluster. A broker that does not know them does nothing, and sends no [`MirrorAnswer`].
//! No structure has a place for a credential.

use uuid::Uuid;

use crate::{ErrorCode, message::message, primitives::Nullable};

/// The values of [`MirrorChange::action`]. Each may be repeated.
pub mod action {
    /// Creates a mirror with `spec`.
    pub const CREATE: i8 = 0;
    /// Replaces the `spec` of a mirror.
    pub const UPDATE: i8 = 1;
    /// Stops all copying.
    pub const PAUSE: i8 = 2;
    /// Continues after a pause.
    pub const RESUME: i8 = 3;
    /// Removes a mirror. Deletes no topic.
    pub const DELETE: i8 = 4;
    /// Asks for the `promotion` of `topics`.
    pub const PROMOTE: i8 = 5;
    /// Withdraws the promotion of `topics`.
    pub const CANCEL: i8 = 6;
    /// Deletes the local `topics`, so that they are copied again.
    pub const RECOPY: i8 = 7;
    /// Makes `topics` read-only. A mirror in another cluster sends this to its source as the fence.
    pub const SEAL: i8 = 8;
    /// Makes sealed `topics` writable again.
    pub const UNSEAL: i8 = 9;
}

/// The ways to promote a topic.
pub mod promotion {
    /// No promotion was asked for.
    pub const NONE: i8 = 0;
    /// Planned. The user confirms that the producers have stopped.
    pub const CONFIRMED: i8 = 1;
    /// Planned, behind a fence on the source.
    pub const FENCED: i8 = 2;
    /// At once, and without the source.
    pub const FORCED: i8 = 3;
    /// Like `FORCED`, but the source never gives way. A status shows `FORCED` and a
    /// [role](super::role).
    pub const DRILL: i8 = 4;
}

/// The part that a cluster has in a mirrored topic.
pub mod role {
    /// The cluster does not say.
    pub const UNKNOWN: i8 = 0;
    /// The source owns the topic.
    pub const COPY: i8 = 1;
    /// The same, but the source has yet to read our last commits and rules.
    pub const YIELDING: i8 = 2;
    /// Promoted without a planned switch. The source owns the topic until it accepts the claim.
    pub const CLAIM: i8 = 3;
    /// A claim that the source never accepts.
    pub const DRILL: i8 = 4;
    /// This cluster owns the topic, and has yet to read the source's last commits and rules.
    pub const TAKING_OVER: i8 = 5;
    /// This cluster owns the topic.
    pub const OWNER: i8 = 6;
}

/// The states of a mirror and of its topics.
pub mod state {
    /// The progress could not be observed.
    pub const UNKNOWN: i8 = 0;
    /// Behind the source.
    pub const COPYING: i8 = 1;
    /// Has all records that the source had when the request began.
    pub const IN_SYNC: i8 = 2;
    /// The mirror is paused.
    pub const PAUSED: i8 = 3;
    /// A promotion is under way.
    pub const PROMOTING: i8 = 4;
    /// Writable.
    pub const PROMOTED: i8 = 5;
    /// A partition cannot be copied any further.
    pub const FAILED: i8 = 6;
    /// A topic that is not copied, because its name is taken here.
    pub const SKIPPED: i8 = 7;
    /// A topic that the source copies from this cluster.
    pub const OUTGOING: i8 = 8;
    /// A mirror without topics.
    pub const IDLE: i8 = 9;
}

message! {
    /// The settings of a mirror. A pattern is a regular expression for a whole name.
    pub struct MirrorSpec {
        /// The source's brokers, as `host:port`, separated by commas.
        pub bootstrap_servers: String;
        /// Patterns of the topics to copy.
        pub topics: Vec<String>;
        /// Patterns of the topics to leave out.
        pub excluded_topics: Vec<String>;
        /// Patterns of the groups whose offsets and configs are copied.
        pub groups: Vec<String>;
        /// Whether ACLs are copied.
        pub acls: bool;
        /// Whether client quotas are copied.
        pub quotas: bool;
        /// Principals such as `User:alice`, whose ACLs and quotas are not copied.
        pub excluded_principals: Vec<String>;
        /// The most bytes that all brokers together fetch in a second; 0 for no limit.
        pub bytes_per_second: i64;
        /// The program that manages the mirror, or empty.
        pub owner: String;
    }

    /// One change of a mirror.
    pub struct MirrorChange {
        /// The mirror; unused for [`action::SEAL`] and [`action::UNSEAL`].
        pub name: String;
        /// One of [`action`].
        pub action: i8;
        /// For [`action::CREATE`] and [`action::UPDATE`].
        pub spec: MirrorSpec;
        /// For the actions that name topics.
        pub topics: Vec<LocalTopic>;
        /// For [`action::PROMOTE`]: one of [`promotion`].
        pub promotion: i8;
        /// For [`action::SEAL`] and [`action::UNSEAL`]: the asking cluster, or empty for a person.
        pub cluster_id: String;
    }

    /// A topic of the cluster that gets the request.
    pub struct LocalTopic {
        /// Its name.
        pub name: String;
        /// The id that it must have, or all zeros for any. [`action::RECOPY`] needs an id, so that
        /// a repeated request does not delete the new copy.
        pub topic_id: Uuid;
    }

    /// Asks for the status of mirrors.
    pub struct MirrorQuery {
        /// One mirror, or null for all.
        pub name: Option<String>;
        /// Answer from the metadata alone, without lag and blockers.
        pub metadata_only: bool;
    }

    /// The answer to a [`MirrorChange`] or a [`MirrorQuery`].
    pub struct MirrorAnswer {
        /// An error of the whole request.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// For a [`MirrorQuery`].
        pub mirrors: Vec<MirrorStatus>;
    }

    /// The state of one mirror.
    pub struct MirrorStatus {
        /// Its name.
        pub name: String;
        /// Its settings.
        pub spec: MirrorSpec;
        /// Empty until the source was reached.
        pub source_cluster_id: String;
        /// Whether it is paused.
        pub is_paused: bool;
        /// The broker that coordinates it, or -1.
        pub coordinator: i32 = -1;
        /// One of [`state`].
        pub state: i8;
        /// The number of offsets that all topics lack; -1 if unknown.
        pub lag: i64 = -1;
        /// The highest `lag_ms` of its topics; -1 if unknown.
        pub lag_ms: i64 = -1;
        /// The number of groups whose offsets are copied.
        pub groups: i32;
        /// The number of copied ACLs.
        pub acls: i32;
        /// The number of copied quotas.
        pub quotas: i32;
        /// Failures that concern no single topic.
        pub problems: Vec<MirrorProblem>;
        /// Facts that stop nothing, such as configs that are not copied.
        pub notes: Vec<String>;
        /// Its topics, sorted by name.
        pub topics: Vec<MirrorTopicStatus>;
        /// The term of the rules that name no topic; 0 unless the source mirrors this cluster too.
        pub term: i64, tag 0 in 0..;
        /// Whether this cluster owns these rules.
        pub is_owner: bool, tag 1 in 0..;
    }

    /// The state of one mirror topic.
    pub struct MirrorTopicStatus {
        /// Its name in both clusters.
        pub name: String;
        /// Its id here.
        pub topic_id: Uuid;
        /// Its id in the source.
        pub source_topic_id: Uuid;
        /// One of [`state`].
        pub state: i8;
        /// The [`promotion`] that was asked for.
        pub promotion: i8;
        /// Whether this mirror has fenced the topic in the source.
        pub is_fenced: bool;
        /// The number of offsets that the copy lacks; -1 if unknown.
        pub lag: i64 = -1;
        /// The time since the copy last had all records of the source; -1 if unknown.
        pub lag_ms: i64 = -1;
        /// Its failures.
        pub problems: Vec<MirrorProblem>;
        /// The conditions that its promotion waits for.
        pub blockers: Vec<MirrorProblem>;
        /// All its partitions, in order.
        pub partitions: Vec<MirrorPartitionStatus>;
        /// Rises with each change of the topic's owner; 0 if unknown.
        pub term: i64, tag 0 in 0..;
        /// One of [`role`].
        pub role: i8, tag 1 in 0..;
        /// Whether the source answered at the promotion, so that `promoted_source_offset` is exact.
        pub has_seen_source: bool, tag 2 in 0..;
    }

    /// The progress of one partition. An unknown number is -1.
    pub struct MirrorPartitionStatus {
        /// The partition's number.
        pub partition: i32;
        /// The high watermark here.
        pub end_offset: i64 = -1;
        /// The source's high watermark, if it is current.
        pub source_end_offset: i64 = -1;
        /// After the promotion: the first offset that is not from the source.
        pub promoted_offset: i64 = -1;
        /// After the promotion: the source's high watermark as last seen before it.
        pub promoted_source_offset: i64 = -1;
        /// The transactions that were open at a forced promotion.
        pub aborted: Vec<OpenTransaction>;
        /// After a forced promotion: the offset from which the copied records differ from the
        /// source's.
        pub diverged_offset: i64 = -1, tag 0 in 0..;
    }

    /// A transaction without a marker in one partition.
    pub struct OpenTransaction {
        /// Its producer.
        pub producer_id: i64;
        /// The offset of its first record.
        pub first_offset: i64;
    }

    /// A failure, or a condition that blocks a promotion.
    pub struct MirrorProblem {
        /// One word for programs, such as `SourceUnreachable`.
        pub reason: String;
        /// The cause and the remedy.
        pub message: String;
    }
}

impl MirrorAnswer {
    /// An answer that has only an error.
    pub fn refused(error_code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            error_code,
            error_message: Some(message.into()),
            ..Self::default()
        }
    }
}

impl Nullable for MirrorChange {}
impl Nullable for MirrorQuery {}
impl Nullable for MirrorAnswer {}
impl Nullable for MirrorStatus {}
