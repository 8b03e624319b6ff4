//! Resolves the escapes of JSON strings, also in a fragment of JSON. Pure.

use std::borrow::Cow;

use super::text::is_invisible;

/// Resolves each valid escape. The result is for searching, and may not be JSON.
pub(crate) fn unescape(text: &str) -> Cow<'_, str> {
    resolve(text, |_| true)
}

/// The same JSON value, with only the escapes that JSON or the eye needs.
pub(crate) fn readable(json: &str) -> Cow<'_, str> {
    resolve(json, |it| !matches!(it, '"' | '\\') && !is_invisible(it))
}

fn resolve(mut text: &str, is_wanted: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains('\\') {
        return text.into();
    }
    let mut output = String::with_capacity(text.len());
    while let Some(start) = text.find('\\') {
        let (plain, rest) = text.split_at(start);
        output.push_str(plain);
        let (character, size) = escape(rest).unwrap_or(('\\', 1));
        if is_wanted(character) {
            output.push(character);
        } else {
            output.push_str(&rest[..size]);
        }
        text = &rest[size..];
    }
    output.push_str(text);
    output.into()
}

/// The character and the size of the escape at the start of the text.
fn escape(text: &str) -> Option<(char, usize)> {
    let unit = |at| u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    let character = match text.chars().nth(1)? {
        same @ ('"' | '\\' | '/') => same,
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        _ => {
            let character = char::decode_utf16([0, 6].into_iter().map_while(unit))
                .next()?
                .ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
    };
    Some((character, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_resolved_and_broken_or_needed_escapes_stay() {
        assert_eq!(readable(r"\u00fc\u00DC\ud83d\ude00\/"), "üÜ😀/");
        let kept = r#"\\u00fc \" \u0022 \n \u202e \ud83d \u00é \é \"#;
        assert_eq!(readable(kept), kept);
        assert_eq!(unescape(r#"\\u00fc\"\t"#), "\\u00fc\"\t");
    }
}
