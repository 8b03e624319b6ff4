//! Any schema and any payload give an error or one line of valid JSON.

use odradek_schemas::{Frame, Part, Schema, SchemaType};
use serde_json::value::RawValue;

/// The input is a byte for the type, the schema, a zero and the payload. Returns the JSON.
pub fn decode(data: &[u8]) -> Option<String> {
    let (kind, rest) = data.split_first()?;
    let kind = [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json][usize::from(kind % 3)];
    let mut parts = rest.splitn(2, |byte| *byte == 0);
    let schema = Schema::parse(kind, str::from_utf8(parts.next()?).ok()?, &[]).ok()?;
    let record = [&[0, 0, 0, 0, 1], parts.next()?].concat();
    let frame = Frame::find(Part::Value, &record, std::iter::empty())?;
    let json = schema.decode(&frame).json.ok()?;
    assert!(
        serde_json::from_str::<&RawValue>(&json).is_ok() && !json.contains('\n'),
        "{json}"
    );
    Some(json)
}
