//! Shows the bytes of records: JSON with indentation, text, and binary data as hex.
//!
//! **Invariant:** the JSON that is shown has the value of the record. No number is parsed.

use serde::de::IgnoredAny;

use super::{Link, escapes::readable, text::shorten, units};

/// Deep nesting multiplies the size of a text. JSON that would grow more stays as it is.
const GROWTH_MAX: usize = 6;

/// The length of a key or a value in the closed row of a record.
const PREVIEW_CHARACTERS: usize = 160;

/// The content of `templates/records.html`: the result of one step.
#[derive(Debug)]
pub(crate) struct Records {
    pub(crate) rows: Vec<Row>,
    /// The marks between the rows of a live tail and its older rows.
    pub(crate) gaps: Vec<String>,
    /// `browse`, `search` or `tail`. The script decides by it when to load the next step.
    pub(crate) mode: &'static str,
    pub(crate) progress: String,
    pub(crate) percent: Option<i64>,
    pub(crate) warnings: Vec<String>,
    pub(crate) when_empty: &'static str,
    pub(crate) more: Option<Link>,
}

#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) time: String,
    /// Why `read_committed` consumers do not get the record.
    pub(crate) transaction: Option<&'static str>,
    pub(crate) key: Shown,
    pub(crate) value: Shown,
    pub(crate) headers: Vec<(Shown, Shown)>,
    pub(crate) headers_left_out: usize,
    pub(crate) url: String,
    pub(crate) export_url: String,
    pub(crate) resend: Option<Link>,
}

/// A key, a value or a part of a header.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Shown {
    /// `null`, `JSON`, `text` or `hex`.
    pub(crate) format: &'static str,
    /// The format, the size, and whether the text is cut.
    pub(crate) about: String,
    pub(crate) preview: String,
    pub(crate) text: String,
}

/// How the bytes of a field are understood.
#[derive(Debug, Default)]
pub(crate) enum Reading {
    /// JSON, text or hex, by their content.
    #[default]
    Plain,
    /// The same, with the reason why they are not decoded.
    Failed(String),
    Text,
    Hex,
    /// A number or a UUID, with the name of its format.
    Scalar {
        name: String,
        text: String,
    },
    /// Decoded with the schema of this name.
    Json {
        name: String,
        text: String,
    },
}

impl Reading {
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Scalar { text, .. } | Self::Json { text, .. } => Some(text),
            _ => None,
        }
    }

    pub(crate) fn cut(self, bytes_max: usize) -> Self {
        match self {
            Self::Json { name, text } if bytes_max < text.len() => Self::Json {
                name: format!(
                    "{name} (JSON cut after {})",
                    units::plural(bytes_max, "byte")
                ),
                text: text[..text.floor_char_boundary(bytes_max)].to_owned(),
            },
            whole => whole,
        }
    }
}

impl Shown {
    pub(crate) fn null() -> Self {
        Self {
            format: "null",
            about: String::new(),
            preview: "null".into(),
            text: "null".into(),
        }
    }

    /// Shows the first `bytes` of a field that has `size` bytes.
    pub(crate) fn new(bytes: &[u8], size: usize) -> Self {
        Self::read(bytes, size, &Reading::Plain)
    }

    pub(crate) fn read(bytes: &[u8], size: usize, reading: &Reading) -> Self {
        let is_cut = bytes.len() < size;
        let valid = match str::from_utf8(bytes) {
            // The cut may divide a character.
            Err(error) if is_cut && error.error_len().is_none() => &bytes[..error.valid_up_to()],
            _ => bytes,
        };
        let (format, line) = match reading {
            Reading::Scalar { text, .. } | Reading::Json { text, .. } => ("text", text.into()),
            Reading::Hex => ("hex", hex(bytes).into()),
            Reading::Plain | Reading::Failed(_) if is_binary(valid) => ("hex", hex(bytes).into()),
            _ => ("text", String::from_utf8_lossy(valid)),
        };
        let (format, text, line) = match indent(&line).filter(|_| !matches!(reading, Reading::Text))
        {
            Some(indented) => ("JSON", readable(&indented).into_owned(), readable(&line)),
            None => (format, line.to_string(), line),
        };
        let size = units::plural(size, "byte");
        let mut about = match reading {
            Reading::Scalar { name, .. } | Reading::Json { name, .. } => format!("{name}, {size}"),
            _ if is_cut => format!("{format}, {size}, cut after {}", units::count(bytes.len())),
            _ => format!("{format}, {size}"),
        };
        if let Reading::Failed(reason) = reading {
            about = format!("{about}; {reason}");
        }
        Self {
            format,
            about,
            preview: shorten(&line, PREVIEW_CHARACTERS),
            text,
        }
    }
}

