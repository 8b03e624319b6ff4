//! The errors of parsing, looking up and decoding.

use std::fmt::Display;

use crate::{
    frame::SchemaId,
    limits::{DEPTH_MAX, NAME_BYTES_MAX, NAMES_MAX},
};

/// Why the text of a schema cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSchema(String);

/// Why there is no schema for an id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The registry does not know the id.
    #[error("the schema registry has no schema {0}")]
    NotFound(SchemaId),
    /// The schema is malformed, over a limit, or lacks a reference.
    #[error("schema {0} cannot be used: {1}")]
    Invalid(SchemaId, InvalidSchema),
    /// The registry refuses this request, and may answer others.
    #[error("the schema registry refuses schema {0}: {1}")]
    Refused(SchemaId, String),
    /// No request can succeed now.
    #[error("the schema registry is unavailable: {0}")]
    Unavailable(String),
}

/// Why a payload has no JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The payload is corrupt, or has another schema.
    #[error("the bytes do not match the schema: {0}")]
    Mismatch(&'static str),
    /// The limit and its unit.
    #[error("the record exceeds the limit of {0} {1}")]
    Limit(usize, &'static str),
}

impl LookupError {
    /// Whether the record may be sound, and readable once the registry or its settings are fixed.
    pub const fn is_retriable(&self) -> bool {
        matches!(self, Self::Refused(..) | Self::Unavailable(_))
    }
}

pub(crate) fn invalid(reason: impl Display) -> InvalidSchema {
    InvalidSchema(excerpt(&reason.to_string()))
}

/// Text of a registry as one short line.
pub(crate) fn excerpt(text: &str) -> String {
    format!("{text:.300}").replace(char::is_control, " ")
}

/// Checks the name of a type, in a schema that has `count` names so far.
pub(crate) fn check_name(name: &str, count: usize) -> Result<(), InvalidSchema> {
    if NAME_BYTES_MAX < name.len() || DEPTH_MAX < name.split('.').count() {
        return Err(invalid(format!(
            "a name has over {NAME_BYTES_MAX} bytes or {DEPTH_MAX} parts"
        )));
    }
    if NAMES_MAX <= count {
        return Err(invalid(format!("it has over {NAMES_MAX} named types")));
    }
    Ok(())
}
