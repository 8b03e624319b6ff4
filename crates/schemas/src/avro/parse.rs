//! Parses Avro schemas. The registry has validated them, so only the encoding is checked.
//!
//! The recursion follows the JSON, whose depth `serde_json` limits.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Clock, Content, DAY_NANOS, Type, Types};
use crate::error::{InvalidSchema, check_name, invalid};

/// A name gets its index at its first use, which may come before its definition.
#[derive(Default)]
struct Parser {
    indexes: BTreeMap<String, usize>,
    named: Vec<Option<Type>>,
}

pub(crate) fn parse(text: &str, references: &[String]) -> Result<Types, InvalidSchema> {
    let mut parser = Parser::default();
    let mut read = |text| parser.read(&serde_json::from_str(text).map_err(invalid)?, "");
    for reference in references.iter().rev() {
        read(reference.as_str())?;
    }
    let root = read(text)?;
    let Parser { indexes, mut named } = parser;
    for (name, index) in &indexes {
        if named[*index].is_none() {
            // As in Java, a name may also mean a type without a namespace.
            let bare = name.rsplit_once('.').and_then(|it| indexes.get(it.1));
            let bare = bare.filter(|it| named[**it].is_some());
            let bare = bare.ok_or_else(|| invalid(format!("the type {name} is not defined")))?;
            named[*index] = Some(Type::Named(*bare));
        }
    }
    Ok(Types {
        root,
        named: named.into_iter().flatten().collect(),
    })
}

impl Parser {
    fn read(&mut self, schema: &Value, namespace: &str) -> Result<Type, InvalidSchema> {
        let kind = match schema {
            Value::String(name) => name,
            Value::Array(branches) => return self.union(branches, namespace),
            _ => match &schema["type"] {
                Value::String(name) => name,
                Value::Null => return Err(invalid("a type is missing")),
                inner => return self.read(inner, namespace),
            },
        };
        Ok(match (kind.as_str(), schema.is_object()) {
            ("null", _) => Type::Null,
            ("boolean", _) => Type::Boolean,
            ("int" | "long", _) => integer(schema),
            ("float", _) => Type::Float,
            ("double", _) => Type::Double,
            ("string", _) => Type::String,
            ("bytes", _) => Type::Bytes(None, content(schema)),
            ("array", true) => Type::Array(self.read(&schema["items"], namespace)?.into()),
            ("map", true) => Type::Map(self.read(&schema["values"], namespace)?.into()),
            ("record" | "error" | "enum" | "fixed", true) => {
                self.define(kind, schema, namespace)?
            }
            (name, _) => Type::Named(self.index(&full_name(namespace, name))?),
        })
    }

    fn union(&mut self, branches: &[Value], namespace: &str) -> Result<Type, InvalidSchema> {
        let branches = branches.iter().map(|it| match self.read(it, namespace)? {
            Type::Union(_) => Err(invalid("a union contains a union")),
            branch => Ok(branch),
        });
        branches.collect::<Result<_, _>>().map(Type::Union)
    }

    fn define(&mut self, kind: &str, schema: &Value, outer: &str) -> Result<Type, InvalidSchema> {
        let namespace = schema["namespace"].as_str().unwrap_or(outer);
        let name = full_name(namespace, &name_of(&schema["name"])?);
        let index = self.index(&name)?;
        let namespace = name.rsplit_once('.').map_or("", |it| it.0);
        let lacks = |key: &str| invalid(format!("{name} has no {key}"));
        let list = |key: &str| schema[key].as_array().ok_or_else(|| lacks(key));
        let defined = match kind {
            "enum" => Type::Enum(
                list("symbols")?
                    .iter()
                    .map(name_of)
                    .collect::<Result<_, _>>()?,
            ),
            "fixed" => {
                let size = schema["size"].as_i64().ok_or_else(|| lacks("size"))?;
                Type::Bytes(Some(size), content(schema))
            }
            _ => {
                let mut fields = Vec::new();
                for field in list("fields")? {
                    fields.push((
                        name_of(&field["name"])?,
                        self.read(&field["type"], namespace)?,
                    ));
                }
                Type::Record(fields)
            }
        };
        self.named[index] = Some(defined);
        Ok(Type::Named(index))
    }

    fn index(&mut self, name: &str) -> Result<usize, InvalidSchema> {
        if let Some(index) = self.indexes.get(name) {
            return Ok(*index);
        }
        let index = self.named.len();
        check_name(name, index)?;
        self.indexes.insert(name.to_owned(), index);
        self.named.push(None);
        Ok(index)
    }
}

fn name_of(value: &Value) -> Result<String, InvalidSchema> {
    value
        .as_str()
        .map(str::to_owned)
        .ok_or_else(|| invalid("a name is missing"))
}

fn full_name(namespace: &str, name: &str) -> String {
    if namespace.is_empty() || name.contains('.') {
        return name.trim_start_matches('.').to_owned();
    }
    format!("{namespace}.{name}")
}

fn integer(schema: &Value) -> Type {
    let logical = schema["logicalType"].as_str().unwrap_or_default();
    let (clock, unit) = match logical.rsplit_once('-') {
        None if logical == "date" => return Type::Time(Clock::Date, DAY_NANOS),
        Some(("time", unit)) => (Clock::TimeOfDay, unit),
        Some(("timestamp", unit)) => (Clock::Utc, unit),
        Some(("local-timestamp", unit)) => (Clock::Local, unit),
        _ => return Type::Integer,
    };
    match unit {
        "millis" => Type::Time(clock, 1_000_000),
        "micros" => Type::Time(clock, 1000),
        "nanos" => Type::Time(clock, 1),
        _ => Type::Integer,
    }
}

fn content(schema: &Value) -> Content {
    let scale = schema.get("scale").map_or(Some(0), Value::as_i64);
    match (schema["logicalType"].as_str(), scale.map(i32::try_from)) {
        (Some("decimal"), Some(Ok(scale))) => Content::Decimal { scale },
        (Some("big-decimal"), _) => Content::BigDecimal,
        (Some("uuid"), _) => Content::Uuid,
        _ => Content::Opaque,
    }
}