/// Small numbers are valid UTF-8 too. Text may have some control characters, as FIX messages do.
pub(crate) fn is_binary(bytes: &[u8]) -> bool {
    let controls = bytes
        .iter()
        .filter(|it| it.is_ascii_control() && !it.is_ascii_whitespace());
    str::from_utf8(bytes).is_err()
        || bytes.starts_with(&[0])
        || bytes.windows(3).any(|it| it == [0; 3])
        || bytes.len().max(1) <= 4 * controls.count()
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 3);
    for byte in bytes {
        let digits = [byte >> 4, byte & 15].map(|it| char::from_digit(it.into(), 16));
        text.extend(digits.into_iter().flatten().chain([' ']));
    }
    text.pop();
    text
}

/// `None` unless the text is a JSON object or array.
fn indent(json: &str) -> Option<String> {
    if !json.trim_start().starts_with(['{', '[']) {
        return None;
    }
    serde_json::from_str::<IgnoredAny>(json).ok()?;
    let mut output = String::new();
    let mut depth = 0;
    let mut previous = ' ';
    let mut rest = json.chars();
    while let Some(token) = rest.find(|it| !it.is_ascii_whitespace()) {
        let has_opened = matches!(previous, '{' | '[');
        let closes = matches!(token, '}' | ']');
        depth = depth + usize::from(has_opened) - usize::from(closes);
        if has_opened != closes || previous == ',' {
            output.push('\n');
            output.extend(std::iter::repeat_n("  ", depth));
        }
        output.push(token);
        match token {
            ':' => output.push(' '),
            '"' => copy_string(&mut rest, &mut output),
            _ => {}
        }
        if GROWTH_MAX * json.len() < output.len() {
            return None;
        }
        previous = token;
    }
    Some(output)
}

/// Copies the rest of a string, with its closing quote.
fn copy_string(rest: &mut std::str::Chars<'_>, output: &mut String) {
    while let Some(character) = rest.next() {
        output.push(character);
        match character {
            '\\' => output.extend(rest.next()),
            '"' => return,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indentation_keeps_numbers_strings_and_duplicate_keys() {
        let indented = indent(r#"{"a" :[9007199254740993,1.10e400,{ }],"a":"\" ,{"}"#).unwrap();
        let lines = [
            "{",
            r#"  "a": ["#,
            "    9007199254740993,",
            "    1.10e400,",
            "    {}",
            "  ],",
            r#"  "a": "\" ,{""#,
            "}",
        ];
        assert_eq!(indented, lines.join("\n"));
    }

    #[test]
    fn broken_or_very_deep_json_stays_text() {
        assert_eq!(indent("[1]]"), None);
        assert_eq!(indent(&("[".repeat(300) + &"]".repeat(300))), None);
    }

    #[test]
    fn escaped_letters_are_readable_unless_the_person_asks_for_the_text() {
        let json = br#"["M\u00fcnchen"]"#;
        assert_eq!(Shown::new(json, 16).preview, r#"["München"]"#);
        assert_eq!(Shown::read(json, 16, &Reading::Text).text.as_bytes(), json);
    }

    #[test]
    fn a_number_within_valid_utf8_is_hex_and_a_few_controls_are_text() {
        assert_eq!(
            Shown::new(b"a-long-windowed-key\0\0\0\x1d", 23).format,
            "hex"
        );
        assert_eq!(Shown::new(b"8=FIX.4.4\x0135=D\x01", 15).format, "text");
    }

    #[test]
    fn half_a_character_is_hex_unless_the_cut_made_it() {
        assert_eq!(Shown::new(b"a\xc3", 2).text, "61 c3");
        let cut = Shown::new(b"a\xc3", 3);
        assert_eq!([cut.text, cut.about], ["a", "text, 3 bytes, cut after 2"]);
    }
}
