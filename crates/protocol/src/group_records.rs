//! The records of `__consumer_offsets`, byte for byte as Apache Kafka writes them.
//!
//! ```text
//! key:    version (i16) says what kind of key it is, then its fields in classic form
//!         0, 1: group (string), topic (string), partition (i32)     a committed offset
//!         2:    group (string)                                      a group's metadata
//!         other kinds are in `membership_records`, or belong to streams groups
//! value:  version (i16), then the fields of that version; from version 4 in flexible form
//! ```
//! A record without a value is a tombstone: it deletes its key.
//!
//! This module reads every version that Kafka ever wrote, and writes the same versions as Kafka
//! 4.3. So this broker, Kafka and all tools can read each other's records.
//!
//! This module does not decide when records are written, or how they are applied.

use bytes::Bytes;
use uuid::Uuid;

use crate::message::message;
use crate::primitives::{DecodeError, Decoder, EncodeError, Encoder, VersionRange, Wire};
use crate::versioned::{ValueVersions, classic, finish};

/// The version of an offset's value, as Kafka writes it.
const OFFSET_VALUE_VERSION: i16 = 4;
/// The version of a group's value, as Kafka writes it (KIP-345 brought the instance id).
const GROUP_VALUE_VERSION: i16 = 3;
/// The versions of both values.
const VALUE_VERSIONS: ValueVersions = ValueVersions {
    readable: VersionRange { min: 0, max: 4 },
    flexible_from: 4,
};

const OFFSET_KEY_VERSION: i16 = 1;
const GROUP_KEY_VERSION: i16 = 2;

/// The key of a record.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum StateKey {
    /// The committed offset of a group in one partition.
    Offset {
        /// `group.id`.
        group: String,
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
    },
    /// The generation of a group and its members.
    Group {
        /// `group.id`.
        group: String,
    },
    /// Another kind of key. See [`membership_records`](crate::membership_records).
    Unknown {
        /// The number of the kind.
        version: i16,
    },
}

message! {
    /// A committed offset.
    pub struct OffsetValue {
        /// The offset of the next record to read.
        pub offset: i64;
        /// The leader epoch of the last record read, or -1 (KIP-320).
        pub leader_epoch: i32 = -1, in 3..;
        /// The client's metadata for this offset.
        pub metadata: String;
        /// When it was committed, in ms since the Unix epoch.
        pub commit_timestamp_ms: i64;
        /// A fixed expiry time, independent of the group's state, in ms since the Unix epoch, or
        /// -1. Only clients from before KIP-211 set it.
        pub expire_timestamp_ms: i64 = -1, in 1..=1;
        /// The id of the topic that it was committed for, or zero where that is not known.
        pub topic_id: Uuid, tag 0 in 4..;
        /// Not in Kafka. -1 if a mirror copied the offset. For a client's commit in a mirror topic,
        /// the generation of that topic.
        pub mirror_origin: i32, tag 20001 in 4..;
        /// Not in Kafka. The leader epoch of the partition's last loss of records at the time of
        /// the commit, or 0.
        pub loss_epoch: i32, tag 20002 in 4..;
    }

    /// A generation of a group.
    pub struct GroupValue {
        /// The members' protocol type, such as `consumer` or `connect`. Empty in a group that has
        /// only offsets.
        pub protocol_type: String;
        /// The generation.
        pub generation: i32;
        /// The protocol that the members agreed on, or null without members.
        pub protocol: Option<String>, null in 0..;
        /// The leader's member id, or null without members.
        pub leader: Option<String>, null in 0..;
        /// When the group entered its current state, in ms since the Unix epoch, or -1.
        pub current_state_timestamp_ms: i64 = -1, in 2..;
        /// The members; none in an empty group.
        pub members: Vec<MemberValue>;
    }

    /// A member of a generation.
    pub struct MemberValue {
        /// The member id.
        pub member_id: String;
        /// The `group.instance.id` of a static member, or null (KIP-345).
        pub group_instance_id: Option<String>, in 3.., null in 3..;
        /// The member's `client.id`.
        pub client_id: String;
        /// The member's address, with a slash in front.
        pub client_host: String;
        /// How long a rebalance waits for it, in ms.
        pub rebalance_timeout_ms: i32, in 1..;
        /// The session timeout, in ms.
        pub session_timeout_ms: i32;
        /// The member's metadata for the chosen protocol.
        pub subscription: Bytes;
        /// The member's assignment from the group leader.
        pub assignment: Bytes;
    }
}

impl StateKey {
    /// The key of a committed offset.
    pub fn offset(group: &str, topic: &str, partition: i32) -> Self {
        Self::Offset {
            group: group.to_owned(),
            topic: topic.to_owned(),
            partition,
        }
    }

    /// The key of a group's metadata.
    pub fn group(group: &str) -> Self {
        Self::Group {
            group: group.to_owned(),
        }
    }

    /// The key as bytes.
    ///
    /// # Errors
    /// If a name is longer than Kafka's strings can be.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut encoder = Encoder::new();
        match self {
            Self::Offset {
                group,
                topic,
                partition,
            } => {
                encoder.write_i16(OFFSET_KEY_VERSION);
                let format = classic(OFFSET_KEY_VERSION);
                encoder.write_nullable_string(Some(group), format)?;
                encoder.write_nullable_string(Some(topic), format)?;
                encoder.write_i32(*partition);
            }
            Self::Group { group } => {
                encoder.write_i16(GROUP_KEY_VERSION);
                encoder.write_nullable_string(Some(group), classic(GROUP_KEY_VERSION))?;
            }
            Self::Unknown { version } => encoder.write_i16(*version),
        }
        Ok(finish(encoder))
    }

    /// Reads a key.
    ///
    /// # Errors
    /// If the bytes end early, or a name is null.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(bytes);
        let version = decoder.read_i16()?;
        let format = classic(version);
        Ok(match version {
            0..=OFFSET_KEY_VERSION => Self::Offset {
                group: Wire::decode(&mut decoder, format)?,
                topic: Wire::decode(&mut decoder, format)?,
                partition: decoder.read_i32()?,
            },
            GROUP_KEY_VERSION => Self::Group {
                group: Wire::decode(&mut decoder, format)?,
            },
            _ => Self::Unknown { version },
        })
    }
}

impl OffsetValue {
    /// The value as bytes. An offset with its own expiry time needs version 1, the only version
    /// with that field. It then loses its leader epoch, as in Kafka.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let version = if self.expire_timestamp_ms < 0 {
            OFFSET_VALUE_VERSION
        } else {
            1
        };
        VALUE_VERSIONS.encode(self, version)
    }

    /// Reads a value of any version.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        VALUE_VERSIONS.decode(bytes)
    }
}

impl GroupValue {
    /// The value as bytes.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        VALUE_VERSIONS.encode(self, GROUP_VALUE_VERSION)
    }

    /// Reads a value of any version.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        VALUE_VERSIONS.decode(bytes)
    }
}

#[cfg(test)]
#[path = "group_records_tests.rs"]
mod tests;
