//! AlterTier: a leader tells the controller which records of its partitions are in the bucket.
//!
//! This API is used between brokers and is not part of Kafka's protocol. An object counts only
//! after the controller has committed its name. The API also carries the changes of mirrors.

use bytes::Bytes;
use uuid::Uuid;

use crate::ErrorCode;
use crate::message::message;
use crate::primitives::Nullable;

/// Raises the log start to `offset`.
pub const RAISE_START: i8 = 0;
/// Adds or replaces objects, as `upload` says.
pub const UPLOAD: i8 = 1;
/// From now on replicas may drop uploaded records. Without remote segments, it also raises the log
/// start to `offset`.
pub const ENABLE: i8 = 2;
/// From now on replicas keep their records. Also raises the log start to `offset`.
pub const DISABLE: i8 = 3;
/// The partition is no longer backed up, but its tiered records stay.
pub const FORGET_TAILS: i8 = 4;
/// The partition no longer has anything in the bucket.
pub const FORGET: i8 = 5;
/// The backup lacks records below `offset`, which were committed at `since_ms` or later.
pub const LATE: i8 = 6;
/// Reports the progress of a restored topic, as `restore` says.
pub const RESTORE: i8 = 20;

message! {
    /// The changes of one broker.
    pub struct AlterTierRequest for AlterTier, versions 0..=0, flexible 0.. {
        /// The broker that leads the partitions.
        pub broker_id: i32;
        /// The cluster's claim on the bucket, as the broker knows it.
        pub claim: Uuid;
        /// Changes of single partitions.
        pub changes: Vec<PointerChange>;
        /// A new tail object.
        pub tail: Option<TailObject>;
        /// The chunks of that object.
        pub chunks: Vec<TailChunk>;
        /// Sentences for the report of a restore.
        pub notes: Vec<String>;
        /// From `metadata.version` 30 on, in a request of its own.
        pub progress: Option<ProgressReport>, tag 0 in 0..;
        /// Changes of mirrors as `odradek-metadata` encodes them, in a request of their own.
        pub mirror_changes: Vec<Bytes>, tag 1 in 0..;
        /// The cluster clock in milliseconds, for a controller that has only guessed it; else 0.
        pub time_ms: i64, tag 2 in 0..;
    }

    /// Up to when the bucket has all records of a broker's partitions.
    pub struct ProgressReport {
        /// The broker, and the time of the report.
        pub broker: BrokerReport;
        /// Whether the broker stops. Then the ends are log ends, and the times have no meaning.
        pub is_stopping: bool;
        /// The led partitions whose backup was complete at some time.
        pub partitions: Vec<PartitionProgress>;
    }

    /// The part of a report that the metadata keeps.
    pub struct BrokerReport {
        /// The broker.
        pub broker_id: i32;
        /// When it sampled its high watermarks, on the cluster clock.
        pub time_ms: i64;
        /// Its `tier.backup.interval.ms`.
        pub interval_ms: i64;
        /// Its wall clock is at least this far ahead of the cluster clock.
        pub clock_ahead_ms: i64;
        /// And at most this much further.
        pub clock_error_ms: i64;
    }

    /// The newest sample of a high watermark that the backup has reached.
    pub struct PartitionProgress {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition's number.
        pub partition: i32;
        /// The epoch in which the broker leads.
        pub leader_epoch: i32;
        /// The high watermark.
        pub end: i64;
        /// The time of the sample, on the cluster clock.
        pub complete_ms: i64;
    }

    /// One change of one partition.
    pub struct PointerChange {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition's number.
        pub partition: i32;
        /// The epoch in which the broker leads.
        pub leader_epoch: i32;
        /// The kind of change, such as [`UPLOAD`].
        pub kind: i8;
        /// The sequence of the pointer on which the change is based.
        pub sequence: i64;
        /// The new log start, or the new end of the objects.
        pub offset: i64;
        /// The bytes of the objects that remain, or -1 if they were not counted.
        pub bytes: i64 = -1;
        /// For [`LATE`], in milliseconds since 1970.
        pub since_ms: i64;
        /// For [`UPLOAD`].
        pub upload: Option<Upload>;
        /// For [`RESTORE`].
        pub restore: Option<RestoreReport>, tag 10 in 0..;
    }

    /// The progress of one partition of a restored topic.
    pub struct RestoreReport {
        /// The leader has copied all intact records of the source.
        pub is_copied: bool;
        /// The leader serves clients, and the ISR has all records.
        pub is_done: bool;
        /// Why the last step has failed; empty if it has not.
        pub problem: String;
        /// A sentence about lost records, or empty.
        pub loss: String;
    }

    /// The facts about uploaded objects.
    pub struct Upload {
        /// The manifest that lists all objects of the partition.
        pub manifest: ObjectId;
        /// The leader epoch of the last record.
        pub last_epoch: i32;
        /// The largest timestamp of all objects.
        pub max_timestamp: i64;
        /// The leader's high watermark.
        pub high_watermark: i64;
    }

    /// The name of an object. The fields tell whether the object may still be committed.
    pub struct ObjectId {
        /// The generation of the cluster that wrote it.
        pub generation: i32;
        /// The newest checkpoint that the writer knew.
        pub checkpoint: i64;
        /// The writer's leader epoch; 0 for a tail.
        pub leader_epoch: i32;
        /// The sequence of the pointer for which it was written; 0 for a tail.
        pub sequence: i64;
        /// Random.
        pub unique: Uuid;
    }

    /// An object with the newest batches of many partitions.
    pub struct TailObject {
        /// Its name.
        pub id: ObjectId;
        /// The position of its index.
        pub index_position: i64;
        /// Its length in bytes.
        pub size: i64;
        /// When it was written, in milliseconds since 1970.
        pub created_ms: i64;
    }

    /// The batches of one partition in a tail object.
    pub struct TailChunk {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition's number.
        pub partition: i32;
        /// The epoch in which the broker leads.
        pub leader_epoch: i32;
        /// The first offset.
        pub start: i64;
        /// The offset after the last batch.
        pub end: i64;
        /// The leader epoch of the last batch.
        pub last_epoch: i32;
    }

    /// The results.
    pub struct AlterTierResponse for AlterTier, versions 0..=0, flexible 0.. {
        /// An error of the whole request.
        pub error_code: ErrorCode;
        /// The metadata has the changes from this entry of its log on.
        pub index: i64;
        /// One for each change, and then one for each chunk.
        pub results: Vec<ErrorCode>;
        /// The cluster clock, in milliseconds; 0 if the controller does not tell it.
        pub time_ms: i64, tag 0 in 0..;
        /// One for each change of a mirror.
        pub mirror_results: Vec<MirrorResult>, tag 1 in 0..;
        /// Whether `time_ms` comes from a wall clock whose error the controller does not know.
        pub is_time_guessed: bool, tag 2 in 0..;
    }

    /// The result of one change of a mirror.
    pub struct MirrorResult {
        /// The error, or `NONE`.
        pub error_code: ErrorCode;
        /// The cause and the remedy.
        pub error_message: String;
    }
}

impl Nullable for ObjectId {}
impl Nullable for ProgressReport {}
impl Nullable for RestoreReport {}
impl Nullable for TailObject {}
impl Nullable for Upload {}
