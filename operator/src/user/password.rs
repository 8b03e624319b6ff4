//! Reads a password from the Secret that `spec.passwordSecret` names. Pure.
//!
//! Invariant: no error and no warning shows a part of the password.

use k8s_openapi::ByteString;
use odradek_client::Secret;
use serde_json::Value;

use crate::crd::{user::PasswordSecret, warnings::Warning};

/// A longer value is surely not a password, and the user's Secret has three copies of it.
const BYTES_MAX: usize = 4096;

/// Why a Secret gives no password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// The Secret does not exist.
    #[error("this namespace has no Secret {0}: create it, or correct spec.passwordSecret.name")]
    NoSecret(String),
    /// The Secret lacks the entry.
    #[error("the Secret {} has no key {}: add it, or set spec.passwordSecret.key", .0.name, .0.key)]
    NoKey(PasswordSecret),
    /// The value cannot be a password.
    #[error("the key {} of the Secret {} {fault}", .entry.key, .entry.name)]
    Unusable {
        /// The entry with the value.
        entry: PasswordSecret,
        /// The fault of the value, and the remedy.
        fault: &'static str,
    },
}

/// The password in `secret`, and a warning if it differs from the value of the entry.
pub(super) fn read(
    entry: &PasswordSecret,
    secret: Option<&Value>,
) -> Result<(Secret, Option<Warning>), PasswordError> {
    let secret = secret.ok_or_else(|| PasswordError::NoSecret(entry.name.clone()))?;
    let value = secret["data"].get(&entry.key);
    let value = value.ok_or_else(|| PasswordError::NoKey(entry.clone()))?;
    let unusable = |fault| PasswordError::Unusable {
        entry: entry.clone(),
        fault,
    };
    let ByteString(bytes) = serde_json::from_value(value.clone()).unwrap_or_default();
    let text = String::from_utf8(bytes).map_err(|_| {
        unusable("is not UTF-8: put text there, and encode it in base64 if you write `data`")
    })?;
    // `echo` and editors end a file with a line break.
    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        return Err(unusable("is empty: put a password there"));
    }
    if password.contains(char::is_control) {
        return Err(unusable(
            "has several lines or a control character: put one line of text there",
        ));
    }
    if BYTES_MAX < password.len() {
        return Err(unusable("has more than 4096 bytes: shorten the password"));
    }
    let warning = (password != text).then(|| {
        let message = format!(
            "the key {} of the Secret {} ends with a line break that is not part of the password: \
             remove it if applications read this Secret",
            entry.key, entry.name
        );
        Warning::new("PasswordEndsWithLineBreak", message)
    });
    Ok((password.into(), warning))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read_key(key: &str, value: &[u8]) -> Result<(Secret, Option<Warning>), PasswordError> {
        let name = "mine".to_owned();
        let key = key.to_owned();
        let secret = json!({ "data": { "word": ByteString(value.into()) } });
        read(&PasswordSecret { name, key }, Some(&secret))
    }

    #[test]
    fn only_line_breaks_at_the_end_are_dropped_and_cause_a_warning() {
        for (value, expected) in [("a\n", "a"), ("a\r\n", "a"), (" \"ä\\ ", " \"ä\\ ")] {
            let (password, warning) = read_key("word", value.as_bytes()).unwrap();
            assert_eq!(password.reveal(), expected);
            assert_eq!(warning.is_some(), value != expected);
        }
    }

    #[test]
    fn each_fault_is_named_without_the_value() {
        let long = "hunter2".repeat(600);
        for (key, value, cause) in [
            ("other", &b"hunter2"[..], "has no key other"),
            ("word", b"", "is empty"),
            ("word", b"\n", "is empty"),
            ("word", b"hunter2\xff", "is not UTF-8"),
            ("word", b"hunter2\nmore", "several lines"),
            ("word", b"hunter2\0", "control character"),
            ("word", long.as_bytes(), "more than 4096 bytes"),
        ] {
            let message = read_key(key, value).unwrap_err().to_string();
            assert!(message.contains(cause), "{message}");
            assert!(!message.contains("hunter2"), "{message}");
        }
    }
}
