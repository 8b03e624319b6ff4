//! PLAIN (RFC 4616): one message with the name and the password.

use crate::secret::Secret;

/// The client's message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The user name.
    pub user: String,
    /// The user's password.
    pub password: Secret,
}

/// Why a message is not a valid login.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlainError {
    /// The message is not three strings separated by zero bytes.
    #[error("Invalid SASL/PLAIN response: expected 3 tokens")]
    Malformed,
    /// There is no name.
    #[error("Authentication failed: username not specified")]
    NoUser,
    /// There is no password.
    #[error("Authentication failed: password not specified")]
    NoPassword,
    /// The client wants to act for another user (CVE-2017-12610).
    #[error(
        "Authentication failed: Client requested an authorization id that is different from username"
    )]
    ForSomebodyElse,
}

impl Login {
    /// Reads the message: `[authorization id] 0 user 0 password`.
    pub fn decode(message: &[u8]) -> Result<Self, PlainError> {
        let text = std::str::from_utf8(message).map_err(|_| PlainError::Malformed)?;
        let parts: Vec<_> = text.splitn(4, '\0').collect();
        let [act_for, user, password] = parts[..] else {
            return Err(PlainError::Malformed);
        };
        if user.is_empty() {
            return Err(PlainError::NoUser);
        }
        if password.is_empty() {
            return Err(PlainError::NoPassword);
        }
        if !act_for.is_empty() && act_for != user {
            return Err(PlainError::ForSomebodyElse);
        }
        Ok(Self {
            user: user.to_owned(),
            password: password.into(),
        })
    }

    /// Encodes the message, with an empty authorization id.
    pub fn encode(&self) -> Vec<u8> {
        format!("\0{}\0{}", self.user, self.password.reveal()).into_bytes()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_login_is_read_and_nobody_acts_for_others() {
        let alice = Login {
            user: "alice".to_owned(),
            password: "secret".into(),
        };
        assert_eq!(Login::decode(&alice.encode()).unwrap(), alice);
        assert_eq!(Login::decode(b"alice\0alice\0secret").unwrap(), alice);
        for (message, expected) in [
            (&b"admin\0alice\0secret"[..], PlainError::ForSomebodyElse),
            (b"\0\0secret", PlainError::NoUser),
            (b"\0alice\0", PlainError::NoPassword),
            (b"\0alice", PlainError::Malformed),
            (b"\0alice\0secret\0", PlainError::Malformed),
            (b"\xff\0alice\0secret", PlainError::Malformed),
            (b"", PlainError::Malformed),
        ] {
            assert_eq!(Login::decode(message), Err(expected), "{message:?}");
        }
    }
}
