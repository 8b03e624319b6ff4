//! Writes a Protobuf message as JSON, with the field names of its schema.
//!
//! **Invariant:** no field is hidden. A zero that is not on the wire is written, and so is an
//! unknown field, under its number.

use std::collections::BTreeMap;

use super::{
    Field, Kind, Message, Scalar, Types,
    wire::{self, Fields, Value},
};
use crate::{
    error::DecodeError::{self, Mismatch},
    frame::Frame,
    input::{Input, unzigzag},
    json::{Json, Written, timestamp},
};

impl Types {
    pub(crate) fn decode(&self, frame: &Frame<'_>, json: &mut Json) -> Written {
        let mut payload = Input(frame.payload);
        let root = match frame.header {
            Some(indexes) => self.root(&mut Input(indexes))?,
            None => self.root(&mut payload)?,
        };
        self.single(Kind::Message(root), &[Value::Bytes(payload.0)], json)
    }

    /// Follows the message indexes. None at all means the first message.
    fn root(&self, indexes: &mut Input<'_>) -> Result<usize, DecodeError> {
        let mut chosen = self.roots.first();
        let mut choices = &self.roots;
        let count = indexes.zigzag()?;
        for _ in 0..count {
            let index = indexes.choose(choices)?;
            chosen = Some(index);
            choices = &self.messages[*index].nested;
        }
        let chosen = chosen.filter(|_| 0 <= count);
        chosen
            .copied()
            .ok_or(Mismatch("the message indexes are invalid"))
    }

