//! Parses Java's properties format.
//!
//! `#` and `!` begin a comment line. A line that ends in an odd number of backslashes continues on
//! the next line. The first unescaped `=`, `:` or blank ends the key. `\t`, `\n`, `\r`, `\f` and
//! `\u` with four hexadecimal digits are escapes, and any other escaped character stands for
//! itself. As in Java, a value keeps the blanks at its end.
//!
//! The crate `java-properties` differs from Java: it refuses escaped surrogate pairs, which the
//! operator writes, and `\u` in a comment, and it drops a last line that ends in a backslash.

/// The size limit of a properties file. A file with all of Kafka's keys has a few dozen KiB.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// The most entries of a file. Kafka has a few hundred keys.
pub const ENTRIES_MAX: usize = 5000;

/// Java's blanks, and the no-break space that a copy from a web page brings along.
const BLANKS: [char; 4] = [' ', '\t', '\u{c}', '\u{a0}'];

/// One key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key, unescaped.
    pub key: String,
    /// The value, unescaped.
    pub value: String,
    /// The line on which the key begins, counted from 1.
    pub line: usize,
}

/// Why a text is not properties. The message has no place, because the caller knows the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{fault}; {}", fault.remedy())]
pub struct SyntaxError {
    /// The line on which the key begins, counted from 1.
    pub line: usize,
    /// The fault of that entry.
    pub fault: Fault,
}

/// The kinds of [`SyntaxError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// A `\u` without four hexadecimal digits, or with only half of a surrogate pair.
    #[error("a \\u is not followed by the four hexadecimal digits of a character")]
    Escape,
    /// The entry comes after [`ENTRIES_MAX`] others.
    #[error("the file has more than {ENTRIES_MAX} keys")]
    TooManyEntries,
}

impl Fault {
    /// The fix, without a full stop.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Escape => "write \\\\ for a backslash",
            Self::TooManyEntries => "check that it is a file of properties",
        }
    }

    const fn at(self, line: usize) -> SyntaxError {
        SyntaxError { line, fault: self }
    }
}

/// The entries of a text from [`read`](crate::read), in their order. A key can occur several
/// times: in Java its last value wins.
pub fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let entry = |(line, text): (usize, String)| {
        let (key, value) = split_entry(&text);
        match (unescape(key), unescape(value)) {
            (Some(key), Some(value)) => Ok(Entry { key, value, line }),
            _ => Err(Fault::Escape.at(line)),
        }
    };
    let lines = logical_lines(text);
    match lines.get(ENTRIES_MAX) {
        Some((line, _)) => Err(Fault::TooManyEntries.at(*line)),
        None => lines.into_iter().map(entry).collect(),
    }
}

/// Joins continued lines, and drops comments and blank lines. Each has its first line's number.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut logical: Vec<(usize, String)> = Vec::new();
    let mut continues = false;
    for (index, line) in text.lines().enumerate() {
        let line = line.trim_start_matches(BLANKS);
        if !continues && (matches!(line, "" | "\\") || line.starts_with(['#', '!'])) {
            continue;
        }
        let backslashes = line.bytes().rev().take_while(|byte| *byte == b'\\').count();
        let continued = line.strip_suffix('\\').filter(|_| backslashes % 2 == 1);
        let body = continued.unwrap_or(line);
        match logical.last_mut() {
            Some((_, whole)) if continues => whole.push_str(body),
            _ => logical.push((index + 1, body.to_owned())),
        }
        continues = continued.is_some();
    }
    logical
}

/// Splits at the first unescaped separator: blanks, with at most one `=` or `:` among them.
fn split_entry(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|c: char| {
        let separator = !escaped && (c == '=' || c == ':' || BLANKS.contains(&c));
        escaped = c == '\\' && !escaped;
        separator
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, value.trim_start_matches(BLANKS))
}

/// `None` if a `\u` is invalid. Two `\u` escapes may form a surrogate pair.
fn unescape(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let resolved = match c {
            '\\' => match chars.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    units.push(hexadecimal_unit(&mut chars)?);
                    continue;
                }
                Some(other) => other,
                None => continue,
            },
            plain => plain,
        };
        units.extend_from_slice(resolved.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

fn hexadecimal_unit(chars: &mut std::str::Chars<'_>) -> Option<u16> {
    (0..4).try_fold(0u16, |unit, _| {
        let digit = chars.next()?.to_digit(16)?;
        Some(unit << 4 | digit as u16)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn check(text: &str, expected: &[(usize, &str, &str)]) {
        let entries = parse(text).unwrap();
        let found: Vec<_> = entries
            .iter()
            .map(|entry| (entry.line, entry.key.as_str(), entry.value.as_str()))
            .collect();
        assert_eq!(found, expected, "{text:?}");
    }

    #[test]
    fn separators_comments_and_blank_lines_follow_java() {
        check(
            "a=1\nb:2\nc 3",
            &[(1, "a", "1"), (2, "b", "2"), (3, "c", "3")],
        );
        check("d = 4\ne\t:\t5", &[(1, "d", "4"), (2, "e", "5")]);
        check(
            "# note\\\n\n  ! other\r\n  key = x=y:z \r\n",
            &[(4, "key", "x=y:z ")],
        );
        check("alone\n=value", &[(1, "alone", ""), (2, "", "value")]);
    }

    #[test]
    fn a_backslash_at_the_end_continues_the_line_and_two_do_not() {
        check(
            "k=a,\\\n   b,\\\n   c\nn=1",
            &[(1, "k", "a,b,c"), (4, "n", "1")],
        );
        check("k=a\\\\\nn=1", &[(1, "k", "a\\"), (2, "n", "1")]);
        check("k=a\\\n# value", &[(1, "k", "a# value")]);
        check("k=a\\\n\nn=1\\", &[(1, "k", "a"), (3, "n", "1")]);
    }

    #[test]
    fn escapes_resolve_and_escaped_separators_belong_to_the_key() {
        check(r"a\:b\=c\ d=e", &[(1, "a:b=c d", "e")]);
        check(r"k=\u00e9\ud83e\uddf5\q", &[(1, "k", "\u{e9}\u{1f9f5}q")]);
        check(r"tab=\t", &[(1, "tab", "\t")]);
        check(r"path=C:\\x\\", &[(1, "path", r"C:\x\")]);
    }

    #[test]
    fn a_broken_escape_is_reported_with_its_line() {
        for broken in [r"\u12", r"\ud83e", r"\u+123", r"C:\users"] {
            let text = format!("a=1\nb={broken}");
            assert_eq!(parse(&text), Err(Fault::Escape.at(2)), "{broken}");
        }
    }

    #[test]
    fn the_first_entry_over_the_limit_is_refused() {
        assert!(parse(&"k=v\n".repeat(ENTRIES_MAX)).is_ok());
        let refused = Fault::TooManyEntries.at(ENTRIES_MAX + 1);
        assert_eq!(parse(&"k=v\n".repeat(2 * ENTRIES_MAX)), Err(refused));
    }
}
