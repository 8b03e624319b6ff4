//! Decides whether a record matches a search. Pure. A filter is data, and never runs as code.

use std::collections::BTreeMap;

use bytes::Bytes;
use odradek_protocol::records::Record;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::value::RawValue;

use super::{
    decode::{Readings, guessed},
    spelling,
};
use crate::web::problem::Problem;

const QUERY_BYTES_MAX: usize = 1000;
const POINTER_DEPTH_MAX: usize = 32;

/// The time of a match can be the product of these two sizes, and a match cannot pause.
const PATTERN_BYTES_MAX: usize = 256 << 10;
const PATTERN_INPUT_BYTES_MAX: usize = 64 << 10;

/// The index of a JSON value takes several times its size.
const JSON_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(crate) enum Filter {
    /// A substring of the key, the value or a header, in upper or lower case.
    Text(Regex),
    /// A regular expression, in the same fields.
    Pattern(Regex),
    /// A JSON pointer (RFC 6901) into the value, and the text that must be there.
    Json(Vec<String>, String),
    /// Exactly these bytes as the key of a record that is no tombstone.
    Key(Bytes),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Match {
    Yes,
    No,
    /// The filter has not seen the whole record.
    TooLarge,
}

impl Filter {
    /// `kind` is `regex`, `json` or `text`.
    pub(crate) fn parse(kind: &str, query: &str) -> Result<Self, Problem> {
        if QUERY_BYTES_MAX < query.len() {
            return Err(Problem::invalid(format!(
                "A search has at most {QUERY_BYTES_MAX} bytes."
            )));
        }
        let built = match kind {
            "json" => return Self::parse_pointer(query),
            "regex" => RegexBuilder::new(query)
                .size_limit(PATTERN_BYTES_MAX)
                .build()
                .map(Self::Pattern),
            _ => RegexBuilder::new(&spelling::pattern(query))
                .case_insensitive(true)
                .build()
                .map(Self::Text),
        };
        built.map_err(|error| Problem::invalid(error.to_string()))
    }

    fn parse_pointer(query: &str) -> Result<Self, Problem> {
        let parts = query
            .strip_prefix('/')
            .and_then(|rest| rest.split_once('='));
        let parts = parts.filter(|(pointer, _)| pointer.split('/').count() <= POINTER_DEPTH_MAX);
        let usage = || Problem::invalid("Write a JSON pointer and a value: /customer/id=42");
        let (pointer, value) = parts.ok_or_else(usage)?;
        let steps = pointer
            .trim_end()
            .split('/')
            .map(|it| it.replace("~1", "/").replace("~0", "~"));
        Ok(Self::Json(steps.collect(), value.trim().to_owned()))
    }

    pub(crate) fn test(&self, record: &Record<'_>, readings: &Readings) -> Match {
        let (regex, mut bytes_left) = match self {
            Self::Key(key) if record.value.is_some() && record.key == Some(key) => {
                return Match::Yes;
            }
            Self::Key(_) => return Match::No,
            Self::Text(regex) => (regex, usize::MAX),
            Self::Pattern(regex) => (regex, PATTERN_INPUT_BYTES_MAX),
            Self::Json(steps, wanted) => {
                return match readings.value.text().map(str::as_bytes).or(record.value) {
                    Some(json) if JSON_BYTES_MAX < json.len() => Match::TooLarge,
                    Some(json) if has(json, steps, wanted) == Some(true) => Match::Yes,
                    _ => Match::No,
                };
            }
        };
        let mut look = |field: &[u8], text: Option<&str>| {
            // The bytes count too, because JSON has a `bytes` field only as Base64.
            let mut forms = text.map(str::as_bytes).into_iter().chain([field]);
            if forms.any(|it| spelling::is_match(regex, &it[..it.len().min(bytes_left)])) {
                return Some(Match::Yes);
            }
            // An empty field takes time too.
            let size = field.len().max(text.map_or(1, str::len));
            let is_cut = bytes_left < size;
            bytes_left = bytes_left.saturating_sub(size);
            is_cut.then_some(Match::TooLarge)
        };
        let mut headers = record
            .headers
            .clone()
            .flat_map(|(key, value)| [Some(key), value])
            .flatten();
        record
            .key
            .and_then(|it| look(it, readings.key.text()))
            .or_else(|| headers.find_map(|it| look(it, guessed(it, false).text())))
            .or_else(|| look(record.value?, readings.value.text()))
            .unwrap_or(Match::No)
    }
}

/// Compares the text of numbers, so that large ones stay exact.
fn has(json: &[u8], steps: &[String], wanted: &str) -> Option<bool> {
    let mut text = str::from_utf8(json)
        .ok()?
        .trim_start_matches('\u{feff}')
        .trim_start();
    for step in steps {
        text = if text.starts_with('[') {
            let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
            items.get(step.parse::<usize>().ok()?).copied()?.get()
        } else {
            let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
            fields.remove(step)?.get()
        };
    }
    let string = |json| serde_json::from_str::<String>(json).ok();
    Some(
        text == wanted || string(text).is_some_and(|it| it == wanted || Some(it) == string(wanted)),
    )
}

#[cfg(test)]
mod tests {
    use odradek_protocol::records::{BatchBuilder, BatchRecords};

    use super::*;

    fn test(kind: &str, query: &str, value: &[u8]) -> Match {
        let batch = BatchBuilder::new().record_with_headers(
            0,
            Some(b"key"),
            Some(value),
            &[(b"trace", Some(b"abc"))],
        );
        let records = BatchRecords::read(&batch.build()).unwrap();
        Filter::parse(kind, query).unwrap().test(
            &records.iter().next().unwrap().unwrap(),
            &Readings::default(),
        )
    }

    #[test]
    fn text_is_found_in_each_field_and_is_no_pattern() {
        for query in ["KEY", "trace", "bc", "a.z"] {
            assert_eq!(test("text", query, b"\xffa.z"), Match::Yes, "{query}");
        }
        assert_eq!(test("text", "a.c", b""), Match::No);
        assert_eq!(test("regex", "^a.c$", b""), Match::Yes);
    }

    #[test]
    fn json_is_found_however_its_producer_spells_it() {
        let json = br#"{"city":"M\u00fcnchen","to" : ["a\/b", "\ud83d\ude00"],"say":"\"\u00e9\"",
            "dir":"C:\\u00f6","inner":"{\"in\": \"K\\u00f6ln\"}","n":[1,2],"s":"x,y"}"#;
        for query in [
            "München",
            "MÜNCHEN",
            r"M\u00fcnchen",
            "a/b",
            "😀",
            "\"é\"",
            r"C:\u00f6",
            "Köln",
            r#"  "city": "München","#,
            r#"ity": "Mü"#,
            r#""to":["a/b","😀"]"#,
            r#""say": "\"é\"""#,
            "\"n\": [\n  1,\n  2\n]",
            "    1,",
            r#""in":"Köln""#,
        ] {
            assert_eq!(test("text", query, json), Match::Yes, "{query}");
        }
        for query in ["Mün chen", "x, y", r#""s": "x, y""#, r#""city": "Köln""#] {
            assert_eq!(test("text", query, json), Match::No, "{query}");
        }
        assert_eq!(test("regex", "M[üö]n", json), Match::Yes);
        assert_eq!(test("json", "/city=\"München\"", json), Match::Yes);
        assert_eq!(test("json", "/a=1", b"\xef\xbb\xbf{\"a\":1}"), Match::Yes);
        assert_eq!(test("text", r"\u00fc", "\"ü\"".as_bytes()), Match::Yes);
        assert_eq!(test("text", "ü", br#""\\u00fc""#), Match::No);
    }

    #[test]
    fn a_pointer_compares_large_numbers_exactly() {
        let json = br#"{"a/b": [{"id": 9007199254740993, "name": "\u00e9"}]}"#;
        assert_eq!(
            test("json", "/a~1b/0/id=9007199254740993", json),
            Match::Yes
        );
        assert_eq!(test("json", "/a~1b/0/id=9007199254740992", json), Match::No);
        assert_eq!(test("json", "/a~1b/0/name = é", json), Match::Yes);
    }

    #[test]
    fn costly_filters_are_refused_or_say_what_they_skip() {
        assert!(Filter::parse("regex", "(a{1000}){1000}").is_err());
        let value = [&vec![b' '; JSON_BYTES_MAX][..], b"z"].concat();
        assert_eq!(test("regex", "z", &value), Match::TooLarge);
        assert_eq!(test("json", "/a=1", &value), Match::TooLarge);
        assert_eq!(test("text", "z", &value), Match::Yes);
    }
}
