//! Shared code for the records of Kafka's internal topics. Each value starts with its version.

use bytes::Bytes;

use crate::primitives::{DecodeError, Decoder, EncodeError, Encoder, Format, VersionRange, Wire};

/// The versions of one kind of value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ValueVersions {
    /// The versions that can be read.
    pub(crate) readable: VersionRange,
    /// The first version in flexible form (KIP-482).
    pub(crate) flexible_from: i16,
}

impl ValueVersions {
    /// Writes the version, and then the value.
    pub(crate) fn encode(self, value: &impl Wire, version: i16) -> Result<Bytes, EncodeError> {
        let mut encoder = Encoder::new();
        encoder.write_i16(version);
        value.encode(&mut encoder, self.format(version))?;
        Ok(finish(encoder))
    }

    /// Reads a value of any version that can be read.
    pub(crate) fn decode<V: Wire>(self, bytes: &Bytes) -> Result<V, DecodeError> {
        let mut decoder = Decoder::new(bytes);
        let version = decoder.read_i16()?;
        if !self.readable.contains(version) {
            return Err(DecodeError::UnsupportedVersion { version });
        }
        V::decode(&mut decoder, self.format(version))
    }

    fn format(self, version: i16) -> Format {
        Format {
            version,
            flexible: self.flexible_from <= version,
        }
    }
}

/// The form without compact lengths and tagged fields. All keys use it.
pub(crate) const fn classic(version: i16) -> Format {
    Format {
        version,
        flexible: false,
    }
}

/// Returns the encoded bytes. The encoder must have no gaps.
pub(crate) fn finish(encoder: Encoder) -> Bytes {
    let (bytes, gaps) = encoder.into_parts();
    debug_assert!(gaps.is_empty(), "no field of these records is a gap");
    bytes.into()
}
