//! SaslHandshake and SaslAuthenticate: the login of a connection.
//!
//! Before the login, a listener with SASL serves only these two and ApiVersions. A session may have
//! a lifetime; the client then logs in again on the same connection (KIP-368), by the same
//! mechanism and as the same user. [`odradek_security::exchange`] checks the credentials.
//!
//! **Invariant:** a connection is closed after its first failed login.
//! **Invariant:** a client that is not authenticated gets only a few responses, so it cannot fill
//! the buffers of its socket.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode,
    frame::EncodedFrame,
    messages::{
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
    },
};
use odradek_security::{
    exchange::{Accounts, Exchange, ExchangeStep, LoginFailure},
    mechanism::Mechanism,
    oauth::{
        self,
        token::{Claims, TokenError},
    },
    scram::{Credential, Hash},
    secret::Secret,
};
use tokio::time::sleep;

use super::{
    Answered, EncodedResponse,
    context::{
        Principal, RequestContext,
        sasl_session::{SaslRules, SaslSession, StoredPassword},
        token_groups,
    },
};
use crate::audit::event::Event;

/// The shortest session. A token within the clock skew has no time left, and 0 means "no end".
const SESSION_MS_MIN: i64 = 1000;

/// Why a login failed. The client gets the message.
#[derive(Debug, thiserror::Error)]
enum SaslFailure {
    #[error(transparent)]
    Exchange(#[from] LoginFailure),
    #[error("Cannot change principals or mechanisms during re-authentication")]
    Changed,
    #[error("Authentication failed: the mechanism is no longer enabled")]
    Disabled,
}

/// The users of a listener at one moment.
struct Users<'a> {
    ctx: &'a RequestContext,
    rules: &'a SaslRules,
    image: Arc<MetadataImage>,
    now_ms: i64,
}

/// Begins an exchange with the mechanism that the client names.
pub(super) async fn handshake(
    ctx: &RequestContext,
    request: SaslHandshakeRequest,
) -> SaslHandshakeResponse {
    let Some(session) = &ctx.connection.sasl else {
        return SaslHandshakeResponse {
            error_code: ErrorCode::IllegalSaslState,
            ..Default::default()
        };
    };
    let rules = session.rules();
    let mechanisms = &rules.config.mechanisms;
    let chosen = mechanisms.iter().find(|it| it.name() == request.mechanism);
    let error_code = if let Some(mechanism) = chosen {
        session.begin(*mechanism, ctx.api_version == 0);
        ErrorCode::None
    } else {
        session.fail();
        let name = format!("{:.50}", request.mechanism);
        report(
            ctx,
            "SASL",
            None,
            &format!("the mechanism {name:?} is not enabled"),
        );
        ErrorCode::UnsupportedSaslMechanism
    };
    SaslHandshakeResponse {
        error_code,
        mechanisms: mechanisms.iter().map(ToString::to_string).collect(),
    }
}

/// Processes the client's SASL message, and responds with the broker's next message.
pub(super) async fn authenticate(
    ctx: &RequestContext,
    request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let refused = |error_code, message: String| SaslAuthenticateResponse {
        error_code,
        error_message: Some(message),
        ..Default::default()
    };
    let session = ctx.connection.sasl.as_ref();
    let Some((session, exchange)) = session.and_then(|it| Some((it, it.take_exchange()?))) else {
        let message = "SaslAuthenticate request received after successful authentication";
        return refused(ErrorCode::IllegalSaslState, message.to_owned());
    };
    let mechanism = exchange.mechanism();
    let user = exchange.claimed_user(&request.auth_bytes);
    let is_reported = exchange.refused_token().is_some();
    match advance(ctx, session, exchange, &request.auth_bytes).await {
        Ok((reply, lifetime)) => SaslAuthenticateResponse {
            auth_bytes: reply.into(),
            session_lifetime_ms: lifetime.map_or(0, |time| time.as_millis() as i64),
            ..Default::default()
        },
        Err(failure) => {
            session.fail();
            if !is_reported {
                report(ctx, mechanism.name(), user.as_deref(), &failure.to_string());
            }
            sleep(ctx.services.config.network.failed_login_delay).await;
            refused(ErrorCode::SaslAuthenticationFailed, failure.to_string())
        }
    }
}

/// Like [`authenticate`], for a message without Kafka's headers. A failure has no response: the
/// connection is closed.
pub(super) async fn authenticate_bare(ctx: RequestContext, auth_bytes: Bytes) -> Answered {
    let response = authenticate(&ctx, SaslAuthenticateRequest { auth_bytes }).await;
    let length = (response.auth_bytes.len() as u32).to_be_bytes();
    let frame = EncodedFrame {
        bytes: [&length[..], &response.auth_bytes].concat(),
        ..Default::default()
    };
    let ranges = Vec::new();
    Ok((!response.error_code.is_error()).then_some(EncodedResponse { frame, ranges }))
}

