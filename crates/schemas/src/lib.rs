//! Decodes Avro, Protobuf and JSON Schema records to JSON, with the schemas of a registry.
//!
//! - `registry`: gets a schema and its references; `cache`: remembers schemas, misses and outages
//! - `schema`: a parsed schema of any type
//! - `avro`, `protobuf`: their parsers and decoders
//! - `frame`: finds the schema id of a key or a value
//! - `json`: the output, and the budget of a record; `input`: the bytes that remain
//! - `limits`, `error`
//!
//! Only `registry` does I/O.
//!
//! **Invariant:** schemas and records are untrusted, and this code runs in the broker. Each loop
//! and each recursion of a decoder spends from a budget, and no declared length allocates.
//! **Invariant:** no integer or decimal passes through a floating-point number.

mod avro;
mod cache;
mod error;
mod frame;
mod input;
mod json;
mod limits;
mod protobuf;
mod registry;
mod schema;

pub use error::{DecodeError, InvalidSchema, LookupError};
pub use frame::{Frame, Part, SchemaId};
pub use registry::Registry;
pub use schema::{Decoded, Schema, SchemaType};
