//! Encryption and login: what happens between the dial and the first request.
//!
//! The login comes right behind the question for versions, in the messages of KIP-152. When it is
//! good for a limited time only (KIP-368), the connection is not used for new requests after that,
//! and whoever needs one dials again; requests under way get their answers.

use std::{fmt, io, sync::Arc, time::Duration};

use odradek_protocol::{
    Decoder, ErrorCode, Message, RequestHeader, ResponseHeader, frame,
    messages::{sasl_authenticate::SaslAuthenticateRequest, sasl_handshake::SaslHandshakeRequest},
    request::Request,
};
use odradek_security::{mechanism::Mechanism, plain, scram::client::Introduction, secret::Secret};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::Instant,
};
use tokio_rustls::{TlsConnector, client::TlsStream, rustls::pki_types::ServerName};
use uuid::Uuid;

use crate::{
    error::{LoginError, Lost},
    frames::FrameReader,
    versions::ServedVersions,
};

/// How much of a login's time is used. The rest is for requests that are under way at its end.
const USED_SHARE: f64 = 0.85;

/// How a connection is protected.
#[derive(Clone, Default)]
pub struct Security {
    /// Whom to believe, and who this side is; `None` without encryption.
    pub tls: Option<Arc<tokio_rustls::rustls::ClientConfig>>,
    /// `None` if the broker wants no login.
    pub login: Option<Arc<Login>>,
}

/// How this side proves who it is.
#[derive(Debug, PartialEq, Eq)]
pub struct Login {
    /// In which way.
    pub mechanism: Mechanism,
    /// Who it is.
    pub user: String,
    /// What proves it.
    pub password: Secret,
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Security(tls: {}, login: {:?})",
            self.tls.is_some(),
            self.login
        )
    }
}

impl PartialEq for Security {
    /// Encryption is the same if it is the very same object.
    fn eq(&self, other: &Self) -> bool {
        let is_same_tls = match (&self.tls, &other.tls) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            (None, None) => true,
            _ => false,
        };
        is_same_tls && self.login == other.login
    }
}

impl Eq for Security {}

/// Does the TLS handshake. The server's certificate must be for `host`.
pub(crate) async fn encrypt(
    config: Arc<tokio_rustls::rustls::ClientConfig>,
    host: &str,
    stream: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(config).connect(name, stream).await
}

/// Logs in. Gives the moment from which on the connection should not be used, if there is one.
pub(crate) async fn log_in<S>(
    login: &Login,
    reader: &mut FrameReader<S>,
    client_id: &str,
    versions: &ServedVersions,
) -> Result<Option<Instant>, LoginError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut caller = Caller {
        reader,
        client_id,
        versions,
        correlation_id: 0,
    };
    let handshake = SaslHandshakeRequest {
        mechanism: login.mechanism.to_string(),
    };
    let offered = caller.call(&handshake).await?;
    if offered.error_code.is_error() {
        return Err(LoginError::Mechanism {
            mechanism: login.mechanism,
            offered: offered.mechanisms.join(", "),
        });
    }
    let lifetime = match login.mechanism {
        Mechanism::Plain => {
            let message = plain::Login {
                user: login.user.clone(),
                password: login.password.clone(),
            };
            caller.exchange(message.encode()).await?.1
        }
        Mechanism::Scram(hash) => {
            let nonce = Uuid::new_v4().simple().to_string();
            let password = login.password.clone();
            let (introduction, first) = Introduction::new(hash, &login.user, password, nonce);
            let (answer, _) = caller.exchange(first).await?;
            let (proven, proof) = introduction.prove(&answer)?;
            let (answer, lifetime) = caller.exchange(proof).await?;
            proven.verify(&answer)?;
            lifetime
        }
    };
    Ok(lifetime.map(|lifetime| Instant::now() + lifetime.mul_f64(USED_SHARE)))
}

/// Asks one question after the other, before anybody else uses the connection.
struct Caller<'a, S> {
    reader: &'a mut FrameReader<S>,
    client_id: &'a str,
    versions: &'a ServedVersions,
    correlation_id: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Caller<'_, S> {
    /// Sends a message of the mechanism. Gives the broker's, and how long the login is good for.
    async fn exchange(
        &mut self,
        message: Vec<u8>,
    ) -> Result<(Vec<u8>, Option<Duration>), LoginError> {
        let request = SaslAuthenticateRequest {
            auth_bytes: message.into(),
        };
        let answer = self.call(&request).await?;
        if answer.error_code.is_error() {
            let message = answer.error_message.filter(|message| !message.is_empty());
            let message = message.unwrap_or_else(|| answer.error_code.to_string());
            return Err(LoginError::Refused(message));
        }
        let lifetime = u64::try_from(answer.session_lifetime_ms).ok();
        let lifetime = lifetime.filter(|ms| 0 < *ms).map(Duration::from_millis);
        Ok((answer.auth_bytes.to_vec(), lifetime))
    }

    async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Lost> {
        let version = self.versions.highest_common(R::KEY, R::VERSIONS);
        let version = version.ok_or(Lost::Refused(ErrorCode::UnsupportedVersion))?;
        self.correlation_id += 1;
        let header = RequestHeader {
            api_key: R::KEY,
            api_version: version,
            correlation_id: self.correlation_id,
            client_id: Some(self.client_id.to_owned()),
        };
        let question = frame::encode_request(&header, request);
        let question = question.map_err(|error| Lost::from(io::Error::other(error)))?;
        self.reader.stream_mut().write_all(&question.bytes).await?;
        self.reader.stream_mut().flush().await?;
        let answer = self.reader.next().await?;
        let mut decoder = Decoder::new(&answer);
        let found = ResponseHeader::decode(&mut decoder, R::KEY, version)?.correlation_id;
        if found != self.correlation_id {
            return Err(Lost::Correlation {
                expected: Some(self.correlation_id),
                found,
            });
        }
        Ok(Message::decode(&mut decoder, version)?)
    }
}
