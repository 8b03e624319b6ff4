//! Errors and warnings about a configuration.

use std::fmt;

use odradek_text::Excerpt;

use crate::raw::{Origin, SyntaxError};

/// The most problems, and the most warnings, that are shown one by one.
const SHOWN_MAX: usize = 100;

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

/// The text that is shown in place of a secret.
pub(super) const HIDDEN: &str = "[hidden]";

impl Problem {
    /// Replaces each word of the description that is also a word of `secret`.
    pub(super) fn hide(&mut self, secret: &str) {
        let is_separator = |c: char| !c.is_alphanumeric();
        let secret = secret.to_lowercase();
        let is_secret = |word: &str| {
            let word = word.to_lowercase();
            !word.is_empty() && secret.split(is_separator).any(|part| part == word)
        };
        let mut shown = String::new();
        for piece in self.what.split_inclusive(is_separator) {
            let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
            shown.extend([if is_secret(word) { HIDDEN } else { word }, separator]);
        }
        self.what = shown;
    }
}

impl From<SyntaxError> for Problem {
    fn from(error: SyntaxError) -> Self {
        let (place, what, remedy) = match error {
            SyntaxError::File { origin, fault } => {
                (origin.to_string(), fault.to_string(), fault.remedy())
            }
            SyntaxError::Override { text } => (
                format!("--override {text}"),
                "there is no key".to_owned(),
                "write it as key=value",
            ),
        };
        Self {
            place,
            what,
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
            .take(SHOWN_MAX)
            .try_for_each(|problem| write!(f, "\n  - {problem}"))?;
        match count.saturating_sub(SHOWN_MAX) {
            0 => Ok(()),
            more => write!(f, "\n  - and {more} more"),
        }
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

impl Warning {
    /// The lines for the log: the first warnings, and the number of the others.
    pub fn lines(warnings: &[Self]) -> impl Iterator<Item = String> {
        let more = warnings.len().saturating_sub(SHOWN_MAX);
        let last = (0 < more).then(|| format!("the configuration has {more} more warnings"));
        let shown = warnings.iter().take(SHOWN_MAX);
        shown.map(ToString::to_string).chain(last)
    }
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
        written if looks_encoded(key) => format!("{written}: {HIDDEN}"),
        written => format!("{written}: {}", Excerpt(key)),
    }
}

/// Each line of a private key that is pasted without backslashes becomes the name of a config.
fn looks_encoded(key: &str) -> bool {
    let is_base64 = key
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "+/".contains(it));
    is_base64 && key.chars().skip(1).any(char::is_uppercase) && key.contains(char::is_lowercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn very_many_findings_take_few_lines() {
        let text = || "x".to_owned();
        let place = text();
        let what = text();
        let remedy = text();
        let problems = Problems(vec![
            Problem {
                place,
                what,
                remedy
            };
            3 * SHOWN_MAX
        ])
        .to_string();
        assert_eq!(problems.lines().count(), SHOWN_MAX + 2);
        assert!(problems.ends_with("and 200 more"), "{problems}");
        let place = text();
        let what = text();
        let warnings = vec![Warning { place, what }; 3 * SHOWN_MAX];
        assert_eq!(Warning::lines(&warnings).count(), SHOWN_MAX + 1);
    }
}
