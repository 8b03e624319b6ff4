//! Encryption and login: the steps between connecting and the first request.
//!
//! The login follows the `ApiVersions` request, and uses the messages of KIP-152. A login may
//! expire (KIP-368). After that, new requests need a new connection or a new login. Requests in
//! flight still get their responses.

use std::{fmt, io, sync::Arc, time::Duration};

use odradek_protocol::{
    Decoder, ErrorCode, Message, RequestHeader, ResponseHeader, frame,
    messages::{sasl_authenticate::SaslAuthenticateRequest, sasl_handshake::SaslHandshakeRequest},
    request::Request,
};
use odradek_security::{plain, scram::client::Introduction};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    time::Instant,
};
use uuid::Uuid;

use crate::{
    error::{LoginError, Lost},
    frames::FrameReader,
    login::Login,
    versions::ServedVersions,
};

/// The share of a login's lifetime in which new requests are sent. The rest is for the requests in
/// flight.
const USED_SHARE: f64 = 0.85;

/// How a connection is protected.
#[derive(Clone, Default)]
pub struct Security {
    /// The trusted certificates and this side's own certificate. `None` without encryption.
    pub tls: Option<Arc<tokio_rustls::rustls::ClientConfig>>,
    /// `None` if the broker wants no login.
    pub login: Option<Arc<Login>>,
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
    /// Only clones are equal: TLS settings and token sources cannot be compared.
    fn eq(&self, other: &Self) -> bool {
        self.tls.as_ref().map(Arc::as_ptr) == other.tls.as_ref().map(Arc::as_ptr)
            && self.login.as_ref().map(Arc::as_ptr) == other.login.as_ref().map(Arc::as_ptr)
    }
}

impl Eq for Security {}

/// Logs in. If the login expires, returns the time after which the connection should not be used.
pub(crate) async fn log_in<S>(
    login: &Login,
    reader: &mut FrameReader<S>,
    client_id: &str,
    versions: &ServedVersions,
) -> Result<Option<Instant>, LoginError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let caller = FirstCaller {
        reader,
        client_id,
        versions,
        correlation_id: 0,
    };
    log_in_with(login, caller).await
}

/// Like [`log_in`], on any [`Caller`].
pub(crate) async fn log_in_with(
    login: &Login,
    mut caller: impl Caller,
) -> Result<Option<Instant>, LoginError> {
    let handshake = SaslHandshakeRequest {
        mechanism: login.mechanism().to_string(),
    };
    let offered = caller.call(&handshake).await?;
    if offered.error_code == ErrorCode::IllegalSaslState {
        let reason = "this listener has no SASL: check security.protocol";
        return Err(LoginError::Refused(reason.to_owned()));
    }
    if offered.error_code.is_error() {
        return Err(LoginError::Mechanism {
            mechanism: login.mechanism(),
            offered: offered.mechanisms.join(", "),
        });
    }
    let lifetime = match login {
        Login::Plain { user, password } => {
            let user = user.clone();
            let password = password.clone();
            let message = plain::Login { user, password }.encode();
            caller.exchange(message).await?.1
        }
        Login::Token(source) => {
            let (refusal, lifetime) = caller.exchange(source.message().await?).await?;
            if !refusal.is_empty() {
                source.forget();
                let refusal = String::from_utf8_lossy(&refusal);
                return Err(LoginError::Refused(format!(
                    "the token is refused: {refusal}"
                )));
            }
            lifetime
        }
        Login::Scram {
            hash,
            user,
            password,
        } => {
            let nonce = Uuid::new_v4().simple().to_string();
            let (introduction, first) = Introduction::new(*hash, user, password.clone(), nonce);
            let (answer, _) = caller.exchange(first).await?;
            let (proven, proof) = introduction.prove(&answer)?;
            let (answer, lifetime) = caller.exchange(proof).await?;
            proven.verify(&answer)?;
            lifetime
        }
    };
    Ok(lifetime.map(|lifetime| Instant::now() + lifetime.mul_f64(USED_SHARE)))
}

/// Carries the requests of a login.
pub(crate) trait Caller {
    async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Lost>;

    /// Sends a SASL message. Returns the broker's message and the lifetime of the login.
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
}

/// Sends requests one at a time, before the connection is shared.
struct FirstCaller<'a, S> {
    reader: &'a mut FrameReader<S>,
    client_id: &'a str,
    versions: &'a ServedVersions,
    correlation_id: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Caller for FirstCaller<'_, S> {
    async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Lost> {
        let version = self.versions.highest_common(R::KEY, R::SENT);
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
