//! A request whose header was read, with its size limits and the check that its version is served.

use bytes::Bytes;
use odradek_protocol::{ApiKey, Decoder, RequestHeader, Wire};
use uuid::Uuid;

use super::{CloseConnection, context::Check};

/// The size limit for requests that consist mostly of structures, even if
/// `socket.request.max.bytes` is higher.
///
/// Decoding multiplies their size, so a hostile request of 100 MB would use far more memory than
/// the budget counts. A fetch of fifty thousand partitions fits in the limit.
const STRUCTURED_REQUEST_BYTES_MAX: usize = 2 * 1024 * 1024;

/// SyncGroup may be larger. The group leader sends the assignments of all members at once, and
/// these are plain bytes, not structures.
const SYNC_GROUP_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The memory limit for the decoded structures of one request. For a Produce request this is far
/// less than its size would allow: it consists mostly of records, which are not copied.
const STRUCTURE_BYTES_MAX: usize =
    STRUCTURED_REQUEST_BYTES_MAX * Decoder::ELEMENT_BYTES_PER_FRAME_BYTE;

/// The size limit in bytes for a request with this API key.
pub(crate) fn request_bytes_max(api_key: i16, configured_max: usize) -> usize {
    if [ApiKey::Produce, ApiKey::QuorumMessage]
        .map(ApiKey::number)
        .contains(&api_key)
    {
        configured_max
    } else if api_key == ApiKey::SyncGroup.number() {
        configured_max.min(SYNC_GROUP_BYTES_MAX)
    } else {
        configured_max.min(STRUCTURED_REQUEST_BYTES_MAX)
    }
}

/// A request that may be started. See [`Request::parse`].
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(super) header: RequestHeader,
    /// Header and body, without the length prefix.
    pub(super) frame: Bytes,
    /// Where the body begins.
    body_at: usize,
    /// See [`odradek_protocol::messages::envelope::EnvelopeRequest::topic_ids`]. Empty if no broker
    /// will retry the request.
    pub(super) topic_ids: Vec<Uuid>,
    pub(super) check: Check,
}

/// Decides whether a request may overlap with others on its connection, and how it is treated when
/// the peer disconnects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Produce and WriteTxnMarkers. Several may be in flight, and wait for their commits. They are
    /// completed even if the peer disconnects.
    Produce,
    /// May wait for a long time. Can be dropped when the peer disconnects.
    Fetch,
    /// JoinGroup and SyncGroup. The request is passed to the group at once, and then waits for
    /// other clients, perhaps for minutes. The wait can be dropped when the peer disconnects.
    Membership,
    /// Everything else.
    Other,
}

impl Kind {
    /// The kind of a request with this API key.
    pub(crate) fn of(api_key: i16) -> Self {
        match ApiKey::try_from(api_key) {
            Ok(ApiKey::Produce | ApiKey::WriteTxnMarkers) => Self::Produce,
            Ok(ApiKey::Fetch | ApiKey::ShareFetch) => Self::Fetch,
            Ok(ApiKey::JoinGroup | ApiKey::SyncGroup) => Self::Membership,
            _ => Self::Other,
        }
    }
}

impl Request {
    /// Reads the header. As in Kafka, an API or a version that is not advertised closes the
    /// connection. Only ApiVersions gets a response in any version.
    pub(crate) fn parse(frame: &Bytes) -> Result<Self, CloseConnection> {
        let mut decoder = Decoder::new(frame);
        let header = RequestHeader::decode(&mut decoder)?;
        let request = Self {
            header,
            frame: frame.clone(),
            body_at: decoder.position(),
            topic_ids: Vec::new(),
            check: Check::Enforce,
        };
        let key = request.header.api_key;
        let version = request.header.api_version;
        if key != ApiKey::ApiVersions && !key.supported().contains(version) {
            return Err(request.version_not_served());
        }
        Ok(request)
    }

    /// A SASL message without a header, as it follows SaslHandshake version 0.
    pub(crate) fn bare_sasl(frame: Bytes) -> Self {
        let header = RequestHeader {
            api_key: ApiKey::SaslAuthenticate,
            api_version: 0,
            correlation_id: 0,
            client_id: None,
        };
        Self {
            header,
            frame,
            body_at: 0,
            topic_ids: Vec::new(),
            check: Check::Enforce,
        }
    }

    /// The error for an API or a version that is not advertised.
    pub(super) fn version_not_served(&self) -> CloseConnection {
        let client_id = self.header.client_id.as_deref().unwrap_or_default();
        CloseConnection::VersionNotServed {
            key: self.header.api_key,
            version: self.header.api_version,
            client_id: format!("{client_id:.255}"),
        }
    }

    /// The API from the header.
    pub(crate) fn api(&self) -> ApiKey {
        self.header.api_key
    }

    /// Whether this is one of the requests that come before the peer is identified.
    pub(super) fn is_handshake(&self) -> bool {
        use ApiKey::{ApiVersions, PeerHello, SaslAuthenticate, SaslHandshake};
        matches!(
            self.api(),
            ApiVersions | SaslHandshake | SaslAuthenticate | PeerHello
        )
    }

    /// How the connection schedules this request. See [`Kind`].
    pub(crate) fn kind(&self) -> Kind {
        Kind::of(self.header.api_key.number())
    }

    /// The size of the request body in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.frame.len() - self.body_at
    }

    /// Whether the response may be far larger than the request, and running the request again does
    /// no harm. Such a response need not be kept while there is no memory for it.
    pub(crate) fn is_repeatable(&self) -> bool {
        matches!(
            self.api(),
            ApiKey::Metadata
                | ApiKey::OffsetFetch
                | ApiKey::ListGroups
                | ApiKey::ListTransactions
                | ApiKey::ListConfigResources
                | ApiKey::ListPartitionReassignments
                | ApiKey::DescribeAcls
                | ApiKey::DescribeClientQuotas
                | ApiKey::DescribeConfigs
                | ApiKey::DescribeGroups
                | ApiKey::DescribeLogDirs
                | ApiKey::DescribeProducers
                | ApiKey::DescribeShareGroupOffsets
                | ApiKey::DescribeTopicPartitions
                | ApiKey::DescribeTransactions
                | ApiKey::DescribeUserScramCredentials
                | ApiKey::ConsumerGroupDescribe
                | ApiKey::ShareGroupDescribe
        )
    }

    /// Whether a broker would send this request to open a connection. The client id proves nothing.
    /// It only lets a client be refused at its first request.
    pub(crate) fn may_introduce_broker(&self) -> bool {
        let client_id = self.header.client_id.as_deref().unwrap_or_default();
        client_id.starts_with("broker-") && self.is_handshake()
    }

    /// Decodes the body. Trailing bytes are ignored, as in Kafka.
    pub(super) fn decode_body<R: Wire>(&self) -> Result<R, CloseConnection> {
        let key = self.header.api_key;
        let version = self.header.api_version;
        let body = self.frame.slice(self.body_at..);
        let decoder = Decoder::new(&body);
        Wire::decode(
            &mut decoder.with_element_bytes_max(STRUCTURE_BYTES_MAX),
            key.format(version),
        )
        .map_err(|source| CloseConnection::Body {
            key,
            version,
            source,
        })
    }
}
