//! Makes any text safe to show: markup stays text, and invisible characters become escapes.

use std::fmt::{self, Write};

/// The escaper of all templates. `askama.toml` names it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Escaper;

impl askama::filters::Escaper for Escaper {
    fn write_escaped_str<W: Write>(&self, mut output: W, text: &str) -> fmt::Result {
        text.chars().try_for_each(|character| match character {
            '<' => output.write_str("&lt;"),
            '>' => output.write_str("&gt;"),
            '&' => output.write_str("&amp;"),
            '"' => output.write_str("&quot;"),
            '\'' => output.write_str("&#39;"),
            _ if is_escaped(character) => write!(output, "{}", character.escape_default()),
            _ => output.write_char(character),
        })
    }
}

fn is_escaped(character: char) -> bool {
    is_invisible(character) && !matches!(character, '\n' | '\t')
}

/// The text that a browser shows for a value.
pub(crate) fn as_shown(text: &str) -> String {
    let mut shown = String::new();
    for character in text.chars() {
        if is_escaped(character) {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Whether the character is a control, has no width, or changes the direction of other text.
pub(crate) fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}' | '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}' | '\u{feff}'
        )
}

/// Removes the whitespace and the invisible characters that a paste leaves around a text.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || is_invisible(it))
}

/// The first characters of a text, with an ellipsis if there are more.
pub(crate) fn shorten(text: &str, characters_max: usize) -> String {
    match text.char_indices().nth(characters_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// A message as a sentence: with a capital letter and a full stop.
pub(crate) fn sentence(message: &str) -> String {
    let mut rest = message.trim_end().trim_end_matches('.').chars();
    let first = rest.next();
    first.map_or_else(String::new, |it| {
        format!("{}{}.", it.to_uppercase(), rest.as_str())
    })
}

/// The items with commas between them.
pub(crate) fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| it.to_string()).collect();
    items.join(", ")
}

#[cfg(test)]
mod tests {
    use askama::filters::Escaper as _;

    use super::*;

    #[test]
    fn markup_and_invisible_characters_become_visible_text() {
        let mut shown = String::new();
        Escaper
            .write_escaped_str(&mut shown, "<a b=\"'&\">\0\u{202e}é\r\n")
            .unwrap();
        assert_eq!(
            shown,
            "&lt;a b=&quot;&#39;&amp;&quot;&gt;\\u{0}\\u{202e}é\\r\n"
        );
    }

    #[test]
    fn a_text_is_shortened_between_characters() {
        assert_eq!([shorten("äöü", 2), shorten("äöü", 3)], ["äö…", "äöü"]);
    }
}