    fn single(&self, kind: Kind, values: &[Value<'_>], json: &mut Json) -> Written {
        let number = wire::numeric(kind).map_or(Ok(0), |it| wire::number(it, values))?;
        match kind {
            Kind::Message(index) => json.nested(|json| {
                self.message(&self.messages[index], Fields::split(values, json)?, json)
            }),
            Kind::Enum(index) => match self.enums[index].get(&(number as i32)) {
                Some(name) => json.string(name.as_bytes()),
                None => json.raw(number as i32),
            },
            Kind::Unknown => match values.last() {
                Some(Value::Number(_, number)) => json.raw(number),
                _ => json.bytes(wire::bytes(values)?),
            },
            Kind::Scalar(scalar) => match scalar {
                Scalar::String => json.string(wire::bytes(values)?),
                Scalar::Bytes => json.bytes(wire::bytes(values)?),
                Scalar::Bool => json.raw(number != 0),
                Scalar::Double => json.float(f64::from_bits(number)),
                Scalar::Float => json.float(f32::from_bits(number as u32)),
                Scalar::Int32 | Scalar::Sfixed32 => json.raw(number as i32),
                Scalar::Int64 | Scalar::Sfixed64 => json.raw(number as i64),
                Scalar::Sint32 | Scalar::Sint64 => json.raw(unzigzag(number)),
                _ => json.raw(number),
            },
        }
    }

    /// The well-known types have forms of their own.
    fn message(&self, message: &Message, fields: Fields<'_>, json: &mut Json) -> Written {
        let nanos = || {
            let seconds = fields.integer(1)?;
            let nanos = fields.integer(2)? as i32;
            Ok::<_, DecodeError>(i128::from(seconds) * 1_000_000_000 + i128::from(nanos))
        };
        match (
            message.name.strip_prefix(".google.protobuf."),
            &message.fields[..],
        ) {
            (Some("Timestamp"), _) => match timestamp(nanos()?) {
                Some(time) => json.quoted(format_args!("{time}Z")),
                None => self.object(message, fields, json),
            },
            (Some("Duration"), _) => {
                let nanos = nanos()?;
                let sign = if nanos < 0 { "-" } else { "" };
                let size = nanos.abs();
                let text = format!("{sign}{}.{:09}", size / 1_000_000_000, size % 1_000_000_000);
                json.quoted(format_args!(
                    "{}s",
                    text.trim_end_matches('0').trim_end_matches('.')
                ))
            }
            (Some("Any"), _) => self.any(&fields, json),
            (Some("Value"), all @ [_, _, _, _, _, _]) => {
                match all.iter().max_by_key(|it| fields.position(it.number)) {
                    Some(set) if fields.position(1) < fields.position(set.number) => {
                        self.field(set, &fields, json)
                    }
                    _ => json.raw("null"),
                }
            }
            (Some(name), [only]) if name == "Struct" || name.ends_with("Value") => {
                self.field(only, &fields, json)
            }
            _ if message.name == ".confluent.type.Decimal" => {
                json.decimal(wire::bytes(fields.get(1))?, fields.integer(3)? as i32)
            }
            _ => self.object(message, fields, json),
        }
    }

    fn object(&self, message: &Message, mut fields: Fields<'_>, json: &mut Json) -> Written {
        // The last field of a oneof on the wire clears the others.
        let mut winners = BTreeMap::new();
        for field in &message.fields {
            json.step()?;
            if field.oneof.is_some() {
                let last = winners.entry(field.oneof).or_default();
                *last = fields.position(field.number).max(*last);
            }
        }
        json.raw('{')?;
        for field in &message.fields {
            let position = fields.position(field.number);
            let is_set = 0 < position && winners.get(&field.oneof).is_none_or(|it| *it == position);
            if is_set || !field.has_presence {
                json.key(&field.name)?;
                self.field(field, &fields, json)?;
            }
            fields.0.remove(&field.number);
        }
        for (number, unknown) in fields.0 {
            json.key(number.to_string())?;
            self.list(Kind::Unknown, &unknown.values, json)?;
        }
        json.raw('}')
    }

    fn field(&self, field: &Field, fields: &Fields<'_>, json: &mut Json) -> Written {
        let values = fields.get(field.number);
        if !field.is_repeated {
            return self.single(field.kind, values, json);
        }
        if let Kind::Message(index) = field.kind
            && self.messages[index].is_map_entry
            && let [key, value] = &self.messages[index].fields[..]
        {
            return self.map(key, value, values, json);
        }
        self.list(field.kind, values, json)
    }

    fn list(&self, kind: Kind, values: &[Value<'_>], json: &mut Json) -> Written {
        json.raw('[')?;
        for value in values {
            if let (Value::Bytes(packed), Some(wire_type)) = (value, wire::numeric(kind)) {
                let mut input = Input(packed);
                while !input.0.is_empty() {
                    json.item()?;
                    self.single(kind, &[wire::read(wire_type, &mut input, json)?], json)?;
                }
            } else {
                json.item()?;
                self.single(kind, &[*value], json)?;
            }
        }
        json.raw(']')
    }

    fn map(&self, key: &Field, value: &Field, entries: &[Value<'_>], json: &mut Json) -> Written {
        let quote = match key.kind {
            Kind::Scalar(Scalar::String) => "",
            Kind::Scalar(it) if !matches!(it, Scalar::Bytes | Scalar::Float | Scalar::Double) => {
                "\""
            }
            _ => return Err(Mismatch("a map has an invalid key type")),
        };
        json.raw('{')?;
        for entry in entries {
            let entry = Fields::split(&[*entry], json)?;
            json.item()?;
            json.raw(quote)?;
            self.single(key.kind, entry.get(key.number), json)?;
            json.raw(format_args!("{quote}:"))?;
            self.single(value.kind, entry.get(value.number), json)?;
        }
        json.raw('}')
    }

    /// The URL of the type is only a name, and is never requested.
    fn any(&self, fields: &Fields<'_>, json: &mut Json) -> Written {
        let url = wire::bytes(fields.get(1))?;
        json.raw(r#"{"@type":"#)?;
        json.string(url)?;
        let name = url.rsplit(|it| *it == b'/').next().unwrap_or_default();
        let kind = self
            .names
            .get(&format!(".{}", String::from_utf8_lossy(name)));
        json.key("value")?;
        self.single(kind.copied().unwrap_or(Kind::Unknown), fields.get(2), json)?;
        json.raw('}')
    }
}
