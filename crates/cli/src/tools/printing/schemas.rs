//! Replaces keys and values that have a schema by their JSON, with the properties of Confluent's
//! formatters. Bytes without a schema id stay as they are.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use odradek_client::consumer::record::ConsumerRecord;
use odradek_connection::schema_registry::{KEYS, RegistrySettings};
use odradek_schemas::{Frame, Part, Registry};

use super::{deserializer::DeserializeError, formatter::Formatter};

/// The default of Confluent's console consumers.
const DEFAULT_URL: &str = "http://localhost:8081";

const PATIENCE: Duration = Duration::from_secs(30);

/// Each source of credentials, with the only value that is supported.
const SOURCES: [(&str, &str); 2] = [
    ("basic.auth.credentials.source", "USER_INFO"),
    ("bearer.auth.credentials.source", "STATIC_TOKEN"),
];

const PRINT_IDS: &str = "print.schema.ids";
const ID_SEPARATOR: &str = "schema.id.separator";

/// The formatter properties about schemas, without their prefixes.
#[derive(Default)]
pub(crate) struct SchemaProperties(BTreeMap<String, String>);

#[derive(Debug)]
pub(crate) struct Schemas {
    registry: Registry,
    parts: Vec<Part>,
    /// `None` unless ids are printed.
    id_separator: Option<String>,
}

impl SchemaProperties {
    /// Returns whether the property is about schemas.
    pub(crate) fn set(&mut self, property: &str, value: &str) -> bool {
        let prefixes = [
            "key.deserializer.",
            "value.deserializer.",
            "schema.registry.",
        ];
        let key = prefixes
            .iter()
            .fold(property, |key, it| key.strip_prefix(it).unwrap_or(key));
        let is_known = KEYS.contains(&key)
            || key.starts_with("ssl.")
            || SOURCES.iter().any(|it| it.0 == key)
            || [PRINT_IDS, ID_SEPARATOR].contains(&key);
        if is_known {
            self.0.insert(key.to_owned(), value.to_owned());
        }
        is_known
    }

    /// `None` if nothing asks for a registry. Reads its files, so that a mistake shows at once.
    pub(crate) fn open(mut self, formatter: &Formatter) -> Result<Option<Schemas>, String> {
        if formatter.needs_registry() {
            self.0
                .entry("url".into())
                .or_insert_with(|| DEFAULT_URL.into());
        }
        let value = |key: &str| self.0.get(key).map(String::as_str);
        let settings = RegistrySettings::read(value)
            .map_err(|it| format!("schema.registry.{}: {}; {}", it.key, it.what, it.remedy))?;
        let settings = match settings {
            Some(settings) => settings,
            None if value("url").is_some() => return Err("schema.registry.url is empty".into()),
            None => return Ok(None),
        };
        for (key, supported) in SOURCES {
            if value(key).is_some_and(|it| !it.trim().eq_ignore_ascii_case(supported)) {
                return Err(format!("{key}: this tool supports only {supported}"));
            }
        }
        settings
            .open()
            .map_err(|error| format!("schema registry: {error}"))?;
        let prints_ids = value(PRINT_IDS).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
        Ok(Some(Schemas {
            registry: Registry::new(settings, PATIENCE),
            parts: [Part::Key, Part::Value]
                .into_iter()
                .filter(|it| formatter.decodes(*it))
                .collect(),
            id_separator: prints_ids.then(|| value(ID_SEPARATOR).unwrap_or("\t").to_owned()),
        }))
    }
}

impl Schemas {
    pub(crate) async fn decode(
        &self,
        record: &ConsumerRecord,
        null_literal: &str,
    ) -> Result<ConsumerRecord, DeserializeError> {
        let mut decoded = record.clone();
        for part in &self.parts {
            let (bytes, target) = match part {
                Part::Key => (&record.key, &mut decoded.key),
                Part::Value => (&record.value, &mut decoded.value),
            };
            let headers = record
                .headers
                .iter()
                .map(|(key, value)| (&**key, value.as_deref()));
            let frame = bytes
                .as_deref()
                .and_then(|it| Frame::find(*part, it, headers));
            if let Some(frame) = &frame {
                *target = Some(self.json(record, *part, frame).await?);
            }
            if let Some(separator) = &self.id_separator {
                let id = frame.map_or_else(|| null_literal.to_owned(), |it| it.id.to_string());
                let text = target.as_deref().unwrap_or(null_literal.as_bytes());
                *target = Some([text, separator.as_bytes(), id.as_bytes()].concat().into());
            }
        }
        Ok(decoded)
    }

    async fn json(
        &self,
        record: &ConsumerRecord,
        part: Part,
        frame: &Frame<'_>,
    ) -> Result<Bytes, DeserializeError> {
        let reason = match self.registry.schema(frame.id).await {
            Ok(schema) => match schema.decode(frame).json {
                Ok(json) => return Ok(json.into()),
                Err(error) => format!("{schema} schema {}: {error}", frame.id),
            },
            Err(error) if error.is_retriable() => return Err(DeserializeError::Registry(error)),
            Err(error) => error.to_string(),
        };
        let ConsumerRecord {
            topic,
            partition,
            offset,
            ..
        } = record;
        let part = if part == Part::Key { "key" } else { "value" };
        Err(DeserializeError::Schema(format!(
            "{part} at offset {offset} of {topic}-{partition}: {reason} (for a {part} without a \
             schema, use --{part}-deserializer)"
        )))
    }
}
