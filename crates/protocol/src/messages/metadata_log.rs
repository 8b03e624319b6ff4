//! MetadataLog: a broker that does not vote reads the committed metadata log.
//!
//! This API is used between brokers and is not part of Kafka's protocol. Any voter responds. The
//! reader asks for the entries from a given index. If the log no longer has that entry, the
//! response holds the first chunk of the newest snapshot. The reader then asks for the other
//! chunks, and then for the entries after the snapshot.

use super::quorum_log::{Entry, LogId, SnapshotChunk};
use crate::message::message;
use crate::{ErrorCode, Uuid};

/// The `history_id` of a reader that has read no metadata yet.
pub const ANY_HISTORY: Uuid = Uuid::max();

message! {
    /// A request for entries, or for the next chunk of a snapshot.
    pub struct MetadataLogRequest for MetadataLog, versions 0..=0, flexible 0.. {
        /// The index of the first entry wanted.
        pub start_index: i64;
        /// How long to wait for that entry, in milliseconds.
        pub max_wait_ms: i32;
        /// The size limit of the response, in bytes. A larger entry is sent alone.
        pub max_bytes: i32;
        /// The last entry of the snapshot that is being read; none if the reader wants entries.
        pub snapshot: LogId, tag 0 in 0..;
        /// The position in that snapshot at which to continue, in bytes.
        pub snapshot_position: i64, tag 1 in 0..;
        /// The id of the history that the reader has followed.
        pub history_id: Uuid = ANY_HISTORY, tag 2 in 0..;
    }

    /// Entries, or a part of a snapshot, or nothing new.
    pub struct MetadataLogResponse for MetadataLog, versions 0..=0, flexible 0.. {
        /// `SNAPSHOT_NOT_FOUND` if there is a newer snapshot: the reader starts again.
        /// `NOT_LEADER_OR_FOLLOWER` if this broker is not a voter or knows no leader: the reader
        /// asks another voter. `INCONSISTENT_CLUSTER_ID` if this voter has another history.
        pub error_code: ErrorCode;
        /// The active controller as far as the voter knows, or -1.
        pub controller_id: i32 = -1;
        /// The epoch of that controller, or -1.
        pub controller_epoch: i64 = -1;
        /// The index after the last committed entry. The reader has caught up when it gets there.
        pub high_watermark: i64;
        /// The committed entries from `start_index` on, without gaps.
        pub entries: Vec<Entry>;
        /// A part of the newest snapshot, if that was asked for or the entries are gone.
        pub snapshot: SnapshotChunk, tag 0 in 0..;
    }
}
