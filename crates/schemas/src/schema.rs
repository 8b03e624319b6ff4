//! A parsed schema of any type. Pure.

use std::fmt;

use serde::Deserialize;

use crate::{
    avro,
    error::{DecodeError, InvalidSchema, invalid},
    frame::Frame,
    json::Json,
    limits::SCHEMA_BYTES_MAX,
    protobuf,
};

/// The registry's `schemaType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    /// Avro's binary encoding.
    Avro,
    /// The text of a `.proto` file, or its descriptor in Base64.
    Protobuf,
    /// The payload is JSON. It is not validated against the schema.
    Json,
}

/// A schema with all its references. It displays as the name of its type.
#[derive(Debug)]
pub struct Schema {
    types: Types,
    /// Proportional to its memory.
    pub(crate) weight: usize,
}

#[derive(Debug)]
enum Types {
    Avro(avro::Types),
    Protobuf(protobuf::Types),
    Json,
}

/// The result of decoding a key or a value.
#[derive(Debug)]
pub struct Decoded {
    /// One line of JSON.
    pub json: Result<String, DecodeError>,
    /// The steps and bytes that were spent, also before an error.
    pub work: usize,
}

impl Schema {
    /// Parses a schema. The texts of its references may have any order.
    pub fn parse(
        kind: SchemaType,
        text: &str,
        references: &[String],
    ) -> Result<Self, InvalidSchema> {
        let sizes = references.iter().map(String::len).chain([text.len()]);
        if sizes.clone().any(|it| SCHEMA_BYTES_MAX < it) {
            return Err(invalid(format!("it has over {SCHEMA_BYTES_MAX} bytes")));
        }
        let mut weight = sizes.sum();
        let types = match kind {
            SchemaType::Avro => Types::Avro(avro::parse(text, references)?),
            SchemaType::Protobuf => {
                let types = protobuf::parse(text, references)?;
                weight += types.name_bytes();
                Types::Protobuf(types)
            }
            SchemaType::Json => Types::Json,
        };
        Ok(Self { types, weight })
    }

    /// Decodes the whole payload. Bytes after its end are an error.
    pub fn decode(&self, frame: &Frame<'_>) -> Decoded {
        let mut json = Json::default();
        let written = match &self.types {
            Types::Avro(types) => types.decode(frame.payload, &mut json),
            Types::Protobuf(types) => types.decode(frame, &mut json),
            Types::Json => json.copy(frame.payload),
        };
        let work = json.work();
        Decoded {
            json: written.and_then(|()| json.finish()),
            work,
        }
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.types {
            Types::Avro(_) => "Avro",
            Types::Protobuf(_) => "Protobuf",
            Types::Json => "JSON",
        })
    }
}

#[cfg(test)]
#[path = "schema_tests.rs"]
mod tests;
