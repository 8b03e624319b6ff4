//! Splits a Protobuf message into its fields, without a schema.

use std::collections::BTreeMap;

use prost::encoding::{WireType, decode_key};

use super::{Kind, Scalar};
use crate::{
    error::DecodeError::{self, Mismatch},
    input::Input,
    json::Json,
};

pub(super) const WRONG_TYPE: DecodeError = Mismatch("a field has another wire type");

/// A field needs memory until its message is written, so a message has fewer numbers than steps.
const NUMBERS_MAX: usize = 10_000;

#[derive(Debug, Clone, Copy)]
pub(super) enum Value<'a> {
    Number(WireType, u64),
    /// Also the content of a group.
    Bytes(&'a [u8]),
}

/// The values of one field number.
#[derive(Default)]
pub(super) struct Occurrences<'a> {
    pub(super) values: Vec<Value<'a>>,
    /// The position of the last one in the message.
    pub(super) last: usize,
}

pub(super) struct Fields<'a>(pub(super) BTreeMap<u64, Occurrences<'a>>);

impl<'a> Fields<'a> {
    /// Several parts of a message merge, as if they were one.
    pub(super) fn split(parts: &[Value<'a>], json: &mut Json) -> Result<Self, DecodeError> {
        let mut fields = BTreeMap::<_, Occurrences<'_>>::new();
        let mut position = 0;
        for part in parts {
            let mut input = Input(bytes(&[*part])?);
            while !input.0.is_empty() {
                let (number, wire_type) = key(&mut input)?;
                let field = fields.entry(u64::from(number)).or_default();
                field.values.push(read(wire_type, &mut input, json)?);
                position += 1;
                field.last = position;
                if NUMBERS_MAX < fields.len() {
                    return Err(DecodeError::Limit(NUMBERS_MAX, "fields in a message"));
                }
            }
        }
        Ok(Self(fields))
    }

    pub(super) fn get(&self, number: u64) -> &[Value<'a>] {
        self.0.get(&number).map_or(&[], |it| &it.values)
    }

    /// 0 for an absent field.
    pub(super) fn position(&self, number: u64) -> usize {
        self.0.get(&number).map_or(0, |it| it.last)
    }

    pub(super) fn integer(&self, field: u64) -> Result<i64, DecodeError> {
        number(WireType::Varint, self.get(field)).map(u64::cast_signed)
    }
}

fn key(input: &mut Input<'_>) -> Result<(u32, WireType), DecodeError> {
    decode_key(&mut input.0).map_err(|_| Mismatch("a tag is invalid"))
}

pub(super) fn read<'a>(
    wire_type: WireType,
    input: &mut Input<'a>,
    json: &mut Json,
) -> Result<Value<'a>, DecodeError> {
    json.step()?;
    let number = match wire_type {
        WireType::Varint => input.varint()?,
        WireType::SixtyFourBit => u64::from_le_bytes(input.array()?),
        WireType::ThirtyTwoBit => u32::from_le_bytes(input.array()?).into(),
        WireType::LengthDelimited => {
            let size = input.varint()?;
            return input.take(size).map(Value::Bytes);
        }
        WireType::StartGroup => return json.nested(|json| group(input, json)),
        WireType::EndGroup => return Err(WRONG_TYPE),
    };
    Ok(Value::Number(wire_type, number))
}

fn group<'a>(input: &mut Input<'a>, json: &mut Json) -> Result<Value<'a>, DecodeError> {
    let start = input.0;
    loop {
        let content = &start[..start.len() - input.0.len()];
        match key(input)?.1 {
            WireType::EndGroup => return Ok(Value::Bytes(content)),
            other => read(other, input, json)?,
        };
    }
}

/// The last value wins, and the default is 0.
pub(super) fn number(expected: WireType, values: &[Value<'_>]) -> Result<u64, DecodeError> {
    match values.last() {
        None => Ok(0),
        Some(Value::Number(found, number)) if *found == expected => Ok(*number),
        Some(_) => Err(WRONG_TYPE),
    }
}

/// The last value wins, and the default is empty.
pub(super) fn bytes<'a>(values: &[Value<'a>]) -> Result<&'a [u8], DecodeError> {
    match values.last() {
        None => Ok(&[]),
        Some(Value::Bytes(bytes)) => Ok(bytes),
        Some(Value::Number(..)) => Err(WRONG_TYPE),
    }
}

/// The wire type of a kind that is a number, and so can be packed.
pub(super) const fn numeric(kind: Kind) -> Option<WireType> {
    use Scalar::{Bytes, Double, Fixed32, Fixed64, Float, Sfixed32, Sfixed64, String};
    match kind {
        Kind::Message(_) | Kind::Unknown | Kind::Scalar(String | Bytes) => None,
        Kind::Scalar(Double | Fixed64 | Sfixed64) => Some(WireType::SixtyFourBit),
        Kind::Scalar(Float | Fixed32 | Sfixed32) => Some(WireType::ThirtyTwoBit),
        Kind::Scalar(_) | Kind::Enum(_) => Some(WireType::Varint),
    }
}
