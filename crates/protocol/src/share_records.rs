//! The records of `__share_group_state`, as Apache Kafka writes them (KIP-932).
//!
//! ```text
//! key:    kind (i16): 0 a snapshot, 1 an update; group (string), topic id, partition (i32)
//! value:  version (i16), then the fields in flexible form
//! ```
//! A snapshot without a value deletes the state.

use bytes::Bytes;
use uuid::Uuid;

use crate::message::message;
use crate::primitives::{DecodeError, Decoder, EncodeError, Encoder, VersionRange, Wire};
use crate::versioned::{ValueVersions, classic, finish};

/// The kind of a key whose value is a [`ShareSnapshot`].
pub const SNAPSHOT: i16 = 0;
/// The kind of a key whose value is a [`ShareUpdate`].
pub const UPDATE: i16 = 1;

const VALUE_VERSIONS: ValueVersions = ValueVersions {
    readable: VersionRange { min: 0, max: 0 },
    flexible_from: 0,
};

message! {
    /// The key of a record.
    pub struct ShareKey {
        /// [`SNAPSHOT`] or [`UPDATE`].
        pub kind: i16;
        /// The share group.
        pub group_id: String;
        /// The topic's id.
        pub topic_id: Uuid;
        /// The partition.
        pub partition: i32;
    }

    /// The whole state of a share partition.
    pub struct ShareSnapshot {
        /// Counts the snapshots of this share partition.
        pub snapshot_epoch: i32;
        /// Rises when the state is replaced, and fences writers of the old state.
        pub state_epoch: i32;
        /// The highest leader epoch in which the state was read or written.
        pub leader_epoch: i32;
        /// The first offset whose delivery is not finished, or -1 if it is not chosen yet.
        pub start_offset: i64;
        /// When the state was created, in ms since the Unix epoch.
        pub create_timestamp_ms: i64;
        /// When this record was written, in ms since the Unix epoch.
        pub write_timestamp_ms: i64;
        /// The states of records from the start offset on.
        pub state_batches: Vec<StateBatch>;
        /// The number of finished records from the start offset on, or -1 if it is unknown.
        pub delivery_complete_count: i32 = -1, tag 0 in 0..;
        /// The records that were rejected or reached the delivery limit since the last reset, or
        /// -1. Kafka does not have this field.
        pub given_up: i64 = -1, tag 20001 in 0..;
    }

    /// A change since the last snapshot.
    pub struct ShareUpdate {
        /// The epoch of that snapshot.
        pub snapshot_epoch: i32;
        /// The leader epoch of the writer.
        pub leader_epoch: i32;
        /// The new start offset, or -1 if it is unchanged.
        pub start_offset: i64;
        /// The records whose state has changed.
        pub state_batches: Vec<StateBatch>;
        /// The number of finished records from the start offset on, or -1 if it is unknown.
        pub delivery_complete_count: i32 = -1, tag 0 in 0..;
        /// The records that were rejected or reached the delivery limit since the last reset, or
        /// -1. Kafka does not have this field.
        pub given_up: i64 = -1, tag 20001 in 0..;
    }

    /// A range of records in the same state.
    pub struct StateBatch {
        /// The first offset.
        pub first_offset: i64;
        /// The last offset, which is included.
        pub last_offset: i64;
        /// 0 available, 2 acknowledged, 3 on its way to the dead letters, 4 archived.
        pub delivery_state: i8;
        /// How often the records were delivered.
        pub delivery_count: i16;
        /// The earliest time of the next delivery, in ms since the Unix epoch, or -1. Kafka does
        /// not have this field.
        pub due_ms: i64 = -1, tag 20001 in 0..;
        /// When the last delivery failed, in ms since the Unix epoch, or -1. Kafka does not have
        /// this field.
        pub failed_ms: i64 = -1, tag 20002 in 0..;
    }
}

impl ShareKey {
    /// The key as bytes.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut encoder = Encoder::new();
        Wire::encode(self, &mut encoder, classic(0))?;
        Ok(finish(encoder))
    }

    /// Reads a key.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        Wire::decode(&mut Decoder::new(bytes), classic(0))
    }
}

impl ShareSnapshot {
    /// The value as bytes.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        VALUE_VERSIONS.encode(self, 0)
    }

    /// Reads a value.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        VALUE_VERSIONS.decode(bytes)
    }
}

impl ShareUpdate {
    /// The value as bytes.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        VALUE_VERSIONS.encode(self, 0)
    }

    /// Reads a value.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        VALUE_VERSIONS.decode(bytes)
    }
}
