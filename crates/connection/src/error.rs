//! The errors of a connection, and whether a retry may help.

use std::{io, sync::Arc, time::Duration};

use odradek_protocol::{
    ApiKey, DecodeError, EncodeError, ErrorCode, VersionRange, frame::FrameError,
};

use odradek_security::{
    mechanism::Mechanism, scram::ScramError, tls::unsupported::explain_handshake,
};
use tokio_rustls::rustls;

use crate::address::Address;

/// Why there is no connection to a broker.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The name does not resolve.
    #[error("resolve {address}: {source}")]
    Resolve {
        /// The address.
        address: Address,
        /// The resolver's error.
        source: io::Error,
    },
    /// No IP address of the host accepts connections.
    #[error("connect to {address}: {source}")]
    Dial {
        /// The address.
        address: Address,
        /// The operating system's error.
        source: io::Error,
    },
    /// Connecting timed out.
    #[error("no connection to {address} within {after:?}")]
    TimedOut {
        /// The address.
        address: Address,
        /// The time allowed.
        after: Duration,
    },
    /// The broker at this address is not the expected one.
    #[error("{address} belongs to another broker now")]
    Misrouted {
        /// The address.
        address: Address,
    },
    /// The two sides have no common TLS settings, or one refuses the certificate of the other.
    #[error("the TLS handshake with {address} failed: {source}")]
    Tls {
        /// The address.
        address: Address,
        /// The cause.
        source: io::Error,
    },
    /// The login failed.
    #[error("log in at {address}: {source}")]
    Login {
        /// The address.
        address: Address,
        /// The cause.
        source: LoginError,
    },
    /// The server at this address does not respond like a Kafka broker.
    #[error("{address} did not answer as a Kafka broker: {reason}")]
    Handshake {
        /// The address.
        address: Address,
        /// The cause.
        reason: Lost,
    },
}

/// Why a login failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LoginError {
    /// The connection broke. Old brokers close the connection instead of returning an error.
    #[error(transparent)]
    Lost(#[from] Lost),
    /// The broker does not support the SASL mechanism.
    #[error("the broker does not support {mechanism}; it supports {offered}")]
    Mechanism {
        /// The requested mechanism.
        mechanism: Mechanism,
        /// The mechanisms that the broker supports.
        offered: String,
    },
    /// The client has no token for OAUTHBEARER.
    #[error("get a token from {url}: {reason}")]
    NoToken {
        /// `sasl.oauthbearer.token.endpoint.url`.
        url: String,
        /// The cause.
        reason: String,
        /// Whether the identity provider is only temporarily unavailable.
        retriable: bool,
    },
    /// The broker refuses this side.
    #[error("{0}")]
    Refused(String),
    /// The broker's part of the SCRAM exchange is wrong. The broker may be an impostor.
    #[error("the broker has not proven that it knows the password: {0}")]
    Broker(#[from] ScramError),
}

impl ConnectError {
    /// The error for a connection that ended before the first response. Only a refusal by TLS is
    /// final: a broker that restarts also ends handshakes. In TLS 1.3 a client learns only with its
    /// first read that its certificate was refused.
    pub(crate) fn of_handshake(address: &Address, reason: Lost) -> Self {
        let address = address.clone();
        if let Lost::Io(error) = &reason
            && let Some(source) = error
                .get_ref()
                .and_then(|it| it.downcast_ref::<rustls::Error>())
        {
            let source = explain_handshake(io::Error::other(source.clone()));
            return Self::Tls { address, source };
        }
        // A TLS record begins with its type, an alert or a handshake, and the major version 3.
        if let Lost::Frame(FrameError::TooLarge { len, .. }) = reason
            && matches!(len >> 16, 0x1503 | 0x1603)
        {
            let cause = "this listener speaks TLS; set security.protocol to SSL or SASL_SSL";
            return Self::Tls {
                address,
                source: io::Error::other(cause),
            };
        }
        Self::Handshake { address, reason }
    }

    /// Whether a retry may succeed without a change of configuration.
    pub const fn retriable(&self) -> bool {
        match self {
            Self::Tls { .. } => false,
            Self::Login { source, .. } => matches!(
                source,
                LoginError::Lost(_)
                    | LoginError::NoToken {
                        retriable: true,
                        ..
                    }
            ),
            _ => true,
        }
    }
}

/// Why a connection can no longer be used.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Lost {
    /// The broker closed it, for example after an invalid request or at shutdown.
    #[error("the broker closed the connection")]
    ClosedByPeer,
    /// The network failed.
    #[error("{0}")]
    Io(#[source] Arc<io::Error>),
    /// A response timed out. A late response could be mistaken for another one.
    #[error("no answer to {api} within {after:?}")]
    TimedOut {
        /// The API of the request.
        api: ApiKey,
        /// The time allowed.
        after: Duration,
    },
    /// A frame has an invalid length.
    #[error("{0}")]
    Frame(#[from] FrameError),
    /// A response cannot be decoded.
    #[error("read a response: {0}")]
    Decode(#[from] DecodeError),
    /// A response has an unexpected correlation id.
    #[error("the response has correlation id {found}, but {expected:?} was expected")]
    Correlation {
        /// The expected id. `None` if no request was waiting.
        expected: Option<i32>,
        /// The id in the response.
        found: i32,
    },
    /// The broker refused the `ApiVersions` request.
    #[error("the broker refused the ApiVersions request: {0}")]
    Refused(ErrorCode),
    /// This side closed it.
    #[error("this side closed the connection")]
    ClosedHere,
    /// The login expires soon.
    #[error("the SASL session is about to expire")]
    LoginEnds,
}

/// Why a request has no response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum CallError {
    /// The connection was lost. Whether the request was carried out is unknown.
    #[error("connection to {address} lost: {reason}")]
    Lost {
        /// The broker's address.
        address: Address,
        /// The cause.
        reason: Lost,
    },
    /// The broker and this client have no version of the API in common.
    #[error("{address} does not support {api} in any of the versions {ours}")]
    Unserved {
        /// The broker.
        address: Address,
        /// The API.
        api: ApiKey,
        /// The versions that this client supports.
        ours: VersionRange,
    },
    /// The request cannot be encoded in the version that both sides support.
    #[error("write a {api} request: {source}")]
    Encode {
        /// The API.
        api: ApiKey,
        /// The cause.
        source: EncodeError,
    },
}

impl CallError {
    /// Whether a retry on a new connection may succeed.
    pub const fn retriable(&self) -> bool {
        matches!(self, Self::Lost { .. })
    }
}

impl From<io::Error> for Lost {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}
