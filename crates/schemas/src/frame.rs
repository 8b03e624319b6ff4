//! Confluent's wire format: the id of a schema stands before the payload, or in a header.

use std::fmt;

use uuid::Uuid;

/// The name of a schema in a registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// Follows the magic byte 0.
    Number(i32),
    /// Follows the magic byte 1.
    Guid(Uuid),
}

/// A part of a record that can have a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Its header is `__key_schema_id`.
    Key,
    /// Its header is `__value_schema_id`.
    Value,
}

/// A key or a value that seems to have a schema. Other bytes can look the same.
#[derive(Debug, Clone, Copy)]
pub struct Frame<'a> {
    /// The writer's schema.
    pub id: SchemaId,
    /// The rest of the header with the id. Protobuf's message indexes follow the id in both places.
    pub(crate) header: Option<&'a [u8]>,
    /// The bytes without the id.
    pub payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// A header wins over the first bytes, and the last header over earlier ones.
    pub fn find(
        part: Part,
        bytes: &'a [u8],
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Option<Self> {
        let name: &[u8] = match part {
            Part::Key => b"__key_schema_id",
            Part::Value => b"__value_schema_id",
        };
        let header = headers.filter(|it| it.0 == name).last().and_then(|it| it.1);
        if let Some((id, rest)) = header.and_then(split_id) {
            return Some(Self {
                id,
                header: Some(rest),
                payload: bytes,
            });
        }
        let (id, payload) = split_id(bytes)?;
        matches!(id, SchemaId::Number(_)).then_some(Self {
            id,
            header: None,
            payload,
        })
    }
}

fn split_id(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (0, rest) => {
            let (id, rest) = rest.split_first_chunk()?;
            let id = i32::from_be_bytes(*id);
            // Registries count from 1. Each small 8-byte number would have the id 0.
            (0 < id).then_some((SchemaId::Number(id), rest))
        }
        (1, rest) => {
            let (guid, rest) = rest.split_first_chunk()?;
            Some((SchemaId::Guid(Uuid::from_bytes(*guid)), rest))
        }
        _ => None,
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}
