//! The state of a connection's SASL login, and the requests that it allows.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_config::security::ListenerSasl;
use odradek_metadata::MetadataImage;
use odradek_protocol::ApiKey;
use odradek_security::{exchange::Exchange, mechanism::Mechanism, secret::Secret};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use crate::{api::CloseConnection, authentication::token_keys::TokenKeys};

/// The maximum number of ApiVersions requests before the login. A client needs a second one if it
/// is newer than the broker.
const EARLY_API_VERSIONS_MAX: u8 = 8;

/// How the clients of one listener log in.
#[derive(Debug)]
pub(crate) struct SaslRules {
    pub(in crate::api) config: ListenerSasl,
    /// `None` unless OAUTHBEARER is enabled.
    pub(crate) token_keys: Option<TokenKeys>,
}

/// The login of one connection.
#[derive(Debug)]
pub(crate) struct SaslSession {
    rules: watch::Receiver<Arc<SaslRules>>,
    state: Mutex<State>,
    login: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The exchange that waits for a message.
    exchange: Option<Exchange>,
    /// Whether its messages come without Kafka's headers (SaslHandshake version 0).
    is_bare: bool,
    /// The mechanism of the last successful login.
    mechanism: Option<Mechanism>,
    /// The password of that login, unless it had a token.
    password: Option<StoredPassword>,
    /// The end of the session, if it has one.
    ends_at: Option<Instant>,
    early_api_versions: u8,
    has_failed: bool,
}

/// The form in which the broker stores a password.
#[derive(Clone, PartialEq, Eq)]
pub(in crate::api) enum StoredPassword {
    Plain(Secret),
    Scram(Bytes),
}

impl fmt::Debug for StoredPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

impl StoredPassword {
    /// The password with which `user` can log in now. Tokens have none.
    pub(in crate::api) fn of(
        user: &str,
        mechanism: Mechanism,
        rules: &SaslRules,
        image: &MetadataImage,
    ) -> Option<Self> {
        match mechanism {
            Mechanism::Plain => rules.config.plain_users.get(user).cloned().map(Self::Plain),
            Mechanism::Scram(hash) => {
                let stored = image.scram.credential(user, hash.number())?;
                Some(Self::Scram(stored.stored_key.clone()))
            }
            Mechanism::OAuthBearer => None,
        }
    }
}

impl SaslRules {
    pub(crate) fn new(config: ListenerSasl) -> Self {
        let token_keys = config.oauth.clone().map(TokenKeys::new);
        Self { config, token_keys }
    }
}

impl SaslSession {
    /// The session of a new connection.
    pub(crate) fn new(rules: watch::Receiver<Arc<SaslRules>>) -> Self {
        Self {
            rules,
            state: Mutex::default(),
            login: Notify::new(),
        }
    }

    /// The listener's current rules, so that a removed user cannot log in on an old connection.
    pub(in crate::api) fn rules(&self) -> Arc<SaslRules> {
        Arc::clone(&self.rules.borrow())
    }

    pub(super) fn watch_rules(&self) -> watch::Receiver<Arc<SaslRules>> {
        self.rules.clone()
    }

    /// The mechanism and the password of the last successful login.
    pub(super) fn password(&self) -> Option<(Mechanism, StoredPassword)> {
        let state = self.state.lock();
        state.mechanism.zip(state.password.clone())
    }

    /// Resolves after each login, for one caller. Cancellation safe.
    pub(super) async fn logged_in(&self) {
        self.login.notified().await;
    }

    /// Whether a login has failed. Then the connection must be closed.
    pub(crate) fn has_failed(&self) -> bool {
        self.state.lock().has_failed
    }

    /// Whether the next frame is a SASL message without Kafka's headers.
    pub(crate) fn expects_bare_message(&self) -> bool {
        let state = self.state.lock();
        state.is_bare && state.exchange.is_some()
    }

    /// Checks that a request may be served now.
    pub(in crate::api) fn check(&self, key: ApiKey) -> Result<(), CloseConnection> {
        let mut state = self.state.lock();
        let is_exchanging = state.exchange.is_some();
        let is_logged_in = state.mechanism.is_some();
        let is_in_order = match key {
            _ if state.has_failed => false,
            ApiKey::SaslHandshake => !is_exchanging,
            ApiKey::SaslAuthenticate if is_exchanging => true,
            ApiKey::ApiVersions if !is_logged_in && !is_exchanging => {
                state.early_api_versions += 1;
                state.early_api_versions <= EARLY_API_VERSIONS_MAX
            }
            // Some clients ask for the versions again before they re-authenticate.
            ApiKey::ApiVersions => is_logged_in,
            _ if state.ends_at.is_some_and(|end| end <= Instant::now()) => {
                return Err(CloseConnection::LoginExpired);
            }
            _ => is_logged_in,
        };
        if is_in_order {
            Ok(())
        } else {
            Err(CloseConnection::NotLoggedIn { key })
        }
    }

    /// Begins an exchange. An earlier session stays valid until its end.
    pub(in crate::api) fn begin(&self, mechanism: Mechanism, is_bare: bool) {
        let mut state = self.state.lock();
        state.exchange = Some(Exchange::new(mechanism));
        state.is_bare = is_bare;
    }

    /// Takes out the exchange that waits for a message.
    pub(in crate::api) fn take_exchange(&self) -> Option<Exchange> {
        self.state.lock().exchange.take()
    }

    /// Keeps an exchange that needs another message.
    pub(in crate::api) fn continue_with(&self, exchange: Exchange) {
        self.state.lock().exchange = Some(exchange);
    }

    /// The mechanism of the last successful login.
    pub(in crate::api) fn mechanism(&self) -> Option<Mechanism> {
        self.state.lock().mechanism
    }

    /// Begins a session. Without a lifetime it lasts as long as the connection.
    pub(in crate::api) fn log_in(
        &self,
        mechanism: Mechanism,
        password: Option<StoredPassword>,
        lifetime: Option<Duration>,
    ) {
        let mut state = self.state.lock();
        state.mechanism = Some(mechanism);
        state.password = password;
        state.ends_at = lifetime.and_then(|time| Instant::now().checked_add(time));
        self.login.notify_one();
    }

    /// Refuses all further requests.
    pub(in crate::api) fn fail(&self) {
        self.state.lock().has_failed = true;
    }
}
