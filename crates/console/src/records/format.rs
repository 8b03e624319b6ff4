//! The formats of keys and values that need no schema, and the guess among them. Pure.

use uuid::{Uuid, Variant};

use crate::show::record::is_binary;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// A schema, or else a guess.
    Auto,
    /// A schema, without a guess.
    Schema,
    Text,
    Hex,
    Integer,
    Float,
    Uuid,
}

/// The values of the parameters `key_format` and `value_format`, with their labels.
pub(crate) const FORMATS: [(&str, (Format, &str)); 7] = [
    ("auto", (Format::Auto, "Automatic")),
    ("schema", (Format::Schema, "Schema registry")),
    ("text", (Format::Text, "Text")),
    ("hex", (Format::Hex, "Hex")),
    ("integer", (Format::Integer, "Integer")),
    ("float", (Format::Float, "Float or double")),
    ("uuid", (Format::Uuid, "UUID")),
];

impl Format {
    /// The name of the format and the text, for a number or a UUID of a fitting size. Numbers are
    /// big-endian, as Kafka's serializers write them.
    pub(crate) fn read(self, bytes: &[u8]) -> Option<(&'static str, String)> {
        Some(match (self, bytes.len()) {
            (Self::Integer, 2) => (
                "int16",
                i16::from_be_bytes(*bytes.first_chunk()?).to_string(),
            ),
            (Self::Integer, 4) => (
                "int32",
                i32::from_be_bytes(*bytes.first_chunk()?).to_string(),
            ),
            (Self::Integer, 8) => (
                "int64",
                i64::from_be_bytes(*bytes.first_chunk()?).to_string(),
            ),
            (Self::Float, 4) => (
                "float",
                format!("{:?}", f32::from_be_bytes(*bytes.first_chunk()?)),
            ),
            (Self::Float, 8) => (
                "double",
                format!("{:?}", f64::from_be_bytes(*bytes.first_chunk()?)),
            ),
            (Self::Uuid, _) => {
                let uuid = Uuid::from_slice(bytes).or_else(|_| Uuid::try_parse_ascii(bytes));
                ("UUID", uuid.ok()?.to_string())
            }
            _ => return None,
        })
    }
}

/// A binary key of a fitting size is nearly always a number or a UUID. Other fields must also look
/// like one.
pub(crate) fn guess(bytes: &[u8], is_key: bool) -> Option<(&'static str, String)> {
    let (format, looks_so) = match bytes.len() {
        2 | 4 | 8 => (Format::Integer, matches!(bytes, [0, ..] | [0xff, 0xff, ..])),
        16 => {
            let uuid = Uuid::from_slice(bytes).ok()?;
            (
                Format::Uuid,
                uuid.get_variant() == Variant::RFC4122 && uuid.get_version().is_some(),
            )
        }
        _ => return None,
    };
    ((is_key || looks_so) && is_binary(bytes)).then(|| format.read(bytes))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_keys_are_numbers_or_uuids_and_text_stays_text() {
        let key = |bytes: &[u8]| guess(bytes, true).map(|it| it.1);
        for number in [0, 29, 255, -1, 1_795_323_748_008, i64::MIN, i64::MAX] {
            assert_eq!(key(&number.to_be_bytes()), Some(number.to_string()));
        }
        assert_eq!(key(&[0, 0, 0, 65]).unwrap(), "65");
        assert_eq!(key(&[0, 10]).unwrap(), "10");
        let uuid = uuid::uuid!("8f14e45f-ceea-467f-a0e6-0b2f5c3d9a71");
        assert_eq!(
            guess(uuid.as_bytes(), false),
            Some(("UUID", uuid.to_string()))
        );
        for text in ["de", "1234", "München", "order-1\n", "0123456789abcdef"] {
            assert_eq!(key(text.as_bytes()), None, "{text}");
        }
        assert_eq!(guess(b"\x89PNG", false), None);
        assert_eq!(Format::Float.read(&1.5_f64.to_be_bytes()).unwrap().1, "1.5");
    }
}
