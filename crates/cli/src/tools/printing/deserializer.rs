//! Converts keys, values and headers to text, as Kafka's deserializers and Java do. Pure.

use std::{fmt::Display, io::Write};

use odradek_schemas::LookupError;

use crate::java_number::java_number;

/// How bytes are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deserializer {
    /// None was chosen: unchanged, unless there is a schema registry.
    Default,
    /// One of Confluent's. The bytes are JSON by the time they are written.
    Schema,
    /// Unchanged.
    Bytes,
    /// As UTF-8, with a replacement character for invalid bytes.
    String,
    Boolean,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Uuid,
    /// The data must be null.
    Void,
}

/// The bytes are not valid for the deserializer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DeserializeError {
    #[error("Size of data received by {name} is not {expected}")]
    Size { name: &'static str, expected: usize },
    #[error("Unexpected byte received by BooleanDeserializer: {0}")]
    Boolean(u8),
    #[error("Error parsing data into UUID: '{0}'")]
    Uuid(String),
    #[error("Data should be null for a VoidDeserializer.")]
    NotVoid,
    #[error("{0}")]
    Schema(String),
    /// The record may be sound, so it is never skipped.
    #[error("{0}")]
    Registry(LookupError),
}

/// The package of Kafka's own deserializers; it may be left out.
const PACKAGE: &str = "org.apache.kafka.common.serialization.";

/// The registry knows the type of each schema, so these are all the same.
const CONFLUENT: [&str; 3] = [
    "io.confluent.kafka.serializers.KafkaAvroDeserializer",
    "io.confluent.kafka.serializers.protobuf.KafkaProtobufDeserializer",
    "io.confluent.kafka.serializers.json.KafkaJsonSchemaDeserializer",
];

impl Deserializer {
    const ALL: [(&str, Self); 12] = [
        ("ByteArrayDeserializer", Self::Bytes),
        ("BytesDeserializer", Self::Bytes),
        ("ByteBufferDeserializer", Self::Bytes),
        ("StringDeserializer", Self::String),
        ("BooleanDeserializer", Self::Boolean),
        ("ShortDeserializer", Self::Short),
        ("IntegerDeserializer", Self::Integer),
        ("LongDeserializer", Self::Long),
        ("FloatDeserializer", Self::Float),
        ("DoubleDeserializer", Self::Double),
        ("UUIDDeserializer", Self::Uuid),
        ("VoidDeserializer", Self::Void),
    ];

    /// Finds a deserializer by its Java class name.
    pub(crate) fn find(class: &str) -> Result<Self, String> {
        if CONFLUENT.contains(&class) {
            return Ok(Self::Schema);
        }
        let name = class.strip_prefix(PACKAGE).unwrap_or(class);
        let known = Self::ALL.iter().find(|(known, _)| *known == name);
        known.map(|(_, it)| *it).ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|(name, _)| *name).collect();
            format!(
                "this tool cannot load Java classes; use one of {PACKAGE}… {}",
                names.join(", ")
            )
        })
    }

    /// Appends `bytes` as text. After an error, the content of `out` must not be printed.
    pub(crate) fn write(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), DeserializeError> {
        match self {
            Self::Default | Self::Schema | Self::Bytes => out.extend_from_slice(bytes),
            Self::String => out.extend_from_slice(String::from_utf8_lossy(bytes).as_bytes()),
            Self::Boolean => match exactly("BooleanDeserializer", bytes)? {
                [0] => append(out, false),
                [1] => append(out, true),
                [other] => return Err(DeserializeError::Boolean(other)),
            },
            Self::Short => append(
                out,
                i16::from_be_bytes(exactly("ShortDeserializer", bytes)?),
            ),
            Self::Integer => append(
                out,
                i32::from_be_bytes(exactly("IntegerDeserializer", bytes)?),
            ),
            Self::Long => append(out, i64::from_be_bytes(exactly("LongDeserializer", bytes)?)),
            Self::Float => {
                let number = f32::from_be_bytes(exactly("FloatDeserializer", bytes)?);
                append(out, java_number(number));
            }
            Self::Double => {
                let number = f64::from_be_bytes(exactly("DoubleDeserializer", bytes)?);
                append(out, java_number(number));
            }
            Self::Uuid => append(out, uuid(bytes)?),
            Self::Void => return Err(DeserializeError::NotVoid),
        }
        Ok(())
    }
}

