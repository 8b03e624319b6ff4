//! A floating-point number in a message.

use crate::primitives::{DecodeError, Decoder, EncodeError, Encoder, Format, Wire};

/// A 64-bit floating-point number. Two values are equal if they have the same bits, so NaN equals
/// itself. This makes messages equal when their bytes on the wire are equal.
#[derive(Clone, Copy, Default)]
pub struct Float64(pub f64);

impl PartialEq for Float64 {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for Float64 {}

impl std::fmt::Debug for Float64 {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}

impl Wire for Float64 {
    fn decode(decoder: &mut Decoder<'_>, _: Format) -> Result<Self, DecodeError> {
        decoder.read_array().map(f64::from_be_bytes).map(Self)
    }

    fn encode(&self, encoder: &mut Encoder, _: Format) -> Result<(), EncodeError> {
        encoder.write_slice(&self.0.to_be_bytes());
        Ok(())
    }
}
