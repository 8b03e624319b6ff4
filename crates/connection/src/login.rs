//! Reads the `sasl.*` keys of a client. A broker reads the same keys to log in to other brokers.

use odradek_security::{jaas::JaasConfig, mechanism::Mechanism, scram::Hash, secret::Secret};

use crate::oauth::{ClientCredentials, Endpoint, TokenSource};

const JAAS: &str = "sasl.jaas.config";
const HANDLER: &str = "sasl.login.callback.handler.class";
const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
const URL_ENCODE: &str = "sasl.oauthbearer.header.urlencode";
const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";
const SCOPE: &str = "sasl.oauthbearer.scope";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// The keys that [`Login::read`] looks at.
pub const KEYS: &[&str] = &[
    JAAS,
    HANDLER,
    CLIENT_ID,
    CLIENT_SECRET,
    URL_ENCODE,
    RETRIEVER,
    SCOPE,
    TOKEN_URL,
];

/// The classes of Kafka whose behaviour is built in.
const BUILT_IN_CLASSES: [&str; 4] = [
    "OAuthBearerLoginCallbackHandler",
    "DefaultJwtRetriever",
    "ClientCredentialsJwtRetriever",
    "FileJwtRetriever",
];

/// A client's SASL credentials.
#[derive(Debug)]
pub enum Login {
    /// PLAIN.
    Plain {
        /// The name of the user.
        user: String,
        /// The password.
        password: Secret,
    },
    /// SCRAM-SHA-256 or SCRAM-SHA-512.
    Scram {
        /// The hash function of the mechanism.
        hash: Hash,
        /// The name of the user.
        user: String,
        /// The password.
        password: Secret,
    },
    /// OAUTHBEARER.
    Token(Box<TokenSource>),
}

/// A key that is missing or cannot be used. The message contains no secret.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {what}")]
pub struct LoginKeyError {
    /// The key.
    pub key: &'static str,
    /// The problem with the key.
    pub what: String,
}

impl Login {
    /// Reads the keys for a mechanism. `value` returns the text of a key, or `None` if it is not
    /// set. For a token endpoint with HTTPS this reads the trusted certificates, and so blocks.
    pub fn read<'a>(
        mechanism: Mechanism,
        value: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Self, LoginKeyError> {
        let value = |key: &str| value(key).filter(|text| !text.is_empty());
        let jaas = value(JAAS).ok_or_else(|| wrong(JAAS, "this key is needed to log in"))?;
        let jaas = jaas
            .parse::<JaasConfig>()
            .map_err(|error| wrong(JAAS, error.to_string()))?;
        if !jaas.is_for(mechanism) {
            return Err(wrong(
                JAAS,
                format!("the login module does not support {mechanism}"),
            ));
        }
        let option = |name: &str| {
            let missing = || wrong(JAAS, format!("the option {name} is missing"));
            jaas.option(name).ok_or_else(missing)
        };
        Ok(match mechanism {
            Mechanism::Plain => Self::Plain {
                user: option("username")?.reveal().to_owned(),
                password: option("password")?.clone(),
            },
            Mechanism::Scram(hash) => Self::Scram {
                hash,
                user: option("username")?.reveal().to_owned(),
                password: option("password")?.clone(),
            },
            Mechanism::OAuthBearer => Self::Token(Box::new(token_source(&jaas, value)?)),
        })
    }

    /// The mechanism of this login.
    pub const fn mechanism(&self) -> Mechanism {
        match self {
            Self::Plain { .. } => Mechanism::Plain,
            Self::Scram { hash, .. } => Mechanism::Scram(*hash),
            Self::Token(_) => Mechanism::OAuthBearer,
        }
    }
}

/// The keys of KIP-1139 win over the older options in `sasl.jaas.config`.
fn token_source<'a>(
    jaas: &JaasConfig,
    value: impl Fn(&str) -> Option<&'a str>,
) -> Result<TokenSource, LoginKeyError> {
    for key in [HANDLER, RETRIEVER] {
        if let Some(class) = value(key).and_then(|class| class.rsplit('.').next())
            && !BUILT_IN_CLASSES.contains(&class)
        {
            let what = "is not supported: use a token file or client credentials";
            return Err(wrong(key, format!("{class} {what}")));
        }
    }
    let url = value(TOKEN_URL).ok_or_else(|| wrong(TOKEN_URL, "OAUTHBEARER needs this key"))?;
    let endpoint = Endpoint::new(url, Some(jaas));
    let endpoint = endpoint.map_err(|error| wrong(TOKEN_URL, error.to_string()))?;
    let either = |key: &'static str, option: &str| {
        let given = value(key)
            .map(Secret::from)
            .or_else(|| jaas.option(option).cloned());
        given.ok_or_else(|| wrong(key, format!("set this key, or set {option} in {JAAS}")))
    };
    let credentials = if endpoint.file().is_some() {
        None
    } else {
        Some(ClientCredentials {
            id: either(CLIENT_ID, "clientId")?,
            secret: either(CLIENT_SECRET, "clientSecret")?,
            scope: either(SCOPE, "scope").ok(),
            url_encode: value(URL_ENCODE).is_some_and(|it| it.eq_ignore_ascii_case("true")),
        })
    };
    let extensions = jaas
        .extensions()
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    Ok(TokenSource::new(
        endpoint,
        credentials,
        extensions.collect(),
    ))
}

fn wrong(key: &'static str, what: impl Into<String>) -> LoginKeyError {
    let what = what.into();
    LoginKeyError { key, what }
}
