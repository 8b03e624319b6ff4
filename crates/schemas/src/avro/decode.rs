//! Writes Avro's binary encoding as JSON. A union becomes the value of its branch.

use uuid::Uuid;

use super::{Clock, Content, DAY_NANOS, Type, Types};
use crate::{
    error::DecodeError::{self, Mismatch},
    input::Input,
    json::{Json, Written, timestamp},
};

impl Types {
    pub(crate) fn decode(&self, payload: &[u8], json: &mut Json) -> Written {
        // Confluent's serializers write plain `bytes` without a length.
        if let Type::Bytes(None, content) = self.root {
            return bytes(content, payload, json);
        }
        let mut input = Input(payload);
        self.value(&self.root, &mut input, json)?;
        match input.0 {
            [] => Ok(()),
            _ => Err(Mismatch("some are left over")),
        }
    }

    fn value(&self, kind: &Type, input: &mut Input<'_>, json: &mut Json) -> Written {
        json.step()?;
        match kind {
            Type::Null => json.raw("null"),
            Type::Boolean => match input.array()? {
                [byte @ (0 | 1)] => json.raw(byte == 1),
                _ => Err(Mismatch("a boolean is invalid")),
            },
            Type::Integer => json.raw(input.zigzag()?),
            Type::Time(clock, unit_nanos) => time(*clock, input.zigzag()?, *unit_nanos, json),
            Type::Float => json.float(f32::from_le_bytes(input.array()?)),
            Type::Double => json.float(f64::from_le_bytes(input.array()?)),
            Type::String => json.string(sized(input)?),
            Type::Bytes(None, content) => bytes(*content, sized(input)?, json),
            Type::Bytes(Some(size), content) => bytes(*content, input.take(*size)?, json),
            Type::Enum(symbols) => json.string(input.choose(symbols)?.as_bytes()),
            Type::Array(item) => json.nested(|json| self.blocks(item, false, input, json)),
            Type::Map(item) => json.nested(|json| self.blocks(item, true, input, json)),
            Type::Union(branches) => self.value(input.choose(branches)?, input, json),
            Type::Named(index) => self.value(&self.named[*index], input, json),
            Type::Record(fields) => json.nested(|json| {
                json.raw('{')?;
                for (name, kind) in fields {
                    json.key(name)?;
                    self.value(kind, input, json)?;
                }
                json.raw('}')
            }),
        }
    }

    fn blocks(&self, item: &Type, is_map: bool, input: &mut Input<'_>, json: &mut Json) -> Written {
        json.raw(if is_map { '{' } else { '[' })?;
        loop {
            let count = input.zigzag()?;
            if count == 0 {
                return json.raw(if is_map { '}' } else { ']' });
            }
            if count < 0 {
                // The size of the block, for readers that skip it.
                input.zigzag()?;
            }
            for _ in 0..count.unsigned_abs() {
                if is_map {
                    json.key(sized(input)?)?;
                } else {
                    json.item()?;
                }
                self.value(item, input, json)?;
            }
        }
    }
}

fn sized<'a>(input: &mut Input<'a>) -> Result<&'a [u8], DecodeError> {
    let size = input.zigzag()?;
    input.take(size)
}

fn bytes(content: Content, bytes: &[u8], json: &mut Json) -> Written {
    match (content, Uuid::from_slice(bytes)) {
        (Content::Uuid, Ok(uuid)) => json.quoted(uuid),
        (Content::Uuid | Content::Opaque, _) => json.bytes(bytes),
        (Content::Decimal { scale }, _) => json.decimal(bytes, scale),
        (Content::BigDecimal, _) => {
            let mut input = Input(bytes);
            json.decimal(sized(&mut input)?, input.zigzag()? as i32)
        }
    }
}

/// A count that is no valid time stays a number.
fn time(clock: Clock, count: i64, unit_nanos: i64, json: &mut Json) -> Written {
    let nanos = i128::from(count) * i128::from(unit_nanos);
    match (clock, timestamp(nanos)) {
        (Clock::Date, Some(time)) => json.quoted(time.date()),
        (Clock::TimeOfDay, Some(time)) if (0..i128::from(DAY_NANOS)).contains(&nanos) => {
            json.quoted(time.time())
        }
        (Clock::Utc, Some(time)) => json.quoted(format_args!("{time}Z")),
        (Clock::Local, Some(time)) => json.quoted(time),
        _ => json.raw(count),
    }
}