fn append(out: &mut Vec<u8>, value: impl Display) {
    write!(out, "{value}").expect("memory takes everything");
}

fn exactly<const SIZE: usize>(
    name: &'static str,
    bytes: &[u8],
) -> Result<[u8; SIZE], DeserializeError> {
    bytes.try_into().map_err(|_| DeserializeError::Size {
        name,
        expected: SIZE,
    })
}

/// A UUID is serialized as text. Java prints it in lower case.
fn uuid(bytes: &[u8]) -> Result<String, DeserializeError> {
    let text = String::from_utf8_lossy(bytes);
    let mut groups = text.split('-').map(str::len);
    let has_groups = [8, 4, 4, 4, 12]
        .iter()
        .all(|length| groups.next() == Some(*length))
        && groups.next().is_none();
    let is_hexadecimal = |character: char| character == '-' || character.is_ascii_hexdigit();
    if has_groups && text.chars().all(is_hexadecimal) {
        Ok(text.to_ascii_lowercase())
    } else {
        Err(DeserializeError::Uuid(text.into_owned()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn shown(name: &str, bytes: &[u8]) -> Result<String, DeserializeError> {
        let mut out = Vec::new();
        let deserializer = Deserializer::find(name).unwrap();
        deserializer.write(bytes, &mut out)?;
        Ok(String::from_utf8_lossy(&out).into_owned())
    }

    #[test]
    fn values_are_shown_as_java_shows_them() {
        let check = |name, bytes: &[u8], expected: &str| {
            assert_eq!(shown(name, bytes).unwrap(), expected);
        };
        check(
            "org.apache.kafka.common.serialization.StringDeserializer",
            b"a\xff",
            "a\u{fffd}",
        );
        check("LongDeserializer", &(-5_i64).to_be_bytes(), "-5");
        check("IntegerDeserializer", &7_i32.to_be_bytes(), "7");
        check("ShortDeserializer", &[1, 0], "256");
        check("BooleanDeserializer", &[1], "true");
        check("DoubleDeserializer", &1_f64.to_be_bytes(), "1.0");
        check("DoubleDeserializer", &1e7_f64.to_be_bytes(), "1.0E7");
        check(
            "DoubleDeserializer",
            &(-1.5e-4_f64).to_be_bytes(),
            "-1.5E-4",
        );
        check(
            "DoubleDeserializer",
            &f64::NEG_INFINITY.to_be_bytes(),
            "-Infinity",
        );
        check("DoubleDeserializer", &f64::NAN.to_be_bytes(), "NaN");
        check("FloatDeserializer", &0.1_f32.to_be_bytes(), "0.1");
        let uuid = "0123ABCD-0123-0123-0123-0123456789ab";
        check(
            "UUIDDeserializer",
            uuid.as_bytes(),
            &uuid.to_ascii_lowercase(),
        );
    }

    #[test]
    fn bytes_that_are_no_such_value_are_an_error() {
        let error = shown("LongDeserializer", b"1234").unwrap_err();
        assert_eq!(
            error.to_string(),
            "Size of data received by LongDeserializer is not 8"
        );
        assert!(shown("BooleanDeserializer", &[2]).is_err());
        assert!(shown("UUIDDeserializer", b"0123-4").is_err());
        assert!(shown("VoidDeserializer", b"").is_err());
    }

    #[test]
    fn a_class_of_somebody_else_is_refused() {
        assert!(Deserializer::find("com.example.LongDeserializer").is_err());
    }
}
