//! The records of `__transaction_state`, byte for byte as Apache Kafka writes them.
//!
//! ```text
//! key:    version (i16) = 0, transactional id (string)
//! value:  version (i16) = 0 or 1, then the fields of that version; version 1 in flexible form
//! ```
//! A record without a value is a tombstone: the transactional id has expired.
//!
//! Both versions are read. Version 1 is written, as Kafka has done since it introduced transaction
//! versions (KIP-890).
//!
//! Deliberately absent: the rules for state transitions.

use bytes::Bytes;

use crate::message::message;
use crate::primitives::{DecodeError, Decoder, EncodeError, Encoder, VersionRange, Wire};
use crate::versioned::{ValueVersions, classic, finish};

const KEY_VERSION: i16 = 0;

/// The version in which values are written.
const VALUE_VERSION: i16 = 1;

const VALUE_VERSIONS: ValueVersions = ValueVersions {
    readable: VersionRange { min: 0, max: 1 },
    flexible_from: 1,
};

message! {
    /// The stored state of a transactional id.
    pub struct TransactionValue {
        /// The producer id in use.
        pub producer_id: i64 = -1;
        /// The producer id that the last transaction had, or -1 (KIP-360, KIP-890).
        pub previous_producer_id: i64 = -1, tag 0 in 1..;
        /// The producer id that the next transaction will have, or -1 (KIP-890).
        pub next_producer_id: i64 = -1, tag 1 in 1..;
        /// The producer epoch in use.
        pub producer_epoch: i16 = -1;
        /// How long a transaction may stay open, in ms.
        pub transaction_timeout_ms: i32;
        /// The number of the transaction's state, see [`TransactionStatus`].
        pub transaction_status: i8;
        /// The partitions that the transaction has written to, or null if there is none.
        pub transaction_partitions: Option<Vec<PartitionsSchema>>, null in 0..;
        /// When this record was written, in ms since the Unix epoch.
        pub transaction_last_update_timestamp_ms: i64;
        /// When the transaction began, in ms since the Unix epoch, or -1.
        pub transaction_start_timestamp_ms: i64;
        /// The transaction version that the client speaks: 2 raises the epoch with every
        /// transaction (KIP-890).
        pub client_transaction_version: i16, tag 2 in 1..;
        /// The producer epoch that the next transaction will have, or -1 (KIP-939).
        pub next_producer_epoch: i16 = -1, tag 3 in 1..;
    }

    /// Partitions of one topic.
    pub struct PartitionsSchema {
        /// The topic.
        pub topic: String;
        /// The partitions.
        pub partition_ids: Vec<i32>;
    }
}

/// The state of a transaction, with Kafka's numbers and names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TransactionStatus {
    /// The transactional id has a producer, and had no transaction yet.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The coordinator has decided to commit. Some partitions may not have the marker yet.
    PrepareCommit,
    /// The coordinator has decided to abort. Some partitions may not have the marker yet.
    PrepareAbort,
    /// The last transaction was committed.
    CompleteCommit,
    /// The last transaction was aborted.
    CompleteAbort,
    /// The transactional id is about to be removed.
    Dead,
    /// The producer is about to be fenced, and its transaction to be aborted.
    PrepareEpochFence,
}

impl TransactionStatus {
    /// All states, in the order of their numbers.
    pub const ALL: [Self; 8] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
        Self::Dead,
        Self::PrepareEpochFence,
    ];

    /// The number in a record.
    pub const fn number(self) -> i8 {
        self as i8
    }

    /// The status with that number.
    pub fn from_number(number: i8) -> Option<Self> {
        Self::ALL.get(usize::try_from(number).ok()?).copied()
    }

    /// The name that tools show, such as `Ongoing`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
            Self::Dead => "Dead",
            Self::PrepareEpochFence => "PrepareEpochFence",
        }
    }
}

/// The key of a transactional id.
///
/// # Errors
/// If the id is longer than Kafka's strings can be.
pub fn encode_key(transactional_id: &str) -> Result<Bytes, EncodeError> {
    let mut encoder = Encoder::new();
    encoder.write_i16(KEY_VERSION);
    encoder.write_nullable_string(Some(transactional_id), classic(KEY_VERSION))?;
    Ok(finish(encoder))
}

/// The transactional id in a key; `None` for a kind of key that is not known here.
///
/// # Errors
/// If the bytes end early, or the id is null.
pub fn decode_key(bytes: &Bytes) -> Result<Option<String>, DecodeError> {
    let mut decoder = Decoder::new(bytes);
    match decoder.read_i16()? {
        KEY_VERSION => Wire::decode(&mut decoder, classic(KEY_VERSION)).map(Some),
        _ => Ok(None),
    }
}

impl TransactionValue {
    /// The value as bytes.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        VALUE_VERSIONS.encode(self, VALUE_VERSION)
    }

    /// Reads a value of either version.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        VALUE_VERSIONS.decode(bytes)
    }
}

#[cfg(test)]
#[path = "transaction_records_tests.rs"]
mod tests;
