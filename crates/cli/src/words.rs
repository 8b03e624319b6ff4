//! Sizes, and text from outside, for a terminal. Pure.

/// Escapes the characters that control a terminal, or the direction of its text.
pub(crate) fn printable(text: &str) -> String {
    let mut shown = String::new();
    for character in text.chars() {
        let turns = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || turns {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// `1.2 GB`
pub(crate) fn size(bytes: u64) -> String {
    bytesize::ByteSize(bytes).display().si().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_control_the_terminal() {
        let shown = printable("ä\u{1b}[2J\n\u{9b}\u{202e}");
        assert_eq!(shown, r"ä\u{1b}[2J\n\u{9b}\u{202e}");
    }
}
