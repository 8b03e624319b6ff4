//! The broker's side of a SASL exchange, as a pure state machine.
//!
//! **Invariant:** an exchange ends after at most two messages of the client.
//! **Invariant:** an unknown user gets the same answers as a wrong password, after the same work.

use crate::{
    mechanism::Mechanism,
    oauth::{
        self,
        token::{Claims, TokenError},
    },
    plain::{self, PlainError},
    scram::{Credential, Hash, ScramError, server::Challenge},
    secret::Secret,
};

/// The users that a listener knows at this moment.
pub trait Accounts {
    /// The password of a user of PLAIN.
    fn password(&self, user: &str) -> Option<&Secret>;
    /// The credential of a user of SCRAM.
    fn credential(&self, hash: Hash, user: &str) -> Option<Credential>;
    /// The key for [`Credential::decoy`].
    fn decoy_key(&self) -> &[u8];
    /// The iterations that a decoy for this user shows, if not the default ones.
    fn decoy_iterations(&self, _: Hash, _user: &str) -> Option<u32> {
        None
    }
    /// Checks a token of OAUTHBEARER.
    fn verify(&self, token: &str) -> Result<Claims, TokenError>;
}

/// An exchange that waits for the next message of the client.
#[derive(Debug)]
pub struct Exchange(State);

#[derive(Debug)]
enum State {
    Begun(Mechanism),
    Challenged(Hash, Box<Challenge>),
    /// The client was told that its token is bad, and must confirm that (RFC 7628, section 3.2.3).
    TokenRefused(TokenError),
}

/// The state after a message.
#[derive(Debug)]
pub enum ExchangeStep {
    /// The client must send another message.
    Continue(Exchange),
    /// The client is authenticated.
    Done {
        /// The name of the user.
        user: String,
        /// The sorted principals of the groups in the user's token.
        groups: Vec<String>,
        /// When the user's token expires, in milliseconds since 1970.
        expires_at_ms: Option<i64>,
    },
}

/// Why a login failed. The client sees the message, so it uses Kafka's wording.
#[derive(Debug, thiserror::Error)]
pub enum LoginFailure {
    /// The message of PLAIN cannot be used.
    #[error(transparent)]
    Plain(#[from] PlainError),
    /// The user or the password of PLAIN is wrong.
    #[error("Authentication failed: Invalid username or password")]
    Password,
    /// The proof is wrong, or a message is malformed.
    #[error(
        "Authentication failed during authentication due to invalid credentials with SASL \
         mechanism {0}"
    )]
    Credentials(Mechanism),
    /// The client wants to act for another user.
    #[error("{}", PlainError::ForSomebodyElse)]
    ForSomebodyElse,
    /// The client has a delegation token.
    #[error("delegation tokens are not supported")]
    DelegationToken,
    /// The token is invalid. [`Exchange::refused_token`] gave the reason one message earlier.
    #[error("{}", oauth::INVALID_TOKEN)]
    Token,
}

impl Exchange {
    /// Begins an exchange.
    pub const fn new(mechanism: Mechanism) -> Self {
        Self(State::Begun(mechanism))
    }

    /// The mechanism of this exchange.
    pub const fn mechanism(&self) -> Mechanism {
        match self.0 {
            State::Begun(mechanism) => mechanism,
            State::Challenged(hash, _) => Mechanism::Scram(hash),
            State::TokenRefused(_) => Mechanism::OAuthBearer,
        }
    }

    /// Why the client's token was refused, if it was. The exchange can then only fail.
    pub const fn refused_token(&self) -> Option<TokenError> {
        match self.0 {
            State::TokenRefused(error) => Some(error),
            _ => None,
        }
    }

    /// The user that the client says it is, with this next message. A token's claims do not count.
    pub fn claimed_user(&self, message: &[u8]) -> Option<String> {
        match &self.0 {
            State::Begun(Mechanism::Plain) => Some(plain::Login::decode(message).ok()?.user),
            State::Challenged(_, challenge) => Some(challenge.user.clone()),
            State::Begun(_) | State::TokenRefused(_) => None,
        }
    }

    /// Takes the client's next message. Returns the new state and the broker's message. `nonce`
    /// must be new and hard to guess.
    pub fn advance(
        self,
        message: &[u8],
        nonce: &str,
        accounts: &impl Accounts,
    ) -> Result<(ExchangeStep, Vec<u8>), LoginFailure> {
        let mechanism = self.mechanism();
        let of_scram = |error| match error {
            ScramError::ForSomebodyElse => LoginFailure::ForSomebodyElse,
            ScramError::DelegationToken => LoginFailure::DelegationToken,
            _ => LoginFailure::Credentials(mechanism),
        };
        let done = |user| ExchangeStep::Done {
            user,
            groups: Vec::new(),
            expires_at_ms: None,
        };
        match self.0 {
            State::Begun(Mechanism::Plain) => {
                Ok((done(check_password(message, accounts)?), Vec::new()))
            }
            State::Begun(Mechanism::Scram(hash)) => {
                let find = |user: &str| accounts.credential(hash, user);
                let decoy = |user: &str| {
                    let mut decoy = Credential::decoy(hash, accounts.decoy_key(), user);
                    let iterations = accounts.decoy_iterations(hash, user);
                    decoy.iterations = iterations.unwrap_or(decoy.iterations);
                    decoy
                };
                let (challenge, reply) =
                    Challenge::begin(hash, message, nonce, find, decoy).map_err(of_scram)?;
                let next = Self(State::Challenged(hash, Box::new(challenge)));
                Ok((ExchangeStep::Continue(next), reply))
            }
            State::Challenged(hash, mut challenge) => {
                challenge.recheck(|user| accounts.credential(hash, user));
                let (user, reply) = challenge.finish(message).map_err(of_scram)?;
                Ok((done(user), reply))
            }
            State::Begun(Mechanism::OAuthBearer) => check_token(message, accounts),
            State::TokenRefused(_) => Err(LoginFailure::Token),
        }
    }
}

/// Returns the user of a PLAIN message.
fn check_password(message: &[u8], accounts: &impl Accounts) -> Result<String, LoginFailure> {
    let login = plain::Login::decode(message)?;
    let expected = accounts.password(&login.user);
    let nobody = Secret::default();
    let is_right = expected.unwrap_or(&nobody).is(login.password.reveal());
    if is_right && expected.is_some() {
        Ok(login.user)
    } else {
        Err(LoginFailure::Password)
    }
}

fn check_token(
    message: &[u8],
    accounts: &impl Accounts,
) -> Result<(ExchangeStep, Vec<u8>), LoginFailure> {
    let malformed = LoginFailure::Credentials(Mechanism::OAuthBearer);
    let login = oauth::Login::decode(message).ok_or(malformed)?;
    let claims = match accounts.verify(login.token.reveal()) {
        Ok(claims) => claims,
        Err(error) => {
            let next = Exchange(State::TokenRefused(error));
            return Ok((ExchangeStep::Continue(next), oauth::INVALID_TOKEN.into()));
        }
    };
    if login.act_for.is_some_and(|user| user != claims.subject) {
        return Err(LoginFailure::ForSomebodyElse);
    }
    let done = ExchangeStep::Done {
        user: claims.subject,
        groups: claims.groups,
        expires_at_ms: Some(claims.expires_at_ms),
    };
    Ok((done, Vec::new()))
}
