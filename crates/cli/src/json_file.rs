//! JSON input files of the tools.
//!
//! A value stays a part of the file's text until a tool asks for it. So each value knows its line,
//! and a file costs little more memory than its size. The first line of an error matches Kafka's
//! tools, and the second line names the place.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    path::Path,
};

use odradek_client::TopicPartition;
use odradek_text::Excerpt;
use serde::Deserialize;
use serde_json::value::RawValue;

/// The size limit of a file. A reassignment of 300 000 partitions fits.
const FILE_BYTES_MAX: u64 = 32 << 20;

/// The only version of the files' formats.
const VERSION: i64 = 1;

/// Why a JSON file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum JsonError {
    #[error("Unable to read file {0}")]
    Unreadable(String),
    #[error("{what}\n  at {file}:{line}")]
    Invalid {
        what: String,
        file: String,
        line: usize,
    },
}

/// The text of a file.
#[derive(Debug)]
pub(crate) struct JsonFile {
    name: String,
    text: String,
}

/// A value in a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Node<'a> {
    file: &'a JsonFile,
    raw: &'a RawValue,
}

impl JsonFile {
    /// Reads the file that an option names.
    pub(crate) fn read(path: &str) -> Result<Self, JsonError> {
        match odradek_text::read(Path::new(path), FILE_BYTES_MAX) {
            Ok(text) => Ok(Self {
                name: path.to_owned(),
                text,
            }),
            Err(error) => Err(JsonError::Unreadable(error.to_string())),
        }
    }

    /// A file named `f`.
    #[cfg(test)]
    pub(crate) fn of(text: &str) -> Self {
        Self {
            name: "f".to_owned(),
            text: text.to_owned(),
        }
    }

    /// Checks the syntax, and returns the outermost value.
    pub(crate) fn root(&self) -> Result<Node<'_>, JsonError> {
        match serde_json::from_str(&self.text) {
            Ok(raw) => Ok(Node { file: self, raw }),
            Err(error) => Err(JsonError::Invalid {
                what: format!("The input string is not a valid JSON: {error}"),
                file: self.name.clone(),
                line: error.line(),
            }),
        }
    }
}

impl<'a> Node<'a> {
    /// An error at the line on which this value begins.
    pub(crate) fn invalid(self, what: &str) -> JsonError {
        let JsonFile { name, text } = self.file;
        let start = self.raw.get().as_ptr().addr() - text.as_ptr().addr();
        JsonError::Invalid {
            what: Excerpt(what).to_string(),
            file: name.clone(),
            line: text[..start].matches('\n').count() + 1,
        }
    }

    /// A field, if this value is an object that has it.
    pub(crate) fn get(self, name: &str) -> Option<Self> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(self.raw.get()).ok()?;
        fields.get(name).map(|&raw| Self { raw, ..self })
    }

    /// A required field.
    pub(crate) fn field(self, name: &str) -> Result<Self, JsonError> {
        let missing = || self.invalid(&format!("No such field exists: `{name}`"));
        self.get(name).ok_or_else(missing)
    }

    /// Reads each entry of a list.
    pub(crate) fn list<T>(
        self,
        read: impl Fn(Self) -> Result<T, JsonError>,
    ) -> Result<Vec<T>, JsonError> {
        let entries: Vec<&RawValue> = self.parse("Array")?;
        let entries = entries.into_iter();
        entries.map(|raw| read(Self { raw, ..self })).collect()
    }

    /// Reads a list whose entries have different keys. `twice` words the error for the keys that
    /// occur again.
    pub(crate) fn map<K: Ord + Clone, V>(
        self,
        read: impl Fn(Self) -> Result<(K, V), JsonError>,
        twice: impl Fn(BTreeSet<K>) -> String,
    ) -> Result<BTreeMap<K, V>, JsonError> {
        let mut map = BTreeMap::new();
        let mut again = BTreeSet::new();
        let mut first = None;
        for raw in self.parse::<Vec<&RawValue>>("Array")? {
            let entry = Self { raw, ..self };
            let (key, value) = read(entry)?;
            if map.insert(key.clone(), value).is_some() {
                again.insert(key);
                first = first.or(Some(entry));
            }
        }
        match first {
            Some(entry) => Err(entry.invalid(&twice(again))),
            None => Ok(map),
        }
    }

    /// Reads a string.
    pub(crate) fn text(self) -> Result<String, JsonError> {
        self.parse("String")
    }

    /// Reads a 32-bit integer.
    pub(crate) fn integer(self) -> Result<i32, JsonError> {
        self.parse("Integer")
    }

    /// Reads a 64-bit integer.
    pub(crate) fn long(self) -> Result<i64, JsonError> {
        self.parse("Long")
    }

    /// Reads the fields `topic` and `partition`.
    pub(crate) fn partition(self) -> Result<TopicPartition, JsonError> {
        let topic = self.field("topic")?.text()?;
        let partition = self.field("partition")?.integer()?;
        Ok(TopicPartition::new(topic, partition))
    }

    /// The field `version` is optional. If it is present, it must be the supported one.
    pub(crate) fn check_version(self) -> Result<(), JsonError> {
        match self.get("version") {
            Some(version) if version.long() != Ok(VERSION) => {
                let found = version.raw;
                Err(version.invalid(&format!("Not supported version field value {found}")))
            }
            _ => Ok(()),
        }
    }

    fn parse<T: Deserialize<'a>>(self, expected: &str) -> Result<T, JsonError> {
        let found = self.raw.get();
        serde_json::from_str(found)
            .map_err(|_| self.invalid(&format!("Expected `{expected}` value, received {found}")))
    }
}

/// The items that occur more than once.
pub(crate) fn duplicates<'a, T: Ord>(items: impl IntoIterator<Item = &'a T>) -> BTreeSet<&'a T> {
    let mut seen = BTreeSet::new();
    let items = items.into_iter();
    items.filter(|item| !seen.insert(*item)).collect()
}

/// The items for a message, with `separator` between them.
pub(crate) fn listed(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    let names: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    names.join(separator)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn told(text: &str) -> String {
        let file = JsonFile::of(text);
        let read = file.root().and_then(|root| root.list(Node::partition));
        read.unwrap_err().to_string()
    }

    #[test]
    fn what_is_wrong_is_told_with_its_line() {
        assert_eq!(
            told("[\n{\"topic\": \"t\"}]"),
            "No such field exists: `partition`\n  at f:2"
        );
        assert_eq!(
            told("\n[{\n\"topic\": 1}]"),
            "Expected `String` value, received 1\n  at f:3"
        );
        assert_eq!(
            told(r#"[{"topic": "t", "partition": 4294967296}]"#),
            "Expected `Integer` value, received 4294967296\n  at f:1"
        );
        assert!(told("[\n1,\n]").ends_with("\n  at f:3"));
    }

    #[test]
    fn a_huge_value_or_file_gives_a_short_message() {
        assert!(told(&format!("\"{}\"", "x".repeat(100_000))).len() < 300);
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(FILE_BYTES_MAX + 1).unwrap();
        let error = JsonFile::read(file.path().to_str().unwrap()).unwrap_err();
        assert!(error.to_string().contains("larger than 32 MiB"), "{error}");
    }

    #[test]
    fn duplicates_are_told_once() {
        assert_eq!(duplicates(&[1, 2, 1, 1]), [&1].into());
    }
}
