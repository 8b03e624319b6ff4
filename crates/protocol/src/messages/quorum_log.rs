//! Entries and snapshots of the metadata log, as several APIs between brokers carry them.
//!
//! Epochs and indexes are never negative; -1 stands for "none".

use crate::message::message;
use bytes::Bytes;

/// An entry without a payload. It is the first entry of each leader.
pub const BLANK: i8 = 1;
/// An entry with metadata records.
pub const NORMAL: i8 = 2;
/// An entry that lists the members of the quorum.
pub const MEMBERSHIP: i8 = 3;

message! {
    /// The identity of an entry.
    pub struct LogId {
        /// The epoch of the leader that created the entry, or -1 for no entry.
        pub epoch: i64 = -1;
        /// The entry's index in the log, or -1 for no entry.
        pub index: i64 = -1;
    }

    /// One entry.
    pub struct Entry {
        /// Its identity.
        pub id: LogId;
        /// The kind of entry: [`BLANK`], [`NORMAL`] or [`MEMBERSHIP`].
        pub kind: i8;
        /// Its bytes.
        pub payload: Bytes;
    }

    /// A part of a snapshot. If `last` is none, the message carries no snapshot.
    pub struct SnapshotChunk {
        /// The last entry that the snapshot includes. It identifies the snapshot.
        pub last: LogId;
        /// The last membership entry up to `last`, or none.
        pub membership_id: LogId;
        /// That entry's payload; empty if there is none.
        pub membership: Bytes;
        /// Length of the whole snapshot in bytes.
        pub data_len: i64;
        /// Where in the snapshot this part begins.
        pub position: i64;
        /// The part's bytes.
        pub data: Bytes;
    }
}
