//! Makes a search independent of how a producer has spelled its JSON: escapes and spaces. Pure.

use regex::bytes::Regex;

use crate::show::escapes::unescape;

const SPACE: &str = r"(?-u:\s)*";

/// Whether the field matches as it is, or without its escapes.
pub(super) fn is_match(regex: &Regex, field: &[u8]) -> bool {
    if regex.is_match(field) {
        return true;
    }
    if !field.contains(&b'\\') {
        return false;
    }
    // Binary data may surround the JSON, or a cut may divide its last character.
    let mut texts = field
        .utf8_chunks()
        .map(|it| it.valid())
        .filter(|it| it.contains('\\'));
    texts.any(|text| {
        let plain = unescape(text);
        // JSON within a JSON string is escaped twice.
        regex.is_match(plain.as_bytes())
            || (text.contains(r#"\":"#) && regex.is_match(unescape(&plain).as_bytes()))
    })
}

/// A regular expression for a text. In a fragment of JSON, the space between tokens is free.
pub(super) fn pattern(query: &str) -> String {
    let is_indented_line = query.starts_with("  ") && query.ends_with(',');
    let other = if query.contains(['"', '{', '[']) || is_indented_line {
        fragment(query.trim())
    } else if query.contains("\\u") {
        regex::escape(&unescape(query))
    } else {
        return regex::escape(query);
    };
    format!("{}|{other}", regex::escape(query))
}

fn fragment(mut rest: &str) -> String {
    let after_quote = rest.split_once('"').map(|it| it.1.trim_start());
    let mut is_in_string =
        after_quote.is_some_and(|it| it.is_empty() || it.starts_with([':', ',', '}', ']']));
    let mut tokens = Vec::new();
    while !rest.is_empty() {
        let is_punctuation = |it: char| "{}[]:,\"".contains(it);
        let size = match rest.strip_prefix('"') {
            _ if is_in_string => string_size(rest),
            Some(string) => 1 + string_size(string),
            None => rest.find(is_punctuation).unwrap_or(rest.len()).max(1),
        };
        tokens.push(regex::escape(&unescape(rest[..size].trim_end())));
        rest = rest[size..].trim_start();
        is_in_string = false;
    }
    tokens.join(SPACE)
}

/// The size of the rest of a string, with its closing quote.
fn string_size(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().position(|byte| {
        let closes = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        closes
    });
    end.map_or(text.len(), |it| it + 1)
}
