//! Turns a properties file and the `--override` flags into unchecked keys and values, each with its
//! origin. Nothing here knows which keys exist.

use std::fmt;

use odradek_text::properties::{self, Fault};

/// One `key=value` with the place it came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key, unescaped.
    pub key: String,
    /// The value, unescaped and trimmed.
    pub value: String,
    /// Where it was written.
    pub origin: Origin,
}

impl Entry {
    /// A key that a variable sets.
    pub(super) fn of_variable(variable: &str, key: &str, value: &str) -> Self {
        Self {
            key: key.to_owned(),
            value: value.trim().to_owned(),
            origin: Origin::Variable(variable.to_owned()),
        }
    }
}

/// The entry that counts for a key.
pub(super) fn last<'a>(entries: &'a [Entry], key: &str) -> Option<&'a Entry> {
    entries.iter().rfind(|entry| entry.key == key)
}

/// The variable with which our image selects the defaults for a container.
pub(super) const IMAGE: &str = "ODRADEK_IMAGE";

/// Where a value came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// The key is not set, so it has its default.
    Default,
    /// Line `line` of the properties file, counted from 1.
    File {
        /// The file, as named by the user.
        name: String,
        /// The line on which the key begins.
        line: usize,
    },
    /// An `--override key=value` flag.
    Override,
    /// The environment variable of this name.
    Variable(String),
    /// A config provider resolved a `${…}` that was written at this place. The value is secret.
    Provider(Box<Self>),
    /// A dynamic config that a client set for all brokers.
    AllBrokers,
    /// A dynamic config that a client set for this broker.
    ThisBroker,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { name, line } => write!(f, "{name}:{line}"),
            Self::Override => f.write_str("--override"),
            Self::Variable(name) if name == IMAGE => f.write_str("default of the image"),
            Self::Variable(name) => write!(f, "{}", odradek_text::Excerpt(name)),
            Self::Provider(written) => write!(f, "{written}"),
            Self::AllBrokers => f.write_str("set for all brokers"),
            Self::ThisBroker => f.write_str("set for this broker"),
        }
    }
}

/// A syntax error in the file or in a flag.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    /// An entry of the file breaks the format.
    #[error("{origin}: {fault}")]
    File {
        /// The line with the error.
        origin: Origin,
        /// The fault of that line.
        fault: Fault,
    },
    /// An override without `=`.
    #[error("--override {text}: write it as --override key=value")]
    Override {
        /// The text of the override.
        text: String,
    },
}

/// Reads a properties text. `name` is the file's name for messages.
pub fn parse_properties(name: &str, text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let origin = |line| Origin::File {
        name: name.to_owned(),
        line,
    };
    let entries = properties::parse(text).map_err(|error| SyntaxError::File {
        origin: origin(error.line),
        fault: error.fault,
    })?;
    let entries = entries.into_iter().map(|entry| Entry {
        key: entry.key,
        value: entry.value.trim().to_owned(),
        origin: origin(entry.line),
    });
    Ok(entries.collect())
}

/// Reads one `key=value` of the command line. Escapes are not resolved, because the shell has done
/// that.
pub fn parse_override(text: &str) -> Result<Entry, SyntaxError> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok(Entry {
            key: key.trim().to_owned(),
            value: value.trim().to_owned(),
            origin: Origin::Override,
        }),
        _ => Err(SyntaxError::Override {
            text: text.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn entries_and_errors_know_their_file_and_line() {
        let entries = parse_properties("f", "# note\nkey = value \n").unwrap();
        let found = entries.iter();
        let found = found.map(|it| format!("{} {}={}.", it.origin, it.key, it.value));
        assert_eq!(found.collect::<Vec<_>>(), ["f:2 key=value."]);
        let error = parse_properties("f", "a=1\nb=\\u12").unwrap_err();
        assert!(error.to_string().starts_with("f:2: "), "{error}");
    }

    #[test]
    fn an_override_splits_at_its_first_equals_sign() {
        let entry = parse_override("listeners=PLAINTEXT://h:1?a=b").unwrap();
        assert_eq!(
            (&entry.key[..], &entry.value[..]),
            ("listeners", "PLAINTEXT://h:1?a=b")
        );
        assert!(parse_override("listeners").is_err());
        assert!(parse_override("=1").is_err());
    }
}
