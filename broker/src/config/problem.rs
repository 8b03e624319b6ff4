//! Errors and warnings about a configuration.

use std::fmt;

use super::raw::{Origin, SyntaxError};

/// A configuration error that prevents the start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {what}; {remedy}")]
pub struct Problem {
    /// The location: file and line, or flag. Only the key if it is not set.
    pub place: String,
    /// A description of the error, without a full stop.
    pub what: String,
    /// The fix, without a full stop.
    pub remedy: String,
}

impl From<SyntaxError> for Problem {
    fn from(error: SyntaxError) -> Self {
        let (place, what, remedy) = match error {
            SyntaxError::Unicode { origin } => (
                origin.to_string(),
                "a \\u is not followed by the four hexadecimal digits of a character",
                "write \\\\ for a backslash",
            ),
            SyntaxError::Override { text } => (
                format!("--override {text}"),
                "there is no key",
                "write it as key=value",
            ),
        };
        Self {
            place,
            what: what.to_owned(),
            remedy: remedy.to_owned(),
        }
    }
}

/// Every problem of a configuration. Never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problems(pub Vec<Problem>);

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.0.len();
        write!(
            f,
            "cannot start: {count} problem{}",
            if count == 1 { "" } else { "s" }
        )?;
        self.0
            .iter()
            .try_for_each(|problem| write!(f, "\n  - {problem}"))
    }
}

impl std::error::Error for Problems {}

/// A configuration warning. It does not prevent the start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// Where it was written.
    pub place: String,
    /// The warning's text, for example why a key has no effect.
    pub what: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.what)
    }
}

/// `server.properties:12: num.partitions`, or only the key if it is not set.
pub(super) fn place(origin: &Origin, key: &str) -> String {
    match origin {
        Origin::Default => key.to_owned(),
        written => format!("{written}: {key}"),
    }
}
