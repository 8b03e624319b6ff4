//! The messages of an exchange: `key=value` pairs in a fixed order, separated by commas.

use std::str;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};

/// The longest first message of a client. The broker keeps several copies of it until the proof
/// comes. Real ones have about 100 bytes.
const CLIENT_FIRST_BYTES_MAX: usize = 4096;

/// Why an exchange failed. The other side gets no further details.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// The message is malformed.
    #[error("the SCRAM message is malformed")]
    Malformed,
    /// The client wants to act for another user.
    #[error(
        "Authentication failed: Client requested an authorization id that is different from username"
    )]
    ForSomebodyElse,
    /// The client asks for channel binding, or for a future extension of the protocol.
    #[error("the SCRAM message asks for an extension that is not supported")]
    Extension,
    /// The client has a delegation token instead of a password.
    #[error("delegation tokens are not supported")]
    DelegationToken,
    /// The answer belongs to another exchange (CVE-2024-56128).
    #[error("the nonce of the SCRAM message is not the one that was sent")]
    Nonce,
    /// The other side does not know the password, or the user does not exist.
    #[error("the password or the user is wrong")]
    WrongProof,
    /// The server's iteration count is too low to be safe, or would take too long.
    #[error("the server asks for {0} iterations, which is out of bounds")]
    Iterations(u32),
    /// The server says that it failed.
    #[error("the server refuses: {0}")]
    Refused(String),
}

/// The first message of a client: `n,,n=user,r=nonce`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClientFirst<'a> {
    /// The header before the bare message: channel binding and authorization id.
    pub(super) header: &'a str,
    /// The rest, which both sides sign.
    pub(super) bare: &'a str,
    pub(super) user: String,
    pub(super) nonce: &'a str,
}

/// The last message of a client: `c=…,r=nonce,p=proof`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClientFinal<'a> {
    pub(super) channel_binding: Vec<u8>,
    pub(super) nonce: &'a str,
    /// Everything before the proof.
    pub(super) without_proof: &'a str,
    pub(super) proof: Vec<u8>,
}

/// The first message of a server: `r=nonce,s=salt,i=iterations`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServerFirst<'a> {
    pub(super) nonce: &'a str,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: u32,
}

impl<'a> ClientFirst<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Result<Self, ScramError> {
        if CLIENT_FIRST_BYTES_MAX < message.len() {
            return Err(ScramError::Malformed);
        }
        let text = str::from_utf8(message).map_err(|_| ScramError::Malformed)?;
        let mut parts = text.splitn(3, ',');
        let (Some(binding), Some(act_for), Some(bare)) = (parts.next(), parts.next(), parts.next())
        else {
            return Err(ScramError::Malformed);
        };
        match binding {
            "n" | "y" => {}
            _ if binding.starts_with("p=") => return Err(ScramError::Extension),
            _ => return Err(ScramError::Malformed),
        }
        let mut fields = bare.split(',');
        let user = fields.next().unwrap_or_default();
        if user.starts_with("m=") {
            return Err(ScramError::Extension);
        }
        let user = plain_name(user.strip_prefix("n=").ok_or(ScramError::Malformed)?)?;
        let nonce = value(fields.next(), "r=")?;
        if user.is_empty() || nonce.is_empty() || !nonce.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return Err(ScramError::Malformed);
        }
        if fields.any(|extension| extension.eq_ignore_ascii_case("tokenauth=true")) {
            return Err(ScramError::DelegationToken);
        }
        if !act_for.is_empty() {
            let act_for = act_for.strip_prefix("a=").ok_or(ScramError::Malformed)?;
            if plain_name(act_for)? != user {
                return Err(ScramError::ForSomebodyElse);
            }
        }
        Ok(Self {
            header: &text[..text.len() - bare.len()],
            bare,
            user,
            nonce,
        })
    }
}

impl<'a> ClientFinal<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Result<Self, ScramError> {
        let text = str::from_utf8(message).map_err(|_| ScramError::Malformed)?;
        let (without_proof, proof) = text.rsplit_once(",p=").ok_or(ScramError::Malformed)?;
        let mut fields = without_proof.split(',');
        Ok(Self {
            channel_binding: decoded(value(fields.next(), "c=")?)?,
            nonce: value(fields.next(), "r=")?,
            without_proof,
            proof: decoded(proof)?,
        })
    }
}

impl<'a> ServerFirst<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Result<Self, ScramError> {
        let text = str::from_utf8(message).map_err(|_| ScramError::Malformed)?;
        if let Some(error) = text.strip_prefix("e=") {
            return Err(ScramError::Refused(error.to_owned()));
        }
        let mut fields = text.split(',');
        let nonce = value(fields.next(), "r=")?;
        let salt = decoded(value(fields.next(), "s=")?)?;
        let iterations = value(fields.next(), "i=")?.parse();
        Ok(Self {
            nonce,
            salt,
            iterations: iterations.map_err(|_| ScramError::Malformed)?,
        })
    }
}

/// The value of a required field.
pub(super) fn value<'a>(field: Option<&'a str>, key: &str) -> Result<&'a str, ScramError> {
    field
        .and_then(|field| field.strip_prefix(key))
        .ok_or(ScramError::Malformed)
}

pub(super) fn encoded(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

pub(super) fn decoded(text: &str) -> Result<Vec<u8>, ScramError> {
    BASE64.decode(text).map_err(|_| ScramError::Malformed)
}

/// Escapes commas and equal signs in a name, because they are separators in a message.
pub(super) fn escaped_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// The opposite of [`escaped_name`].
pub(crate) fn plain_name(escaped: &str) -> Result<String, ScramError> {
    let name = escaped.replace("=2C", ",").replace("=3D", "=");
    // Every equal sign must start `=2C` or `=3D`.
    let escapes = escaped.matches("=2C").count() + escaped.matches("=3D").count();
    if escaped.matches('=').count() == escapes {
        Ok(name)
    } else {
        Err(ScramError::Malformed)
    }
}
