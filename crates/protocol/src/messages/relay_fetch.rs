//! The Fetch of a follower that downloads its records from the relay's bucket.
//!
//! A follower asks for that by naming its rack. The response has more tagged fields than the
//! released [`FetchResponse`], so both messages have a second type.

use uuid::Uuid;

use crate::message::message;
use crate::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse};
use crate::primitives::VersionRange;
use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Format, Message, Wire};

/// A follower's request with a `rack_id`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RelayFetchRequest(pub FetchRequest);

message! {
    /// A response in which references may stand for the records of a partition.
    pub struct RelayFetchResponse for Fetch, versions 13..=17, flexible 12.. {
        /// As in [`FetchResponse`].
        pub throttle_time_ms: i32;
        /// As in [`FetchResponse`].
        pub error_code: ErrorCode;
        /// As in [`FetchResponse`].
        pub session_id: i32;
        /// A partition with chunks has all its usual fields, but no records.
        pub responses: Vec<FetchableTopicResponse>;
        /// The oldest first, so the chunks of each partition are in the order of their offsets.
        pub objects: Vec<RelayObject>, tag 10000 in 12..;
        /// The partitions whose commits must not wait for the downloads of others.
        pub direct: Vec<DirectPartition>, tag 10001 in 12..;
    }

    /// A partition that the follower should fetch like one of a direct topic.
    pub struct DirectPartition {
        /// As in [`RelayChunk`].
        pub place: i32;
        /// For how long.
        pub duration_ms: i32;
    }

    /// The parts of one object that the follower needs.
    pub struct RelayObject {
        /// The id in its key.
        pub id: Uuid;
        /// At most one for each partition.
        pub chunks: Vec<RelayChunk>;
    }

    /// Whole batches of one partition.
    pub struct RelayChunk {
        /// The partition's place among all partitions of the response, from 0.
        pub place: i32;
        /// The first byte in the object.
        pub position: i32;
        /// The number of bytes.
        pub len: i32;
        /// The CRC-32C of these bytes. Unlike that of a batch, it covers offsets and epochs.
        pub crc: i32;
        /// The fetch offset, if the follower already has the first batches. Otherwise 0.
        pub skip_below: i64, tag 0 in 12..;
    }
}

impl RelayFetchResponse {
    /// Takes the other fields from `response`. A follower needs no addresses of leaders.
    #[must_use]
    pub fn around(self, response: FetchResponse) -> Self {
        Self {
            throttle_time_ms: response.throttle_time_ms,
            error_code: response.error_code,
            session_id: response.session_id,
            responses: response.responses,
            ..self
        }
    }

    /// The fields that a [`FetchResponse`] has too.
    pub fn into_plain(self) -> FetchResponse {
        FetchResponse {
            throttle_time_ms: self.throttle_time_ms,
            error_code: self.error_code,
            session_id: self.session_id,
            responses: self.responses,
            node_endpoints: Vec::new(),
        }
    }
}

impl Wire for RelayFetchRequest {
    fn decode(decoder: &mut Decoder<'_>, format: Format) -> Result<Self, DecodeError> {
        Wire::decode(decoder, format).map(Self)
    }

    fn encode(&self, encoder: &mut Encoder, format: Format) -> Result<(), EncodeError> {
        Wire::encode(&self.0, encoder, format)
    }
}

impl Message for RelayFetchRequest {
    const KEY: ApiKey = ApiKey::Fetch;
    const VERSIONS: VersionRange = RelayFetchResponse::VERSIONS;

    fn flexible(version: i16) -> bool {
        FetchRequest::flexible(version)
    }
}
