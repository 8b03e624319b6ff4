//! A request whose header was read: what it is, and whether we serve it at all.

use bytes::Bytes;
use odradek_protocol::{ApiKey, Decoder, Message, RequestHeader};
use uuid::Uuid;

use super::{CloseConnection, api_versions};

/// Requests that are mostly structures may be no longer than this, whatever
/// `socket.request.max.bytes`.
///
/// They become structures of many times their size, so a hostile one of 100 MB would cost far more
/// than the memory budget knows of. A fetch of fifty thousand partitions fits.
const STRUCTURED_REQUEST_BYTES_MAX: usize = 2 * 1024 * 1024;

/// SyncGroup may be longer: a leader brings everybody's assignment at once, which are bytes and not
/// structures.
const SYNC_GROUP_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The structures of one request may take no more than this. For a Produce, whose length is mostly
/// records, which are not copied, that is far less than its length would allow.
const STRUCTURE_BYTES_MAX: usize =
    STRUCTURED_REQUEST_BYTES_MAX * Decoder::ELEMENT_BYTES_PER_FRAME_BYTE;

/// Requests up to this length cost less than the connection that brings them.
const SMALL_REQUEST_BYTES: usize = 4 * 1024;

/// How long a request of the API with this number may be, in bytes.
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
    /// Header and body, without the length in front.
    pub(super) frame: Bytes,
    /// Where the body begins.
    body_at: usize,
    /// See [`odradek_protocol::messages::envelope::EnvelopeRequest::topic_ids`]. Empty if nobody
    /// repeats the request.
    pub(super) topic_ids: Vec<Uuid>,
}

/// How a request goes together with others of its connection, and with a peer that has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Several may be under way; what they do is done whether or not the peer hears of it.
    Produce,
    /// Changes nothing and may wait for long: pointless once nobody listens.
    Fetch,
    /// JoinGroup and SyncGroup: hands itself over to the group at once, and then waits for other
    /// clients, perhaps for minutes. Pointless to wait for once nobody listens.
    Membership,
    /// Everything else.
    Other,
}

impl Request {
    /// Reads the header. An API or a version that is not advertised closes the connection, as Kafka
    /// does; only ApiVersions is answered in any version.
    pub(crate) fn parse(frame: &Bytes) -> Result<Self, CloseConnection> {
        let mut decoder = Decoder::new(frame);
        let header = RequestHeader::decode(&mut decoder)?;
        let request = Self {
            header,
            frame: frame.clone(),
            body_at: decoder.position(),
            topic_ids: Vec::new(),
        };
        let (key, version) = (request.header.api_key, request.header.api_version);
        if key != ApiKey::ApiVersions && !api_versions::is_served(key, version) {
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

    /// What is asked.
    pub(crate) fn api_key(&self) -> ApiKey {
        self.header.api_key
    }

    /// How the request goes together with others.
    pub(crate) fn kind(&self) -> Kind {
        match self.header.api_key {
            ApiKey::Produce => Kind::Produce,
            ApiKey::Fetch => Kind::Fetch,
            ApiKey::JoinGroup | ApiKey::SyncGroup => Kind::Membership,
            _ => Kind::Other,
        }
    }

    /// Its length in bytes, as long as it is under way.
    pub(crate) fn bytes(&self) -> usize {
        self.frame.len() - self.body_at
    }

    /// Memory that its structures may take while it is under way. A Produce is mostly records,
    /// which are counted where they arrived, and a Fetch or JoinGroup forgets its request before it
    /// waits.
    pub(crate) fn structure_bytes(&self) -> usize {
        if self.kind() == Kind::Other && SMALL_REQUEST_BYTES < self.bytes() {
            self.bytes() * Decoder::ELEMENT_BYTES_PER_FRAME_BYTE
        } else {
            0
        }
    }

    /// Reads the body. Bytes behind its end are ignored, as Kafka does.
    pub(super) fn decode_body<R: Message>(&self) -> Result<R, CloseConnection> {
        let (key, version) = (self.header.api_key, self.header.api_version);
        let body = self.frame.slice(self.body_at..);
        let decoder = Decoder::new(&body);
        Message::decode(
            &mut decoder.with_element_bytes_max(STRUCTURE_BYTES_MAX),
            version,
        )
        .map_err(|source| CloseConnection::Body {
            key,
            version,
            source,
        })
    }
}
