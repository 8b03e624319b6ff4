//! Formats dates with a pattern of Java's SimpleDateFormat. Pure.
//!
//! Dates are in UTC. Only the numeric pattern letters are supported: y M d H m s S.

use std::fmt::Write;

use jiff::{Timestamp, tz::TimeZone};

/// A date pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DateFormat(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    /// A number, padded to this minimum number of digits.
    Number(Unit, usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Year,
    Month,
    Day,
    Hour,
    Minute,
    Second,
    Millisecond,
}

impl DateFormat {
    /// Reads a pattern such as `yyyy-MM-dd HH:mm:ss:SSS`. Text in single quotes is literal.
    pub(crate) fn parse(pattern: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut rest = pattern.chars().peekable();
        while let Some(first) = rest.next() {
            if first == '\'' {
                let quoted: String = rest.by_ref().take_while(|it| *it != '\'').collect();
                // Two quotes in a row stand for one quote.
                parts.push(Part::Text(if quoted.is_empty() {
                    "'".to_owned()
                } else {
                    quoted
                }));
                continue;
            }
            if !first.is_ascii_alphabetic() {
                parts.push(Part::Text(first.to_string()));
                continue;
            }
            let unit = match first {
                'y' => Unit::Year,
                'M' => Unit::Month,
                'd' => Unit::Day,
                'H' => Unit::Hour,
                'm' => Unit::Minute,
                's' => Unit::Second,
                'S' => Unit::Millisecond,
                other => return Err(format!("the letter {other} is not one of yMdHmsS")),
            };
            let mut digits = 1;
            while rest.next_if_eq(&first).is_some() {
                digits += 1;
            }
            parts.push(Part::Number(unit, digits));
        }
        Ok(Self(parts))
    }

    /// Formats a time, given in ms since the Unix epoch.
    pub(crate) fn show(&self, time_ms: i64) -> String {
        // A time outside the supported years is shown as the epoch.
        let time = Timestamp::from_millisecond(time_ms).unwrap_or_default();
        let time = time.to_zoned_datetime(TimeZone::UTC).datetime();
        let mut text = String::new();
        for part in &self.0 {
            let (unit, digits) = match part {
                Part::Text(part) => {
                    text.push_str(part);
                    continue;
                }
                Part::Number(unit, digits) => (*unit, *digits),
            };
            let number = match unit {
                // As in Java: `yy` is the last two digits, any other length is the whole year.
                Unit::Year if digits == 2 => time.year().rem_euclid(100),
                Unit::Year => time.year(),
                Unit::Month => time.month().into(),
                Unit::Day => time.day().into(),
                Unit::Hour => time.hour().into(),
                Unit::Minute => time.minute().into(),
                Unit::Second => time.second().into(),
                Unit::Millisecond => time.millisecond(),
            };
            write!(text, "{number:0digits$}").expect("memory takes everything");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn times_are_shown_as_java_shows_them() {
        let check = |pattern, time_ms, expected: &str| {
            assert_eq!(DateFormat::parse(pattern).unwrap().show(time_ms), expected);
        };
        let usual = "yyyy-MM-dd HH:mm:ss:SSS";
        check(usual, 1_795_323_748_008, "2026-11-22 05:02:28:008");
        check(usual, 0, "1970-01-01 00:00:00:000");
        check(usual, -1, "1969-12-31 23:59:59:999");
        check(usual, 951_782_400_000, "2000-02-29 00:00:00:000");
        check("d.M.yy 'at' H''m", 1_795_323_748_008, "22.11.26 at 5'2");
    }

    #[test]
    fn a_letter_that_is_not_known_is_told() {
        assert!(
            DateFormat::parse("HH:mm a")
                .unwrap_err()
                .contains("letter a")
        );
    }
}
