//! Gives the key and the value of a record their text: by a schema, by the format that the person
//! has chosen, or by a guess.
//!
//! **Invariant:** no record is lost here. Bytes that cannot be decoded stay bytes, with the reason.

use std::rc::Rc;

use odradek_protocol::records::Record;
use odradek_schemas::{DecodeError, Frame, LookupError, Part, Registry};
use serde::de::IgnoredAny;

use super::{
    format::{FORMATS, Format, guess},
    pace::Pace,
};
use crate::{
    show::record::Reading,
    web::{params::Params, problem::Problem},
};

/// Large numbers look like schema ids. A query asks the registry in vain for at most this many.
const NUMBER_MISSES_MAX: usize = 20;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Formats {
    key: Format,
    value: Format,
}

#[derive(Debug, Default)]
pub(crate) struct Readings {
    pub(crate) key: Reading,
    pub(crate) value: Reading,
}

/// Decodes the records of one query.
#[derive(Debug)]
pub(crate) struct Decoder {
    formats: Formats,
    registry: Option<Rc<Registry>>,
    number_misses: usize,
    /// The first of the gravest failures.
    pub(crate) failure: Option<DecodeFailure>,
}

#[derive(Debug)]
pub(crate) struct DecodeFailure {
    reason: String,
    /// Whether the bytes may well have JSON, which a search has then not seen.
    pub(crate) hides_matches: bool,
}

impl Formats {
    /// Decodes nothing.
    pub(crate) const RAW: Self = Self {
        key: Format::Hex,
        value: Format::Hex,
    };

    pub(crate) fn parse(params: &Params) -> Result<Self, Problem> {
        let format = |name| params.choice(name, &FORMATS).map(|(_, (format, _))| format);
        Ok(Self {
            key: format("key_format")?,
            value: format("value_format")?,
        })
    }
}

impl DecodeFailure {
    pub(crate) fn warning(&self) -> String {
        format!(
            "Some records are shown and searched without their schema: {}.",
            self.reason
        )
    }
}

impl Decoder {
    pub(crate) const fn new(formats: Formats, registry: Option<Rc<Registry>>) -> Self {
        Self {
            formats,
            registry,
            number_misses: 0,
            failure: None,
        }
    }

    pub(crate) async fn read(&mut self, record: &Record<'_>, pace: &mut Pace) -> Readings {
        Readings {
            key: self.part(Part::Key, record, pace).await,
            value: self.part(Part::Value, record, pace).await,
        }
    }

    async fn part(&mut self, part: Part, record: &Record<'_>, pace: &mut Pace) -> Reading {
        let (bytes, format) = match part {
            Part::Key => (record.key, self.formats.key),
            Part::Value => (record.value, self.formats.value),
        };
        let Some(bytes) = bytes else {
            return Reading::Plain;
        };
        let guessed = match format {
            Format::Auto => guessed(bytes, part == Part::Key),
            Format::Schema => Reading::Failed("no schema id".into()),
            Format::Text => return Reading::Text,
            Format::Hex => return Reading::Hex,
            _ => match format.read(bytes) {
                Some((name, text)) => {
                    return Reading::Scalar {
                        name: name.into(),
                        text,
                    };
                }
                None => return Reading::Failed("not the size of the chosen format".into()),
            },
        };
        let Some(frame) = Frame::find(part, bytes, record.headers.clone()) else {
            return guessed;
        };
        // An id in a header leaves no doubt.
        let is_number = guessed.text().is_some() && frame.payload.len() < bytes.len();
        let failure = match self.decode(&frame, is_number, pace).await {
            Ok(reading) => return reading,
            Err(failure) => failure,
        };
        if let Some(text) = json_object(frame.payload) {
            return Reading::Json {
                name: format!("JSON schema {} (guessed)", frame.id),
                text,
            };
        }
        let reading = if is_number {
            guessed
        } else {
            Reading::Failed(failure.reason.clone())
        };
        let is_graver = |old: &DecodeFailure| failure.hides_matches && !old.hides_matches;
        if (failure.hides_matches || !is_number) && self.failure.as_ref().is_none_or(is_graver) {
            self.failure = Some(failure);
        }
        reading
    }

    async fn decode(
        &mut self,
        frame: &Frame<'_>,
        is_number: bool,
        pace: &mut Pace,
    ) -> Result<Reading, DecodeFailure> {
        let id = frame.id;
        let Some(registry) = &self.registry else {
            let reason = format!("schema {id} (guessed) needs console.schema.registry.url");
            return Err(DecodeFailure {
                reason,
                hides_matches: false,
            });
        };
        let lookup = match registry.cached(id) {
            Some(lookup) => lookup,
            None if is_number && NUMBER_MISSES_MAX <= self.number_misses => {
                Err(LookupError::NotFound(id))
            }
            None => {
                let lookup = Box::pin(registry.schema(id)).await;
                self.number_misses += usize::from(is_number && lookup.is_err());
                pace.resume();
                lookup
            }
        };
        let schema = lookup.map_err(|error| DecodeFailure {
            reason: error.to_string(),
            hides_matches: !matches!(error, LookupError::NotFound(_)),
        })?;
        let decoded = schema.decode(frame);
        let name = format!("{schema} schema {id}");
        pace.spend(decoded.work).await;
        match decoded.json {
            Ok(text) => Ok(Reading::Json { name, text }),
            Err(error) => Err(DecodeFailure {
                reason: format!("{name}: {error}"),
                hides_matches: matches!(error, DecodeError::Limit(..)),
            }),
        }
    }
}

pub(crate) fn guessed(bytes: &[u8], is_key: bool) -> Reading {
    guess(bytes, is_key).map_or(Reading::Plain, |(name, text)| Reading::Scalar {
        name: format!("{name} (guessed)"),
        text,
    })
}

/// The payload of a JSON schema is readable without the registry.
fn json_object(payload: &[u8]) -> Option<String> {
    let text = str::from_utf8(payload)
        .ok()
        .filter(|it| it.starts_with('{'))?;
    serde_json::from_str::<IgnoredAny>(text)
        .ok()
        .map(|_| text.to_owned())
}
