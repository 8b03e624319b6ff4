//! The errors of connections and requests to a mirror's source cluster. Most messages name a
//! remedy.
//!
//! **Invariant:** no message has a secret of the client config, because messages go into responses.

use std::sync::Arc;

use odradek_connection::{Address, CallError, ConnectError, Lost};
use odradek_protocol::ErrorCode;

const UNREACHABLE: &str = "SourceUnreachable";

/// Why the source cluster cannot be used.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SourceError {
    /// The address or the client config is invalid.
    #[error("{0}")]
    Config(String),
    /// `config` names the client config.
    #[error("{error}; {} {config}", remedy(error))]
    Connect {
        error: Arc<ConnectError>,
        config: String,
    },
    /// A listener with SASL answers `ApiVersions`, and closes the connection at the next request.
    #[error(
        "{address} closed a new connection; if it needs a login, set the SASL keys in {config}"
    )]
    Closed { address: Address, config: String },
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(
        "{address} belongs to the cluster {found}, but this mirror copies the cluster {expected}; \
         correct the address, or force a promotion and create a new mirror"
    )]
    OtherCluster {
        address: Address,
        expected: String,
        found: String,
    },
    /// A broker with ZooKeeper knows no broker and no topic until its controller has told it.
    #[error("{0} has no metadata yet; the mirror continues when that broker has started")]
    Starting(Address),
    #[error("broker {0} of the source is offline; the mirror continues when it is back")]
    UnknownBroker(i32),
    #[error("the source names no coordinator for the group {group}: {code}")]
    NoCoordinator { group: String, code: ErrorCode },
}

impl SourceError {
    /// The machine-readable reason in the mirror's status.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Config(_) => "InvalidClientConfig",
            Self::Connect { error, .. } if !error.retriable() => "AuthenticationFailed",
            Self::OtherCluster { .. } => "SourceClusterChanged",
            Self::Call(error) if !error.retriable() => "SourceUnsupported",
            Self::NoCoordinator {
                code: ErrorCode::GroupAuthorizationFailed,
                ..
            } => "NotAuthorized",
            _ => UNREACHABLE,
        }
    }

    /// Whether the error may end without a change of any config.
    pub fn is_outage(&self) -> bool {
        self.reason() == UNREACHABLE
    }

    /// The error for the first request of a connection without a login.
    pub fn of_first_call(error: CallError, config: String) -> Self {
        match error {
            CallError::Lost {
                address,
                reason: Lost::ClosedByPeer | Lost::Io(_),
            } => Self::Closed { address, config },
            error => error.into(),
        }
    }
}

const fn remedy(error: &ConnectError) -> &'static str {
    match error {
        ConnectError::Tls { .. } => "check security.protocol, the truststore and the keystore in",
        ConnectError::Login { .. } => "check the SASL mechanism and the credentials in",
        ConnectError::Handshake { .. } => "check the port, and security.protocol in",
        _ => {
            "check that the source runs and that all brokers here reach its advertised listeners, \
             then security.protocol in"
        }
    }
}
