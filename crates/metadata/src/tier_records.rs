//! The metadata records about the bucket: who owns it, and which objects count.
//!
//! [`records`](crate::records) gives them their numbers. All need `metadata.version` 29.

use odradek_protocol::{
    message,
    messages::alter_tier::{BrokerReport, ObjectId, TailChunk, TailObject},
    primitives::Nullable,
};
use uuid::Uuid;

use crate::origin::Origin;

message! {
    /// The whole state of the cluster's claim on its bucket.
    pub struct BucketRecord {
        /// Random. The owner object in the bucket has the same id.
        pub claim: Uuid;
        /// The number of a [`Phase`](crate::image::Phase).
        pub phase: i8;
        /// The number of the owner object.
        pub generation: i32;
        /// Counts the changes of the metadata that a checkpoint needs.
        pub revision: i64;
        /// The sequence of the newest checkpoint that is known to be written.
        pub checkpoint: i64;
        /// The revision in that checkpoint.
        pub checkpoint_revision: i64 = -1;
        /// When that checkpoint was made, in milliseconds since 1970.
        pub checkpoint_ms: i64;
        /// The ids under which controllers have tried to write the next checkpoint.
        pub attempts: Vec<Uuid>;
        /// No partition needs a tail with a lower number.
        pub first_tail: i64;
        /// The last restore, if the cluster came from a backup.
        pub restore: Option<Restore>;
        /// The cluster's default for `tier.delete.delay.ms`; 0 for a claim from before level 30.
        pub default_delay_ms: i64, tag 0 in 0..;
        /// Sweeps may have deleted the objects of the checkpoints before this one of ours.
        pub swept_to: i64, tag 1 in 0..;
        /// The holds of recent restores.
        pub holds: Vec<Hold>, tag 2 in 0..;
        /// The last report of each broker, oldest first. From level 30 on, like the next fields.
        pub reports: Vec<BrokerReport>, tag 5 in 0..;
        /// The newest checkpoint is complete up to this time on the cluster clock; 0 if none was.
        pub complete_ms: i64, tag 6 in 0..;
        /// The number of the next tail at that checkpoint. The unneeded tails before it are gone.
        pub next_tail: i64, tag 7 in 0..;
/// From level 31 on: the `tier.*` configs in the file of the last active controller.
pub controller_configs: Vec<FileConfig>, tag 8 in 0..;
    }

        /// One line of a config file.
    pub struct FileConfig {
        /// The key.
        pub name: String;
        /// The value.
        pub value: String;
    }

    /// Keeps the checkpoint of a restore, and suspends retention for what came back.
    pub struct Hold {
        /// The restored topic; nil for the whole cluster.
        pub topic_id: Uuid;
        /// The generation that wrote the checkpoint.
        pub generation: i32;
        /// The sequence of the checkpoint.
        pub checkpoint: i64;
        /// When the restore ended, in milliseconds since 1970; 0 until then.
        pub since_ms: i64;
    }

    /// The report of a restore.
    pub struct Restore {
        /// 1 if the backup's cluster was not restored itself, and so on.
        pub number: i32;
        /// Whether this cluster only reads the bucket.
        pub is_rehearsal: bool;
        /// The cluster that wrote the backup.
        pub cluster_id: String;
        /// The generation of that cluster.
        pub generation: i32;
        /// The sequence of the checkpoint.
        pub checkpoint: i64;
        /// When the checkpoint was written, in milliseconds since 1970.
        pub created_ms: i64;
        /// The number of restored topics.
        pub topics: i32;
        /// The number of restored partitions.
        pub partitions: i32;
        /// All lower producer ids belong to earlier clusters.
        pub first_producer_id: i64;
        /// Sentences about the things that were lost or changed.
        pub notes: Vec<String>;
        /// The highest sequence in the prefix. The new cluster counts on from there.
        pub newest_checkpoint: i64, tag 0 in 0..;
        /// The backup had everything from before this time; 0 if no such time is known.
        pub complete_ms: i64, tag 5 in 0..;
    }

    /// The whole state of one partition in the bucket. `start <= end`, and `tiered_end <= end`.
    pub struct Pointer {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition's number.
        pub partition: i32;
        /// Counts the uploads.
        pub sequence: i64;
        /// Whether `tiered_end` follows `end`.
        pub is_tiered: bool;
        /// The records below this offset are deleted.
        pub start: i64;
        /// The bucket may have the only copy of the records from `start` to this offset.
        pub tiered_end: i64;
        /// The segment objects end here.
        pub end: i64;
        /// The leader epoch of the record below `end`, or -1.
        pub last_epoch: i32 = -1;
        /// The list of the segment objects; null if there is none above `start`.
        pub manifest: Option<ObjectId>;
        /// The bytes of the segment objects. May include objects below `start`.
        pub bytes: i64;
        /// The largest timestamp of the segment objects.
        pub max_timestamp: i64 = -1;
        /// Where the records from `end` on are, in ascending order.
        pub tails: Vec<TailMark>;
        /// The leader epoch in which records were last added to the bucket.
        pub leader_epoch: i32 = -1;
        /// The partition had committed records up to this offset, or further.
        pub known_end: i64;
        /// The backup is late while it ends below this offset.
        pub late_end: i64;
        /// Then it may lack the records from this time on, in milliseconds since 1970.
        pub late_ms: i64;
        /// The ends with which the partition was restored, oldest first.
        pub restored_ends: Vec<RestoredEnd>;
        /// From level 30 on: up to when the bucket has all records.
        pub progress: Progress, tag 0 in 0..;
        /// From level 30 on: the source, if the topic was restored into the running cluster.
        pub origin: Option<Origin>, tag 10 in 0..;
    }

    /// The tails from a number on have a partition's records up to an offset.
    pub struct TailMark {
        /// The number of the first tail.
        pub first_tail: i64;
        /// The offset after the records.
        pub end: i64;
        /// The leader epoch of the last record.
        pub last_epoch: i32;
    }

    /// The end of a partition in one restore.
    pub struct RestoredEnd {
        /// The number of the restore.
        pub restore: i32;
        /// The offsets from here on were given out again.
        pub end: i64;
        /// The transactions that the restore aborted, whatever the objects say.
        pub aborted: Vec<AbortedRange>, tag 0 in 0..;
        /// The restore dropped the offset commits outside of transactions from here on, unless -1.
        pub commits_from: i64 = -1, tag 1 in 0..;
    }

    /// Consecutive transactions of one producer in one partition.
    pub struct AbortedRange {
        /// The producer.
        pub producer_id: i64;
        /// The offset of the first record.
        pub first: i64;
        /// The offset of the last marker, or the last one of the backup.
        pub last: i64;
    }

    /// The state of one partition for [`completeness`](crate::completeness).
    pub struct Progress {
        /// Such as [`Progress::CURRENT`].
        pub state: i8;
        /// For [`Progress::BEHIND`], on the cluster clock.
        pub complete_ms: i64;
        /// The last leader that reported the partition.
        pub broker_id: i32 = -1;
        /// Its leader epoch.
        pub leader_epoch: i32 = -1;
        /// That epoch began before this time on the cluster clock.
        pub elected_ms: i64;
    }

    /// A tail object was written.
    pub struct TailRecord {
        /// Grows with each tail.
        pub number: i64;
        /// The object.
        pub object: TailObject;
        /// The chunks that count. Empty in a snapshot, whose pointers include them.
        pub chunks: Vec<TailChunk>;
    }
}

impl Nullable for Restore {}
