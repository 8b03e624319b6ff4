//! JSON objects that keep the order of their fields, as Kafka's tool prints them.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::{Buf, Bytes};
use odradek_protocol::{Uuid, primitives::DecodeError, uuid_text};
use serde::Serialize;

/// The fields of an object, each as `"name":value`.
#[derive(Debug, Default)]
pub(super) struct Object(Vec<String>);

impl Object {
    /// An object with its first field.
    pub(super) fn of(name: &str, value: impl Serialize) -> Self {
        Self::default().with(name, value)
    }

    pub(super) fn with(self, name: &str, value: impl Serialize) -> Self {
        self.with_json(name, json(&value))
    }

    /// For a field that some records lack, or a tagged field, which is left out at its default.
    pub(super) fn with_if(self, is_present: bool, name: &str, value: impl Serialize) -> Self {
        if is_present {
            self.with(name, value)
        } else {
            self
        }
    }

    pub(super) fn with_topic_id(self, id: Uuid) -> Self {
        self.with("topicId", uuid_text::encode(id))
    }

    pub(super) fn with_list<T>(self, name: &str, items: &[T], each: impl Fn(&T) -> Self) -> Self {
        let items: Vec<_> = items.iter().map(|it| each(it).to_string()).collect();
        self.with_json(name, format_args!("[{}]", items.join(",")))
    }

    pub(super) fn with_json(mut self, name: &str, json: impl fmt::Display) -> Self {
        self.0.push(format!("\"{name}\":{json}"));
        self
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.0.join(","))
    }
}

/// The text of a record whose value has version 0, or is absent.
pub(super) fn record(
    offset: i64,
    kind: i16,
    key: &Object,
    value: Result<Option<Object>, DecodeError>,
) -> String {
    let key = Object::of("type", kind.to_string()).with_json("data", key);
    let payload = match value {
        Ok(Some(data)) => Object::of("version", "0")
            .with_json("data", data)
            .to_string(),
        Ok(None) => "<DELETE>".to_owned(),
        Err(error) => format!("Corrupt value at offset {offset}: {error}"),
    };
    format!("key: {key} payload: {payload}")
}

/// The text of a record of an unknown type.
pub(super) fn unknown(offset: i64, kind: i16) -> String {
    format!("key: Unknown record type {kind} at offset {offset}, skipping.")
}

/// Every key and value begins with its version.
pub(super) fn version(bytes: &Bytes) -> i16 {
    bytes.clone().try_get_i16().unwrap_or(-1)
}

pub(super) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("texts and numbers are always JSON")
}

/// Encodes bytes for JSON: base64 with padding (RFC 4648).
pub(super) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}
