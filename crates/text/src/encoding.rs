//! Turns the bytes of a text file into a string: UTF-8, unless a byte order mark names UTF-16.

use encoding_rs::UTF_8;

const MARK: char = '\u{feff}';

/// Bytes that are not text in any encoding that [`decode`] knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this is not text in UTF-8, or in UTF-16 with a byte order mark; save the file as UTF-8")]
pub struct NotText {
    /// The first line that is not text, counted from 1.
    pub line: usize,
}

impl NotText {
    fn after(text: &str) -> Self {
        let line = with_line_feeds(text).split('\n').count();
        Self { line }
    }
}

/// The text of a file's bytes, without byte order marks, and with `\n` for each line end.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let text = characters(bytes)?;
    // Binary files, UTF-32 and UTF-16 without a mark all have zero bytes.
    match text.split_once('\0') {
        Some((before, _)) => Err(NotText::after(before)),
        None => Ok(with_line_feeds(&text)),
    }
}

/// The text of a file's bytes after its byte order mark.
pub(crate) fn characters(bytes: &[u8]) -> Result<String, NotText> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    match text.split_once(char::REPLACEMENT_CHARACTER) {
        Some((before, _)) if is_malformed => Err(NotText::after(before)),
        _ => Ok(text.into_owned()),
    }
}

/// Also drops the marks at the start of lines: `cat` leaves them there when it joins files.
fn with_line_feeds(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut previous = '\n';
    for character in text.chars() {
        match (previous, character) {
            ('\r' | '\n', MARK) => continue,
            ('\r', '\n') => {}
            (_, '\r') => plain.push('\n'),
            _ => plain.push(character),
        }
        previous = character;
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        let text = format!("{MARK}{text}");
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        let clean = "a=\u{e9}\n\nb=\u{1f9f5}\n";
        for end in ["\n", "\r\n", "\r"] {
            let text = clean.replace('\n', end);
            for bytes in [
                text.clone().into_bytes(),
                format!("{MARK}{text}").into_bytes(),
                marked(&text, u16::to_le_bytes),
                marked(&text, u16::to_be_bytes),
            ] {
                assert_eq!(decode(&bytes).as_deref(), Ok(clean), "{bytes:?}");
            }
        }
    }

    #[test]
    fn joined_files_lose_all_their_marks() {
        let joined = format!("{MARK}a\r\n{MARK}b{MARK}\n");
        assert_eq!(decode(joined.as_bytes()), Ok(format!("a\nb{MARK}\n")));
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        assert_eq!(decode(b"a\n# M\xfcller"), Err(NotText { line: 2 }));
        assert_eq!(decode(b"a\0=\0"), Err(NotText { line: 1 }));
        assert_eq!(decode(b"a\rb\r\nc\0"), Err(NotText { line: 3 }));
        assert_eq!(decode(b"\xff\xfe\n\0a"), Err(NotText { line: 2 }));
        assert_eq!(decode(b"\xff\xfe\x00\xd8a\0"), Err(NotText { line: 1 }));
    }
}
