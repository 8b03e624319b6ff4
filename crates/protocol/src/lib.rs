//! Kafka's wire protocol: bytes to types and back, without any I/O.
//!
//! No input causes a panic or an allocation out of proportion to its size; see [`Decoder`].
//!
//! The modules, in the order in which bytes pass them:
//! - [`frame`]: the length in front of every request and response
//! - [`primitives`]: numbers, strings, arrays, tagged fields
//! - [`header`]: the headers of requests and responses
//! - [`api_key`], [`api`]: the APIs and versions we speak
//! - [`messages`]: one file per API, declared with the macro of [`mod@message`]
//! - [`request`]: the response type of each request type
//! - [`error_code`]: the numbered errors inside responses
//! - [`change`]: the errors after which a change may still take effect
//! - [`acl`], [`quota`]: the names and numbers in requests about ACLs and quotas
//! - [`uuid_text`]: the text form of ids
//! - [`consumer_protocol`]: the subscriptions and assignments in a consumer group
//! - [`dead_letter`]: the headers of a record that a share group has given up
//! - [`group_records`]: the records in which the group coordinator stores its state
//! - [`membership_records`]: its records for consumer groups and share groups
//! - [`share_records`]: the records in which the share coordinator stores its state
//! - [`transaction_records`]: the records in which the transaction coordinator stores its state
//! - [`records`]: record batches, the unit of produce, storage, replication and fetch
//!
//! Three modules have common types and no encoding:
//! - [`fetch_session`]: the id and the epoch of a client's fetch session
//! - [`numbers`]: [`BrokerId`], [`LeaderEpoch`], [`PartitionEpoch`], [`Offset`]
//! - [`topic_partition`] has [`TopicPartition`]: a topic and one of its partitions.
//!
//! This crate defines what *can* be decoded and encoded. The broker decides which APIs it
//! advertises and how it responds.

pub mod acl;
pub mod api_key;
pub mod change;
pub mod consumer_protocol;
pub mod dead_letter;
pub mod error_code;
pub mod fetch_session;
pub mod frame;
pub mod group_records;
pub mod header;
pub mod membership_records;
pub mod message;
pub mod messages;
pub mod numbers;
pub mod primitives;
pub mod quota;
pub mod records;
pub mod request;
pub mod share_records;
pub mod topic_partition;
pub mod transaction_records;
pub mod uuid_text;

mod versioned;

pub use api_key::ApiKey;
pub use change::ChangeOutcome;
pub use error_code::ErrorCode;
pub use header::{RequestHeader, ResponseHeader};
pub use message::Message;
pub use numbers::{BrokerId, LeaderEpoch, Offset, PartitionEpoch};
pub use primitives::{
    DecodeError, Decoder, EncodeError, Encoder, Format, Gap, Records, VersionRange, Wire,
};
pub use topic_partition::TopicPartition;
pub use uuid::Uuid;
