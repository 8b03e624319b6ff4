//! Checks a JSON Web Token (RFC 7519) by the advice of RFC 8725.
//!
//! **Invariant:** the claims are parsed only after the signature was verified.
//! **Invariant:** keys come only from the configured key set, never from the token (`jwk`, `jku`).

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;

use super::{
    groups::{self, GroupsError},
    keys::{Algorithm, KeySet},
};

/// The longest token. Tokens that list hundreds of groups have about 16 KiB.
const TOKEN_BYTES_MAX: usize = 64 * 1024;

/// The claims that a token needs.
#[derive(Debug, Clone)]
pub struct TokenRules {
    /// `sasl.oauthbearer.expected.issuer`.
    pub issuer: String,
    /// `sasl.oauthbearer.expected.audience`: the token must be for at least one of these.
    pub audiences: Vec<String>,
    /// `sasl.oauthbearer.sub.claim.name`: the claim with the name of the user.
    pub subject_claim: String,
    /// `sasl.oauthbearer.groups.claim.name`: the claim with the groups of the user.
    pub groups_claim: Option<String>,
    /// `sasl.oauthbearer.clock.skew.seconds`, in milliseconds.
    pub clock_skew_ms: i64,
}

/// The content of a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    /// The name of the user.
    pub subject: String,
    /// The sorted principals of the user's groups, such as `Group:ops`.
    pub groups: Vec<String>,
    /// When the token expires, in milliseconds since 1970.
    pub expires_at_ms: i64,
}

/// Why a token is refused. No message contains a part of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token is malformed, is too long, or needs an extension (`crit`).
    #[error("the token is not a signed JSON Web Token")]
    Malformed,
    /// The algorithm is `none`, symmetric or unknown.
    #[error("the token's signature algorithm is not supported")]
    Algorithm,
    /// The key may be newer than the key set.
    #[error("the token's key is not in the key set")]
    UnknownKey,
    /// The token was changed, or signed by another key.
    #[error("the token's signature is wrong")]
    Signature,
    /// `exp` is missing or in the past.
    #[error("the token has expired, or has no expiry")]
    Expired,
    /// `nbf` is in the future.
    #[error("the token is not valid yet")]
    Early,
    /// `iss` is missing or wrong.
    #[error("the token's issuer is not sasl.oauthbearer.expected.issuer")]
    Issuer,
    /// `aud` is missing or wrong.
    #[error("the token's audience is not in sasl.oauthbearer.expected.audience")]
    Audience,
    /// The name of the user is missing or empty.
    #[error("the token has no user in the claim of sasl.oauthbearer.sub.claim.name")]
    Subject,
    /// A DENY for one of the groups could be missed.
    #[error(transparent)]
    Groups(#[from] GroupsError),
}

/// A token whose signature is not verified yet.
struct Unverified<'a> {
    header: Header,
    /// Header and claims as they were sent.
    signed: &'a str,
    claims: &'a str,
    signature: Vec<u8>,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

/// Whether a newer key set could make this token valid.
pub fn has_unknown_key(token: &str, keys: &KeySet) -> bool {
    Unverified::parse(token).is_ok_and(|token| token.has_unknown_key(keys))
}

impl TokenRules {
    /// Checks the signature and the claims. `now_ms` is in milliseconds since 1970.
    pub fn verify(&self, token: &str, keys: &KeySet, now_ms: i64) -> Result<Claims, TokenError> {
        let claims = Unverified::parse(token)?.verify(keys)?;
        let milliseconds = |seconds: &Value| seconds.as_f64().map(|it| (it * 1000.0) as i64);
        let expires_at_ms = milliseconds(&claims["exp"])
            .filter(|end| now_ms - self.clock_skew_ms < *end)
            .ok_or(TokenError::Expired)?;
        if let Some(begin) = claims.get("nbf")
            && milliseconds(begin).is_none_or(|begin| now_ms + self.clock_skew_ms < begin)
        {
            return Err(TokenError::Early);
        }
        if claims["iss"] != self.issuer {
            return Err(TokenError::Issuer);
        }
        let audiences = match &claims["aud"] {
            Value::Array(several) => several.as_slice(),
            one => std::slice::from_ref(one),
        };
        let is_expected = |given: &Value| self.audiences.iter().any(|it| given == it);
        if !audiences.iter().any(is_expected) {
            return Err(TokenError::Audience);
        }
        let subject = claims[&self.subject_claim].as_str();
        let subject = subject.filter(|name| !name.trim().is_empty());
        Ok(Claims {
            subject: subject.ok_or(TokenError::Subject)?.to_owned(),
            groups: match &self.groups_claim {
                Some(path) => groups::read(&claims, path)?,
                None => Vec::new(),
            },
            expires_at_ms,
        })
    }

    /// The user of a token with a correct signature, even if [`verify`](Self::verify) refuses it.
    pub fn signed_user(&self, token: &str, keys: &KeySet) -> Option<String> {
        let claims = Unverified::parse(token).ok()?.verify(keys).ok()?;
        Some(claims[&self.subject_claim].as_str()?.to_owned())
    }
}

impl<'a> Unverified<'a> {
    fn parse(token: &'a str) -> Result<Self, TokenError> {
        if TOKEN_BYTES_MAX < token.len() {
            return Err(TokenError::Malformed);
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
        let header: Header =
            serde_json::from_slice(&decoded(header)?).map_err(|_| TokenError::Malformed)?;
        if header.crit.is_some() {
            return Err(TokenError::Malformed);
        }
        Algorithm::named(&header.alg).ok_or(TokenError::Algorithm)?;
        Ok(Self {
            header,
            signed,
            claims,
            signature: decoded(signature)?,
        })
    }

    fn has_unknown_key(&self, keys: &KeySet) -> bool {
        keys.with_id(self.header.kid.as_deref()).next().is_none()
    }

    /// Returns the claims.
    fn verify(&self, keys: &KeySet) -> Result<Value, TokenError> {
        if self.has_unknown_key(keys) {
            return Err(TokenError::UnknownKey);
        }
        let mut keys = keys.with_id(self.header.kid.as_deref());
        let algorithm = &self.header.alg;
        let text = self.signed.as_bytes();
        if !keys.any(|key| key.has_signed(algorithm, text, &self.signature)) {
            return Err(TokenError::Signature);
        }
        serde_json::from_slice(&decoded(self.claims)?).map_err(|_| TokenError::Malformed)
    }
}

fn decoded(part: &str) -> Result<Vec<u8>, TokenError> {
    URL_SAFE_NO_PAD
        .decode(part)
        .map_err(|_| TokenError::Malformed)
}