/// Returns the broker's SASL message. After a completed login, also returns the session's lifetime,
/// if it has one.
async fn advance(
    ctx: &RequestContext,
    session: &SaslSession,
    exchange: Exchange,
    message: &[u8],
) -> Result<(Vec<u8>, Option<Duration>), SaslFailure> {
    let services = &ctx.services;
    let rules = session.rules();
    let mechanism = exchange.mechanism();
    if !rules.config.mechanisms.contains(&mechanism) {
        return Err(SaslFailure::Disabled);
    }
    if let (Mechanism::OAuthBearer, Some(keys)) = (mechanism, &rules.token_keys)
        && let Some(login) = oauth::Login::decode(message)
    {
        keys.wait_for_key_of(login.token.reveal()).await;
    }
    let image = services.metadata.image();
    let now_ms = services.clock.wall_ms();
    let nonce = services.random.uuid().simple().to_string();
    let users = Users {
        ctx,
        rules: &rules,
        image,
        now_ms,
    };
    let (step, reply) = exchange.advance(message, &nonce, &users)?;
    match step {
        ExchangeStep::Continue(exchange) => {
            // Report the refusal now, because many clients disconnect without sending their last
            // message.
            if let Some(error) = exchange.refused_token() {
                let login = oauth::Login::decode(message).zip(rules.token_keys.as_ref());
                let user = login.and_then(|(login, keys)| keys.signed_user(login.token.reveal()));
                report(ctx, mechanism.name(), user.as_deref(), &error.to_string());
            }
            session.continue_with(exchange);
            Ok((reply, None))
        }
        ExchangeStep::Done {
            user,
            groups,
            expires_at_ms,
        } => {
            let token_ms = expires_at_ms.map(|end| (end - now_ms).max(SESSION_MS_MIN));
            let of_token = token_ms.map(|ms| Duration::from_millis(ms.cast_unsigned()));
            let of_listener = rules.config.session_max.get(&mechanism).copied();
            let lifetime = of_token.into_iter().chain(of_listener).min();
            let password = StoredPassword::of(&user, mechanism, &rules, &users.image);
            let principal = Principal::user(user);
            let first = ctx.connection.principal.get_or_init(|| principal.clone());
            if *first != principal || session.mechanism().is_some_and(|it| it != mechanism) {
                return Err(SaslFailure::Changed);
            }
            ctx.connection.set_groups(groups);
            session.log_in(mechanism, password, lifetime);
            services
                .audit
                .record(Event::login(ctx.actor(), mechanism.name(), None));
            Ok((reply, lifetime))
        }
    }
}

fn report(ctx: &RequestContext, mechanism: &'static str, user: Option<&str>, reason: &str) {
    let services = &ctx.services;
    let connection = &ctx.connection;
    let mut actor = ctx.actor();
    if let Some(user) = user {
        actor.principal = format!("User:{user}").into();
    }
    services
        .audit
        .record(Event::login(actor, mechanism, Some(reason)));
    services.metrics.authentication_failed(&connection.listener);
    if let Some(left_out) = services.failed_logins.permit() {
        tracing::warn!(
            peer = %connection.peer,
            listener = %connection.listener,
            client_id = ctx.client_id.as_ref().map(|id| format!("{id:.255}")),
            "a client could not log in: {reason}{left_out}"
        );
    }
}

impl Accounts for Users<'_> {
    fn password(&self, user: &str) -> Option<&Secret> {
        self.rules.config.plain_users.get(user)
    }

    fn credential(&self, hash: Hash, user: &str) -> Option<Credential> {
        let stored = self.image.scram.credential(user, hash.number())?;
        Some(Credential {
            salt: stored.salt.to_vec(),
            stored_key: stored.stored_key.to_vec(),
            server_key: stored.server_key.to_vec(),
            iterations: stored.iterations,
        })
    }

    fn decoy_key(&self) -> &[u8] {
        self.image.scram.decoy_key()
    }

    fn decoy_iterations(&self, hash: Hash, user: &str) -> Option<u32> {
        self.image.scram.iterations_near(user, hash.number())
    }

    fn verify(&self, token: &str) -> Result<Claims, TokenError> {
        let keys = self.rules.token_keys.as_ref();
        let keys = keys.ok_or(TokenError::UnknownKey)?;
        token_groups::admit(self.ctx, keys.verify(token, self.now_ms))
    }
}
