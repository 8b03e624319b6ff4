//! Cuts the input into lines while it arrives. Pure.
//!
//! A line ends with `\n`, `\r\n` or `\r`, as in Java. A byte order mark at the start is dropped,
//! and after a mark of UTF-16 the lines become UTF-8. All other bytes stay as they are.

use std::mem;

use bytes::Bytes;
use encoding_rs::{Decoder, Encoding, UTF_8};

/// A line is over the limit.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {number} is longer than {bytes_max} bytes; each line is one record, and must fit into \
     max.request.size"
)]
pub(super) struct LineTooLong {
    number: u64,
    bytes_max: usize,
}

/// The input that is not yet returned as lines.
#[derive(Debug, Default)]
pub(super) struct Lines {
    bytes_max: usize,
    /// False while the first bytes may still become a mark.
    has_begun: bool,
    utf16: Option<Decoder>,
    undecoded: Vec<u8>,
    decoded: Vec<u8>,
    /// Where the next line begins in `decoded`.
    start: usize,
    /// How many bytes after `start` are known to have no line end.
    searched: usize,
    /// Whether the last line ended with `\r`, so that a `\n` may belong to it.
    follows_return: bool,
    has_ended: bool,
    count: u64,
}

impl Lines {
    /// No line may be longer than `bytes_max`.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            ..Self::default()
        }
    }

    /// Whether the input has ended. [`Self::next_line`] may still have lines.
    pub(super) const fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Takes the result of one read. An empty one is the end of the input.
    pub(super) fn push(&mut self, read: &[u8]) {
        self.has_ended = read.is_empty();
        self.decoded.drain(..mem::take(&mut self.start));
        self.undecoded.extend_from_slice(read);
        if !self.has_begun {
            if let Some((encoding, length)) = Encoding::for_bom(&self.undecoded) {
                self.undecoded.drain(..length);
                self.utf16 =
                    (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling());
            } else if !self.has_ended
                && matches!(*self.undecoded, [0xef | 0xfe | 0xff] | [0xef, 0xbb])
            {
                return;
            }
            self.has_begun = true;
        }
        if let Some(decoder) = &mut self.utf16 {
            // Invalid characters are replaced, as in Java.
            let bytes_max = decoder.max_utf8_buffer_length(self.undecoded.len());
            let mut text = String::with_capacity(bytes_max.unwrap_or(0));
            let _ = decoder.decode_to_string(&self.undecoded, &mut text, self.has_ended);
            self.undecoded = text.into_bytes();
        }
        self.decoded.append(&mut self.undecoded);
    }

    /// The next line without its end, and its number. `None` if no whole line is left.
    pub(super) fn next_line(&mut self) -> Result<Option<(Bytes, u64)>, LineTooLong> {
        if let Some(&first) = self.decoded.get(self.start)
            && mem::take(&mut self.follows_return)
        {
            self.start += usize::from(first == b'\n');
        }
        let rest = &self.decoded[self.start..];
        let mut unsearched = rest.iter().skip(self.searched);
        let end = unsearched.position(|byte| matches!(byte, b'\n' | b'\r'));
        let length = end.map_or(rest.len(), |end| self.searched + end);
        if self.bytes_max < length {
            return Err(LineTooLong {
                number: self.count + 1,
                bytes_max: self.bytes_max,
            });
        }
        if end.is_none() && (rest.is_empty() || !self.has_ended) {
            self.searched = length;
            return Ok(None);
        }
        let line = Bytes::copy_from_slice(&rest[..length]);
        self.follows_return = rest.get(length) == Some(&b'\r');
        self.start += length + usize::from(end.is_some());
        self.searched = 0;
        self.count += 1;
        Ok(Some((line, self.count)))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The lines are the same for every size of the reads.
    fn check(input: &[u8], expected: &[&[u8]]) {
        for size in 1..=input.len().max(1) {
            let mut lines = Lines::new(100);
            let mut found = Vec::new();
            for read in input.chunks(size).chain([&[][..]]) {
                lines.push(read);
                while let Some((line, _)) = lines.next_line().unwrap() {
                    found.push(line);
                }
            }
            assert_eq!(found, expected, "{input:?} in reads of {size}");
        }
    }

    #[test]
    fn lines_end_as_java_reads_them() {
        check(b"", &[]);
        check(b"a\nb\r\nc\rd", &[b"a", b"b", b"c", b"d"]);
        check(b"a\r\r\n\nb\r\n", &[b"a", b"", b"", b"b"]);
    }

    #[test]
    fn a_mark_names_the_encoding() {
        let text = "\u{feff}\u{10a}:\u{1f9f5}\r\nb\r\n";
        let expected = ["\u{10a}:\u{1f9f5}".as_bytes(), b"b"];
        check(text.as_bytes(), &expected);
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<_> = text.encode_utf16().flat_map(unit).collect();
            check(&bytes, &expected);
        }
    }

    #[test]
    fn other_bytes_stay_as_they_are() {
        check(b"\xef\xbb", &[b"\xef\xbb"]);
        check(b"\xff\0\n\xff\xfe", &[b"\xff\0", b"\xff\xfe"]);
    }

    #[test]
    fn a_long_line_is_refused_before_its_end() {
        let mut lines = Lines::new(3);
        lines.push(b"abc\nabcd");
        assert_eq!(lines.next_line(), Ok(Some((Bytes::from("abc"), 1))));
        assert_eq!(lines.next_line().unwrap_err().number, 2);
    }
}
